/**
 * Keeps the databases of `--keep FILE` on a replica equal to its store.
 *
 * `Checkout` treats each name on its own. That is not enough here: a database consists of a main file and its
 * journals (`-wal` and `-journal`), and is useless or corrupt without them. The unit of this checkout is
 * therefore the database. It never touches unrelated files next to it.
 *
 * Normally a commit has only appended frames to the WAL, and `FileWriter` copies them. In general,
 * `#updateDatabase` takes these steps for a database that differs from the store:
 *
 * 1. Take SQLite's exclusive lock. While a connection prevents that, the update is postponed.
 * 2. Compare the files whose history is unknown with the store. A file is *proven* if it is empty, or known
 *    to have only replicated contents.
 * 3. If a file is still unproven, remove the whole database from its path (`#displace`).
 * 4. Update, create or delete each file, and admit readers again.
 *
 * In step 3, `destinationOf` decides whether the database is deleted, or becomes `DATABASE.discarded` or
 * `DATABASE.before-N`.
 *
 * Invariants:
 *
 * - An unproven file is never written to, and leaves its path only together with its main file and
 *   any unproven journal (D8).
 * - A file that another process has open is never changed, and leaves only through `FileUsers.remove` (D18,
 *   D19).
 * - After a pass that fails or cannot finish a file, `is_current` is false, so another pass follows.
 */
import { closeSync, lchownSync, openSync, rmSync, statSync, unlinkSync, type BigIntStats } from 'node:fs';
import { dirname } from 'node:path';
import { isDiskError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import type { Work } from '../common/work.js';
import { isPlaceholder } from '../legacy/placeholder.js';
import { discardDatabase, removeDatabase, setAsideDatabase, setAsidePaths } from './set-aside.js';
import { dropSuperJournal } from '../checkout/super-journals.js';
import { haveEqualCommits } from '../sqlite/committed-state.js';
import { inodeOfDatabase, nameOf, storedFiles, SUFFIXES, type Suffix } from '../store/database-layout.js';
import type { Commit, Store } from '../store/store.js';
import { identifyContent, MIXED } from '../fs/compare.js';
import type { DatabaseTree } from './database-tree.js';
import { renewWalStamp } from '../checkout/companions.js';
import { DatabaseLock } from '../checkout/database-lock.js';
import type { Displaced } from '../checkout/displaced.js';
import type { FileUsers } from '../checkout/file-users.js';
import { FileWriter } from '../checkout/file-writer.js';
import type { Updater } from '../checkout/scheduler.js';
import { shown, stampOf, toBytePath } from '../fs/paths.js';
import type { Owners } from '../fs/owners.js';
import { knownFileOf, type KnownFiles } from '../fs/state-directory.js';
import type { LocalFile } from '../fs/tree.js';
import { prepareConversion, UNCONVERTED_CONTENT } from '../legacy/changeset-checkout.js';
import { destinationOf, type DatabaseFacts } from '../checkout/destination.js';
import type { MarkerWriter } from '../fs/directory-marker.js';

export interface DatabaseCheckoutOptions {
  readonly tree: DatabaseTree;
  readonly store: Store;
  readonly known: KnownFiles;
  readonly displaced: Pick<Displaced, 'wasWatched' | 'countSetAside'>;
  readonly users: FileUsers;
  readonly owners: Owners;
  readonly marker: Pick<MarkerWriter, 'report'>;
  readonly log: Log;
}

/** One file of a database, and its inode in the store. */
interface DatabaseFile {
  readonly suffix: Suffix;
  readonly path: string;
  readonly id: number | undefined;
  readonly local: { readonly file: LocalFile; readonly stats: BigIntStats } | undefined;
}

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
    this.#writer = new FileWriter(options);
    for (const path of tree.databases.map(toBytePath)) options.users.locks.set(path, new DatabaseLock(path));
    this.#locks = [...options.users.locks.values()];
  }

  get is_current(): boolean {
    const { dirty_names, dirty_files, unlisted } = this.#tree;
    return dirty_names.size + dirty_files.size + unlisted.size === 0;
  }

  retryUnmovable(): void {
    this.#markAll();
  }

  /** Requests another pass, which examines all files. */
  #markAll(): void {
    this.#tree.unlisted.add(this.#tree.root);
  }

  onCommit(commit: Commit): void {
    if (commit.names.length > 0) this.#markAll();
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
    tree.dirty_names.clear();
    tree.dirty_files.clear();
    let is_done = false;
    try {
      for (const [number, lock] of this.#locks.entries()) yield* this.#updateDatabase(number, lock);
      yield* this.#options.users.sweep();
      this.has_all_names = true;
      is_done = true;
    } finally {
      if (!is_done) this.#markAll();
      for (const lock of this.#locks) lock.admitReaders();
    }
  }

  *#updateDatabase(number: number, lock: DatabaseLock): Work {
    const { users } = this.#options;
    const is_current = this.#examineAll(number).every((examined) => this.#isCurrent(examined));
    if (is_current && !users.is_promoting) {
      // Only attributes can differ, and setting them needs no lock.
      for (const { local } of this.#examineAll(number)) {
        if (local !== undefined) yield* this.#update(local.file);
      }
      return;
    }
    const may_proceed = yield* this.#excludeReaders(number, lock);
    if (!may_proceed) return;
    if (users.is_promoting) {
      // A leftover wal-index describes earlier files, and may belong to another user than the program's.
      const index = `${this.#tree.databases[number]}-shm`;
      users.remove(toBytePath(index), () => rmSync(index, { force: true }));
    }
    for (const examined of this.#examineAll(number)) yield* this.#compare(examined);
    const unproven = this.#examineAll(number).filter((examined) => !this.#isProven(examined));
    if (unproven.length > 0) yield* this.#displace(number, unproven);
    for (const suffix of SUFFIXES) yield* this.#write(number, suffix, lock);
    const main = this.#examine(number, '');
    if (main.local !== undefined && this.#isCurrent(main)) users.noteUpdated(main.local.file);
  }

  /**
   * Returns false if the update is postponed. It may proceed without the lock if the files are to be
   * replaced.
   */
  *#excludeReaders(number: number, lock: DatabaseLock): Work<boolean> {
    const { users } = this.#options;
    const { path, local: main } = this.#examine(number, '');
    if (main === undefined) return true;
    const is_excluded = yield* users.waitFor(main.file, () => lock.tryExclude());
    if (is_excluded) return true;
    // The marker must not come to cover a foreign write, so that is set aside at once.
    if (this.#examineAll(number).some((examined) => !this.#isProven(examined))) return true;
    const is_postponed = users.postpone(main.file, toBytePath(path));
    if (is_postponed) this.#markAll();
    return !is_postponed;
  }

  /** The files and the store can change whenever a pass yields, so each step examines them again. */
  #examineAll(number: number): DatabaseFile[] {
    return SUFFIXES.map((suffix) => this.#examine(number, suffix));
  }

  /**
   * Brings the tree's `LocalFile` for a name in line with the file at its path, and with the store's inode.
   */
  #examine(number: number, suffix: Suffix): DatabaseFile {
    const tree = this.#tree;
    const name = nameOf(number, suffix);
    const stats = tree.examine(name);
    const id = inodeOfDatabase(this.#store, number, suffix);
    const path = (tree.databases[number] ?? '') + suffix;
    const before = tree.root.entries?.get(name);
    const is_same = before?.is(stats) === true && stats !== undefined;
    if (is_same) renewWalStamp(before, path, stats);
    const is_unchanged = is_same && before.stamp === stampOf(stats);
    if (is_unchanged && before.id === (id ?? 0)) return { suffix, path, id, local: { file: before, stats } };
    for (const file of [before, stats && tree.byStats(stats)]) if (file !== undefined) tree.forget(file);
    if (stats === undefined) return { suffix, path, id, local: undefined };
    if (suffix === '') this.#found[number] ??= stats;
    const file = this.#add(name, id ?? 0, stats);
    file.content = is_unchanged ? before.content : this.#knownContent(stats);
    this.#uncompared.add(file);
    return { suffix, path, id, local: { file, stats } };
  }

  /**
   * Returns the contents that an earlier session has recorded for a file, if its stamp is unchanged since.
   */
  #knownContent(stats: BigIntStats): string | undefined {
    const record = knownFileOf(this.#options.known, stats);
    if (record?.stamp !== stampOf(stats)) return undefined;
    return this.#store.has_root ? record.content : UNCONVERTED_CONTENT;
  }

  #add(name: string, id: number, stats: BigIntStats): LocalFile {
    const tree = this.#tree;
    const file = tree.add(id, stats);
    tree.setName(tree.root, name, file);
    tree.watches.add(file, tree.pathOf(file) ?? '', true);
    this.#options.users.noteOpened(file);
    return file;
  }

  /** Whether deleting the file, if there is one, would lose nothing. */
  #isProven({ suffix, path, local }: DatabaseFile): boolean {
    if (local === undefined || local.file.content !== undefined) return true;
    if (local.stats.size > 0n) return false;
    // A command such as `gunzip < backup.gz > app.db` truncates the file long before it writes to it.
    return suffix !== '' || !this.#options.users.isPathInUse(toBytePath(path));
  }

  #isCurrent({ id, local }: DatabaseFile): boolean {
    return local === undefined ? id === undefined : this.#writer.isCurrent(local.file);
  }

  /**
   * A file with an unknown history may have unreplicated writes, so it is reused only if it compares equal
   * (D8).
   */
  *#compare(examined: DatabaseFile): Work {
    const { id = 0, local } = examined;
    const inode = this.#store.table.get(id);
    if (local === undefined) return;
    const was_uncompared = this.#uncompared.delete(local.file);
    if (!was_uncompared || this.#isCurrent(examined)) return;
    if (inode?.size !== Number(local.stats.size)) return;
    const content = yield* identifyContent(this.#tree.pathOf(local.file) ?? '', this.#store, id);
    if (content !== undefined) local.file.content = content;
  }

  /** Empties the path of a database. `unproven` are its files that may have other contents than the log. */
  *#displace(number: number, unproven: readonly DatabaseFile[]): Work {
    const { displaced, users, marker, log } = this.#options;
    const path = this.#tree.databases[number] ?? '';
    const contents = yield* this.#examineContents(number, unproven);
    const main = inodeOfDatabase(this.#store, number, '') ?? 0;
    const was_watched = unproven.every(
      ({ local }) => local !== undefined && displaced.wasWatched(local.stats),
    );
    const { destination } = destinationOf({
      kind: 'database',
      contents,
      provenance: was_watched ? 'watched' : 'unwatched',
      is_in_store: (this.#store.table.get(main)?.size ?? 0) > 0,
    });
    users.remove(toBytePath(path), () => {
      if (destination === 'delete') {
        removeDatabase(path);
      } else if (destination === 'discarded') {
        discardDatabase(path, log);
      } else {
        marker.report({ type: 'only-copies' });
        displaced.countSetAside(toBytePath(path), setAsidePaths(path).length);
        this.#deleteProvenJournals(number);
        setAsideDatabase(path, log);
      }
    });
  }

  *#examineContents(number: number, unproven: readonly DatabaseFile[]): Work<DatabaseFacts['contents']> {
    if (unproven.length === 1 && isPlaceholder(this.#tree.databases[number] ?? '')) return 'no-data';
    return (yield* this.#hasCommitsOfStore(number)) ? 'replicated' : 'unproven';
  }

  /**
   * Every commit in a proven journal is in the log. Beside it, the main file may be one that the user has
   * copied there, which SQLite would overwrite with the journal's pages at the next open.
   */
  #deleteProvenJournals(number: number): void {
    const [, ...journals] = this.#examineAll(number);
    // After a write to one journal, SQLite may need the other to recover.
    if (!journals.every((journal) => this.#isProven(journal))) return;
    // An empty journal does no harm, and its connection may be about to commit to it.
    for (const { path, local } of journals) {
      if (local !== undefined && local.stats.size > 0n) rmSync(path, { force: true });
    }
  }

  /** Whether the database differs from the store only by a checkpoint, or by frames without a commit. */
  *#hasCommitsOfStore(number: number): Work<boolean> {
    const { table, contents } = this.#store;
    const [main, wal, journal] = this.#examineAll(number);
    const versions = (): string =>
      JSON.stringify(
        this.#examineAll(number).map(({ id = 0, local }) => [
          id,
          contents.get(id)?.version,
          local?.file.stamp,
        ]),
      );
    const has_staged = [main?.id, wal?.id].some(
      (id = 0) => contents.sizeOf(id) !== (table.get(id)?.size ?? 0),
    );
    const stored = storedFiles(this.#store, number);
    if (stored === undefined || main?.local === undefined || has_staged) return false;
    // `haveEqualCommits` does not apply a rollback journal.
    const has_journal = (journal?.local?.stats.size ?? 0n) > 0n || contents.sizeOf(journal?.id ?? 0) > 0;
    if (has_journal) return false;
    const before = versions();
    try {
      return (yield* haveEqualCommits(main.path, stored)) && versions() === before;
    } catch (error) {
      if (isDiskError(error)) return false;
      throw error;
    }
  }

  /**
   * Updates one file in place if possible. Otherwise deletes it if it is proven, and creates it if the store
   * has it.
   */
  *#write(number: number, suffix: Suffix, lock: DatabaseLock): Work {
    const { id, local } = this.#examine(number, suffix);
    if (local?.file.content !== undefined && id !== undefined) {
      const is_updated = yield* this.#writer.update(local.file);
      if (is_updated) return;
    }
    // The file may have changed during the update.
    const examined = this.#examine(number, suffix);
    if (examined.local !== undefined) {
      if (!this.#isProven(examined)) {
        this.#markAll();
        return;
      }
      this.#options.users.remove(toBytePath(examined.path), () => unlinkSync(examined.path));
      this.#tree.forget(examined.local.file);
    }
    if (examined.id === undefined) return;
    const file = this.#create(number, examined, examined.id);
    // A lock belongs to a file, so a new main file must be locked again.
    lock.tryExclude();
    yield* this.#update(file);
  }

  /** A file that cannot be updated is replaced by the next pass. */
  *#update(file: LocalFile): Work {
    if (yield* this.#writer.update(file)) return;
    file.content &&= MIXED;
    this.#markAll();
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

  *audit(id: number): Work {
    const file = this.#tree.byId(id);
    if (file !== undefined && (yield* this.#writer.isDamaged(file))) this.#markAll();
  }

  restrict(modes: readonly number[] = []): void {
    const tree = this.#tree;
    for (const [number, path] of tree.databases.entries()) {
      dropSuperJournal(toBytePath(`${path}-journal`));
      if (!this.#store.has_root) {
        prepareConversion(tree, number, path, this.#found[number]?.mode ?? modes[number]);
      }
    }
    if (!this.#store.has_root) this.#markAll();
  }

  close(): void {
    for (const lock of this.#locks) lock.close();
  }
}
