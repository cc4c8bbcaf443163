/** The database file of a `SqliteApp`: its token, its snapshots, and its replacement after damage. */
import { LocalFailure, STATE_DAMAGED_EXIT_CODE } from '../app-failures.js';
import type { AppState, BackgroundSave } from '../app.js';
import { EMPTY_DATABASE, type AppDatabase } from '../database.js';
import { recordMigrations, requireSameMigrations, type SnapshotOrigin } from './activation.js';
import { GuardedConnection, type Outcome } from './connection.js';
import { copyPages, type SqliteConnection } from './driver.js';
import { kindOf } from './errors.js';
import { createDraft, defaultPath, inodeOf, installDraft, removeDatabase, setAside } from './files.js';
import {
  hasTable,
  isAdopted,
  migrate,
  planMigrations,
  requireMigrated,
  requireSameSchema,
  type Migration,
} from './migrations.js';
import { ForeignWrite, OpenTransaction, type Invocation } from './transaction.js';

/** The path of a test's database. */
export const IN_MEMORY = ':memory:';

/** A token that names no checkpoint, so that the node loads a snapshot. */
const UNKNOWN_TOKEN = 'unknown';

export interface StoreOptions<Db> {
  readonly open: (path: string) => Db;
  readonly migrations: readonly Migration<Db>[];
  readonly path?: string;
}

export class SqliteStore<Db extends SqliteConnection> implements AppDatabase, AppState {
  readonly #options: StoreOptions<Db>;
  #connection: GuardedConnection<Db> | undefined;
  /** Undefined until the node has loaded a snapshot, or has accepted the database as it is. */
  #transaction: OpenTransaction<Db> | undefined;
  #token: string | undefined;
  #inode: bigint | undefined;
  #origin: SnapshotOrigin = { origin: '', activation: '' };

  constructor(options: StoreOptions<Db>) {
    this.#options = options;
  }

  get #path(): string {
    return this.#options.path ?? defaultPath();
  }

  /** Only the first call reads the database, because `OpenTransaction` itself detects a rollback. */
  token(): string {
    this.#token ??= this.#watch(() => this.#start());
    return this.#token;
  }

  #start(): string {
    const connection = this.#connect();
    if (this.#path === IN_MEMORY) {
      migrate(connection, this.#options.migrations, EMPTY_DATABASE);
      return EMPTY_DATABASE;
    }
    const token = storedToken(connection);
    // No request has changed this database, so its migrations may still be edited.
    if (token === EMPTY_DATABASE) this.#replace(undefined, EMPTY_DATABASE);
    return token;
  }

  #connect(): GuardedConnection<Db> {
    if (this.#connection !== undefined) return this.#connection;
    this.#connection = new GuardedConnection(this.#options.open, this.#path);
    this.#connection.value('pragma journal_mode = wal');
    // Commits need no flush, because the node repeats the entries that a power failure undoes.
    this.#connection.run('pragma synchronous = normal');
    return this.#connection;
  }

  #use(): OpenTransaction<Db> {
    if (this.#transaction !== undefined) return this.#transaction;
    const connection = this.#connect();
    requireMigrated(connection, this.#options.migrations);
    this.#transaction = new OpenTransaction(connection);
    this.#inode = inodeOf(this.#path);
    return this.#transaction;
  }

  store(token: string): void {
    this.#watch(() => this.#use().store(token));
    this.#token = token;
  }

  commit(): void {
    this.#watch(() => this.#use().commit());
  }

  /** Throws if another process has written to the database. */
  check(): void {
    this.#watch(() => {
      if (this.#transaction === undefined) return;
      this.#transaction.requireUnchanged();
      // The connection would not notice this, but a snapshot would be a copy of the other file.
      if (inodeOf(this.#path) !== this.#inode) {
        throw new ForeignWrite('another process has removed or replaced it');
      }
    });
  }

  /** Returns the outcome of a handler, unless its error depends on this node. */
  execute(kind: 'read' | 'write', invocation: Invocation<Db>): Outcome {
    return this.#watch(() => this.#use()[kind](invocation));
  }

  /** The node has just requested a commit. A read transaction retains that state while requests change it. */
  // oxlint-disable-next-line typescript/require-await
  async save(path: string): Promise<BackgroundSave> {
    const view = this.#options.open(this.#path);
    try {
      view.exec('begin; select count(*) from sqlite_schema');
    } catch (error) {
      view.close();
      throw kindOf(error) === 'damage' ? this.#discard(error) : error;
    }
    this.check();
    return { written: this.#write(view, path) };
  }

  async #write(view: Db, path: string): Promise<void> {
    // Unlike `vacuum into`, a copy of the pages preserves rowids.
    await copyPages(view, path).finally(() => view.close());
    const copy = this.#options.open(path);
    try {
      // The copy inherits WAL mode, in which a later change would bypass the snapshot's checksum.
      copy.exec('pragma journal_mode = delete');
    } finally {
      copy.close();
    }
  }

  beforeLoad(origin: SnapshotOrigin): void {
    this.#origin = origin;
  }

  load(snapshot: string): void {
    this.#replace(snapshot, UNKNOWN_TOKEN);
  }

  /** Migrates a copy, so that a failure leaves the database as it was. */
  #replace(snapshot: string | undefined, token: string): void {
    const draft = createDraft(this.#path, snapshot);
    try {
      const connection = new GuardedConnection(this.#options.open, draft);
      try {
        connection.value('pragma journal_mode = delete');
        this.#migrateDraft(connection, token);
      } finally {
        connection.close();
      }
      this.close();
      installDraft(draft, this.#path);
    } finally {
      removeDatabase(draft);
    }
    this.#token = token;
    this.#use();
  }

  #migrateDraft(draft: GuardedConnection<Db>, token: string): void {
    const { migrations } = this.#options;
    const plan = planMigrations(draft, migrations);
    requireSameMigrations(this.#path, this.#origin, plan);
    if (migrations[0] !== undefined && isAdopted(draft)) this.#checkAdoption(draft, migrations[0]);
    migrate(draft, migrations, token);
    recordMigrations(this.#path, this.#origin.activation, plan.planned);
  }

  #checkAdoption(draft: GuardedConnection<Db>, first: Migration<Db>): void {
    const scratch = new GuardedConnection(this.#options.open, IN_MEMORY);
    try {
      requireSameSchema(draft, scratch, first);
    } finally {
      scratch.close();
    }
  }

  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
    this.#transaction = undefined;
  }

  /** Turns any error of an action on the live database into one that ends the process. */
  #watch<Result>(action: () => Result): Result {
    try {
      return action();
    } catch (error) {
      if (error instanceof ForeignWrite || kindOf(error) === 'damage') throw this.#discard(error);
      if (error instanceof LocalFailure) throw error;
      throw new LocalFailure('the SQLite adapter cannot continue', error);
    }
  }

  #discard(cause: unknown): LocalFailure {
    // Closing could write to the file, so it is renamed first.
    const damaged = setAside(this.#path);
    const message =
      `the database cannot be trusted, so it was moved to ${damaged}, and the node rebuilds it. ` +
      'Change data only through requests';
    return new LocalFailure(message, cause, STATE_DAMAGED_EXIT_CODE);
  }
}

function storedToken(connection: GuardedConnection<SqliteConnection>): string {
  if (connection.value('select 1 from sqlite_schema') === '') return EMPTY_DATABASE;
  const token = hasTable(connection, 'paxosd') ? connection.value('select token from paxosd') : '';
  return token === '' ? UNKNOWN_TOKEN : token;
}
