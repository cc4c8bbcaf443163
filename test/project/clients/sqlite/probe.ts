/**
 * A `SqliteApp` whose values tell its handlers what to do: `node probe.js DRIVER MIGRATIONS`. `probe.py` is the
 * same in Python, and `Step` describes a value.
 */
import { readFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { gunzipSync } from 'node:zlib';
import BetterDatabase from 'better-sqlite3';
import { AppError, SqliteApp, type TimedRequest } from '../../../../clients/typescript/index.js';

export interface Step {
  /** The response is the rows of the last statement, as JSON arrays. */
  readonly sql?: readonly string[];
  /** Makes the handler ignore the errors of its statements. */
  readonly ignore?: true;
  /** Sets an alarm that is due in a second. */
  readonly later?: Step;
  /** Requests the call `pay`. */
  readonly call?: Step;
  /** Begins this query, and reads only one row. */
  readonly abandon?: string;
  /** Executes this statement while that query is unfinished. */
  readonly meanwhile?: string;
  /** Leaves a rejected promise behind. Python ignores it. */
  readonly rejects?: true;
  readonly end?:
    | 'time-zone'
    | 'timestamp'
    | 'gzip'
    | 'reject'
    | 'throw'
    | 'number'
    | 'huge'
    | 'recurse'
    | 'overflow'
    | 'missing-file';
}

const [driver, migrations = '[]'] = process.argv.slice(2);

function open(path: string): DatabaseSync {
  const db = driver === 'node:sqlite' ? new DatabaseSync(path) : new BetterDatabase(path);
  // This is 4 MB. Beyond it, SQLite reports a full disk.
  db.exec('pragma max_page_count = 1000');
  return db as DatabaseSync;
}

function rowsOf(db: DatabaseSync, sql: string): unknown[] {
  const statement = db.prepare(sql);
  if ('reader' in statement && statement.reader === false) {
    statement.run();
    return [];
  }
  return statement.all().map((row) => Object.values(row));
}

function recurse(): string {
  return `${recurse()}.`;
}

function handle(db: DatabaseSync, value: string, request: TimedRequest): string {
  const step = JSON.parse(value) as Step;
  if (step.later) request.later(JSON.stringify(step.later), request.time_ms + 1000);
  if (step.call) request.call('pay', JSON.stringify(step.call));
  let rows: unknown[] = [];
  for (const sql of step.sql ?? []) {
    try {
      rows = rowsOf(db, sql);
    } catch (error) {
      if (!step.ignore) throw error;
    }
  }
  if (step.abandon) db.prepare(step.abandon).iterate().next();
  if (step.meanwhile) db.exec(step.meanwhile);
  if (step.rejects) void Promise.reject(new Error('not awaited'));
  switch (step.end) {
    case 'time-zone':
      return new Date(0).toLocaleString('en', { timeZone: 'Europe/Pariss' });
    case 'timestamp':
      return new Date(1.8e18).toISOString();
    case 'gzip':
      return gunzipSync('plain text').toString();
    case 'reject':
      throw new AppError('rejected');
    case 'throw':
      throw new TypeError(`a bug in process ${process.pid}`);
    case 'number':
      return 7 as unknown as string;
    case 'huge':
      return 'x'.repeat(2_000_000);
    case 'recurse':
    case 'overflow':
      return recurse();
    case 'missing-file':
      return readFileSync('missing-file', 'utf8');
    case undefined:
      return JSON.stringify(rows);
  }
}

await new SqliteApp({
  open,
  migrations: JSON.parse(migrations) as string[],
  handle,
  read: handle,
  later: handle,
}).run();
