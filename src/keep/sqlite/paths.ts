/**
 * Resolves and identifies the files at database paths. SQLite puts its journals next to the target of a
 * symbolic link, so a path must pass `resolveLinks` before a suffix is added to it. Paths here are ordinary
 * strings, and stamps have another format than those of fs/paths.ts, so the two kinds must not be compared.
 */
import {
  fstatSync,
  lstatSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  statSync,
  type BigIntStats,
} from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { isPathError } from '../../common/path-errors.js';
import { KeepError } from '../common/errors.js';

/** The kernel's limit on symbolic links in one path. */
export const MAX_LINKS = 40;

/**
 * Returns the path under which SQLite opens a database, and next to which it puts `-wal` and `-shm`. Unlike
 * `realpath`, this also resolves dangling links and missing directories.
 */
export function resolveLinks(path: string, depth = 0): string {
  if (depth > MAX_LINKS) {
    throw new KeepError('unreadable', `Cannot resolve ${path}: its symbolic links form a loop.`);
  }
  try {
    return realpathSync.native(path);
  } catch (error) {
    if (!isPathError(error)) throw error;
    const absolute = resolve(path);
    const real = join(resolveLinks(dirname(absolute), depth), basename(absolute));
    if (lstatSync(real, { throwIfNoEntry: false })?.isSymbolicLink() !== true) return real;
    return resolveLinks(resolve(dirname(real), readlinkSync(real)), depth + 1);
  }
}

/** Like `resolveLinks`, but returns a path that cannot be resolved, such as one below a file, unchanged. */
export function tryResolveLinks(path: string): string {
  try {
    return resolveLinks(path);
  } catch {
    return path;
  }
}

/** Whether a resolved path is a mount point, such as a file that is mounted into a container. */
export function isMountPoint(path: string): boolean {
  return mountPoints().includes(path);
}

export function mountPoints(): string[] {
  return mountPointsIn(readFileSync('/proc/self/mountinfo', 'utf8'));
}

export function mountPointsIn(mountinfo: string): string[] {
  const unescape = (field: string): string =>
    field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
  return mountinfo
    .trimEnd()
    .split('\n')
    .map((line) => unescape(line.split(' ')[4] ?? ''));
}

/** Identifies one version of one file. The device number is left out, because it can change at a reboot. */
export function stampOf({ ino, birthtimeNs, size, mtimeNs }: BigIntStats): string {
  return `${ino}/${birthtimeNs} ${size} ${mtimeNs}`;
}

/** Whether two stamps describe the same file, possibly with different contents. */
export function isSameFile(stamp: string, other: string): boolean {
  return stamp.split(' ')[0] === other.split(' ')[0];
}

/** Whether `path` still refers to the open file. */
export function isAt(path: string, file: number): boolean {
  return statSync(path, { throwIfNoEntry: false })?.ino === fstatSync(file).ino;
}

/** Returns 0 if the file does not exist. */
export function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
