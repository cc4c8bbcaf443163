import { hasCode } from '../../common/errors.js';
import { MAGIC } from '../sqlite/database-file.js';
import { WAL_VERSION } from '../sqlite/wal-index.js';
import { headOf, lstat, toBytePath } from './paths.js';

/** Starts the name of a directory that the checkout could only rename (`Unmovable`). A number follows. */
export const UNMOVABLE_PREFIX = '.paxosd-unmovable-';
const UNMOVABLE = new RegExp(`(?:^|/)\\${UNMOVABLE_PREFIX}\\d+$`);

/** The suffixes of the files without which a SQLite database loses commits: WAL, journal and super-journal. */
const JOURNAL = /(?<=[^/])-(?:wal|journal|mj[\dA-F]{6}9[\dA-F]{2})$/;
const SAMPLE_JOURNALS = ['-wal', '-journal', '-mj000000900'];

/**
 * Precedes a logged pattern that spares the journals of replicated files. Release 0.4.0 would ignore those
 * journals on a replica, but with this prefix the pattern matches nothing there, so it checks them out.
 */
const SPARES_JOURNALS = '//journals/';

const LMDB_MAGIC = 0xbeefc0de;

/** Replaces a wildcard in a sample name. No pattern contains it. */
const ANY = '\x01';

/**
 * Decides which paths of a directory are not replicated. Patterns follow `.gitignore`, without negation and
 * character classes: `*` and `?` match within a name, `**` matches across names, a pattern with an inner or
 * leading slash starts at the top of the directory, and any other matches at every depth. A pattern with a
 * trailing slash matches only directories.
 */
export class IgnoreRules {
  readonly patterns: readonly string[];
  /** Equal for equal patterns. */
  readonly key: string;
  readonly #expression: RegExp | undefined;
  readonly #directory_expression: RegExp | undefined;
  readonly #sparing_expression: RegExp | undefined;
  /** Whether a pattern that 0.4.0 has logged can ignore the journal of a replicated database. */
  readonly splits_databases: boolean;
  readonly #private: ReadonlySet<string>;
  /** Whether moving a directory can change which of its descendants are ignored. */
  readonly is_anchored: boolean;

  /** `private_paths` are relative byte paths that belong to the node, whatever the log contains. */
  constructor(patterns: readonly string[], private_paths: readonly string[] = []) {
    this.patterns = patterns;
    this.key = patterns.join('\0');
    this.#private = new Set(['lost+found', ...private_paths]);
    this.is_anchored = patterns.some((pattern) => trimmed(plainPattern(pattern)).includes('/'));
    const plain = patterns.filter(
      (pattern) => !pattern.endsWith('/') && !pattern.startsWith(SPARES_JOURNALS),
    );
    this.#expression = expressionOf(plain);
    this.splits_databases = plain.some((pattern) => splitDatabases(pattern).length > 0);
    this.#sparing_expression = expressionOf(
      patterns.filter((pattern) => pattern.startsWith(SPARES_JOURNALS)).map(plainPattern),
    );
    this.#directory_expression = expressionOf(patterns.filter((pattern) => pattern.endsWith('/')));
  }

  /**
   * `path` is relative to the directory, and none of its ancestors is ignored. `isDirectory` is called only if
   * the result depends on it.
   */
  matches(path: string, isDirectory: () => boolean): boolean {
    if (this.#private.has(path) || this.#expression?.test(path) === true) return true;
    if (this.#sparing_expression?.test(path) === true) {
      return !JOURNAL.test(path) || this.matches(path.replace(JOURNAL, ''), () => false) || isDirectory();
    }
    return (this.#directory_expression?.test(path) === true || UNMOVABLE.test(path)) && isDirectory();
  }

  /** Whether a path is private or contains a private path. */
  protects(path: string): boolean {
    return this.#private.has(path) || [...this.#private].some((one) => one.startsWith(`${path}/`));
  }
}

/** Returns a pattern as the primary logs it. */
export function loggedPattern(pattern: string): string {
  return splitDatabases(pattern).length > 0 ? SPARES_JOURNALS + pattern : pattern;
}

/** The inverse of `loggedPattern`. */
export function plainPattern(pattern: string): string {
  return pattern.startsWith(SPARES_JOURNALS) ? pattern.slice(SPARES_JOURNALS.length) : pattern;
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
 * Returns sample paths of files that `pattern` does not match, although it matches one of their journals. Such
 * a path matches the beginning of the pattern, and the suffix matches the rest.
 */
function splitDatabases(pattern: string): string[] {
  if (pattern.endsWith('/')) return [];
  const expression = new RegExp(sourceOf(trimmed(pattern)), 's');
  const sample = trimmed(pattern)
    .replace(/^\.?\//, '')
    .replace(/[*?]/g, ANY);
  return Array.from({ length: sample.length }, (_, i) => sample.slice(0, i + 1)).filter(
    (path) =>
      !path.endsWith('/') &&
      !expression.test(path) &&
      SAMPLE_JOURNALS.some((end) => expression.test(path + end)),
  );
}

function trimmed(pattern: string): string {
  return toBytePath(pattern).replace(/\/+$/, '');
}

function expressionOf(patterns: readonly string[]): RegExp | undefined {
  return patterns.length === 0 ? undefined : new RegExp(patterns.map(trimmed).map(sourceOf).join('|'), 's');
}

function sourceOf(pattern: string): string {
  const wildcards: Record<string, string> = { '**/': '(?:.*/)?', '**': '.*', '*': '[^/]*', '?': '[^/]' };
  const source = pattern
    .replace(/^\.?\//, '')
    .replace(/\*\*\/?|[*?]|[$()+.[\\\]^{|}]/g, (token) => wildcards[token] ?? `\\${token}`);
  return `${pattern.includes('/') ? '^' : '(?:^|/)'}${source}$`;
}

/**
 * Whether a file is the shared memory of SQLite or LMDB, which they rebuild at start. A user's file may have such
 * a name too, so it must have their header, and the database must be next to it. A new one has no header yet, and is
 * replicated until it has: see `mayBecomeSharedMemory`.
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
