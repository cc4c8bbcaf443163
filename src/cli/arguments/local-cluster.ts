import { basename, dirname, join } from 'node:path';
import { isAccessible } from '../../common/path-errors.js';
import { possibleStatePaths, SHARING_LOCK } from '../../keep/fs/state-directory.js';
import { isLockedByCluster } from '../../keep/program/locks/sharing-lock.js';

/** The names that `paxosd cluster` and `paxosd add` give to data directories. */
const MEMBER_DIRECTORY = /^(node|member)-\d+$/;

/**
 * Whether a node belongs to the local cluster that is using `directory` now. Both paths are resolved. This
 * recognizes the restart commands that releases up to 0.5.0 printed, which have no `--keep-shared`.
 */
export function joinsLocalCluster(directory: string, data_dir: string): boolean {
  if (!MEMBER_DIRECTORY.test(basename(data_dir))) return false;
  const locks = possibleStatePaths(directory).map((state_path) => join(state_path, SHARING_LOCK));
  try {
    return locks.some((path) => isAccessible(path) && isLockedByCluster(path, dirname(data_dir)));
  } catch {
    // The node then needs the exclusive lock, and reports why it cannot get it.
    return false;
  }
}
