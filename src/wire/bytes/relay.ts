import type { Decree } from '../../core/types/decree.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType } from '../../core/types/message.js';
import { copy } from '../../core/types/value.js';
import { Cursor, matchesAt } from './cursor.js';
import { openingOf } from '../codec/encode.js';
import { linesOf, type MessageWriter } from './message-writer.js';

/** Prefixes of the two message types that carry a decree. */
const VOTE = Buffer.from(`{"type":${MessageType.AcceptRequest},`);
const LEARNT = Buffer.from(`{"type":${MessageType.LogResponse},`);

const REQUEST = Buffer.from(',"request":{');
const ENTRY = Buffer.from(',"entry":');
const ROUND = Buffer.from(',"round":');
const VALUE = Buffer.from(',"value":"');
const END = Buffer.from('"}');

const CLOSING_BRACE = 0x7d;
const NEWLINE = 0x0a;

const NOTHING = Buffer.alloc(0);

/**
 * Builds the LogResponse lines with which a node streams chosen entries. Each line is spliced from the
 * encoded AcceptRequest or LogResponse of the same entry, which differs only in type, sender and round.
 */
export class RelayedLines {
  readonly #writer: MessageWriter;
  /** The prefix of each output line. */
  readonly #opening: Buffer;
  /**
   * The prefix of the last input message, up to the opening brace of `request`. The next one nearly always
   * matches.
   */
  #beginning: Buffer | undefined;
  readonly #expected_bytes: number;
  /** Allocated for the first line. */
  #lines: Buffer = NOTHING;
  #length = 0;
  #entries = 0;
  readonly #cursor = new Cursor();

  /** `expected_bytes` is an estimate of the total size. */
  constructor(writer: MessageWriter, expected_bytes: number) {
    this.#writer = writer;
    this.#expected_bytes = expected_bytes;
    this.#opening = Buffer.from(openingOf(MessageType.LogResponse, writer.from));
  }

  /** The number of lines. */
  get entries(): number {
    return this.#entries;
  }

  /** The concatenated lines. */
  get bytes(): Buffer {
    return this.#lines.subarray(0, this.#length);
  }

  /** Encodes and appends the line for an entry. */
  take({ entry, decree }: { readonly entry: Entry; readonly decree: Decree }): void {
    const { value } = decree;
    const line = linesOf([
      this.#writer.write({ type: MessageType.LogResponse, request: decree, entry, value }),
    ]);
    this.#reserve(line.length);
    this.#copy(line, 0, line.length);
    this.#entries++;
  }

  /**
   * Appends the line for `entry` by splicing the message in [`start`, `end`). Returns false if that is not in
   * canonical form; the caller must then decode it and use `take`.
   */
  pass(bytes: Buffer, start: number, end: number, entry: Entry): boolean {
    const cursor = this.#cursor;
    cursor.at = start;
    if (this.#beginning === undefined || !cursor.consume(bytes, this.#beginning)) {
      const beginning = beginningOf(bytes, start, end);
      if (beginning === undefined) return false;
      this.#beginning = beginning;
      cursor.at = start + beginning.length;
    }
    const request = cursor.at;
    // A logged `request` contains only numbers and `true`, so the next closing brace ends it.
    let close = request;
    while (close < end && bytes[close] !== CLOSING_BRACE) close++;
    cursor.at = close + 1;
    if (entry === 0 || cursor.field(bytes, ENTRY) !== entry) return false;
    const named = cursor.at;
    if (cursor.field(bytes, ROUND) < 0) return false;
    const rest = cursor.at;
    if (!endsWell(bytes, rest, end)) return false;
    this.#append(bytes, request, named, rest, end);
    return true;
  }

  /** Appends a line made of the ranges [`request`, `named`) and [`rest`, `end`). */
  #append(bytes: Buffer, request: number, named: number, rest: number, end: number): void {
    this.#reserve(this.#opening.length + named - request + end - rest + 1);
    this.#copy(this.#opening, 0, this.#opening.length);
    this.#copy(bytes, request, named);
    this.#copy(bytes, rest, end);
    this.#lines[this.#length++] = NEWLINE;
    this.#entries++;
  }

  #copy(bytes: Buffer, from: number, to: number): void {
    this.#length = copy(bytes, from, to, this.#lines, this.#length);
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#lines.length) return;
    const needed = this.#length + bytes;
    const is_first = this.#length === 0;
    const larger = Buffer.allocUnsafe(is_first ? Math.max(this.#expected_bytes, needed) : 2 * needed);
    this.#lines.copy(larger, 0, 0, this.#length);
    this.#lines = larger;
  }
}

/** Returns the bytes before the first field of `request`. */
function beginningOf(bytes: Buffer, start: number, end: number): Buffer | undefined {
  if (!matchesAt(bytes, start, VOTE) && !matchesAt(bytes, start, LEARNT)) return undefined;
  const request = bytes.indexOf(REQUEST, start);
  const behind = request + REQUEST.length;
  return request < 0 || behind > end ? undefined : Buffer.from(bytes.subarray(start, behind));
}

/** Whether the remainder is only the closing brace, or a value that extends to it. */
function endsWell(bytes: Buffer, rest: number, end: number): boolean {
  if (bytes[rest] === CLOSING_BRACE) return rest === end - 1;
  const last = end - END.length;
  return rest + VALUE.length <= last && matchesAt(bytes, rest, VALUE) && matchesAt(bytes, last, END);
}
