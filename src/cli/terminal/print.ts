import { describeError, hasCode } from '../../common/errors.js';
import { standardOutput } from '../../server/common/output.js';

/** What a command has to say could not be written. */
export class OutputError extends Error {
  override readonly name = 'OutputError';
  /** Whether the reader has just left, as in `paxosd journal DIR | head`: nobody is to be told then. */
  readonly has_no_reader: boolean;

  constructor(cause: unknown) {
    super(`standard output could not be written (${describeError(cause)}); everything else is done`, {
      cause,
    });
    this.has_no_reader = hasCode(cause, 'EPIPE');
  }
}

/** Writes to standard output; `printed` tells what became of it. */
export function print(text: string): void {
  standardOutput.write(text);
}

/** Resolves when the reader has everything that was printed; rejects with an OutputError if it never will. */
export async function printed(): Promise<void> {
  await standardOutput.settled().catch((error: unknown) => {
    throw new OutputError(error);
  });
}
