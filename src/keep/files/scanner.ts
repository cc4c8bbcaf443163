import { readlinkSync, type BigIntStats } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { KeepError } from '../common/errors.js';
import { directoryMutants as mutants } from '../common/mutants.js';
import type { Work } from '../common/work.js';
import { MAX_MTIME_MS, PERMISSION_BITS, type Attributes, type FileType } from '../store/records.js';
import { isSharedMemory } from './ignore.js';
import { isWithin, list, lstat, raw, shown, stampOf, typeOf } from './paths.js';
import type { Node, Tree } from './tree.js';

export interface ScannerOptions {
  readonly tree: Tree;
  /** Returns the inode number for a new file, directory or link. */
  readonly newId: (path: string, type: FileType) => number;
  /** Whether a file may have changed although its stamp has not. */
  readonly isRacy: (node: Node) => boolean;
  readonly onNewFile: (node: Node, path: string, stats: BigIntStats) => void;
  readonly onOutsideLink: (path: string, target: string) => void;
}

export function attributesOf(type: FileType, stats: BigIntStats, target = ''): Attributes {
  const mode = type === 'symlink' ? PERMISSION_BITS : Number(stats.mode) & PERMISSION_BITS;
  if (type !== 'file') return { type, mode, size: 0, mtime_ms: 0, target };
  const mtime_ms = Math.min(Math.max(Number(stats.mtimeNs / 1_000n) / 1_000, 0), MAX_MTIME_MS);
  return { type, mode, size: Number(stats.size), mtime_ms, target };
}

/** Updates the primary's tree from the names that have changed, and collects those changes for the log. */
export class Scanner {
  readonly #options: ScannerOptions;
  /** The changes since the last commit: names by directory, attributes, and nodes that have lost a name. */
  readonly names = new Map<Node, Set<string>>();
  readonly attributes = new Map<Node, Attributes>();
  readonly unlinked = new Set<Node>();

  constructor(options: ScannerOptions) {
    this.#options = options;
  }

  /** Examines the changed names. A directory that has moved is examined once its new name is known. */
  *scan(): Work {
    const { tree } = this.#options;
    // A program that keeps changing names must not prevent the end of the round.
    const visited = new Set<Node>();
    for (let has_progress = true; has_progress;) {
      has_progress = false;
      for (const directory of new Set([...tree.unlisted, ...tree.dirty_names.keys()])) {
        if (visited.has(directory) || tree.locate(directory) === undefined) continue;
        visited.add(directory);
        has_progress = true;
        if (tree.unlisted.has(directory)) this.#list(directory);
        yield* this.#examineAll(directory);
      }
    }
    for (const directory of [...tree.unlisted, ...tree.dirty_names.keys()])
      if (!visited.has(directory)) tree.markLinks(directory);
  }

  /** D3: the watch precedes the listing, so that no new name is missed. */
  #list(directory: Node): void {
    const { tree } = this.#options;
    const path = tree.pathOf(directory) ?? '';
    tree.watch(directory, path);
    const names = mutants.new_directory_unlisted ? [] : list(path);
    const found = tree.locate(directory);
    if (found === undefined) return;
    tree.unlisted.delete(directory);
    this.attributes.set(directory, attributesOf('directory', found.stats));
    for (const name of [...names, ...(directory.entries?.keys() ?? [])]) tree.markName(directory, name);
  }

  *#examineAll(directory: Node): Work {
    const { tree } = this.#options;
    const names = tree.dirty_names.get(directory) ?? new Map<string, boolean>();
    const examined: string[] = [];
    for (const name of Array.from(names.keys())) {
      const path = tree.pathOf(directory);
      if (path === undefined) break;
      this.#examine(directory, name, `${path}/${name}`, names.get(name) === true);
      names.delete(name);
      examined.push(name);
      yield;
    }
    // If the directory was moved meanwhile, even there and back, some of these were the wrong files. In the
    // latter case its own event has scheduled another listing.
    if (tree.locate(directory) === undefined)
      for (const name of examined) tree.markName(directory, name, true);
    if (names.size === 0) tree.dirty_names.delete(directory);
  }

  #examine(directory: Node, name: string, path: string, has_event: boolean): void {
    const { tree, newId, isRacy, onNewFile } = this.#options;
    const stats = tree.isIgnored(path) ? undefined : lstat(path);
    const type = stats && typeOf(stats);
    if (stats === undefined || type === undefined || (type === 'file' && isSharedMemory(path))) {
      this.#setName(directory, name, undefined);
      return;
    }
    if (type === 'directory' && stats.dev !== tree.device) {
      const text = `${shown(path)} is on another file system. Unmount it, or add it to --keep-ignore`;
      throw new KeepError('unsupported', text);
    }
    const known = tree.byStats(stats);
    // Only a bind mount can show the root below itself.
    if (known === tree.root)
      throw new KeepError('unsupported', `${shown(path)} is a mount point. Unmount it`);
    const node = known ?? tree.add(newId(path, type), stats);
    const is_moved = known !== undefined && directory.entries?.get(name) !== node;
    this.#setName(directory, name, node);
    if (type === 'symlink') this.#readLink(node, path, stats);
    else if (type === 'directory') {
      if (is_moved && tree.ignore.is_anchored) tree.markSubtree(node);
    } else {
      if (known === undefined || has_event || node.stamp !== stampOf(stats) || isRacy(node))
        tree.dirty_files.add(node);
      // Last, because it throws at the inotify limit.
      if (known === undefined) onNewFile(node, path, stats);
    }
  }

  #readLink(node: Node, path: string, stats: BigIntStats): void {
    const { tree, onOutsideLink } = this.#options;
    try {
      const target = readlinkSync(raw(path), 'latin1');
      this.attributes.set(node, attributesOf('symlink', stats, target));
      node.stamp = stampOf(stats);
      if (!isWithin(resolve(dirname(path), target), tree.path)) onOutsideLink(path, target);
    } catch {
      // The link was replaced, and the event for that invalidates this round.
    }
  }

  #setName(directory: Node, name: string, node: Node | undefined): void {
    const { tree } = this.#options;
    if (directory.entries?.get(name) === node) return;
    for (const link of node?.type === 'directory' ? node.links : []) {
      this.#setName(link.directory, link.name, undefined);
      tree.markName(link.directory, link.name);
    }
    const before = tree.setName(directory, name, node);
    this.names.set(directory, (this.names.get(directory) ?? new Set<string>()).add(name));
    if (before !== undefined) this.unlinked.add(before);
    // A write through the removed name may be reported only now, and the file may have other names.
    if (before?.type === 'file') tree.dirty_files.add(before);
  }
}
