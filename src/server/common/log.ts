import { createRequire } from 'node:module';
import { isatty } from 'node:tty';
import pino, { type Logger } from 'pino';
import type Pretty from 'pino-pretty';
import type { Log } from '../../common/logging.js';
import { standardError } from './output.js';

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevelName = (typeof LOG_LEVELS)[number];

/** The level that the environment asks for; `info` if it doesn't. Throws a RangeError that says what is possible. */
export function levelFrom(env: Readonly<Record<string, string | undefined>>): LogLevelName {
  const wanted = (env['LOG_LEVEL'] ?? '').toLowerCase();
  if (wanted === '') return 'info';
  const level = LOG_LEVELS.find((name) => name === wanted);
  if (level === undefined) {
    throw new RangeError(`LOG_LEVEL: "${wanted}" is no level; use one of ${LOG_LEVELS.join(', ')}`);
  }
  return level;
}

/** A logger on standard error: readable on a terminal, JSON lines elsewhere. It never makes the process wait. */
export function createLogger(level: LogLevelName, isTerminal = isatty(2)): Logger {
  const asShown = isTerminal ? prettifier() : (line: string) => line;
  standardError.describeGap = (lines, reason) => asShown(gapLine(lines, reason));
  return pino({ level, base: null }, { write: (line: string) => standardError.write(asShown(line)) });
}

function prettifier(): (line: string) => string {
  // Loaded here, as what runs without a terminal never needs it.
  const { prettyFactory } = createRequire(import.meta.url)('pino-pretty') as typeof Pretty;
  return prettyFactory({ ignore: 'pid,hostname', translateTime: 'HH:MM:ss.l', singleLine: true });
}

/** What stands in the log where lines were dropped. */
function gapLine(lines: number, reason: string): string {
  let text = '';
  const logger = pino({ base: null }, { write: (line: string) => (text = line) });
  logger.warn(
    { code: 'log-dropped', lines, reason },
    'lines of the log are missing here, as they could not be written',
  );
  return text;
}

/** Makes the function through which all other parts log: a code to search for, a sentence to read, and the figures. */
export function logThrough(logger: Logger): Log {
  return (level, code, text, details) => logger[level]({ code, ...details }, text);
}
