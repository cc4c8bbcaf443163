import type { Log } from '../../common/logging.js';
import { directoryMutants as mutants } from '../common/mutants.js';
import { isSameButForNames, shown, stampOf } from './paths.js';
import { mappedFiles, openInodes } from './program-files.js';
import type { Node, Tree } from './tree.js';

/** The number of new files that are watched before unneeded watches are removed early. */
const MAX_FILE_WATCHES = 4_096;

/** The number of files whose stamp is checked at each poll. */
const STAMPS_PER_POLL = 500;

/** Finds the writes on the primary that the watch on a file's directory does not report. */
export class BlindSpots {
  readonly #tree: Tree;
  readonly #log: Log;
  /** The files that have their own watch. */
  readonly #watched = new Set<Node>();
  #watch_limit = MAX_FILE_WATCHES;
  /** The files that were seen to change without an event. They count as mapped for the rest of the epoch. */
  readonly #silent = new Set<Node>();
  /** The files whose stamp was unexpected at the last poll, with the stamp that was expected. */
  #suspects = new Map<Node, string>();
  #remaining: Iterator<Node> | undefined;
  #pids: readonly number[] = [];
  /** The files that can change without any event, which each cut must compare. */
  mapped: ReadonlySet<Node> = new Set();

  constructor(tree: Tree, log: Log) {
    this.#tree = tree;
    this.#log = log;
  }

  /**
   * D3: a write through a name that is outside the directory, or is gone, is reported only to a watch on the
   * file itself.
   */
  watch(node: Node, path: string): void {
    if (mutants.file_unwatched) return;
    if (this.#watched.size >= this.#watch_limit) {
      this.releaseWatches();
      this.#watch_limit = this.#watched.size + MAX_FILE_WATCHES;
    }
    this.#tree.watch(node, path);
    this.#watched.add(node);
  }

  forget(node: Node): void {
    this.#watched.delete(node);
    this.#silent.delete(node);
  }

  /** Called every second with the program's processes, after the events were drained. */
  poll(pids: readonly number[], distrust: (node: Node) => void): void {
    this.#pids = pids;
    this.releaseWatches();
    this.#checkStamps(distrust);
    if (mutants.mappings_ignored) return;
    const found = [...mappedFiles(pids, this.#tree.path)].flatMap((path) => this.#nodeAt(path) ?? []);
    const mapped = new Set([...found, ...this.#silent]);
    // A file is compared once more after its mapping has ended.
    for (const node of [...mapped, ...this.mapped]) if (this.#tree.has(node)) distrust(node);
    this.mapped = mapped;
  }

  #nodeAt(path: string): Node | undefined {
    const names = path.slice(this.#tree.path.length + 1).split('/');
    return names.reduce<Node | undefined>((node, name) => node?.entries?.get(name), this.#tree.root);
  }

  /** Removes the watches of the files that are closed and have no name outside. Returns false if none is. */
  releaseWatches(): boolean {
    const before = this.#watched.size;
    if (before === 0) return false;
    const tree = this.#tree;
    const open = openInodes(this.#pids);
    for (const node of this.#watched) {
      const { stats } = tree.locate(node) ?? {};
      if (stats === undefined || stats.nlink > node.links.length || open.has(String(stats.ino))) continue;
      tree.unwatch(node);
      this.#watched.delete(node);
      // Closing the watch drops its queued events.
      if (stampOf(stats) !== node.stamp) tree.dirty_files.add(node);
    }
    return this.#watched.size < before;
  }

  /** A stamp changes before its event is queued, so only a difference that lasts for two polls counts. */
  #checkStamps(distrust: (node: Node) => void): void {
    const tree = this.#tree;
    const suspects = new Map<Node, string>();
    for (const node of [...this.#suspects.keys(), ...this.#nextFiles()]) {
      const found = tree.dirty_files.has(node) || this.mapped.has(node) ? undefined : tree.locate(node);
      if (found === undefined || stampOf(found.stats) === node.stamp) continue;
      if (this.#suspects.get(node) !== node.stamp) {
        suspects.set(node, node.stamp);
        continue;
      }
      distrust(node);
      if (isSameButForNames(stampOf(found.stats), node.stamp)) continue;
      // The comparison adds a watch to a file that has a name elsewhere.
      if (found.stats.nlink <= node.links.length) this.#silent.add(node);
      const text = `${shown(found.path)} was changed without a notification, through a memory mapping or a hard link. Recent writes to it were not protected; they are from now on`;
      this.#log('warn', 'keep-unprotected', text);
    }
    this.#suspects = suspects;
  }

  #nextFiles(): Node[] {
    const files: Node[] = [];
    this.#remaining ??= this.#tree.nodes;
    while (files.length < STAMPS_PER_POLL) {
      const next = this.#remaining.next();
      if (next.done === true) {
        this.#remaining = undefined;
        break;
      }
      if (next.value.type === 'file') files.push(next.value);
    }
    return files;
  }
}
