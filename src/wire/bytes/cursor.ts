import { isUtf8 } from 'node:buffer';
import { isShort, literalCost } from '../../core/types/limits.js';
import { LONG_BYTES, resumeScan, type ScannedRange } from './scan.js';

/** Byte-level parsing for hot paths on which decoding to a string would be slow. */

const ZERO = 0x30;

/** Numbers with up to this many digits are safe integers. */
const MAX_DIGITS = 15;

const SPACE = 0x20;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const BEYOND_ASCII = 0x80;

/**
 * Classes of bytes in a JSON string: an ASCII character, part of a multi-byte character, the start of an
 * escape, or 0 for none of these.
 */
const PLAIN = 1;
const PART = 2;
const ESCAPE = 3;
const KINDS = new Uint8Array(256).fill(PLAIN, SPACE, BEYOND_ASCII).fill(PART, BEYOND_ASCII);
KINDS[QUOTE] = 0;
KINDS[BACKSLASH] = ESCAPE;

/** 1 for the letters that JSON.stringify writes after a backslash, except `u`. */
const ESCAPED = new Uint8Array(256);
for (const letter of Buffer.from('"\\bfnrt')) ESCAPED[letter] = 1;

/** Whether `piece` occurs in `bytes` at `start`. */
export function matchesAt(bytes: Buffer, start: number, piece: Uint8Array): boolean {
  const { length } = piece;
  if (start + length > bytes.length) return false;
  for (let i = 0; i < length; i++) if (bytes[start + i] !== piece[i]) return false;
  return true;
}

/** A read position that advances as input is consumed. */
export class Cursor {
  at = 0;
  /**
   * The `valueCost` of the last skipped string. Set only for long strings, whose cost the scan computes
   * anyway.
   */
  cost: number | undefined;

  /** Consumes `piece` if it occurs at the current position. */
  consume(bytes: Buffer, piece: Uint8Array): boolean {
    if (!matchesAt(bytes, this.at, piece)) return false;
    this.at += piece.length;
    return true;
  }

  /**
   * Reads an unsigned JSON integer of up to 15 digits. Returns 0 if there is none; writers omit zero, so it
   * is never a valid result.
   */
  digits(bytes: Buffer): number {
    const start = this.at;
    const most = Math.min(bytes.length, start + MAX_DIGITS);
    let n = 0;
    let i = start;
    for (; i < most; i++) {
      const digit = (bytes[i] ?? 0) - ZERO;
      if (digit < 0 || digit > 9) break;
      n = n * 10 + digit;
    }
    this.at = i;
    return bytes[start] === ZERO ? 0 : n;
  }

  /** Reads a numeric field. Returns 0 if it is omitted, and −1 if it is not in canonical form. */
  field(bytes: Buffer, label: Uint8Array): number {
    if (!this.consume(bytes, label)) return 0;
    const n = this.digits(bytes);
    return n === 0 ? -1 : n;
  }

  /**
   * Skips a non-empty quoted string that contains only literal characters and short escapes. Such a string is
   * byte for byte the output of JSON.stringify. `scanned` is a range of `bytes` that was checked before.
   */
  skipLiteral(bytes: Buffer, scanned?: ScannedRange): boolean {
    const first = this.at + 1;
    if (bytes[this.at] !== QUOTE) return false;
    const { length } = bytes;
    const long = scanned?.start ?? Math.min(length, first + LONG_BYTES);
    let is_ascii = true;
    let i = first;
    this.cost = undefined;
    for (; i < long; i++) {
      const kind = KINDS[bytes[i] ?? 0];
      if (kind === PLAIN) continue;
      if (kind === PART) is_ascii = false;
      else if (kind !== ESCAPE || i + 1 === length) break;
      else if (ESCAPED[bytes[++i] ?? 0] !== 1) return false;
    }
    if (i >= long) {
      const rest = resumeScan(bytes, i, scanned);
      if (!isShort(rest.end - first)) this.cost = literalCost(bytes, first, i) + rest.cost;
      i = rest.end;
      is_ascii &&= rest.is_ascii;
    }
    if (bytes[i] !== QUOTE || i === first) return false;
    if (!is_ascii && !isUtf8(bytes.subarray(first, i))) return false;
    this.at = i + 1;
    return true;
  }
}
