/**
 * Keeps a replica's directory equal to its store, so that the program can start there after a
 * failover.
 *
 * The directory can be in any state: empty, a few commits behind, left by a former primary with
 * unacknowledged writes, or changed by a user. The checkout therefore does not replay commits. Commits and
 * inotify events only mark names and files in the `Tree`, and `update` makes each marked one equal to the
 * store, whatever is on the disk.
 *
 * A pass of `update` has three steps. Suppose that the primary has renamed `a` to `b` and appended to it:
 *
 * 1. Names (`#updateName`). The store no longer has the name `a` but still has its inode, so the file is
 *    *parked*, which means moved to a private work directory. It is then linked as `b`, so the rename copies
 *    nothing.
 * 2. Parked entries (`#disposeParked`). The work directory is emptied.
 * 3. Contents (`#updateFile`). `FileWriter` copies the appended bytes.
 *
 * For a file that must leave the directory, `#remove` gathers the facts, and `destinationOf` decides whether
 * it is deleted or retained. A file is *proven* to have only replicated contents if its stamp (size, mtime and
 * ctime) is unchanged since it was written from the store or compared with it. An entry is *foreign* if it or
 * a directory above it changed while this node was not watching.
 *
 * Invariants:
 *
 * - Only `destinationOf` lets a file be deleted, and only a proven file is updated in place (D8).
 * - A file that another process has open is never changed, and leaves only through `FileUsers.remove` (D18,
 *   D19).
 * - A name or file whose update fails stays marked, so the next pass retries it.
 * - Nothing outside the directory and the node's state directory is written. Paths consist of validated names
 *   below directories whose identity was just checked, and symbolic links are never followed (D9).
 */
import {
  accessSync,
  chmodSync,
  closeSync,
  constants,
  lchownSync,
  linkSync,
  mkdirSync,
  openSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  symlinkSync,
  unlinkSync,
  type BigIntStats,
} from 'node:fs';
import { dirname } from 'node:path';
import { errorCode, hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Work } from '../common/work.js';
import { ROOT, type Inode } from '../store/inode-table.js';
import { isKnownOwner } from '../store/owner.js';
import type { Commit, Store } from '../store/store.js';
import { MIXED } from '../fs/compare.js';
import { databaseOfJournal, isLeftoverMemory, renewWalStamp } from './companions.js';
import type { Displaced } from './displaced.js';
import type { FileUsers } from './file-users.js';
import { DirectoryAttributes } from './directory-attributes.js';
import { ForeignCommits } from './foreign-commits.js';
import { FileWriter } from './file-writer.js';
import {
  identityOf,
  equalsIgnoringCtime,
  list,
  lstat,
  nameTooLong,
  PATH_MAX,
  raw,
  shown,
  stampOf,
  typeOf,
} from '../fs/paths.js';
import { isSetAsideDatabase } from '../legacy/database-leftovers.js';
import type { Owners } from '../fs/owners.js';
import { knownFileOf, type KnownFiles } from '../fs/state-directory.js';
import { dropSuperJournal, interruptedJournals } from './super-journals.js';
import type { Link, LocalFile, Tree } from '../fs/tree.js';
import { isEntryError, Unmovable, UnmovableError } from './unmovable.js';
import { staleJournals } from '../legacy/stale-journals.js';
import { destinationOf, type Contents, type FileFacts, type Provenance } from './destination.js';

export interface CheckoutOptions {
  readonly tree: Tree;
  readonly store: Store;
  readonly known: KnownFiles;
  readonly displaced: Displaced;
  readonly users: FileUsers;
  readonly owners: Owners;
  /** The byte path of a private directory on the same file system. */
  readonly work_path: string;
  readonly log: Log;
}

/** A name in a local directory, with the inode that the store has under it. If it has none, `id` is 0. */
interface Entry extends Link {
  readonly path: string;
  readonly id: number;
  readonly inode: Inode | undefined;
}

/** Where an entry was before its removal, and the facts that it inherits from the directories above it. */
interface Origin extends Pick<FileFacts, 'provenance' | 'is_after_last_cut'> {
  readonly relative: string;
}

function unknownOrigin(relative: string): Origin {
  return { relative, provenance: 'unknown', is_after_last_cut: true };
}

/** On a replica the node needs these permissions on every directory. */
const OWNER_ACCESS = 0o700;

export class Checkout {
  readonly #options: CheckoutOptions;
  readonly #tree: Tree;
  readonly #store: Store;
  readonly #writer: FileWriter;
  readonly #directories: DirectoryAttributes;
  readonly #unmovable: Unmovable;
  readonly #foreign_commits: ForeignCommits;
  /** The origin of each parked entry, by its path in the work directory. */
  readonly #parked = new Map<string, Origin>();
  /** The directories that changed while the node was not watching. They may have come from elsewhere. */
  readonly #foreign = new WeakSet<LocalFile>();
  /**
   * The directories that may have been moved in after the last replicated cut. Their contents inherit that.
   */
  readonly #moved_in = new WeakSet<LocalFile>();
  /** The directories for which `#foreign` is final. See `#isForeign`. */
  readonly #classified = new WeakSet<LocalFile>();
  readonly #parked_at = new Map<LocalFile, string>();
  /** The files that have lost a name in this pass. The tree forgets those that end up without one. */
  readonly #unlinked = new Set<LocalFile>();
  /**
   * The name of the next parked entry. It advances only when used, so a repeated failure has the same
   * message.
   */
  #serial = Date.now() * 1_000;
  /** The first entry that this pass could not update. The pass continues with the others. */
  #failure: Error | undefined;

  constructor(options: CheckoutOptions) {
    const { tree, store, work_path } = options;
    this.#options = options;
    this.#tree = tree;
    this.#store = store;
    this.#writer = new FileWriter(options);
    this.#directories = new DirectoryAttributes(options);
    this.#unmovable = new Unmovable(tree, options.log);
    this.#foreign_commits = new ForeignCommits({
      ...options,
      onMoved: (file) => this.#scheduleReplacement(file),
    });
    mkdirSync(raw(work_path), { recursive: true, mode: OWNER_ACCESS });
    // An interrupted pass has left these entries.
    for (const name of list(work_path)) {
      this.#parked.set(`${work_path}/${name}`, unknownOrigin(`/${name}`));
    }
    const top = lstat(tree.path);
    if (top === undefined || !options.displaced.wasWatched(top)) this.#foreign.add(tree.root);
  }

  get is_current(): boolean {
    const { dirty_names, dirty_files, unlisted } = this.#tree;
    return dirty_names.size + dirty_files.size + unlisted.size + this.#parked.size === 0;
  }

  /** Whether every file in the directory has been checked, although later commits may be pending. */
  get has_all_names(): boolean {
    const { dirty_names, unlisted } = this.#tree;
    for (const names of dirty_names.values()) {
      for (const has_event of names.values()) if (!has_event) return false;
    }
    return unlisted.size === 0;
  }

  onCommit(commit: Commit): void {
    const tree = this.#tree;
    for (const { parent, name } of commit.names) {
      const directory = tree.byId(parent);
      if (directory !== undefined) tree.markName(directory, name, true);
    }
    for (const [id, before] of commit.inodes) {
      const file = tree.byId(id);
      if (file?.type === 'file' && before !== undefined) this.#writer.changed(file, before, commit);
      else if (file?.type === 'directory') tree.unlisted.add(file);
      else if (file !== undefined) tree.markLinks(file);
    }
    if (commit.has_settings) tree.markSubtree(tree.root);
  }

  /** One pass over everything that is marked. Repeat it until `is_current`. */
  *update(): Work {
    const tree = this.#tree;
    this.#failure = undefined;
    for (const directory of new Set([...tree.unlisted, ...tree.dirty_names.keys()])) {
      yield* this.#updateBelow(directory);
    }
    for (const [path, origin] of this.#parked) {
      yield* this.#disposeParked(path, origin);
      this.#parked.delete(path);
    }
    this.#parked_at.clear();
    for (const file of this.#unlinked) if (file.links.length === 0) tree.forget(file);
    this.#unlinked.clear();
    // This also frees the space of a deleted database before it is written again.
    this.#options.users.retireVanished();
    for (const file of Array.from(tree.dirty_files)) {
      try {
        yield* this.#updateFile(file);
      } catch (error) {
        this.#recover(file.links[0]?.directory ?? tree.root, error);
      }
      yield;
    }
    this.#throwFailure();
    yield* this.#options.users.sweep();
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Marks the entries that could not be moved. Their repair, such as `chattr -i`, may cause no event. */
  retryUnmovable(): void {
    this.#unmovable.markAll();
  }

  /** Handles an error inside `directory`, by regaining access to it or by replacing it for the next pass. */
  #recover(directory: LocalFile, error: unknown): void {
    if (!isEntryError(error)) throw error;
    const found = error instanceof UnmovableError ? undefined : this.#unmovable.nearestReachable(directory);
    if (found === undefined) {
      this.#failure ??= error;
      return;
    }
    const { file, path, stats } = found;
    // A replacement would have this owner, which on some file systems is not the node's user.
    const user = lstat(this.#options.work_path)?.uid ?? 0n;
    const may_change_mode = user === 0n || user === stats.uid;
    if (!may_change_mode) {
      const is_renamed = file !== this.#tree.root && this.#unmovable.rename(path);
      if (is_renamed) return this.#scheduleReplacement(file);
    } else if (!hasOwnerAccess(stats.mode)) {
      const is_granted = tryGrantAccess(path, stats);
      if (is_granted) {
        this.#tree.unlisted.add(file);
        return;
      }
    }
    this.#failure ??= new UnmovableError(path, error);
  }

  /** Updates the marked names of a directory, and then the directories that it has gained. */
  *#updateBelow(top: LocalFile): Work {
    const tree = this.#tree;
    for (const pending = [top]; pending.length > 0;) {
      const directory = pending.pop() as LocalFile;
      try {
        if (tree.unlisted.has(directory)) this.#list(directory);
      } catch (error) {
        this.#recover(directory, error);
        continue;
      }
      const names = tree.dirty_names.get(directory) ?? new Map<string, boolean>();
      for (const name of Array.from(names.keys())) {
        try {
          const path = this.#pathIfInPlace(directory);
          if (path === undefined) break;
          if (path.length + 1 + name.length < PATH_MAX) this.#updateName(directory, name, `${path}/${name}`);
          else this.#updateLongName(directory, name, path);
          names.delete(name);
        } catch (error) {
          this.#recover(directory, error);
        }
        const child = directory.entries?.get(name);
        if (child !== undefined && (tree.unlisted.has(child) || tree.dirty_names.has(child))) {
          pending.push(child);
        }
        yield;
      }
      if (names.size === 0) tree.dirty_names.delete(directory);
    }
  }

  /** Returns the path of a directory that is where the store has it. Any other is moved or removed first. */
  #pathIfInPlace(directory: LocalFile): string | undefined {
    for (let file = directory; file !== this.#tree.root;) {
      const [link] = file.links;
      if (link === undefined) return undefined;
      if (this.#store.table.child(link.directory.id, link.name) !== file.id) {
        this.#tree.markLinks(file);
        return undefined;
      }
      file = link.directory;
    }
    const path = this.#tree.locate(directory)?.path;
    if (path === undefined && directory === this.#tree.root) {
      throw new Error(`${shown(this.#tree.path)} was moved, deleted or replaced`);
    }
    if (path === undefined) this.#tree.markLinks(directory);
    return path;
  }

  #list(directory: LocalFile): void {
    const tree = this.#tree;
    const path = this.#pathIfInPlace(directory);
    const inode = this.#store.table.get(directory.id);
    if (path === undefined || inode === undefined) return;
    this.#directories.set(directory, inode.mode | OWNER_ACCESS);
    tree.watches.add(directory, path);
    const names = [...list(path), ...(directory.entries?.keys() ?? []), ...(inode.entries?.keys() ?? [])];
    for (const name of names) tree.markName(directory, name);
    tree.unlisted.delete(directory);
  }

  /**
   * Makes the entry at `path` the one that the store has under this name, or removes it if the store has
   * none.
   */
  #updateName(directory: LocalFile, name: string, path: string): void {
    const tree = this.#tree;
    const id = this.#store.table.child(directory.id, name) ?? 0;
    const inode = this.#store.table.get(id);
    const entry: Entry = { directory, name, path, id, inode };
    const before = this.#forgetName(directory, name);

    // An ignored path is not replicated, so it stays as it is.
    if (tree.isIgnored(path, inode?.type)) return;

    // The path is free, so there is nothing to remove.
    const stats = lstat(path);
    if (stats === undefined) {
      this.#provide(entry);
      return;
    }

    // A socket, FIFO or device is not replicated either. It stays unless the store needs its name.
    const is_special = typeOf(stats) === undefined;
    if (is_special && inode === undefined) return;

    // The occupant can serve as the store's inode, so it stays. `#updateFile` checks the contents of a file
    // later.
    const file = inode && this.#recognize(path, stats, id, inode);
    if (file !== undefined) {
      const needs_class = file.type === 'directory' && !this.#classified.has(file);
      if (needs_class && this.#provenanceOf(entry, stats) !== 'watched') this.#foreign.add(file);
      if (needs_class && this.#mayBeMovedIn(entry, stats)) this.#moved_in.add(file);
      this.#recordName(entry, file);
      return;
    }

    // The node's private files are at or below this path, so it stays, whatever the store has there.
    if (tree.ignore.protects(path.slice(tree.path.length + 1))) return;

    // The store has another inode under this name, or none. Only this case removes the occupant.
    this.#vacate(entry, stats, before);
    this.#provide(entry);
  }

  /** Removes a name from the tree, but not from the disk. Returns the file that had it. */
  #forgetName(directory: LocalFile, name: string): LocalFile | undefined {
    const before = this.#tree.setName(directory, name, undefined);
    if (before !== undefined) this.#unlinked.add(before);
    return before;
  }

  /** Records in the tree that `file` is at the entry's path, and schedules the update of a regular file. */
  #recordName({ directory, name, path }: Entry, file: LocalFile): void {
    const tree = this.#tree;
    if (file.type === 'directory') {
      // A directory has only one name, so it has lost the previous one.
      for (const link of file.links) tree.setName(link.directory, link.name, undefined);
    }
    tree.setName(directory, name, file);
    if (file.type === 'file') {
      // The capture needs these watches, and adding them at the promotion would delay it.
      tree.watches.add(file, path);
      tree.dirty_files.add(file);
      this.#options.users.noteOpened(file);
    } else {
      this.#classified.add(file);
    }
    if (file.type === 'symlink') this.#setLinkOwner(file, path);
  }

  #setLinkOwner(link: LocalFile, path: string): void {
    const stats = lstat(path);
    if (stats === undefined || !link.is(stats)) return;
    this.#options.owners.apply(link.id, stats, (uid, gid) =>
      this.#changeName(stats, () => lchownSync(raw(path), uid, gid), path),
    );
  }

  /** If the store has an inode for the entry, puts it at the entry's path, which must then be free. */
  #provide(entry: Entry): void {
    const { path, id, inode } = entry;
    if (inode === undefined) return;
    const file = this.#reuse(path, id, inode) ?? this.#create(path, id, inode);
    this.#recordName(entry, file);
  }

  /**
   * Evicts the occupant of the entry's path, which has `stats`. If that fails, it throws unless the store
   * does not need the name and the occupant can safely stay. `before` is the file that the tree had under
   * this name.
   */
  #vacate(entry: Entry, stats: BigIntStats, before: LocalFile | undefined): void {
    const { directory, name, path, inode } = entry;
    const relative = path.slice(this.#tree.path.length);
    const cause = this.#tryEvict(path, stats, {
      relative,
      provenance: this.#provenanceOf(entry, stats),
      is_after_last_cut: this.#moved_in.has(directory) || this.#options.displaced.isAfterLastCut(stats),
    });
    if (cause === undefined) return;

    const identity = identityOf(stats);
    const was_replicated = before?.identity === identity || this.#options.known.has(identity);
    if (was_replicated) this.#unmovable.noteOutdated(stats);
    // In this case the parent has caused the failure, and `#recover` may be able to repair it.
    if (!isWritable(dirname(path))) throw cause;
    if (inode !== undefined) throw new UnmovableError(path, cause);
    this.#unmovable.leave({ directory, name }, path, stats, cause);
  }

  /** `stats` are those of the occupant of the entry's path. */
  #provenanceOf({ directory, path }: Entry, stats: BigIntStats): Provenance {
    // Moving a directory in leaves the ctimes of its contents unchanged, so they inherit its class.
    if (this.#foreign.has(directory) || this.#isForeign(stats)) return 'unwatched';
    // A replicated file may take the name of an ignored directory, whose contents exist only here.
    return this.#tree.isIgnored(path, typeOf(stats)) ? 'ignored' : 'watched';
  }

  /**
   * A change of a directory's entries sets its mtime together with its ctime, and a move sets only the ctime.
   */
  #mayBeMovedIn({ directory }: Entry, stats: BigIntStats): boolean {
    if (this.#moved_in.has(directory)) return true;
    return stats.ctimeNs !== stats.mtimeNs && this.#options.displaced.isAfterLastCut(stats);
  }

  /**
   * A program can create a name beyond PATH_MAX with a relative path. It is reached through its directory.
   */
  #updateLongName(directory: LocalFile, name: string, parent: string): void {
    const tree = this.#tree;
    const path = `${parent}/${name}`;
    const inode = this.#store.table.get(this.#store.table.child(directory.id, name) ?? 0);
    if (inode !== undefined && !tree.isIgnored(path, inode.type)) {
      throw new UnmovableError(path, nameTooLong());
    }
    const fd = openSync(raw(parent), constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    try {
      const short = `/proc/self/fd/${fd}/${name}`;
      const stats = lstat(short);
      this.#forgetName(directory, name);
      if (stats === undefined || tree.isIgnored(path, typeOf(stats) ?? 'file')) return;
      const cause = this.#tryEvict(short, stats, unknownOrigin(path.slice(tree.path.length)));
      if (cause !== undefined) throw new UnmovableError(path, cause);
    } finally {
      closeSync(fd);
    }
  }

  /**
   * Whether an entry last changed while the node was not watching. The checkout's own changes also advance a
   * directory's ctime, so a directory retains the class that it had when it was first seen.
   */
  #isForeign(stats: BigIntStats): boolean {
    const file = stats.isDirectory() ? this.#tree.byStats(stats) : undefined;
    if (file !== undefined && this.#classified.has(file)) return this.#foreign.has(file);
    return !this.#options.displaced.wasWatched(stats);
  }

  /** Returns the `LocalFile` for the occupant of `path`, if that can serve as inode `id`. */
  #recognize(path: string, stats: BigIntStats, id: number, inode: Inode): LocalFile | undefined {
    const tree = this.#tree;
    if (typeOf(stats) !== inode.type || !hasTarget(path, inode)) return undefined;
    const present = tree.byStats(stats);
    if (present !== undefined) return present.id === id ? present : undefined;
    // The tree does not know this file. It can take over the inode only if no other local file still has
    // that.
    const other = tree.byId(id);
    if (other !== undefined && this.#whereIs(other) !== undefined) return undefined;
    if (other !== undefined) this.#scheduleReplacement(other);
    const content = inode.type === 'symlink' ? MIXED : this.#contentAt(stats);
    const file = tree.add(id, stats);
    file.content = content;
    return file;
  }

  /** Returns the replicated contents that a file is proven to have. */
  #contentAt(stats: BigIntStats): string | undefined {
    const record = this.#tree.byStats(stats) ?? knownFileOf(this.#options.known, stats);
    return record?.stamp === stampOf(stats) ? record.content : undefined;
  }

  /** Returns where a file is now: in the directory, or parked. */
  #whereIs(file: LocalFile): string | undefined {
    const parents = file.links.map(({ directory, name }) => {
      const parent = directory === this.#tree.root ? this.#tree.path : this.#whereIs(directory);
      return parent === undefined ? undefined : `${parent}/${name}`;
    });
    return [...parents, this.#parked_at.get(file)].find((path) => {
      const stats = path === undefined ? undefined : lstat(path);
      return stats !== undefined && identityOf(stats) === file.identity;
    });
  }

  /** Returns the cause if the entry remains at `path`. */
  #tryEvict(path: string, stats: BigIntStats, origin: Origin): Error | undefined {
    try {
      this.#evict(path, stats, origin);
      return undefined;
    } catch (error) {
      if (!isEntryError(error)) throw error;
      const is_renamed =
        stats.isDirectory() && this.#unmovable.rename(path, this.#tree.path + origin.relative);
      return is_renamed ? undefined : error;
    }
  }

  /**
   * Frees a path. A proven file whose inode the store still has is parked, so that `#reuse` can give it its
   * new name. Every directory is parked too, because it may contain such files.
   */
  #evict(path: string, stats: BigIntStats, origin: Origin): void {
    const file = this.#tree.byStats(stats);
    const is_wanted = file !== undefined && this.#store.table.get(file.id) !== undefined;
    const should_park = stats.isDirectory() || (is_wanted && this.#contentAt(stats) !== undefined);
    if (!should_park) {
      try {
        return this.#remove(path, stats, origin);
      } catch (error) {
        // Its path below `before-N` would be too long, so `#disposeParked` chooses another.
        if (!hasCode(error, 'ENAMETOOLONG')) throw error;
      }
    }
    const to = `${this.#options.work_path}/${this.#serial}`;
    if (stats.isDirectory()) this.#enter(path, stats);
    this.#changeName(stats, () => renameSync(raw(path), raw(to)), to);
    this.#serial++;
    this.#parked.set(to, origin);
    if (file !== undefined) this.#parked_at.set(file, to);
  }

  /** Takes anything but a directory to its destination. */
  #remove(path: string, stats: BigIntStats, origin: Origin): void {
    const { users, displaced } = this.#options;
    const { relative, provenance, is_after_last_cut } = origin;
    const commit = this.#foreign_commits.involving(path, relative);
    const { destination, reason } = destinationOf({
      kind: 'file',
      contents: commit === undefined ? this.#examineContents(path, stats) : 'foreign-commit',
      provenance,
      has_reserved_name: isSetAsideDatabase(relative),
      is_after_last_cut,
      is_in_store: this.#isInStore(relative),
    });
    if (commit !== undefined && reason === 'foreign-commit') return this.#foreign_commits.setAside(commit);
    const remove = (): void => {
      if (destination === 'delete') this.#changeName(stats, () => unlinkSync(raw(path)));
      else displaced.move(path, stats, this.#tree.path + relative, relative, destination);
    };
    if (stats.isFile()) users.remove(path, remove);
    else remove();
  }

  #examineContents(path: string, stats: BigIntStats): Contents {
    const file = this.#tree.byStats(stats);
    if (file !== undefined) renewWalStamp(file, path, stats);
    if (typeOf(stats) === undefined) return 'no-data';
    if (this.#contentAt(stats) !== undefined) return 'replicated';
    return isLeftoverMemory(path, stats) ? 'no-data' : 'unproven';
  }

  #isInStore(relative: string): boolean {
    // A journal is of no use without its database.
    const names = (databaseOfJournal(relative) ?? relative).slice(1).split('/');
    const { table } = this.#store;
    const id = names.reduce((parent, name) => table.child(parent, name) ?? 0, ROOT);
    return table.get(id)?.type === 'file';
  }

  /**
   * Runs `change`, which adds or removes a name of a file, or changes its owner. That advances the file's
   * ctime and would look like a write, so a stamp that was current is renewed. `to` is the new path, if there
   * is one.
   */
  #changeName(stats: BigIntStats, change: () => void, to?: string): void {
    const file = this.#tree.byStats(stats);
    const has_same_stamp = file?.type !== 'directory' && file?.stamp === stampOf(stats);
    if (file?.content === undefined) this.#options.displaced.noteRenamed(stats);
    change();
    if (file === undefined || !has_same_stamp) return;
    const path = to ?? this.#whereIs(file);
    const after = path === undefined ? undefined : lstat(path);
    if (after !== undefined && equalsIgnoringCtime(stampOf(after), file.stamp)) {
      file.stamp = stampOf(after);
    }
  }

  /** Moves or links the existing local file of an inode to `path`. */
  #reuse(path: string, id: number, inode: Inode): LocalFile | undefined {
    const file = this.#tree.byId(id);
    if (file === undefined) return undefined;
    const from = this.#whereIs(file);
    const stats = from === undefined || !hasTarget(from, inode) ? undefined : lstat(from);
    if (from === undefined || stats === undefined) {
      this.#scheduleReplacement(file);
      return undefined;
    }
    try {
      if (file.type === 'directory') renameSync(raw(from), raw(path));
      else this.#changeName(stats, () => linkSync(raw(from), raw(path)), path);
    } catch (error) {
      if (!isEntryError(error)) throw error;
      this.#scheduleReplacement(file);
      return undefined;
    }
    if (file.type === 'directory' && this.#tree.ignore.is_anchored) this.#tree.markSubtree(file);
    return file;
  }

  #create(path: string, id: number, { type, target, owner }: Inode): LocalFile {
    if (type === 'directory') mkdirSync(raw(path), OWNER_ACCESS);
    else if (type === 'symlink') symlinkSync(raw(target), raw(path));
    else closeSync(openSync(raw(path), 'wx', 0o600));
    // The owner is applied with the other attributes. Without one, a program that root starts may switch to
    // the user who owns the directory.
    const top = this.#options.owners.is_root && !isKnownOwner(owner) ? lstat(this.#tree.path) : undefined;
    if (top !== undefined && top.uid + top.gid > 0n) lchownSync(raw(path), Number(top.uid), Number(top.gid));
    const stats = lstat(path);
    if (stats === undefined) throw new Error(`${shown(path)} was removed by another process`);
    // The file system may have reused the number of an inode that was deleted within the same clock tick.
    const stale = this.#tree.byStats(stats);
    if (stale !== undefined) this.#forgetFile(stale);
    const file = this.#tree.add(id, stats);
    if (type === 'file') this.#writer.created(file);
    else if (type === 'symlink') file.content = MIXED;
    return file;
  }

  #forgetFile(file: LocalFile): void {
    this.#tree.markLinks(file);
    this.#tree.forget(file);
  }

  /** Makes the next pass evict a file and create its inode again. */
  #scheduleReplacement(file: LocalFile): void {
    this.#tree.unbind(file);
    this.#tree.markLinks(file);
    this.#unlinked.add(file);
  }

  /** Gives the node access to a directory that it is about to remove. A mounted volume is never touched. */
  #enter(path: string, stats: BigIntStats): void {
    if (stats.dev !== this.#tree.device) throw Object.assign(new Error('mount point'), { code: 'EBUSY' });
    grantAccess(path, stats);
  }

  /** Removes what was parked and not reused. If that fails for a part of it, the rest is set aside whole. */
  *#disposeParked(path: string, origin: Origin): Work {
    const { displaced, log } = this.#options;
    try {
      return yield* this.#dispose(path, origin);
    } catch (error) {
      if (!isEntryError(error)) throw error;
    }
    try {
      displaced.moveWhole(path, this.#tree.path + origin.relative);
    } catch (error) {
      if (!isEntryError(error)) throw error;
      const text = `cannot move ${shown(path)} aside (${errorCode(error)}). It is not replicated; review it, and remove it as root`;
      log('warn', 'keep-unmovable', text);
    }
  }

  *#dispose(path: string, origin: Origin): Work {
    const stats = lstat(path);
    if (stats?.isDirectory() === true) {
      this.#enter(path, stats);
      for (const name of list(path)) {
        const child = `${path}/${name}`;
        yield* this.#dispose(child, this.#originBelow(origin, name, lstat(child)));
      }
      rmdirSync(raw(path));
    } else if (stats !== undefined) this.#remove(path, stats, origin);
    yield;
  }

  /** Returns the origin of an entry in a parked directory. */
  #originBelow(parent: Origin, name: string, stats: BigIntStats | undefined): Origin {
    const relative = `${parent.relative}/${name}`;
    if (stats === undefined) return unknownOrigin(relative);
    const is_after_last_cut = parent.is_after_last_cut || this.#options.displaced.isAfterLastCut(stats);
    if (parent.provenance !== 'watched') return { ...parent, relative, is_after_last_cut };
    if (this.#isForeign(stats)) return { relative, provenance: 'unwatched', is_after_last_cut };
    const is_ignored = this.#tree.ignore.matches(relative.slice(1), () => stats.isDirectory());
    return { relative, provenance: is_ignored ? 'ignored' : 'watched', is_after_last_cut };
  }

  *#updateFile(file: LocalFile): Work {
    const { dirty_files } = this.#tree;
    const was_marked = dirty_files.delete(file);
    if (!was_marked || file.id === 0) return;
    let is_done = false;
    try {
      // A file whose directory is about to move is updated afterwards.
      const has_moved = file.links.some(({ directory }) => this.#tree.dirty_names.has(directory));
      if (has_moved && this.#tree.locate(file) === undefined) return;
      if (this.#foreign_commits.mustPreserve(file)) return;
      const { content } = file;
      const is_updated = yield* this.#writer.update(file);
      if (!is_updated) this.#scheduleReplacement(file);
      else if (content !== undefined && content !== file.content) this.#removeStaleJournals(file);
      is_done = true;
    } finally {
      if (!is_done) dirty_files.add(file);
    }
  }

  #removeStaleJournals(file: LocalFile): void {
    for (const { path, stats } of staleJournals(this.#tree, file)) {
      this.#remove(path, stats, unknownOrigin(path.slice(this.#tree.path.length)));
    }
  }

  *audit(id: number): Work {
    const file = this.#tree.byId(id);
    if (file !== undefined && (yield* this.#writer.isDamaged(file))) this.#scheduleReplacement(file);
  }

  /**
   * Prepares the directory for a promotion: marks the unmovable entries for the capture, lets SQLite roll
   * back interrupted transactions, and gives directories their replicated modes, without the added
   * `OWNER_ACCESS`.
   */
  restrict(): void {
    this.#unmovable.markAll();
    for (const id of interruptedJournals(this.#store)) {
      const file = this.#tree.byId(id);
      const found = file && this.#tree.locate(file);
      if (found !== undefined) dropSuperJournal(found.path);
    }
    const restricted: [LocalFile, number][] = [];
    for (const [id, { type, mode }] of this.#store.table.all()) {
      if (type !== 'directory' || hasOwnerAccess(mode)) continue;
      const file = this.#tree.byId(id);
      if (file !== undefined) restricted.push([file, mode]);
    }
    // A parent's mode can make its children unreachable, so the longest paths come first.
    const lengthOf = ([file]: [LocalFile, number]): number => this.#tree.pathOf(file)?.length ?? 0;
    for (const [file, mode] of restricted.sort((a, b) => lengthOf(b) - lengthOf(a))) {
      this.#directories.set(file, mode);
    }
  }
}

function hasTarget(path: string, { type, target }: Inode): boolean {
  return type !== 'symlink' || readlinkSync(raw(path), 'latin1') === target;
}

function hasOwnerAccess(mode: number | bigint): boolean {
  return (Number(mode) & OWNER_ACCESS) === OWNER_ACCESS;
}

function grantAccess(path: string, { mode }: BigIntStats): void {
  if (!hasOwnerAccess(mode)) chmodSync(raw(path), OWNER_ACCESS);
}

function tryGrantAccess(path: string, stats: BigIntStats): boolean {
  try {
    grantAccess(path, stats);
    return true;
  } catch {
    return false;
  }
}

function isWritable(directory: string): boolean {
  try {
    accessSync(raw(directory), constants.W_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
