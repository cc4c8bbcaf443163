/**
 * `uploads-server.js PORT DIRECTORY`: a program for `--keep DIR` that needs only Node.js. It has the interface of
 * `files_server.py`, without the database: `PUT /NAME` stores a file, and `GET /` lists the files with their SHA-1.
 */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { basename, join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { Listing } from './files-service.js';

const [port = '', directory = ''] = process.argv.slice(2);
const UPLOADS = join(directory, 'uploads');

/** Created at the first start, so it identifies the data that a later primary serves. */
const SECRET = join(directory, 'secret');

function writeAtomically(path: string, contents: Buffer | string): void {
  const temporary = join(directory, 'incomplete');
  writeFileSync(temporary, contents);
  renameSync(temporary, path);
}

function list(): Listing {
  const digestOf = (name: string): string =>
    createHash('sha1')
      .update(readFileSync(join(UPLOADS, name)))
      .digest('hex');
  const uploads = Object.fromEntries(readdirSync(UPLOADS).map((name) => [name, digestOf(name)]));
  return { secret: readFileSync(SECRET, 'utf8'), uploads };
}

async function handle(request: IncomingMessage): Promise<Listing | true> {
  if (request.method !== 'PUT') return list();
  writeAtomically(join(UPLOADS, basename(request.url ?? '')), await buffer(request));
  return true;
}

mkdirSync(UPLOADS, { recursive: true });
if (!existsSync(SECRET)) writeAtomically(SECRET, randomBytes(16).toString('hex'));
createServer((request, response) => {
  handle(request).then(
    (result) => response.end(JSON.stringify(result)),
    (error: unknown) => response.writeHead(500).end(String(error)),
  );
}).listen(Number(port), '127.0.0.1');
