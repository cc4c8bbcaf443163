/** An application whose state is a SQLite database (docs/reference/sqlite-adapter.md). */
import { isAsyncFunction } from 'node:util/types';
import { HandlerFailure, LocalFailure } from '../app-failures.js';
import { AppError, describe, runApp, type TimedHandler, type TimedOptions } from '../app.js';
import { isLoggable } from '../messages.js';
import { PendingActions, type TimedRequest } from '../requests.js';
import type { SnapshotOrigin } from './activation.js';
import type { SqliteConnection } from './driver.js';
import { kindOf, NOT_SYNCHRONOUS } from './errors.js';
import type { Migration } from './migrations.js';
import { IN_MEMORY, SqliteStore } from './store.js';

/** A handler is synchronous and deterministic, and keeps all its state in `db`. */
export type SqliteHandler<Db, Result = string> = (db: Db, value: string, request: TimedRequest) => Result;

export interface SqliteAppOptions<Db extends SqliteConnection> {
  /** Returns a new connection of `node:sqlite` or `better-sqlite3`. Also called for snapshots and `:memory:`. */
  readonly open: (path: string) => Db;
  /** Create the schema and the initial rows. Each runs once, so append new ones, and never edit one. */
  readonly migrations: readonly Migration<Db>[];
  /** Executes a write. If it throws, its changes, alarms and calls are undone, and the service continues. */
  readonly handle: SqliteHandler<Db>;
  /** Executes a value from `Client.read`, and fails if it changes the database. */
  readonly read?: SqliteHandler<Db>;
  /** Receives an expired alarm (`request.later`) or the result of a call (`request.call`). */
  readonly later?: SqliteHandler<Db, unknown>;
  /** The database file. Default: `app.db` in the directory that the node passes in PAXOSD_APP_DIR. */
  readonly path?: string;
}

/** The arguments of `runApp` for one database. */
export interface BoundApp {
  readonly handle: TimedHandler;
  readonly options: TimedOptions;
  readonly store: Pick<SqliteStore<SqliteConnection>, 'check' | 'close'>;
}

/** The interval at which the adapter looks for another process's write, even without requests. */
const CHECK_INTERVAL_MS = 1000;

/** The key of the method with which `TestDriver` obtains a database in memory. */
export const BIND_IN_MEMORY = Symbol('bind in memory');

/** Runs handlers on a SQLite database, and manages its transactions, migrations, snapshots and recovery. */
export class SqliteApp<Db extends SqliteConnection = SqliteConnection> {
  readonly #bind: (path?: string) => BoundApp;

  constructor(options: SqliteAppOptions<Db>) {
    checkOptions(options);
    this.#bind = (path) => bind(path === undefined ? options : { ...options, path });
  }

  /** Serves the node that has started this process, and exits, like `runApp`. */
  run(): Promise<never> {
    const { handle, options, store } = this.#bind();
    setInterval(() => checkOrExit(store), CHECK_INTERVAL_MS).unref();
    // Code that a handler has not awaited cannot reach the state, and every replay would end the process again.
    process.on('unhandledRejection', (error) => {
      process.stderr.write(
        `an async function has failed, but handlers must be synchronous: ${describe(error)}\n`,
      );
    });
    return runApp(handle, options);
  }

  [BIND_IN_MEMORY](): BoundApp {
    return this.#bind(IN_MEMORY);
  }
}

/** Exits at once, so that no further request meets a database that has been set aside. */
function checkOrExit(store: BoundApp['store']): void {
  try {
    store.check();
  } catch (error) {
    process.stderr.write(`${describe(error)}\n`);
    process.exit(error instanceof LocalFailure ? error.exit_code : 1);
  }
}

/** JavaScript callers are not type-checked. */
function checkOptions<Db extends SqliteConnection>({
  open,
  migrations,
  handle,
  read,
  later,
  path,
}: SqliteAppOptions<Db>): void {
  if (typeof open !== 'function') {
    throw new TypeError('SqliteApp needs `open`, such as `(path) => new DatabaseSync(path)`');
  }
  if (typeof handle !== 'function') throw new TypeError('SqliteApp needs `handle`, a function');
  const isMigration = (each: unknown): boolean => typeof each === 'string' || typeof each === 'function';
  if (!Array.isArray(migrations) || !migrations.every(isMigration)) {
    throw new TypeError('SqliteApp needs `migrations`, an array of SQL scripts or functions');
  }
  if ([handle, read, later, migrations].flat().some(isAsyncFunction)) throw new TypeError(NOT_SYNCHRONOUS);
  if (path === '' || path === IN_MEMORY) {
    throw new TypeError('the `path` of a SqliteApp must name a file; omit it, or use TestDriver in a test');
  }
}

function bind<Db extends SqliteConnection>(app: SqliteAppOptions<Db>): BoundApp {
  const store = new SqliteStore(app);
  const { handle, read, later = withoutLater } = app;
  const options = {
    state: store,
    database: store,
    beforeLoad: (origin: SnapshotOrigin) => store.beforeLoad(origin),
    // SQL's clock needs the time, which the node sends only to an application with this handler.
    later: atomic(store, 'write', later),
    ...(read && { read: atomic(store, 'read', responding(read)) }),
  };
  return { handle: atomic(store, 'write', responding(handle)), options, store };
}

function withoutLater(): never {
  throw new Error('the application has no handler for alarms and the results of calls; pass `later`');
}

/** Checks the response while the request can still be undone. */
function responding<Db>(handler: SqliteHandler<Db>): SqliteHandler<Db> {
  return (db, value, request) => {
    const response: unknown = handler(db, value, request);
    // `GuardedConnection` reports a promise, with its remedy.
    if (response instanceof Promise || (typeof response === 'string' && isLoggable(response))) {
      return response as string;
    }
    if (typeof response === 'string') throw new RangeError('the response exceeds 1 MiB; return it in pages');
    throw new TypeError(`the handler returned ${typeof response}, not a string`);
  };
}

function atomic<Db extends SqliteConnection, Result>(
  store: SqliteStore<Db>,
  kind: 'read' | 'write',
  handler: SqliteHandler<Db, Result>,
): (value: string, request: TimedRequest) => Result {
  return (value, request) => {
    const outcome = store.execute(kind, {
      time_ms: request.time_ms,
      length: value.length + request.answer.length,
      execute: (db) => handler(db, value, request),
      repeat: (db) => handler(db, value, new PendingActions(true).requestOf(request)),
    });
    if (!('error' in outcome)) return outcome.value as Result;
    const { error } = outcome;
    if (error instanceof AppError) throw error;
    if (kindOf(error) === 'deterministic') throw new HandlerFailure('the handler failed', { cause: error });
    throw new LocalFailure(
      `the handler failed at entry ${request.entry}, for a reason local to this node`,
      error,
    );
  };
}
