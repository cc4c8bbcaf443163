/**
 * One attempt to read everything that has changed in the directory. `Capture` repeats attempts until one is
 * valid.
 *
 * Files are read one after another while the program runs, so the result could mix states that never existed
 * together. An attempt is therefore optimistic: `run` reads, and `validate` checks that nothing has changed
 * meanwhile. If the program writes `a` and then `b` after `a` was read, the event for `a` marks it again, and
 * the attempt is invalid.
 *
 * A file is marked if the tree lists it as changed. Its stamp is its size, mtime and ctime. A stamp is racy
 * if another write could leave it unchanged, as within one clock tick. A file is silent if it can change
 * without an event or a new stamp, as through a writable shared mapping. The steps are:
 *
 * 1. Examine the marked names (scanner.ts).
 * 2. Take the stamps of the files that may have a writer, and mark those that have changed (open-files.ts).
 * 3. Compare the checkpointed pages of SQLite databases (journals/wal-tracker.ts).
 * 4. Read the program's mappings to find the silent files.
 * 5. Compare the other marked files with the store: in full, or the pages that their journals list
 *    (journals/journal-tracker.ts).
 * 6. Compare the new frames of each WAL.
 * 7. Unless the program is stopped, compare the files with racy stamps a second time.
 *
 * Invariants:
 *
 * - A valid attempt has the directory as it was at one instant (D2).
 * - Stamps precede mappings, and mappings precede full comparisons. A write through a mapping that ended
 *   before step 4 is seen in step 5, and one through a mapping that began after step 4 changes a stamp of
 *   step 2.
 * - A silent file is compared only while the program is stopped. Otherwise `run` throws `PauseNeeded` (D12).
 * - Only a WAL that was read last may change before the validation. The instant is then that of its reading.
 * - A file whose comparison has not finished is marked, so an attempt can be abandoned at any `yield`.
 */
import { closeSync, fstatSync, type BigIntStats } from 'node:fs';
import type { Work } from '../common/work.js';
import type { Database, WalDatabases } from './journals/wal-databases.js';
import type { FileReader, Source } from './file-reader.js';
import { tryLease, writeProtect, type Abilities } from '../fs/file-system.js';
import { mayBecomeSharedMemory } from '../fs/ignore.js';
import { isLarge, type LargeFiles } from './large-files.js';
import { PauseNeeded, type OpenFiles } from './open-files.js';
import type { JournalDatabases } from './journals/journal-databases.js';
import type { Patches } from './patches.js';
import { accessing, identityOf, openFile } from '../fs/paths.js';
import type { Mappings } from './program-files.js';
import type { Scanner } from './scanner.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import type { Verifier } from './verifier.js';
import type { Compare, Extent } from './journals/wal-tracker.js';
import { MAPPED, UNWATCHED, type Silence } from './silence.js';

/** One comparison of a file with the store. */
export interface Reading {
  readonly stats: BigIntStats;
  /** Whether it covered the whole file. */
  readonly is_full: boolean;
  readonly bytes: number;
  /** The duration of a full comparison. */
  readonly ms?: number;
}

/** The state of a program that was stopped before an attempt. */
export interface Stop {
  /** Whether a thread is still in an uninterruptible system call. */
  readonly has_blocked_thread: boolean;
  /** Whether the program has not run since. */
  readonly isUnbroken: () => boolean;
}

/** The state that the attempts of an epoch share. */
export interface AttemptContext {
  readonly tree: Tree;
  readonly abilities: Abilities;
  readonly scanner: Scanner;
  readonly open: OpenFiles;
  readonly databases: WalDatabases;
  readonly journals: JournalDatabases;
  readonly verifier: Verifier;
  readonly reader: FileReader;
  readonly patches: Patches;
  readonly large: LargeFiles;
  /** The files that can change without an event or a new stamp, each with the cause (D12). */
  readonly silent: Map<LocalFile, Silence>;
  /** Lists the program's processes, and then reads their mappings. */
  readonly readMappings: () => Mappings;
  readonly onRead: (file: LocalFile, reading: Reading) => void;
}

export class CaptureAttempt {
  readonly #context: AttemptContext;
  /** Whether the program was stopped before the attempt began. */
  readonly is_stopped: boolean;
  readonly #stop: Stop | undefined;
  #mappings: Mappings | undefined;
  /** The files that were compared in full, and those with a racy stamp that were equal a second time. */
  readonly #compared = new Set<LocalFile>();
  readonly #confirmed = new Set<LocalFile>();
  /** The databases that were compared according to their journals. Each write to them causes an event. */
  readonly #journaled = new Set<LocalFile>();
  /** The last file that was read, if it is a WAL whose checksums were verified. */
  #last_wal: LocalFile | undefined;
  /** The file that is being compared. */
  current: LocalFile | undefined;

  /** `stop` is defined if the program is stopped. */
  constructor(context: AttemptContext, stop: Stop | undefined) {
    this.#context = context;
    this.#stop = stop;
    this.is_stopped = stop !== undefined;
  }

  /**
   * Returns false if nothing had changed. With `has_output`, the files of silent writers count as changed.
   */
  *run(has_output: boolean): Work<boolean> {
    const { tree, scanner, open, silent } = this.#context;
    const had_changes = findMarked(tree, undefined) !== undefined;
    // A new wal-index is recognized only once it has a header, so the scanner examines it again after a
    // write.
    for (const file of [...tree.dirty_files, ...silent.keys()]) {
      if (file.links.some(({ name }) => mayBecomeSharedMemory(name))) tree.markLinks(file);
    }
    yield* scanner.scan();
    const checked = yield* open.check();
    if (this.is_stopped) open.closeUnmapped(checked, (file) => this.#mayBeMapped(file));
    else if (open.has_many_leased) throw new PauseNeeded();
    // The scan has consumed its marks, including those that were added after `had_changes`.
    const has_changes =
      had_changes ||
      scanner.names.size + scanner.attributes.size > 0 ||
      findMarked(tree, undefined) !== undefined;
    const is_due = has_changes || (has_output && silent.size > 0);
    if (!is_due) return false;
    if (silent.size > 0 && !this.is_stopped) throw new PauseNeeded();
    for (const file of silent.keys()) tree.dirty_files.add(file);
    yield* this.#readChanged(checked.filter((file) => tree.dirty_files.has(file)));
    return true;
  }

  /** Steps 3 to 7: compares the marked files, whose stamps this attempt has taken. */
  *#readChanged(changed: readonly LocalFile[]): Work {
    const { open, databases } = this.#context;
    // The main files of databases for which a comparison of the checkpointed pages has sufficed.
    const narrowed = new Set<LocalFile>();
    for (const file of changed) {
      const is_sufficient = yield* this.#readCheckpoint(file);
      if (is_sufficient) narrowed.add(file);
    }
    const wals = new Set(
      changed.flatMap((file) => {
        const database = databases.of(file);
        return database !== undefined && (database.wal === file || narrowed.has(file)) ? database : [];
      }),
    );
    const others = changed.filter((file) => !narrowed.has(file) && !this.#isTrackedWal(file));
    this.#settleStamps(others);
    this.#findSilent(changed, others);
    for (const file of others) {
      if (databases.of(file)?.wal !== file) {
        yield* this.#read(file, (source) => this.#compareAll(file, source));
      }
    }
    for (const database of wals) yield* this.#readWal(database, others.includes(database.wal));
    if (this.is_stopped) return;
    for (const file of others) {
      if (open.isRacy(file) && !this.#journaled.has(file)) yield* this.#confirm(file);
    }
  }

  /**
   * A racy stamp costs a second comparison. For a large file, it is cheaper to wait for the clock to tick.
   */
  #settleStamps(files: readonly LocalFile[]): void {
    const { abilities, open, journals } = this.#context;
    if (abilities.timestamps !== 'coarse') return;
    const racy = files.filter((file) => isLarge(file) && open.isRacy(file) && !journals.isNarrowing(file));
    if (racy.length === 0) return;
    open.settleStamps(racy);
    // The stamps now count as taken after the tick, and stamps must precede mappings.
    if (this.#mappings === undefined) return;
    this.#mappings = undefined;
    this.#readMappings();
  }

  /**
   * Whether the program has a shared mapping of the file that is writable; undefined if it has none at all.
   */
  #mappingOf(file: LocalFile): boolean | undefined {
    const { shared } = this.#readMappings();
    const [inode_number = ''] = file.identity.split('/');
    const by_inode = shared.get(inode_number);
    const by_path = shared.get(this.#context.tree.pathOf(file) ?? '');
    if (by_inode === true || by_path === true) return true;
    return by_inode ?? by_path;
  }

  #mayBeMapped(file: LocalFile): boolean {
    return this.#readMappings().is_incomplete || this.#mappingOf(file) !== undefined;
  }

  /** Call only after `OpenFiles.check`: a mapping that begins later changes a stamp that has been taken. */
  #readMappings(): Mappings {
    if (this.#mappings === undefined) {
      this.#mappings = this.#context.readMappings();
      if (this.#stop?.isUnbroken() === false) this.#mappings.is_incomplete = true;
    }
    return this.#mappings;
  }

  /**
   * Decides again which files are silent. `others` are those of `changed` that need a full comparison. A file
   * whose mapping is gone may have been written until then, so this attempt still compares it (D12).
   */
  #findSilent(changed: readonly LocalFile[], others: readonly LocalFile[]): void {
    const { journals, open, silent } = this.#context;
    for (const file of changed) {
      // No journal lists silent writes. A new tracker begins with a full comparison, even if the silence has
      // ended (J2).
      if (silent.has(file)) journals.forget(file);
      silent.delete(file);
    }
    for (const file of others) {
      if (!open.mayHaveWriter(file)) continue;
      const unseen = open.isTracked(file) ? undefined : this.#readMappings().unseen_writes;
      const cause = this.#mappingOf(file) === true ? MAPPED : unseen;
      if (cause !== undefined) silent.set(file, cause);
    }
    if (silent.size > 0 && !this.is_stopped) throw new PauseNeeded();
  }

  #isTrackedWal(file: LocalFile): boolean {
    const { open, databases } = this.#context;
    return databases.of(file)?.wal === file && open.isTracked(file);
  }

  /** Returns false, and leaves the file marked, if it is gone or `compare` returns undefined. */
  *#read(file: LocalFile, compare: (source: Source) => Work<BigIntStats | undefined>): Work<boolean> {
    const { tree, open, reader, onRead } = this.#context;
    const before = reader.bytes;
    const began_ms = performance.now();
    this.#last_wal = undefined;
    this.current = file;
    const stats = yield* open.read(file, this.is_stopped, (fd, path) => compare({ id: file.id, fd, path }));
    this.current = undefined;
    const ms = performance.now() - began_ms;
    if (stats === undefined) tree.dirty_files.add(file);
    else onRead(file, { stats, is_full: this.#compared.has(file), bytes: reader.bytes - before, ms });
    yield;
    return stats !== undefined;
  }

  *#compareAll(file: LocalFile, source: Source): Work<BigIntStats> {
    const { abilities, open, silent } = this.#context;
    if (file.watch === 0 && !silent.has(file)) this.#coverDirectWrites(file, source);
    // A dirty page can be written without a fault, and so without a new ctime: after `mprotect`, or through a
    // mapping that the list lacks. After writeback, the next write causes a fault.
    if (this.#mappings !== undefined && open.mayHaveWriter(file) && !silent.has(file)) {
      accessing(source.path, () => writeProtect(abilities, source.fd));
    }
    return yield* this.#compareContents(file, source);
  }

  /** Compares the whole file, unless it is a database whose journals list the written pages (D16). */
  *#compareContents(file: LocalFile, source: Source): Work<BigIntStats> {
    const { journals, large, open, reader, silent, verifier } = this.#context;
    const extent = silent.has(file) ? undefined : yield* journals.changes(file, source);
    if (extent === undefined) large.beginComparison(file, open.mayHaveWriter(file) && open.isRacy(file));
    const stats = yield* reader.compareFile(source, extent);
    journals.compared(file, Number(stats.size));
    if (extent === undefined) {
      this.#compared.add(file);
      verifier.forget(file);
    } else {
      this.#journaled.add(file);
      verifier.noteNarrowed(file, extent);
    }
    return stats;
  }

  /**
   * A write with `O_DIRECT` sets ctime before its data arrives, and holds no lock for which the comparison
   * would wait, so only its event shows that it has ended. Before a file without a watch is compared, this
   * rules out such a write, or gets a watch, or makes the file silent.
   */
  #coverDirectWrites(file: LocalFile, { fd, path }: Source): void {
    const { abilities, tree, silent } = this.#context;
    const lease = abilities.leases === 'none' ? 'failed' : tryLease(fd);
    if (lease === 'granted') return;
    accessing(path, () => tree.watches.addInsteadOfIdle(file, fd));
    if (file.watch !== 0) return;
    if (!this.is_stopped) throw new PauseNeeded();
    // No later lease would end the silence of such a file, but a thread that has stopped is in no system
    // call.
    if (lease === 'failed' && this.#stop?.has_blocked_thread === false) return;
    silent.set(file, UNWATCHED);
  }

  /**
   * If `file` is a tracked database, compares the pages that checkpoints have written (D7). Returns whether
   * that suffices. Its mark is cleared before the WAL is read and its stamp stays, so a later checkpoint
   * invalidates the attempt.
   */
  *#readCheckpoint(file: LocalFile): Work<boolean> {
    const { tree, open, databases, reader, verifier, onRead } = this.#context;
    const database = databases.of(file);
    if (database?.main !== file || !open.isTracked(file)) return false;
    let stats: BigIntStats | undefined;
    open.beginPartialRead(file);
    try {
      yield* this.#readWal(database, false);
      // The tracker must know of every close that preceded the writes whose mark was cleared.
      open.drain();
      const extent = database.tracker.checkpointed();
      const before = reader.bytes;
      stats = extent && (yield* this.#compareAgain(file, extent));
      if (extent === undefined || stats === undefined) return false;
      verifier.noteNarrowed(file, extent);
      onRead(file, { stats, is_full: false, bytes: reader.bytes - before });
      return true;
    } finally {
      this.#last_wal = undefined;
      if (stats === undefined) tree.dirty_files.add(file);
    }
  }

  /** Compares a file without consuming its events or renewing its stamp. Returns undefined if it is gone. */
  *#compareAgain(file: LocalFile, extent?: Extent): Work<BigIntStats | undefined> {
    const path = this.#context.tree.pathOf(file) ?? '';
    const fd = accessing(path, () => openFile(path));
    if (fd === undefined) return undefined;
    try {
      if (identityOf(fstatSync(fd, { bigint: true })) !== file.identity) return undefined;
      return yield* this.#context.reader.compareFile({ id: file.id, fd, path }, extent);
    } finally {
      closeSync(fd);
    }
  }

  /**
   * Compares the new frames of a WAL (D7). The fallback, a full comparison, is sound only after `#findSilent`
   * has examined the WAL, which `may_compare_all` states. Without that, the WAL stays marked instead.
   */
  *#readWal({ main, wal, tracker }: Database, may_compare_all: boolean): Work {
    const { tree, open, reader } = this.#context;
    const { resets } = tracker;
    const compareAll = (source: Source): Work<BigIntStats> => this.#compareAll(wal, source);
    const is_read = yield* this.#read(wal, function* (source) {
      const compare: Compare = (range, size, onBytes) => reader.compare(source, size, range, onBytes);
      const stats = open.mayHaveWriter(main) ? yield* tracker.scan(source.fd, compare) : undefined;
      // The next attempt will not see this reset again, so nothing that can fail may precede the mark.
      if (tracker.resets > resets) tree.dirty_files.add(main);
      // Without a watch on both files, a scan proves nothing about later writes.
      if (stats !== undefined && open.isTracked(wal)) return stats;
      tracker.is_current = false;
      return may_compare_all ? yield* compareAll(source) : undefined;
    });
    // The last connection deletes the WAL after its checkpoint, so a WAL that is gone may have had unseen
    // frames.
    if (!is_read) tracker.is_current = false;
    if (open.isTracked(wal)) this.#last_wal = wal;
  }

  /**
   * A racy stamp cannot show a write during the comparison, so the file must give the same result twice (D2).
   */
  *#confirm(file: LocalFile): Work {
    const { tree, patches } = this.#context;
    const { revision } = patches;
    const stats = tree.dirty_files.has(file) ? undefined : yield* this.#compareAgain(file);
    if (stats !== undefined && patches.revision === revision) this.#confirmed.add(file);
  }

  /**
   * Returns a file or directory that may have changed since it was read; undefined if the attempt is valid
   * (D2).
   *
   * An attempt `is_fresh` if it began during the current request. All writes for which output waits then
   * precede it, so it may lack later ones, such as new frames in its last WAL. An older attempt may lack
   * none.
   */
  validate(is_fresh: boolean): LocalFile | undefined {
    const is_still_stopped = this.#stop?.isUnbroken() === true;
    const isProven = (file: LocalFile): boolean =>
      this.#journaled.has(file) ||
      (is_still_stopped && this.#compared.has(file)) ||
      (is_fresh && this.#confirmed.has(file));
    return findChanged(this.#context, is_fresh ? this.#last_wal : undefined, isProven);
  }
}

/** Returns a file other than `except` that is not known to be as it was read. */
export function findChanged(
  { tree, open, silent }: AttemptContext,
  except?: LocalFile,
  isProven: (file: LocalFile) => boolean = () => false,
): LocalFile | undefined {
  open.drain();
  return (
    findMarked(tree, except) ??
    [...silent.keys()].find((file) => !isProven(file) && tree.relativePath(file) !== undefined) ??
    open.findChanged(except, isProven)
  );
}

/** Returns a reachable file or directory with unread changes, other than `except`. */
function findMarked(tree: Tree, except: LocalFile | undefined): LocalFile | undefined {
  for (const files of [tree.dirty_files, tree.dirty_names.keys(), tree.unlisted]) {
    for (const file of files) if (file !== except && tree.relativePath(file) !== undefined) return file;
  }
  return undefined;
}
