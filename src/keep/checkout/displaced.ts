/**
 * Retains the files that the checkout must remove from a replica's directory but cannot prove redundant (D8).
 * destination.ts chooses between three places in the node's state directory:
 *
 * - `discarded` is only a precaution. Each `Displaced` replaces the previous one when it first needs one, and
 *   reclaim-space.ts may delete from it earlier.
 * - `unreplicated/N` is deleted only by the user.
 * - So is `before-N`, whose files are *set aside*. A warning names the place.
 *
 * `wasWatched` and `isAfterLastCut` supply the facts that follow from a file's ctime and the directory marker,
 * as it was when this checkout began. Its periods count only under the same ignore patterns, because a file
 * that was ignored at the time was never replicated.
 *
 * Invariants:
 *
 * - Without a marker, no file counts as watched.
 * - A move never overwrites a file and never follows a symbolic link. If the name is taken in `discarded`,
 *   the file is set aside; if it is taken in `before-N`, another such directory is started.
 * - Nothing in `before-N` or `unreplicated` is ever deleted.
 */
import { mkdirSync, readdirSync, renameSync, rmdirSync, type BigIntStats } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { pathExists } from '../../common/file-io.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import { identityOf, list, lstat, raw, shown, toBytePath } from '../fs/paths.js';
import type { Tree } from '../fs/tree.js';
import {
  DISCARDED,
  expiredDiscardedName,
  isExpiredDiscardedName,
  isSetAsideName,
  setAsideName,
  UNREPLICATED,
} from '../common/reserved-names.js';
import type { Destination } from './destination.js';
import type { DirectoryMarker } from '../fs/directory-marker.js';

/**
 * Further directories are created inside the last one, so that the status lists few. None is ever deleted.
 */
export const MAX_SET_ASIDE_DIRECTORIES = 10;

/**
 * After `cp backup.db app.db`, the WAL belongs to the former database, and SQLite destroys the user's file
 * with it at the next open. A proven WAL is therefore never moved with it. But any other may be needed, and
 * neither file shows whether they belong together, so they are retained as they were.
 */
const OPEN_A_COPY =
  'Open only a copy of a SQLite database, because SQLite applies the -wal or -journal file beside it. ' +
  'Omit that file from the copy if you have replaced the database yourself';

/** See `Displaced.#countSetAside`. */
const MAX_REPEATED_SET_ASIDES = 10;

/** Leaves room for a suffix within the limit on names. */
const MAX_KEPT_NAME_BYTES = 200;

/** Returns the `before-N` directories. */
export function setAsideDirectories(state_path: string): string[] {
  const names = pathExists(state_path) ? readdirSync(state_path) : [];
  return names.filter((name) => isSetAsideName(name)).map((name) => join(state_path, name));
}

/** Returns the directories with files that a rollback has removed, as far as they exist. */
export function discardedDirectories(state_path: string): string[] {
  return [DISCARDED, UNREPLICATED].map((name) => join(state_path, name)).filter((path) => pathExists(path));
}

export class Displaced {
  readonly #state_path: string;
  readonly #tree: Tree;
  readonly #marker: DirectoryMarker | undefined;
  readonly #log: Log;
  /** The watched files whose ctime the checkout has changed, by adding or removing one of their names. */
  readonly #renamed = new Set<string>();
  #discarded: string | undefined;
  #unreplicated: string | undefined;
  #set_aside: string | undefined;
  /**
   * The marker may end in the future, but no program writes from now on. Timestamps have fractions of
   * milliseconds.
   */
  readonly #began_ms = Date.now() + 1;
  /** How often files were set aside since this node became a replica. */
  #set_aside_count = 0;
  /** Whether a promotion is waiting for this checkout. */
  is_promoting = false;

  /** `marker` is undefined unless it belongs to this cluster. */
  constructor(state_path: string, tree: Tree, marker: DirectoryMarker | undefined, log: Log) {
    this.#state_path = state_path;
    this.#tree = tree;
    this.#marker = marker;
    this.#log = log;
  }

  /** Whether a file or directory last changed while this node watched the directory. */
  wasWatched(stats: BigIntStats): boolean {
    const { ctimeMs } = stats;
    if (this.#renamed.has(identityOf(stats))) return true;
    return (
      ctimeMs <= this.#began_ms &&
      this.#marker?.ignore === this.#tree.ignore.key &&
      this.#marker.periods.some(([since_ms, until_ms]) => ctimeMs >= since_ms && ctimeMs <= until_ms)
    );
  }

  /** Whether a file has changed since this checkout began, when no program was running here. */
  hasChangedSinceStart({ ctimeMs }: BigIntStats): boolean {
    return ctimeMs > this.#began_ms;
  }

  /** Whether the last change to a file or directory may never have reached the log. */
  isAfterLastCut({ ctimeMs }: BigIntStats): boolean {
    return ctimeMs >= (this.#marker?.settled_ms ?? 0);
  }

  /**
   * Call before files are set aside in a new place, with the number of such places that exist. A process that
   * keeps writing on a replica would fill the disk with copies, so after several this throws, and the
   * checkout waits. A promotion is never refused.
   */
  #countSetAside(origin: string, present: number): void {
    this.#set_aside_count = Math.min(this.#set_aside_count, present);
    if (this.#set_aside_count >= MAX_REPEATED_SET_ASIDES && !this.is_promoting) {
      const text =
        `cannot update ${shown(origin)}: ` +
        `another process has changed files on this replica ${this.#set_aside_count} times. ` +
        'Stop that process, review the before-N copies, and move them elsewhere';
      throw new KeepError('in-use', text);
    }
    this.#set_aside_count++;
  }

  /**
   * Call before a name of a file changes. That advances its ctime, but must not change the result of
   * `wasWatched`.
   */
  noteRenamed(stats: BigIntStats): void {
    if (this.wasWatched(stats)) this.#renamed.add(identityOf(stats));
  }

  /** `origin` is the file's absolute path in the replicated directory, and `relative` its path below it. */
  move(
    path: string,
    stats: BigIntStats,
    origin: string,
    relative: string,
    to: Exclude<Destination, 'delete'>,
  ): void {
    if (to !== 'set-aside') {
      this.noteRenamed(stats);
      const is_moved = moveInto(this.#directoryFor(to), relative, path);
      if (is_moved) return;
    }
    this.#setAside(path, origin, relative);
  }

  /** Sets files aside in the same directory, because they are of use only together. */
  setAsideTogether(files: readonly { readonly path: string; readonly relative: string }[]): void {
    const current = this.#set_aside;
    const isTaken = (relative: string): boolean =>
      current !== undefined && !isFree(toBytePath(current), relative);
    if (files.some(({ relative }) => isTaken(relative))) this.#set_aside = undefined;
    for (const { path, relative } of files) this.#setAside(path, this.#tree.path + relative, relative);
  }

  /** Moves an entry as a whole, to a short path, because its contents cannot be moved one by one. */
  moveWhole(path: string, origin: string): void {
    const name = basename(origin).slice(0, MAX_KEPT_NAME_BYTES);
    this.#setAside(path, origin, `/${name}.${basename(path)}`);
  }

  #setAside(path: string, origin: string, relative: string): void {
    if (this.#set_aside !== undefined && pathExists(this.#set_aside)) {
      const is_moved = moveInto(this.#set_aside, relative, path);
      if (is_moved) return;
    }
    this.#set_aside = this.#newSetAside(origin);
    moveInto(this.#set_aside, relative, path);
    const text =
      `moving files that differ from the cluster's to ${this.#set_aside}, starting with ${shown(origin)}. ` +
      "They may be outdated, so do not overwrite the primary's files with them. " +
      `Compare them, and add only the data that is missing. ${OPEN_A_COPY}`;
    this.#log('warn', 'keep-aside', text);
  }

  #directoryFor(destination: 'discarded' | 'unreplicated'): string {
    if (destination === 'discarded') {
      this.#discarded ??= this.#newDiscarded();
      return this.#discarded;
    }
    this.#unreplicated ??= this.#newUnreplicated();
    return this.#unreplicated;
  }

  #newUnreplicated(): string {
    let number = 1;
    const pathOf = (): string => join(this.#state_path, UNREPLICATED, String(number));
    while (pathExists(pathOf())) number++;
    const text =
      'moving new files that may never have been replicated, ' +
      `such as unacknowledged uploads, to ${pathOf()}. Delete them if they are not needed`;
    this.#log('info', 'keep-aside', text);
    return pathOf();
  }

  #newDiscarded(): string {
    const path = join(this.#state_path, DISCARDED);
    const previous = lstat(toBytePath(path));
    if (previous !== undefined) renameSync(path, join(this.#state_path, expiredDiscardedName(previous.ino)));
    // A removal that fails is repeated by the next call.
    for (const name of readdirSync(this.#state_path).filter(isExpiredDiscardedName)) {
      void rm(join(this.#state_path, name), { recursive: true, force: true }).catch(() => undefined);
    }
    const text = `moving outdated files, which may have unacknowledged writes, to ${path}. The next such files replace them`;
    this.#log('info', 'keep-aside', text);
    return path;
  }

  #newSetAside(origin: string): string {
    const present = setAsideDirectories(this.#state_path);
    this.#countSetAside(origin, present.length);
    const last = join(this.#state_path, setAsideName(MAX_SET_ASIDE_DIRECTORIES));
    const parent = present.length < MAX_SET_ASIDE_DIRECTORIES ? this.#state_path : last;
    for (let i = 1; ; i++) {
      const path = join(parent, setAsideName(i));
      if (!pathExists(path)) return path;
    }
  }
}

/** Whether a path below the byte path `top` is unused. No parent may be a link, which could lead anywhere. */
function isFree(top: string, relative: string): boolean {
  for (let parent = dirname(top + relative); parent.length > top.length; parent = dirname(parent)) {
    if (lstat(parent)?.isDirectory() === false) return false;
  }
  return lstat(top + relative) === undefined;
}

/** Returns false if the name is taken. */
function moveInto(directory: string, relative: string, path: string): boolean {
  const top = toBytePath(directory);
  const to = top + relative;
  if (!isFree(top, relative)) return false;
  mkdirSync(raw(dirname(to)), { recursive: true, mode: 0o700 });
  try {
    renameSync(raw(path), raw(to));
  } catch (error) {
    removeEmpty(dirname(to), top);
    throw error;
  }
  return true;
}

/**
 * Removes the directories that a failed move has created, because the status would list an empty `before-N`.
 */
function removeEmpty(from: string, top: string): void {
  for (let path = from; path.length >= top.length && list(path).length === 0; path = dirname(path)) {
    rmdirSync(raw(path));
  }
}
