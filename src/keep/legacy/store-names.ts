/** Names in the store that exist only for compatibility. They are stored formats, and must not change. */

/** A database that was replicated as changesets retains the file name that it had in release 0.3.0. */
export function changesetFileName(number: number): string {
  return number === 0 ? 'data.db' : `data-${number + 1}.db`;
}
