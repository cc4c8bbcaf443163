import { createRequire } from 'node:module';
import { JournalError } from './journal-error.js';
import { describeError, hasCode } from '../common/errors.js';

/** A byte range to lock. It may extend beyond the end of the file. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** The entire file, including future growth. */
export const WHOLE_FILE: ByteRange = { offset: 0, length: 0 };

/** The subset of fs-native-extensions that is used here. The package has no type declarations. */
interface NativeExtensions {
  /** Locks a range of an open file. Returns false if a conflicting lock exists. */
  readonly tryLock: (
    fd: number,
    offset: number,
    length: number,
    options: { readonly shared: boolean },
  ) => boolean;
  readonly unlock: (fd: number, offset: number, length: number) => void;
}

/** The functions of its native module. They throw EAGAIN if another process holds the lock. */
interface NativePart {
  readonly tryLock: (fd: number, offset: number, length: number, is_exclusive: boolean) => void;
  readonly unlock: (fd: number, offset: number, length: number) => void;
}

const PACKAGE = 'fs-native-extensions';
const require = createRequire(import.meta.url);
let loaded: NativeExtensions | undefined;

/**
 * Takes an exclusive lock on an open file. Returns false if a conflicting lock exists. The native module is
 * loaded on first use, since most commands never lock. Throws a JournalError if locking is unsupported.
 */
export function tryLock(fd: number): boolean {
  loaded ??= load();
  return loaded.tryLock(fd, WHOLE_FILE.offset, WHOLE_FILE.length, { shared: false });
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
export function tryLockRange(
  fd: number,
  { offset, length }: ByteRange,
  kind: 'shared' | 'exclusive',
): boolean {
  // On macOS, the module locks only whole files, and with locks that SQLite does not use.
  if (process.platform !== 'linux') throw unsupportedPlatform('Locking a part of a file requires Linux');
  loaded ??= load();
  return loaded.tryLock(fd, offset, length, { shared: kind === 'shared' });
}

export function unlockRange(fd: number, { offset, length }: ByteRange): void {
  loaded ??= load();
  loaded.unlock(fd, offset, length);
}

/** Returns the error for a requirement that this operating system does not meet. */
export function unsupportedPlatform(requirement: string): JournalError {
  const advice = 'Use a Linux machine, a virtual one or a container';
  return new JournalError('unsupported', `${requirement}, and this is ${process.platform}. ${advice}.`);
}

function load(): NativeExtensions {
  if (!['linux', 'darwin'].includes(process.platform)) {
    throw unsupportedPlatform('Nodes run on Linux and macOS');
  }
  try {
    return require(PACKAGE) as NativeExtensions;
  } catch (error) {
    const found = loadForOtherLibc();
    if (found !== undefined) return found;
    throw new JournalError(
      'unsupported',
      `Files can't be locked on this ${process.arch} machine: the native module of ${PACKAGE} can't be ` +
        `loaded (${firstLine(error)}). Run the node on Linux with an x64 or arm64 processor, and install with npm there.`,
    );
  }
}

/**
 * The package has no build for the C library of Alpine. Its generic Linux build needs nothing that this
 * library lacks, so it is loaded by path.
 */
function loadForOtherLibc(): NativeExtensions | undefined {
  let part: NativePart;
  try {
    part = require(`${PACKAGE}/prebuilds/linux-${process.arch}/${PACKAGE}.node`) as NativePart;
  } catch {
    return undefined;
  }
  return {
    unlock: part.unlock,
    tryLock(fd, offset, length, { shared }) {
      try {
        part.tryLock(fd, offset, length, !shared);
        return true;
      } catch (error) {
        if (hasCode(error, 'EAGAIN')) return false;
        throw error;
      }
    },
  };
}

function firstLine(error: unknown): string {
  return describeError(error).split('\n', 1)[0] ?? '';
}
