/**
 * The byte ranges that SQLite locks on Unix. paxosd coordinates with the program's connections by locking the same
 * ranges, so these numbers must equal SQLite's.
 */
import { tryLockRange, unlockRange, type ByteRange } from '../../journal/native-lock.js';

/**
 * SQLite's lock range in the main file (`os.h`, "PENDING_BYTE"). Every connection in WAL mode holds a shared
 * lock on it. An exclusive lock permits deleting the WAL and leaving WAL mode (walformat.html, "How the
 * various locks are used").
 */
export const SHARED: ByteRange = { offset: 0x40000002, length: 510 };
/** The PENDING and RESERVED locks, used only with rollback journals. */
export const BEFORE_SHARED: ByteRange = { offset: 0x40000000, length: 2 };
export const ALL_OF_DATABASE: ByteRange = { offset: 0x40000000, length: 512 };

/** SQLite's locks in the `-shm` file (walformat.html, "WAL Locks"). */
const CHECKPOINT = byte(121);
/** The first read slot. A checkpoint needs it exclusively to write to the main file. */
export const READ_FILE = byte(123);
/** Held by every process that has the file open (`os_unix.c`, "UNIX_SHM_DMS"). */
export const OPEN = byte(128);

function byte(offset: number): ByteRange {
  return { offset, length: 1 };
}

export function isCheckpointRunning(shm: number): boolean {
  if (!tryLockRange(shm, CHECKPOINT, 'exclusive')) return true;
  unlockRange(shm, CHECKPOINT);
  return false;
}
