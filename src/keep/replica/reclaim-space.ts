/**
 * Deletes discarded files when their volume is nearly full. A rollback retains them only as a precaution,
 * because the log has all their acknowledged writes. They can be as large as the data itself, and must not
 * keep the node from serving it.
 *
 * Only outdated versions of replicated files are deleted. A discarded file whose name the store lacks stays,
 * because it may have been moved in from another volume. The files in `before-N` are never touched.
 */
import { statfsSync, unlinkSync } from 'node:fs';
import { describeError } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { ROOT, type InodeTable } from '../store/inode-table.js';
import { list, lstat, raw, toBytePath } from '../fs/paths.js';
import { DISCARDED } from '../common/reserved-names.js';

/** A volume that was full needs up to this much free space before its node is eligible again. */
export const RECOVERED_BYTES = 64 * 2 ** 20;

/** Acts on each volume that is short of space, or on all if a write `has_failed` for lack of it. */
export function reclaimSpace(
  { state_path }: { readonly state_path: string },
  table: InodeTable,
  has_failed: boolean,
  log: Log,
): void {
  const isShort = (directory: string): boolean => has_failed || freeBytes(directory) < RECOVERED_BYTES;
  const report = (path: string): void =>
    log('warn', 'keep-aside', `deleted ${path}, because the volume is nearly full`);
  try {
    const discarded = `${state_path}/${DISCARDED}`;
    if (pathExists(discarded) && isShort(state_path)) {
      const count = removeSuperseded(toBytePath(discarded), ROOT, table);
      if (count > 0) report(`the outdated versions of ${count} replicated files in ${discarded}`);
    }
  } catch (error) {
    // The next poll retries, and the node reports a full or broken volume itself.
    log('debug', 'keep-aside', `cannot delete discarded files: ${describeError(error)}`);
  }
}

/**
 * Removes the files below `directory` that the store has at the same path below `parent`. Returns their
 * number.
 */
function removeSuperseded(directory: string, parent: number, table: InodeTable): number {
  let count = 0;
  for (const name of list(directory)) {
    const id = table.child(parent, name);
    if (id === undefined) continue;
    const path = `${directory}/${name}`;
    const stats = lstat(path);
    if (stats?.isDirectory() === true) count += removeSuperseded(path, id, table);
    else if (stats?.isFile() === true && table.get(id)?.type === 'file') {
      unlinkSync(raw(path));
      count++;
    }
  }
  return count;
}

function freeBytes(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize;
}
