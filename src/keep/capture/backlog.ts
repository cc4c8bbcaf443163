/**
 * Estimates how much data the next cut will find, so that the node can throttle a program that writes faster
 * than the log accepts (D6). It takes the sizes of a few files, reads no contents and clears no mark. A wrong
 * estimate therefore affects only latency.
 */
import { lstat, sizeOfStamp } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';

/** The backlog is estimated from this many changed files. */
const MAX_BACKLOG_FILES = 16;

/** Returns how much the marked files have grown since their stamps were taken. */
export function estimateUnreadBytes(tree: Tree): number {
  let bytes = 0;
  let files = 0;
  for (const file of tree.dirty_files) {
    if (files >= MAX_BACKLOG_FILES) return bytes;
    files++;
    bytes += growthAt(tree.pathOf(file), file);
  }
  for (const [directory, names] of tree.dirty_names) {
    const path = tree.pathOf(directory);
    for (const name of names.keys()) {
      if (files >= MAX_BACKLOG_FILES) return bytes;
      files++;
      bytes += growthAt(path && `${path}/${name}`, directory.entries?.get(name));
    }
  }
  return bytes;
}

/** `file` is undefined for a new name, whose whole size counts. */
function growthAt(path: string | undefined, file: LocalFile | undefined): number {
  const stats = path === undefined ? undefined : lstat(path);
  const known_size = file === undefined ? 0 : sizeOfStamp(file.stamp);
  return Math.max(0, Number(stats?.size ?? 0) - known_size);
}
