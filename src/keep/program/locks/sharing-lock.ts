/**
 * The lock that lets the nodes of one `paxosd cluster` share a replicated directory, and keeps every other
 * node out.
 *
 * A replica reverts every change in its directory, and so does the primary of another cluster at its
 * promotion. A primary that ran there would replicate that as the deletion of acknowledged writes. A node
 * that has the directory to itself therefore locks all of `SHARING_LOCK`, and the nodes of a local cluster
 * share one byte of it. The offset is a hash of `cluster_dir`, the resolved parent of their data directories.
 */
import { createHash } from 'node:crypto';
import { closeSync } from 'node:fs';
import { tryLockRange, type ByteRange } from '../../../journal/native-lock.js';
import { isRangeLocked } from '../../sqlite/locks.js';
import { openOrCreate } from './marker.js';

const OFFSET_BYTES = 6;

/**
 * Never the first byte, so that the range before it is not empty. A length of 0 would mean the whole file.
 */
function byteOf(cluster_dir: string): ByteRange {
  const hash = createHash('sha256').update(cluster_dir).digest();
  return { offset: 1 + hash.readUIntBE(0, OFFSET_BYTES), length: 1 };
}

function isLockedBeside(fd: number, { offset }: ByteRange): boolean {
  return (
    isRangeLocked(fd, { offset: 0, length: offset }) || isRangeLocked(fd, { offset: offset + 1, length: 0 })
  );
}

/** Returns a descriptor with the cluster's lock, or undefined while a node outside that cluster has one. */
export function openLockedForCluster(path: string, cluster_dir: string): number | undefined {
  const byte = byteOf(cluster_dir);
  const fd = openOrCreate(path);
  // The lock precedes the test, so at most one of two clusters that start together succeeds.
  if (tryLockRange(fd, byte, 'shared') && !isLockedBeside(fd, byte)) return fd;
  closeSync(fd);
  return undefined;
}

export function isLockedByCluster(path: string, cluster_dir: string): boolean {
  const byte = byteOf(cluster_dir);
  const fd = openOrCreate(path);
  try {
    return isRangeLocked(fd, byte) && !isLockedBeside(fd, byte);
  } finally {
    closeSync(fd);
  }
}
