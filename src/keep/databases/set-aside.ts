/**
 * Moves a database away from its `--keep` path, always together with its journals, which may hold commits.
 *
 * A database that may hold the user's data becomes `DATABASE.before-N`, which paxosd never overwrites or
 * deletes. One that has only unacknowledged commits beyond the log becomes `DATABASE.discarded`, and replaces
 * the previous one. checkout/destination.ts chooses between them.
 */
import { mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathExists } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { OPEN_A_COPY } from '../checkout/displaced.js';
import { sizeOf } from '../sqlite/paths.js';
import { tryLink } from '../store/copy.js';
import { JOURNALS } from '../store/database-layout.js';
import { discardedPath, isSetAsideOf, overflowPath, setAsidePath } from '../common/reserved-names.js';

/** Returns the `DATABASE.before-N` files, oldest first. */
export function setAsidePaths(database: string): string[] {
  return [database, overflowPath(database)].flatMap(numberedCopiesOf);
}

function numberedCopiesOf(database: string): string[] {
  if (!pathExists(dirname(database))) return [];
  return readdirSync(dirname(database))
    .filter((name) => isSetAsideOf(database, name))
    .sort((a, b) => a.length - b.length || a.localeCompare(b))
    .map((name) => join(dirname(database), name));
}

/** The size of a database and its journals. */
export function bytesWithJournals(database: string): number {
  return JOURNALS.reduce((sum, suffix) => sum + sizeOf(database + suffix), sizeOf(database));
}

/**
 * Returns the first of the paths 1, 2, … that has no database, and no journal that SQLite would apply to one.
 */
export function unusedDatabasePath(pathOf: (number: number) => string): string {
  let number = 1;
  while (['', ...JOURNALS].some((suffix) => pathExists(pathOf(number) + suffix))) number++;
  return pathOf(number);
}

/** Moves a database that may hold the user's data to an unused `DATABASE.before-N`. */
export function setAsideDatabase(path: string, log: Log): void {
  const to = unusedDatabasePath((number) => setAsidePath(path, number));
  mkdirSync(dirname(to), { recursive: true, mode: 0o700 });
  moveDatabase(path, to);
  const text =
    `moved ${path} to ${to}: it may contain changes that are not in the replicated database. ` +
    `Apply them on the primary if they are needed. ${OPEN_A_COPY}`;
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
  for (const suffix of is_linked ? JOURNALS : [...JOURNALS, '']) {
    if (pathExists(from + suffix)) renameSync(from + suffix, to + suffix);
  }
  removeDatabase(from);
}

/** Removes the journals first, so that a crash cannot leave one to be applied to the next database. */
export function removeDatabase(database: string): void {
  for (const suffix of [...JOURNALS, '-shm', '']) rmSync(database + suffix, { force: true });
}
