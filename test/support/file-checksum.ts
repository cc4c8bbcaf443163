import { open } from 'node:fs/promises';
import { BLOCK_BYTES, checksumOfBlocks } from '../../src/common/block-checksum.js';

/** Computes the block checksum of a file by reading all of it, including its holes. */
export async function checksumOfFile(path: string): Promise<{ size: number; checksum: bigint }> {
  const file = await open(path, 'r');
  try {
    const buffer = Buffer.allocUnsafe(256 * BLOCK_BYTES);
    for (let size = 0, checksum = 0n; ;) {
      const { bytesRead } = await file.read(buffer, 0, buffer.length, size);
      checksum ^= checksumOfBlocks(buffer.subarray(0, bytesRead), size);
      size += bytesRead;
      if (bytesRead < buffer.length) return { size, checksum };
    }
  } finally {
    await file.close();
  }
}
