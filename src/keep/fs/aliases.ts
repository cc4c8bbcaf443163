/** Compares paths that links or bind mounts may have made equivalent. Paths here are ordinary strings. */
import { statSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { isAccessible, unlessInaccessible } from '../../common/path-errors.js';
import { tryResolveLinks } from '../sqlite/paths.js';

/** Another path by which the program may reach the `--keep` path `configured` (`program-paths.ts`). */
export interface PathAlias {
  readonly path: string;
  readonly configured: string;
  /** A link to a file. `path` then starts in the directory of that file, wherever the link leads by then. */
  readonly beside?: string;
}

/** Where an alias leads now. */
export function pathOf({ path, beside }: PathAlias): string {
  return beside === undefined ? path : `${dirname(tryResolveLinks(beside))}/${path}`;
}

/** Whether an alias leads to other files. The program cannot have written to one that leads nowhere. */
export function hasDiverged(alias: PathAlias): boolean {
  if (alias.beside !== undefined && !isAccessible(alias.beside)) return false;
  const path = pathOf(alias);
  return isAccessible(path) && !isSamePlace(path, alias.configured);
}

/** Whether two paths lead to the same directory, or will once it is created. */
export function isSamePlace(path: string, other: string): boolean {
  if (isSameDirectory(path, other)) return true;
  const one = tryResolveLinks(path);
  const two = tryResolveLinks(other);
  if (one === two) return true;
  // Only one of them may have a file system mounted on it.
  if ([one, two].some((each) => directoryKey(each) !== undefined)) return false;
  return basename(one) === basename(two) && isSamePlace(dirname(one), dirname(two));
}

export function isSameDirectory(path: string, other: string): boolean {
  const key = directoryKey(path);
  return key !== undefined && key === directoryKey(other);
}

function directoryKey(path: string): string | undefined {
  const stats = unlessInaccessible(() => statSync(path, { bigint: true }), undefined);
  return stats?.isDirectory() === true ? `${stats.dev}/${stats.ino}` : undefined;
}
