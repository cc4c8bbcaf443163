/**
 * Applies migrations, and records them in the database. The Python SDK stores the same tables.
 *
 * A migration runs only on an empty database, or on a snapshot that is being loaded. All nodes start a new
 * version from the same snapshot, so they apply its migrations at the same entry.
 */
import { hash } from 'node:crypto';
import type { GuardedConnection } from './connection.js';
import type { SqliteConnection } from './driver.js';

/** A SQL script, or a function that changes the database. */
export type Migration<Db> = string | ((db: Db) => unknown);

/** Identifies a script, whatever its white space. A function cannot be identified. */
function checksumOf<Db>(migration: Migration<Db>): string {
  return typeof migration === 'string' ? hash('sha256', migration.replace(/[ \t\r\n]/g, '')) : '';
}

export function hasTable(connection: GuardedConnection<SqliteConnection>, name: string): boolean {
  return connection.value(`select 1 from sqlite_schema where name = '${name}'`) !== '';
}

/** Returns the number of applied migrations, which after a rollback exceeds that of the program's. */
function countApplied<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  migrations: readonly Migration<Db>[],
): number {
  const applied = connection.values('select checksum from paxosd_migrations order by number');
  const changed = migrations.slice(0, applied.length).findIndex((each, i) => checksumOf(each) !== applied[i]);
  if (changed < 0) return applied.length;
  throw new Error(
    `migration ${changed + 1} differs from the one that was applied to the data; ` +
      'restore it, and append a new migration for the change',
  );
}

/** Throws unless a database from which the application resumes has all its migrations. */
export function requireMigrated<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  migrations: readonly Migration<Db>[],
): void {
  const applied = hasTable(connection, 'paxosd_migrations') ? countApplied(connection, migrations) : -1;
  if (applied >= migrations.length) return;
  throw new Error(
    'the program has new migrations but the same version, so each node would apply them at another entry; ' +
      'give it a new --app-version',
  );
}

/** Creates the adapter's tables, applies the missing migrations, and stores the token, in one transaction. */
export function migrate<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  migrations: readonly Migration<Db>[],
  token: string,
): void {
  // Otherwise a migration that rebuilds a table would delete the rows that refer to it.
  const has_foreign_keys = connection.value('pragma foreign_keys') === '1';
  connection.run('pragma foreign_keys = off');
  connection.run('begin immediate');
  if (!hasTable(connection, 'paxosd_migrations')) createTables(connection, migrations[0]);
  const applied = countApplied(connection, migrations);
  for (const [i, migration] of migrations.entries()) {
    if (i >= applied) apply(connection, migration, i + 1);
  }
  if (has_foreign_keys && applied < migrations.length) checkForeignKeys(connection);
  connection.run('replace into paxosd values (1, ?)', token);
  connection.run('commit');
  if (has_foreign_keys) connection.run('pragma foreign_keys = on');
}

function createTables<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  first: Migration<Db> | undefined,
): void {
  const is_adopted = connection.value('select 1 from sqlite_schema') !== '';
  // The token in this table of earlier programs differs between nodes, and audits would no longer omit it.
  connection.run('drop table if exists paxosd_token');
  connection.run('create table if not exists paxosd (id integer primary key, token text)');
  connection.run('create table paxosd_migrations (number integer primary key, checksum text)');
  if (is_adopted && first !== undefined) record(connection, first, 1);
}

function apply<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  migration: Migration<Db>,
  number: number,
): void {
  const outcome = connection.lend(0, typeof migration === 'string' ? (db) => db.exec(migration) : migration);
  if ('error' in outcome) {
    const { error } = outcome;
    const reason = error instanceof Error ? error.message : String(error);
    throw new Error(`migration ${number} failed: ${reason}`, { cause: error });
  }
  record(connection, migration, number);
}

function record<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  migration: Migration<Db>,
  number: number,
): void {
  connection.run('insert into paxosd_migrations values (?, ?)', number, checksumOf(migration));
}

function checkForeignKeys(connection: GuardedConnection<SqliteConnection>): void {
  const table = connection.value('pragma foreign_key_check');
  if (table === '') return;
  throw new Error(
    `after the migrations, a row of ${table} violates a foreign key; delete or correct it in the last migration`,
  );
}
