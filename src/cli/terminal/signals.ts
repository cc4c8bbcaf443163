import type { Logger } from 'pino';
import { Exit } from './failure.js';
import { is_on_terminal } from './terminal.js';

/**
 * One Ctrl-C may arrive twice, from the terminal and handed on by npm; a signal this much later is a person who has
 * lost patience.
 */
const SAME_WISH_MS = 500;

export interface SignalSource {
  on(signal: NodeJS.Signals, handle: (signal: string) => void): unknown;
}

/**
 * Calls `stop` at the first signal that asks for the end, and `force` at a later one. SIGHUP is such a signal where it
 * means that the terminal is gone. Source, clock and terminal can be others in tests.
 */
export function onStopSignals(
  stop: (signal: string) => void,
  force: () => void,
  source: SignalSource = process,
  now_ms: () => number = () => performance.now(),
  has_terminal = is_on_terminal,
): void {
  let first_ms: number | undefined;
  const handle = (signal: string): void => {
    if (first_ms === undefined) {
      first_ms = now_ms();
      stop(signal);
    } else if (now_ms() - first_ms > SAME_WISH_MS) force();
  };
  source.on('SIGINT', handle);
  source.on('SIGTERM', handle);
  source.on('SIGQUIT', handle);
  if (has_terminal) source.on('SIGHUP', handle);
}

/**
 * Lets the process live through the signals by which other servers open their log anew, read their settings again or
 * say how they are; the platform would end it, or open a port for debuggers. `tell` gets a sentence about each.
 */
export function ignoreOtherSignals(
  tell: (text: string) => void,
  source: SignalSource = process,
  has_terminal = is_on_terminal,
): void {
  const handle = (signal: string): void =>
    tell(`${signal}: goes on; it has no settings to read again and no log file to open anew`);
  source.on('SIGUSR1', handle);
  source.on('SIGUSR2', handle);
  if (!has_terminal) source.on('SIGHUP', handle);
}

/**
 * A write beyond the file size that the process may have (`ulimit -f`) fails like one on a full disk, and the journal
 * says so. Without a listener of its own, the process would be ended by the signal that comes with it wherever a small
 * file was replaced before: what replaces them listens meanwhile, and leaves the signal to the system afterwards.
 */
export function ignoreFileSizeSignal(): void {
  process.on('SIGXFSZ', () => undefined);
}

/** The platform's own warnings go to the log: it would write them itself, and wait for a reader that hangs. */
export function logWarnings(logger: Logger): void {
  process.removeAllListeners('warning');
  process.on('warning', ({ name, message }) => logger.warn({ code: 'platform' }, `${name}: ${message}`));
}

/**
 * An error that nobody caught leaves the process in a state that nobody has thought about: it says so and ends.
 * Rejections that nobody handles arrive here too. `record`: writes down what led there.
 */
export function exitOnUncaught(logger: Logger, record: (why: string) => void = () => undefined): void {
  process.on('uncaughtException', (error: unknown) => {
    try {
      logger.fatal(
        { code: 'uncaught', err: error },
        'an error that nobody expected: stops at once; please report it with these lines',
      );
      record(error instanceof Error ? error.message : String(error));
    } finally {
      process.exit(Exit.Failed);
    }
  });
}
