import { stat, statfs } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import type { BackupPlacement } from './status.js';

/** The magic numbers of statfs(2) for the usual file systems that only one machine mounts. */
const LOCAL_FILE_SYSTEMS = {
  btrfs: 0x9123_683e,
  ext4: 0xef53,
  f2fs: 0xf2f5_2010,
  overlay: 0x794c_7630,
  tmpfs: 0x0102_1994,
  xfs: 0x5846_5342,
  zfs: 0x2fc1_2fc1,
};

/**
 * Determines whether a backup would be lost together with this node. Any `--backup-to` that is not a URL is a
 * valid directory, so a mistyped bucket or a missing mount yields a working backup on the node's own machine.
 * Resolves to undefined for a bucket, another kind of file system, or an inaccessible directory, which the
 * uploader reports.
 */
export async function placementOf(url: string, data_dir: string): Promise<BackupPlacement | undefined> {
  if (!isAbsolute(url)) return undefined;
  try {
    const [backup, data] = await Promise.all([stat(url), stat(data_dir)]);
    if (backup.dev === data.dev) return 'same-device';
    const { type } = await statfs(url);
    return Object.values(LOCAL_FILE_SYSTEMS).includes(type) ? 'same-machine' : undefined;
  } catch {
    return undefined;
  }
}
