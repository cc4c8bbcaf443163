/**
 * Recognizes the text file that release 0.4.0 leaves at the path of a database. It contains no user data, so
 * it may be deleted, and must never be replicated or exported as a database.
 */
import { readFileSync, rmSync, statSync } from 'node:fs';

/** Release 0.4.0 leaves this text in place of the database of a former primary. */
const PLACEHOLDER =
  'This file is a placeholder. paxosd replicates this database, and this machine is a replica.\n' +
  'Use the database on the primary; "paxosd members" shows which machine that is.\n';

export function isPlaceholder(path: string): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size;
  return size === PLACEHOLDER.length && readFileSync(path, 'latin1') === PLACEHOLDER;
}

/** Call before files that are not a copy of the store take the place of the databases. */
export function removePlaceholders(databases: readonly string[]): void {
  for (const path of databases) if (isPlaceholder(path)) rmSync(path);
}
