import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, contentOf, expectContent } from './support.js';

/** A web application that stores a row and a file per note. `open` imports one of two SQLite modules. */
export function pageWith(name: string, open: string, node = process.execPath): TriedProgram {
  const page = `${open}
const fs = require('node:fs');
const db = new Database('${DATA}/data.db');
db.exec('create table if not exists notes (text)');
require('node:http').createServer(async (request, response) => {
  const name = request.url.slice(1);
  if (request.method === 'GET') return fs.readFile('${DATA}/' + Number(name), (_, bytes) => response.end(bytes));
  let content = '';
  for await (const piece of request) content += piece;
  const { lastInsertRowid: id } = db.prepare('insert into notes values (?)').run(name);
  fs.writeFileSync('${DATA}/' + id, content);
  response.end(String(id));
}).listen(Number(process.argv[2]), '127.0.0.1');
`;
  return {
    name,
    directory: DATA,
    file: `${DATA}/data.db`,
    query: 'select text from notes',
    install: (machine_dir) => writeFileSync(join(machine_dir, 'page.cjs'), page),
    run: (port) => `${node} page.cjs ${port}`,
    write: (url, text) => httpRequest(`${url}/${text}`, { body: contentOf(text) }),
    verify: async (url, text, _, id) => expectContent(text, await httpRequest(`${url}/${String(id)}`)),
  };
}
