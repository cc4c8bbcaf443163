import type { Logger } from 'pino';
import { describeError } from '../../common/errors.js';
import { Exit } from './failure.js';
import { is_on_terminal } from './terminal.js';

/**
 * One Ctrl-C may arrive twice, from the terminal and forwarded by npm. Only a signal after this interval
 * counts as a second request.
 */
const DUPLICATE_SIGNAL_MS = 500;

export interface SignalSource {
  on(signal: NodeJS.Signals, handle: (signal: string) => void): unknown;
}

/**
 * Calls `stop` on the first termination signal and `force` on a later one. SIGHUP counts only if the process
 * has a terminal. The remaining parameters are for tests.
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
    } else if (now_ms() - first_ms > DUPLICATE_SIGNAL_MS) force();
  };
  source.on('SIGINT', handle);
  source.on('SIGTERM', handle);
  source.on('SIGQUIT', handle);
  if (has_terminal) source.on('SIGHUP', handle);
}

/**
 * Ignores the signals that other servers use to reopen logs, reload settings or dump status. By default
 * Node.js would exit or open a debugger port. Each signal is reported through `report`.
 */
export function ignoreOtherSignals(
  report: (text: string) => void,
  source: SignalSource = process,
  has_terminal = is_on_terminal,
): void {
  const handle = (signal: string): void =>
    report(`${signal}: ignored; there is no configuration to reload and no log file to reopen`);
  source.on('SIGUSR1', handle);
  source.on('SIGUSR2', handle);
  if (!has_terminal) source.on('SIGHUP', handle);
}

/**
 * Makes a write beyond `ulimit -f` fail like one on a full disk, which the journal reports. Without this
 * handler SIGXFSZ would kill the process after any atomic file replacement, because write-file-atomic
 * installs a temporary handler and restores the default action afterwards.
 */
export function ignoreFileSizeSignal(): void {
  process.on('SIGXFSZ', () => undefined);
}

/** Routes Node.js warnings to the log. The default handler would block on a stalled standard error. */
export function logWarnings(logger: Logger): void {
  process.removeAllListeners('warning');
  process.on('warning', ({ name, message }) => logger.warn({ code: 'platform' }, `${name}: ${message}`));
}

/**
 * Logs an uncaught exception or unhandled rejection and exits, since the process state is then undefined.
 * `record` saves the flight recorder.
 */
export function exitOnUncaught(logger: Logger, record: (why: string) => void = () => undefined): void {
  process.on('uncaughtException', (error: unknown) => {
    try {
      logger.fatal(
        { code: 'uncaught', err: error },
        'uncaught exception: exiting immediately; please report this with these log lines',
      );
      record(describeError(error));
    } finally {
      process.exit(Exit.Failed);
    }
  });
}
