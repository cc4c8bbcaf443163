import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import { sizeOf } from '../sqlite/paths.js';
import { tryLink } from '../store/copy.js';
import { JOURNALS } from '../store/database-layout.js';

/** Names and moves the databases that are displaced from a `--keep` path. */

/** A node with this many `DATABASE.before-N` files moves no more aside. It never deletes them. */
export const MAX_SET_ASIDE = 10;

/** The leftover of the last epoch that ended with unacknowledged commits. */
export function discardedPath(database: string): string {
  return `${database}.discarded`;
}

/** Returns the `DATABASE.before-N` files, oldest first. */
export function setAsidePaths(database: string): string[] {
  if (!existsSync(dirname(database))) return [];
  const prefix = `${basename(database)}.before-`;
  return readdirSync(dirname(database))
    .filter((name) => name.startsWith(prefix) && /^\d+$/.test(name.slice(prefix.length)))
    .sort((a, b) => a.length - b.length || a.localeCompare(b))
    .map((name) => join(dirname(database), name));
}

/** The size of a database and its journals. */
export function bytesWithJournals(database: string): number {
  return JOURNALS.reduce((sum, suffix) => sum + sizeOf(database + suffix), sizeOf(database));
}

/** Moves a database that may hold the user's data to an unused `DATABASE.before-N`. */
export function setAsideDatabase(path: string, log: Log): void {
  if (setAsidePaths(path).length >= MAX_SET_ASIDE) {
    throw new KeepError(
      'exists',
      `cannot move ${path} aside: there are already ${MAX_SET_ASIDE} files named ${path}.before-N. Review them, and move them to another directory`,
    );
  }
  let number = 1;
  while (['', ...JOURNALS].some((suffix) => existsSync(`${path}.before-${number}${suffix}`))) number++;
  const to = `${path}.before-${number}`;
  moveDatabase(path, to);
  const text = `moved ${path} to ${to}: it may contain changes that are not in the replicated database. Apply them on the primary if they are needed`;
  log('warn', 'keep-aside', text);
}

/** Moves a database whose last commits were never acknowledged to `DATABASE.discarded`. */
export function discardDatabase(path: string, log: Log): void {
  const to = discardedPath(path);
  removeDatabase(to);
  moveDatabase(path, to);
  const text = `moved ${path} to ${to}: it may contain commits that were never acknowledged. The next such file replaces it`;
  log('info', 'keep-aside', text);
}

/** The main file has both names while the journals move, so that a crash cannot separate them from it. */
function moveDatabase(from: string, to: string): void {
  const is_linked = tryLink(from, to);
  for (const suffix of is_linked ? JOURNALS : [...JOURNALS, ''])
    if (existsSync(from + suffix)) renameSync(from + suffix, to + suffix);
  removeDatabase(from);
}

/** Removes the journals first, so that a crash cannot leave one to be applied to the next database. */
export function removeDatabase(database: string): void {
  for (const suffix of [...JOURNALS, '-shm', '']) rmSync(database + suffix, { force: true });
}
