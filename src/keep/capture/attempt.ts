import { closeSync, fstatSync, type BigIntStats } from 'node:fs';
import type { Work } from '../common/work.js';
import type { Database, Databases } from './wal-databases.js';
import type { FileReader, Source } from './file-reader.js';
import { tryLease, writeProtect, type Abilities } from '../fs/file-system.js';
import { mayBecomeSharedMemory } from '../fs/ignore.js';
import { PauseNeeded, type OpenFiles } from './open-files.js';
import type { Patches } from './patches.js';
import { accessing, identityOf, openFile } from '../fs/paths.js';
import type { Mappings } from './program-files.js';
import type { Scanner } from './scanner.js';
import type { Node, Tree } from '../fs/tree.js';
import type { Compare, Extent } from './wal-tracker.js';

/** One comparison of a file with the store. */
export interface Reading {
  readonly stats: BigIntStats;
  /** Whether it covered the whole file. */
  readonly is_full: boolean;
  readonly bytes: number;
}

/** The state of a program that was stopped before a round. */
export interface Stop {
  /** Whether a thread is still in an uninterruptible system call. */
  readonly has_blocked_thread: boolean;
  /** Whether the program has not run since. */
  readonly isUnbroken: () => boolean;
}

/** The state that the rounds of an epoch share. */
export interface RoundContext {
  readonly tree: Tree;
  readonly abilities: Abilities;
  readonly scanner: Scanner;
  readonly open: OpenFiles;
  readonly databases: Databases;
  readonly reader: FileReader;
  readonly patches: Patches;
  /** D12: the files that can change without an event or a new stamp, each with the cause. */
  readonly silent: Map<Node, string>;
  /** Lists the program's processes, and then reads their mappings. */
  readonly readMappings: () => Mappings;
  readonly onRead: (node: Node, reading: Reading) => void;
}

/**
 * One attempt to read everything that has changed (docs/design/replication.md). The order of
 * its steps matters: names, leases and stamps, mappings, contents, and the WALs last.
 */
export class Round {
  readonly #context: RoundContext;
  /** Whether the program was stopped before the round began. */
  readonly is_stopped: boolean;
  readonly #stop: Stop | undefined;
  #mappings: Mappings | undefined;
  /** The files that were compared in full, and those with a racy stamp that were equal a second time. */
  readonly #compared = new Set<Node>();
  readonly #confirmed = new Set<Node>();
  /** The last file that was read, if it is a WAL whose checksums were verified. */
  #last_wal: Node | undefined;
  /** The file that is being compared. */
  current: Node | undefined;

  /** `stop` is defined if the program is stopped. */
  constructor(context: RoundContext, stop: Stop | undefined) {
    this.#context = context;
    this.#stop = stop;
    this.is_stopped = stop !== undefined;
  }

  /** Returns false if nothing had changed. With `has_output`, the files of silent writers count as changed. */
  *run(has_output: boolean): Work<boolean> {
    const { tree, scanner, open, databases, silent } = this.#context;
    const had_changes = findMarked(tree, undefined) !== undefined;
    for (const node of [...tree.dirty_files, ...silent.keys()])
      if (node.links.some(({ name }) => mayBecomeSharedMemory(name))) tree.markLinks(node);
    yield* scanner.scan();
    const checked = yield* open.check();
    if (this.is_stopped) open.closeUnmapped(checked, (node) => this.#mayBeMapped(node));
    else if (open.has_many_leased) throw new PauseNeeded();
    // The scan has consumed its marks, including those that were added after `had_changes`.
    const has_changes =
      had_changes ||
      scanner.names.size + scanner.attributes.size > 0 ||
      findMarked(tree, undefined) !== undefined;
    const is_due = has_changes || (has_output && silent.size > 0);
    if (!is_due) return false;
    if (silent.size > 0 && !this.is_stopped) throw new PauseNeeded();
    for (const node of silent.keys()) tree.dirty_files.add(node);
    const changed = checked.filter((node) => tree.dirty_files.has(node));
    const narrowed = new Set<Node>();
    for (const node of changed) if (yield* this.#readCheckpoint(node)) narrowed.add(node);
    const wals = new Set(
      changed.flatMap((node) => {
        const database = databases.of(node);
        return database !== undefined && (database.wal === node || narrowed.has(node)) ? database : [];
      }),
    );
    const others = changed.filter((node) => !narrowed.has(node) && !this.#isTrackedWal(node));
    this.#findSilent(changed, others);
    for (const node of others)
      if (databases.of(node)?.wal !== node)
        yield* this.#read(node, (source) => this.#compareAll(node, source));
    for (const database of wals) yield* this.#readWal(database, others.includes(database.wal));
    if (!this.is_stopped) for (const node of others) if (open.isRacy(node)) yield* this.#confirm(node);
    return true;
  }

  /** Whether the program has a shared mapping of the file that is writable; undefined if it has none at all. */
  #mappingOf(node: Node): boolean | undefined {
    const { shared } = this.#readMappings();
    const found = [node.identity.split('/')[0], this.#context.tree.pathOf(node)].map((key) =>
      shared.get(key ?? ''),
    );
    return found.includes(true) || (found[0] ?? found[1]);
  }

  #mayBeMapped(node: Node): boolean {
    return this.#readMappings().is_incomplete || this.#mappingOf(node) !== undefined;
  }

  /** Call only after `OpenFiles.check`: a mapping that begins later changes a stamp that has been taken. */
  #readMappings(): Mappings {
    if (this.#mappings === undefined) {
      this.#mappings = this.#context.readMappings();
      if (this.#stop?.isUnbroken() === false) this.#mappings.is_incomplete = true;
    }
    return this.#mappings;
  }

  /** D12: a file that stops being silent in this round is still compared in it. */
  #findSilent(changed: readonly Node[], others: readonly Node[]): void {
    const { open, silent } = this.#context;
    for (const node of changed) silent.delete(node);
    for (const node of others) {
      if (!open.mayHaveWriter(node)) continue;
      const unseen = open.isTracked(node) ? undefined : this.#readMappings().unseen_writes;
      const cause = this.#mappingOf(node) === true ? 'it has a writable memory mapping' : unseen;
      if (cause !== undefined) silent.set(node, cause);
    }
    if (silent.size > 0 && !this.is_stopped) throw new PauseNeeded();
  }

  #isTrackedWal(node: Node): boolean {
    const { open, databases } = this.#context;
    return databases.of(node)?.wal === node && open.isTracked(node);
  }

  /** Returns false, and leaves the file marked, if it is gone or `compare` returns undefined. */
  *#read(node: Node, compare: (source: Source) => Work<BigIntStats | undefined>): Work<boolean> {
    const { tree, open, reader, onRead } = this.#context;
    const before = reader.bytes;
    this.#last_wal = undefined;
    this.current = node;
    const stats = yield* open.read(node, this.is_stopped, (fd, path) => compare({ id: node.id, fd, path }));
    this.current = undefined;
    if (stats === undefined) tree.dirty_files.add(node);
    else onRead(node, { stats, is_full: this.#compared.has(node), bytes: reader.bytes - before });
    yield;
    return stats !== undefined;
  }

  *#compareAll(node: Node, source: Source): Work<BigIntStats> {
    const { abilities, open, reader, silent } = this.#context;
    if (node.watch === 0 && !silent.has(node)) this.#coverDirectWrites(node, source);
    // A dirty page can be written without a fault: after `mprotect`, or through a mapping that the list lacks.
    if (this.#mappings !== undefined && open.mayHaveWriter(node) && !silent.has(node))
      accessing(source.path, () => writeProtect(abilities, source.fd));
    this.#compared.add(node);
    return yield* reader.compareFile(source);
  }

  /**
   * A write with `O_DIRECT` sets ctime before its data arrives, and holds no lock for which the comparison would wait,
   * so only its event shows that it has ended. Before a file without a watch is compared, this rules out such a write,
   * or gets a watch, or makes the file silent.
   */
  #coverDirectWrites(node: Node, { fd, path }: Source): void {
    const { abilities, tree, silent } = this.#context;
    const lease = abilities.leases === 'none' ? 'failed' : tryLease(fd);
    if (lease === 'granted') return;
    accessing(path, () => tree.watches.addInsteadOfIdle(node, fd));
    if (node.watch !== 0) return;
    if (!this.is_stopped) throw new PauseNeeded();
    // No later lease would end the silence of such a file, but a thread that has stopped is in no system call.
    if (lease === 'failed' && this.#stop?.has_blocked_thread === false) return;
    silent.set(node, 'it may be open for writing, and fs.inotify.max_user_watches is too low to watch it');
  }

  /**
   * D7: compares the pages that checkpoints have written. Returns false unless that suffices for `node`. Its
   * mark is cleared before the WAL is read and its stamp stays, so a later checkpoint invalidates the round.
   */
  *#readCheckpoint(node: Node): Work<boolean> {
    const { tree, open, databases, reader, onRead } = this.#context;
    const database = databases.of(node);
    if (database?.main !== node || !open.isTracked(node)) return false;
    let stats: BigIntStats | undefined;
    open.beginPartialRead(node);
    try {
      yield* this.#readWal(database, false);
      const [extent, before] = [database.tracker.checkpointed(), reader.bytes];
      stats = extent && (yield* this.#compareAgain(node, extent));
      if (stats !== undefined) onRead(node, { stats, is_full: false, bytes: reader.bytes - before });
      return stats !== undefined;
    } finally {
      this.#last_wal = undefined;
      if (stats === undefined) tree.dirty_files.add(node);
    }
  }

  /** Compares a file without consuming its events or renewing its stamp. Returns undefined if it is gone. */
  *#compareAgain(node: Node, extent?: Extent): Work<BigIntStats | undefined> {
    const path = this.#context.tree.pathOf(node) ?? '';
    const fd = accessing(path, () => openFile(path));
    if (fd === undefined) return undefined;
    try {
      if (identityOf(fstatSync(fd, { bigint: true })) !== node.identity) return undefined;
      return yield* this.#context.reader.compareFile({ id: node.id, fd, path }, extent);
    } finally {
      closeSync(fd);
    }
  }

  /**
   * D7: compares the new frames of a WAL. If that is not possible, it compares the whole file, but only if it
   * `is_cleared` by the search for silent writers.
   */
  *#readWal({ main, wal, tracker }: Database, is_cleared: boolean): Work {
    const { tree, open, reader } = this.#context;
    const { resets } = tracker;
    const compareAll = (source: Source): Work<BigIntStats> => this.#compareAll(wal, source);
    const is_read = yield* this.#read(wal, function* (source) {
      const compare: Compare = (range, size, onBytes) => reader.compare(source, size, range, onBytes);
      const stats = open.mayHaveWriter(main) ? yield* tracker.scan(source.fd, compare) : undefined;
      // The next round will not see this reset again, so nothing that can fail may precede the mark.
      if (tracker.resets > resets) tree.dirty_files.add(main);
      // Without a watch on both files, a scan proves nothing about later writes.
      if (stats !== undefined && open.isTracked(wal)) return stats;
      tracker.is_current = false;
      return is_cleared ? yield* compareAll(source) : undefined;
    });
    if (open.isTracked(wal) && is_read) this.#last_wal = wal;
  }

  /** D2: a stamp that is too recent validates nothing, so the file must compare equal a second time. */
  *#confirm(node: Node): Work {
    const { tree, patches } = this.#context;
    const { revision } = patches;
    const stats = tree.dirty_files.has(node) ? undefined : yield* this.#compareAgain(node);
    if (stats !== undefined && patches.revision === revision) this.#confirmed.add(node);
  }

  /**
   * D2: returns a file or directory that may have changed since it was read; undefined if the round is valid.
   * Only a round that `is_fresh`, having begun after the last request, may lack later writes: it has the
   * directory as it was when its last WAL was read.
   */
  validate(is_fresh: boolean): Node | undefined {
    const is_still_stopped = this.#stop?.isUnbroken() === true;
    const isProven = (node: Node): boolean =>
      (is_still_stopped && this.#compared.has(node)) || (is_fresh && this.#confirmed.has(node));
    return findChanged(this.#context, is_fresh ? this.#last_wal : undefined, isProven);
  }
}

/** Returns a node other than `except` that is not known to be as it was read. */
export function findChanged(
  { tree, open, silent }: RoundContext,
  except?: Node,
  isProven: (node: Node) => boolean = () => false,
): Node | undefined {
  open.drain();
  return (
    findMarked(tree, except) ??
    [...silent.keys()].find((node) => !isProven(node) && tree.relativePath(node) !== undefined) ??
    open.findChanged(except, isProven)
  );
}

/** Returns a reachable node with unread changes, other than `except`. */
function findMarked(tree: Tree, except: Node | undefined): Node | undefined {
  for (const nodes of [tree.dirty_files, tree.dirty_names.keys(), tree.unlisted])
    for (const node of nodes) if (node !== except && tree.relativePath(node) !== undefined) return node;
  return undefined;
}
