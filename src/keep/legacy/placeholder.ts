import { readFileSync, statSync } from 'node:fs';

/** Release 0.4.0 leaves this text in place of the database of a former primary. */
const PLACEHOLDER =
  'This file is a placeholder. paxosd replicates this database, and this machine is a replica.\n' +
  'Use the database on the primary; "paxosd members" shows which machine that is.\n';

export function isPlaceholder(path: string): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size;
  return size === PLACEHOLDER.length && readFileSync(path, 'latin1') === PLACEHOLDER;
}
