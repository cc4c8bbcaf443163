/**
 * Recognizes the files that `--keep FILE` of releases up to 1.1.0 has left beside a database:
 *
 *     DATABASE.held         the role marker
 *     DATABASE.before-N     a displaced database, with its journals
 *     DATABASE.paxosd       the state directory, with further displaced databases
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { forStatus } from '../common/for-status.js';
import { markerPath } from '../common/reserved-names.js';

/** The search for markers ends after this many directories. */
const MAX_SEARCHED = 1_000;

const MARKER_SUFFIX = markerPath('');

export function isSetAsideDatabase(path: string): boolean {
  return /\.before-\d+(-wal|-shm|-journal)?$|\.paxosd\//.test(path);
}

/** Returns the databases below `top` that have a role marker. */
export function markedPathsBelow(top: string): string[] {
  const paths: string[] = [];
  const directories = [top];
  for (const directory of directories) {
    for (const entry of forStatus(() => readdirSync(directory, { withFileTypes: true }), [])) {
      const path = join(directory, entry.name);
      if (entry.isDirectory() && directories.length < MAX_SEARCHED) directories.push(path);
      else if (entry.isFile() && path.endsWith(MARKER_SUFFIX)) {
        paths.push(path.slice(0, -MARKER_SUFFIX.length));
      }
    }
  }
  return paths;
}
