import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { matchesAt } from '../wire/bytes/cursor.js';
import { isLine, NEWLINE } from './format.js';
import { decreeStart } from './record-reader.js';

/** The offsets of a record line in the bytes that were read. */
export interface EntryLine {
  readonly entry: Entry;
  readonly start: number;
  /** Start of its message. */
  readonly message: number;
  /** The offset after its newline. */
  readonly end: number;
}

/**
 * Finds the latest line of each entry from `first` on, up to `until` or the first entry without one. `bytes`
 * consists of complete lines of a segment, including group headers. Throws `damaged(offset)` at an invalid
 * line.
 */
export function latestLines(
  bytes: Buffer,
  first: Entry,
  until: Entry,
  damaged: (at: number) => Error,
): EntryLine[] {
  const latest: (EntryLine | undefined)[] = [];
  let end: number;
  /**
   * Approximate offset of the entry number in the previous message. It is almost always similar in the next
   * one.
   */
  let near = 0;
  for (let start = 0; start < bytes.length; start = end) {
    end = bytes.indexOf(NEWLINE, start) + 1;
    // A damaged line cannot be skipped, because it may be the latest record of any entry.
    if (end === 0 || !isLine(bytes, start, end)) throw damaged(start);
    const message = decreeStart(bytes, start);
    if (message === undefined) continue;
    const named = placeOfEntry(bytes, message + near, end) ?? placeOfEntry(bytes, message, end);
    if (named !== undefined) near = Math.max(0, named - message - ENTRY.length - SLACK_BYTES);
    const entry = named === undefined ? entryOf(0) : numberAt(bytes, named);
    if (entry >= first && entry < until) latest[entry - first] = { entry, start, message, end };
  }
  const lines: EntryLine[] = [];
  for (const line of latest) {
    if (line === undefined) break;
    lines.push(line);
  }
  return lines;
}

const ENTRY = Buffer.from('"entry":');
const QUOTE = 0x22;
const ZERO = 0x30;

/** How much earlier the entry number may appear than in the previous line. */
const SLACK_BYTES = 4;

/**
 * Finds the entry number in a message, searching from `start`; undefined if it is omitted because it is zero.
 * The number appears in the request and again after it. The value cannot produce a false match, because its
 * quotes are escaped.
 */
function placeOfEntry(bytes: Buffer, start: number, end: number): number | undefined {
  for (let at = start; at < end; at++) {
    if (bytes[at] === QUOTE && matchesAt(bytes, at, ENTRY)) return at + ENTRY.length;
  }
  return undefined;
}

/** Parses an entry number, which has at most 16 digits. */
function numberAt(bytes: Buffer, start: number): Entry {
  let n = 0;
  for (let at = start; ; at++) {
    const digit = (bytes[at] ?? 0) - ZERO;
    if (digit < 0 || digit > 9) return entryOf(n);
    n = n * 10 + digit;
  }
}
