/**
 * File system calls on byte paths. Linux allows any bytes in a name, so this layer holds paths as `latin1`
 * strings, which preserve them.
 *
 * A file counts as absent only after an error that `isGone` accepts. Any other error is thrown, because an
 * unreadable file must never be replicated as a deletion. This file also defines a file's identity and its
 * stamp.
 */
import { closeSync, constants, lstatSync, openSync, readdirSync, type BigIntStats } from 'node:fs';
import { errorCode, hasCode, isDiskError } from '../../common/errors.js';
import { readFullySync } from '../../common/file-io.js';
import { KeepError, OR_IGNORE } from '../common/errors.js';
import type { FileType } from '../store/records.js';

/** System calls refuse a path of this length. */
export const PATH_MAX = 4_096;

export function nameTooLong(): Error {
  return Object.assign(new Error('name too long'), { code: 'ENAMETOOLONG' });
}

export function toBytePath(text: string): string {
  return Buffer.from(text).toString('latin1');
}

/** Converts a byte path for a system call. */
export function raw(path: string): Buffer {
  return Buffer.from(path, 'latin1');
}

/** Converts a byte path for a message. */
export function shown(path: string): string {
  return raw(path).toString();
}

/** Whether the error means that a path, or one of its directories, was removed or replaced. */
export function isGone(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ELOOP'].some((code) => hasCode(error, code));
}

/** Returns undefined if the file is gone. */
export function unlessGone<T>(act: () => T): T | undefined {
  try {
    return act();
  } catch (error) {
    if (isGone(error)) return undefined;
    throw error;
  }
}

/** A reason is sent to the other members in a datagram. */
const MAX_SHOWN_BYTES = 300;

export function abbreviatedPath(path: string): string {
  return shown(path.length > MAX_SHOWN_BYTES ? `${path.slice(0, MAX_SHOWN_BYTES)}...` : path);
}

const MAKE_READABLE = `Make it readable for the node, ${OR_IGNORE}`;
const REMEDIES: Readonly<Record<string, string>> = {
  EACCES: MAKE_READABLE,
  EPERM: MAKE_READABLE,
  ENAMETOOLONG: `Shorten the path, ${OR_IGNORE}`,
};

/** A system call on the primary has failed for the file at the byte path `path`. */
export class AccessError extends KeepError {
  constructor(
    readonly path: string,
    cause: Error,
  ) {
    const remedy = REMEDIES[errorCode(cause)] ?? "Check the node's limits, memory and free disk space";
    const text = `cannot read ${abbreviatedPath(path)} (${errorCode(cause)}). ${remedy}`;
    super('unreadable', text, { cause });
  }
}

/** Ends the epoch, so that the file is restored from the replicated state. */
export function unreadableFile(path: string, cause: Error): KeepError {
  const text = `cannot read ${abbreviatedPath(path)} (${errorCode(cause)}). Check the disk and the kernel log of this node`;
  return new KeepError('damaged', text, { cause });
}

/** Converts the error of a system call in `act` to a KeepError that names the file. */
export function accessing<T>(path: string, act: () => T): T {
  try {
    return act();
  } catch (error) {
    if (isDiskError(error)) throw unreadableFile(path, error);
    const is_system = error instanceof Error && 'code' in error && !(error instanceof KeepError);
    throw is_system ? new AccessError(path, error) : error;
  }
}

export function lstat(path: string): BigIntStats | undefined {
  return unlessGone(() => lstatSync(raw(path), { bigint: true, throwIfNoEntry: false }));
}

/** False for a link to a directory. */
export function isRealDirectory(path: string): boolean {
  return lstat(path)?.isDirectory() === true;
}

export function list(path: string): string[] {
  return unlessGone(() => readdirSync(raw(path), 'latin1')) ?? [];
}

/** Never follows a link, and never waits for a FIFO that has taken the file's place. */
export function openFile(path: string, flags = constants.O_RDONLY): number | undefined {
  return unlessGone(() => openSync(raw(path), flags | constants.O_NOFOLLOW | constants.O_NONBLOCK, 0o600));
}

/** Fills `buffer` from `offset`, with zeros beyond the end of the file, and returns it. */
export function readAt(fd: number, buffer: Buffer, offset: number): Buffer {
  return buffer.fill(0, readFullySync(fd, buffer, offset));
}

/** Returns the first bytes of a file, or zeros. */
export function headOf(path: string, length: number): Buffer {
  const fd = openFile(path);
  if (fd === undefined) return Buffer.alloc(length);
  try {
    return readAt(fd, Buffer.alloc(length), 0);
  } finally {
    closeSync(fd);
  }
}

/** Returns undefined for sockets, FIFOs and devices, which are not replicated. */
export function typeOf(stats: BigIntStats): FileType | undefined {
  if (stats.isFile()) return 'file';
  if (stats.isDirectory()) return 'directory';
  return stats.isSymbolicLink() ? 'symlink' : undefined;
}

let has_birth_times: boolean | undefined;

/**
 * Without `statx`, as before Linux 4.11 or under an old seccomp profile, Node.js reports ctime as the birth
 * time. `/proc` reveals that, because it has no birth times: with `statx`, they are 0 there.
 */
export function testBirthTimes(): boolean {
  has_birth_times = lstatSync('/proc', { bigint: true }).birthtimeNs === 0n;
  return has_birth_times;
}

/** Returns the birth time in nanoseconds, or 0 if the kernel or the file system provides none. */
export function birthTimeOf({ birthtimeNs }: BigIntStats): bigint {
  return (has_birth_times ?? testBirthTimes()) ? birthtimeNs : 0n;
}

/**
 * Identifies a file independently of its names (D3). The device is left out, because a reboot can change it.
 */
export function identityOf(stats: BigIntStats): string {
  return [stats.ino, birthTimeOf(stats), stats.mode >> 12n].join('/');
}

/** Changes with every write, except for writes within one tick of the kernel's clock. */
export function stampOf({ size, mtimeNs, ctimeNs }: BigIntStats): string {
  return [size, mtimeNs, ctimeNs].join('/');
}

export function sizeOfStamp(stamp: string): number {
  return Number.parseInt(stamp, 10);
}

export function ctimeOf(stamp: string): bigint {
  return BigInt(stamp.slice(stamp.lastIndexOf('/') + 1));
}

/** Whether two stamps differ at most in ctime, which also changes when a name is added or removed. */
export function equalsIgnoringCtime(stamp: string, other: string): boolean {
  return stamp.startsWith(other.slice(0, other.lastIndexOf('/') + 1));
}

export function isWithin(path: string, directory: string): boolean {
  return path === directory || path.startsWith(`${directory}/`);
}
