import { closeSync, fstatSync, type BigIntStats } from 'node:fs';
import type { Work } from '../common/work.js';
import type { Database, WalDatabases } from './wal-databases.js';
import type { FileReader, Source } from './file-reader.js';
import { tryLease, writeProtect, type Abilities } from '../fs/file-system.js';
import { mayBecomeSharedMemory } from '../fs/ignore.js';
import { PauseNeeded, type OpenFiles } from './open-files.js';
import type { Patches } from './patches.js';
import { accessing, identityOf, openFile } from '../fs/paths.js';
import type { Mappings } from './program-files.js';
import type { Scanner } from './scanner.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import type { Compare, Extent } from './wal-tracker.js';

/** One comparison of a file with the store. */
export interface Reading {
  readonly stats: BigIntStats;
  /** Whether it covered the whole file. */
  readonly is_full: boolean;
  readonly bytes: number;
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
  readonly reader: FileReader;
  readonly patches: Patches;
  /** D12: the files that can change without an event or a new stamp, each with the cause. */
  readonly silent: Map<LocalFile, string>;
  /** Lists the program's processes, and then reads their mappings. */
  readonly readMappings: () => Mappings;
  readonly onRead: (file: LocalFile, reading: Reading) => void;
}

/**
 * One attempt to read everything that has changed (docs/design/replication.md). The order of
 * its steps matters: names, leases and stamps, mappings, contents, and the WALs last.
 */
export class CaptureAttempt {
  readonly #context: AttemptContext;
  /** Whether the program was stopped before the attempt began. */
  readonly is_stopped: boolean;
  readonly #stop: Stop | undefined;
  #mappings: Mappings | undefined;
  /** The files that were compared in full, and those with a racy stamp that were equal a second time. */
  readonly #compared = new Set<LocalFile>();
  readonly #confirmed = new Set<LocalFile>();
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

  /** Returns false if nothing had changed. With `has_output`, the files of silent writers count as changed. */
  *run(has_output: boolean): Work<boolean> {
    const { tree, scanner, open, silent } = this.#context;
    const had_changes = findMarked(tree, undefined) !== undefined;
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
    this.#findSilent(changed, others);
    for (const file of others) {
      if (databases.of(file)?.wal !== file) {
        yield* this.#read(file, (source) => this.#compareAll(file, source));
      }
    }
    for (const database of wals) yield* this.#readWal(database, others.includes(database.wal));
    if (this.is_stopped) return;
    for (const file of others) if (open.isRacy(file)) yield* this.#confirm(file);
  }

  /** Whether the program has a shared mapping of the file that is writable; undefined if it has none at all. */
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

  /** D12: a file that stops being silent in this attempt is still compared in it. */
  #findSilent(changed: readonly LocalFile[], others: readonly LocalFile[]): void {
    const { open, silent } = this.#context;
    for (const file of changed) silent.delete(file);
    for (const file of others) {
      if (!open.mayHaveWriter(file)) continue;
      const unseen = open.isTracked(file) ? undefined : this.#readMappings().unseen_writes;
      const cause = this.#mappingOf(file) === true ? 'it has a writable memory mapping' : unseen;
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
    this.#last_wal = undefined;
    this.current = file;
    const stats = yield* open.read(file, this.is_stopped, (fd, path) => compare({ id: file.id, fd, path }));
    this.current = undefined;
    if (stats === undefined) tree.dirty_files.add(file);
    else onRead(file, { stats, is_full: this.#compared.has(file), bytes: reader.bytes - before });
    yield;
    return stats !== undefined;
  }

  *#compareAll(file: LocalFile, source: Source): Work<BigIntStats> {
    const { abilities, open, reader, silent } = this.#context;
    if (file.watch === 0 && !silent.has(file)) this.#coverDirectWrites(file, source);
    // A dirty page can be written without a fault: after `mprotect`, or through a mapping that the list lacks.
    if (this.#mappings !== undefined && open.mayHaveWriter(file) && !silent.has(file)) {
      accessing(source.path, () => writeProtect(abilities, source.fd));
    }
    this.#compared.add(file);
    return yield* reader.compareFile(source);
  }

  /**
   * A write with `O_DIRECT` sets ctime before its data arrives, and holds no lock for which the comparison would wait,
   * so only its event shows that it has ended. Before a file without a watch is compared, this rules out such a write,
   * or gets a watch, or makes the file silent.
   */
  #coverDirectWrites(file: LocalFile, { fd, path }: Source): void {
    const { abilities, tree, silent } = this.#context;
    const lease = abilities.leases === 'none' ? 'failed' : tryLease(fd);
    if (lease === 'granted') return;
    accessing(path, () => tree.watches.addInsteadOfIdle(file, fd));
    if (file.watch !== 0) return;
    if (!this.is_stopped) throw new PauseNeeded();
    // No later lease would end the silence of such a file, but a thread that has stopped is in no system call.
    if (lease === 'failed' && this.#stop?.has_blocked_thread === false) return;
    silent.set(file, 'it may be open for writing, and fs.inotify.max_user_watches is too low to watch it');
  }

  /**
   * D7: compares the pages that checkpoints have written. Returns false unless that suffices for `file`. Its
   * mark is cleared before the WAL is read and its stamp stays, so a later checkpoint invalidates the attempt.
   */
  *#readCheckpoint(file: LocalFile): Work<boolean> {
    const { tree, open, databases, reader, onRead } = this.#context;
    const database = databases.of(file);
    if (database?.main !== file || !open.isTracked(file)) return false;
    let stats: BigIntStats | undefined;
    open.beginPartialRead(file);
    try {
      yield* this.#readWal(database, false);
      const extent = database.tracker.checkpointed();
      const before = reader.bytes;
      stats = extent && (yield* this.#compareAgain(file, extent));
      if (stats !== undefined) onRead(file, { stats, is_full: false, bytes: reader.bytes - before });
      return stats !== undefined;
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
   * D7: compares the new frames of a WAL. If that is not possible, it compares the whole file, but only if it
   * `may_compare_all` by the search for silent writers.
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
    if (open.isTracked(wal) && is_read) this.#last_wal = wal;
  }

  /** D2: a stamp that is too recent validates nothing, so the file must compare equal a second time. */
  *#confirm(file: LocalFile): Work {
    const { tree, patches } = this.#context;
    const { revision } = patches;
    const stats = tree.dirty_files.has(file) ? undefined : yield* this.#compareAgain(file);
    if (stats !== undefined && patches.revision === revision) this.#confirmed.add(file);
  }

  /**
   * D2: returns a file or directory that may have changed since it was read; undefined if the attempt is valid.
   * Only an attempt that `is_fresh`, having begun after the last request, may lack later writes: it has the
   * directory as it was when its last WAL was read.
   */
  validate(is_fresh: boolean): LocalFile | undefined {
    const is_still_stopped = this.#stop?.isUnbroken() === true;
    const isProven = (file: LocalFile): boolean =>
      (is_still_stopped && this.#compared.has(file)) || (is_fresh && this.#confirmed.has(file));
    return findChanged(this.#context, is_fresh ? this.#last_wal : undefined, isProven);
  }
}

/** Returns a node other than `except` that is not known to be as it was read. */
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

/** Returns a reachable node with unread changes, other than `except`. */
function findMarked(tree: Tree, except: LocalFile | undefined): LocalFile | undefined {
  for (const files of [tree.dirty_files, tree.dirty_names.keys(), tree.unlisted]) {
    for (const file of files) if (file !== except && tree.relativePath(file) !== undefined) return file;
  }
  return undefined;
}
