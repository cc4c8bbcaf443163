/**
 * The layout of the store under `--keep FILE` of releases 0.5.0 to 1.1.0. Paths differ between machines, so the top directory names the
 * databases by position: `0`, `0-wal`, `0-journal`, `1`, and so on.
 *
 * The first ignore pattern in the log distinguishes this layout from `--keep DIR`, and has the number of
 * databases.
 */
import { ROOT } from '../store/inode-table.js';
import type { Store } from '../store/store.js';
import { unconvertedInode } from './changeset-inodes.js';

/** A database, and its journals, which may hold committed transactions. */
export const SUFFIXES = ['', '-wal', '-journal'] as const;

/** Starts the ignore pattern that identifies this layout. It matches no path. */
const LAYOUT = '//databases/';

/** Returns the number of databases, or undefined if the ignore patterns are those of `--keep DIR`. */
export function databaseCount([first = '']: readonly string[]): number | undefined {
  return first.startsWith(LAYOUT) ? Number(first.slice(LAYOUT.length)) : undefined;
}

/** Returns the inode of a database or its journal, if the store has that file. */
export function inodeOfDatabase(
  { table, has_root }: Store,
  number: number,
  suffix: (typeof SUFFIXES)[number],
): number | undefined {
  if (has_root) return table.child(ROOT, `${number}${suffix}`);
  return unconvertedInode(table, number, suffix);
}
