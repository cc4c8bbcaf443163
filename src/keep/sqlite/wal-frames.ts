/**
 * The layout of the WAL (fileformat2.html, "WAL File Format"): a header, and then frames, each with its own
 * header and one page. A frame whose `size` is not 0 commits a transaction. Numbers are big-endian.
 */

export const WAL_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
export const FRAME = { page: 0, size: 4, salts: 8, sums: 16 } as const;

export function isPageSize(bytes: number): boolean {
  return bytes >= 512 && bytes <= 65_536 && (bytes & (bytes - 1)) === 0;
}

/** Returns the file offset of a frame. SQLite numbers frames from 1. */
export function frameOffset(frame: number, page_size: number): number {
  return WAL_HEADER_BYTES + (frame - 1) * (FRAME_HEADER_BYTES + page_size);
}
