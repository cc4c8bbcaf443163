import { standardError } from '../../server/common/output.js';
import { describeFailure, Exit, exitCodeOf } from './failure.js';
import { OutputError } from './print.js';

/** Reports the error and exits immediately, regardless of open handles. */
export function exitProcess(error: unknown): never {
  const is_unsaid = error instanceof OutputError;
  if (!is_unsaid || !error.has_no_reader) standardError.write(`${describeFailure(error)}\n`);
  // The command's own failure code takes precedence over an output error.
  if (is_unsaid) process.exit(process.exitCode || (error.has_no_reader ? Exit.Ok : Exit.Unsaid));
  process.exit(exitCodeOf(error));
}
