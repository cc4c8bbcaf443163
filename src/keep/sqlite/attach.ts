import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  ftruncateSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { tryLockRange } from '../../journal/native-lock.js';
import {
  lockShared,
  openDatabase,
  openToUse,
  readMode,
  readPageSize,
  switchToWalMode,
  type JournalMode,
} from './database-file.js';
import { KeepError } from '../common/errors.js';
import { ALL_OF_DATABASE, Hold, OPEN } from './locks.js';
import { recoverIndex } from './wal-index-recovery.js';
import { WalIndex } from './wal-index.js';

/** An open database with the locks needed to tail its WAL. */
export interface Attached {
  readonly db: number;
  readonly shm: number;
  readonly index: WalIndex;
  readonly hold: Hold;
  /** In bytes. */
  readonly page_size: number;
  /** Whether `attach` switched the database to WAL mode. */
  readonly was_switched: boolean;
}

/** The page size of an encrypted database is unreadable. It is irrelevant while the WAL is empty. */
const USUAL_PAGE_BYTES = 4_096;
const MIN_PAGE_BYTES = 512;

/**
 * SQLite holds conflicting locks only briefly: during a checkpoint, a commit or the close of a connection.
 */
export const TIMEOUT_MS = 10_000;
const RETRY_MS = 5;

/** Retries `attempt` while it fails on a conflicting lock, for up to `timeout_ms`. */
export async function withRetry<T>(timeout_ms: number, attempt: () => T): Promise<T> {
  const end_ms = performance.now() + timeout_ms;
  for (;;) {
    try {
      return attempt();
    } catch (error) {
      if (!(error instanceof KeepError) || error.code !== 'in-use' || performance.now() > end_ms) throw error;
    }
    await sleep(RETRY_MS);
  }
}

/**
 * Takes the locks needed to tail the WAL, first switching a rollback-journal database to WAL mode. With
 * `is_logged`, the file must be a fresh copy of the replica that no process has opened.
 */
export function attach(path: string, is_logged: boolean): Attached {
  const db = openDatabase(path);
  let shm: number | undefined;
  try {
    lockShared(path, db);
    const mode = readMode(path, db);
    if (mode === 'rollback') switchToWalMode(path, db);
    shm = openIndex(path, db, mode !== undefined || is_logged);
    const is_first = tryLockRange(shm, OPEN, 'exclusive');
    if (is_first) makeIndex(path, shm);
    const index = new WalIndex(shm);
    const hold = new Hold(shm, index);
    if (!tryLockRange(shm, OPEN, 'shared') || !hold.begin() || !index.refresh()) {
      throw new KeepError(
        'in-use',
        `cannot lock ${path}: another process is opening or checkpointing it. Try again when the program is less busy.`,
      );
    }
    if (is_logged && (!is_first || index.frames > 0)) {
      throw new KeepError(
        'unsupported',
        `cannot replicate ${path}: another process has opened it, so it may differ from the replica. ` +
          'Copy it again without a -wal file before starting the program.',
      );
    }
    const page_size = pageSize(path, db, mode, is_logged, index);
    return { db, shm, index, hold, page_size, was_switched: mode === 'rollback' };
  } catch (error) {
    if (shm !== undefined) closeSync(shm);
    closeSync(db);
    throw error;
  }
}

/**
 * Releases the locks. If no process has the database open, also deletes the `-shm` file, as SQLite's last
 * connection does (walformat.html, "File Lifecycles").
 */
export function detach(path: string, { db, shm }: Attached): void {
  if (tryLockRange(db, ALL_OF_DATABASE, 'exclusive')) {
    try {
      // The path may belong to another database by now.
      if (statSync(`${path}-shm`).ino === fstatSync(shm).ino) unlinkSync(`${path}-shm`);
    } catch {
      // A leftover file is harmless: the next connection rebuilds it.
    }
  }
  closeSync(shm);
  closeSync(db);
}

/** Opens the `-shm` file. A new one gets the database's owner and mode, so that the program can open it. */
function openIndex(path: string, db: number, may_create: boolean): number {
  const { mode, uid, gid } = fstatSync(db);
  const rights = mode & 0o777;
  const flags = constants.O_RDWR | constants.O_NOFOLLOW | (may_create ? constants.O_CREAT : 0);
  const shm = openToUse(`${path}-shm`, flags, rights);
  if (shm === undefined) throw foreign(path);
  if (fstatSync(shm).size === 0) {
    fchmodSync(shm, rights);
    if (process.getuid?.() === 0) fchownSync(shm, uid, gid);
  }
  return shm;
}

function foreign(path: string): KeepError {
  const advice = 'If its pages are encrypted, start its program first, with journal_mode=WAL';
  return new KeepError('foreign', `${path} is not a SQLite database. ${advice}.`);
}

/** Rebuilds the wal-index from the WAL, because its contents are valid only while a process has it open. */
function makeIndex(path: string, shm: number): void {
  const wal = openToUse(`${path}-wal`, constants.O_RDONLY);
  try {
    const index = recoverIndex(wal);
    ftruncateSync(shm, 0);
    writeFileSync(shm, index);
  } finally {
    if (wal !== undefined) closeSync(wal);
  }
}

function pageSize(
  path: string,
  db: number,
  mode: JournalMode | undefined,
  is_logged: boolean,
  index: WalIndex,
): number {
  if (index.pageSize !== 0) return index.pageSize;
  if (mode !== undefined) return readPageSize(db);
  if (!is_logged) throw foreign(path);
  return fstatSync(db).size % USUAL_PAGE_BYTES === 0 ? USUAL_PAGE_BYTES : MIN_PAGE_BYTES;
}
