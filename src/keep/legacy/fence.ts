/**
 * Keeps nodes of release 0.4.0 from becoming the primary of databases that the log has as a directory.
 *
 * Such a node reports itself ineligible by itself, unless its `--keep` path did not exist at its start. It
 * then takes the path for the directory. The fence is a chain of empty directories that is longer than
 * `PATH_MAX`, so that checkout fails on every file system, and a node starts its program only after a
 * complete checkout.
 */
import { readdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { isRealDirectory, PATH_MAX, toBytePath } from '../fs/paths.js';
import { statePathOf } from '../fs/state-directory.js';
import { databaseCount } from '../store/database-layout.js';
import { ROOT } from '../store/inode-table.js';
import { MAX_NAME_BYTES, type ChangeRecord } from '../store/records.js';
import { isLegacyMarker } from './missed-writes.js';
import { readDirectoryMarker } from '../fs/directory-marker.js';

/** The error message of the failed checkout shows this name. */
const NAME = 'upgrade-paxosd-on-this-node'.padEnd(MAX_NAME_BYTES, '-');
const DEPTH = Math.ceil(PATH_MAX / (NAME.length + 1));

export function* fenceRecords(newId: () => number): Generator<ChangeRecord> {
  for (let depth = 0, parent = ROOT; depth < DEPTH; depth++) {
    const id = newId();
    yield { kind: 'inode', id, type: 'directory', mode: 0o700, size: 0, mtime_ms: 0, target: '' };
    yield { kind: 'name', parent, name: NAME, id };
    parent = id;
  }
}

/** Removes the empty directories that release 0.4.0 has created in place of the database at `path`. */
export function removeFence(path: string): void {
  if (!isRealDirectory(toBytePath(path))) return;
  const marker = readDirectoryMarker(statePathOf(path));
  if (!isLegacyMarker(marker) || databaseCount(marker.ignore.split('\0')) === undefined) return;
  const chain = [path];
  for (const directory of chain) if (readdirSync(directory).includes(NAME)) chain.push(join(directory, NAME));
  for (const directory of chain.reverse()) if (readdirSync(directory).length === 0) rmdirSync(directory);
}
