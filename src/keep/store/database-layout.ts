import type { DatabaseFiles } from '../sqlite/committed-state.js';
import { databaseInode, ROOT } from './inode-table.js';
import type { Store } from './store.js';

/**
 * The layout of the store under `--keep FILE`. Paths differ between machines, so the top directory names the
 * databases by position: `0`, `0-wal`, `0-journal`, `1`, and so on.
 */

/** The journals of a database, which may hold committed transactions. */
export const JOURNALS = ['-wal', '-journal'] as const;
export const SUFFIXES = ['', ...JOURNALS] as const;
export type Suffix = (typeof SUFFIXES)[number];

export function nameOf(number: number, suffix: Suffix): string {
  return `${number}${suffix}`;
}

/** Starts the ignore pattern that identifies this layout. It matches no path. */
const LAYOUT = '//databases/';

/** Returns the ignore patterns of the layout. The others keep release 0.4.0 from checking out its files. */
export function layoutPatterns(count: number): string[] {
  return [`${LAYOUT}${count}`, ...SUFFIXES.map((suffix) => `/?${suffix}`)];
}

/** Returns the number of databases, or undefined if the ignore patterns are those of `--keep DIR`. */
export function databaseCount([first = '']: readonly string[]): number | undefined {
  return first.startsWith(LAYOUT) ? Number(first.slice(LAYOUT.length)) : undefined;
}

/** Returns the inode of a database or its journal. The databases of changesets have no name until a commit. */
export function inodeOfDatabase(
  { table, has_root }: Store,
  number: number,
  suffix: Suffix,
): number | undefined {
  if (has_root) return table.child(ROOT, nameOf(number, suffix));
  const id = databaseInode(number);
  return suffix === '' && (table.get(id)?.size ?? 0) > 0 ? id : undefined;
}

/** Returns the store's files of a database, if it exists. */
export function storedFiles(store: Store, number: number): DatabaseFiles | undefined {
  const [main, wal] = SUFFIXES.map((suffix) => inodeOfDatabase(store, number, suffix));
  const { contents } = store;
  return main === undefined
    ? undefined
    : {
        main: contents.path(main),
        wal: wal === undefined || contents.sizeOf(wal) === 0 ? undefined : contents.path(wal),
      };
}
