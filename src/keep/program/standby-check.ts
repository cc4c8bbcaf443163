import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { describeError } from '../../common/errors.js';
import { replicaPath } from '../replica/replica.js';
import { sizeOf } from '../replica/snapshot.js';
import { sparePath } from '../replica/spare-copy.js';
import { freeBytes, MIN_FREE_BYTES } from './disk-space.js';
import { markerPath } from './marker.js';
import { bytesWithJournals, discardedPath } from './set-aside.js';

const MIB = 2 ** 20;

/**
 * Returns why the replica in `replica_dir` could not be copied to the resolved `paths` at a failover, or undefined
 * if it could.
 */
export async function whyNoCheckout(
  replica_dir: string,
  paths: readonly string[],
  free = freeBytes,
): Promise<string | undefined> {
  /** Bytes needed on each device. */
  const needed = new Map<number, number>();
  const deviceOf = (path: string): number => statSync(dirname(path)).dev;
  for (const [i, path] of paths.entries()) {
    try {
      // `VolumeMonitor` tests the directory once it exists.
      if (!existsSync(`${dirname(path)}/`)) await mkdir(dirname(path), { recursive: true });
      for (const file of [path, markerPath(path)]) if (sizeOf(file) > 0) accessSync(file, constants.W_OK);
    } catch (error) {
      return `cannot write to ${dirname(path)} (${describeError(error)}). Give the node write access; under systemd, add the directory to ReadWritePaths=`;
    }
    const replica = replicaPath(replica_dir, i);
    const is_renamed = sizeOf(sparePath(replica)) > 0 && deviceOf(replica) === deviceOf(path);
    const reclaimed = bytesWithJournals(path) + bytesWithJournals(discardedPath(path));
    const bytes = (is_renamed ? 0 : sizeOf(replica)) - reclaimed;
    needed.set(deviceOf(path), (needed.get(deviceOf(path)) ?? 0) + bytes);
  }
  for (const path of paths) {
    const bytes = needed.get(deviceOf(path)) ?? 0;
    if (bytes > 0 && (await free(path)) < bytes + MIN_FREE_BYTES)
      return `the volume of ${path} has no space for the database. Make ${Math.ceil((bytes + MIN_FREE_BYTES) / MIB)} MiB available on it`;
  }
  return undefined;
}
