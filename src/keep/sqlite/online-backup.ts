import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { describeError, hasCode } from '../../common/errors.js';
import { tryClaim, tryLockRange, unlockRange } from '../../journal/native-lock.js';
import { TIMEOUT_MS, withRetry } from './attach.js';
import {
  findJournal,
  lockShared,
  openDatabase,
  openToUse,
  readMode,
  requireNoHotJournal,
} from './database-file.js';
import { KeepError } from '../common/errors.js';
import { BEFORE_SHARED } from './locks.js';
import { PageWriter, readPage, writeAt } from './pages.js';
import { WalReader } from './wal-reader.js';
import { resolveLinks } from './paths.js';

const CHUNK_BYTES = 1024 * 1024;

/**
 * Copies a live database to a new file, with exactly the commits that preceded the start of the copy.
 * Resolves to the size in bytes.
 */
export async function backUpDatabase(named: string, target: string): Promise<number> {
  const path = resolveLinks(named);
  const db = openDatabase(path);
  const rights = fstatSync(db).mode & 0o777;
  let followed: WalReader;
  try {
    if (existsSync(target)) throw exists(target);
    // This lock prevents a change of the journal mode.
    await withRetry(TIMEOUT_MS, () => lockShared(path, db));
    if (readMode(path, db) === 'rollback') {
      requireNoCrash(path, db);
      return writeNew(target, rights, (file) => copyFile(db, file));
    }
    followed = await WalReader.open(path, { is_logged: false, is_guarded: false });
  } finally {
    closeSync(db);
  }
  try {
    return writeNew(target, rights, (file) => copyPages(followed, file));
  } finally {
    followed.close();
  }
}

function exists(target: string): KeepError {
  return new KeepError('exists', `${target} already exists. Remove it or specify another file.`);
}

/**
 * A journal belongs either to a live writer, which the shared lock keeps out of the main file, or to a crash.
 */
function requireNoCrash(path: string, db: number): void {
  if (findJournal(path) === undefined || !tryLockRange(db, BEFORE_SHARED, 'exclusive')) return;
  try {
    requireNoHotJournal(path);
  } finally {
    unlockRange(db, BEFORE_SHARED);
  }
}

/** Writes a temporary file with the database's permissions, and names it `target` when complete. */
function writeNew(target: string, rights: number, write: (file: number) => number): number {
  const part = `${target}.part`;
  const file = openToUse(part, constants.O_RDWR | constants.O_CREAT, rights);
  if (file === undefined)
    throw new KeepError('missing', `cannot write ${target}: its directory does not exist. Create it first.`);
  try {
    // Concurrent backups to one target would mix their data, even after the file has its final name.
    if (!tryClaim(file) || !isAt(part, file))
      throw new KeepError(
        'in-use',
        `cannot write ${target}: another backup is writing it. Wait for that backup or specify another file.`,
      );
  } catch (error) {
    closeSync(file);
    throw error;
  }
  try {
    ftruncateSync(file);
    const bytes = write(file);
    fdatasyncSync(file);
    publishFile(part, target);
    return bytes;
  } catch (error) {
    if (error instanceof KeepError) throw error;
    throw new KeepError('unreadable', `cannot write ${target}: ${describeError(error)}.`, {
      cause: error,
    });
  } finally {
    if (isAt(part, file)) rmSync(part);
    closeSync(file);
  }
}

/** Whether `path` still refers to the open file. */
function isAt(path: string, file: number): boolean {
  return statSync(path, { throwIfNoEntry: false })?.ino === fstatSync(file).ino;
}

/** Never replaces an existing file, provided that the file system supports hard links. */
function publishFile(part: string, target: string): void {
  try {
    linkSync(part, target);
  } catch (error) {
    if (hasCode(error, 'EEXIST')) throw exists(target);
    renameSync(part, target);
  }
}

function copyFile(db: number, file: number): number {
  const { size } = fstatSync(db);
  const chunk = Buffer.alloc(CHUNK_BYTES);
  for (let number = 1; (number - 1) * CHUNK_BYTES < size; number++) {
    readPage(db, number, chunk);
    writeAt(file, (number - 1) * CHUNK_BYTES, chunk);
  }
  ftruncateSync(file, size);
  return size;
}

function copyPages(database: WalReader, file: number): number {
  const change = database.take();
  if (change === undefined) throw new Error('the WAL reader returned no initial changeset');
  const { page_size, size, pages } = change;
  const writer = new PageWriter((offset, bytes) => writeAt(file, offset, bytes));
  for (const { number, after } of pages) writer.add(number, after);
  writer.flush();
  return size * page_size;
}
