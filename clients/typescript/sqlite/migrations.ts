/**
 * Applies migrations, and records them in the database. The Python SDK stores the same tables.
 *
 * A migration runs only on an empty database, or on a snapshot that is being loaded. All nodes start a new
 * version from the same snapshot, so they apply its migrations at the same entry. `activation.ts` refuses any
 * other load that would apply one.
 */
import { hash } from 'node:crypto';
import type { GuardedConnection } from './connection.js';
import type { SqliteConnection } from './driver.js';
import { differences, schemaOf } from './schema.js';

/** A SQL script, or a function that changes the database. */
export type Migration<Db> = string | ((db: Db) => unknown);

/** The checksums of a database's migrations, before and after `migrate`. */
export interface MigrationPlan {
  readonly applied: readonly string[];
  readonly planned: readonly string[];
}

export const CHANGED_MIGRATIONS =
  'the program has changed its migrations but not its version, so the nodes would apply them at different ' +
  'entries; give it a new --app-version, or restore its migrations';

/** Identifies a script, whatever its white space. A function cannot be identified. */
function checksumOf<Db>(migration: Migration<Db>): string {
  return typeof migration === 'string' ? hash('sha256', migration.replace(/[ \t\r\n]/g, '')) : '';
}

export function hasTable(connection: GuardedConnection<SqliteConnection>, name: string): boolean {
  return connection.value(`select 1 from sqlite_schema where name = '${name}'`) !== '';
}

/** Throws if an applied migration was edited. After a rollback, the database has more than the program. */
export function planMigrations<Db extends SqliteConnection>(
  connection: GuardedConnection<Db>,
  migrations: readonly Migration<Db>[],
): MigrationPlan {
  const applied = hasTable(connection, 'paxosd_migrations')
    ? connection.values('select checksum from paxosd_migrations order by number')
    : [];
  const own = migrations.map(checksumOf);
  const changed = own.slice(0, applied.length).findIndex((checksum, i) => checksum !== applied[i]);
  if (changed < 0) return { applied, planned: [...applied, ...own.slice(applied.length)] };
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
  const { applied, planned } = planMigrations(connection, migrations);
  if (applied.length < planned.length || !hasTable(connection, 'paxosd_migrations')) {
    throw new Error(CHANGED_MIGRATIONS);
  }
}

/** Whether `migrate` would regard the first migration as applied, because another program has created the tables. */
export function isAdopted(connection: GuardedConnection<SqliteConnection>): boolean {
  return !hasTable(connection, 'paxosd_migrations') && schemaOf(connection).size > 0;
}

/** Throws unless `first`, applied to the empty database `scratch`, creates the schema of the adopted database. */
export function requireSameSchema<Db extends SqliteConnection>(
  adopted: GuardedConnection<Db>,
  scratch: GuardedConnection<Db>,
  first: Migration<Db>,
): void {
  scratch.run('pragma foreign_keys = off');
  scratch.run('begin');
  execute(scratch, first, 1);
  const found = differences(schemaOf(adopted), schemaOf(scratch));
  if (found.length === 0) return;
  throw new Error(
    `cannot adopt the database, because migration 1 creates another schema: ${found.join('; ')}. ` +
      'Make migration 1 create the existing schema, and append a migration for any change',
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
  const applied = planMigrations(connection, migrations).applied.length;
  for (const [i, migration] of migrations.entries()) {
    if (i < applied) continue;
    execute(connection, migration, i + 1);
    record(connection, migration, i + 1);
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
  const is_adopted = isAdopted(connection);
  // The token in this table of earlier programs differs between nodes, and audits would no longer omit it.
  connection.run('drop table if exists paxosd_token');
  connection.run('create table if not exists paxosd (id integer primary key, token text)');
  connection.run('create table paxosd_migrations (number integer primary key, checksum text)');
  if (is_adopted && first !== undefined) record(connection, first, 1);
}

function execute<Db extends SqliteConnection>(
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
