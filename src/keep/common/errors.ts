/**
 * The errors of replication that callers must distinguish. They decide on the class and on `code`, never on
 * the message, which is written for the operator.
 */

/**
 * The reason why a database cannot be read or backed up.
 *
 * - `missing`: the file does not exist.
 * - `foreign`: the file is not a SQLite database.
 * - `empty`: the database has no table yet.
 * - `in-use`: another process holds an exclusive lock, or has held a normally brief lock for seconds.
 * - `interrupted`: a crash left an incomplete transaction.
 * - `unsupported`: the format is not supported, or the database differs from the replicated state.
 * - `unreadable`: a system call failed.
 * - `exists`: the target of a backup exists.
 *
 * `replaced` and `damaged` end the epoch: some commits can no longer be replicated, so
 * no further output may be released.
 */
export type KeepErrorCode =
  | 'missing'
  | 'foreign'
  | 'empty'
  | 'in-use'
  | 'interrupted'
  | 'unsupported'
  | 'unreadable'
  | 'exists'
  | 'replaced'
  | 'damaged';

/** A failure to read or back up a database. The message names the file, the cause and the remedy. */
export class KeepError extends Error {
  override readonly name = 'KeepError';

  constructor(
    readonly code: KeepErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }

  /** Whether the program must be stopped and restarted from the replicated state. */
  get ends_epoch(): boolean {
    return ['replaced', 'damaged'].includes(this.code);
  }
}

/** A change in the log was rejected. The replica is unchanged. */
export class ChangesetError extends Error {
  override readonly name = 'ChangeError';
}

/** Every message that suggests `--keep-ignore` for a replicated path must state the consequence. */
export const IGNORED_IS_LOST = 'an ignored file is lost at a failover';
export const OR_IGNORE = `or add it to --keep-ignore (${IGNORED_IS_LOST})`;
