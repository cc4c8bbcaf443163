/**
 * Copies a SQLite database to a new, self-contained file while its program is running (`paxosd copy`).
 *
 * A plain `cp` misses the commits in the WAL, and can mix pages from before and after a write. This copy
 * takes SQLite's own locks instead, so that the pages that it reads cannot change. In WAL mode, the normal
 * case, it:
 *
 * 1. Takes the shared lock, which fixes the journal mode, and attaches like a connection.
 * 2. Takes the read lock that keeps checkpoints from writing to the main file, and notes which frames are
 *    committed (`holdCommits`). The program continues to commit, but only appends frames after those.
 * 3. Writes the main file, overlaid with the noted frames, to `TARGET.paxosd-part`, and flushes it.
 * 4. Awaits the caller's confirmation, and gives the file its final name.
 *
 * With a rollback journal, the shared lock alone keeps writers out of the main file, so they cannot commit
 * until the copy ends. A journal that a crash has left causes an error, because the main file may then be
 * partly written.
 *
 * A program can disable these locks or use others, as with the VFS `unix-dotfile`. The copy then fails if it
 * finds that the pages have changed (`unlessChanged`). No file shows which locks the next connection will
 * use, so the copy never checkpoints, even as the last connection: it could overwrite a commit that its locks
 * have not kept out.
 *
 * Invariants:
 *
 * - If the program uses the locks, the copy has exactly the transactions that were committed at one instant.
 * - `TARGET` appears only when it is complete, durable and confirmed. An existing file is not replaced.
 * - Only one backup at a time writes to `TARGET.paxosd-part`.
 * - The source's main file and journals are only read. The copy writes only the wal-index, which holds no
 *   data.
 */
import {
  closeSync,
  constants,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  linkSync,
  openSync,
  renameSync,
  statSync,
  unlinkSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { describeError, hasCode } from '../../common/errors.js';
import { isAccessible, unlessInaccessible } from '../../common/path-errors.js';
import { pathExists, readFullySync, writeFullySync } from '../../common/file-io.js';
import { tryClaim, tryLockRange, unlockRange } from '../../journal/native-lock.js';
import { attach, detach, withRetry, type Attached } from './attach.js';
import { committedBlocks, filesAt, type Overlay } from './committed-state.js';
import {
  findJournal,
  lockShared,
  openDatabase,
  openToUse,
  readMode,
  requireNoHotJournal,
} from './database-file.js';
import { KeepError } from '../common/errors.js';
import { BEFORE_SHARED, READ_FILE, SHARED } from './locks.js';
import { FRAME, FRAME_HEADER_BYTES, frameOffset } from './wal-frames.js';
import { isAt, resolveLinks } from './paths.js';

/**
 * Copies a live database to a new file, with exactly the commits that preceded the start of the copy.
 * Resolves to the size in bytes. `confirm` runs after the last read; if it rejects, the copy is discarded.
 */
export async function backUpDatabase(
  named: string,
  target: string,
  confirm?: () => Promise<void>,
): Promise<number> {
  const path = resolveLinks(named);
  const db = openDatabase(path);
  let attached: Attached | undefined;
  try {
    // The database may owe its privacy to its directory, which the copy leaves.
    const rights = fstatSync(db).mode & 0o600;
    if (isAccessible(target)) throw exists(target);
    // This lock prevents a change of the journal mode.
    await withRetry(() => lockShared(path, db));
    if (readMode(path, db) === 'rollback') {
      requireNoCrash(path, db);
      const blocks = unlessChanged(path, db, versionOf(db), committedBlocks({ main: path }));
      return await writeNew(target, rights, blocks, confirm);
    }
    const connection = await withRetry(() => attach(path));
    attached = connection;
    const overlay = await withRetry(() => holdCommits(path, connection));
    const { salts } = connection.index;
    const { pages, page_size } = overlay;
    const hasFrames = (): boolean =>
      pages.length === 0 || readPageNumbers(`${path}-wal`, pages.length, page_size, salts) !== undefined;
    const blocks = unlessChanged(path, db, versionOf(db), committedBlocks(filesAt(path), overlay), hasFrames);
    return await writeNew(target, rights, blocks, confirm);
  } finally {
    try {
      if (attached !== undefined) {
        // In this order, because `detach` deletes the wal-index only if no other descriptor has a lock.
        unlockRange(db, SHARED);
        detach(path, attached);
      }
    } finally {
      closeSync(db);
    }
  }
}

function versionOf(db: number): string {
  const { size, mtimeNs } = fstatSync(db, { bigint: true });
  return `${size} ${mtimeNs}`;
}

/** Yields `blocks`, and then throws if the main file or the needed frames have changed despite the locks. */
function* unlessChanged(
  path: string,
  db: number,
  version: string,
  blocks: Iterable<Buffer>,
  hasFrames = (): boolean => true,
): Generator<Buffer> {
  yield* blocks;
  if (versionOf(db) === version && hasFrames()) return;
  throw new KeepError(
    'in-use',
    `cannot copy ${path}: it was changed by a process that does not use SQLite's standard locks. ` +
      'Stop the program for the copy, or use "paxosd backup".',
  );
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
async function writeNew(
  target: string,
  rights: number,
  blocks: Iterable<Buffer>,
  confirm?: () => Promise<void>,
): Promise<number> {
  const part = `${target}.paxosd-part`;
  const file = claimPart(part, target, rights);
  try {
    ftruncateSync(file);
    const bytes = writeBlocks(file, blocks);
    if (bytes === 0) {
      throw new KeepError('missing', `cannot write ${target}: the database was deleted meanwhile.`);
    }
    fdatasyncSync(file);
    await confirm?.();
    publishFile(part, target);
    flushDirectory(dirname(target));
    return bytes;
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    throw new KeepError('unreadable', `cannot write ${target}: ${describeError(error)}.`, { cause: error });
  } finally {
    try {
      if (isAt(part, file)) unlinkSync(part);
    } finally {
      closeSync(file);
    }
  }
}

/** Opens and locks the temporary file. */
function claimPart(part: string, target: string, rights: number): number {
  // An interrupted `publishFile` leaves this name on a finished copy, which the user may have renamed since.
  const leftover = unlessInaccessible(() => statSync(part), undefined);
  if (leftover?.isFile() === true && leftover.nlink > 1) unlinkSync(part);
  const file = openToUse(part, constants.O_RDWR | constants.O_CREAT, rights);
  if (file === undefined) {
    throw new KeepError('missing', `cannot write ${target}: its directory does not exist. Create it first.`);
  }
  try {
    // Concurrent backups to one target would mix their data, even after the file has its final name.
    if (tryClaim(file) && isAt(part, file)) return file;
    throw new KeepError(
      'in-use',
      `cannot write ${target}: another backup is writing it. Wait for that backup or specify another file.`,
    );
  } catch (error) {
    closeSync(file);
    throw error;
  }
}

/** Never replaces an existing file, provided that the file system supports hard links. */
function publishFile(part: string, target: string): void {
  try {
    linkSync(part, target);
  } catch (error) {
    // File systems without hard links report various errors, none of which shows that the name is free.
    if (hasCode(error, 'EEXIST') || pathExists(target)) throw exists(target);
    renameSync(part, target);
  }
}

/**
 * Makes the new name durable, unless the user may not read the directory or its file system cannot flush one.
 */
function flushDirectory(path: string): void {
  const directory = unlessInaccessible(() => openSync(path, 'r'), undefined);
  if (directory === undefined) return;
  try {
    fsyncSync(directory);
  } catch (error) {
    if (!hasCode(error, 'EINVAL') && !hasCode(error, 'ENOTSUP')) throw error;
  } finally {
    closeSync(directory);
  }
}

/**
 * Blocks checkpoints, and returns the frames that the main file may lack. While there are any, the WAL cannot
 * be reset.
 */
function holdCommits(path: string, { shm, index }: Attached): Overlay {
  if (!tryLockRange(shm, READ_FILE, 'shared')) {
    throw new KeepError(
      'in-use',
      `cannot lock ${path}: another process is checkpointing it. Try again when the program is less busy.`,
    );
  }
  const is_made = index.refresh();
  const { page_size, size, frames, copied, salts } = index;
  const pages = frames > copied ? readPageNumbers(`${path}-wal`, frames, page_size, salts) : [];
  // A reset changes the salts first, and then the number of checkpointed frames.
  if (!is_made || pages === undefined || !index.refresh() || index.salts !== salts) {
    throw new KeepError('in-use', `cannot read ${path}-wal: it does not match the -shm file. Try again.`);
  }
  return { page_size, size, pages };
}

/** Returns undefined if a frame belongs to another generation of the WAL. */
function readPageNumbers(
  path: string,
  frames: number,
  page_size: number,
  salts: bigint,
): number[] | undefined {
  const wal = openSync(path, 'r');
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  try {
    const pages: number[] = [];
    for (let frame = 1; frame <= frames; frame++) {
      const length = readFullySync(wal, header, frameOffset(frame, page_size));
      if (length < header.length || header.readBigUInt64LE(FRAME.salts) !== salts) return undefined;
      pages.push(header.readUInt32BE(FRAME.page));
    }
    return pages;
  } finally {
    closeSync(wal);
  }
}

/** Returns the size in bytes. */
function writeBlocks(file: number, blocks: Iterable<Buffer>): number {
  let bytes = 0;
  for (const block of blocks) {
    writeFullySync(file, block, bytes);
    bytes += block.length;
  }
  return bytes;
}
