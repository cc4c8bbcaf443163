import type { Address } from '../../core/types/address.js';
import type { Request } from '../../core/types/decree.js';
import type { Entry } from '../../core/types/ids.js';
import { MessageType, type Message } from '../../core/types/message.js';
import { copy, type RawValue, type Value } from '../../core/types/value.js';
import { encodeMessage } from '../codec/encode.js';
import {
  templateOf,
  INSIDE,
  NUMBER,
  OUTSIDE,
  ROUND,
  VALUE,
  type MessageTemplate,
} from './message-template.js';

/**
 * Writes messages with raw values directly into the target buffer, without creating strings. The output is
 * byte for byte that of `encodeMessage` (test/wire/bytes/message-writer.test.ts).
 */

const ZERO = 0x30;
const END = Buffer.from('}');
const END_OF_READ = Buffer.from(',"read":true}');

/** The ending of a message with `time_ms`. */
interface TimedEnd {
  readonly time_ms: number;
  readonly read: boolean;
  readonly end: Buffer<ArrayBuffer>;
}

const NEWLINE = 0x0a;

/** The total length of the labels that every such message has. */
const LABELS_LENGTH = [INSIDE, OUTSIDE, VALUE].reduce((sum, { length }) => sum + length, 0);

/** Writes the messages of one agent. */
export class MessageWriter {
  /** Templates by message type, created on first use. */
  readonly #templates: (MessageTemplate | undefined)[] = [];
  /** The same for reads without a session. */
  readonly #sessionless: (MessageTemplate | undefined)[] = [];
  /** Cached, because many consecutive messages have the same time. */
  #timed: TimedEnd | undefined;

  /** `before` returns the prefix for messages of a type. */
  constructor(
    readonly from: Address,
    private readonly before: (type: MessageType) => string = () => '',
  ) {}

  /** Encodes `message` for sending. */
  write(message: Message): Encoded {
    return this.writeRaw(message) ?? encodeMessage(message, this.from);
  }

  /**
   * Encodes a message with a raw value. Returns undefined for any other message, or if the template requires
   * a number that is zero.
   */
  writeRaw(message: Message): EncodedRaw | undefined {
    switch (message.type) {
      case MessageType.AcceptRequest:
        return this.#raw(message, message.round, message.committed);
      case MessageType.Accepted:
        return this.#raw(message, message.round, message.preceding);
      case MessageType.LogResponse:
        return this.#raw(message, 0, 0, message.read, message.time_ms);
      // Messages with any other optional field always have string values.
      case MessageType.ClientResponse:
        return message.members === undefined ? this.#raw(message, 0, 0, message.read) : undefined;
      default:
        return undefined;
    }
  }

  #raw(
    { type, request, entry, value }: Valued,
    round: number,
    last: number,
    read = false,
    time_ms = 0,
  ): EncodedRaw | undefined {
    if (typeof value === 'string' || request.no === 0 || entry === 0 || request.noset) return undefined;
    const has_id = request.id !== 0;
    if (!has_id && !read) return undefined;
    const templates = has_id ? this.#templates : this.#sessionless;
    templates[type] ??= templateOf(type, this.from, this.before(type), has_id ? 'id' : 'no');
    const template = templates[type];
    return new EncodedRaw(template, request, value, entry, round, last, this.#end(read, time_ms));
  }

  #end(read: boolean, time_ms: number): Buffer<ArrayBuffer> {
    if (time_ms === 0) return read ? END_OF_READ : END;
    if (this.#timed?.time_ms !== time_ms || this.#timed.read !== read) {
      const end = Buffer.from(`${read ? ',"read":true' : ''},"time_ms":${time_ms}}`);
      this.#timed = { time_ms, read, end };
    }
    return this.#timed.end;
  }
}

interface Valued {
  readonly type: MessageType;
  readonly request: Request;
  readonly entry: Entry;
  readonly value: Value;
}

/** A message that is serialized directly into its destination. */
interface EncodedBytes {
  /** The length in bytes. */
  readonly length: number;
  /** Writes the message at offset `at` and returns the end offset. */
  writeTo(target: Buffer, at: number): number;
}

/**
 * A copy of the message in which a value arrived, prefixed with `before` and without the fields after the
 * value. Copying is cheaper than encoding.
 */
export class EncodedCopy implements EncodedBytes {
  constructor(
    private readonly before: Buffer,
    private readonly value: RawValue,
  ) {}

  get length(): number {
    return this.before.length + this.value.end - this.value.message_start + END.length;
  }

  writeTo(target: Buffer, at: number): number {
    const { before, value } = this;
    const start = copy(before, 0, before.length, target, at);
    const end = copy(value.bytes, value.message_start, value.end, target, start);
    return copy(END, 0, END.length, target, end);
  }
}

/** A message with a raw value. */
class EncodedRaw implements EncodedBytes {
  #length = 0;

  constructor(
    private readonly template: MessageTemplate,
    private readonly request: Request,
    private readonly value: RawValue,
    private readonly entry: Entry,
    private readonly round: number,
    /** The numeric field after the value. */
    private readonly last: number,
    private readonly end: Buffer,
  ) {}

  get length(): number {
    this.#length ||= this.#measure();
    return this.#length;
  }

  #measure(): number {
    const { template, request, entry, round, last } = this;
    const session = template.has_id ? digitsOf(request.id) + NUMBER.length : 0;
    const numbers = session + digitsOf(request.no) + 2 * digitsOf(entry);
    const fields = sizeOfField(ROUND, round) + sizeOfField(template.last, last);
    return template.opening.length + LABELS_LENGTH + numbers + fields + this.value.length + this.end.length;
  }

  writeTo(target: Buffer, at: number): number {
    const { template, request, entry } = this;
    let end = copy(template.opening, 0, template.opening.length, target, at);
    end = writeNumber(template.has_id ? request.id : request.no, target, end);
    if (template.has_id) end = writeField(NUMBER, request.no, target, end);
    end = writeField(INSIDE, entry, target, end);
    end = writeField(OUTSIDE, entry, target, end);
    end = writeField(ROUND, this.round, target, end);
    end = copy(VALUE, 0, VALUE.length, target, end);
    end = this.value.copyInto(target, end);
    end = writeField(template.last, this.last, target, end);
    return copy(this.end, 0, this.end.length, target, end);
  }
}

function sizeOfField(name: Buffer | undefined, n: number): number {
  return n === 0 || name === undefined ? 0 : name.length + digitsOf(n);
}

/** Writes a numeric field, unless it is zero. */
function writeField(name: Buffer | undefined, n: number, target: Buffer, at: number): number {
  if (n === 0 || name === undefined) return at;
  return writeNumber(n, target, copy(name, 0, name.length, target, at));
}

/**
 * Numbers below a billion use 32-bit division, which is several times faster. Larger numbers are split at
 * this bound.
 */
const BILLION = 1e9;

function writeNumber(n: number, target: Buffer, at: number): number {
  if (n < BILLION) return writeDigits(n, digitsOf(n), target, at);
  const high = Math.floor(n / BILLION);
  return writeDigits(n - high * BILLION, 9, target, writeNumber(high, target, at));
}

function digitsOf(n: number): number {
  if (n >= BILLION) return 9 + digitsOf(Math.floor(n / BILLION));
  if (n < 10_000) return n < 100 ? (n < 10 ? 1 : 2) : n < 1_000 ? 3 : 4;
  if (n < 1_000_000) return n < 100_000 ? 5 : 6;
  return n < 10_000_000 ? 7 : n < 100_000_000 ? 8 : 9;
}

function writeDigits(n: number, digits: number, target: Buffer, at: number): number {
  let rest = n | 0;
  for (let i = at + digits - 1; i >= at; i--) {
    const tenth = (rest / 10) | 0;
    target[i] = ZERO + rest - 10 * tenth;
    rest = tenth;
  }
  return at + digits;
}

/**
 * An encoded message: a string, or bytes for a raw value. `length` is a lower bound on its size in bytes, so
 * a string is measured only when the exact size is needed.
 */
export type Encoded = string | EncodedBytes;

/** Returns the exact size in bytes. */
export function sizeOf(message: Encoded): number {
  return typeof message === 'string' ? Buffer.byteLength(message) : message.length;
}

/** Writes `message` at offset `at` and returns the end offset. */
export function writeTo(target: Buffer, at: number, message: Encoded): number {
  return typeof message === 'string' ? at + target.write(message, at) : message.writeTo(target, at);
}

/** Joins messages into one datagram, separated by newlines. */
export function joined(messages: readonly Encoded[]): Buffer {
  const lines = linesOf(messages);
  return lines.subarray(0, lines.length - 1);
}

function allocateUnsafe(bytes: number): Buffer {
  return Buffer.allocUnsafe(bytes);
}

/** Serializes messages as newline-terminated lines into a buffer from `allocate`. */
export function linesOf(messages: readonly Encoded[], allocate = allocateUnsafe): Buffer {
  const bytes = allocate(messages.reduce((sum, message) => sum + sizeOf(message) + 1, 0));
  let end = 0;
  for (const message of messages) {
    end = writeTo(bytes, end, message);
    bytes[end++] = NEWLINE;
  }
  return bytes.subarray(0, end);
}
