import {
  closeSync,
  constants,
  existsSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readFileSync,
  statSync,
  writeSync,
} from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { tryLock, tryLockRange } from '../../journal/native-lock.js';
import { isPlaceholder } from '../legacy/placeholder.js';
import { openToUse } from '../sqlite/database-file.js';
import { resolveLinks } from '../sqlite/paths.js';
import type { DatabaseFiles } from '../sqlite/committed-state.js';

/**
 * `running`: the node is the primary, or was when it crashed. `unconfirmed`: the primary cannot reach a
 * majority. `stopped`: the node shut down without a switchover. `superseded`: the epoch has ended.
 * `replica`: the file is a copy that the node maintains, and may be inconsistent between two updates.
 */
export type EpochState = 'running' | 'unconfirmed' | 'stopped' | 'superseded' | 'replica';

/** The contents of `DATABASE.held`: which node last used the database, and in which role. */
export interface Marker {
  /** The name of the node's journal, which is unique to one data directory of one cluster. */
  readonly journal: string;
  readonly epoch: number;
  /** The number of entries that the node knew to be chosen. */
  readonly entry: number;
  readonly state: EpochState;
  /**
   * Whether no other path can have a newer working file: there is one voter, or all nodes share this path.
   */
  readonly is_only_copy: boolean;
  /** The node's lock file, which is the marker of the first database. */
  readonly lock: string;
  readonly file?: StoppedFile | undefined;
}

/** After a shutdown: the stamps of a database and its WAL, and their copies in the store. */
interface StoppedFile {
  readonly stamp: string;
  readonly wal_stamp?: string;
  readonly stored?: DatabaseFiles;
  /** Release 0.4.0 has this instead of `wal_stamp` and `stored`: whether the log has every commit. */
  readonly is_logged?: boolean;
}

/** Any user who can read the database can run `paxosd copy`, which reads the marker. */
export const MARKER_MODE = 0o644;

export function markerPath(database: string): string {
  return `${database}.held`;
}

/** On a frozen volume `mkdir` blocks even if the directory exists. */
export function ensureDirectory(path: string, mode = 0o777): void {
  if (!existsSync(`${path}/`)) mkdirSync(path, { recursive: true, mode });
}

/** On a frozen volume `O_CREAT` blocks even if the file exists. */
function openOrCreate(path: string): number {
  return openSync(path, constants.O_RDWR | (existsSync(path) ? 0 : constants.O_CREAT), MARKER_MODE);
}

/** Returns a descriptor with the lock on a file, or undefined while another process holds it. */
export function openLocked(path: string): number | undefined {
  const fd = openOrCreate(path);
  if (tryLock(fd)) return fd;
  closeSync(fd);
  return undefined;
}

/** Returns undefined if the marker is missing, torn, or in the format of 0.3.0, which proves nothing. */
export function readMarker(database: string): Marker | undefined {
  try {
    const [line = ''] = readFileSync(markerPath(database), 'utf8').split('\n');
    const marker = JSON.parse(line) as Partial<Marker> | null;
    return typeof marker?.journal === 'string' ? (marker as Marker) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Updates a marker in place, because the start lock belongs to its inode. A lost update only makes a later
 * check more cautious.
 */
export function writeMarker(database: string, marker: Marker): void {
  let fd: number | undefined;
  try {
    fd = openOrCreate(markerPath(database));
    ftruncateSync(fd, writeSync(fd, `${JSON.stringify(marker)}\n`, 0));
  } catch {
    // The volume is full or has failed, which `VolumeMonitor` reports.
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/** A lock that shows whether other processes hold it too. */
export class SharedLock {
  readonly #fd: number;

  constructor(readonly path: string) {
    this.#fd = openOrCreate(path);
  }

  /** Takes the lock if necessary. */
  isOnlyHolder(): boolean {
    const is_only = tryLock(this.#fd);
    tryLockRange(this.#fd, { offset: 0, length: 0 }, 'shared');
    return is_only;
  }

  close(): void {
    closeSync(this.#fd);
  }
}

/**
 * Whether a working file has the cluster's current data. `last-known`: it had them when its node was stopped.
 */
export type Freshness =
  | { readonly type: 'current' | 'last-known' | 'replica' }
  | { readonly type: 'stale'; readonly reason: string };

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

function freshnessNow(database: string): Freshness {
  const stale = (reason: string): Freshness => ({ type: 'stale', reason });
  const marker = readMarker(database);
  if (marker?.state === 'replica' || isPlaceholder(database)) return { type: 'replica' };
  if (marker === undefined) {
    // The marker of 0.3.0 has no state, and only that of the first database is locked.
    const is_used = (statSync(markerPath(database), { throwIfNoEntry: false })?.size ?? 0) > 0;
    return { type: !is_used || isLocked(markerPath(database)) ? 'current' : 'last-known' };
  }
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

/**
 * Whether another node replicates `database`: it holds the lock, or has updated the marker since `since_ms`.
 * The marker alone proves nothing, because it outlives its node. `own` are the databases of this node.
 */
export function isUsedByOtherNode(database: string, since_ms: number, own: readonly string[]): boolean {
  try {
    const updated_ms = Math.floor(statSync(markerPath(database)).mtimeMs);
    if (updated_ms >= since_ms && updated_ms <= Date.now()) return true;
    const lock = readMarker(database)?.lock ?? markerPath(database);
    return !own.some((path) => markerPath(path) === lock) && isLocked(lock);
  } catch {
    return false;
  }
}

function isLocked(path: string): boolean {
  const fd = openToUse(path, constants.O_RDONLY);
  if (fd === undefined) return false;
  try {
    return !tryLockRange(fd, { offset: 0, length: 0 }, 'shared');
  } finally {
    closeSync(fd);
  }
}
