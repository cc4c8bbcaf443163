import type { Abilities } from '../fs/file-system.js';
import type { Node, Tree } from '../fs/tree.js';
import { WalDelta } from './wal-delta.js';
import { WalTracker } from './wal-tracker.js';

/** A file and the file next to it whose name has the suffix `-wal`. Each has only one name. */
export interface Database {
  readonly main: Node;
  readonly wal: Node;
  readonly tracker: WalTracker;
  readonly delta: WalDelta;
}

const SUFFIX = '-wal';

/** The files of a tree that may be SQLite databases in WAL mode. */
export class Databases {
  readonly #tree: Tree;
  readonly #abilities: Abilities;
  /** By their WAL. */
  readonly #known = new Map<Node, Database>();

  constructor(tree: Tree, abilities: Abilities) {
    this.#tree = tree;
    this.#abilities = abilities;
  }

  /** Returns the database whose main file or WAL `node` is. */
  of(node: Node): Database | undefined {
    const [link] = node.links;
    if (link === undefined) return undefined;
    const { directory, name } = link;
    const main_name = name.endsWith(SUFFIX) ? name.slice(0, -SUFFIX.length) : name;
    const [main, wal] = [directory.entries?.get(main_name), directory.entries?.get(main_name + SUFFIX)];
    if (!isSingleFile(main) || !isSingleFile(wal) || main_name.endsWith(SUFFIX)) return undefined;
    let database = this.#known.get(wal);
    if (database?.main !== main) {
      const tracker = new WalTracker(() => `${this.#tree.pathOf(main) ?? ''}-shm`, this.#abilities);
      this.#known.set(wal, (database = { main, wal, tracker, delta: new WalDelta() }));
    }
    return database;
  }

  /** A writer has closed `node`, or events for it may be missing. */
  noteClose(node: Node): void {
    const database = this.of(node);
    if (database?.main === node) database.tracker.noteClose();
  }

  /** Makes the next comparisons of a database and its WAL full ones. */
  forget(node: Node): void {
    this.#known.delete(this.of(node)?.wal ?? node);
  }

  /** Called for each valid cut. */
  committed(): void {
    for (const [wal, database] of this.#known) {
      if (this.of(wal) === database) database.tracker.committed();
      else this.#known.delete(wal);
    }
  }
}

function isSingleFile(node: Node | undefined): node is Node {
  return node?.type === 'file' && node.links.length === 1;
}
