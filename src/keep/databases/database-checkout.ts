import {
  chmodSync,
  closeSync,
  lchownSync,
  openSync,
  rmSync,
  statSync,
  unlinkSync,
  type BigIntStats,
} from 'node:fs';
import { dirname } from 'node:path';
import { isDiskError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import type { Work } from '../common/work.js';
import { isPlaceholder } from '../legacy/placeholder.js';
import { discardDatabase, removeDatabase, setAsideDatabase, setAsidePaths } from './set-aside.js';
import { dropSuperJournal } from '../checkout/super-journals.js';
import { haveEqualCommits } from '../sqlite/committed-state.js';
import { inodeOfDatabase, nameOf, storedFiles, SUFFIXES, type Suffix } from '../store/database-layout.js';
import { PERMISSION_BITS } from '../store/records.js';
import type { Commit, Store } from '../store/store.js';
import { contentOf, MIXED, needsReplacement } from '../fs/compare.js';
import type { DatabaseTree } from './database-tree.js';
import { DatabaseLock } from './database-lock.js';
import type { Displaced } from '../checkout/displaced.js';
import { FileWriter } from '../checkout/file-writer.js';
import type { Updater } from '../checkout/follower.js';
import { equalsIgnoringCtime, identityOf, shown, stampOf, toBytePath } from '../fs/paths.js';
import type { KnownFiles, MarkerWriter } from '../fs/state-directory.js';
import type { LocalFile } from '../fs/tree.js';

export interface DatabaseCheckoutOptions {
  readonly tree: DatabaseTree;
  readonly store: Store;
  readonly known: KnownFiles;
  readonly displaced: Pick<Displaced, 'wasWatched' | 'countSetAside'>;
  readonly marker: Pick<MarkerWriter, 'suspend'>;
  readonly log: Log;
}

/** One file of a database, and its inode in the store. */
interface DatabaseFile {
  readonly suffix: Suffix;
  readonly path: string;
  readonly id: number | undefined;
  readonly local: { readonly file: LocalFile; readonly stats: BigIntStats } | undefined;
}

/**
 * Keeps the databases of `--keep FILE` on a replica equal to its store. A database is useless without its
 * journals, so if one of its files is not proven redundant, all are moved aside together (D8).
 */
export class DatabaseCheckout implements Updater {
  readonly #options: DatabaseCheckoutOptions;
  readonly #tree: DatabaseTree;
  readonly #store: Store;
  readonly #writer: FileWriter;
  readonly #locks: readonly DatabaseLock[];
  /** The status of the first main file that was found at each path, whose owner the next one gets. */
  readonly #found: (BigIntStats | undefined)[] = [];
  /** The files that were found, and have been neither compared nor written since. */
  readonly #uncompared = new WeakSet<LocalFile>();
  has_all_names = false;

  constructor(options: DatabaseCheckoutOptions) {
    const { tree, store } = options;
    this.#options = options;
    this.#tree = tree;
    this.#store = store;
    this.#writer = new FileWriter(tree, store);
    this.#locks = tree.databases.map((path) => new DatabaseLock(path));
  }

  get is_current(): boolean {
    const { dirty_names, dirty_files, unlisted } = this.#tree;
    return dirty_names.size + dirty_files.size + unlisted.size === 0;
  }

  /** Makes the next pass examine all files. */
  retryUnmovable(): void {
    this.#tree.unlisted.add(this.#tree.root);
  }

  onCommit(commit: Commit): void {
    if (commit.names.length > 0) this.retryUnmovable();
    for (const [id, before] of commit.inodes) {
      const file = this.#tree.byId(id);
      if (file?.type === 'file' && before !== undefined) this.#writer.changed(file, before, commit);
    }
  }

  *update(): Work {
    const tree = this.#tree;
    const replaced = tree.findReplaced();
    if (replaced !== undefined) throw new Error(`${shown(replaced)} was moved, deleted or replaced`);
    if (tree.unlisted.has(tree.root)) tree.list();
    for (const marks of [tree.dirty_names, tree.dirty_files]) marks.clear();
    let is_done = false;
    try {
      for (const [number, lock] of this.#locks.entries()) yield* this.#updateDatabase(number, lock);
      is_done = this.has_all_names = true;
      this.#options.marker.suspend(false);
    } catch (error) {
      // The next session must not take the writes of another process for unacknowledged commits.
      if (error instanceof KeepError) this.#options.marker.suspend(true);
      throw error;
    } finally {
      if (!is_done) this.retryUnmovable();
    }
  }

  *#updateDatabase(number: number, lock: DatabaseLock): Work {
    const examineAll = (): DatabaseFile[] => SUFFIXES.map((suffix) => this.#examine(number, suffix));
    try {
      if (examineAll().every((slot) => this.#isCurrent(slot))) {
        for (const { local } of examineAll()) if (local !== undefined) yield* this.#update(local.file);
        return;
      }
      lock.excludeOthers();
      for (const slot of examineAll()) yield* this.#compare(slot);
      const unproven = examineAll().flatMap(({ local }) => (local && !isProven(local) ? local.stats : []));
      if (unproven.length > 0) yield* this.#displace(number, unproven);
      for (const suffix of SUFFIXES) yield* this.#write(number, suffix, lock);
    } finally {
      lock.admitReaders();
    }
  }

  /** Brings the node of a name in line with the file at its path, and with the store's inode. */
  #examine(number: number, suffix: Suffix): DatabaseFile {
    const [tree, name] = [this.#tree, nameOf(number, suffix)];
    const [stats, id] = [tree.examine(name), inodeOfDatabase(this.#store, number, suffix)];
    const slot = { suffix, path: (tree.databases[number] ?? '') + suffix, id };
    const before = tree.root.entries?.get(name);
    const is_same = before?.is(stats) === true && stats !== undefined;
    // A reader that runs as root gives the WAL the owner that it already has.
    if (is_same && suffix === '-wal' && equalsIgnoringCtime(stampOf(stats), before.stamp)) {
      before.stamp = stampOf(stats);
    }
    const is_unchanged = is_same && before.stamp === stampOf(stats);
    if (is_unchanged && before.id === (id ?? 0)) return { ...slot, local: { file: before, stats } };
    for (const file of [before, stats && tree.byStats(stats)]) if (file !== undefined) tree.forget(file);
    if (stats === undefined) return { ...slot, local: undefined };
    if (suffix === '') this.#found[number] ??= stats;
    const file = this.#add(name, id ?? 0, stats);
    file.content = is_unchanged ? before.content : this.#knownContent(stats);
    this.#uncompared.add(file);
    return { ...slot, local: { file, stats } };
  }

  #knownContent(stats: BigIntStats): string | undefined {
    const [stamp, content] = this.#options.known.get(identityOf(stats))?.split(' ') ?? [];
    if (stamp !== stampOf(stats)) return undefined;
    // The databases of changesets have no versions.
    return this.#store.has_root ? content : MIXED;
  }

  #add(name: string, id: number, stats: BigIntStats): LocalFile {
    const tree = this.#tree;
    const file = tree.add(id, stats);
    tree.setName(tree.root, name, file);
    tree.watches.add(file, tree.pathOf(file) ?? '', true);
    return file;
  }

  #isCurrent({ id, local }: DatabaseFile): boolean {
    return local === undefined ? id === undefined : this.#writer.isCurrent(local.file);
  }

  /** D8: a file with an unknown history is reused only if it compares equal. */
  *#compare(slot: DatabaseFile): Work {
    const { id = 0, local } = slot;
    const inode = this.#store.table.get(id);
    if (local === undefined || !this.#uncompared.delete(local.file) || this.#isCurrent(slot)) return;
    if (inode?.size !== Number(local.stats.size)) return;
    const content = contentOf(id, inode);
    if (!(yield* needsReplacement(this.#tree.pathOf(local.file) ?? '', this.#store, id))) {
      local.file.content = content;
    }
  }

  /** Empties the path of a database. `unproven` are its files that may have other contents than the log. */
  *#displace(number: number, unproven: readonly BigIntStats[]): Work {
    const { displaced, marker, log } = this.#options;
    const path = this.#tree.databases[number] ?? '';
    const is_placeholder = unproven.length === 1 && isPlaceholder(path);
    if (is_placeholder || (yield* this.#hasCommitsOfStore(number))) removeDatabase(path);
    else if (unproven.every((stats) => displaced.wasWatched(stats))) discardDatabase(path, log);
    else {
      marker.suspend(true);
      displaced.countSetAside(toBytePath(path), setAsidePaths(path).length);
      setAsideDatabase(path, log);
    }
  }

  /** Whether the database differs from the store only by a checkpoint, or by frames without a commit. */
  *#hasCommitsOfStore(number: number): Work<boolean> {
    const { table, contents } = this.#store;
    const examineAll = (): DatabaseFile[] => SUFFIXES.map((suffix) => this.#examine(number, suffix));
    const [main, wal, journal] = examineAll();
    const versions = (): string =>
      JSON.stringify(
        examineAll().map(({ id = 0, local }) => [id, contents.get(id)?.version, local?.file.stamp]),
      );
    const has_staged = [main?.id, wal?.id].some(
      (id = 0) => contents.sizeOf(id) !== (table.get(id)?.size ?? 0),
    );
    const stored = storedFiles(this.#store, number);
    if (stored === undefined || main?.local === undefined || has_staged) return false;
    if ((journal?.local?.stats.size ?? 0n) > 0n || contents.sizeOf(journal?.id ?? 0) > 0) return false;
    const before = versions();
    try {
      return (yield* haveEqualCommits(main.path, stored)) && versions() === before;
    } catch (error) {
      if (isDiskError(error)) return false;
      throw error;
    }
  }

  *#write(number: number, suffix: Suffix, lock: DatabaseLock): Work {
    const { id, local } = this.#examine(number, suffix);
    if (local?.file.content !== undefined && id !== undefined && (yield* this.#writer.update(local.file))) {
      return;
    }
    // The file may have changed during the update.
    const slot = this.#examine(number, suffix);
    if (slot.local !== undefined) {
      if (!isProven(slot.local)) {
        this.retryUnmovable();
        return;
      }
      unlinkSync(slot.path);
      this.#tree.forget(slot.local.file);
    }
    if (slot.id === undefined) return;
    const file = this.#create(number, slot, slot.id);
    lock.excludeOthers();
    yield* this.#update(file);
  }

  /** A file that cannot be updated is replaced by the next pass. */
  *#update(file: LocalFile): Work {
    if (yield* this.#writer.update(file)) return;
    file.content &&= MIXED;
    this.retryUnmovable();
  }

  #create(number: number, { path, suffix }: DatabaseFile, id: number): LocalFile {
    closeSync(openSync(path, 'wx', 0o600));
    // A program that root starts may switch to another user, who must be able to write the file.
    const { uid, gid } = this.#found[number] ?? statSync(dirname(path));
    if (process.getuid?.() === 0) lchownSync(path, Number(uid), Number(gid));
    const file = this.#add(nameOf(number, suffix), id, statSync(path, { bigint: true }));
    this.#writer.created(file);
    return file;
  }

  /** D10: compares one file with the store, whose contents were just verified, and replaces it if it differs. */
  *audit(id: number): Work {
    const file = this.#tree.byId(id);
    const path = file && this.#tree.pathOf(file);
    if (file === undefined || path === undefined) return;
    if (!(yield* needsReplacement(path, this.#store, id, () => this.#writer.isCurrent(file)))) return;
    const stats = this.#tree.locate(file)?.stats;
    if (stats === undefined || stampOf(stats) !== file.stamp) return;
    this.#options.log(
      'warn',
      'keep-damaged',
      `${shown(path)} is unreadable or differs from the replica; replacing it`,
    );
    file.content = undefined;
    this.retryUnmovable();
  }

  /** Throws if another process has a database open, because its wal-index describes other files. */
  restrict(modes: readonly number[] = []): void {
    const tree = this.#tree;
    for (const [number, path] of tree.databases.entries()) {
      this.#locks[number]?.excludeOthers();
      rmSync(`${path}-shm`, { force: true });
      dropSuperJournal(toBytePath(`${path}-journal`));
      const file = tree.root.entries?.get(String(number));
      if (this.#store.has_root || file === undefined) continue;
      // The capture must find the databases of changesets, to give them their names and modes.
      chmodSync(path, Number(this.#found[number]?.mode ?? modes[number] ?? 0o600) & PERMISSION_BITS);
      tree.forget(file);
    }
    if (!this.#store.has_root) this.retryUnmovable();
  }

  close(): void {
    for (const lock of this.#locks) lock.close();
  }
}

function isProven({ file, stats }: NonNullable<DatabaseFile['local']>): boolean {
  return file.content !== undefined || stats.size === 0n;
}
