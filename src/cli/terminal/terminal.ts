import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

/** Which of standard input, output and error are terminals. Once a terminal is gone nobody can tell any more. */
const terminals = [0, 1, 2].filter(isatty);

/**
 * Whether the process was started on a terminal. `nohup` leaves none of the three on one; the platform forgets what
 * else it does, namely that SIGHUP is to be ignored.
 */
export const is_on_terminal = terminals.length > 0;

/** Whether standard error is a terminal that can draw on a line anew. */
export function canDraw(): boolean {
  return isatty(2) && process.env['TERM'] !== 'dumb';
}

/** How wide that is now. */
export function columnsOfTerminal(): number {
  return process.stderr.columns || 80;
}

/**
 * At its end the platform gives terminals back as it has found them, and crashes if one is gone: the exit code would
 * be lost. It leaves out what is closed.
 */
export function exitWithoutTerminal(): void {
  process.on('exit', () => {
    for (const descriptor of terminals) {
      if (!isatty(descriptor)) closeSync(descriptor);
    }
  });
}
