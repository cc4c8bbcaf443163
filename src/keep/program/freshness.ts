import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { IgnoreRules } from '../files/ignore.js';
import { toBytePath } from '../files/paths.js';
import { NODE_LOCK, possibleStatePaths } from '../files/state-directory.js';
import { isPlaceholder } from '../legacy/placeholder.js';
import { resolveLinks } from '../sqlite/paths.js';
import { isLocked, markerPath, readMarker, rolePath, type Marker } from './marker.js';

/**
 * Whether a working file has the cluster's current data. `last-known`: it had them when its node was stopped.
 * `unknown`: it is in a replicated directory whose role cannot be determined.
 */
export type Freshness =
  | { readonly type: 'current' | 'last-known' | 'replica' }
  | { readonly type: 'stale' | 'unknown'; readonly reason: string };

/** A primary releases the lock while it restarts the program, and may miss a few confirmations. */
const SETTLE_MS = 2_000;
const RETRY_MS = 50;

/** Checks the working file at `path` before it is exported. A database that no node has used is current. */
export async function freshnessOf(path: string, settle_ms = SETTLE_MS): Promise<Freshness> {
  const database = resolveLinks(path);
  const end_ms = performance.now() + settle_ms;
  for (;;) {
    const freshness = freshnessNow(database);
    if (freshness.type !== 'stale' || performance.now() >= end_ms) return freshness;
    await pause(RETRY_MS);
  }
}

function stale(reason: string): Freshness {
  return { type: 'stale', reason };
}

function freshnessNow(database: string): Freshness {
  const marker = readMarker(database);
  if (marker?.state === 'replica' || isPlaceholder(database)) return { type: 'replica' };
  if (marker !== undefined) return freshnessOfMarker(marker);
  // The marker of 0.3.0 has no state, and only that of the first database is locked.
  const is_used = (statSync(markerPath(database), { throwIfNoEntry: false })?.size ?? 0) > 0;
  if (!is_used) return freshnessInDirectory(database);
  return { type: isLocked(markerPath(database)) ? 'current' : 'last-known' };
}

function freshnessOfMarker(marker: Marker): Freshness {
  if (marker.state === 'replica') return stale('this machine is a replica');
  if (marker.is_only_copy && marker.state !== 'superseded') return { type: 'current' };
  switch (marker.state) {
    case 'running':
      return isLocked(marker.lock)
        ? { type: 'current' }
        : stale('the program is not running on this machine');
    case 'unconfirmed':
      return stale('this node has lost contact with the majority');
    case 'superseded':
      return stale('this node is no longer the primary');
    case 'stopped':
      return { type: 'last-known' };
  }
}

/** Uses the marker of the replicated directory that contains a database, unless the database is ignored. */
function freshnessInDirectory(database: string): Freshness {
  for (let top = dirname(database); top !== dirname(top); top = dirname(top)) {
    const state_path = possibleStatePaths(top).find((path) => existsSync(`${path}/`));
    if (state_path === undefined) continue;
    const marker = readMarker(rolePath(state_path));
    if (marker?.excluded === undefined) {
      if (isAbsent(markerPath(rolePath(state_path)))) continue;
      return { type: 'unknown', reason: `the role of its node in ${state_path} is unreadable` };
    }
    const rules = new IgnoreRules(...marker.excluded);
    const names = toBytePath(relative(top, database)).split('/');
    if (names.some((_, i) => rules.matches(names.slice(0, i + 1).join('/'), () => i < names.length - 1)))
      continue;
    // The marker outlives its node, and the directory may have been restored or used otherwise since.
    if (!isLocked(join(state_path, NODE_LOCK)))
      return { type: 'unknown', reason: `the node that wrote ${state_path} is not running` };
    return freshnessOfMarker({ ...marker, lock: join(state_path, marker.lock) });
  }
  return { type: 'current' };
}

function isAbsent(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false }) === undefined;
  } catch {
    return false;
  }
}
