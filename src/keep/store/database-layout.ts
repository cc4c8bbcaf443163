/**
 * The layout of the store under `--keep FILE`. Paths differ between machines, so the top directory names the
 * databases by position: `0`, `0-wal`, `0-journal`, `1`, and so on.
 *
 * The first ignore pattern in the log distinguishes this layout from `--keep DIR`, and has the number of
 * databases.
 */
import type { DatabaseFiles } from '../sqlite/committed-state.js';
import { ROOT } from './inode-table.js';
import type { Store } from './store.js';
import { hidingPatterns } from '../legacy/store-names.js';
import { unconvertedInode } from '../legacy/changeset-inodes.js';

/** The journals of a database, which may hold committed transactions. */
export const JOURNALS = ['-wal', '-journal'] as const;
export const SUFFIXES = ['', ...JOURNALS] as const;
export type Suffix = (typeof SUFFIXES)[number];

export function nameOf(number: number, suffix: Suffix): string {
  return `${number}${suffix}`;
}

/** Starts the ignore pattern that identifies this layout. It matches no path. */
const LAYOUT = '//databases/';

/** Returns the ignore patterns of the layout. */
export function layoutPatterns(count: number): string[] {
  return [`${LAYOUT}${count}`, ...hidingPatterns(SUFFIXES)];
}

/** Returns the number of databases, or undefined if the ignore patterns are those of `--keep DIR`. */
export function databaseCount([first = '']: readonly string[]): number | undefined {
  return first.startsWith(LAYOUT) ? Number(first.slice(LAYOUT.length)) : undefined;
}

/** Returns the inode of a database or its journal, if the store has that file. */
export function inodeOfDatabase(
  { table, has_root }: Store,
  number: number,
  suffix: Suffix,
): number | undefined {
  if (has_root) return table.child(ROOT, nameOf(number, suffix));
  return unconvertedInode(table, number, suffix);
}

/** Returns the store's files of a database, if it exists. */
export function storedFiles(store: Store, number: number): DatabaseFiles | undefined {
  const [main, wal] = SUFFIXES.map((suffix) => inodeOfDatabase(store, number, suffix));
  const { contents } = store;
  if (main === undefined) return undefined;
  const has_wal = wal !== undefined && contents.sizeOf(wal) !== 0;
  return { main: contents.path(main), wal: has_wal ? contents.path(wal) : undefined };
}
