/**
 * Preserves a SQLite commit that another process has made on a replica, as long as it is only in the WAL.
 *
 * For example, a user inserts a row in a `sqlite3` shell on the wrong machine, and leaves the shell open.
 * That changes `app.db-wal`, which the checkout sets aside. But `app.db` is still proven, so the checkout
 * would overwrite or delete it, and the WAL is useless without it. Both are therefore set aside, in the
 * same `before-N`.
 *
 * That costs a copy of the database, so it is done only if the program cannot have written the WAL. A
 * rollback journal needs no such rule, because its commit changes the main file.
 */
import type { BigIntStats } from 'node:fs';
import { basename } from 'node:path';
import { equalsIgnoringCtime, identityOf, lstat, PATH_MAX, stampOf } from '../fs/paths.js';
import { knownFileOf, type KnownFiles } from '../fs/state-directory.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { MAX_NAME_BYTES } from '../store/records.js';
import type { Displaced } from './displaced.js';
import type { FileUsers } from './file-users.js';

export interface ForeignCommitsOptions {
  readonly tree: Tree;
  readonly known: KnownFiles;
  readonly displaced: Displaced;
  readonly users: FileUsers;
  /** Called for each file of the tree that has left the directory. */
  readonly onMoved: (file: LocalFile) => void;
}

/** A database whose WAL another process has written. `relative` is its original path below the directory. */
export interface ForeignCommit {
  readonly path: string;
  readonly relative: string;
  /** The status of the database and of its WAL. */
  readonly stats: readonly BigIntStats[];
}

const WAL = '-wal';

export class ForeignCommits {
  readonly #options: ForeignCommitsOptions;

  constructor(options: ForeignCommitsOptions) {
    this.#options = options;
  }

  /**
   * Whether a proven database must not be updated yet, because its WAL is marked and may have such a commit.
   */
  mustPreserve(file: LocalFile): boolean {
    const { tree } = this.#options;
    const has_marked_wal = file.links.some(({ directory, name }) => {
      const wal = directory.entries?.get(name + WAL);
      const is_name_marked = tree.dirty_names.get(directory)?.has(name + WAL) === true;
      return is_name_marked || (wal !== undefined && tree.dirty_files.has(wal));
    });
    const path = has_marked_wal && file.content !== undefined ? tree.pathOf(file) : undefined;
    return path !== undefined && this.#find(path, path.slice(tree.path.length)) !== undefined;
  }

  /** Returns the commit if this file is its database or its WAL. */
  involving(path: string, relative: string): ForeignCommit | undefined {
    const end = path.endsWith(WAL) ? -WAL.length : undefined;
    return this.#find(path.slice(0, end), relative.slice(0, end));
  }

  /** Sets the database aside together with its WAL. */
  setAside(database: ForeignCommit): void {
    const { tree, users, displaced, onMoved } = this.#options;
    const wal = { path: database.path + WAL, relative: database.relative + WAL };
    // The WAL goes first, so that one that cannot be moved does not cost a database at every retry.
    users.remove(database.path, () => displaced.setAsideTogether([wal, database]));
    for (const stats of database.stats) {
      const file = tree.byStats(stats);
      if (file !== undefined) onMoved(file);
    }
  }

  /** `path` and `relative` are those of the database. */
  #find(path: string, relative: string): ForeignCommit | undefined {
    const { tree, known, displaced } = this.#options;
    const is_too_long = (path + WAL).length >= PATH_MAX || basename(path + WAL).length > MAX_NAME_BYTES;
    const wal = is_too_long ? undefined : lstat(path + WAL);
    if (wal?.isFile() !== true || wal.size === 0n) return undefined;
    if (displaced.wasWatched(wal) || this.#isUnwritten(wal)) return undefined;
    const main = lstat(path);
    if (main?.isFile() !== true) return undefined;
    if (['', WAL].some((suffix) => tree.isIgnored(tree.path + relative + suffix, 'file'))) return undefined;
    // A primary that has crashed leaves no record of its files, and its last writes may not count as watched.
    const is_another_writer = displaced.hasChangedSinceStart(wal) || known.has(identityOf(main));
    return is_another_writer ? { path, relative, stats: [main, wal] } : undefined;
  }

  /** Whether a WAL was proven, and has at most a new ctime since. See `renewWalStamp`. */
  #isUnwritten(stats: BigIntStats): boolean {
    const { tree, known } = this.#options;
    const file = tree.byStats(stats);
    const proven = [file?.content === undefined ? undefined : file.stamp, knownFileOf(known, stats)?.stamp];
    return proven.some((stamp) => stamp !== undefined && equalsIgnoringCtime(stampOf(stats), stamp));
  }
}
