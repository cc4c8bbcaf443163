/**
 * The byte ranges that SQLite locks on Unix. paxosd coordinates with the program's connections by locking the
 * same ranges, so these numbers must equal SQLite's.
 */
import { libc } from '../../common/linux.js';
import { WHOLE_FILE, type ByteRange } from '../../journal/native-lock.js';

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
export const WAL_WRITE = byte(120);
/** The first read slot. A checkpoint needs it exclusively to write to the main file. */
export const READ_FILE = byte(123);
/** Held by every process that has the file open (`os_unix.c`, "UNIX_SHM_DMS"). */
export const OPEN = byte(128);

const F_GETLK = 5;
const F_OFD_GETLK = 36;
const F_RDLCK = 0n;
const F_WRLCK = 1n;
const F_UNLCK = 2n;

function byte(offset: number): ByteRange {
  return { offset, length: 1 };
}

/**
 * Whether another process has the database `fd` in a transaction, or open in WAL mode. This takes no lock.
 */
export function isDatabaseLocked(fd: number): boolean {
  return isRangeLocked(fd, SHARED);
}

/**
 * Whether a range has a lock of either kind, including one from `tryLockRange` in this process. This takes no
 * lock.
 */
export function isRangeLocked(fd: number, range: ByteRange): boolean {
  return lockTypeOf(fd, range) !== F_UNLCK;
}

/** Whether any part of the file has a lock that was not taken through `fd`. This takes no lock. */
export function hasForeignLock(fd: number): boolean {
  return lockTypeOf(fd, WHOLE_FILE, F_OFD_GETLK) !== F_UNLCK;
}

/**
 * Whether a process has a shared lock from the first byte on, as a read-only DuckDB has. SQLite never takes
 * one.
 */
export function hasWholeFileReader(fd: number): boolean {
  return lockTypeOf(fd, byte(0)) === F_RDLCK;
}

/**
 * Whether a connection uses this wal-index. The first one's lock is exclusive until it has truncated the
 * file.
 */
export function hasConnection(shm: number): boolean {
  return lockTypeOf(shm, OPEN) === F_RDLCK;
}

function lockTypeOf(fd: number, { offset, length }: ByteRange, command = F_GETLK): bigint | undefined {
  // `struct flock`: the type together with SEEK_SET, the range, and a process id.
  const lock = BigInt64Array.of(F_WRLCK, BigInt(offset), BigInt(length), 0n);
  libc.fcntlLock(fd, command, lock);
  return lock[0];
}
