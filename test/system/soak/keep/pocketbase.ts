/**
 * The workload `--program pocketbase`: the unmodified program, through its REST API. A record is a row, with its
 * data in a column or in an uploaded file. The client reads each record back before it deletes it.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { HttpClient } from '../../faults/support/program-cluster.js';
import { fetched } from '../../../keep/programs/known/support.js';
import { runToEnd } from '../../../support/process.js';
import { recordOf, SMALL_RECORDS, streamsOf, UPLOADS, type Stream, type Workload } from './workload.js';

const KINDS = [{ kind: 'rows', ...SMALL_RECORDS, clients: 32 }, UPLOADS];

const COLLECTION = 'soak';
const RECORDS_URL = `/api/collections/${COLLECTION}/records`;

/** Only failed requests are logged, because the log of all would fill the volume. */
const MIGRATION = `migrate((app) => {
  const fields = [{ type: 'text', name: 'text', max: 1000000 }, { type: 'file', name: 'file' }];
  const rules = { createRule: '', viewRule: '', deleteRule: '' };
  app.save(new Collection({ id: 'pbc_${COLLECTION}', name: '${COLLECTION}', type: 'base', ...rules, fields }));
  const settings = app.settings();
  settings.batch.enabled = true;
  settings.batch.timeout = 60;
  settings.logs.minLevel = 4;
  app.save(settings);
  const admin = new Record(app.findCollectionByNameOrId('_superusers'));
  admin.set('email', 'admin@here.example');
  admin.setRandomPassword();
  app.save(admin);
})`;

/** Prints the result of the integrity check, and all rows. */
const DUMP = `
import json, sqlite3, sys
db = sqlite3.connect(sys.argv[1])
checks = [text for (text,) in db.execute("pragma integrity_check")]
db.row_factory = sqlite3.Row
json.dump([checks, [dict(row) for row in db.execute("select * from ${COLLECTION} order by id")]], sys.stdout)
db.close()
`;

interface Row {
  readonly id: string;
  readonly text: string;
  /** The name of the uploaded file, or empty. */
  readonly file: string;
}

/** PocketBase's ids have 15 letters and digits: here 9 for the stream, and 6 for the number. */
const PREFIX_LENGTH = 9;
const NUMBER_LENGTH = 6;

function prefixOf({ name }: Stream): string {
  return name.padEnd(PREFIX_LENGTH, 'x');
}

function idOf(stream: Stream, number: number): string {
  return prefixOf(stream) + `${number}`.padStart(NUMBER_LENGTH, '0');
}

function migrationsOf(path: string): string {
  return join(dirname(path), 'pb_migrations');
}

/** Resolves to undefined for status 404. */
async function get(client: HttpClient, path: string): Promise<Buffer | undefined> {
  const { status, body } = await client.send({ method: 'GET', path });
  if (status === 404) return undefined;
  if (status !== 200) throw new Error(`status ${status}`);
  return body;
}

/** Resolves to the data of a record, or to undefined if it has no row. A missing file counts as empty. */
async function read(client: HttpClient, id: string): Promise<Buffer | undefined> {
  const body = await get(client, `${RECORDS_URL}/${id}`);
  if (body === undefined) return undefined;
  const { text, file } = JSON.parse(body.toString()) as Row;
  if (file === '') return Buffer.from(text, 'base64');
  return (await get(client, `/api/files/${COLLECTION}/${id}/${file}`)) ?? Buffer.alloc(0);
}

/** Creates a record, and deletes another in the same transaction. That makes a repeated or late request fail. */
async function write(client: HttpClient, stream: Stream, number: number, expired?: number): Promise<void> {
  const form = new FormData();
  const data = recordOf(stream, number);
  const is_upload = stream.kind === UPLOADS.kind;
  if (is_upload) form.set('requests.0.file', new Blob([new Uint8Array(data)]), 'upload.bin');
  const row = { id: idOf(stream, number), text: is_upload ? '' : data.toString('base64') };
  const requests: object[] = [{ method: 'POST', url: RECORDS_URL, body: row }];
  if (expired !== undefined) {
    requests.push({ method: 'DELETE', url: `${RECORDS_URL}/${idOf(stream, expired)}` });
  }
  form.set('@jsonPayload', JSON.stringify({ requests }));

  const encoded = new Response(form);
  const headers = { 'content-type': encoded.headers.get('content-type')! };
  const body = Buffer.from(await encoded.arrayBuffer());
  const { status } = await client.send({ method: 'POST', path: '/api/batch', headers, body });
  if (status !== 200) throw new Error(`status ${status}`);
}

async function append(client: HttpClient, stream: Stream): Promise<string[]> {
  const number = stream.acknowledged + 1;
  const expired = number > stream.retained ? number - stream.retained : undefined;
  const old_data = expired === undefined ? undefined : await read(client, idOf(stream, expired));
  if (expired !== undefined && old_data?.equals(recordOf(stream, expired))) {
    await write(client, stream, number, expired);
    return [];
  }
  // An earlier attempt may have succeeded without a response.
  if ((await read(client, idOf(stream, number))) !== undefined) return [];
  await write(client, stream, number, old_data === undefined ? undefined : expired);
  if (expired === undefined) return [];
  return [`record ${expired} of ${stream.name} is ${old_data === undefined ? 'missing' : 'damaged'}`];
}

function storedData(copy: string, { id, text, file }: Row): Buffer {
  if (file === '') return Buffer.from(text, 'base64');
  const path = join(copy, 'storage', `pbc_${COLLECTION}`, id, file);
  return existsSync(path) ? readFileSync(path) : Buffer.alloc(0);
}

export const pocketbase: Workload = {
  kinds: KINDS,
  executable: 'pocketbase',
  databases: ['data.db', 'auxiliary.db'],
  append,

  install(path) {
    mkdirSync(migrationsOf(path));
    writeFileSync(join(migrationsOf(path), '1_soak.js'), MIGRATION);
  },

  command: (path, port) => [
    fetched('pocketbase'),
    'serve',
    `--http=127.0.0.1:${port}`,
    `--dir=${path}`,
    `--migrationsDir=${migrationsOf(path)}`,
  ],

  async contentsOf(copy) {
    const { code, stdout, stderr } = await runToEnd(['python3', '-c', DUMP, join(copy, 'data.db')]);
    if (code !== 0) return { ranges: {}, problems: [stderr] };
    const [checks, rows] = JSON.parse(stdout) as [string[], Row[]];
    const problems = checks.filter((text) => text !== 'ok');
    const ranges: Record<string, { last: number; count: number }> = {};
    for (const stream of streamsOf(KINDS)) {
      const range = { last: 0, count: 0 };
      for (const row of rows.filter(({ id }) => id.startsWith(prefixOf(stream)))) {
        const number = Number(row.id.slice(PREFIX_LENGTH));
        if (range.count > 0 && number !== range.last + 1) problems.push(`${stream.name} has a gap`);
        const is_intact = storedData(copy, row).equals(recordOf(stream, number));
        if (!is_intact) problems.push(`record ${number} of ${stream.name} is damaged`);
        range.last = number;
        range.count++;
      }
      ranges[stream.name] = range;
    }
    return { ranges, problems };
  },
};
