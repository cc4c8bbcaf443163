/** Names in the store that exist only for compatibility. They are stored formats, and must not change. */

/** A database that was replicated as changesets retains the file name that it had in release 0.3.0. */
export function changesetFileName(number: number): string {
  return number === 0 ? 'data.db' : `data-${number + 1}.db`;
}

/**
 * Release 0.4.0 takes the layout of `--keep FILE` for an ordinary directory, and would check out files named
 * `0`, `0-wal` and so on. Returns the ignore patterns that hide them from it.
 */
export function hidingPatterns(suffixes: readonly string[]): string[] {
  return suffixes.map((suffix) => `/?${suffix}`);
}
