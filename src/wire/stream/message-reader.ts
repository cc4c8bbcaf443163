import { NO_REQUEST } from '../../core/types/decree.js';
import type { TypeToNode } from '../bytes/message-template.js';
import { InputReader, type RawMessage } from '../bytes/raw-reader.js';
import type { Slab } from '../bytes/slab.js';
import { decodeMessage, type Decoded } from '../codec/codec.js';
import { hasMoreItems } from '../codec/item-count.js';
import { Opening } from './opening.js';
import { TextScanner, type Fault, type Found } from './scanner.js';

const NEWLINE = 0x0a;

/** After this many lines of a chunk, the scanner receives the rest at once, because each call has a fixed cost. */
const MAX_SCANNED_LINES = 16;

export interface MessageReaderOptions {
  /**
   * Maximum message length in bytes, excluding the newline. It also bounds the buffer for an incomplete
   * message.
   */
  readonly max_line_bytes: number;
}

/** A decoded message or error, and the length of its text. */
export interface ReadResult {
  readonly decoded: Decoded;
  readonly length: number;
}

function decodeWithin(text: string, max_items: number): Decoded {
  if (!hasMoreItems(text, max_items)) return decodeMessage(text);
  const why = `more than ${max_items} fields and array elements; send the data as a string in request.value`;
  return { ok: false, code: 'malformed', text: why, request: NO_REQUEST };
}

/**
 * Converts the bytes of a connection into a queue of messages. Lines in canonical form use the fast parser.
 * The scanner splits all other input into texts, which are decoded on `take`. A stream that does not start
 * with an object yields a single error and nothing else.
 */
export class MessageReader {
  readonly #max_line_bytes: number;
  readonly #scanner: TextScanner;
  readonly #usual: InputReader;
  /** Set until the first significant byte has arrived. */
  #opening: Opening | undefined = new Opening();
  #foreign = false;
  /** The queue starts at index `#next`. */
  #waiting: (RawMessage<TypeToNode> | string | Fault)[] = [];
  #next = 0;

  /** `slab`: see `InputReader`; readers may share it. */
  constructor({ max_line_bytes }: MessageReaderOptions, slab?: Slab) {
    this.#max_line_bytes = max_line_bytes;
    this.#scanner = new TextScanner(max_line_bytes);
    this.#usual = new InputReader(slab);
  }

  /** The number of queued messages. */
  get waiting(): number {
    return this.#waiting.length - this.#next;
  }

  /** Whether the stream did not start with an object. All further input is then ignored. */
  get is_foreign(): boolean {
    return this.#foreign;
  }

  /** Whether the reader is between messages. */
  get is_between(): boolean {
    return this.#scanner.is_between;
  }

  /** The buffered bytes of an incomplete message. */
  get unfinished_bytes(): number {
    return this.#scanner.kept_bytes;
  }

  /** Adds received bytes. The caller must not modify `chunk` afterwards. */
  put(chunk: Buffer): void {
    if (this.#foreign || (this.#opening !== undefined && !this.#opens(this.#opening, chunk))) return;
    let scanned_lines = 0;
    for (let start = 0; start < chunk.length;) {
      if (scanned_lines === MAX_SCANNED_LINES) {
        return this.#putTexts(this.#scanner.scan(chunk.subarray(start)));
      }
      const newline = chunk.indexOf(NEWLINE, start);
      const is_line = newline >= 0 && this.is_between && newline - start <= this.#max_line_bytes;
      const usual = is_line ? this.#usual.read(chunk, start, newline) : undefined;
      const end = newline < 0 ? chunk.length : newline + 1;
      if (usual !== undefined) this.#waiting.push(usual);
      else {
        this.#putTexts(this.#scanner.scan(chunk.subarray(start, end)));
        scanned_lines++;
      }
      start = end;
    }
  }

  /** Checks the start of the stream. Returns false if it uses another protocol. */
  #opens(opening: Opening, chunk: Buffer): boolean {
    const begun = opening.check(chunk);
    if (begun === undefined) return true;
    this.#opening = undefined;
    if (begun === 'object') return true;
    this.#foreign = true;
    this.#waiting.push({ code: 'malformed', text: begun.text });
    return false;
  }

  /** A message that arrived in several chunks may also be in canonical form. */
  #putTexts(found: readonly Found[]): void {
    for (const one of found) {
      if ('code' in one) this.#waiting.push(one);
      else {
        const { bytes, scanned } = one;
        this.#waiting.push(this.#usual.read(bytes, 0, bytes.length, scanned) ?? bytes.toString('utf8'));
      }
    }
  }

  /** Signals the end of the stream. */
  end(): void {
    if (!this.#foreign) this.#putTexts(this.#scanner.end());
  }

  /** Discards the queued messages. */
  clear(): void {
    this.#waiting = [];
    this.#next = 0;
  }

  /** Removes and returns the oldest queued message. One with more than `max_items` is not parsed. */
  take(max_items = Infinity): ReadResult | undefined {
    const oldest = this.#waiting[this.#next++];
    if (this.#next >= this.#waiting.length) this.clear();
    if (oldest === undefined) return undefined;
    if (typeof oldest === 'string') {
      return { decoded: decodeWithin(oldest, max_items), length: oldest.length };
    }
    if ('code' in oldest) {
      return { decoded: { ok: false, ...oldest, request: NO_REQUEST }, length: oldest.text.length };
    }
    const { message_start, message_end } = oldest.value;
    return { decoded: { ok: true, message: oldest, from: undefined }, length: message_end - message_start };
  }
}
