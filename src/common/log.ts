import { createRequire } from 'node:module';
import { isatty } from 'node:tty';
import type { default as Pino, Logger } from 'pino';
import type Pretty from 'pino-pretty';
import type { Log } from './logging.js';
import { withoutArguments } from './command-arguments.js';
import { isJournald, journaldLine } from './journald.js';
import { standardError } from './output.js';

/** The loggers are loaded on first use. Only a node needs pino, and only a terminal pino-pretty. */
const require = createRequire(import.meta.url);
const loadPino = (): typeof Pino => require('pino') as typeof Pino;

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevelName = (typeof LOG_LEVELS)[number];

/**
 * Returns the level in `LOG_LEVEL`, or `info` if it is unset. Throws a RangeError that lists the valid
 * levels.
 */
export function levelFrom(env: Readonly<Record<string, string | undefined>>): LogLevelName {
  const wanted = (env['LOG_LEVEL'] ?? '').toLowerCase();
  if (wanted === '') return 'info';
  const level = LOG_LEVELS.find((name) => name === wanted);
  if (level === undefined) {
    throw new RangeError(`LOG_LEVEL: "${wanted}" is not a log level; use one of ${LOG_LEVELS.join(', ')}`);
  }
  return level;
}

/** Creates a non-blocking logger on standard error: by default text on a terminal, else JSON lines. */
export function createLogger(level: LogLevelName, is_text = isatty(2)): Logger {
  const asShown = is_text ? prettifier() : (line: string) => line;
  standardError.describeGap = (lines, reason) => asShown(gapLine(lines, reason));
  const pino = loadPino();
  // A log is kept and forwarded, so it must not have the passwords in a command's arguments.
  const write = (line: string): void => standardError.write(asShown(withoutArguments(line)));
  return pino({ level, base: null }, { write });
}

function prettifier(): (line: string) => string {
  if (isJournald(2)) return journaldLine;
  const { prettyFactory } = require('pino-pretty') as typeof Pretty;
  return prettyFactory({ ignore: 'pid,hostname', translateTime: 'HH:MM:ss.l', singleLine: true });
}

/** Formats the log line that replaces dropped lines. */
function gapLine(lines: number, reason: string): string {
  let text = '';
  const pino = loadPino();
  const logger = pino({ base: null }, { write: (line: string) => (text = line) });
  logger.warn(
    { code: 'log-dropped', lines, reason },
    'log lines were dropped because they could not be written',
  );
  return text;
}

/** Adapts a pino logger to `Log`. Each line has a searchable code, a message and structured details. */
export function logThrough(logger: Logger): Log<string> {
  return (level, code, text, details) => logger[level]({ code, ...details }, text);
}
