/** The size of one read from the program. */
export const BLOCK_BYTES = 64 * 1024;

/** A smaller chunk would waste most of a block while it waits. */
const MIN_POOLED_BYTES = BLOCK_BYTES / 2;

/** Enough for the output that one confirmation releases to one client. */
const MAX_FREE_BLOCKS = 64;

const free_blocks: Buffer[] = [];

/** The block behind each chunk that is in use. */
const blocks = new WeakMap<Buffer, Buffer>();

/** Copies a read, without allocating memory if a block is free. Node.js pools the smallest copies itself. */
export function copyChunk(source: Buffer, bytes: number): Buffer {
  if (bytes < MIN_POOLED_BYTES) return Buffer.from(source.subarray(0, bytes));
  const block = free_blocks.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES);
  const chunk = block.subarray(0, source.copy(block, 0, 0, bytes));
  blocks.set(chunk, block);
  return chunk;
}

/**
 * Returns the write callback that frees the block of `chunk`, if it has one. Only the last user of a chunk may
 * call this. A block that is not freed is left to the garbage collector.
 */
export function freeAfterWrite(chunk: Buffer): (() => void) | undefined {
  const block = chunk.length < MIN_POOLED_BYTES ? undefined : blocks.get(chunk);
  if (block === undefined) return undefined;
  blocks.delete(chunk);
  return () => {
    if (free_blocks.length < MAX_FREE_BLOCKS) free_blocks.push(block);
  };
}
