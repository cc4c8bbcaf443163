import type { Address } from './address.js';
import { isShort, literalCost, MAX_LARGE_VALUE_COST, MAX_VALUE_COST, valueCost } from './limits.js';

/* What every platform has beside the language. */
declare const TextEncoder: new () => { encode(text: string): Uint8Array };
declare const TextDecoder: new () => { decode(bytes: Uint8Array): string };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * What a client asks for, the log holds and the application answers. It is a text, or raw: the bytes that it came in, which
 * nobody parses who only passes it on. Its `length` says what it costs to keep: in characters, or in bytes of its JSON text.
 * All else is asked of the functions below, so that no other part of the program needs to know which of the two it is.
 */
export type Value = string | RawValue;

/** What messages of one kind and sender have in common. */
export interface MessageOrigin {
  readonly type: number;
  readonly from: Address | undefined;
}

/** A value's JSON text, to the byte as JSON.stringify writes it. Nobody changes these bytes any more. */
export class RawValue {
  constructor(
    readonly bytes: Uint8Array,
    /** Where the JSON text begins and ends. */
    readonly start = 0,
    readonly end = bytes.length,
    /** What the value costs, if that is known. */
    private counted?: number,
    /** Where the message begins and ends in which it came: for whoever passes on that message as a whole. */
    readonly message_start = start,
    readonly message_end = end,
    /** What that message is, and says of the value: for whoever passes on only so much. */
    readonly frame?: MessageOrigin,
    readonly entry = 0,
    readonly round = 0,
  ) {}

  get length(): number {
    return this.end - this.start;
  }

  get text(): string {
    return JSON.parse(decoder.decode(this.bytes.subarray(this.start, this.end))) as string;
  }

  get cost(): number {
    return (this.counted ??= literalCost(this.bytes, this.start + 1, this.end - 1));
  }

  equals({ bytes, start, length }: RawValue): boolean {
    if (length !== this.length) return false;
    for (let i = 0; i < length; i++) if (bytes[start + i] !== this.bytes[this.start + i]) return false;
    return true;
  }

  /** Copies the JSON text into `target` from `at` on, and returns where it ends. */
  copyInto(target: Uint8Array, at: number): number {
    return copy(this.bytes, this.start, this.end, target, at);
  }

  /** In a JSON text it stands as any other. */
  toJSON(): string {
    return this.text;
  }
}

/** The same value, raw. */
export function rawValue(text: string): RawValue {
  const bytes = encoder.encode(JSON.stringify(text));
  return new RawValue(bytes, 0, bytes.length, valueCost(text));
}

export function textOf(value: Value): string {
  return typeof value === 'string' ? value : value.text;
}

export function sameValue(a: Value, b: Value): boolean {
  return typeof a === 'string' || typeof b === 'string' ? textOf(a) === textOf(b) : a.equals(b);
}

/** As `valueCost` counts it. */
export function costOf(value: Value): number {
  return typeof value === 'string' ? valueCost(value) : value.cost;
}

/** Whether a value isn't large: everything that ever reports it fits into a datagram. */
export function fitsDatagram(value: Value): boolean {
  const { length } = value;
  // No value costs less than its JSON text has bytes, whose quotes may be counted here.
  return isShort(length) || (length <= MAX_VALUE_COST + 2 && costOf(value) <= MAX_VALUE_COST);
}

/** Whether a value can be admitted at all. */
export function fitsLog(value: Value): boolean {
  return value.length * 6 <= MAX_LARGE_VALUE_COST || costOf(value) <= MAX_LARGE_VALUE_COST;
}

/** What is shorter is copied byte by byte: asking the platform takes longer. */
const SHORT = 48;

/** Copies the bytes from `from` up to `to`, and returns where they end in `target`. */
export function copy(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): number {
  const length = to - from;
  if (length === source.length && length > SHORT) target.set(source, at);
  else if (length > SHORT) target.set(new Uint8Array(source.buffer, source.byteOffset + from, length), at);
  else for (let i = from, j = at; i < to; i++, j++) target[j] = source[i] ?? 0;
  return at + length;
}
