/**
 * The connection that handlers and migrations receive. It is the driver's own object, whose methods are wrapped
 * so that the adapter checks each statement, and sees each error even if the handler catches it.
 */
import { firstColumn, isInTransaction, type SqliteConnection, type Statement } from './driver.js';
import { kindOf, NOT_SYNCHRONOUS, RefusedSql } from './errors.js';
import { SqlFunctions } from './functions.js';
import { checkSql } from './statements.js';

/** Below the node's default request timeout, so that a lock is reported as such. */
const BUSY_TIMEOUT_MS = 2000;

const EXECUTING_METHODS = ['run', 'get', 'all', 'iterate'];

const SETTING = 'would change the connection for later requests; call it in `open`';
const FILE = 'copies a file that differs between nodes; query your own tables';

/** The methods of either driver that only `open` and the adapter may call, and the reason. */
const RESERVED_METHODS = {
  aggregate: SETTING,
  backup: FILE,
  close: "would end the adapter's transaction; leave the connection open",
  createModule: SETTING,
  defaultSafeIntegers: SETTING,
  deserialize: FILE,
  enableDefensive: SETTING,
  function: SETTING,
  loadExtension: SETTING,
  serialize: FILE,
  setAuthorizer: SETTING,
  table: SETTING,
  unsafeMode: SETTING,
};

type Method = (this: unknown, ...args: unknown[]) => unknown;
type Methods = Record<string | symbol, Method | undefined>;

/** How the application's code has ended. Unless `error` is present, it has returned `value`. */
export type Outcome = { readonly value: unknown } | { readonly error: unknown };

export class GuardedConnection<Db extends SqliteConnection> {
  readonly functions: SqlFunctions;
  readonly #db: Db;
  readonly #prepare: (sql: string) => unknown;
  readonly #close: () => unknown;
  readonly #statements = new Map<string, Statement>();
  /** An unfinished iterator would keep its statement running, and so prevent a commit. */
  readonly #iterators = new Set<Iterator<unknown>>();
  #is_lent = false;
  /** The error after which the application must execute nothing more: a local one, or a full rollback. */
  #ending_error: unknown;

  constructor(open: (path: string) => Db, path: string) {
    const db = open(path);
    this.#db = db;
    this.#prepare = db.prepare.bind(db);
    this.#close = db.close.bind(db);
    db.exec(`pragma busy_timeout = ${BUSY_TIMEOUT_MS}`);
    this.functions = new SqlFunctions(db, open(':memory:'));
    this.#guard(db as unknown as Methods);
  }

  get is_in_transaction(): boolean {
    return isInTransaction(this.#db);
  }

  /** Executes one of the adapter's own statements. */
  run(sql: string, ...parameters: unknown[]): void {
    this.#statement(sql).run(...parameters);
  }

  /** Returns the first column of the first row as text, or '' if there is none. */
  value(sql: string): string {
    return textOf(this.#statement(sql).get());
  }

  /** Returns the first column of each row as text. */
  values(sql: string): string[] {
    return this.#statement(sql).all().map(textOf);
  }

  #statement(sql: string): Statement {
    const known = this.#statements.get(sql);
    if (known !== undefined) return known;
    const statement = this.#prepare(sql) as Statement;
    // `run` returns the handler's last rowid, and would throw for one that is not a safe integer.
    statement.setReadBigInts?.(true);
    this.#statements.set(sql, statement);
    return statement;
  }

  /** Calls the application's code within a transaction. Throws if SQLite has reported a local error to it. */
  lend(time_ms: number, code: (db: Db) => unknown): Outcome {
    this.functions.time_ms = time_ms;
    this.#ending_error = undefined;
    this.#is_lent = true;
    const outcome = attempt(code, this.#db);
    this.#is_lent = false;
    for (const iterator of this.#iterators) finish(iterator);
    this.#iterators.clear();
    const error: unknown = this.#ending_error;
    if (kindOf(error) !== 'deterministic') throw error;
    return error === undefined || 'error' in outcome ? outcome : { error };
  }

  close(): void {
    this.functions.close();
    this.#close();
  }

  #guard(db: Methods): void {
    for (const [name, reason] of Object.entries(RESERVED_METHODS)) {
      this.#wrap(db, name, () => {
        throw new RefusedSql(`${name}() ${reason}`);
      });
    }
    if (Symbol.dispose in db) db[Symbol.dispose] = db['close'];
    this.#wrap(db, 'exec', (sql) => checkSql(sql as string));
    this.#wrap(db, 'pragma', (text) => checkSql(`pragma ${text as string}`));
    this.#wrap(
      db,
      'prepare',
      (sql) => checkSql(sql as string),
      (statement) => this.#guardStatement(statement),
    );
    this.#wrap(db, 'createTagStore', undefined, (store) =>
      this.#guardStatement(store, (parts) => checkSql((parts as string[]).join('?'))),
    );
  }

  #guardStatement(statement: Methods, check?: (first_argument: unknown) => void): void {
    for (const name of EXECUTING_METHODS) {
      this.#wrap(
        statement,
        name,
        check,
        name === 'iterate' ? (rows) => this.#guardIterator(rows) : undefined,
      );
    }
  }

  #guardIterator(rows: Methods): void {
    const iterator = rows as unknown as Iterator<unknown>;
    this.#iterators.add(iterator);
    this.#wrap(rows, 'next', undefined, (step) => {
      if ((step as { done?: unknown }).done === true) this.#iterators.delete(iterator);
    });
  }

  #wrap(
    object: Methods,
    name: string,
    check?: (first_argument: unknown) => void,
    onResult?: (result: Methods) => void,
  ): void {
    const method = object[name];
    if (method === undefined) return;
    object[name] = (...args) => {
      this.#requireUsable();
      check?.(args[0]);
      const result = this.#observe(method, object, args);
      onResult?.(result as Methods);
      return result;
    };
  }

  #requireUsable(): void {
    if (!this.#is_lent) {
      throw new RefusedSql(
        'the database is available only until the handler returns; do not use async or timers',
      );
    }
    if (this.#ending_error === undefined) return;
    throw new Error('an earlier error has ended this request', { cause: this.#ending_error });
  }

  #observe(method: Method, object: Methods, args: unknown[]): unknown {
    try {
      return method.apply(object, args);
    } catch (error) {
      if (kindOf(error) !== 'deterministic' || !this.is_in_transaction) this.#ending_error ??= error;
      throw error;
    }
  }
}

function finish(iterator: Iterator<unknown>): void {
  try {
    iterator.return?.();
  } catch (error) {
    // The handler has closed the statement, as `using` does.
    if ((error as NodeJS.ErrnoException).code !== 'ERR_INVALID_STATE') throw error;
  }
}

function attempt<Db>(code: (db: Db) => unknown, db: Db): Outcome {
  try {
    const value = code(db);
    if (!(value instanceof Promise)) return { value };
    // Its next statement is refused, and that rejection must not end the process.
    value.catch(() => undefined);
    throw new TypeError(NOT_SYNCHRONOUS);
  } catch (error) {
    return { error };
  }
}

function textOf(row: object | undefined): string {
  return String((firstColumn(row) as string | number | bigint | null | undefined) ?? '');
}
