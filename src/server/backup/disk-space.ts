import { statfsSync } from 'node:fs';

/** The backup never uses this last fraction of a disk, because a full disk stops the node. */
const RESERVED_SHARE = 0.1;

/** The space in a directory that the backup may use; negative if the disk is nearly full. */
export function spareBytes(directory: string): number {
  try {
    const { bavail, blocks, bsize } = statfsSync(directory);
    return (bavail - blocks * RESERVED_SHARE) * bsize;
  } catch {
    return Infinity;
  }
}
