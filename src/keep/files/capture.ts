import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import { directoryMutants as mutants } from '../common/mutants.js';
import { runSlice, type Work } from '../common/work.js';
import { DamagedReplicaError } from '../store/contents.js';
import { databaseInode, ROOT } from '../store/inode-table.js';
import { encodeRecords, type Attributes, type ChangeRecord } from '../store/records.js';
import type { Store } from '../store/store.js';
import { BlindSpots } from './blind-spots.js';
import { contentOf, differs } from './compare.js';
import { Costs } from './costs.js';
import { FileReader, type Reading } from './file-reader.js';
import { MIXED } from './file-writer.js';
import { Patches } from './patches.js';
import { lstat, shown, stampOf } from './paths.js';
import { areStopped } from './program-files.js';
import { attributesOf, Scanner } from './scanner.js';
import { TICK_MS } from './state-directory.js';
import { WatchLimitError, type Node, type Tree } from './tree.js';

export interface CutRequest {
  /** Whether output waits for this cut. */
  readonly has_output: boolean;
  /** The processes of the program, if the node has paused them as the last result asked. */
  readonly paused?: readonly number[] | undefined;
  /** Whether to stage data without committing, because another process still serves from the directory. */
  readonly is_held: boolean;
  /** Whether the program has exited for the rest of the epoch. */
  readonly is_final?: boolean;
}

export interface Cut {
  /**
   * `complete`: once the log has the chunks, it has the directory as it was at one instant after the request.
   * `partial`: the chunks are staged, and the next request continues the cut. `blocked`: as `partial`, but
   * `reason` prevents progress.
   */
  readonly outcome: 'complete' | 'partial' | 'blocked';
  readonly chunks: readonly string[];
  /** Whether the program should be paused until the log has the chunks of a complete cut. */
  readonly needs_pause: boolean;
  readonly reason?: string;
}

export interface CaptureOptions {
  readonly tree: Tree;
  readonly store: Store;
  /** The byte paths of the databases that the store has from `--keep FILE`, in order. */
  readonly databases: readonly string[];
  readonly log: Log;
}

const MIB = 2 ** 20;

/** The most data per result, and the amount from which the program waits for the log (D6). */
const BATCH_BYTES = 4 * MIB;
const BACKLOG_BYTES = MIB;
/** The backlog is estimated from this many changed files. */
const MAX_BACKLOG_FILES = 16;

/** A request returns after this time, so that the node can confirm its epoch. */
const REQUEST_MS = 50;

/** The program is paused after this many invalid rounds (D2), and the cause is reported after that many. */
const ROUNDS_BEFORE_PAUSE = 2;
const ROUNDS_BEFORE_REPORT = 100;

/** Timestamps are coarse, up to 2 s. A file that is read sooner after a write can change under one stamp. */
const RACY_MS = 2_000;

export const MAX_MAPPED_BYTES = 64 * MIB;
const MAX_OUTSIDE_LINKS = 10;

/**
 * Takes cuts of the directory on the primary (docs/explanation/directory-replication.md). A round reads all
 * that has changed, and is valid if no event arrived meanwhile (D2). The store must have applied the chunks of
 * one result before the next request.
 */
export class Capture {
  readonly #options: CaptureOptions;
  readonly #tree: Tree;
  readonly #patches = new Patches();
  readonly #scanner: Scanner;
  readonly #reader: FileReader;
  readonly #blind: BlindSpots;
  readonly costs: Costs;
  #next_id: number;
  #round: Work<Node | undefined> | undefined;
  /** The state of the cut in progress. */
  #cut: { rounds: number; has_staged: boolean; has_mapped: boolean } | undefined;
  /** The files that this cut has compared in full, and those of the previous cut. */
  #exact = new Set<Node>();
  #committed = new Set<Node>();
  /** The files that were read in this epoch, and when the racy ones were. */
  readonly #was_read = new WeakSet<Node>();
  readonly #racy = new Map<Node, number>();
  readonly #outside_links = new Set<string>();
  /** The bytes staged by the cut in progress. */
  staged_bytes = 0;
  /** When the last complete cut was requested, in Unix time. A new file that is older was moved in. */
  #complete_ms = Date.now();
  #has_imports = false;
  /** D8: whether the log lacks files that may exist nowhere else, and may lack them for long. */
  has_only_copies = false;
  /** Set while the inotify limit blocks the cut, and no watch can be given up. */
  watch_problem: string | undefined;

  constructor(options: CaptureOptions) {
    const { tree, store, log } = options;
    this.#options = options;
    this.#tree = tree;
    this.#next_id = store.table.next_id;
    this.#reader = new FileReader(tree, store, this.#patches);
    this.#blind = new BlindSpots(tree, log);
    this.costs = new Costs(log);
    this.#scanner = new Scanner({
      tree,
      newId: (path, type) => (type === 'file' && this.#databaseAt(path)) || this.#next_id++,
      isRacy: (node) => this.#racy.has(node),
      onNewFile: (node, path, { birthtimeMs }) => {
        this.#has_imports ||= birthtimeMs < this.#complete_ms - TICK_MS;
        if (this.#reader.pids.length > 0) this.#blind.watch(node, path);
      },
      onOutsideLink: (path, target) => this.#noteOutsideLink(path, target),
    });
    if (this.#has_new_settings) tree.markSubtree(tree.root);
  }

  get #has_new_settings(): boolean {
    return this.#tree.ignore.key !== this.#options.store.ignore.join('\0');
  }

  /** A database of `--keep FILE` retains its inode, so that a migration does not send it again. */
  #databaseAt(path: string): number | undefined {
    const { store, databases } = this.#options;
    const id = databaseInode(databases.indexOf(path));
    const is_unnamed = id !== ROOT && !store.has_tree && this.#tree.byId(id) === undefined;
    return is_unnamed && store.table.get(id) !== undefined ? id : undefined;
  }

  #noteOutsideLink(path: string, target: string): void {
    if (this.#outside_links.size >= MAX_OUTSIDE_LINKS || this.#outside_links.has(path)) return;
    this.#outside_links.add(path);
    const text = `${shown(path)} is a link to ${shown(target)}, outside the directory. The link is replicated, but not its target`;
    this.#options.log('warn', 'keep-unprotected', text);
  }

  /** The total size of the files that were found. */
  get local_bytes(): number {
    let bytes = 0;
    for (const { type, stamp } of this.#tree.nodes) if (type === 'file') bytes += Number.parseInt(stamp, 10);
    return bytes;
  }

  /** D6: whether the files with unread changes have grown by more than the log should get at once. */
  get has_backlog(): boolean {
    const tree = this.#tree;
    const growthAt = (path: string | undefined, node: Node | undefined): number =>
      Math.max(
        0,
        Number((path === undefined ? undefined : lstat(path))?.size ?? 0) -
          Number.parseInt(node?.stamp ?? '0', 10),
      );
    let [bytes, remaining] = [0, MAX_BACKLOG_FILES];
    for (const node of tree.dirty_files) {
      if (remaining-- <= 0) break;
      bytes += growthAt(tree.pathOf(node), node);
    }
    for (const [directory, names] of tree.dirty_names) {
      const path = tree.pathOf(directory);
      for (const name of names.keys()) {
        if (remaining-- <= 0) return bytes >= BACKLOG_BYTES;
        bytes += growthAt(path && `${path}/${name}`, directory.entries?.get(name));
      }
    }
    return bytes >= BACKLOG_BYTES;
  }

  /** Whether it is certain that nothing has changed since the last complete cut. */
  async isLatest(): Promise<boolean> {
    await this.#tree.drain();
    // Closing a file causes no event.
    this.#reader.pollGrowing();
    return this.#cut === undefined && this.#blind.mapped.size === 0 && this.#changed(undefined) === undefined;
  }

  /** Rejects with a KeepError whose `endsEpoch` is true if the directory can no longer be replicated. */
  async cut(request: CutRequest): Promise<Cut> {
    const requested_ms = Date.now();
    if (this.#cut === undefined) this.has_only_copies = this.#has_imports = false;
    const cut = await this.#attempt(request);
    if (cut.outcome === 'complete') this.#complete_ms = requested_ms;
    if (cut.outcome !== 'blocked') this.watch_problem = undefined;
    this.has_only_copies ||= cut.outcome === 'blocked' || (this.#has_imports && cut.needs_pause);
    return cut;
  }

  async #attempt(request: CutRequest): Promise<Cut> {
    this.#settle();
    await this.#tree.drain();
    if (this.#tree.locate(this.#tree.root) === undefined)
      throw new KeepError(
        'replaced',
        `cannot replicate ${shown(this.#tree.path)}: it was moved, deleted or replaced`,
      );
    try {
      return await this.#continue(request);
    } catch (error) {
      if (error instanceof DamagedReplicaError) throw error;
      this.#round = undefined;
      // At the inotify limit, the watches of new files may be all that blocks the cut.
      const is_stuck = error instanceof WatchLimitError && !this.#blind.releaseWatches();
      this.watch_problem = is_stuck ? error.message : undefined;
      const reason =
        error instanceof KeepError
          ? error.message
          : `cannot read a file: ${describeError(error)}. Give the node read access, or add the file to --keep-ignore`;
      return this.#block(reason);
    }
  }

  async #continue({ has_output, paused, is_held, is_final }: CutRequest): Promise<Cut> {
    this.#reader.pollGrowing();
    const is_due = this.#cut !== undefined || (has_output && this.#blind.mapped.size > 0);
    if (!is_due && this.#changed(undefined) === undefined) {
      if (is_final === true) this.#proveAll();
      return { outcome: 'complete', chunks: [], needs_pause: false };
    }
    const cut = (this.#cut ??= { rounds: 0, has_staged: false, has_mapped: false });
    if (!this.#markMapped(paused)) return this.#partial();
    const end_ms = performance.now() + REQUEST_MS;
    for (;;) {
      // Only a round that began after the request can have missed no write that preceded it.
      const is_fresh = this.#round === undefined;
      const round = await this.#advance((this.#round ??= this.#read()), end_ms);
      if (round === undefined) return this.#partial();
      this.#round = undefined;
      await this.#tree.drain();
      const changed = mutants.cut_unvalidated
        ? undefined
        : this.#changed(is_fresh ? round.appended : undefined);
      if (is_held) return this.#block('');
      if (changed === undefined) return this.#commit();
      if (++cut.rounds >= ROUNDS_BEFORE_REPORT)
        return { ...(await this.#block(unstable(this.#tree.pathOf(changed) ?? ''))), needs_pause: true };
      if ((cut.rounds >= ROUNDS_BEFORE_PAUSE && paused === undefined) || performance.now() > end_ms)
        return this.#partial();
    }
  }

  /** A mapped file changes without events, so it is read once, while the program is paused. */
  #markMapped(paused: readonly number[] | undefined): boolean {
    const mapped = [...this.#blind.mapped].filter((node) => this.#tree.has(node));
    const large = mapped.find(({ stamp }) => Number.parseInt(stamp, 10) > MAX_MAPPED_BYTES);
    if (large !== undefined && this.#tree.locate(large) !== undefined)
      throw new KeepError('unsupported', tooLargeToMap(this.#tree.pathOf(large) ?? ''));
    const cut = this.#cut;
    if (cut === undefined || mapped.length === 0) return true;
    cut.has_mapped &&= paused !== undefined;
    if (paused === undefined || (!cut.has_mapped && !areStopped(paused))) return false;
    if (!cut.has_mapped) for (const node of mapped) this.#reader.distrust(node);
    return (cut.has_mapped = true);
  }

  /** Returns undefined if the round must continue in the next request. */
  async #advance(
    round: Work<Node | undefined>,
    end_ms: number,
  ): Promise<{ appended: Node | undefined } | undefined> {
    const isFull = (): boolean => this.#patches.bytes >= BATCH_BYTES;
    for (;;) {
      const result = runSlice(round, isFull);
      if (result.done === true) return { appended: result.value };
      if (isFull() || performance.now() > end_ms) return undefined;
      await turn();
    }
  }

  /**
   * One round. If the only file in it that changes afterwards was read as a prefix, the round is still valid:
   * it has the directory as it was when that prefix was the whole file. Returns the last such file.
   */
  *#read(): Work<Node | undefined> {
    const tree = this.#tree;
    yield* this.#scanner.scan();
    const isWal = ({ links }: Node): number => Number(links[0]?.name.endsWith('-wal') === true);
    const files = [...tree.dirty_files].sort((a, b) => isWal(a) - isWal(b));
    let appended: Node | undefined;
    tree.dirty_files.clear();
    try {
      for (let node; (node = files.at(-1)) !== undefined; files.pop()) {
        node.content = undefined;
        const reading = yield* this.#reader.read(node);
        if (reading === undefined) {
          tree.dirty_files.add(node);
          tree.markLinks(node);
        } else this.#note(node, reading);
        if (reading?.extent === 'prefix') appended = node;
        yield;
      }
    } finally {
      for (const node of files) tree.dirty_files.add(node);
    }
    return appended;
  }

  #note(node: Node, { path, stats, extent, is_overwritten, is_late }: Reading): void {
    const is_mapped = this.#blind.mapped.has(node);
    node.stamp = stampOf(stats);
    this.#scanner.attributes.set(node, attributesOf('file', stats));
    this.#was_read.add(node);
    if (Math.abs(Date.now() - Number(stats.ctimeMs)) < RACY_MS) this.#racy.set(node, performance.now());
    if (extent === 'all' && !is_mapped) this.#exact.add(node);
    else this.#exact.delete(node);
    if (extent !== 'all') this.costs.clear(path);
    else if (is_overwritten || is_mapped) this.costs.note(path, Number(stats.size), is_mapped);
    if (is_late) {
      const text = `${shown(path)} was replicated as an append-only file, but has been overwritten. It is compared in full from now on`;
      this.#options.log('warn', 'keep-unprotected', text);
    }
    if (stats.nlink > node.links.length && !this.#tree.isWatched(node) && !mutants.file_unwatched) {
      this.#blind.watch(node, path);
      this.#tree.dirty_files.add(node);
    }
  }

  /** Returns a reachable node with unread changes, other than `except`. */
  #changed(except: Node | undefined): Node | undefined {
    const tree = this.#tree;
    for (const nodes of [tree.dirty_files, tree.dirty_names.keys(), tree.unlisted])
      for (const node of nodes) if (node !== except && tree.relativePath(node) !== undefined) return node;
    return undefined;
  }

  async #block(reason: string): Promise<Cut> {
    const { chunks } = this.#partial();
    if (this.#cut !== undefined) this.#cut.has_mapped = false;
    await pause(REQUEST_MS);
    return { outcome: 'blocked', chunks, needs_pause: false, reason };
  }

  /** D5: staged data takes effect only with the commit. */
  #partial(): Cut {
    const cut = (this.#cut ??= { rounds: 0, has_staged: false, has_mapped: false });
    const is_backlog = this.#patches.bytes >= BACKLOG_BYTES;
    if (is_backlog) this.staged_bytes += this.#patches.bytes;
    const chunks = is_backlog ? [...encodeRecords(this.#takeData())] : [];
    cut.has_staged ||= is_backlog;
    const needs_pause = cut.has_staged || cut.rounds >= ROUNDS_BEFORE_PAUSE || this.#blind.mapped.size > 0;
    return { outcome: 'partial', chunks, needs_pause };
  }

  #takeData(): ChangeRecord[] {
    return this.#patches.take((id) => this.#options.store.table.get(id)?.size ?? 0);
  }

  #commit(): Cut {
    const [tree, scanner] = [this.#tree, this.#scanner];
    for (const node of scanner.unlinked)
      if (tree.relativePath(node) === undefined) tree.forget(node, (gone) => this.#forget(gone));
    const has_staged = this.#cut?.has_staged === true;
    const needs_pause = has_staged || this.#patches.bytes >= BACKLOG_BYTES;
    const records = [...this.#records()].concat(this.#takeData());
    // Staged bytes must be resolved by a commit, even if the directory is unchanged after all.
    if (this.#has_new_settings || (has_staged && records.length === 0))
      records.push({ kind: 'settings', ignore: tree.ignore.patterns });
    for (const node of scanner.attributes.keys()) if (node.type === 'symlink') this.#exact.add(node);
    for (const changes of [scanner.names, scanner.attributes, scanner.unlinked]) changes.clear();
    this.#patches.committed();
    this.#reader.committed();
    [this.#committed, this.#exact] = [this.#exact, new Set()];
    this.#cut = undefined;
    this.staged_bytes = 0;
    return { outcome: 'complete', chunks: [...encodeRecords(records)], needs_pause };
  }

  #forget(node: Node): void {
    this.#patches.drop(node.id);
    this.#reader.forget(node);
    this.#blind.forget(node);
    this.#racy.delete(node);
  }

  *#records(): Generator<ChangeRecord> {
    const [tree, { table }] = [this.#tree, this.#options.store];
    for (const [node, attributes] of this.#scanner.attributes) {
      const is_changed = this.#patches.hasPending(node.id) || !areEqual(attributes, table.get(node.id));
      if (tree.has(node) && is_changed) yield { kind: 'inode', id: node.id, ...attributes };
    }
    for (const [directory, names] of this.#scanner.names) {
      for (const name of names) {
        // A deleted directory has no entries. Its names still matter for a directory that was moved out of it.
        const id = directory.entries?.get(name)?.id ?? 0;
        if (id !== (table.child(directory.id, name) ?? 0))
          yield { kind: 'name', parent: directory.id, name, id };
      }
    }
  }

  /** Notes which files equal the store, now that it has applied the last cut. */
  #settle(): void {
    for (const node of this.#committed) {
      const inode = this.#options.store.table.get(node.id);
      node.content = inode && contentOf(node.id, inode);
    }
    this.#committed.clear();
  }

  /** The log has every write of the program, so after a switchover no file needs to be retained (D8). */
  #proveAll(): void {
    this.#racy.clear();
    for (const node of this.#tree.nodes) if (this.#was_read.has(node)) node.content ??= MIXED;
  }

  get has_racy_files(): boolean {
    return this.#racy.size > 0;
  }

  /** Whether a node's stamp proves that it has `node.content`. */
  isProven(node: Node): boolean {
    return !this.#racy.has(node) && !this.#tree.dirty_files.has(node);
  }

  /** Called every second with the program's processes. */
  async poll(pids: readonly number[]): Promise<void> {
    const quiet_ms = performance.now() - RACY_MS;
    this.#reader.pids = pids;
    await this.#tree.drain();
    if (this.#cut !== undefined) return;
    // A later write under the same stamp would have been reported by now, unless events were lost.
    if (this.#tree.unlisted.size === 0)
      for (const [node, read_ms] of this.#racy) if (read_ms < quiet_ms) this.#racy.delete(node);
    this.#blind.poll(pids, (node) => this.#reader.distrust(node));
  }

  /**
   * D10: compares one file with the store, whose contents were just verified. Throws if the file is damaged,
   * which is certain only for one that the program has not touched.
   */
  *audit(id: number): Work {
    const tree = this.#tree;
    const node = tree.byId(id);
    const path = node && tree.pathOf(node);
    // Only the frames of a WAL are replicated, not the leftovers behind them.
    if (node === undefined || path === undefined || path.endsWith('-wal')) return;
    const isQuiet = (): boolean =>
      this.#cut === undefined && this.#committed.size === 0 && !tree.dirty_files.has(node);
    if (!(yield* differs(path, this.#options.store, id, isQuiet))) return;
    const found = tree.locate(node);
    if (found !== undefined && stampOf(found.stats) === node.stamp && !this.#was_read.has(node))
      throw new KeepError(
        'damaged',
        `${shown(path)} is damaged: it differs from the replica, although it was not written`,
      );
    this.#reader.distrust(node);
  }

  close(): void {
    this.#round?.return(undefined);
  }
}

function areEqual(a: Attributes, b: Attributes | undefined): boolean {
  return a.mode === b?.mode && a.size === b.size && a.mtime_ms === b.mtime_ms && a.target === b.target;
}

function unstable(path: string): string {
  return `a process other than the program changes ${shown(path)} faster than it can be read. Stop that process, run it with "paxosd exec", or add the path to --keep-ignore`;
}

function tooLargeToMap(path: string): string {
  return `${shown(path)} has a writable memory mapping and is larger than ${MAX_MAPPED_BYTES / MIB} MiB, so its changes cannot be replicated. Turn off writable mappings in the program, or add the file to --keep-ignore`;
}
