import { statfsSync } from 'node:fs';
import { dirname } from 'node:path';
import { describeError } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { removeDiscardedFiles } from './displaced.js';
import { discardedPath, removeDatabase } from './set-aside.js';

/** A volume that was full needs this much free space before its node is eligible again. */
export const RECOVERED_BYTES = 64 * 2 ** 20;

/**
 * Deletes the discarded files on each volume that is short of space, or on all if a write `has_failed` for lack of
 * it. A rollback retains these files as a precaution: the log has all their acknowledged writes. They can be as large
 * as the data itself, and must not keep the node from serving it.
 */
export function reclaimSpace(
  { state_path, databases }: { readonly state_path: string; readonly databases: readonly string[] },
  has_failed: boolean,
  log: Log,
): void {
  const isShort = (directory: string): boolean => has_failed || freeBytes(directory) < RECOVERED_BYTES;
  const report = (path: string): void =>
    log('warn', 'keep-aside', `deleted ${path}, because its volume is nearly full`);
  try {
    if (isShort(state_path) && removeDiscardedFiles(state_path)) report(`${state_path}/discarded`);
    for (const path of databases.map(discardedPath)) {
      if (!pathExists(path) || !isShort(dirname(path))) continue;
      removeDatabase(path);
      report(path);
    }
  } catch (error) {
    // The next poll retries, and the node reports a full or broken volume itself.
    log('debug', 'keep-aside', `cannot delete discarded files: ${describeError(error)}`);
  }
}

function freeBytes(directory: string): number {
  const { bavail, bsize } = statfsSync(directory);
  return bavail * bsize;
}
