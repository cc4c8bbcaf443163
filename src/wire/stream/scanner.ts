import { isUtf8 } from 'node:buffer';
import type { ErrorCode } from '../../core/types/errors.js';
import { LONG_BYTES, scan, type ScannedRange } from '../bytes/scan.js';

/** A framing error, reported in place of the affected text. */
export interface Fault {
  readonly code: ErrorCode;
  readonly text: string;
}

const INVALID_UTF8: Fault = { code: 'malformed', text: 'invalid UTF-8' };
const BROKEN_BY_NEWLINE: Fault = {
  code: 'malformed',
  text: 'a newline inside an object: send each object on one line',
};
const UNFINISHED: Fault = { code: 'malformed', text: 'the stream ended inside an object' };

const TAB = 0x09;
const NEWLINE = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const SPACE = 0x20;
const QUOTE = 0x22;
const OPENING_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSING_BRACKET = 0x5d;
export const OPENING_BRACE = 0x7b;
const CLOSING_BRACE = 0x7d;

/** Some editors and encoders prefix UTF-8 output with it. It is ignored between texts. */
export const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf] as const;

const NO_BYTES = Buffer.alloc(0);

/** Initial size of the buffer for short pieces. Most texts are shorter. */
const INITIAL_BUFFER_BYTES = 1024;

/** A piece of an incomplete text of at least this size is referenced in its chunk instead of copied. */
const BORROWED_BYTES = 4 * 1024;

/**
 * The scanner's state: `between` texts, in a possible byte order `mark`, in an `object`, in a `string`, after
 * a backslash (`escape`), in `other` text that ends with the line, or discarding the rest of an overlong line
 * (`skip`).
 */
type ScanState = 'between' | 'mark' | 'object' | 'string' | 'escape' | 'other' | 'skip';

export interface Text {
  /** Valid UTF-8. */
  readonly bytes: Buffer;
  /** A range within its first long string, which a parser does not have to scan again. */
  readonly scanned: ScannedRange | undefined;
}

export type Found = Text | Fault;

/**
 * Splits a TCP stream into JSON texts (spec.md, "Encoding"). A complete object is returned immediately, with
 * or without a newline, and a line may hold several. Other input is returned line by line for the codec to
 * reject. Scanning resumes after errors.
 *
 * The scanner inspects only brackets and quotes, tracks depth with a counter instead of a stack, and buffers
 * at most `max_text_bytes` of an incomplete text.
 */
export class TextScanner {
  readonly #max_text_bytes: number;
  readonly #too_long: Fault;
  #state: ScanState = 'between';
  #depth = 0;
  /** The bytes of a byte order mark matched so far. */
  #marked = 0;
  /** The incomplete text from earlier chunks: `#pieces`, and then the first `#tail_bytes` bytes of `#tail`. */
  #pieces: Buffer[] = [];
  #tail: Buffer = NO_BYTES;
  #tail_bytes = 0;
  #kept_bytes = 0;
  #scanned: ScannedRange | undefined;
  /** The results for the current chunk. */
  #found: Found[] = [];

  constructor(max_text_bytes: number) {
    this.#max_text_bytes = max_text_bytes;
    const text = `message longer than ${max_text_bytes} bytes; skipped up to the next newline`;
    this.#too_long = { code: 'line-too-long', text };
  }

  /** Whether the scanner is between texts. */
  get is_between(): boolean {
    return this.#state === 'between';
  }

  /** The buffered bytes of the incomplete text. */
  get kept_bytes(): number {
    return this.#kept_bytes;
  }

  /** Returns the texts that `chunk` completes, if any. They may be slices of `chunk`. */
  scan(chunk: Buffer): Found[] {
    this.#walk(chunk);
    return this.#takeFound();
  }

  /** Returns the text or error that the end of the stream completes. */
  end(): Found[] {
    if (this.#state === 'other' || this.#state === 'mark') this.#finish(NO_BYTES);
    else if (this.#state !== 'between' && this.#state !== 'skip') this.#found.push(UNFINISHED);
    this.#reset();
    return this.#takeFound();
  }

  #walk(chunk: Buffer): void {
    let start = 0; // offset of the current text in this chunk
    let i = 0;
    while (i < chunk.length) {
      const byte = chunk[i] ?? 0;
      if (byte === NEWLINE) {
        this.#endLine(chunk.subarray(start, i));
        start = ++i;
      } else if (this.#state === 'between') {
        start = this.#begin(byte) ? i : i + 1;
        i++;
      } else if (this.#state === 'mark') {
        i++;
        if (this.#endsMark(byte)) start = i;
      } else if (this.#state === 'other' || this.#state === 'skip') {
        const newline = chunk.indexOf(NEWLINE, i);
        i = newline < 0 ? chunk.length : newline;
      } else {
        i = this.#advance(chunk, i, this.#kept_bytes - start);
        if (this.#depth > 0) continue;
        this.#finish(chunk.subarray(start, i));
        start = i;
      }
    }
    if (this.#state !== 'between') this.#keep(chunk.subarray(start));
  }

  /** Starts a text with `byte`. Returns false for white space. */
  #begin(byte: number): boolean {
    if (isBlank(byte)) return false;
    if (byte === BYTE_ORDER_MARK[0]) this.#state = 'mark';
    else this.#state = byte === OPENING_BRACE ? 'object' : 'other';
    this.#marked = 1;
    this.#depth = 1;
    return true;
  }

  /**
   * Matches the next byte of a byte order mark. Returns true when the mark is complete. On a mismatch, the
   * bytes become ordinary text.
   */
  #endsMark(byte: number): boolean {
    if (byte !== BYTE_ORDER_MARK[this.#marked]) this.#state = 'other';
    else this.#marked++;
    if (this.#marked < BYTE_ORDER_MARK.length) return false;
    this.#reset();
    return true;
  }

  /**
   * Advances to the end of the object or to a newline. Uses local variables because every byte passes through
   * this loop. `origin` is the offset of the chunk's first byte, relative to the text.
   */
  #advance(chunk: Buffer, from: number, origin: number): number {
    let state = this.#state;
    let depth = this.#depth;
    let i = this.#scanned?.end === origin + from ? this.#skipLiterals(chunk, from, origin) : from;
    /** A string that continues past this offset is probably long. */
    let long_from = i + LONG_BYTES;
    for (; i < chunk.length && depth > 0; i++) {
      const byte = chunk[i];
      if (byte === NEWLINE) break;
      if (state === 'string') {
        if (byte === QUOTE) state = 'object';
        else if (byte === BACKSLASH) state = 'escape';
        else if (i > long_from) {
          i = this.#skipLiterals(chunk, i + 1, origin) - 1;
          long_from = i + LONG_BYTES;
        }
      } else if (state === 'escape') state = 'string';
      else if (byte === QUOTE) state = 'string';
      else if (byte === OPENING_BRACE || byte === OPENING_BRACKET) depth++;
      else if (byte === CLOSING_BRACE || byte === CLOSING_BRACKET) depth--;
    }
    this.#state = state;
    this.#depth = depth;
    return i;
  }

  /** Skips the plain content of a string, and records that range if it is the first or continues it. */
  #skipLiterals(chunk: Buffer, from: number, origin: number): number {
    const { end, cost, is_ascii } = scan(chunk, from, chunk.length);
    const start = origin + from;
    this.#scanned ??= { start, end: start, cost: 0, is_ascii: true };
    const scanned = this.#scanned;
    if (scanned.end === start) {
      scanned.end = origin + end;
      scanned.cost += cost;
      scanned.is_ascii &&= is_ascii;
    }
    return end;
  }

  /** Handles a newline, at which scanning resumes from any state. */
  #endLine(rest: Buffer): void {
    if (this.#state === 'other' || this.#state === 'mark') {
      this.#finish(rest);
    } else if (this.#state !== 'between' && this.#state !== 'skip') {
      const too_long = this.#kept_bytes + rest.length > this.#max_text_bytes;
      this.#found.push(too_long ? this.#too_long : BROKEN_BY_NEWLINE);
    }
    this.#reset();
  }

  /** Completes a text from the buffered bytes and `rest`. */
  #finish(rest: Buffer): void {
    const size_bytes = this.#kept_bytes + rest.length;
    if (size_bytes > this.#max_text_bytes) {
      this.#abandon();
      return;
    }
    const bytes = this.#kept_bytes > 0 ? Buffer.concat([...this.#pieces, this.#takeTail(), rest]) : rest;
    this.#found.push(isUtf8(bytes) ? { bytes, scanned: this.#scanned } : INVALID_UTF8);
    this.#reset();
  }

  #reset(): void {
    this.#state = 'between';
    this.#depth = 0;
    this.#scanned = undefined;
    if (this.#kept_bytes === 0) return;
    this.#pieces = [];
    this.#tail = NO_BYTES;
    this.#tail_bytes = 0;
    this.#kept_bytes = 0;
  }

  /** Reports an overlong text once and skips to the next newline. */
  #abandon(): void {
    this.#found.push(this.#too_long);
    this.#reset();
    this.#state = 'skip';
  }

  /** Buffers the incomplete text at the end of a chunk. */
  #keep(rest: Buffer): void {
    if (this.#state === 'skip') return;
    if (this.#kept_bytes + rest.length > this.#max_text_bytes) {
      this.#abandon();
      return;
    }
    this.#kept_bytes += rest.length;
    if (rest.length < BORROWED_BYTES) this.#append(rest);
    else this.#pieces.push(this.#takeTail(), rest);
  }

  #takeTail(): Buffer {
    const tail = this.#tail.subarray(0, this.#tail_bytes);
    this.#tail = NO_BYTES;
    this.#tail_bytes = 0;
    return tail;
  }

  /** Appends to a doubling buffer, so that a text that arrives byte by byte takes linear time and space. */
  #append(rest: Buffer): void {
    const needed_bytes = this.#tail_bytes + rest.length;
    if (needed_bytes > this.#tail.length) {
      const doubled_bytes = Math.max(2 * this.#tail.length, INITIAL_BUFFER_BYTES);
      const size_bytes = Math.max(needed_bytes, Math.min(doubled_bytes, this.#max_text_bytes));
      // A text can have hundreds of pieces, and each one from the pool would retain a whole block of it.
      const tail =
        this.#pieces.length > 0 ? Buffer.allocUnsafeSlow(size_bytes) : Buffer.allocUnsafe(size_bytes);
      this.#tail.copy(tail, 0, 0, this.#tail_bytes);
      this.#tail = tail;
    }
    rest.copy(this.#tail, this.#tail_bytes);
    this.#tail_bytes = needed_bytes;
  }

  #takeFound(): Found[] {
    const found = this.#found;
    if (found.length > 0) this.#found = [];
    return found;
  }
}

/** Whether `byte` is white space that may occur between texts. */
export function isBlank(byte: number): boolean {
  return byte === SPACE || byte === TAB || byte === CARRIAGE_RETURN || byte === NEWLINE;
}
