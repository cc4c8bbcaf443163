import { fstatSync } from 'node:fs';
import { printable } from './logging.js';

/**
 * The syslog priority of each pino level. journald takes it from the start of a line, for
 * `journalctl --priority`.
 */
const PRIORITIES: Readonly<Record<number, number>> = { 10: 7, 20: 7, 30: 6, 40: 4, 50: 3, 60: 2 };

interface LogLine {
  readonly level: number;
  readonly code?: string;
  readonly msg?: string;
}

/**
 * Whether a descriptor leads to systemd's journal. A process with redirected output inherits the variable
 * too.
 */
export function isJournald(fd: number, env = process.env): boolean {
  const stream = env['JOURNAL_STREAM'];
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(fd, { bigint: true });
  return stream === `${dev}:${ino}`;
}

/** Converts a JSON log line to one line of text. It omits the time, which journald records itself. */
export function journaldLine(json: string): string {
  const { level, code = '', msg = '', ...details } = JSON.parse(json) as LogLine;
  const fields = Object.entries(details)
    .filter(([name]) => name !== 'time')
    .map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
  return `<${PRIORITIES[level]}>${printable(`${msg} [${code}${fields.join('')}]`, Infinity)}\n`;
}
