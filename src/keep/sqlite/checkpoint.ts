import { constants, fdatasyncSync, ftruncateSync, rmSync } from 'node:fs';
import { writeFullySync } from '../../common/file-io.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { runSliced, type Work } from '../common/work.js';
import { readFramePage } from './committed-state.js';
import { closeBoth, openToUse } from './database-file.js';
import { ALL_OF_DATABASE } from './locks.js';
import { scanWal } from './wal-index-recovery.js';

/**
 * Checkpoints a database and deletes its WAL, as SQLite's last connection does. Does nothing if a process has it
 * open. After an interruption, the WAL is still valid.
 */
export async function checkpointIfClosed(path: string): Promise<void> {
  const db = openToUse(path, constants.O_RDWR);
  let wal: number | undefined;
  try {
    if (db === undefined || !tryLockRange(db, ALL_OF_DATABASE, 'exclusive')) return;
    wal = openToUse(`${path}-wal`, constants.O_RDONLY);
    if (wal !== undefined && (await runSliced(copyFrames(wal, db))))
      for (const suffix of ['-wal', '-shm']) rmSync(path + suffix, { force: true });
  } finally {
    closeBoth(db, wal);
  }
}

/** Returns false if the WAL has no commit. */
function* copyFrames(wal: number, db: number): Work<boolean> {
  const { pages = [], page_size = 0, size = 0 } = (yield* scanWal(wal)) ?? {};
  if (pages.length === 0) return false;
  const page = Buffer.alloc(page_size);
  fdatasyncSync(wal);
  for (const [number, frame] of new Map(pages.map((one, i) => [one, i + 1]))) {
    readFramePage(wal, frame, page);
    if (number <= size) writeFullySync(db, page, (number - 1) * page_size);
    yield;
  }
  ftruncateSync(db, size * page_size);
  fdatasyncSync(db);
  return true;
}
