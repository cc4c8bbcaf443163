import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  linkSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { describeError, hasCode } from '../../common/errors.js';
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
import { BEFORE_SHARED, READ_FILE } from './locks.js';
import { writeAt } from './pages.js';
import { FRAME, FRAME_HEADER_BYTES, frameOffset } from './wal-frames.js';
import { isAt, resolveLinks } from './paths.js';

/**
 * Copies a live database to a new file, with exactly the commits that preceded the start of the copy.
 * Resolves to the size in bytes.
 */
export async function backUpDatabase(named: string, target: string): Promise<number> {
  const path = resolveLinks(named);
  const db = openDatabase(path);
  const rights = fstatSync(db).mode & 0o777;
  let attached: Attached;
  try {
    if (existsSync(target)) throw exists(target);
    // This lock prevents a change of the journal mode.
    await withRetry(() => lockShared(path, db));
    if (readMode(path, db) === 'rollback') {
      requireNoCrash(path, db);
      return writeNew(target, rights, (file) => writeBlocks(file, committedBlocks({ main: path })));
    }
    attached = await withRetry(() => attach(path));
  } finally {
    closeSync(db);
  }
  try {
    const overlay = await withRetry(() => holdCommits(path, attached));
    return writeNew(target, rights, (file) => writeBlocks(file, committedBlocks(filesAt(path), overlay)));
  } finally {
    detach(path, attached);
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

/** Never replaces an existing file, provided that the file system supports hard links. */
function publishFile(part: string, target: string): void {
  try {
    linkSync(part, target);
  } catch (error) {
    if (hasCode(error, 'EEXIST')) throw exists(target);
    renameSync(part, target);
  }
}

/**
 * Blocks checkpoints, and returns the frames that the main file may lack. While there are any, the WAL cannot be
 * reset.
 */
function holdCommits(path: string, { shm, index }: Attached): Overlay {
  if (!tryLockRange(shm, READ_FILE, 'shared'))
    throw new KeepError(
      'in-use',
      `cannot lock ${path}: another process is checkpointing it. Try again when the program is less busy.`,
    );
  const is_made = index.refresh();
  const { pageSize: page_size, size, frames, copied, salts } = index;
  const pages = frames > copied ? readPageNumbers(`${path}-wal`, frames, page_size, salts) : [];
  // A reset changes the salts first, and then the number of checkpointed frames.
  if (!is_made || pages === undefined || !index.refresh() || index.salts !== salts)
    throw new KeepError('in-use', `cannot read ${path}-wal: it does not match the -shm file. Try again.`);
  return { page_size, size, pages };
}

/** Returns undefined if a frame belongs to another generation of the WAL. */
function readPageNumbers(
  path: string,
  frames: number,
  page_size: number,
  salts: bigint,
): number[] | undefined {
  const [wal, header] = [openSync(path, 'r'), Buffer.alloc(FRAME_HEADER_BYTES)];
  try {
    const pages: number[] = [];
    for (let frame = 1; frame <= frames; frame++) {
      const length = readSync(wal, header, 0, header.length, frameOffset(frame, page_size));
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
    writeAt(file, bytes, block);
    bytes += block.length;
  }
  return bytes;
}
