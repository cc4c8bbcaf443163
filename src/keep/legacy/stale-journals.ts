/**
 * A primary of release 0.4.0 can replicate a database but ignore its journals, as with
 * `--keep-ignore '*-wal'`. The checkout leaves ignored files alone, so a former primary still has its own
 * journals. SQLite would apply them to the newer contents of the database and corrupt it. They must therefore
 * be set aside when those contents change.
 */
import type { BigIntStats } from 'node:fs';
import { basename } from 'node:path';
import { lstat } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { MAX_NAME_BYTES } from '../store/records.js';

/** Yields the ignored local journals of a file whose contents the checkout has just changed. */
export function* staleJournals(tree: Tree, file: LocalFile): Generator<{ path: string; stats: BigIntStats }> {
  const database = tree.ignore.splits_databases ? tree.pathOf(file) : undefined;
  if (database === undefined) return;
  for (const path of [`${database}-wal`, `${database}-journal`]) {
    if (basename(path).length > MAX_NAME_BYTES) continue;
    const stats = tree.isIgnored(path, 'file') ? lstat(path) : undefined;
    if (stats?.isFile() === true) yield { path, stats };
  }
}
