/**
 * Opens and locks the main file of a SQLite database, and reads or switches the journal mode in its header.
 *
 * The only write is the switch to WAL mode. It requires the exclusive lock and the absence of a hot journal,
 * so it never affects a running or interrupted transaction.
 */
import { closeSync, constants, fstatSync, openSync } from 'node:fs';
import { describeError, hasCode } from '../../common/errors.js';
import { readFullySync } from '../../common/file-io.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { KeepError } from '../common/errors.js';
import { SHARED } from './locks.js';

/** Offsets in the database header (fileformat2.html, "The Database Header"). Numbers are big-endian. */
const HEADER = { write_version: 18, read_version: 19, changes: 24, valid_for: 92 } as const;
const HEADER_BYTES = 100;
export const MAGIC = 'SQLite format 3\0';
const ROLLBACK = 1;
const WAL = 2;

/** SQLite's mechanism for atomic commits. */
export type JournalMode = 'rollback' | 'wal';

export function openDatabase(path: string): number {
  const fd = openToUse(path, constants.O_RDWR | constants.O_NONBLOCK);
  if (fd === undefined) throw new KeepError('missing', `cannot open ${path}: the file does not exist.`);
  try {
    if (fstatSync(fd).isFile()) return fd;
    throw new KeepError('foreign', `${path} is not a regular file. Specify a SQLite database.`);
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

/**
 * Closes the second file even if the first reports an error, because an open descriptor retains its locks.
 */
export function closeBoth(first: number | undefined, second: number | undefined): void {
  try {
    if (first !== undefined) closeSync(first);
  } finally {
    if (second !== undefined) closeSync(second);
  }
}

/** Opens a file, or returns undefined if it does not exist. */
export function openToUse(path: string, flags: number, mode?: number): number | undefined {
  try {
    return openSync(path, flags, mode);
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined;
    if (hasCode(error, 'EISDIR')) {
      throw new KeepError('foreign', `${path} is a directory. Specify a SQLite database.`);
    }
    throw new KeepError('unreadable', `cannot open ${path}: ${describeError(error)}.`, { cause: error });
  }
}

/** Takes the shared lock of a connection, so that no process can leave WAL mode or delete the WAL. */
export function lockShared(path: string, db: number): void {
  if (tryLockRange(db, SHARED, 'shared')) return;
  throw new KeepError(
    'in-use',
    `cannot open ${path}: another process holds an exclusive lock. ` +
      "If this persists, remove locking_mode=EXCLUSIVE from the program's settings.",
  );
}

/** Returns the journal mode in the header; undefined if the file is encrypted or not a SQLite database. */
export function readMode(path: string, db: number): JournalMode | undefined {
  const header = readHeader(db);
  if (header.length === 0) {
    throw new KeepError('empty', `${path} is empty. Wait until its program has created a table in it.`);
  }
  if (header.length < HEADER_BYTES || header.toString('latin1', 0, MAGIC.length) !== MAGIC) return undefined;
  const version = Math.max(header[HEADER.write_version] ?? 0, header[HEADER.read_version] ?? 0);
  if (version === ROLLBACK) return 'rollback';
  if (version === WAL) return 'wal';
  throw new KeepError(
    'unsupported',
    `${path} has SQLite file format ${version}; only 1 and 2 are supported. Use journal_mode=WAL.`,
  );
}

function readHeader(db: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  return header.subarray(0, readFullySync(db, header, 0));
}

/**
 * Rejects a database with a hot journal, which holds the original pages of a transaction interrupted by a
 * crash (fileformat2.html, "The Rollback Journal"). The caller must exclude writers.
 */
export function requireNoHotJournal(path: string): void {
  const journal = findJournal(path);
  if (journal === undefined) return;
  throw new KeepError(
    'interrupted',
    `cannot read ${path}: a crash left the hot journal ${journal}. Start the program once to recover the database.`,
  );
}

/** Returns the path of a journal with content. A finished journal is empty or starts with zeros. */
export function findJournal(path: string): string | undefined {
  return [`${path}-journal`, `${path}-wal`].find((journal) => {
    const fd = openToUse(journal, constants.O_RDONLY);
    if (fd === undefined) return false;
    try {
      const first = Buffer.alloc(1);
      return readFullySync(fd, first, 0) === 1 && first[0] !== 0;
    } finally {
      closeSync(fd);
    }
  });
}
