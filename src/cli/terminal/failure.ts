import { withoutSecrets } from '../../common/secrets.js';

/**
 * The exit codes of every command; README.md ("Exit codes") says what a supervisor makes of them. Those of `kvclient`
 * mean the same where both have them.
 */
export const Exit = {
  Ok: 0,
  /** It was asked for properly and could not be done. The same may work later, or when somebody has put a directory right. */
  Failed: 1,
  /** The command line, an option's value or an environment variable makes no sense. */
  Usage: 2,
  /** This machine can't run it, however often it is tried. */
  Refused: 3,
  /** It is done, but what there is to say about it could not be written. */
  Unsaid: 6,
  /** A service doesn't take what it was sent, and won't later: EX_DATAERR, one of the codes by which the programs of calls say so. */
  Declined: 65,
} as const;
export type Exit = (typeof Exit)[keyof typeof Exit];

/** Whether a process that ended with this code would end so again, whatever happens meanwhile. */
export function isPermanent(code: number | null): code is typeof Exit.Usage | typeof Exit.Refused {
  return code === Exit.Usage || code === Exit.Refused;
}

/** Errors of these names are about what was asked for, not about what happened. */
const USAGE_ERRORS: ReadonlySet<string> = new Set(['OptionError', 'RangeError']);

/** Something that a command can't do; the message says what, where, and what to do. */
export class CommandFailure extends Error {
  override readonly name = 'CommandFailure';
}

/** What went wrong in one line, and with LOG_LEVEL=debug where in the program. Secrets that were typed don't stand there. */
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
  const isPermanent = error.name === 'RemovedError' || ('code' in error && error.code === 'unsupported');
  return isPermanent ? Exit.Refused : Exit.Failed;
}
