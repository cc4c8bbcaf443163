/**
 * Detects commits to a WAL that is not replicated, because its database was renamed to a `--keep` path while
 * the program had it open.
 *
 * SQLite names the WAL after the path by which it has opened the database. For example, the program opens
 * `data.db`, and the user runs `mv data.db app.db` to match `--keep app.db`. The program now has the
 * replicated file open, but commits to `data.db-wal`. If the database had a rollback journal, that WAL appears
 * only after paxosd has switched it to WAL mode.
 *
 * Only a database that appears during an epoch is affected, because replacing an existing one ends the epoch.
 */
import { linkSync } from 'node:fs';
import { hasCode } from '../../../common/errors.js';
import { pathExists } from '../../../common/file-io.js';
import { statOf } from '../../program/paths/outside-files.js';

/** `/proc` appends this to the path of a file without a name. */
const DELETED = / \(deleted\)$/;

export class OrphanedWals {
  /** The `--keep` paths with links resolved. */
  readonly #databases: readonly string[];
  /** The paths of the strays so far, and of the program's open files at the last `noteOpenFiles`, by identity. */
  readonly #strays = new Map<string, string>();
  #open = new Map<string, string>();
  /** The paths from which a file was renamed to a replicated one. */
  readonly #former_paths = new Set<string>();
  /** An orphaned WAL among the open files. It may have been deleted since. */
  #open_wal: string | undefined;

  constructor(databases: readonly string[]) {
    this.#databases = databases;
  }

  noteStray(path: string): void {
    this.#strays.set(identityOf(path), path);
  }

  /**
   * Call with the program's open files until every new database is pinned. `appeared` are those that exist,
   * but were not pinned before.
   */
  noteOpenFiles(open: readonly string[], appeared: readonly string[]): void {
    for (const identity of appeared.map(identityOf)) {
      const path = this.#strays.get(identity) ?? this.#open.get(identity);
      if (identity !== '' && path !== undefined) this.#former_paths.add(path);
    }
    const others = open.filter((path) => path.startsWith('/') && !this.#databases.includes(path));
    this.#open = new Map(others.map((path) => [identityOf(path), path]));
    if (appeared.some((path) => open.includes(path))) this.#open_wal ??= walWithoutDatabase(open);
    if (appeared.length > 0) this.#open_wal ??= walOfDeletedDatabase(open);
  }

  /**
   * Returns the path of an orphaned WAL, and throws if it cannot tell. This costs nothing unless a database has
   * been renamed.
   */
  find(): string | undefined {
    const wals = [...this.#former_paths].map((path) => `${path}-wal`);
    return this.#open_wal ?? wals.find((wal) => pathExists(wal));
  }
}

/**
 * A connection has its database, WAL and wal-index open under one name. After a rename, `/proc` shows only the
 * database under the new one.
 */
function walWithoutDatabase(open: readonly string[]): string | undefined {
  const paths = new Set(open.map((path) => path.replace(DELETED, '')));
  return [...paths].find((path) => {
    const database = path.replace(/-wal$/, '');
    return database !== path && paths.has(`${database}-shm`) && !paths.has(database);
  });
}

/** A move to another file system copies the database, and deletes the one that the program has open. */
function walOfDeletedDatabase(open: readonly string[]): string | undefined {
  const deleted = open.filter((path) => DELETED.test(path)).map((path) => path.replace(DELETED, ''));
  const hasWal = (path: string): boolean => open.includes(`${path}-wal`) || deleted.includes(`${path}-wal`);
  const database = deleted.find((path) => hasWal(path) && !open.includes(path));
  return database && `${database}-wal`;
}

/**
 * Gives an orphaned WAL a second name, which is never deleted, and returns it. The WAL may have commits from
 * before paxosd, and the restarted program would delete it when it creates a new database. Returns undefined if
 * the WAL is gone, and throws if it cannot be linked.
 */
export function saveWal(wal: string): string | undefined {
  for (let number = 1; ; number++) {
    const saved = `${wal}.saved-${number}`;
    try {
      linkSync(wal, saved);
      return saved;
    } catch (error) {
      if (hasCode(error, 'ENOENT')) return undefined;
      if (!hasCode(error, 'EEXIST')) throw error;
    }
  }
}

/** Identifies a file across a rename. Empty if the file is missing. */
function identityOf(path: string): string {
  const stats = statOf(path);
  return stats === undefined ? '' : [stats.dev, stats.ino, stats.birthtimeMs].join('/');
}
