import { standardError } from '../../server/common/output.js';
import { describeFailure, Exit, exitCodeOf } from './failure.js';
import { OutputError } from './print.js';

/** Ends the process; whatever else it has open is of no use any more. */
export function exitProcess(error: unknown): never {
  const is_unsaid = error instanceof OutputError;
  if (!is_unsaid || !error.has_no_reader) standardError.write(`${describeFailure(error)}\n`);
  // A command that has failed says that, before it says that nobody could read why.
  if (is_unsaid) process.exit(process.exitCode || (error.has_no_reader ? Exit.Ok : Exit.Unsaid));
  process.exit(exitCodeOf(error));
}
