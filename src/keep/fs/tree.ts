/**
 * The local directory as last seen, and the parts of it that inotify has reported changed since.
 *
 * Walking a large directory for each response or each commit would be too slow. The tree therefore holds a
 * `LocalFile` for each file, directory and symbolic link, which connects the local inode (`identity`) with
 * the store's (`id`). The checkout maintains the tree on a replica and hands it to the capture at promotion,
 * so a failover reads no files.
 *
 * An event never changes the names in the tree. It only adds a mark, which the checkout or the capture
 * removes when it examines the disk. For example, creating `uploads/a` marks the name `a` in `uploads`. The
 * capture then finds the file, and calls `add` and `setName`. The marks are:
 *
 * - `dirty_names`: the name may refer to another file now, or to none.
 * - `dirty_files`: the contents or attributes of the file may have changed.
 * - `unlisted`: the directory must be watched and listed, for example because it is new.
 * - `opened`, only for a capture: the file may have gained or lost a writer.
 *
 * Invariants:
 *
 * - A local inode has one `LocalFile`, however many names it has.
 * - A directory's `entries` and its children's `links` agree, because `setName` changes both.
 * - A file can be unreachable, as between the two halves of a rename. It then has no path, but retains its
 *   `id` and its marks until `forget`.
 * - An event that may be a change to a replicated path leaves a mark. If the queue overflows, every directory
 *   is marked (D4). A superfluous mark costs only time, but a missing one can lose a write.
 */
import type { BigIntStats } from 'node:fs';
import { KeepError } from '../common/errors.js';
import { ROOT } from '../store/inode-table.js';
import type { FileType } from '../store/records.js';
import type { IgnoreRules } from './ignore.js';
import { IN } from './inotify.js';
import { identityOf, isRealDirectory, lstat, shown, stampOf, testBirthTimes, typeOf } from './paths.js';
import { InotifyWatches } from './watches.js';

/** A file, directory or link in the local directory, as last seen. */
export class LocalFile {
  /** Its inode in the store; 0 if it has none. */
  id: number;
  readonly type: FileType;
  /** See `identityOf`. */
  readonly identity: string;
  readonly entries: Map<string, LocalFile> | undefined;
  /** Its size, mtime and ctime when it was last examined. See `stampOf`. */
  stamp: string;
  /** Identifies the replicated contents that the file had at `stamp`; undefined if that is not known. */
  content: string | undefined;
  /** The number of its inotify watch; 0 if it has none. */
  watch = 0;
  /** A single name is stored without an array, which would double the size of most of these objects. */
  #parent: LocalFile | readonly Link[] = NO_LINKS;
  #name = '';

  constructor(id: number, stats: BigIntStats) {
    this.id = id;
    this.type = typeOf(stats) ?? 'file';
    this.identity = identityOf(stats);
    this.entries = this.type === 'directory' ? new Map<string, LocalFile>() : undefined;
    this.stamp = stampOf(stats);
  }

  is(stats: BigIntStats | undefined): boolean {
    return stats !== undefined && identityOf(stats) === this.identity;
  }

  get links(): readonly Link[] {
    return this.#parent instanceof LocalFile ? [{ directory: this.#parent, name: this.#name }] : this.#parent;
  }

  set links(links: readonly Link[]) {
    const only = links.length === 1 ? links[0] : undefined;
    this.#parent = only?.directory ?? links;
    this.#name = only?.name ?? '';
  }
}

/** One name of a file, that is, a hard link. */
export interface Link {
  readonly directory: LocalFile;
  readonly name: string;
}

const NO_LINKS: readonly Link[] = [];

/** Only a tree that is being rearranged has longer chains, which may be cycles. */
const MAX_DEPTH = 2_048;

export class Tree {
  /** The byte path of the directory, with links resolved. */
  readonly path: string;
  readonly root: LocalFile;
  readonly device: bigint;
  ignore: IgnoreRules;
  readonly #by_identity = new Map<string, LocalFile>();
  readonly #by_id = new Map<number, LocalFile>();
  /** The names to examine in each directory. The value is true if an event concerned the name. */
  readonly dirty_names = new Map<LocalFile, Map<string, boolean>>();
  readonly dirty_files = new Set<LocalFile>();
  /** The directories that must be watched and listed again. */
  readonly unlisted = new Set<LocalFile>();
  readonly watches: InotifyWatches<LocalFile>;
  /**
   * Collected only for a capture: the files that were opened, with true for those that a writer has closed or
   * whose events may be missing.
   */
  opened: Map<LocalFile, boolean> | undefined;
  /**
   * The identities of the files whose writeback may have failed. The kernel reports that once, and the page
   * cache hides it from comparisons until it evicts the pages. The checkout therefore replaces these files.
   */
  unflushable = new Set<string>();
  /** Set when events were lost. */
  has_overflowed = false;
  /**
   * Called for each event that may be a change. `close`: a writer has closed the file, or its watch has
   * ended.
   */
  onEvent: (kind: 'change' | 'close' | 'ignored') => void = () => undefined;
  /**
   * Called instead while there is no capture, for each file that was opened or whose events may be missing.
   */
  onOpened: (file: LocalFile) => void = () => undefined;

  constructor(path: string, ignore: IgnoreRules) {
    const stats = lstat(path);
    if (stats?.isDirectory() !== true) throw new KeepError('missing', `${shown(path)} is not a directory`);
    // Node.js stops using `statx` once a file system has rejected it, so this follows the first access.
    testBirthTimes();
    this.path = path;
    this.ignore = ignore;
    this.device = stats.dev;
    this.root = this.add(ROOT, stats);
    this.watches = new InotifyWatches((file, mask, name) => this.#note(file, mask, name));
  }

  /** Changes if the paths lead to other files than those that a marker covers. */
  get identity(): string {
    return this.root.identity;
  }

  get size(): number {
    return this.#by_identity.size;
  }

  get files(): MapIterator<LocalFile> {
    return this.#by_identity.values();
  }

  byId(id: number): LocalFile | undefined {
    return this.#by_id.get(id);
  }

  byStats(stats: BigIntStats): LocalFile | undefined {
    return this.#by_identity.get(identityOf(stats));
  }

  has(file: LocalFile): boolean {
    return this.#by_identity.get(file.identity) === file;
  }

  /** Adds a file without a name. A directory is listed later. */
  add(id: number, stats: BigIntStats): LocalFile {
    const file = new LocalFile(id, stats);
    this.#by_identity.set(file.identity, file);
    this.#by_id.set(id, file);
    if (file.type === 'directory') this.unlisted.add(file);
    return file;
  }

  /** Separates a file from its inode in the store. */
  unbind(file: LocalFile): void {
    if (this.#by_id.get(file.id) === file) this.#by_id.delete(file.id);
    file.id = 0;
  }

  /** Sets or removes a name, and returns the file that it referred to before. */
  setName(directory: LocalFile, name: string, file: LocalFile | undefined): LocalFile | undefined {
    const before = directory.entries?.get(name);
    if (before === file) return before;
    if (before !== undefined) {
      before.links = before.links.filter((link) => link.directory !== directory || link.name !== name);
    }
    if (file === undefined) directory.entries?.delete(name);
    else {
      directory.entries?.set(name, file);
      file.links = file.links.concat({ directory, name });
    }
    return before;
  }

  /** Removes a file, and the descendants that have no other name. */
  forget(file: LocalFile, onForgotten?: (file: LocalFile) => void): void {
    for (const pending = [file]; pending.length > 0;) {
      const next = pending.pop() as LocalFile;
      if (!this.has(next)) continue;
      for (const { directory, name } of next.links) this.setName(directory, name, undefined);
      for (const [name, child] of next.entries ?? []) {
        this.setName(next, name, undefined);
        if (child.links.length === 0) pending.push(child);
      }
      this.#by_identity.delete(next.identity);
      if (this.#by_id.get(next.id) === next) this.#by_id.delete(next.id);
      this.watches.remove(next);
      this.opened?.delete(next);
      for (const set of [this.dirty_names, this.dirty_files, this.unlisted]) set.delete(next);
      onForgotten?.(next);
    }
  }

  /** Returns the path relative to the root, with a leading slash; undefined if the file is unreachable. */
  relativePath(file: LocalFile): string | undefined {
    if (file === this.root) return '';
    for (const first of file.links) {
      let path = '';
      let link: Link | undefined = first;
      for (let depth = 0; link !== undefined && depth < MAX_DEPTH; depth++) {
        path = `/${link.name}${path}`;
        if (link.directory === this.root) return path;
        link = link.directory.links[0];
      }
    }
    return undefined;
  }

  pathOf(file: LocalFile): string | undefined {
    const relative = this.relativePath(file);
    return relative === undefined ? undefined : this.path + relative;
  }

  /** Returns the file's path and status, if it is still at that path. */
  locate(file: LocalFile): { readonly path: string; readonly stats: BigIntStats } | undefined {
    const path = this.pathOf(file);
    if (path === undefined) return undefined;
    const stats = lstat(path);
    return stats !== undefined && file.is(stats) ? { path, stats } : undefined;
  }

  /** `path` is absolute. Without `type`, the type of the local file applies. */
  isIgnored(path: string, type?: FileType): boolean {
    return this.ignore.matches(path.slice(this.path.length + 1), () =>
      type === undefined ? isRealDirectory(path) : type === 'directory',
    );
  }

  markName(directory: LocalFile, name: string, has_event = false): void {
    const names = this.dirty_names.get(directory) ?? new Map<string, boolean>();
    this.dirty_names.set(directory, names.set(name, has_event || names.get(name) === true));
  }

  markLinks(file: LocalFile): void {
    for (const { directory, name } of file.links) this.markName(directory, name);
  }

  /** Schedules a directory and all directories below it to be listed again. */
  markSubtree(top: LocalFile): void {
    const directories = new Set([top]);
    for (const directory of directories) {
      this.unlisted.add(directory);
      for (const child of directory.entries?.values() ?? []) if (child.entries) directories.add(child);
    }
  }

  /** The files whose changes cause no event. */
  unwatchedFiles(): LocalFile[] {
    return [...this.files].filter(({ type, watch }) => type === 'file' && watch === 0);
  }

  /** Turns an inotify event into marks. `file` is undefined after an overflow. */
  #note(file: LocalFile | undefined, mask: number, name: string): void {
    if (file === undefined) this.#noteOverflow();
    else if (file.entries !== undefined) this.onEvent(this.#noteName(file, mask, name));
    else if (mask === IN.open) this.#noteOpened(file, false);
    else {
      const is_write = (mask & (IN.modify | IN.attrib)) !== 0;
      if (is_write || this.opened === undefined) this.dirty_files.add(file);
      else this.opened.set(file, true);
      this.onEvent(is_write ? 'change' : 'close');
    }
  }

  #noteOpened(file: LocalFile, may_have_changed: boolean): void {
    if (this.opened === undefined) this.onOpened(file);
    else this.opened.set(file, may_have_changed || this.opened.get(file) === true);
  }

  #noteName(directory: LocalFile, mask: number, name: string): 'change' | 'ignored' {
    const child = directory.entries?.get(name);
    // An event does not report the type, so a name that is ignored only as a directory must be examined.
    const is_new_name = name !== '' && child === undefined;
    if (is_new_name && this.isIgnored(`${this.pathOf(directory) ?? ''}/${name}`, 'file')) return 'ignored';
    // The directory has a new mode, or was deleted, after which another may have its identity.
    if (name === '') this.unlisted.add(directory);
    else if (mask === IN.attrib && child?.type === 'file') this.dirty_files.add(child);
    // A directory's own watch reports its attributes.
    else if ((mask & IN.attrib) === 0 || (child?.watch ?? 0) === 0) this.markName(directory, name, true);
    return 'change';
  }

  /**
   * Events were lost, so every directory is listed again, and every file is checked as if it was opened (D4).
   */
  #noteOverflow(): void {
    this.has_overflowed = true;
    this.markSubtree(this.root);
    for (const file of this.files) if (file.type === 'file') this.#noteOpened(file, true);
    this.onEvent('change');
  }

  close(): void {
    this.onEvent = () => undefined;
    this.watches.close();
  }
}
