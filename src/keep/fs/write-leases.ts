/**
 * Write leases, with which the checkout keeps other processes out of a file while it changes it.
 *
 * Linux grants a write lease only if the caller's descriptor is the only open one of the file. That covers
 * every process on the machine, including those that `/proc` does not show, as on a container's host. While
 * the lease is held, another `open` waits. The checkout therefore holds it for milliseconds, and never across
 * a `yield`.
 */
import { closeSync, fstatSync, openSync, rmSync } from 'node:fs';
import { release } from 'node:os';
import { join } from 'node:path';
import { hasCode } from '../../common/errors.js';
import { libc } from '../../common/linux.js';
import { asOwnerIfDenied } from '../../common/as-owner.js';
import { F_SETLEASE, F_UNLCK, ignoreLeaseBreaks } from './file-system.js';

const F_WRLCK = 1;

/** Before this version of Linux, an inotify watch on a file also makes its write lease fail. */
const MIN_KERNEL = '5.3';

function setLease(fd: number, type: number): void {
  asOwnerIfDenied(
    () => fstatSync(fd),
    () => libc.fcntl(fd, F_SETLEASE, type),
  );
}

/** `failed`, as for another user's file, does not show whether the file is open elsewhere. */
export function tryWriteLease(fd: number): 'granted' | 'busy' | 'failed' {
  ignoreLeaseBreaks();
  try {
    setLease(fd, F_WRLCK);
    return 'granted';
  } catch (error) {
    return hasCode(error, 'EAGAIN') ? 'busy' : 'failed';
  }
}

/**
 * Ends a lease, and returns whether it still existed. The kernel revokes one that has kept another process
 * waiting for `fs.lease-break-time`, as while this process was stopped. That process may then have written to
 * the file.
 */
export function endLease(fd: number): boolean {
  try {
    setLease(fd, F_UNLCK);
    return true;
  } catch {
    return false;
  }
}

/**
 * Whether a refused lease on the file system of `directory` shows that the file is open. NFS refuses all of
 * them.
 */
export function areRefusalsReliable(directory: string): boolean {
  if (release().localeCompare(MIN_KERNEL, 'en', { numeric: true }) < 0) return false;
  const path = join(directory, `lease-test-${process.pid}`);
  const fd = openSync(path, 'w', 0o600);
  try {
    rmSync(path);
    // A `busy` test file would be taken for a lack of leases, so it has no name by which a process could open
    // it.
    return tryWriteLease(fd) === 'granted';
  } finally {
    closeSync(fd);
  }
}
