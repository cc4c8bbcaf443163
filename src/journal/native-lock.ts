import { createRequire } from 'node:module';
import type * as Extensions from 'fs-native-extensions';
import { JournalError } from './journal-error.js';
import { hasCode } from '../common/errors.js';
import { libc } from '../common/linux.js';

/** A byte range to lock. It may extend beyond the end of the file. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** The entire file, including future growth. */
export const WHOLE_FILE: ByteRange = { offset: 0, length: 0 };

/** The values of `fcntl.h` on Linux. */
const F_OFD_SETLK = 37;
const LOCK_TYPES = { shared: 0n, exclusive: 1n, none: 2n } as const;

const require = createRequire(import.meta.url);

/**
 * Takes an exclusive lock on an open file. Returns false if a conflicting lock exists. Throws a JournalError
 * if locking is unsupported.
 */
export function tryLock(fd: number): boolean {
  if (process.platform === 'linux') return setLock(fd, WHOLE_FILE, 'exclusive');
  if (process.platform !== 'darwin') throw unsupportedPlatform('Nodes run on Linux and macOS');
  // Linux does not use this package, because it has no build for the C library of Alpine.
  return (require('fs-native-extensions') as typeof Extensions).tryLock(fd);
}

/**
 * Like `tryLock`, but returns true where locking is unsupported. For operations that also run on platforms
 * where nodes do not.
 */
export function tryClaim(fd: number): boolean {
  try {
    return tryLock(fd);
  } catch (error) {
    if (error instanceof JournalError && error.code === 'unsupported') return true;
    throw error;
  }
}

/**
 * Locks a range of an open file, or atomically converts the lock that this open file already holds there.
 * Returns false on a conflict and keeps the existing lock. These locks (F_OFD_SETLK) belong to the open file
 * description, not the process, so closing another descriptor of the same file does not release them.
 */
export function tryLockRange(fd: number, range: ByteRange, kind: 'shared' | 'exclusive'): boolean {
  // On macOS, paxosd can lock only whole files, and with locks that SQLite does not use.
  if (process.platform !== 'linux') throw unsupportedPlatform('Locking a part of a file requires Linux');
  return setLock(fd, range, kind);
}

export function unlockRange(fd: number, range: ByteRange): void {
  setLock(fd, range, 'none');
}

function setLock(fd: number, { offset, length }: ByteRange, kind: keyof typeof LOCK_TYPES): boolean {
  // `struct flock`: the type together with SEEK_SET, the range, and a process id.
  const lock = BigInt64Array.of(LOCK_TYPES[kind], BigInt(offset), BigInt(length), 0n);
  try {
    libc.fcntlLock(fd, F_OFD_SETLK, lock);
    return true;
  } catch (error) {
    if (hasCode(error, 'EAGAIN')) return false;
    throw error;
  }
}

/** Returns the error for a requirement that this operating system does not meet. */
export function unsupportedPlatform(requirement: string): JournalError {
  const advice = 'Use a Linux machine, a virtual one or a container';
  return new JournalError('unsupported', `${requirement}, and this is ${process.platform}. ${advice}.`);
}
