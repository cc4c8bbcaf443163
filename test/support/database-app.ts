/**
 * An application with a SQLite database in the current directory: `node database-app.js [TRAIT…]`. Its values
 * are `open NAME`, `close NAME` and `count`. Only the response to `count` depends on the state.
 *
 * Faults:
 * - `clock` stores the system time, in seconds.
 * - `initial-row` runs `insert or ignore` at every start, which uses up an id.
 * - `cursor` fails to delete a row of the open transaction, as a cursor of bbolt does.
 * - `sequence` takes its ids from a counter that survives a crash, as in PostgreSQL.
 * - `lossy-load` loses a column in `load`.
 * - `merging-load` keeps the rows that the snapshot lacks.
 * - `committed-reads` serves reads through a second connection, which misses the open transaction.
 * - `constant-digest` supplies a digest that ignores the state.
 *
 * Other traits:
 * - `json` saves JSON, whose bytes differ in every snapshot, and `digest` adds a digest of it.
 * - `alarms` stores the time of each request and of its alarm, and with `alarm-clock` the system time of the latter.
 * - `reads` responds to every read as to `count`.
 * - `own-commits` commits after every value.
 * - `migrated` has one more table.
 * - `private` has its database in the directory that the node provides.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { DatabaseSync } from 'node:sqlite';

interface Request {
  readonly entry?: number;
  readonly request?: { readonly noset?: boolean };
  readonly read?: boolean;
  readonly value?: string;
  readonly time_ms?: number;
  readonly later?: boolean;
  readonly commit?: string;
  readonly save?: string;
  readonly load?: string;
}

type Row = [id: number, name: string, note: number];

const has = (trait: string): boolean => process.argv.includes(trait);

const directory = has('private') ? process.env['PAXOSD_APP_DIR'] : '.';
if (directory === undefined) throw new Error('PAXOSD_APP_DIR is not set');
const database = new DatabaseSync(join(directory, 'accounts.db'));
database.exec(`pragma synchronous = off;
  create table if not exists accounts (id integer primary key autoincrement, name text unique, note integer);
  create table if not exists paxosd (id integer primary key, token text)`);
if (has('migrated')) database.exec('create table if not exists branches (name)');
if (has('initial-row')) database.exec("insert or ignore into accounts (name, note) values ('house', 0)");

const uncommitted = new Set<string>();
const sequence_file = join(directory, 'sequence');
let sequence = existsSync(sequence_file) ? Number(readFileSync(sequence_file, 'utf8')) : 0;

function setSequence(value: number): number {
  sequence = value;
  writeFileSync(sequence_file, String(value));
  return value;
}

function store(token: string): void {
  if (!database.isTransaction) database.exec('begin');
  database.prepare('replace into paxosd values (1, ?)').run(token);
}

function execute({ value = '', time_ms = 0, later }: Request): object {
  const [command, name = ''] = value.split(' ');
  if (later === true) {
    database
      .prepare('update accounts set note = ? where name = ?')
      .run(has('alarm-clock') ? Date.now() : time_ms, value);
  } else if (command === 'open') {
    const id = has('sequence') ? setSequence(sequence + 1) : null;
    const note = has('clock') ? Math.floor(Date.now() / 1000) : time_ms + 1;
    database.prepare('insert or ignore into accounts values (?, ?, ?)').run(id, name, note);
    uncommitted.add(name);
    if (has('alarms') && /^\w{1,10}$/.test(name)) {
      return { value: 'ok', later: [{ value: name, at_ms: time_ms + 1 }] };
    }
  } else if (command === 'close' && !(has('cursor') && uncommitted.has(name))) {
    database.prepare('delete from accounts where name = ?').run(name);
  }
  return { value: command === 'count' ? String(stateOf(database).rows.length) : 'ok' };
}

function stateOf(source: DatabaseSync): { rows: Row[]; counter: number } {
  const rows = source
    .prepare('select * from accounts order by id', { returnArrays: true })
    .all() as unknown as Row[];
  const counter = has('sequence')
    ? sequence
    : Number(source.prepare('select seq from sqlite_sequence').get()?.['seq'] ?? 0);
  return { rows, counter };
}

function save(file: string): object {
  const state = stateOf(database);
  if (has('json')) writeFileSync(file, JSON.stringify({ ...state, saved_ms: performance.now() }));
  else database.prepare('vacuum into ?').run(file);
  if (has('constant-digest')) return { digest: 'constant' };
  return has('digest') ? { digest: createHash('sha256').update(JSON.stringify(state)).digest('hex') } : {};
}

function load(file: string): void {
  const { rows, counter } = has('json')
    ? (JSON.parse(readFileSync(file, 'utf8')) as ReturnType<typeof stateOf>)
    : stateOf(new DatabaseSync(file, { readOnly: true }));
  store('loaded');
  if (!has('merging-load')) database.exec('delete from accounts');
  const insert = database.prepare('replace into accounts values (?, ?, ?)');
  for (const [id, name, note] of rows) insert.run(id, name, has('lossy-load') ? 0 : note);
  database.exec(`delete from sqlite_sequence; insert into sqlite_sequence values ('accounts', ${counter})`);
  setSequence(counter);
}

function count(): string {
  using other = has('committed-reads')
    ? new DatabaseSync(database.location()!, { readOnly: true })
    : undefined;
  return String(stateOf(other ?? database).rows.length);
}

function respond(message: Request): object {
  if (message.read === true) return { read: true, request: message.request, value: count() };
  if (message.save !== undefined) return { save: message.save, ...save(message.save) };
  if (message.load !== undefined) {
    load(message.load);
    return { load: message.load };
  }
  store(message.commit ?? 'open');
  if (message.commit === undefined) {
    const response = execute(message);
    if (has('own-commits')) database.exec('commit');
    return response;
  }
  database.exec('commit');
  uncommitted.clear();
  return { commit: message.commit };
}

const socket = connect({
  host: process.env['PAXOS_ADDR'] ?? '',
  port: Number(process.env['PAXOS_PORT']),
  noDelay: true,
});
const send = (message: object): boolean => socket.write(`${JSON.stringify(message)}\n`);
socket.on('close', () => process.exit());
createInterface(socket).on('line', (line) => {
  const message = JSON.parse(line) as Request;
  const response = { type: 14, entry: message.entry, ...respond(message) };
  if (message.request?.noset !== true) send(response);
});
const resume = database.prepare('select token from paxosd').get()?.['token'] ?? 'new';
send({ type: 13, saves: true, reads: has('reads'), later: has('alarms'), resume });
