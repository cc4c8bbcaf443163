/**
 * Verifies the checksums of a little-endian WAL as SQLite's recovery does, from consecutive pieces of the
 * file.
 *
 * The capture reads a WAL without locks, so SQLite may overwrite it meanwhile. Each frame's checksum
 * continues from the previous one. If the chain is unbroken and ends in the checksum that the wal-index has
 * published, the bytes that were read are exactly the committed frames. A gap, a wrong salt or a wrong
 * checksum makes `endsIn` false.
 */
import { FRAME, FRAME_HEADER_BYTES, frameOffset, WAL_HEADER_BYTES } from './wal-frames.js';
import type { Sums } from './wal-index.js';

/** The offset of the checksums in the WAL header, which cover the bytes before them. */
const HEADER_SUMS = 24;
/** The checksum consumes this many bytes at a time, and every field is aligned to it. */
const STEP_BYTES = 8;

export interface FrameChainOptions {
  readonly page_size: number;
  readonly salts: bigint;
  /** The number of frames that were verified before, and the checksums of the last one. */
  readonly first: number;
  readonly sums: Sums;
  /** The number of the last frame to verify. */
  readonly last: number;
  /** Called with the number and the first two fields of each frame. */
  readonly onFrame: (frame: number, page: number, size: number) => void;
}

export class FrameChain {
  readonly #options: FrameChainOptions;
  readonly start: number;
  readonly #end: number;
  #offset: number;
  #sum1: number;
  #sum2: number;
  #expected: Sums = [0, 0];
  #is_broken = false;

  constructor(options: FrameChainOptions) {
    const { page_size, first, last, sums } = options;
    this.#options = options;
    this.start = first === 0 ? 0 : frameOffset(first + 1, page_size);
    this.#offset = this.start;
    this.#end = frameOffset(last + 1, page_size);
    [this.#sum1, this.#sum2] = first === 0 ? [0, 0] : sums;
  }

  /** Whether all frames were added and are valid. `sums` are those that the last one must have. */
  endsIn(sums: Sums): boolean {
    return !this.#is_broken && this.#offset === this.#end && (this.#options.last === 0 || this.#has(sums));
  }

  #has([sum1, sum2]: Sums): boolean {
    return this.#sum1 >>> 0 === sum1 && this.#sum2 >>> 0 === sum2;
  }

  /** `bytes` start at `offset` of the file and on a word boundary in memory. Pieces must be in order. */
  add(bytes: Buffer, offset: number): void {
    const limit = Math.min(this.#end, offset + bytes.length - (bytes.length % STEP_BYTES));
    const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2);
    while (this.#offset >= offset && this.#offset < limit) {
      this.#offset += this.#step(bytes, words, this.#offset - offset, limit - this.#offset);
    }
  }

  /** Consumes a field or a part of a page at index `at` of `bytes`. Returns its length. */
  #step(bytes: Buffer, words: Int32Array, at: number, available: number): number {
    const { page_size, salts, onFrame } = this.#options;
    const frame_bytes = FRAME_HEADER_BYTES + page_size;
    const field = (this.#offset - WAL_HEADER_BYTES) % frame_bytes;
    const pair = (): Sums => [bytes.readUInt32BE(at), bytes.readUInt32BE(at + 4)];
    if (this.#offset < HEADER_SUMS) this.#sum(words, at, STEP_BYTES);
    else if (this.#offset === HEADER_SUMS) this.#is_broken ||= !this.#has(pair());
    else if (field === FRAME.page) {
      onFrame((this.#offset - WAL_HEADER_BYTES) / frame_bytes + 1, ...pair());
      this.#sum(words, at, STEP_BYTES);
    } else if (field === FRAME.salts) this.#is_broken ||= bytes.readBigUInt64LE(at) !== salts;
    else if (field === FRAME.sums) this.#expected = pair();
    else {
      const length = Math.min(available, frame_bytes - field);
      this.#sum(words, at, length);
      if (field + length === frame_bytes) this.#is_broken ||= !this.#has(this.#expected);
      return length;
    }
    return STEP_BYTES;
  }

  #sum(words: Int32Array, at: number, length: number): void {
    let sum1 = this.#sum1;
    let sum2 = this.#sum2;
    for (let i = at >>> 2, end = (at + length) >>> 2; i < end; i += 2) {
      sum1 = (sum1 + (words[i] as number) + sum2) | 0;
      sum2 = (sum2 + (words[i + 1] as number) + sum1) | 0;
    }
    this.#sum1 = sum1;
    this.#sum2 = sum2;
  }
}
