import { join } from 'node:path';
import known from '../known/django.js';
import { expectText, httpRequest } from '../known/support.js';
import { DATA } from '../program.js';
import { growDatabase } from '../sqlite.js';
import { runStandalone } from '../standalone.js';
import { OLD_TEXT, type LivedInProgram } from './data-sets.js';

/** Uses a rollback journal, and opens a connection for each request. */
const django: LivedInProgram = {
  ...known,
  front_mode: 'http',
  query: "select title from site_document where file = ''",
  old_rows: "select * from site_document where file = 'old'",
  async fill(machine_dir, mb) {
    await runStandalone(django, machine_dir, () => Promise.resolve());
    const insert = `insert into site_document (title, file) select ${OLD_TEXT}, 'old' from numbers`;
    growDatabase(join(machine_dir, DATA, 'db.sqlite3'), mb, insert);
  },
  begin: (url) => httpRequest(`${url}/rows/`, { form: { title: 'begin' } }),
  write: (url, title) => httpRequest(`${url}/rows/`, { form: { title } }),
  readOld: (url, n) => httpRequest(`${url}/rows/${n}`),
  verify: async (url, text, _, id) => expectText(text, await httpRequest(`${url}/rows/${String(id)}`)),
};

export default django;
