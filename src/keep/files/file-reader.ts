import { closeSync, fstatSync, type BigIntStats } from 'node:fs';
import { BLOCK_BYTES } from '../../common/block-checksum.js';
import { directoryMutants as mutants } from '../common/mutants.js';
import type { Work } from '../common/work.js';
import { PIECE_BYTES } from '../store/contents.js';
import type { Store } from '../store/store.js';
import type { Patches } from './patches.js';
import { identityOf, openFile, readAt, stampOf } from './paths.js';
import { descriptorsTo, writersAmong } from './program-files.js';
import type { Node, Tree } from './tree.js';
import { WalTracker, type Range } from './wal-tracker.js';

/** A smaller file is always compared in full. */
const MIN_NARROWED_BYTES = 2 ** 20;

/** This much of a growing file's previous end is compared again, to notice a rewrite. */
const OVERLAP_BYTES = 64 * 1024;

/** What is known about a file that is large or is a WAL, beyond its node. */
interface History {
  /** The size at the last comparison. */
  size: number;
  /** Whether the file became large in this epoch, and whether it was ever seen overwritten. */
  readonly is_new: boolean;
  is_overwritten: boolean;
  /** The descriptors through which the program appends to it. */
  descriptors: readonly string[];
  /** Whether the next comparison must cover all of it. */
  needs_all: boolean;
  wal: WalTracker | undefined;
}

export interface Reading {
  readonly path: string;
  readonly stats: BigIntStats;
  /** `prefix`: only appended bytes were read, so later writes do not invalidate the result. */
  readonly extent: 'all' | 'prefix' | 'pages';
  /** Whether bytes that were in the log have changed, and whether an earlier comparison had missed that. */
  readonly is_overwritten: boolean;
  readonly is_late: boolean;
}

/** Compares changed files with the store, as narrowly as is safe, and records the differences. */
export class FileReader {
  readonly #tree: Tree;
  readonly #store: Store;
  readonly #patches: Patches;
  readonly #histories = new Map<Node, History>();
  /** The files that are read by their tail. */
  readonly #growing = new Set<Node>();
  readonly #trackers = new Set<WalTracker>();
  readonly #local = Buffer.allocUnsafeSlow(PIECE_BYTES);
  readonly #stored = Buffer.allocUnsafeSlow(PIECE_BYTES);
  /** The program's processes. */
  pids: readonly number[] = [];

  constructor(tree: Tree, store: Store, patches: Patches) {
    this.#tree = tree;
    this.#store = store;
    this.#patches = patches;
  }

  /** Makes the next comparison of a file a full one. */
  distrust(node: Node): void {
    const history = this.#histories.get(node);
    if (history !== undefined) history.needs_all = true;
    this.#tree.dirty_files.add(node);
  }

  /** Schedules a full comparison of the growing files that the program has closed. */
  pollGrowing(): void {
    for (const node of this.#growing) {
      const descriptors = this.#histories.get(node)?.descriptors ?? [];
      if (writersAmong(descriptors, this.#tree.pathOf(node) ?? '').length === 0) this.distrust(node);
    }
  }

  forget(node: Node): void {
    this.#histories.delete(node);
    this.#growing.delete(node);
  }

  /** Called for each valid cut. */
  committed(): void {
    for (const tracker of this.#trackers) tracker.committed();
    this.#trackers.clear();
  }

  /** Returns undefined if the file is no longer at its path. A WAL must be read before its database. */
  *read(node: Node): Work<Reading | undefined> {
    const path = this.#tree.pathOf(node);
    const fd = path === undefined ? undefined : openFile(path);
    if (path === undefined || fd === undefined) return undefined;
    try {
      const stats = fstatSync(fd, { bigint: true });
      return identityOf(stats) === node.identity ? yield* this.#read(node, fd, path, stats) : undefined;
    } catch (error) {
      this.forget(node);
      throw error;
    } finally {
      closeSync(fd);
    }
  }

  *#read(node: Node, fd: number, path: string, stats: BigIntStats): Work<Reading> {
    const size = Number(stats.size);
    const history = this.#historyOf(node, path, size);
    const narrowed = history && (yield* this.#narrow(node, history, fd, path, stats));
    let extent = history?.needs_all === false ? (narrowed?.extent ?? 'all') : 'all';
    let is_overwritten = false;
    if (narrowed !== undefined && extent !== 'all') {
      for (const range of narrowed.ranges)
        is_overwritten = (yield* this.#compare(node, fd, size, range)) || is_overwritten;
      if (history?.wal === undefined && extent === 'prefix' && is_overwritten) extent = 'all';
    }
    const was_growing = this.#growing.delete(node);
    if (extent === 'all') is_overwritten = yield* this.#compare(node, fd, size, [0, size]);
    else if (extent === 'prefix' && history?.wal === undefined) this.#growing.add(node);
    const is_late = is_overwritten && was_growing;
    if (history !== undefined) {
      Object.assign(history, { size, needs_all: false });
      history.is_overwritten ||= is_overwritten;
      if (extent === 'prefix' && history.wal?.isSameGeneration(fd) === false) extent = 'pages';
    }
    return { path, stats, extent, is_overwritten, is_late };
  }

  #historyOf(node: Node, path: string, size: number): History | undefined {
    const is_wal = path.endsWith('-wal') && node.links.length === 1;
    if (!this.#histories.has(node) && (is_wal || size >= MIN_NARROWED_BYTES)) {
      const inode = this.#store.table.get(node.id);
      this.#histories.set(node, {
        size: 0,
        is_new: inode === undefined || inode.size < MIN_NARROWED_BYTES,
        is_overwritten: false,
        descriptors: [],

        needs_all: false,
        wal: undefined,
      });
    }
    const history = this.#histories.get(node);
    if (history !== undefined) history.wal = is_wal ? (history.wal ?? new WalTracker()) : undefined;
    return history;
  }

  *#narrow(
    node: Node,
    history: History,
    fd: number,
    path: string,
    stats: BigIntStats,
  ): Work<{ readonly extent: Reading['extent']; readonly ranges: readonly Range[] } | undefined> {
    const size = Number(stats.size);
    if (history.wal !== undefined) {
      this.#trackers.add(history.wal);
      const range = yield* history.wal.scan(fd, size, path.replace(/wal$/, 'shm'));
      return range && { extent: 'prefix', ranges: [range] };
    }
    const wal = walOf(node);
    const tracker = wal && this.#histories.get(wal)?.wal;
    if (tracker !== undefined) {
      const pages = tracker.checkpointed(`${path}-shm`);
      const stored = this.#store.table.get(node.id)?.size;
      if (pages === undefined || stored === undefined) return undefined;
      return { extent: 'pages', ranges: [...pages, [Math.min(stored, size), size]] };
    }
    if (!this.#isAppended(node, history, path, stats)) return undefined;
    return { extent: 'prefix', ranges: [[history.size - OVERLAP_BYTES, size]] };
  }

  /** Whether the program demonstrably appends to the file. An overwrite further back is found later. */
  #isAppended(node: Node, history: History, path: string, stats: BigIntStats): boolean {
    // With an equal stamp, the event belongs to a write that the last comparison has seen.
    const has_grown = stats.size > history.size || stampOf(stats) === node.stamp;
    if (history.is_overwritten || history.needs_all || history.size < MIN_NARROWED_BYTES || !has_grown)
      return false;
    if (mutants.growth_is_appending) return true;
    let writers = writersAmong(history.descriptors, path);
    if (writers.length === 0)
      writers = writersAmong((history.descriptors = descriptorsTo(this.pids, path)), path);
    // A write in progress has moved the size but not yet the position.
    const isAtEnd = (position: number): boolean => history.is_new && position > history.size - OVERLAP_BYTES;
    return writers.length > 0 && writers.every(({ is_append, position }) => is_append || isAtEnd(position));
  }

  /** Compares the blocks that overlap a range. Returns whether bytes that the store has were overwritten. */
  *#compare(node: Node, fd: number, size: number, [start, end]: Range): Work<boolean> {
    const { id } = node;
    const { contents } = this.#store;
    const limit = Math.min(Math.ceil(end / BLOCK_BYTES) * BLOCK_BYTES, size);
    let is_overwritten = false;
    for (let offset = start - (start % BLOCK_BYTES); offset < limit; offset += PIECE_BYTES) {
      const length = Math.min(PIECE_BYTES, limit - offset);
      const local = readAt(fd, this.#local.subarray(0, length), offset);
      const stored = contents.read(id, this.#stored.subarray(0, length), offset);
      const stored_size = contents.sizeOf(id);
      const is_equal = local.equals(stored);
      for (let at = 0; at < length; at += BLOCK_BYTES) {
        const was_pending = this.#patches.isPending(id, offset + at);
        if (is_equal && !was_pending) continue;
        const [block, before] = [local, stored].map((bytes) => bytes.subarray(at, at + BLOCK_BYTES)) as [
          Buffer,
          Buffer,
        ];
        const first = this.#patches.compare(
          id,
          offset + at,
          block,
          offset + at < stored_size ? before : undefined,
        );
        // Differences are found by words, and the last word of the stored bytes may have been completed.
        is_overwritten ||= !was_pending && first !== undefined && first + 4 <= stored_size;
      }
      yield;
    }
    return is_overwritten;
  }
}

/** Returns the WAL of a database. Both must have only one name. */
function walOf({ links }: Node): Node | undefined {
  const [link, other] = links;
  const node =
    link === undefined || other !== undefined ? undefined : link.directory.entries?.get(`${link.name}-wal`);
  return node?.type === 'file' && node.links.length === 1 ? node : undefined;
}
