import { withoutSecrets } from '../../common/secrets.js';

/** Exit codes of all commands. Codes that `kvclient` also uses have the same meaning there. */
export const Exit = {
  Ok: 0,
  /** The command was valid but failed. It may succeed later, or after a data directory is repaired. */
  Failed: 1,
  /** Invalid command line, option value or environment variable. */
  Usage: 2,
  /** The command cannot run on this machine; retrying does not help. */
  Refused: 3,
  /** The command succeeded, but its output could not be written. */
  OutputFailed: 6,
  /**
   * A service permanently rejected the request. This is EX_DATAERR, by which call commands report a
   * rejection.
   */
  Declined: 65,
} as const;
export type Exit = (typeof Exit)[keyof typeof Exit];

/** Whether a restart would fail with the same exit code. */
export function isPermanent(code: number | null): code is typeof Exit.Usage | typeof Exit.Refused {
  return code === Exit.Usage || code === Exit.Refused;
}

/** Names of the errors that map to `Exit.Usage`. */
const USAGE_ERRORS: ReadonlySet<string> = new Set(['OptionError', 'RangeError']);

/** An expected failure of a command. The message names the operation, the cause and the remedy. */
export class CommandFailure extends Error {
  override readonly name = 'CommandFailure';
}

/** Formats an error as one line, or with its stack if LOG_LEVEL is debug or trace. Secrets are redacted. */
export function describeFailure(
  error: unknown,
  env: Readonly<Record<string, string | undefined>> = process.env,
): string {
  if (!(error instanceof Error)) return withoutSecrets(`paxosd: ${String(error)}`);
  const wants_stack = ['debug', 'trace'].includes((env['LOG_LEVEL'] ?? '').toLowerCase());
  return withoutSecrets(`paxosd: ${wants_stack && error.stack !== undefined ? error.stack : error.message}`);
}

export function exitCodeOf(error: unknown): Exit {
  if (!(error instanceof Error)) return Exit.Failed;
  if (USAGE_ERRORS.has(error.name)) return Exit.Usage;
  const is_permanent = error.name === 'RemovedError' || ('code' in error && error.code === 'unsupported');
  return is_permanent ? Exit.Refused : Exit.Failed;
}
