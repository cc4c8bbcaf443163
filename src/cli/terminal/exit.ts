import { standardError } from '../../common/output.js';
import { describeFailure, Exit, exitCodeOf } from './failure.js';
import { OutputError } from './print.js';

/** Reports the error and exits immediately, regardless of open handles. */
export function exitProcess(error: unknown): never {
  const is_output_error = error instanceof OutputError;
  if (!is_output_error || !error.has_no_reader) standardError.write(`${describeFailure(error)}\n`);
  // The command's own failure code takes precedence over an output error.
  if (is_output_error) process.exit(process.exitCode || (error.has_no_reader ? Exit.Ok : Exit.OutputFailed));
  process.exit(exitCodeOf(error));
}
