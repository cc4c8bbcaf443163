/**
 * Updates the primary's tree from the names that have changed, and collects those changes for the log.
 *
 * An inotify event may be outdated when it is read, and events can be lost. The scanner therefore does not
 * replay them. An event only marks a name, and the scanner looks up the file that has this name now. It
 * recognizes files by their identity (inode number and birth time), so a rename or a hard link sends no
 * contents (D3).
 *
 * For example, `mv a b` marks both names. `a` is gone, so its file loses that name and enters `unlinked`. `b`
 * has a known identity, so the same file gains that name. The commit logs two names, and retains the file
 * because it is still reachable. The scanner compares no contents; it marks files in `Tree.dirty_files` for
 * the rest of the attempt.
 *
 * A directory passes through these states:
 *
 * - In `Tree.unlisted`: it is new, or must be read again. It is watched and listed, which marks all its
 *   names.
 * - In `Tree.dirty_names`: the marked names must be examined.
 * - In neither: its entries in the tree are current, up to the queued events.
 *
 * Invariants:
 *
 * - A directory is watched before it is listed, so each name is in the listing or causes an event.
 * - A mark is removed only after its name was examined, so a scan can fail or be abandoned at any point.
 * - A file that was only moved never counts as deleted. Names are examined through the directory's
 *   descriptor, and `awaitRenames` follows the loss of a name.
 * - `names`, `attributes` and `unlinked` accumulate over all attempts of a cut. Only its commit clears them.
 */
import { closeSync, constants, fstatSync, opendirSync, readlinkSync, type BigIntStats } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { hasCode } from '../../common/errors.js';
import { KeepError, OR_IGNORE } from '../common/errors.js';
import type { Work } from '../common/work.js';
import {
  DIRECTORY_BITS,
  MAX_MTIME_MS,
  PERMISSION_BITS,
  type Attributes,
  type FileType,
} from '../store/records.js';
import { isSharedMemory } from '../fs/ignore.js';
import { ownerIn } from '../fs/owners.js';
import {
  accessing,
  identityOf,
  isGone,
  isRealDirectory,
  isWithin,
  list,
  lstat,
  nameTooLong,
  openFile,
  PATH_MAX,
  raw,
  shown,
  stampOf,
  typeOf,
  unlessGone,
} from '../fs/paths.js';
import type { Link, LocalFile, Tree } from '../fs/tree.js';

export interface ScannerOptions {
  readonly tree: Tree;
  /** Returns the inode number for a new file, directory or link. */
  readonly newId: () => number;
  readonly onNewFile: (stats: BigIntStats) => void;
  readonly onKnownFile: (file: LocalFile, stats: BigIntStats) => void;
  readonly onOutsideLink: (path: string, target: string) => void;
}

/** Returns the local attributes. `OwnerRecorder` converts them for the log. */
export function attributesOf(type: FileType, stats: BigIntStats, target = ''): Attributes {
  const bits = type === 'directory' ? DIRECTORY_BITS : PERMISSION_BITS;
  const mode = type === 'symlink' ? PERMISSION_BITS : Number(stats.mode) & bits;
  const owner = ownerIn(stats);
  if (type !== 'file') return { type, mode, size: 0, mtime_ms: 0, target, owner };
  const mtime_ms = Math.min(Math.max(Number(stats.mtimeNs / 1_000n) / 1_000, 0), MAX_MTIME_MS);
  return { type, mode, size: Number(stats.size), mtime_ms, target, owner };
}

export class Scanner {
  readonly #options: ScannerOptions;
  /** The changes since the last commit: names by directory, attributes, and files that have lost a name. */
  readonly names = new Map<LocalFile, Set<string>>();
  readonly attributes = new Map<LocalFile, Attributes>();
  readonly unlinked = new Set<LocalFile>();
  /** The directories that need `awaitRenames`, even if the attempt that found this is interrupted. */
  readonly #directories_with_lost_names = new WeakSet<LocalFile>();

  constructor(options: ScannerOptions) {
    this.#options = options;
  }

  /** Examines the changed names. A directory that has moved is examined once its new name is known. */
  *scan(): Work {
    const { tree } = this.#options;
    // A program that keeps changing names must not prevent the end of the attempt.
    const visited = new Set<LocalFile>();
    for (let has_progress = true; has_progress;) {
      has_progress = false;
      for (const directory of new Set([...tree.unlisted, ...tree.dirty_names.keys()])) {
        if (visited.has(directory)) continue;
        const is_found = yield* this.#visit(directory);
        if (!is_found) continue;
        visited.add(directory);
        has_progress = true;
      }
    }
    for (const directory of [...tree.unlisted, ...tree.dirty_names.keys()]) {
      if (!visited.has(directory)) tree.markLinks(directory);
    }
  }

  /**
   * Returns false if the directory is not at its path. Its names are examined through a descriptor, so a
   * concurrent rename of an ancestor cannot make them appear deleted.
   */
  *#visit(directory: LocalFile): Work<boolean> {
    const { tree } = this.#options;
    const path = tree.pathOf(directory);
    if (path === undefined) return false;
    const fd = accessing(path, () => openFile(path, constants.O_RDONLY | constants.O_DIRECTORY));
    if (fd === undefined) return false;
    try {
      const stats = fstatSync(fd, { bigint: true });
      if (identityOf(stats) !== directory.identity || stats.dev !== tree.device) return false;
      if (tree.unlisted.has(directory)) accessing(path, () => this.#list(directory, fd));
      yield* this.#examineAll(directory, fd);
      return true;
    } finally {
      closeSync(fd);
    }
  }

  /** The watch precedes the listing, so that no new name is missed. */
  #list(directory: LocalFile, fd: number): void {
    const { tree } = this.#options;
    tree.watches.add(directory, fd);
    const names = list(`/proc/self/fd/${fd}`);
    tree.unlisted.delete(directory);
    this.attributes.set(directory, attributesOf('directory', fstatSync(fd, { bigint: true })));
    for (const name of [...names, ...(directory.entries?.keys() ?? [])]) tree.markName(directory, name);
  }

  *#examineAll(directory: LocalFile, fd: number): Work {
    const { tree } = this.#options;
    const names = tree.dirty_names.get(directory) ?? new Map<string, boolean>();
    for (const name of Array.from(names.keys())) {
      const parent = tree.pathOf(directory);
      if (parent === undefined) break;
      const path = `${parent}/${name}`;
      const handle = `/proc/self/fd/${fd}/${name}`;
      accessing(path, () => this.#examine({ directory, name }, path, handle, names.get(name) === true));
      names.delete(name);
      yield;
    }
    if (this.#directories_with_lost_names.has(directory)) {
      accessing(tree.pathOf(directory) ?? tree.path, () => awaitRenames(fd));
    }
    this.#directories_with_lost_names.delete(directory);
    if (names.size === 0) tree.dirty_names.delete(directory);
  }

  /** `handle` is the path through the directory's descriptor. */
  #examine(link: Link, path: string, handle: string, has_event: boolean): void {
    const { tree } = this.#options;
    const { directory, name } = link;
    const is_ignored = tree.ignore.matches(path.slice(tree.path.length + 1), () => isRealDirectory(handle));
    const stats = is_ignored ? undefined : lstat(handle);
    const type = stats && typeOf(stats);
    if (stats === undefined || type === undefined || (type === 'file' && isSharedMemory(handle))) {
      if (directory.entries?.has(name) === true) this.#markLeftoverIndex(link, handle);
      this.#setName(directory, name, undefined);
      return;
    }
    // The program can reach such a path relative to a directory, but no replica could create it.
    if (path.length >= PATH_MAX) throw nameTooLong();
    if (type === 'directory' && stats.dev !== tree.device) {
      const text = `${shown(path)} is on another file system. Unmount it, ${OR_IGNORE}`;
      throw new KeepError('unsupported', text);
    }
    if (type === 'file') this.#noteFile(link, stats, has_event);
    else this.#noteDirectoryOrSymlink(link, path, handle, stats, type);
  }

  #noteDirectoryOrSymlink(
    link: Link,
    path: string,
    handle: string,
    stats: BigIntStats,
    type: FileType,
  ): void {
    const { tree, newId } = this.#options;
    const { directory, name } = link;
    const known = tree.byStats(stats);
    // Only a bind mount can show the root below itself.
    if (known === tree.root) {
      throw new KeepError('unsupported', `${shown(path)} is a mount point. Unmount it`);
    }
    const file = known ?? tree.add(newId(), stats);
    const is_moved = known !== undefined && directory.entries?.get(name) !== file;
    this.#setName(directory, name, file);
    if (type === 'symlink') this.#readLink(file, path, handle, stats);
    else if (is_moved && tree.ignore.is_anchored) tree.markSubtree(file);
    else if (is_moved) this.#markLongPaths(file, path.length);
  }

  /**
   * A wal-index has no watch. If it outlives its WAL, it becomes an ordinary file that the program may
   * overwrite.
   */
  #markLeftoverIndex({ directory, name }: Link, handle: string): void {
    const indexOf = (wal: string): string => `${wal.slice(0, -'-wal'.length)}-shm`;
    if (name.endsWith('-wal') && lstat(indexOf(handle)) !== undefined) {
      this.#options.tree.markName(directory, indexOf(name));
    }
  }

  #noteFile(link: Link, stats: BigIntStats, has_event: boolean): void {
    const { tree, newId, onNewFile, onKnownFile } = this.#options;
    const known = tree.byStats(stats);
    const file = known ?? tree.add(newId(), stats);
    this.#setName(link.directory, link.name, file);
    if (known === undefined || has_event || file.stamp !== stampOf(stats)) tree.dirty_files.add(file);
    if (known === undefined) onNewFile(stats);
    else onKnownFile(known, stats);
  }

  /** Marks the names below a directory that its move has put beyond PATH_MAX. */
  #markLongPaths(top: LocalFile, top_length: number): void {
    const lengths = new Map([[top, top_length]]);
    for (const [directory, parent_length] of lengths) {
      for (const [name, child] of directory.entries ?? []) {
        const length = parent_length + 1 + name.length;
        if (length >= PATH_MAX) this.#options.tree.markName(directory, name);
        else if (child.entries !== undefined) lengths.set(child, length);
      }
    }
  }

  #readLink(file: LocalFile, path: string, handle: string, stats: BigIntStats): void {
    const { tree, onOutsideLink } = this.#options;
    try {
      const target = readlinkSync(raw(handle), 'latin1');
      this.attributes.set(file, attributesOf('symlink', stats, target));
      file.stamp = stampOf(stats);
      if (!isWithin(resolve(dirname(path), target), tree.path)) onOutsideLink(path, target);
    } catch (error) {
      // If the link was removed or replaced, the event for that invalidates this attempt.
      if (!isGone(error) && !hasCode(error, 'EINVAL')) throw error;
    }
  }

  #setName(directory: LocalFile, name: string, file: LocalFile | undefined): void {
    const { tree } = this.#options;
    if (directory.entries?.get(name) === file) return;
    // A directory has only one name, so it loses the previous one.
    for (const link of file?.type === 'directory' ? file.links : []) {
      this.#setName(link.directory, link.name, undefined);
      tree.markName(link.directory, link.name);
    }
    const before = tree.setName(directory, name, file);
    this.names.set(directory, (this.names.get(directory) ?? new Set<string>()).add(name));
    if (before === undefined) return;
    this.unlinked.add(before);
    this.#directories_with_lost_names.add(directory);
  }
}

/**
 * A rename is visible before its events are queued, but holds the locks of both directories until they are.
 * Reading a directory takes its lock, so the attempt learns where a file has moved before it counts as
 * deleted.
 */
function awaitRenames(fd: number): void {
  const entries = unlessGone(() => opendirSync(`/proc/self/fd/${fd}`, { bufferSize: 1 }));
  try {
    entries?.readSync();
  } finally {
    entries?.closeSync();
  }
}
