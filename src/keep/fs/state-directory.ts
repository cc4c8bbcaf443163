/**
 * The records that a node stores about its replicated directory `DIR`, in `DIR.paxosd` or `DIR/.paxosd`.
 *
 * After a restart or a demotion, the checkout rolls the directory back to the store (D8). It should not have
 * to compare every file, and it must not destroy a file that the user has put there. Two records make that
 * possible:
 *
 * - `known` lists the files that were equal to replicated contents, each with its stamp (size, mtime and
 *   ctime). A file whose stamp and replicated version are unchanged is reused without a comparison.
 * - `marker` lists the periods in which the node maintained the directory. It covers the files whose ctime is
 *   in one.
 *
 * For example, a primary crashes at 10:00, and the user copies a file into its directory at 10:05. At the
 * restart, the program's last, unacknowledged write is covered, so it is discarded. The user's file is not,
 * so it is set aside permanently (checkout/displaced.ts).
 *
 * While the directory changes, the marker's last period ends slightly in the future (`touch`). After an
 * orderly stop it ends at that time (`end`). While the directory may have the only copy of a file, the marker
 * has no periods (`suspend`). A paused program writes nothing, so a change during a pause is the user's. The
 * last period then ends at the pause, until that change is replicated (`noteChange`).
 *
 * Invariants:
 *
 * - A missing record is safe: more files are compared or set aside. A record that claims too much is not, so
 *   a marker that must shrink is deleted if it cannot be written.
 * - Each record is flushed under a temporary name and then renamed, so a crash leaves the old or the new one.
 * - A file is flushed before `known` lists it, and `known` is deleted durably before the program starts.
 *   After a power failure, a stamp could otherwise be on disk without its contents, or contents without their
 *   stamp.
 */
import {
  accessSync,
  constants,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { hasCode, isDiskError } from '../../common/errors.js';
import { pathExists } from '../../common/file-io.js';
import { linesOf, piecesOf } from '../common/lines.js';
import { isMountPoint } from '../sqlite/paths.js';
import { flushFile, flushFiles, flushFileSync } from '../store/flush.js';
import { isGone, raw, unlessGone } from './paths.js';
import type { LocalFile, Tree } from './tree.js';
import { INNER_STATE, outerStatePath } from '../common/reserved-names.js';

/** The file in the state directory that a node locks while it runs. */
export const NODE_LOCK = 'node.lock';
/**
 * See `sharing-lock.ts`. `NODE_LOCK` cannot serve for this, because its existence shows `freshnessOf`
 * that a replica may have used the files.
 */
export const SHARING_LOCK = 'sharing.lock';
/** The file that the nodes of `--keep FILE` lock instead. */
export const USERS_LOCK = 'users.lock';

export function possibleStatePaths(directory: string): [inner: string, outer: string] {
  return [join(directory, INNER_STATE), outerStatePath(directory)];
}

/**
 * Returns the directory for a node's files that must be on the same file system as `directory`. It is next to
 * it if possible, because some programs require an empty directory or publish everything in it.
 */
export function statePathOf(directory: string): string {
  const [inner, outer] = possibleStatePaths(directory);
  try {
    if (hasInnerState(inner) || isMountPoint(directory)) return inner;
    if (statSync(dirname(directory)).dev !== statSync(directory).dev) return inner;
    if (!pathExists(outer)) accessSync(dirname(directory), constants.W_OK);
    return outer;
  } catch (error) {
    // A transient error must not select another directory than the one that has the locks and the markers.
    if (isGone(error) || ['EACCES', 'EPERM', 'EROFS'].some((code) => hasCode(error, code))) return inner;
    throw error;
  }
}

/**
 * The replicated mode of the directory may deny access. The checkout repairs that from the outer state
 * directory.
 */
function hasInnerState(inner: string): boolean {
  try {
    return pathExists(inner);
  } catch (error) {
    if (hasCode(error, 'EACCES')) return false;
    throw error;
  }
}

/** Which node last maintained the directory, and when. */
export interface DirectoryMarker {
  /** The name of the node's journal, and the number of entries that it knew to be chosen. */
  readonly journal: string;
  readonly entry: number;
  /**
   * See `Tree.identity`. The periods do not apply to another directory that has taken the place of this one.
   */
  readonly top: string;
  /** The ignore patterns at the time. Under others, the periods would cover files that were never watched. */
  readonly ignore: string;
  /** The periods in which the node watched the directory, in Unix time. */
  readonly periods: readonly (readonly [since_ms: number, until_ms: number])[];
  /** Every change before this time has been replicated or undone. Absent up to release 0.6.0. */
  readonly settled_ms?: number;
  /** Whether the user has changed a file after the last period, which therefore must not be extended. */
  readonly is_limited?: true;
  /** If this is absent, the directory may have writes that the store lacks. See legacy/missed-writes.ts. */
  readonly version?: 2;
}

/**
 * Returns undefined if the marker is missing, torn or unreadable. No file is then reused without a
 * comparison, or discarded.
 */
export function readDirectoryMarker(state_path: string): DirectoryMarker | undefined {
  try {
    const marker = JSON.parse(
      readFileSync(join(state_path, 'marker'), 'utf8'),
    ) as Partial<DirectoryMarker> | null;
    return typeof marker?.journal === 'string' && Array.isArray(marker.periods)
      ? (marker as DirectoryMarker)
      : undefined;
  } catch {
    return undefined;
  }
}

/** `draft` is a name that no other process writes to. Returns false if the previous marker remains. */
function writeDirectoryMarker(state_path: string, marker: DirectoryMarker, draft: string): boolean {
  try {
    writeFileSync(join(state_path, draft), JSON.stringify(marker), { mode: 0o600 });
    // Otherwise a power failure can leave an empty marker, and every changed file would be set aside.
    flushFileSync(join(state_path, draft));
    renameSync(join(state_path, draft), join(state_path, 'marker'));
    return true;
  } catch {
    // The files that an outdated marker does not cover are set aside instead of discarded.
    return false;
  }
}

/** Deletes a marker that covers too much and cannot be replaced. This needs no free space. */
function removeDirectoryMarker(state_path: string): void {
  rmSync(join(state_path, 'marker'), { force: true });
  unlessGone(() => flushFileSync(state_path));
}

/** Extends the last period to the present. */
export function extendDirectoryMarker(state_path: string): void {
  const marker = readDirectoryMarker(state_path);
  const last = marker?.periods.at(-1);
  if (marker === undefined || marker.is_limited || last === undefined || last[1] >= Date.now()) return;
  const periods = marker.periods.with(-1, [last[0], Date.now()]);
  writeDirectoryMarker(state_path, { ...marker, periods }, 'marker.extended');
}

/** Ends all periods by `end_ms`, because a crashed run has recorded them ahead of time. */
export function limitDirectoryMarker(state_path: string, end_ms: number): void {
  const marker = readDirectoryMarker(state_path);
  if (marker === undefined || marker.periods.every(([, until_ms]) => until_ms <= end_ms)) return;
  const periods = marker.periods.map(
    ([since_ms, until_ms]) => [since_ms, Math.min(until_ms, end_ms)] as const,
  );
  const is_written = writeDirectoryMarker(state_path, { ...marker, periods }, 'marker.extended');
  // A power failure must not bring the wider marker back.
  if (is_written) flushFileSync(state_path);
  else removeDirectoryMarker(state_path);
}

/** Activity is recorded this far ahead, so that the marker need not be written for each change. */
const LEASE_MS = 2_000;
/** File timestamps lag behind the clock by up to one tick. */
export const TICK_MS = 20;
const MAX_PERIODS = 8;

/**
 * Records in the marker that changes to the directory come from the checkout or from the primary's program.
 */
export class MarkerWriter {
  readonly #state_path: string;
  readonly #tree: Tree;
  #ignore: string;
  #earlier: DirectoryMarker['periods'];
  #since_ms = Date.now() - TICK_MS;
  #until_ms = 0;
  #settled_ms: number;
  #is_suspended = false;
  /** Since when the program is paused. */
  #paused_ms: number | undefined;
  /**
   * Present from a change during a pause until it is replicated: the start of that pause, and the latest such
   * change.
   */
  #limit: { readonly end_ms: number; readonly changed_ms: number } | undefined;
  owner: Pick<DirectoryMarker, 'journal' | 'entry'>;

  constructor(
    state_path: string,
    tree: Tree,
    owner: MarkerWriter['owner'],
    earlier: DirectoryMarker | undefined,
  ) {
    this.#state_path = state_path;
    this.#tree = tree;
    this.#ignore = earlier?.ignore ?? tree.ignore.key;
    this.owner = owner;
    this.#settled_ms = earlier?.settled_ms ?? 0;
    this.#earlier = earlier?.periods.slice(1 - MAX_PERIODS) ?? [];
  }

  /** Every file in the directory is replicated, however old it is. */
  coverAll(): void {
    if (this.#since_ms === 0 && this.#ignore === this.#tree.ignore.key) return;
    this.#ignore = this.#tree.ignore.key;
    this.#earlier = [];
    this.#since_ms = 0;
    this.#until_ms = 0;
    this.touch();
  }

  /** While it is suspended the marker covers no file, so a rollback sets files aside and discards none. */
  suspend(is_suspended: boolean): void {
    if (is_suspended === this.#is_suspended) return;
    this.#is_suspended = is_suspended;
    this.#until_ms = Date.now() + LEASE_MS;
    if (is_suspended) this.#shrink();
    else this.#write();
  }

  /** Writes a marker that covers less. The previous one must not remain, or return after a power failure. */
  #shrink(): void {
    const is_written = this.#write();
    if (is_written) flushFileSync(this.#state_path);
    else removeDirectoryMarker(this.#state_path);
  }

  /** Slow disks pause the program often, so this writes nothing until a file changes. */
  notePause(is_paused: boolean): void {
    this.#paused_ms = is_paused ? (this.#paused_ms ?? Date.now()) : undefined;
  }

  /** A file or a name has changed on the primary. */
  noteChange(): void {
    if (this.#paused_ms === undefined) return;
    const was_limited = this.#limit !== undefined;
    this.#limit = { end_ms: this.#limit?.end_ms ?? this.#paused_ms, changed_ms: Date.now() };
    if (!was_limited) this.#shrink();
  }

  /** Every change before `time_ms` has been replicated or undone. */
  noteSettled(time_ms: number): void {
    this.#settled_ms = time_ms - TICK_MS;
    if (this.#limit === undefined || time_ms <= this.#limit.changed_ms) return;
    this.#limit = undefined;
    this.#until_ms = 0;
    this.touch();
  }

  /** The directory is changing now. */
  touch(lease_ms = LEASE_MS): void {
    if (Date.now() + lease_ms / 2 < this.#until_ms) return;
    this.#until_ms = Date.now() + lease_ms;
    this.#write();
  }

  #write(): boolean {
    const until_ms = Math.min(this.#until_ms, this.#limit?.end_ms ?? Infinity);
    const marker: DirectoryMarker = {
      ...this.owner,
      top: this.#tree.identity,
      ignore: this.#ignore,
      periods: this.#is_suspended ? [] : [...this.#earlier, [this.#since_ms, until_ms]],
      settled_ms: this.#settled_ms,
      ...(this.#limit && { is_limited: true }),
      version: 2,
    };
    return writeDirectoryMarker(this.#state_path, marker, 'marker.new');
  }

  /** Ends the period now, once the program has exited. Any later change is the user's. */
  end(): void {
    this.#until_ms = 0;
    this.touch(0);
  }
}

/**
 * The files that were equal to replicated contents. Maps an identity to the stamp and `LocalFile.content`.
 */
export type KnownFiles = Map<string, string>;

export function addKnownFiles(known: KnownFiles, tree: Tree, isProven: (file: LocalFile) => boolean): void {
  for (const file of tree.files) {
    if (file.content !== undefined && isProven(file)) {
      known.set(file.identity, `${file.stamp} ${file.content}`);
    }
  }
}

/** Adds the saved files that are not in `known`. */
export function loadKnownFiles(known: KnownFiles, state_path: string): void {
  try {
    for (const line of linesOf(join(state_path, 'known'))) {
      const space = line.indexOf(' ');
      if (!known.has(line.slice(0, space))) known.set(line.slice(0, space), line.slice(space + 1));
    }
  } catch (error) {
    // The remaining files are compared, and the next save replaces the unreadable list.
    if (!isDiskError(error)) throw error;
  }
}

/**
 * Deletes the saved files durably, before the program starts. A write can reach the disk without its
 * timestamps, as with `fdatasync`, so after a power failure no stamp would prove that the program has left a
 * file unchanged.
 */
export function revokeKnownFiles(state_path: string): void {
  for (const name of ['known.new', 'known']) rmSync(join(state_path, name), { force: true });
  flushFileSync(state_path);
}

/** Empties a state directory of what another cluster, or a later state of this one, has recorded. */
export function resetState(state_path: string): void {
  mkdirSync(state_path, { recursive: true, mode: 0o700 });
  for (const name of ['known', 'marker']) rmSync(join(state_path, name), { force: true });
}

/**
 * Saves the known files, so that a restart compares only the others. Those changed after `flushed_ms` are
 * flushed first, because after a power failure a file can have its stamp without its contents.
 * `isRevoked`: whether a promotion has overtaken this call.
 */
export async function saveKnownFiles(
  state_path: string,
  tree: Tree,
  isProven: (file: LocalFile) => boolean,
  flushed_ms: number,
  isRevoked: () => boolean,
): Promise<void> {
  const unflushed: LocalFile[] = [];
  function* lines(): Generator<string> {
    for (const file of tree.files) {
      if (file.content === undefined || !isProven(file)) continue;
      const ctime_ms = Number(file.stamp.slice(file.stamp.lastIndexOf('/') + 1)) / 1e6;
      if (file.type === 'file' && ctime_ms >= flushed_ms) unflushed.push(file);
      yield `${file.identity} ${file.stamp} ${file.content}`;
    }
  }
  const draft = join(state_path, 'known.new');
  await rm(draft, { force: true });
  await writeFile(draft, piecesOf(lines()), { flag: 'wx', mode: 0o600 });
  // Opening every file would overflow the inotify queue.
  await flushFiles(state_path, unflushed, (file) => raw(tree.pathOf(file) ?? ''), true);
  await flushFile(draft);
  if (!isRevoked()) renameSync(draft, join(state_path, 'known'));
}
