import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DATA, type TriedProgram } from '../program.js';
import { httpRequest, httpJson, expectContent, fetched, uploadOf } from './support.js';

/** Runs at the first start. Without a superuser, PocketBase would open a browser. */
const MIGRATION = `migrate((app) => {
  const fields = [{ type: 'text', name: 'text' }, { type: 'file', name: 'file' }];
  app.save(new Collection({ type: 'base', name: 'notes', createRule: '', viewRule: '', fields }));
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
  install(machine_dir) {
    mkdirSync(join(machine_dir, 'pb_migrations'));
    writeFileSync(join(machine_dir, 'pb_migrations', '1_notes.js'), MIGRATION);
  },
  run: (port) =>
    `${fetched('pocketbase')} serve --http=127.0.0.1:${port} --dir=${DATA} --migrationsDir=pb_migrations`,
  async write(url, text) {
    const body = uploadOf(text, 'file', { text });
    const record = await httpJson<Record<string, string>>(`${url}/api/collections/notes/records`, { body });
    return `/api/files/notes/${record['id']}/${record['file']}`;
  },
  verify: async (url, text, _, path) => expectContent(text, await httpRequest(url + String(path))),
};

export default pocketbase;
