import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

/** The standard streams that are terminals. Captured at startup, since `isatty` is false after a hangup. */
const terminals = [0, 1, 2].filter(isatty);

/**
 * Whether the process was started on a terminal. This detects `nohup`, which redirects all three streams;
 * Node.js resets the inherited disposition that ignores SIGHUP.
 */
export const is_on_terminal = terminals.length > 0;

/** Whether standard error is a terminal that supports redrawing a line. */
export function canDraw(): boolean {
  return isatty(2) && process.env['TERM'] !== 'dumb';
}

export function columnsOfTerminal(): number {
  return process.stderr.columns || 80;
}

/**
 * Closes hung-up terminals at exit. Node.js restores the modes of open terminals when it exits and crashes if
 * one is gone, which would lose the exit code.
 */
export function exitWithoutTerminal(): void {
  process.on('exit', () => {
    for (const descriptor of terminals) {
      if (!isatty(descriptor)) closeSync(descriptor);
    }
  });
}
