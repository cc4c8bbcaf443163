/**
 * The application of the soak test: a slow key-value store that also takes orders, and counts units of work.
 * Its first argument is its release. An order records the release, so a replay by another one changes the state.
 *
 * From its second release on, it commits its state to the file in `DATABASE`. The first also runs on earlier releases of paxosd.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { runApp, type TimedRequest } from '../../../../clients/typescript/index.js';
import { FileDatabase } from './file-database.js';
import type { StoredOrder } from './ledger.js';
import { StaticTable } from './static-table.js';

/** The default limits the capacity to 100 writes per second. */
const WRITE_MS = Number(process.env['WRITE_MS'] ?? 10);
const SAVE_MS = 300;
const LOAD_MS = 500;

export type Request =
  | { readonly op: 'put'; readonly key: string; readonly value: string }
  | { readonly op: 'get'; readonly key: string }
  | { readonly op: 'order'; readonly id: string }
  | { readonly op: 'forget'; readonly ids: readonly string[] }
  | { readonly op: 'work'; readonly padding: string }
  | { readonly op: 'echo'; readonly value: string }
  | { readonly op: 'orders' | 'work-done' | 'digest' };

interface State {
  readonly values: Record<string, string>;
  readonly orders: Record<string, StoredOrder>;
  work_done: number;
}

const release = process.argv[2]!;
const database = new FileDatabase<State>(process.env['DATABASE']!, { values: {}, orders: {}, work_done: 0 });
const table = new StaticTable(process.env['DATABASE']!);

/** Blocks the process, but leaves the CPU to the nodes. */
function block(duration_ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, duration_ms);
}

function read(text: string): string {
  const { state } = database;
  const request = JSON.parse(text) as Request;
  if (request.op === 'orders') return JSON.stringify(state.orders);
  if (request.op === 'work-done') return String(state.work_done);
  if (request.op !== 'get') return database.digest;
  const value = state.values[request.key];
  return JSON.stringify(value === undefined ? { ok: false, error: 'not found' } : { ok: true, value });
}

function handle(text: string, { call }: TimedRequest): string {
  const { state } = database;
  const request = JSON.parse(text) as Request;
  if (request.op === 'echo') return request.value;
  block(WRITE_MS);
  switch (request.op) {
    case 'put':
      state.values[request.key] = request.value;
      return JSON.stringify({ ok: true, value: request.value });
    case 'order':
      state.orders[request.id] = { release, outcomes: [] };
      call('notify', request.id);
      call('charge', request.id);
      return release;
    case 'forget':
      for (const id of request.ids) Reflect.deleteProperty(state.orders, id);
      return '';
    case 'work':
      state.work_done++;
      return String(state.work_done);
    case 'get':
    case 'orders':
    case 'work-done':
    case 'digest':
      return read(text);
  }
}

function later(id: string, { called, outcome }: TimedRequest): void {
  const { state } = database;
  // An outcome without its order creates one, which the audit then reports.
  state.orders[id] ??= { release: 'none', outcomes: [] };
  state.orders[id].outcomes.push({ name: called, outcome });
}

function save(path: string): void {
  block(SAVE_MS);
  writeFileSync(path, JSON.stringify({ state: database.state, rows: table.read() }));
}

function load(path: string): void {
  block(LOAD_MS);
  const { state, rows } = JSON.parse(readFileSync(path, 'utf8')) as { state: State; rows: number[] };
  database.state = state;
  table.write(rows);
}

/** The order of the keys follows from the log, so equal states have equal files. */
function digest(path: string): Uint8Array {
  return readFileSync(path);
}

await runApp(handle, { read, later, state: { save, load, digest }, ...(release !== '1' && { database }) });
