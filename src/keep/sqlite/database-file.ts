import { closeSync, constants, fdatasyncSync, fstatSync, openSync, readSync, writeSync } from 'node:fs';
import { describeError, hasCode } from '../../common/errors.js';
import { tryLockRange, unlockRange } from '../../journal/native-lock.js';
import { KeepError } from '../common/errors.js';
import { ALL_OF_DATABASE, BEFORE_SHARED, SHARED } from './locks.js';

/** The beginning of a database file (fileformat2.html, "The Database Header"). Numbers are big-endian. */
const HEADER = { page_size: 16, write_version: 18, read_version: 19, changes: 24, valid_for: 92 } as const;
const HEADER_BYTES = 100;
export const MAGIC = 'SQLite format 3\0';
const ROLLBACK = 1;
const WAL = 2;

/** How a database is made safe against crashes. */
export type JournalMode = 'rollback' | 'wal';

export function openDatabase(path: string): number {
  const fd = openToUse(path, constants.O_RDWR | constants.O_NONBLOCK);
  if (fd === undefined) throw new KeepError('missing', `There is no ${path}.`);
  if (fstatSync(fd).isFile()) return fd;
  closeSync(fd);
  throw new KeepError('foreign', `${path} is no file. Name a SQLite database.`);
}

/** Undefined if there is no such file. */
export function openToUse(path: string, flags: number, mode?: number): number | undefined {
  try {
    return openSync(path, flags, mode);
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return undefined;
    if (hasCode(error, 'EISDIR'))
      throw new KeepError('foreign', `${path} is a folder. Name a SQLite database.`);
    throw new KeepError('unreadable', `${path} can't be opened: ${describeError(error)}.`, { cause: error });
  }
}

/** Takes the lock that every connection has, so that nobody leaves WAL mode or deletes the `-wal`. */
export function lockShared(path: string, db: number): void {
  if (tryLockRange(db, SHARED, 'shared')) return;
  throw new KeepError(
    'in-use',
    `A program has ${path} for itself. If it always does, take "locking_mode=EXCLUSIVE" out of its settings.`,
  );
}

/** What the header says of the journal; undefined if this is no SQLite database, or its pages are encrypted. */
export function readMode(path: string, db: number): JournalMode | undefined {
  const header = readHeader(db);
  if (header.length === 0)
    throw new KeepError('empty', `${path} is empty. Wait until its program has made a table in it.`);
  if (header.length < HEADER_BYTES || header.toString('latin1', 0, MAGIC.length) !== MAGIC) return undefined;
  const version = Math.max(header[HEADER.write_version] ?? 0, header[HEADER.read_version] ?? 0);
  if (version === ROLLBACK) return 'rollback';
  if (version === WAL) return 'wal';
  throw new KeepError(
    'unsupported',
    `${path} has format ${version} of SQLite's databases, and only 1 and 2 are known. Use journal_mode=WAL.`,
  );
}

function readHeader(db: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  return header.subarray(0, readSync(db, header, 0, HEADER_BYTES, 0));
}

/** In bytes, as the header has it. */
export function readPageSize(db: number): number {
  const noted = readHeader(db).readUInt16BE(HEADER.page_size);
  return noted === 1 ? 65_536 : noted;
}

/**
 * Turns a database with a rollback journal to WAL mode, as `PRAGMA journal_mode=WAL` does (fileformat2.html, "File format version numbers").
 * We have the shared lock, before and afterwards. Idle programs have none. When they read again they compare the change counter, and then take
 * the new mode from the header, without noticing.
 */
export function switchToWalMode(path: string, db: number): void {
  if (!tryLockRange(db, ALL_OF_DATABASE, 'exclusive')) {
    throw new KeepError(
      'in-use',
      `${path} has to be turned to journal_mode=WAL, and its program reads or writes all the time. Set that in the program.`,
    );
  }
  requireNoHotJournal(path);
  const header = readHeader(db);
  const changes = header.readUInt32BE(HEADER.changes);
  const next = (changes + 1) >>> 0;
  // The number of pages in the header counts only if these two are equal.
  if (header.readUInt32BE(HEADER.valid_for) === changes) header.writeUInt32BE(next, HEADER.valid_for);
  header.writeUInt32BE(next, HEADER.changes);
  header[HEADER.write_version] = WAL;
  header[HEADER.read_version] = WAL;
  writeSync(db, header, 0, header.length, 0);
  fdatasyncSync(db);
  tryLockRange(db, SHARED, 'shared');
  unlockRange(db, BEFORE_SHARED);
}

/**
 * Refuses a database whose last transaction was cut off by a crash, when nobody writes to it: the journal has what was there before
 * (fileformat2.html, "The Rollback Journal").
 */
export function requireNoHotJournal(path: string): void {
  const journal = findJournal(path);
  if (journal === undefined) return;
  throw new KeepError(
    'interrupted',
    `A crash has left ${journal}, so ${path} isn't whole. Start its program once, which repairs that.`,
  );
}

/** A journal that says something. One that was used up is empty, or begins with zeros. */
export function findJournal(path: string): string | undefined {
  return [`${path}-journal`, `${path}-wal`].find((journal) => {
    const fd = openToUse(journal, constants.O_RDONLY);
    if (fd === undefined) return false;
    const first = Buffer.alloc(1);
    readSync(fd, first, 0, 1, 0);
    closeSync(fd);
    return first[0] !== 0;
  });
}
