/**
 * Imitates the properties in which OpenZFS differs from ext4, according to its source. ZFS is not part of Linux, so the
 * tests cannot mount it.
 */
import { constants, fstatSync, type BigIntStats, type StatsFs } from 'node:fs';

const ZFS_MAGIC = 0x2fc12fc1;
const SEEK_DATA = 3;
const CLONE_FLAGS = constants.COPYFILE_FICLONE | constants.COPYFILE_FICLONE_FORCE;

/** The interceptor replaces the export, and must not see this call. */
const realFstat = fstatSync;

/** Whether a call on a recently written file waits until the pool has committed all pending writes. */
export function waitsForPool(name: string, args: readonly unknown[]): boolean {
  if (name === 'copyFileSync') return (Number(args[2] ?? 0) & CLONE_FLAGS) !== 0;
  if (name !== 'lseek') return false;
  const [fd, offset, whence] = args as [number, number, number];
  return whence === SEEK_DATA && offset < realFstat(fd).size;
}

/** Changes the result of a call. The removal of a file's last name leaves its ctime at that of the last write. */
export function imitateZfs(name: string, result: unknown): void {
  if (name === 'statfsSync') (result as StatsFs).type = ZFS_MAGIC;
  if (name !== 'fstatSync') return;
  const stats = result as BigIntStats;
  if (Number(stats.nlink) === 0) Object.assign(stats, { ctimeMs: stats.mtimeMs, ctimeNs: stats.mtimeNs });
}
