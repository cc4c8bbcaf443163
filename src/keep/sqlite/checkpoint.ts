import { closeSync, constants, fdatasyncSync, ftruncateSync, readSync, rmSync } from 'node:fs';
import { tryLockRange } from '../../journal/native-lock.js';
import { runSliced, type Work } from '../common/work.js';
import { openToUse } from './database-file.js';
import { ALL_OF_DATABASE } from './locks.js';
import { writeAt } from './pages.js';
import { FRAME_HEADER_BYTES, frameOffset } from './wal-frames.js';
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
    for (const fd of [db, wal]) if (fd !== undefined) closeSync(fd);
  }
}

/** Returns false if the WAL has no commit. */
function* copyFrames(wal: number, db: number): Work<boolean> {
  const { pages = [], page_size = 0, size = 0 } = (yield* scanWal(wal)) ?? {};
  if (pages.length === 0) return false;
  const page = Buffer.alloc(page_size);
  fdatasyncSync(wal);
  for (const [number, frame] of new Map(pages.map((one, i) => [one, i + 1]))) {
    readSync(wal, page, 0, page_size, frameOffset(frame, page_size) + FRAME_HEADER_BYTES);
    if (number <= size) writeAt(db, (number - 1) * page_size, page);
    yield;
  }
  ftruncateSync(db, size * page_size);
  fdatasyncSync(db);
  return true;
}
