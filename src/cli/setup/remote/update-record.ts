/**
 * The record of the files that a command has changed on one machine, in /etc/paxosd/NAME.update. The functions are pure.
 *
 * The record is written before the first file, and deleted once the node has been ready. A later command therefore
 * finds an interrupted update, restarts that node again, and can still restore its files.
 *
 * The record has each file's text before and after the change. A file with any other text was edited by hand, and
 * is never overwritten.
 */

export interface FileChange {
  readonly path: string;
  /** Undefined if the file does not exist. So is `after`. */
  readonly before: string | undefined;
  readonly after: string | undefined;
  /** Applies if the file does not exist. Otherwise it retains its mode and its owner. */
  readonly mode: number;
  /** The file gains a secret, so `mode` applies even if it exists. */
  readonly is_secret?: true;
  /** The change is never reverted, because a backup may already depend on this key. */
  readonly is_permanent?: true;
}

/** The present text of some files, by path. */
export type Texts = ReadonlyMap<string, string | undefined>;

/** Returns the paths of the files that were edited by hand since `record` was written. */
export function editedFiles(record: readonly FileChange[], texts: Texts): string[] {
  return record
    .filter(({ path, before, after }) => ![before, after].includes(texts.get(path)))
    .map(({ path }) => path);
}

/**
 * Returns the record for `changes`, on a machine that has the `unfinished` record of an interrupted command. The
 * node has not been ready since that command, so the record leads back to the files before it. If the user has edited
 * one of them meanwhile, it leads back only to the present files.
 */
export function recordOf(
  changes: readonly FileChange[],
  unfinished: readonly FileChange[],
  texts: Texts,
): FileChange[] {
  const earlier = editedFiles(unfinished, texts).length === 0 ? unfinished : [];
  const at = (list: readonly FileChange[], path: string): FileChange | undefined =>
    list.find((change) => change.path === path);
  return [
    ...earlier.filter(({ path }) => at(changes, path) === undefined),
    ...changes
      .filter(({ is_permanent }) => !is_permanent)
      .map((change) => ({ ...change, before: (at(earlier, change.path) ?? change).before })),
  ];
}

/** Returns the changes that revert `record`. A file precedes those that refer to it, so the order is reversed. */
export function reversalOf(record: readonly FileChange[], texts: Texts): FileChange[] {
  return record
    .map((change) => ({ ...change, before: texts.get(change.path), after: change.before }))
    .toReversed();
}
