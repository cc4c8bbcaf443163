/**
 * Opens a database like an idle SQLite connection in WAL mode, without the SQLite library, by taking the same
 * locks. While it is attached, no other connection is the last one, so none deletes the WAL or leaves WAL
 * mode. Reads, writes and checkpoints continue.
 *
 * SQLite trusts a wal-index (the `-shm` file) that another process has open. If `attach` is the first to open
 * it, it must therefore rebuild it from the WAL before it admits others.
 */
import {
  closeSync,
  constants,
  fchmodSync,
  fchownSync,
  fstatSync,
  ftruncateSync,
  statSync,
  unlinkSync,
} from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathExists, writeFullySync } from '../../common/file-io.js';
import { tryLockRange } from '../../journal/native-lock.js';
import { closeBoth, lockShared, openDatabase, openToUse, readMode } from './database-file.js';
import { KeepError } from '../common/errors.js';
import { ALL_OF_DATABASE, OPEN } from './locks.js';
import { recoverIndex } from './wal-index-recovery.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { WalIndex } from './wal-index.js';

/** An open database with the locks of an idle connection in WAL mode. */
export interface Attached {
  readonly db: number;
  readonly shm: number;
  readonly index: WalIndex;
}

/**
 * SQLite holds conflicting locks only briefly: during a checkpoint, a commit or the close of a connection.
 */
const TIMEOUT_MS = 10_000;
const RETRY_MS = 5;

/** Retries `attempt` while it fails on a conflicting lock, for up to `TIMEOUT_MS`. */
export async function withRetry<T>(attempt: () => T): Promise<T> {
  const end_ms = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return attempt();
    } catch (error) {
      if (!(error instanceof KeepError) || error.code !== 'in-use' || performance.now() > end_ms) throw error;
    }
    await sleep(RETRY_MS);
  }
}

/** Opens a database like an idle connection. The caller must know that it is in WAL mode. */
export function attach(path: string): Attached {
  const db = openDatabase(path);
  let shm: number | undefined;
  try {
    lockShared(path, db);
    const mode = readMode(path, db);
    assertInvariant(mode !== 'rollback', 'only a database in WAL mode is attached');
    // The header of an encrypted database does not show its journal mode.
    if (mode === undefined && !pathExists(`${path}-wal`)) throw foreign(path);
    shm = openIndex(path, db);
    const is_first_connection = tryLockRange(shm, OPEN, 'exclusive');
    if (is_first_connection) makeIndex(path, shm);
    const index = new WalIndex(shm);
    if (!tryLockRange(shm, OPEN, 'shared') || !index.refresh()) {
      throw new KeepError(
        'in-use',
        `cannot lock ${path}: another process is opening it. Try again when the program is less busy.`,
      );
    }
    return { db, shm, index };
  } catch (error) {
    closeBoth(shm, db);
    throw error;
  }
}

/**
 * Releases the locks. If no process has the database open, also deletes the `-shm` file, as SQLite's last
 * connection does (walformat.html, "File Lifecycles").
 */
export function detach(path: string, { db, shm }: Attached): void {
  // A process that closes another descriptor of the database loses its lock there, but not on the wal-index.
  if (tryLockRange(db, ALL_OF_DATABASE, 'exclusive') && tryLockRange(shm, OPEN, 'exclusive')) {
    try {
      // The path may belong to another database by now.
      if (statSync(`${path}-shm`).ino === fstatSync(shm).ino) unlinkSync(`${path}-shm`);
    } catch {
      // A leftover file is harmless: the next connection rebuilds it.
    }
  }
  closeBoth(shm, db);
}

/** Opens the `-shm` file. A new one gets the database's owner and mode, so that the program can open it. */
function openIndex(path: string, db: number): number {
  const { mode, uid, gid } = fstatSync(db);
  const rights = mode & 0o777;
  const flags = constants.O_RDWR | constants.O_NOFOLLOW | constants.O_CREAT;
  const shm = openToUse(`${path}-shm`, flags, rights);
  if (shm === undefined) throw foreign(path);
  try {
    if (fstatSync(shm).size === 0) {
      fchmodSync(shm, rights);
      if (process.getuid?.() === 0) fchownSync(shm, uid, gid);
    }
    return shm;
  } catch (error) {
    closeSync(shm);
    throw error;
  }
}

function foreign(path: string): KeepError {
  const advice = 'If its pages are encrypted, start its program first, with journal_mode=WAL';
  return new KeepError('foreign', `${path} is not a SQLite database. ${advice}.`);
}

/** Rebuilds the wal-index, whose contents are valid only while a process has it open. */
function makeIndex(path: string, shm: number): void {
  const wal = openToUse(`${path}-wal`, constants.O_RDONLY);
  try {
    const index = recoverIndex(wal);
    ftruncateSync(shm, 0);
    writeFullySync(shm, index, 0);
  } finally {
    if (wal !== undefined) closeSync(wal);
  }
}
