/**
 * The role marker, a small file beside the program's data in which a node records whether it is the primary,
 * and the file locks that show whether its writer still runs. `paxosd copy` uses both to refuse stale data
 * (`freshness.ts`). If an update fails, the marker is emptied, so that it does not continue to claim the
 * former role.
 *
 * The directory marker in `fs/directory-marker.ts` is a different file. It records when the files were
 * watched.
 */
import { closeSync, constants, mkdirSync, openSync, readFileSync } from 'node:fs';
import { rename, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../../../common/file-io.js';
import { tryLock, tryLockRange } from '../../../journal/native-lock.js';
import { openToUse } from '../../sqlite/database-file.js';
import { markerPath } from '../../common/reserved-names.js';

/**
 * `running`: the node is the primary, or was when it crashed. `unconfirmed`: the primary cannot reach a
 * majority. `stopped`: the node shut down without a switchover. `superseded`: the epoch has ended.
 * `replica`: the file is a copy that the node maintains, and may be inconsistent between two updates.
 */
export type EpochState = 'running' | 'unconfirmed' | 'stopped' | 'superseded' | 'replica';

/** The contents of a role marker: which node last used the files, and in which role. */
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
  /** Whether the node ran with `--keep-adopt`. */
  readonly is_adopting?: boolean;
  /** The name of the node's lock file in the state directory. */
  readonly lock: string;
  /**
   * The arguments of the `IgnoreRules` for the files that it does not cover.
   */
  readonly excluded?: readonly [patterns: readonly string[], private_paths: readonly string[]];
}

/** Any user who can open the database can run `paxosd copy`, which reads the marker. */
export const MARKER_MODE = 0o644;

/** The role marker is that of this path in the state directory. */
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

/** If the replacement fails, the old state must not remain, because `paxosd copy` would take `running` for proof. */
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

export function isLocked(path: string): boolean {
  const fd = openToUse(path, constants.O_RDONLY);
  if (fd === undefined) return false;
  try {
    return !tryLockRange(fd, { offset: 0, length: 0 }, 'shared');
  } finally {
    closeSync(fd);
  }
}
