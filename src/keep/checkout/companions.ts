/**
 * The files that SQLite and LMDB find by name next to a database: its journals and its shared memory.
 * Connections coordinate through them, so a connection must use either the same set of inodes as the program,
 * or none of them.
 */
import type { BigIntStats } from 'node:fs';
import { basename } from 'node:path';
import { hasCode, isDiskError } from '../../common/errors.js';
import { isLmdbLock } from '../fs/ignore.js';
import { equalsIgnoringCtime, headOf, stampOf } from '../fs/paths.js';
import type { LocalFile } from '../fs/tree.js';
import { WAL_VERSION } from '../sqlite/wal-index.js';
import { MAX_NAME_BYTES } from '../store/records.js';

const JOURNAL_SUFFIX = /(?<=[^/])-(?:wal|journal)$/;

/** A wal-index that SQLite has truncated has at most this size. */
const EMPTY_INDEX_BYTES = 3;

/** Returns undefined unless `path` is named like a WAL or a rollback journal. */
export function databaseOfJournal(path: string): string | undefined {
  return JOURNAL_SUFFIX.test(path) ? path.replace(JOURNAL_SUFFIX, '') : undefined;
}

/**
 * When SQLite runs as root, even a reader calls `fchown` on the WAL. That advances its ctime, but is no
 * write, so the stamp is renewed.
 */
export function renewWalStamp(file: LocalFile, path: string, stats: BigIntStats): void {
  if (path.endsWith('-wal') && equalsIgnoringCtime(stampOf(stats), file.stamp)) file.stamp = stampOf(stats);
}

/** Returns undefined unless `path` is named like the shared memory of a database. */
export function databaseOfMemory(path: string): string | undefined {
  if (path.endsWith('/lock.mdb')) return path.replace(/lock\.mdb$/, 'data.mdb');
  return /[^/]-shm$/.test(path) ? path.slice(0, -'-shm'.length) : undefined;
}

/** Returns the paths at which the journals and the shared memory of a database would be. */
export function companionsOf(database: string): string[] {
  if (database.endsWith('/data.mdb')) return [database.replace(/data\.mdb$/, 'lock.mdb')];
  // `-lock` is the shared memory of an LMDB database without a directory of its own.
  const paths = ['-wal', '-journal', '-shm', '-lock'].map((suffix) => database + suffix);
  return paths.filter((path) => basename(path).length <= MAX_NAME_BYTES);
}

/** SQLite and LMDB rebuild their shared memory. A leftover one may describe writes that were rolled back. */
export function isLeftoverMemory(path: string, stats: BigIntStats): boolean {
  if (!stats.isFile()) return false;
  try {
    if (isLmdbLock(path)) return true;
    if (!path.endsWith('-shm')) return false;
    const version = headOf(path, 4).readUInt32LE();
    // The fourth byte of the version is 0, so a truncated wal-index still has all of it.
    return version === WAL_VERSION || (version === 0 && stats.size <= EMPTY_INDEX_BYTES);
  } catch (error) {
    // The caller retains the file.
    if (hasCode(error, 'EACCES') || isDiskError(error)) return false;
    throw error;
  }
}
