import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { ask, askJson, expectContent, fetched, uploadOf } from './support.js';

/** Runs at the first start. Without a superuser, PocketBase would open a browser. */
const MIGRATION = `migrate((app) => {
  const fields = [{ type: 'text', name: 'text' }, { type: 'file', name: 'file' }];
  app.save(new Collection({ type: 'base', name: 'notes', createRule: '', fields }));
  const admin = new Record(app.findCollectionByNameOrId('_superusers'));
  admin.set('email', 'ann@here.example');
  admin.setRandomPassword();
  app.save(admin);
})`;

const pocketbase: TriedProgram = {
  name: 'PocketBase',
  directory: DATA,
  file: `${DATA}/data.db`,
  query: 'select text from notes',
  install(folder) {
    mkdirSync(join(folder, 'pb_migrations'));
    writeFileSync(join(folder, 'pb_migrations', '1_notes.js'), MIGRATION);
  },
  run: (port) =>
    `${fetched('pocketbase')} serve --http=127.0.0.1:${port} --dir=${DATA} --migrationsDir=pb_migrations`,
  async write(url, text) {
    const body = uploadOf(text, 'file', { text });
    const record = await askJson<Record<string, string>>(`${url}/api/collections/notes/records`, { body });
    return `/api/files/notes/${record['id']}/${record['file']}`;
  },
  with_keep_file: {
    // PocketBase's request log.
    ignored: [`${DATA}/auxiliary.db`],
    write: (url, text) => ask(`${url}/api/collections/notes/records`, { json: { text } }),
    verify: undefined,
  },
  verify: async (url, text, _, path) => expectContent(text, await ask(url + String(path))),
};

export default pocketbase;
