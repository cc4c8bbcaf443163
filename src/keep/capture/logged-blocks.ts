/**
 * The checksums of the blocks that this primary has logged. Sending only the bytes that differ from the
 * primary's store assumes that the replicas have the same block. If the disk had zeroed that block, the zeros
 * that the program writes would be omitted, and every replica would keep its old bytes there. A block is
 * therefore sent whole unless the store still has it as it was logged.
 */
import { crc32 } from 'node:zlib';
import { BLOCK_BYTES } from '../../common/block-checksum.js';

/** Covers 128 MiB of changed blocks. Beyond that the record starts again. */
const MAX_BLOCKS = 32_768;

const ZEROS = Buffer.alloc(BLOCK_BYTES);

export class LoggedBlocks {
  readonly #checksums = new Map<string, number>();

  add(id: number, offset: number, block: Buffer): void {
    if (this.#checksums.size >= MAX_BLOCKS) this.#checksums.clear();
    this.#checksums.set(keyOf(id, offset), checksumOf(block));
  }

  has(id: number, offset: number, block: Buffer): boolean {
    const logged = this.#checksums.get(keyOf(id, offset));
    return logged !== undefined && logged === checksumOf(block);
  }
}

function keyOf(id: number, offset: number): string {
  return `${id}/${offset}`;
}

/** The last block of a file is padded, because the store returns zeros for the bytes that an append adds. */
function checksumOf(block: Buffer): number {
  const checksum = crc32(block);
  return block.length === BLOCK_BYTES ? checksum : crc32(ZEROS.subarray(block.length), checksum);
}
