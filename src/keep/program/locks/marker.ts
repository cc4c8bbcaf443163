/**
 * The role marker, a small file beside the program's data in which a node records whether it is the primary,
 * and the file locks that show whether its writer still runs. `paxosd copy` uses both to refuse stale data
 * (`freshness.ts`). If an update fails, the marker is emptied, so that it does not continue to claim the
 * former role.
 *
 * The directory marker in `fs/directory-marker.ts` is a different file. It records when the files were
 * watched.
 */
import { closeSync, constants, ftruncateSync, mkdirSync, openSync, readFileSync, statSync } from 'node:fs';
import { rename, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists, writeFullySync } from '../../../common/file-io.js';
import { tryLock, tryLockRange } from '../../../journal/native-lock.js';
import { openToUse } from '../../sqlite/database-file.js';
import type { DatabaseFiles } from '../../sqlite/committed-state.js';
import { markerPath } from '../../common/reserved-names.js';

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
   * Whether no other path can have a newer working file than the primary's: this node is the only voter, or
   * all nodes share this path.
   */
  readonly is_only_copy: boolean;
  /** In the marker of a directory: whether the node ran with `--keep-adopt`. */
  readonly is_adopting?: boolean;
  /**
   * The node's lock file: the marker of the first database, or a name in the state directory of `--keep DIR`.
   */
  readonly lock: string;
  readonly file?: StoppedFile | undefined;
  /**
   * In the marker of a directory: the arguments of the `IgnoreRules` for the files that it does not cover.
   */
  readonly excluded?: readonly [patterns: readonly string[], private_paths: readonly string[]];
}

/** After a shutdown: the stamps of a database and its WAL, and their copies in the store. */
interface StoppedFile {
  readonly stamp: string;
  readonly wal_stamp?: string;
  readonly stored?: DatabaseFiles;
  /** Present instead of `wal_stamp` and `stored` in a legacy marker (`legacy/markers.ts`). */
  readonly is_logged?: boolean;
}

/** Any user who can open the database can run `paxosd copy`, which reads the marker. */
export const MARKER_MODE = 0o644;

/** All databases of `--keep DIR` share the marker of this path in its state directory. */
export function rolePath(state_path: string): string {
  return join(state_path, 'role');
}

/** On a frozen volume `mkdir` blocks even if the directory exists. */
export function ensureDirectory(path: string, mode = 0o777): void {
  if (!pathExists(`${path}/`)) mkdirSync(path, { recursive: true, mode });
}

/** On a frozen volume `O_CREAT` blocks even if the file exists. */
export function openOrCreate(path: string): number {
  return openSync(path, constants.O_RDWR | (pathExists(path) ? 0 : constants.O_CREAT), MARKER_MODE);
}

/** Returns a descriptor with the lock on a file, or undefined while another process holds it. */
export function openLocked(path: string): number | undefined {
  const fd = openOrCreate(path);
  if (tryLock(fd)) return fd;
  closeSync(fd);
  return undefined;
}

/**
 * Returns undefined if the marker is missing, unreadable, torn or without a state. Such a marker proves
 * nothing.
 */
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
 * Updates a marker in place, because the start lock belongs to its inode. If that fails, the old state must
 * not remain: `paxosd copy` would take `running` for proof of current data. Emptying the file needs no space.
 */
export function writeMarker(database: string, marker: Marker): void {
  const line = Buffer.from(`${JSON.stringify(marker)}\n`);
  const fd = openOrCreate(markerPath(database));
  try {
    writeFullySync(fd, line, 0);
    ftruncateSync(fd, line.length);
  } catch (error) {
    ftruncateSync(fd, 0);
    throw error;
  } finally {
    closeSync(fd);
  }
}

/** Replaces a marker that is not a lock file. A failure empties it, as in `writeMarker`. */
export async function replaceMarker(path: string, marker: Marker): Promise<void> {
  const draft = `${markerPath(path)}.new`;
  try {
    await writeFile(draft, `${JSON.stringify(marker)}\n`, { mode: MARKER_MODE });
    await rename(draft, markerPath(path));
  } catch (error) {
    await truncate(markerPath(path));
    throw error;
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

export function isLocked(path: string): boolean {
  const fd = openToUse(path, constants.O_RDONLY);
  if (fd === undefined) return false;
  try {
    return !tryLockRange(fd, { offset: 0, length: 0 }, 'shared');
  } finally {
    closeSync(fd);
  }
}
