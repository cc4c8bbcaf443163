/** The errors with which the SQLite adapter tells the SDK how a handler has failed. */

/** The exit code that makes the node rebuild the state (spec.md, "Damaged state"). */
export const STATE_DAMAGED_EXIT_CODE = 117;

/** The handler has thrown `cause`, as it does on every node, and its changes have been undone. */
export class HandlerFailure extends Error {}

/** The failure is local to this node, so it must not become a response, even that of a read or a save. */
export class LocalFailure extends Error {
  readonly exit_code: number;

  constructor(message: string, cause: unknown, exit_code = 1) {
    super(message, { cause });
    this.exit_code = exit_code;
  }
}
