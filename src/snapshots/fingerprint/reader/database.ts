/** Checks a SQLite database, and hashes its schema and its tables. This blocks the thread. */
import { closeSync, openSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { readFullySync } from '../../../common/file-io.js';
import { RESERVED_BYTES } from '../header.js';
import type { FingerprintPart, Task, Verdict } from '../reading.js';
import { findDamage } from './integrity.js';
import {
  columnsOf,
  lowerAscii,
  ORDINARY_COLUMN,
  Schema,
  STORED_GENERATED_COLUMN,
  type Content,
} from './schema.js';
import { ifSupported, isCorruption } from './sql.js';
import { TableScanner } from './table-scanner.js';

/** The check looks up each row in each index. With the default of 2 MiB, most lookups would read a page. */
const CACHE_KIB = 32 * 1024;

const READ_BYTES = 1024 * 1024;

export function readDatabase(task: Task): Verdict {
  const verdict = attempt(task);
  if (verdict.kind !== 'damaged') return verdict;
  // SQLite reports some failed reads as corruption. A lasting failure throws here, and a transient one does
  // not repeat.
  readToEnd(task.path);
  return attempt(task);
}

function attempt({ path, token, wants_parts }: Task): Verdict {
  // With `immutable`, SQLite takes no locks and creates no files, even for a database in WAL mode.
  using database = new DatabaseSync(`${pathToFileURL(path).href}?immutable=1`, { readOnly: true });
  let schema: Schema | undefined;
  try {
    schema = ifSupported(() => new Schema(database));
    if (schema === undefined) return { kind: 'opaque' };
    database.exec(`pragma cache_size = -${CACHE_KIB}; pragma ignore_check_constraints = on`);
    const reason = findDamage(database, schema);
    if (reason !== undefined) return { kind: 'damaged', reason };
    return wants_parts ? hashParts(database, schema, token) : { kind: 'sqlite', parts: [] };
  } catch (error) {
    if (!isCorruption(error)) throw error;
    if (schema === undefined && mayBeHealthy(path, error)) return { kind: 'opaque' };
    return { kind: 'damaged', reason: error.message };
  }
}

/**
 * Two kinds of healthy database have a schema that seems corrupt. One uses the syntax of a newer SQLite, for
 * which there is no separate code. The other is encrypted except for its header, and reserves the end of each
 * page for the cipher.
 */
function mayBeHealthy(path: string, error: Error): boolean {
  if (error.message.startsWith('malformed database schema')) return true;
  const reserved = Buffer.alloc(1);
  withFile(path, (fd) => readFullySync(fd, reserved, RESERVED_BYTES));
  return reserved[0] !== 0;
}

function hashParts(database: DatabaseSync, schema: Schema, token: string | undefined): Verdict {
  const scanner = new TableScanner(database, token);
  const contents = schema.contents();
  const tables: FingerprintPart[] = [];
  const counted: string[] = [];
  for (const content of contents) {
    // This fails for a table whose primary key has a custom collation.
    const result = ifSupported(() => scanner.scan(content.source, comparedColumns(database, content)));
    if (result === undefined) continue;
    tables.push({ name: `table ${content.name}`, hash: result.rows.hash() });
    // The number of tokens that a node has stored depends on its commit points.
    if (!result.has_token) counted.push(`'${content.name.replaceAll("'", "''")}'`);
  }
  if (tables.length === 0 && contents.length > 0) return { kind: 'opaque' };
  if (schema.has('sqlite_sequence')) {
    // A counter of 0 equals a missing row, and VACUUM drops this table once no other table needs it.
    const filter = `seq <> 0 and name in (${counted.join(', ')})`;
    const { rows } = scanner.scan('sqlite_sequence', ['name', 'seq'], filter);
    if (rows.count > 0) tables.push({ name: 'table sqlite_sequence', hash: rows.hash() });
  }
  tables.sort((a, b) => compare(a.name, b.name));
  return { kind: 'sqlite', parts: [{ name: 'the schema', hash: schema.hash(token) }, ...tables] };
}

/** Omits virtual generated columns, which store nothing and may call a function that we lack. */
function comparedColumns(database: DatabaseSync, { source, has_rowid_column }: Content): string[] {
  return columnsOf(database, source)
    .slice(has_rowid_column ? 1 : 0)
    .filter(({ hidden }) => hidden === ORDINARY_COLUMN || hidden === STORED_GENERATED_COLUMN)
    .map(({ name }) => name)
    .sort((a, b) => compare(lowerAscii(a), lowerAscii(b)));
}

/** Unlike `localeCompare`, this is the same on every machine. */
function compare(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}

function readToEnd(path: string): void {
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  withFile(path, (fd) => {
    while (readFullySync(fd, buffer, null) === buffer.length);
  });
}

function withFile(path: string, action: (fd: number) => void): void {
  const fd = openSync(path, 'r');
  try {
    action(fd);
  } finally {
    closeSync(fd);
  }
}
