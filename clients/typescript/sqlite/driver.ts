/** The part of `node:sqlite` and `better-sqlite3` that the adapter uses, and their differences. */

/** A connection of `node:sqlite` or `better-sqlite3`. */
export interface SqliteConnection {
  prepare(sql: string): unknown;
  exec(sql: string): unknown;
  close(): unknown;
}

export interface Statement {
  run(...parameters: unknown[]): unknown;
  get(...parameters: unknown[]): object | undefined;
  all(...parameters: unknown[]): object[];
  setReadBigInts?(enabled: boolean): unknown;
  safeIntegers?(enabled: boolean): unknown;
}

/** Each driver has only some of the optional members. */
interface Driver {
  readonly isTransaction?: boolean;
  readonly inTransaction?: boolean;
  function(name: string, options: object, implementation: (...values: unknown[]) => unknown): unknown;
  backup?(path: string): Promise<unknown>;
}

function driverOf(db: SqliteConnection): Driver {
  return db as SqliteConnection & Driver;
}

export function isInTransaction(db: SqliteConnection): boolean {
  const driver = driverOf(db);
  return driver.isTransaction ?? driver.inTransaction === true;
}

/** Integers are passed as `bigint`, because both drivers convert a `number` to a real. */
export function defineFunction(
  db: SqliteConnection,
  name: string,
  deterministic: boolean,
  implementation: (...values: unknown[]) => unknown,
): void {
  const options = { deterministic, varargs: true, useBigIntArguments: true, safeIntegers: true };
  driverOf(db).function(name, options, implementation);
}

/** Returns a row's first column, whether the connection returns objects or arrays. */
export function firstColumn(row: object | undefined): unknown {
  return row && Object.values(row)[0];
}

/** Copies the pages that the connection's read transaction sees, without blocking. */
export async function copyPages(db: SqliteConnection, path: string): Promise<void> {
  const driver = driverOf(db);
  if (driver.backup !== undefined) {
    await driver.backup(path);
    return;
  }
  const { backup } = process.getBuiltinModule('node:sqlite');
  await backup(db as Parameters<typeof backup>[0], path);
}
