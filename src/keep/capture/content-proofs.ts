/**
 * Records which of the primary's files equal a version in the store (`LocalFile.content`). When the epoch
 * ends, the directory is rolled back to the store, and these files can be reused without a comparison (D8).
 *
 * A wrong record would let an unreplicated write survive into a later epoch. A file therefore gets a version
 * only after it was compared in full, its cut was committed, and the store has applied that cut.
 */
import type { Store } from '../store/store.js';
import { contentOf, MIXED } from '../fs/compare.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import type { OpenFiles } from './open-files.js';

export class ContentProofs {
  readonly #tree: Tree;
  readonly #store: Store;
  readonly #open: OpenFiles;
  /** The files that will equal the store after the cut in progress, and those of the previous cut. */
  #exact = new Set<LocalFile>();
  #committed = new Set<LocalFile>();
  /** The files that were read in this epoch. */
  readonly #was_read = new WeakSet<LocalFile>();
  /** Whether the program has exited, and a cut has followed. */
  #is_final = false;

  constructor(tree: Tree, store: Store, open: OpenFiles) {
    this.#tree = tree;
    this.#store = store;
    this.#open = open;
  }

  /** `is_exact`: the file was compared in full, and cannot change without an event or a new stamp. */
  noteReading(file: LocalFile, is_exact: boolean): void {
    this.#was_read.add(file);
    this.#is_final = false;
    if (is_exact) this.#exact.add(file);
    else this.#exact.delete(file);
  }

  /** The target of a symbolic link is always read in full. */
  noteSymlink(file: LocalFile): void {
    this.#exact.add(file);
  }

  /**
   * The cut is on its way to the log. The versions of its files are unknown until the store has applied it.
   */
  committed(): void {
    this.#committed = this.#exact;
    this.#exact = new Set();
  }

  /** Notes which files equal the store, now that it has applied the last cut. */
  applied(): void {
    for (const file of this.#committed) {
      const inode = this.#store.table.get(file.id);
      file.content = inode && contentOf(file.id, inode);
    }
    this.#committed.clear();
  }

  /**
   * The program has exited, and a later cut has found no change. The log therefore has every write, even to
   * files that were compared only in part, and after a switchover no file needs to be retained.
   */
  proveAll(): void {
    this.#is_final = true;
    for (const file of this.#tree.files) if (this.#was_read.has(file)) file.content ??= MIXED;
  }

  /** Whether a file's stamp proves that it has `file.content`. */
  isProven(file: LocalFile): boolean {
    return (this.#is_final || this.#open.isSettled(file)) && !this.#tree.dirty_files.has(file);
  }
}
