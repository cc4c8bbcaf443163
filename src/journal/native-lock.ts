import { createRequire } from 'node:module';
import { JournalError } from './journal-error.js';
import { describeError, hasCode } from '../common/errors.js';

/** Bytes of a file that are locked together. They needn't exist: the file may be shorter. */
export interface ByteRange {
  readonly offset: number;
  readonly length: number;
}

/** All bytes that a file has or ever will have. */
const WHOLE_FILE: ByteRange = { offset: 0, length: 0 };

/** The part of fs-native-extensions that is used here; it has no types of its own. */
interface NativeExtensions {
  /** Takes the kernel's lock on a part of an open file; false if somebody else has it. */
  readonly tryLock: (
    fd: number,
    offset: number,
    length: number,
    options: { readonly shared: boolean },
  ) => boolean;
  readonly unlock: (fd: number, offset: number, length: number) => void;
}

/** The functions of its native part; they throw EAGAIN if another process has the lock. */
interface NativePart {
  readonly tryLock: (fd: number, offset: number, length: number, is_exclusive: boolean) => void;
  readonly unlock: (fd: number, offset: number, length: number) => void;
}

const PACKAGE = 'fs-native-extensions';
const require = createRequire(import.meta.url);
let loaded: NativeExtensions | undefined;

/**
 * Takes the kernel's exclusive lock on an open file; false if somebody else has it. Loaded when a directory is locked
 * and no sooner, as most commands never do. Throws a JournalError where there is no such lock.
 */
export function tryLock(fd: number): boolean {
  return tryLockRange(fd, WHOLE_FILE, 'exclusive');
}

/** The same for work that is also done where no node runs, and no file can be locked: there it is true. */
export function tryClaim(fd: number): boolean {
  try {
    return tryLock(fd);
  } catch (error) {
    if (error instanceof JournalError && error.code === 'unsupported') return true;
    throw error;
  }
}

/**
 * Takes a lock on a part of an open file, or turns the one that this open file has there into the other kind, at once and without
 * letting anybody in between. False if others are in the way; what was held stays held. These locks (F_OFD_SETLK) belong to the open file,
 * not to the process, so they outlive the closing of other descriptors of the same file.
 */
export function tryLockRange(
  fd: number,
  { offset, length }: ByteRange,
  kind: 'shared' | 'exclusive',
): boolean {
  loaded ??= load();
  return loaded.tryLock(fd, offset, length, { shared: kind === 'shared' });
}

export function unlockRange(fd: number, { offset, length }: ByteRange): void {
  loaded ??= load();
  loaded.unlock(fd, offset, length);
}

function load(): NativeExtensions {
  if (process.platform !== 'linux') {
    const advice = 'Use a Linux machine, a virtual one or a container';
    throw new JournalError('unsupported', `Nodes run on Linux, and this is ${process.platform}. ${advice}.`);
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
 * Alpine has another C library, and the package has no part for that. Its part for all other Linuxes needs nothing that
 * Alpine's library lacks, so it is loaded by its path.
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
