/** Reads the forms of `DATABASE.held` (`marker.ts`) that releases 0.3.0 and 0.4.0 have written. */
import { readFileSync } from 'node:fs';
import type { DatabaseFiles } from '../sqlite/committed-state.js';
import { replicaPath } from './changeset-replica.js';

/** The marker of release 0.3.0 has a device and an inode number, but no state. Only a primary locks it. */
export function isStatelessMarker(path: string): boolean {
  try {
    return /^\d+ \d+\n?$/.test(readFileSync(path, 'latin1'));
  } catch {
    return false;
  }
}

/**
 * Returns the stored copy with which to compare a database whose marker names none, as after a shutdown of
 * release 0.4.0. Returns undefined if that release has left unreplicated commits in the WAL. Even a reader
 * then changes the main file, by checkpointing them, so a difference would not prove an edit.
 */
export function legacyStoredCopy(
  { is_logged = true }: { readonly is_logged?: boolean },
  replica_dir: string,
  number: number,
): DatabaseFiles | undefined {
  return is_logged ? { main: replicaPath(replica_dir, number), wal: undefined } : undefined;
}
