import type { LogCode } from './log-codes.js';
import { withoutSecrets } from './secrets.js';
import { TokenBucket } from './token-bucket.js';

/**
 * `warn` needs an operator's attention. `error` means that an operation has failed. The node may then stop,
 * or it may retry or fail over.
 */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error';
/** The structured fields of a log line. Names end with their unit. */
export type LogDetails = Readonly<Record<string, string | number | boolean>>;

/** Writes a log line. `code` is stable and searchable; `text` is a human-readable sentence. */
export type Log<Code extends string = LogCode> = (
  level: LogLevel,
  code: Code,
  text: string,
  details?: LogDetails,
) => void;

/** Limits untrusted text in a log line: enough to recognize it, too little to fill a disk. */
const MAX_QUOTED_LENGTH = 300;

/** The rate limit for each log code, so that a flood of input does not flood the log. */
const BURST_LINES = 5;
const LINES_PER_S = 1;

/**
 * Control, format, surrogate and separator characters, which could move a terminal's cursor or forge a line.
 */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

/**
 * Sanitizes untrusted text for a terminal or log: redacts secrets, truncates it, and escapes unprintable
 * characters as `\u{…}`.
 */
export function printable(text: string, max_length = MAX_QUOTED_LENGTH): string {
  const shown = withoutSecrets(text);
  const cut = shown.length > max_length ? `${shown.slice(0, max_length)}…` : shown;
  return cut.replace(UNPRINTABLE, (character) => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`);
}

function printableDetails(details: LogDetails): LogDetails {
  return Object.fromEntries(
    Object.entries(details).map(([key, value]) => [
      key,
      typeof value === 'string' ? printable(value) : value,
    ]),
  );
}

/**
 * Wraps a log for events that untrusted input can cause. It sanitizes all strings and limits the rate of each
 * code. The next line with that code reports the number of suppressed lines as `held_back`. Codes are
 * constants, so the number of buckets is bounded.
 */
export function limitedLog(log: Log, now_ms: () => number): Log {
  const rates = new Map<string, { bucket: TokenBucket; held_back: number }>();
  return (level, code, text, details = {}) => {
    let rate = rates.get(code);
    if (rate === undefined) {
      rate = { bucket: new TokenBucket({ burst: BURST_LINES, per_s: LINES_PER_S, now_ms }), held_back: 0 };
      rates.set(code, rate);
    }
    if (!rate.bucket.take()) {
      rate.held_back++;
      return;
    }
    const held_back = rate.held_back;
    rate.held_back = 0;
    log(level, code, printable(text), {
      ...printableDetails(details),
      ...(held_back > 0 ? { held_back } : {}),
    });
  };
}
