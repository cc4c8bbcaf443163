/**
 * The mount points that one process sees, which are read again only after the kernel has reported a change.
 */
import { closeSync, openSync, readFileSync, readlinkSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { libc } from '../../common/linux.js';
import { mountPointsIn } from '../sqlite/paths.js';

const POLLPRI = 2;

export class MountTable {
  /** A `struct pollfd`. The kernel reports each change of the mount table once. */
  readonly #poll: Int32Array;
  #is_verified = false;

  constructor(readonly pid: number | 'self') {
    this.#poll = Int32Array.of(openSync(this.#path, 'r'), POLLPRI);
  }

  get #path(): string {
    return `/proc/${this.pid}/mountinfo`;
  }

  /** Passes the mount points to `check`, unless it has accepted them since they last changed. */
  verify(check: (mount_points: readonly string[]) => void): void {
    if (libc.poll(this.#poll, 1, 0) > 0) this.#is_verified = false;
    if (this.#is_verified) return;
    check(mountPointsIn(readFileSync(this.#path, 'latin1')));
    this.#is_verified = true;
  }

  close(): void {
    closeSync(this.#poll[0] as number);
  }
}

export function hasOwnMounts(pid: number): boolean {
  return readlinkSync(`/proc/${pid}/ns/mnt`) !== readlinkSync('/proc/self/ns/mnt');
}

/** Whether reading a process's mounts has failed because it has exited. A zombie causes EINVAL. */
export function isExitError(error: unknown): boolean {
  return ['ENOENT', 'ESRCH', 'EINVAL'].some((code) => hasCode(error, code));
}
