/**
 * Executes requests in the transaction that stays open until the node requests a commit.
 *
 * Each request runs in a savepoint, which is rolled back if it fails. Invariants:
 *
 * - A request's outcome does not depend on where the commits were.
 * - The stored token names a checkpoint only if the database is at exactly that entry.
 * - No request sees or overwrites another process's write.
 */
import type { GuardedConnection, Outcome } from './connection.js';
import type { SqliteConnection } from './driver.js';
import { resultCodeOf } from './errors.js';
import { storesDates } from './functions.js';

/** Above this size of the retained writes, the transaction is committed early. A crash then costs a load. */
const MAX_RETAINED_BYTES = 32 * 1024 * 1024;

/** The approximate memory of a retained write, apart from its text. */
const WRITE_OVERHEAD_BYTES = 512;

/** Another process has written to the database, or holds its write lock. */
export class ForeignWrite extends Error {}

export interface Invocation<Db> {
  readonly time_ms: number;
  /** The length of the text that `repeat` retains. */
  readonly length: number;
  readonly execute: (db: Db) => unknown;
  /** Like `execute`, but its alarms and calls are discarded. */
  readonly repeat: (db: Db) => unknown;
}

export class OpenTransaction<Db extends SqliteConnection> {
  readonly #connection: GuardedConnection<Db>;
  readonly #data_version: string;
  #token = '';
  /** The writes since the last commit. `insert or rollback` undoes them all, and they are then repeated. */
  #writes: Invocation<Db>[] = [];
  #retained_bytes = 0;
  #schema_version = '';
  #has_deferred_keys = false;

  constructor(connection: GuardedConnection<Db>) {
    this.#connection = connection;
    this.#data_version = connection.value('pragma data_version');
    this.#inspectSchema();
  }

  /** Also resets `last_insert_rowid()` and `changes()`, which would otherwise reveal a restart. */
  store(token: string): void {
    if (!this.#connection.is_in_transaction) this.#begin();
    this.#connection.run('replace into paxosd values (1, ?)', token);
    this.#token = token;
  }

  #begin(): void {
    try {
      this.#connection.run('begin immediate');
    } catch (error) {
      // The other process could commit while this one restarts, which nothing would notice.
      if (resultCodeOf(error) === 'BUSY') throw new ForeignWrite('another process holds its write lock');
      throw error;
    }
    this.requireUnchanged();
  }

  /** Throws if another connection has committed since this one was opened. */
  requireUnchanged(): void {
    if (this.#connection.value('pragma data_version') === this.#data_version) return;
    throw new ForeignWrite('another process has written to it');
  }

  commit(): void {
    this.#connection.run('commit');
    this.#writes = [];
    this.#retained_bytes = 0;
  }

  /** Executes a write, an alarm or a call's result. `store` must precede it. */
  write(invocation: Invocation<Db>): Outcome {
    this.#connection.run('savepoint paxosd');
    const outcome = this.#connection.lend(invocation.time_ms, invocation.execute);
    const failure = 'error' in outcome ? outcome : this.#retain(invocation);
    if (failure !== undefined) this.#undo();
    return failure ?? outcome;
  }

  /** Returns the failure if the write violates a deferred foreign key, which only a commit reveals. */
  #retain(invocation: Invocation<Db>): Outcome | undefined {
    this.#inspectSchema();
    this.#retained_bytes += 2 * invocation.length + WRITE_OVERHEAD_BYTES;
    if (!this.#has_deferred_keys && this.#retained_bytes < MAX_RETAINED_BYTES) {
      this.#connection.run('release paxosd');
      this.#writes.push(invocation);
      return undefined;
    }
    try {
      this.commit();
      return undefined;
    } catch (error) {
      if (resultCodeOf(error) !== 'CONSTRAINT') throw error;
      return { error };
    }
  }

  /** Executes a read. `pragma query_only` would make SQLite compile every statement again. */
  read({ time_ms, execute }: Invocation<Db>): Outcome {
    const connection = this.#connection;
    connection.run('savepoint paxosd');
    this.requireUnchanged();
    const changes = connection.value('select total_changes()');
    const outcome = connection.lend(time_ms, execute);
    const has_written =
      connection.value('select total_changes()') !== changes ||
      connection.value('pragma schema_version') !== this.#schema_version;
    this.#undo();
    if (!has_written || 'error' in outcome) return outcome;
    return { error: new Error('a read cannot change the database; send the value as a write') };
  }

  #undo(): void {
    if (this.#connection.is_in_transaction) {
      this.#connection.run('rollback to paxosd');
      this.#connection.run('release paxosd');
    } else {
      this.#repeatWrites();
    }
    this.#inspectSchema();
  }

  #repeatWrites(): void {
    for (const { time_ms, repeat } of this.#writes) {
      this.store(this.#token);
      this.#inspectSchema();
      const outcome = this.#connection.lend(time_ms, repeat);
      if ('error' in outcome) {
        throw new Error('a request failed when it was repeated', { cause: outcome.error });
      }
    }
  }

  #inspectSchema(): void {
    const version = this.#connection.value('pragma schema_version');
    if (version === this.#schema_version) return;
    const definitions = this.#connection.values('select sql from sqlite_schema');
    this.#schema_version = version;
    this.#has_deferred_keys = definitions.some((sql) => /\binitially\b.*\bdeferred\b/is.test(sql));
    this.#connection.functions.has_stored_dates = definitions.some(storesDates);
  }
}
