/**
 * Checkpoints a database and deletes its WAL, as SQLite's last connection does. While paxosd has a database
 * open, the program's connections leave that work undone, and the main file alone lacks the latest commits.
 *
 * It writes only under the exclusive lock. The WAL is flushed before the main file changes, and deleted only
 * after the main file is flushed, so an interruption loses no commit.
 */
import { closeSync, constants, fdatasyncSync, fstatSync, ftruncateSync, rmSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { writeFullySync } from '../../common/file-io.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { runSlice, type Work } from '../common/work.js';
import { readFramePage } from './committed-state.js';
import { openToUse } from './database-file.js';
import { ALL_OF_DATABASE } from './locks.js';
import { isAt } from './paths.js';
import { scanWal } from './wal-index-recovery.js';

/** Does nothing if the database is missing, or if a connection holds SQLite's lock on it. */
export async function checkpointIfClosed(path: string): Promise<void> {
  const db = openToUse(path, constants.O_RDWR);
  if (db === undefined) return;
  try {
    await checkpointIfLast(path, db);
  } finally {
    closeSync(db);
  }
}

/**
 * `db` stays locked until the caller closes it. Stops if another file replaces the database between two
 * slices of work.
 */
async function checkpointIfLast(path: string, db: number): Promise<void> {
  // SQLite discards the WAL of an empty file, so copying its frames would create a database that SQLite never
  // had.
  const mayContinue = (): boolean => isAt(path, db) && fstatSync(db).size > 0;
  if (!mayContinue() || !tryLockRange(db, ALL_OF_DATABASE, 'exclusive')) return;
  const wal = openToUse(`${path}-wal`, constants.O_RDONLY);
  if (wal === undefined) return;
  try {
    const work = checkpoint(path, wal, db);
    while (mayContinue()) {
      const { done } = runSlice(work);
      if (done === true) break;
      await nextTurn();
    }
  } finally {
    closeSync(wal);
  }
}

function* checkpoint(path: string, wal: number, db: number): Work {
  const is_copied = fstatSync(wal).size === 0 || (yield* copyFrames(wal, db));
  if (!is_copied) return;
  yield;
  for (const suffix of ['-wal', '-shm']) rmSync(path + suffix, { force: true });
}

/** Returns false if the WAL has no commit. */
function* copyFrames(wal: number, db: number): Work<boolean> {
  const { pages = [], page_size = 0, size = 0 } = (yield* scanWal(wal)) ?? {};
  if (pages.length === 0) return false;
  const page = Buffer.alloc(page_size);
  fdatasyncSync(wal);
  yield;
  const latest_frames = new Map(pages.map((one, i) => [one, i + 1]));
  for (const [number, frame] of latest_frames) {
    readFramePage(wal, frame, page);
    if (number <= size) writeFullySync(db, page, (number - 1) * page_size);
    yield;
  }
  ftruncateSync(db, size * page_size);
  fdatasyncSync(db);
  return true;
}
