import { hash } from 'node:crypto';

/**
 * A file checksum that can be updated block by block: the XOR of the hashes of all blocks. It detects damage,
 * not forgery. The last block is padded with zeros and a block of zeros hashes to 0, so extending a file with
 * a hole does not change the checksum. The size must therefore be compared separately.
 */
export const BLOCK_BYTES = 4_096;

const INDEX_BYTES = 8;
const ZEROS = Buffer.alloc(BLOCK_BYTES);
const sum = Buffer.alloc(8);
const scratch = Buffer.alloc(INDEX_BYTES + BLOCK_BYTES);

/** Returns the checksum of `bytes`, which start at `offset` of their file, a multiple of BLOCK_BYTES. */
export function checksumOfBlocks(bytes: Buffer, offset: number): bigint {
  sum.fill(0);
  for (let at = 0; at < bytes.length; at += BLOCK_BYTES) {
    const end = Math.min(at + BLOCK_BYTES, bytes.length);
    if (bytes[at] === 0 && bytes.compare(ZEROS, 0, end - at, at, end) === 0) continue;
    scratch.writeDoubleLE(offset + at);
    scratch.set(new Uint8Array(bytes.buffer, bytes.byteOffset + at, end - at), INDEX_BYTES);
    if (end - at < BLOCK_BYTES) scratch.fill(0, INDEX_BYTES + end - at);
    const digest = hash('sha1', scratch, 'binary');
    for (let i = 0; i < sum.length; i++) sum[i] = (sum[i] ?? 0) ^ digest.charCodeAt(i);
  }
  return sum.readBigUInt64BE();
}

export function formatChecksum(checksum: bigint): string {
  return checksum.toString(16).padStart(16, '0');
}

/** Computes the checksum of a file from consecutive chunks of any size. */
export class RunningChecksum {
  #size = 0;
  /** The checksum of all complete blocks. */
  #checksum = 0n;
  /** The start of an incomplete block. */
  #rest: Buffer = Buffer.alloc(0);

  get size(): number {
    return this.#size;
  }

  get checksum(): bigint {
    return this.#checksum ^ checksumOfBlocks(this.#rest, this.#size - this.#rest.length);
  }

  add(chunk: Buffer): void {
    const bytes = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    const end = bytes.length - (bytes.length % BLOCK_BYTES);
    this.#checksum ^= checksumOfBlocks(bytes.subarray(0, end), this.#size - this.#rest.length);
    // Copied, because the caller may reuse `chunk`.
    this.#rest = Buffer.from(bytes.subarray(end));
    this.#size += chunk.length;
  }

  /** Adds `length` zeros in constant time. */
  skip(length: number): void {
    const end = this.#size + length;
    if (this.#rest.length + length < BLOCK_BYTES) return this.add(ZEROS.subarray(0, length));
    this.#checksum = this.checksum;
    this.#rest = ZEROS.subarray(0, end % BLOCK_BYTES);
    this.#size = end;
  }
}
