/**
 * Translates the patterns of `--keep-ignore` into regular expressions for relative byte paths. No function
 * here accesses a file.
 *
 * Patterns follow `.gitignore`, without negation and character classes: `*` and `?` match within a name, `**`
 * matches across names, a pattern with an inner or leading slash starts at the top of the directory, and any
 * other matches at every depth. A pattern with a trailing slash matches only directories, which `IgnoreRules`
 * checks.
 */
import { toBytePath } from './paths.js';

/** One suffix for each kind of SQLite journal: WAL, rollback journal and super-journal. */
const SAMPLE_JOURNALS = ['-wal', '-journal', '-mj000000900'];

/** Replaces a wildcard in a sample name. No pattern contains it. */
export const ANY = '\x01';

/**
 * Returns sample paths of files that `pattern` does not match, although it matches one of their journals.
 * Such a path matches the beginning of the pattern, and the suffix matches the rest.
 */
export function splitDatabases(pattern: string): string[] {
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

/** Returns a pattern as a byte path, without trailing slashes. */
export function trimmed(pattern: string): string {
  return toBytePath(pattern).replace(/\/+$/, '');
}

export function expressionOf(patterns: readonly string[]): RegExp | undefined {
  return patterns.length === 0 ? undefined : new RegExp(patterns.map(trimmed).map(sourceOf).join('|'), 's');
}

function sourceOf(pattern: string): string {
  const wildcards: Record<string, string> = { '**/': '(?:.*/)?', '**': '.*', '*': '[^/]*', '?': '[^/]' };
  const source = pattern
    .replace(/^\.?\//, '')
    .replace(/\*\*\/?|[*?]|[$()+.[\\\]^{|}]/g, (token) => wildcards[token] ?? `\\${token}`);
  return `${pattern.includes('/') ? '^' : '(?:^|/)'}${source}$`;
}
