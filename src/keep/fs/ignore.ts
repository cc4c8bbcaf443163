/**
 * Decides which paths of a directory are not replicated: those that match `--keep-ignore` (ignore-patterns.ts
 * has the syntax), the node's private paths, and the shared memory of SQLite and LMDB. The primary logs its
 * patterns, so that every replica applies the same ones.
 *
 * A SQLite database without its WAL or journal loses commits. A pattern that has passed through
 * `loggedPattern` therefore never separates them: `*.db-*` ignores `app.db-backup`, but `app.db-wal` only if
 * `app.db` is ignored too.
 */
import { hasCode } from '../../common/errors.js';
import { FILE_SYSTEM_ENTRIES } from '../../common/file-system-entries.js';
import { MAGIC } from '../sqlite/database-file.js';
import { WAL_VERSION } from '../sqlite/wal-index.js';
import { canIgnoreJournal, plainPattern, sparesJournals } from '../legacy/logged-patterns.js';
import { ANY, expressionOf, splitDatabases, trimmed } from './ignore-patterns.js';
import { headOf, lstat } from './paths.js';
import { isUnmovablePath } from '../common/reserved-names.js';

/**
 * The suffixes of the files without which a SQLite database loses commits: WAL, journal and super-journal.
 */
const JOURNAL = /(?<=[^/])-(?:wal|journal|mj[\dA-F]{6}9[\dA-F]{2})$/;

const LMDB_MAGIC = 0xbeefc0de;

export class IgnoreRules {
  readonly patterns: readonly string[];
  /** Equal for equal patterns. */
  readonly key: string;
  readonly #expression: RegExp | undefined;
  readonly #directory_expression: RegExp | undefined;
  /** The patterns that apply to a journal only if its database is ignored too. */
  readonly #sparing_expression: RegExp | undefined;
  /** Whether a pattern can ignore the journal of a replicated database. See legacy/logged-patterns.ts. */
  readonly splits_databases: boolean;
  readonly #private: ReadonlySet<string>;
  /** Whether moving a directory can change which of its descendants are ignored. */
  readonly is_anchored: boolean;

  /** `private_paths` are relative byte paths that belong to the node, whatever the log contains. */
  constructor(patterns: readonly string[], private_paths: readonly string[] = []) {
    this.patterns = patterns;
    this.key = patterns.join('\0');
    this.#private = new Set([...FILE_SYSTEM_ENTRIES, ...private_paths]);
    this.is_anchored = patterns.some((pattern) => trimmed(plainPattern(pattern)).includes('/'));
    const plain = patterns.filter((pattern) => !pattern.endsWith('/') && !sparesJournals(pattern));
    this.#expression = expressionOf(plain);
    this.splits_databases = patterns.some(canIgnoreJournal);
    this.#sparing_expression = expressionOf(patterns.filter(sparesJournals).map(plainPattern));
    this.#directory_expression = expressionOf(patterns.filter((pattern) => pattern.endsWith('/')));
  }

  /**
   * `path` is relative to the directory, and none of its ancestors is ignored. `isDirectory` is called only
   * if the result depends on it.
   */
  matches(path: string, isDirectory: () => boolean): boolean {
    if (this.#private.has(path) || this.#expression?.test(path) === true) return true;
    if (this.#sparing_expression?.test(path) === true) {
      return !JOURNAL.test(path) || this.matches(path.replace(JOURNAL, ''), () => false) || isDirectory();
    }
    return (this.#directory_expression?.test(path) === true || isUnmovablePath(path)) && isDirectory();
  }

  /** As `matches`, for a path whose ancestors may be ignored. */
  excludes(path: string, isDirectory: () => boolean): boolean {
    const names = path.split('/');
    return names.some((_, i) =>
      this.matches(names.slice(0, i + 1).join('/'), () => i < names.length - 1 || isDirectory()),
    );
  }

  /** Whether a path is private or contains a private path. */
  protects(path: string): boolean {
    return this.#private.has(path) || [...this.#private].some((one) => one.startsWith(`${path}/`));
  }
}

/** Returns the patterns that are evidently meant for the journals of databases that are not ignored. */
export function journalPatterns(patterns: readonly string[]): string[] {
  const rules = new IgnoreRules(patterns);
  // `cache-*` also matches the WAL of a database named `cache`, but by accident.
  const matches = (pattern: string, database: string): boolean =>
    /-(wal|journal)$/.test(pattern) || database.includes(ANY) || /\.[^/]+$/.test(database);
  return patterns.filter((pattern) =>
    splitDatabases(pattern).some((one) => matches(pattern, one) && !rules.matches(one, () => false)),
  );
}

/**
 * Whether a file is the shared memory of SQLite or LMDB, which they rebuild at start. A user's file may have
 * such a name too, so it must have their header, and the database must be next to it. A new one has no header
 * yet, and is replicated until it has: see `mayBecomeSharedMemory`.
 */
export function isSharedMemory(path: string): boolean {
  if (isLmdbLock(path)) return lstat(path.replace(/lock\.mdb$/, 'data.mdb')) !== undefined;
  if (!path.endsWith('-shm')) return false;
  const database = path.slice(0, -'-shm'.length);
  // SQLite creates the WAL before the wal-index, and deletes it afterwards.
  if (lstat(database)?.isFile() !== true || lstat(`${database}-wal`) === undefined) return false;
  return readHead(path).readUInt32LE() === WAL_VERSION;
}

/** Whether `isSharedMemory` must be repeated when the contents of a file with this name change. */
export function mayBecomeSharedMemory(name: string): boolean {
  return name.endsWith('-shm') || name === 'lock.mdb';
}

/** Microsoft Access uses the same extension. */
export function isLmdbLock(path: string): boolean {
  return path.endsWith('/lock.mdb') && readHead(path).readUInt32LE() === LMDB_MAGIC;
}

export function isDatabase(path: string): boolean {
  return readHead(path).toString('latin1') === MAGIC;
}

/** Returns zeros for an unreadable file. */
function readHead(path: string): Buffer {
  try {
    return headOf(path, MAGIC.length);
  } catch (error) {
    if (hasCode(error, 'EACCES')) return Buffer.alloc(MAGIC.length);
    throw error;
  }
}
