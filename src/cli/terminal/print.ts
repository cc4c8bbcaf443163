import { describeError, hasCode } from '../../common/errors.js';
import { standardOutput } from '../../common/output.js';

/** Standard output could not be written. */
export class OutputError extends Error {
  override readonly name = 'OutputError';
  /** The reader closed the pipe, as in `paxosd journal DIR | head`. This is not reported as an error. */
  readonly has_no_reader: boolean;

  constructor(cause: unknown) {
    super(`cannot write to standard output (${describeError(cause)}); the command itself completed`, {
      cause,
    });
    this.has_no_reader = hasCode(cause, 'EPIPE');
  }
}

/** Writes to standard output. Await `printed` for the result. */
export function print(text: string): void {
  standardOutput.write(text);
}

/** Resolves when all output is flushed; rejects with an OutputError if a write failed. */
export async function printed(): Promise<void> {
  await standardOutput.settled().catch((error: unknown) => {
    throw new OutputError(error);
  });
}
