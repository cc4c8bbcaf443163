import { MAGIC } from '../sqlite/database-file.js';
import { headOf, lstat, toBytePath } from './paths.js';

/** Starts the name of a directory that the checkout could only rename (`Unmovable`). A number follows. */
export const UNMOVABLE_PREFIX = '.paxosd-unmovable-';
const UNMOVABLE = new RegExp(`(?:^|/)\\${UNMOVABLE_PREFIX}\\d+$`);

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
  readonly #private: ReadonlySet<string>;
  /** Whether moving a directory can change which of its descendants are ignored. */
  readonly is_anchored: boolean;

  /** `private_paths` are relative byte paths that belong to the node, whatever the log contains. */
  constructor(patterns: readonly string[], private_paths: readonly string[] = []) {
    this.patterns = patterns;
    this.key = patterns.join('\0');
    this.#private = new Set(['lost+found', ...private_paths]);
    this.is_anchored = patterns.some((pattern) => trimmed(pattern).includes('/'));
    this.#expression = expressionOf(patterns.filter((pattern) => !pattern.endsWith('/')));
    this.#directory_expression = expressionOf(patterns.filter((pattern) => pattern.endsWith('/')));
  }

  /**
   * `path` is relative to the directory, and none of its ancestors is ignored. `isDirectory` is called only if
   * the result depends on it.
   */
  matches(path: string, isDirectory: () => boolean): boolean {
    if (this.#private.has(path) || this.#expression?.test(path) === true) return true;
    return (this.#directory_expression?.test(path) === true || UNMOVABLE.test(path)) && isDirectory();
  }

  /** Whether a path is private or contains a private path. */
  protects(path: string): boolean {
    return this.#private.has(path) || [...this.#private].some((one) => one.startsWith(`${path}/`));
  }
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
 * Whether a file is the shared memory of SQLite or LMDB, which they rebuild at start. An upload may have such
 * a name too, so the database must be next to it.
 */
export function isSharedMemory(path: string): boolean {
  if (path.endsWith('/lock.mdb')) return lstat(path.replace(/lock\.mdb$/, 'data.mdb')) !== undefined;
  if (!path.endsWith('-shm')) return false;
  const database = path.slice(0, -'-shm'.length);
  if (lstat(database)?.isFile() !== true) return false;
  return lstat(`${database}-wal`) !== undefined || isDatabase(database);
}

export function isDatabase(path: string): boolean {
  return headOf(path, MAGIC.length).toString('latin1') === MAGIC;
}
