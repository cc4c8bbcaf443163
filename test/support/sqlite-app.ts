/**
 * An application with a SQLite database, as in the guide: `node sqlite-app.js FILE`.
 *
 *     add NAME      adds 1 to a balance, and returns it
 *     touch NAME    the same, but returns "ok"
 *     random NAME   stores a random balance, and returns "ok"
 *     local NAME    stores a balance that depends on the node, and returns "ok"
 *     clock NAME    adds and returns the next number of FILE.clock, whose last one repeats
 *     stamp NAME    the same, but returns "ok"
 *     second NAME   adds and returns the time in seconds, plus that number
 *     on FILE ...   executes the rest only with that database, and otherwise returns "ok"
 */
import { randomInt } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { backup, DatabaseSync } from 'node:sqlite';
import { crc32 } from 'node:zlib';
import { runApp } from '../../clients/typescript/app.js';

const FILE = process.argv[2] ?? 'app.db';

const db = new DatabaseSync(FILE, { timeout: 5_000 });
db.exec(`pragma journal_mode = wal; pragma synchronous = off;
  create table if not exists balances (name text primary key, amount integer);
  create table if not exists paxosd (id integer primary key, token text)`);

function readClock(): number {
  const [first, ...later] = readFileSync(`${FILE}.clock`, 'utf8').split(' ');
  if (later.length > 0) writeFileSync(`${FILE}.clock`, later.join(' '));
  return Number(first);
}

const AMOUNTS: Record<string, () => number> = {
  random: () => randomInt(2 ** 40),
  local: () => crc32(FILE),
  clock: readClock,
  stamp: readClock,
  second: () => Math.floor(Date.now() / 1000) + readClock(),
};

function handle(value: string): string {
  const [command = '', name = '', ...rest] = value.split(' ');
  if (command === 'on') return name === FILE ? handle(rest.join(' ')) : 'ok';
  const amount = AMOUNTS[command]?.() ?? 1;
  const sql =
    'insert into balances values (?1, ?2) on conflict do update set amount = amount + ?2 returning amount';
  const [row] = db.prepare(sql).all(name, amount);
  return ['add', 'clock', 'second'].includes(command) ? String(row?.['amount']) : 'ok';
}

/** Copies pages, so a damaged one reaches the snapshot. A new connection has none of them in its cache. */
async function copy(from: string, to: string): Promise<void> {
  using source = new DatabaseSync(from);
  await backup(source, to);
}

await runApp(handle, {
  state: { save: (path) => copy(FILE, path), load: (path) => copy(path, FILE) },
  database: {
    token: () => String(db.prepare('select token from paxosd').get()?.['token'] ?? ''),
    store: (token) => {
      if (!db.isTransaction) db.exec('begin immediate');
      db.prepare('replace into paxosd values (1, ?)').run(token);
    },
    commit: () => db.exec('commit'),
  },
});
