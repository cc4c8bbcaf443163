import { join } from 'node:path';
import known from '../known/pocketbase.js';
import { expectText, httpJson, httpRequest } from '../known/support.js';
import { DATA } from '../program.js';
import { growDatabase } from '../sqlite.js';
import { runStandalone } from '../standalone.js';
import { OLD_TEXT, type LivedInProgram } from './data-sets.js';

const RECORDS = 'api/collections/notes/records';

/** Holds its database open in WAL mode, and logs every request to a second one. */
const pocketbase: LivedInProgram = {
  ...known,
  front_mode: 'http',
  query: "select text from notes where id not like 'old-%'",
  old_rows: "select * from notes where id like 'old-%'",
  async fill(machine_dir, mb) {
    await runStandalone(pocketbase, machine_dir, () => Promise.resolve());
    const insert = `insert into notes (id, text) select 'old-' || n, ${OLD_TEXT} from numbers`;
    growDatabase(join(machine_dir, DATA, 'data.db'), mb, insert);
  },
  begin: (url) => httpRequest(`${url}/api/health`),
  write: async (url, text) => (await httpJson<{ id: string }>(`${url}/${RECORDS}`, { json: { text } })).id,
  readOld: (url, n) => httpRequest(`${url}/${RECORDS}/old-${n}`),
  verify: async (url, text, _, id) => expectText(text, await httpRequest(`${url}/${RECORDS}/${String(id)}`)),
};

export default pocketbase;
