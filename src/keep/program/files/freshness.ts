/**
 * Decides whether `paxosd copy` may take a local database for the cluster's current data.
 *
 * The command runs without a connection to a node, and every machine has a file at the same path. It
 * therefore reads the role that the node has recorded (`marker.ts`). A marker outlives a crash, so a running
 * primary must also be shown to hold its lock. A database whose marker is unreadable is never reported as
 * current.
 */
import { statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isAccessible } from '../../../common/path-errors.js';
import { IgnoreRules } from '../../fs/ignore.js';
import { toBytePath } from '../../fs/paths.js';
import { NODE_LOCK, possibleStatePaths } from '../../fs/state-directory.js';
import { resolveLinks } from '../../sqlite/paths.js';
import { isLocked, readMarker, rolePath, type Marker } from '../locks/marker.js';
import { markerPath } from '../../common/reserved-names.js';
import { DIRECTORY_MARKER } from '../../fs/directory-marker.js';

/**
 * Whether a working file has the cluster's current data. `stale`: another node may have accepted later
 * writes. `unknown`: a node has used the file, but its role cannot be determined.
 */
export type Freshness =
  | { readonly type: 'current'; readonly epoch?: number }
  | { readonly type: 'stale' | 'unknown'; readonly reason: string };

/** A primary releases the lock while it restarts the program, and may miss a few confirmations. */
const SETTLE_MS = 2_000;
const RETRY_MS = 50;

/** Checks the working file at `path` before it is exported. A database that no node has used is current. */
export async function freshnessOf(path: string, settle_ms = SETTLE_MS): Promise<Freshness> {
  const database = resolveLinks(path);
  const end_ms = performance.now() + settle_ms;
  for (;;) {
    const freshness = freshnessInDirectory(database);
    if (freshness.type !== 'stale' || performance.now() >= end_ms) return freshness;
    await pause(RETRY_MS);
  }
}

function stale(reason: string): Freshness {
  return { type: 'stale', reason };
}

function freshnessOfMarker({ state, epoch, is_only_copy, lock }: Marker): Freshness {
  const current: Freshness = { type: 'current', epoch };
  switch (state) {
    case 'replica':
      return stale('this machine is a replica');
    case 'superseded':
      return stale('this node is no longer the primary');
    case 'stopped':
      return is_only_copy ? current : stale('this node is stopped');
    case 'running':
    case 'unconfirmed':
      // After a power failure, even the only working file can lack commits that the log has.
      if (!isLocked(lock)) return stale('the program is not running on this machine');
      return state === 'running' || is_only_copy
        ? current
        : stale('this node has lost contact with the majority');
  }
}

/** Uses the marker of the replicated directory that contains a database, unless the database is ignored. */
function freshnessInDirectory(database: string): Freshness {
  for (let top = dirname(database); top !== dirname(top); top = dirname(top)) {
    const state_path = possibleStatePaths(top).find((path) => isAccessible(`${path}/`));
    if (state_path === undefined) continue;
    const marker = readMarker(rolePath(state_path));
    if (marker?.excluded === undefined) {
      if (!needsRole(state_path)) continue;
      return { type: 'unknown', reason: `the role of its node in ${state_path} is unreadable` };
    }
    const rules = new IgnoreRules(...marker.excluded);
    if (rules.excludes(toBytePath(relative(top, database)), () => false)) continue;
    // The marker outlives its node, and the directory may have been restored or used otherwise since.
    if (!isLocked(join(state_path, NODE_LOCK))) {
      return { type: 'unknown', reason: `the node that wrote ${state_path} is not running` };
    }
    return freshnessOfMarker({ ...marker, lock: join(state_path, marker.lock) });
  }
  // `--keep FILE` has left this marker, and the file may have been a replica.
  if (isAbsent(markerPath(database))) return { type: 'current' };
  return { type: 'unknown', reason: `a node with --keep FILE has left ${markerPath(database)}` };
}

/**
 * Whether a node maintains the directory, and so should have recorded its role. None is recorded before the
 * first copy, which ends with the file `marker`, or by nodes that share the directory, which do not create
 * `NODE_LOCK`.
 */
function needsRole(state_path: string): boolean {
  if (!isAbsent(markerPath(rolePath(state_path)))) return true;
  return [NODE_LOCK, DIRECTORY_MARKER].every((name) => !isAbsent(join(state_path, name)));
}

/** False if that cannot be determined. */
function isAbsent(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}
