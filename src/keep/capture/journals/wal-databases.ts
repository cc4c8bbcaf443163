/**
 * Pairs each file `NAME` with `NAME-wal`, and holds the `WalTracker` and `WalDelta` of the pair. Only the
 * names are examined here; the tracker finds out whether the files are a SQLite database in WAL mode.
 *
 * A tracker's state is valid only for the two inodes that it has read. If either is replaced, the pair gets a
 * new tracker, which has seen no frames.
 */
import type { Abilities } from '../../fs/file-system.js';
import type { LocalFile, Tree } from '../../fs/tree.js';
import { WalDelta } from './wal-delta.js';
import { WalTracker } from './wal-tracker.js';

/** A file and the file next to it whose name has the suffix `-wal`. Each has only one name. */
export interface Database {
  readonly main: LocalFile;
  readonly wal: LocalFile;
  readonly tracker: WalTracker;
  readonly delta: WalDelta;
}

const SUFFIX = '-wal';

export class WalDatabases {
  readonly #tree: Tree;
  readonly #abilities: Abilities;
  /** By their WAL. */
  readonly #known = new Map<LocalFile, Database>();
  /**
   * The main files in which a narrowed comparison has missed a write. No tracker applies to them again (D17).
   */
  readonly distrusted = new WeakSet<LocalFile>();

  constructor(tree: Tree, abilities: Abilities) {
    this.#tree = tree;
    this.#abilities = abilities;
  }

  /** Returns the database whose main file or WAL `file` is. */
  of(file: LocalFile): Database | undefined {
    const [link] = file.links;
    if (link === undefined) return undefined;
    const { directory, name } = link;
    const main_name = name.endsWith(SUFFIX) ? name.slice(0, -SUFFIX.length) : name;
    const main = directory.entries?.get(main_name);
    const wal = directory.entries?.get(main_name + SUFFIX);
    if (!isSingleFile(main) || !isSingleFile(wal) || main_name.endsWith(SUFFIX)) return undefined;
    if (this.distrusted.has(main)) return undefined;
    let database = this.#known.get(wal);
    if (database?.main !== main) {
      const tracker = new WalTracker(() => `${this.#tree.pathOf(main) ?? ''}-shm`, this.#abilities);
      database = { main, wal, tracker, delta: new WalDelta() };
      this.#known.set(wal, database);
    }
    return database;
  }

  /** A writer has closed `file`, or events for it may be missing. */
  noteClose(file: LocalFile): void {
    const database = this.of(file);
    if (database?.main === file) database.tracker.noteClose();
  }

  /** Makes the next comparisons of a database and its WAL full ones. */
  forget(file: LocalFile): void {
    this.#known.delete(this.of(file)?.wal ?? file);
  }

  /** Called for each valid cut. */
  committed(): void {
    for (const [wal, database] of this.#known) {
      if (this.of(wal) === database) database.tracker.committed();
      else this.#known.delete(wal);
    }
  }
}

function isSingleFile(file: LocalFile | undefined): file is LocalFile {
  return file?.type === 'file' && file.links.length === 1;
}
