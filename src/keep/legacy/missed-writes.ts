import { uptime } from 'node:os';
import { isRealDirectory, list, lstat } from '../fs/paths.js';
import type { DirectoryMarker } from '../fs/state-directory.js';
import type { Tree } from '../fs/tree.js';

/** A marker extends at most this far beyond a crash. */
const MAX_LEASE_MS = 10_000;

/**
 * Release 0.4.0 could miss writes, so the directory of its last primary may have more than the store
 * (docs/operate.md). Returns why that directory may instead have less, or undefined if it is as its
 * program left it.
 */
export function whyNotIntact(tree: Tree, marker: DirectoryMarker): string | undefined {
  const until_ms = marker.periods.at(-1)?.[1];
  if (until_ms === undefined || marker.top !== tree.root.identity || marker.ignore !== tree.ignore.key) {
    return 'it was not completely replicated, was replaced, or has other --keep-ignore patterns';
  }
  if (until_ms - MAX_LEASE_MS < Date.now() - 1_000 * uptime()) {
    return 'the machine has restarted, which can lose writes that were not flushed';
  }
  const paths = [tree.path];
  for (const path of paths) {
    if ((lstat(path)?.ctimeMs ?? Infinity) > until_ms) return 'it has changed since the node stopped';
    for (const name of isRealDirectory(path) ? list(path) : []) {
      if (!tree.isIgnored(`${path}/${name}`)) paths.push(`${path}/${name}`);
    }
  }
  return undefined;
}
