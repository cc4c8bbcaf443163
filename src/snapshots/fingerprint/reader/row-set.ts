/**
 * Hashes a multiset of rows in constant memory, whatever their order. Each row is encoded as 32-bit words and
 * hashed to 128 bits, and the hashes are added up, so that duplicates count.
 *
 * The function for a row is that of MurmurHash3 (x86, 128 bits), because a call to SHA-256 costs more than
 * reading a small row. Its collisions could be constructed, but would only hide a difference.
 */
import { createHash, hash } from 'node:crypto';

/** The first word of a cell is its type plus `TYPES` times its length. */
const NULL = 1;
const INTEGER = 2;
const REAL = 3;
const TEXT = 4;
const BLOB = 5;
const TYPES = 8;

/** A longer cell is represented by its SHA-256, which bounds the size of a row. */
const MAX_INLINE_BYTES = 4096;
const SHA256_BYTES = 32;

/** A UTF-16 code unit takes up to three bytes in UTF-8. */
const MAX_CELL_BYTES = 4 + 3 * MAX_INLINE_BYTES;

/** Up to this length, a loop copies ASCII faster than a call into the runtime. */
const MAX_SHORT_TEXT = 32;

const BLOCK_BYTES = 16;

const C1 = 0x239b961b;
const C2 = 0xab0e9789 | 0;
const C3 = 0x38b34ae5;
const C4 = 0xa1e38b93 | 0;

export class RowSet {
  readonly #bytes: Buffer;
  readonly #view: DataView;
  readonly #sums = new Int32Array(4);
  /** The end of the current row's encoding, a multiple of 4. */
  #end = 0;
  #count = 0;

  constructor(columns: number) {
    this.#bytes = Buffer.allocUnsafeSlow(columns * MAX_CELL_BYTES + BLOCK_BYTES);
    this.#view = new DataView(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length);
  }

  get count(): number {
    return this.#count;
  }

  addNull(): void {
    this.#view.setInt32(this.#end, NULL, true);
    this.#end += 4;
  }

  addInteger(value: bigint): void {
    this.#view.setInt32(this.#end, INTEGER, true);
    this.#view.setBigInt64(this.#end + 4, value, true);
    this.#end += 12;
  }

  addReal(value: number): void {
    this.#view.setInt32(this.#end, REAL, true);
    // SQLite may store -0.0 as the integer 0.
    this.#view.setFloat64(this.#end + 4, value === 0 ? 0 : value, true);
    this.#end += 12;
  }

  addText(text: string): void {
    if (text.length <= MAX_SHORT_TEXT && this.#addAscii(text)) return;
    const start = this.#end + 4;
    if (text.length > MAX_INLINE_BYTES) return this.#addHashOf(text, TEXT);
    const length = this.#bytes.write(text, start);
    if (length > MAX_INLINE_BYTES) return this.#addHashOf(text, TEXT);
    this.#endCell(TEXT, length);
  }

  /** For text in UTF-8, the result is that of `addText`. */
  addBytes(bytes: Uint8Array, is_text: boolean): void {
    const type = is_text ? TEXT : BLOB;
    if (bytes.length > MAX_INLINE_BYTES) return this.#addHashOf(bytes, type);
    this.#bytes.set(bytes, this.#end + 4);
    this.#endCell(type, bytes.length);
  }

  discardRow(): void {
    this.#end = 0;
  }

  endRow(): void {
    const view = this.#view;
    const length = this.#end;
    for (let at = length; at % BLOCK_BYTES !== 0; at += 4) view.setInt32(at, 0);
    let h1 = 0;
    let h2 = 0;
    let h3 = 0;
    let h4 = 0;
    for (let at = 0; at < length; at += BLOCK_BYTES) {
      h1 ^= Math.imul(rotate(Math.imul(view.getInt32(at, true), C1), 15), C2);
      h1 = (Math.imul(rotate(h1, 19) + h2, 5) + 0x561ccd1b) | 0;
      h2 ^= Math.imul(rotate(Math.imul(view.getInt32(at + 4, true), C2), 16), C3);
      h2 = (Math.imul(rotate(h2, 17) + h3, 5) + 0x0bcaa747) | 0;
      h3 ^= Math.imul(rotate(Math.imul(view.getInt32(at + 8, true), C3), 17), C4);
      h3 = (Math.imul(rotate(h3, 15) + h4, 5) + 0x96cd1c35) | 0;
      h4 ^= Math.imul(rotate(Math.imul(view.getInt32(at + 12, true), C4), 18), C1);
      h4 = (Math.imul(rotate(h4, 13) + h1, 5) + 0x32ac3b17) | 0;
    }
    const mixed = ((h1 ^ length) + h2 + h3 + h4) | 0;
    h1 = avalanche(mixed);
    h2 = avalanche((h2 + mixed) | 0);
    h3 = avalanche((h3 + mixed) | 0);
    h4 = avalanche((h4 + mixed) | 0);
    h1 = (h1 + h2 + h3 + h4) | 0;
    const sums = this.#sums;
    sums[0] = (sums[0] ?? 0) + h1;
    sums[1] = (sums[1] ?? 0) + h1 + h2;
    sums[2] = (sums[2] ?? 0) + h1 + h3;
    sums[3] = (sums[3] ?? 0) + h1 + h4;
    this.#count += 1;
    this.#end = 0;
  }

  hash(): string {
    return createHash('sha256')
      .update(`${this.#count} ${this.#sums.join(' ')}`)
      .digest('hex');
  }

  #addAscii(text: string): boolean {
    const start = this.#end + 4;
    for (let i = 0; i < text.length; i += 1) {
      const code = text.charCodeAt(i);
      if (code > 0x7f) return false;
      this.#bytes[start + i] = code;
    }
    this.#endCell(TEXT, text.length);
    return true;
  }

  #addHashOf(data: string | Uint8Array, type: number): void {
    this.#view.setInt32(this.#end, type + TYPES * (MAX_INLINE_BYTES + 1), true);
    this.#bytes.write(hash('sha256', data, 'hex'), this.#end + 4, 'hex');
    this.#end += 4 + SHA256_BYTES;
  }

  #endCell(type: number, length: number): void {
    this.#view.setInt32(this.#end, type + TYPES * length, true);
    const end = this.#end + 4 + length;
    this.#view.setInt32(end, 0);
    this.#end = (end + 3) & ~3;
  }
}

function rotate(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}

function avalanche(word: number): number {
  const first = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
