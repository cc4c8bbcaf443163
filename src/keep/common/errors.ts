/**
 * Why a database can't be followed, or copied.
 *
 * Before it is followed: `missing`: there is no such file. `foreign`: it is no SQLite database. `empty`: nobody has made a table in it yet. `in-use`:
 * a program has it for itself, or held for seconds what SQLite holds for moments. `interrupted`: a crash left a transaction half done.
 * `unsupported`: its format can't be followed, or it isn't as the log has it. `unreadable`: the system doesn't let us. `exists`: something stands where
 * a copy should be written.
 *
 * While it is followed, `missed`, `replaced` and `damaged` end the epoch: the log doesn't have all that the program has committed, and can't get
 * it any more, so nothing that the program says from then on may leave.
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
  | 'missed'
  | 'replaced'
  | 'damaged'
  | 'bypassed';

/** A database that can't be followed, or not any longer; the message says what, where, and what to do. */
export class KeepError extends Error {
  override readonly name = 'KeepError';

  constructor(
    readonly code: KeepErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
  }

  /** Whether the program has to be stopped, and started again from what the log has. */
  get endsEpoch(): boolean {
    return ['missed', 'replaced', 'damaged', 'bypassed'].includes(this.code);
  }
}
