import type { Address } from './address.js';
import { isShort, literalCost, MAX_LARGE_VALUE_COST, MAX_VALUE_COST, valueCost } from './limits.js';

/* Globals in both Node.js and browsers. */
declare const TextEncoder: new () => { encode(text: string): Uint8Array };
declare const TextDecoder: new () => { decode(bytes: Uint8Array): string };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * A request, log or response value. It is either a string or raw: the received bytes, which are not parsed as
 * long as they are only forwarded. `length` is its memory cost, in characters or in bytes of JSON text. Use
 * the functions below for everything else, so that no other code depends on the representation.
 */
export type Value = string | RawValue;

/** The type and sender of the message that a raw value arrived in. */
export interface MessageOrigin {
  readonly type: number;
  readonly from: Address | undefined;
}

/** A value's JSON text, byte for byte as JSON.stringify writes it. The bytes must not be modified. */
export class RawValue {
  constructor(
    readonly bytes: Uint8Array,
    /** The range of the JSON text. */
    readonly start = 0,
    readonly end = bytes.length,
    /** The cached result of `cost`. */
    private counted?: number,
    /** The range of the enclosing message, for code that forwards the entire message. */
    readonly message_start = start,
    readonly message_end = end,
    /** The origin, entry and round of that message, so that such code can check that it matches. */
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
    this.counted ??= literalCost(this.bytes, this.start + 1, this.end - 1);
    return this.counted;
  }

  equals({ bytes, start, length }: RawValue): boolean {
    if (length !== this.length) return false;
    for (let i = 0; i < length; i++) if (bytes[start + i] !== this.bytes[this.start + i]) return false;
    return true;
  }

  /** Copies the JSON text into `target` at `at` and returns the end offset. */
  copyInto(target: Uint8Array, at: number): number {
    return copy(this.bytes, this.start, this.end, target, at);
  }

  /** Serializes like a string value. */
  toJSON(): string {
    return this.text;
  }
}

/** Converts a string to a raw value. */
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

/** The `valueCost` of either representation. */
export function costOf(value: Value): number {
  return typeof value === 'string' ? valueCost(value) : value.cost;
}

/** Whether a value is not large, so that every message that carries it fits in a datagram. */
export function fitsDatagram(value: Value): boolean {
  const { length } = value;
  // A value costs at least the bytes of its JSON text, minus the two quotes that `length` may include.
  return isShort(length) || (length <= MAX_VALUE_COST + 2 && costOf(value) <= MAX_VALUE_COST);
}

/** Whether a value has more characters than `limit`. A raw value has up to six bytes for each, and two quotes. */
export function exceedsCharacters(value: Value, limit: number): boolean {
  return value.length > limit && (value.length > 6 * limit + 2 || textOf(value).length > limit);
}

/** Whether a value can be admitted at all. */
export function fitsLog(value: Value): boolean {
  return value.length * 6 <= MAX_LARGE_VALUE_COST || costOf(value) <= MAX_LARGE_VALUE_COST;
}

/**
 * Whether a value has half of a surrogate pair, which UTF-8 cannot encode. JSON needs a `\u` escape for that, and
 * received text with one never stays raw.
 */
export function hasLoneSurrogate(value: Value): boolean {
  return typeof value === 'string' && /\p{Surrogate}/u.test(value);
}

export const LONE_SURROGATE_TEXT =
  'the value contains a lone surrogate, such as half of an emoji; send well-formed Unicode';

/** Ranges up to this length are copied in a loop, which is faster than a native call. */
const SHORT = 48;

/** Copies the bytes in [`from`, `to`) and returns the end offset in `target`. */
export function copy(source: Uint8Array, from: number, to: number, target: Uint8Array, at: number): number {
  const length = to - from;
  if (length === source.length && length > SHORT) target.set(source, at);
  else if (length > SHORT) target.set(new Uint8Array(source.buffer, source.byteOffset + from, length), at);
  else for (let i = 0; i < length; i++) target[at + i] = source[from + i] ?? 0;
  return at + length;
}
