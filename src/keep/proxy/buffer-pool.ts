/**
 * Reuses the memory for large reads from the program, so that a long response does not allocate for each
 * read. A chunk is the filled part of a block. The block returns to the pool at most once, and only after the
 * chunk's last write has completed. Otherwise a later read could overwrite one client's response with
 * another's.
 */

/** The size of one read from the program, and of those within a long response. */
export const BLOCK_BYTES = 64 * 1024;
export const MAX_BLOCK_BYTES = 4 * BLOCK_BYTES;

/** A smaller chunk would waste most of a block while it waits. */
const MIN_POOLED_BYTES = BLOCK_BYTES / 2;

/** For each block size. It is enough for the output that one confirmation releases to most clients. */
const MAX_FREE_BYTES = 2 * 1024 * 1024;

const free_blocks = new Map<number, Buffer[]>([1, 2, 4].map((factor) => [factor * BLOCK_BYTES, []]));

/** The block behind each chunk that is in use. */
const blocks = new WeakMap<Buffer, Buffer>();

/** Copies a read, without allocating memory if a block is free. Node.js pools the smallest copies itself. */
export function copyChunk(source: Buffer, bytes: number): Buffer {
  if (bytes < MIN_POOLED_BYTES) return Buffer.from(source.subarray(0, bytes));
  const size = 2 ** Math.ceil(Math.log2(Math.max(bytes, BLOCK_BYTES)));
  const block = free_blocks.get(size)?.pop() ?? Buffer.allocUnsafeSlow(size);
  const chunk = block.subarray(0, source.copy(block, 0, 0, bytes));
  blocks.set(chunk, block);
  return chunk;
}

/**
 * Returns the end of a chunk, which takes over its block. The caller must have no other view of the chunk in
 * use.
 */
export function takeRest(chunk: Buffer, start: number): Buffer {
  const rest = chunk.subarray(start);
  const block = chunk.length < MIN_POOLED_BYTES ? undefined : blocks.get(chunk);
  if (block === undefined) return rest;
  blocks.delete(chunk);
  blocks.set(rest, block);
  return rest;
}

/**
 * Returns the write callback that frees the block of `chunk`, if it has one. Only the last user of a chunk
 * may call this. A block that is not freed is left to the garbage collector.
 */
export function freeAfterWrite(chunk: Buffer): (() => void) | undefined {
  const block = chunk.length < MIN_POOLED_BYTES ? undefined : blocks.get(chunk);
  if (block === undefined) return undefined;
  blocks.delete(chunk);
  return () => {
    const free = free_blocks.get(block.length);
    if (free !== undefined && free.length * block.length < MAX_FREE_BYTES) free.push(block);
  };
}
