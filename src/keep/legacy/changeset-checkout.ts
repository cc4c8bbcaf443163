/**
 * The special cases of `DatabaseCheckout` for the databases that releases up to 0.4.0 have replicated as
 * changesets. They apply only while the store has no root, which is until the first upgraded primary has
 * converted these databases (changeset-inodes.ts).
 */
import { chmodSync } from 'node:fs';
import { MIXED } from '../fs/compare.js';
import type { Tree } from '../fs/tree.js';
import { PERMISSION_BITS } from '../store/records.js';

/**
 * The `LocalFile.content` of a known file. An unconverted database has no version, so an unchanged stamp
 * proves that the file has replicated contents, but not that they are the latest.
 */
export const UNCONVERTED_CONTENT = MIXED;

/**
 * Gives the checked-out database at `path` its mode, which changesets do not contain. The tree then forgets
 * the file, so that the capture finds it as new, and logs its name and mode.
 */
export function prepareConversion(
  tree: Tree,
  number: number,
  path: string,
  mode: number | bigint | undefined,
): void {
  const file = tree.root.entries?.get(String(number));
  if (file === undefined) return;
  chmodSync(path, Number(mode ?? 0o600) & PERMISSION_BITS);
  tree.forget(file);
}
