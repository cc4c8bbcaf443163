import type { DatabaseSync } from 'node:sqlite';

/** Primary result codes (sqlite.org/rescode.html). */
const SQLITE_ERROR = 1;
const SQLITE_CORRUPT = 11;
const SQLITE_TOOBIG = 18;
const SQLITE_NOTADB = 26;

function resultCodeOf(error: unknown): number | undefined {
  const code = error instanceof Error && 'errcode' in error ? error.errcode : undefined;
  return typeof code === 'number' ? code & 0xff : undefined;
}

export function isCorruption(error: unknown): error is Error {
  return resultCodeOf(error) === SQLITE_CORRUPT;
}

/**
 * Returns undefined if this SQLite lacks something that `action` needs, such as a collation, a function or a
 * file format. Throws all other errors, which include damage and failed reads.
 */
export function ifSupported<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch (error) {
    const code = resultCodeOf(error);
    if (code === SQLITE_ERROR || code === SQLITE_TOOBIG || code === SQLITE_NOTADB) return undefined;
    throw error;
  }
}

export function quote(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function query<Row>(database: DatabaseSync, sql: string, ...values: readonly string[]): Row[] {
  return database.prepare(sql).all(...values) as Row[];
}
