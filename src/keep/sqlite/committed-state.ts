import { closeSync, constants, fstatSync, readSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import { openToUse } from './database-file.js';
import { FRAME_HEADER_BYTES, frameOffset } from './wal-frames.js';
import { scanWal, type CommittedFrames } from './wal-index-recovery.js';

/**
 * Reads the committed state of a database without taking locks or changing its files. The state is the main
 * file overlaid with the committed frames of its WAL.
 */

/** Bytes read in one turn of the event loop. A multiple of every page size. */
const BLOCK_BYTES = 1 << 20;

/** Returns the committed frames in the WAL of `path`, or undefined if there are none. */
export async function readCommittedFrames(path: string): Promise<CommittedFrames | undefined> {
  const wal = openToUse(`${path}-wal`, constants.O_RDONLY);
  if (wal === undefined) return undefined;
  try {
    const scan = scanWal(wal);
    for (;;) {
      const next = scan.next();
      if (next.done === true) return next.value?.frames === 0 ? undefined : next.value;
      await turn();
    }
  } finally {
    closeSync(wal);
  }
}

/** The pages whose current version is in the WAL. */
export interface WalOverlay {
  readonly page_size: number;
  /** The number of pages in the database. */
  readonly size: number;
  readonly latestFrame: (page: number) => number | undefined;
}

/** Yields the database in blocks, as a full checkpoint would leave the main file. The buffer is reused. */
export async function* committedBlocks(path: string, known?: WalOverlay): AsyncGenerator<Buffer> {
  yield* blocksOf(path, known ?? overlayOf(await readCommittedFrames(path)));
}

/** Yields the main file alone, in the same blocks. */
export function mainBlocks(path: string): AsyncGenerator<Buffer> {
  return blocksOf(path, undefined);
}

async function* blocksOf(path: string, overlay: WalOverlay | undefined): AsyncGenerator<Buffer> {
  const [db, wal] = [path, `${path}-wal`].map((file) => openToUse(file, constants.O_RDONLY));
  try {
    if (db === undefined) return;
    const bytes = overlay === undefined ? fstatSync(db).size : overlay.size * overlay.page_size;
    const buffer = Buffer.alloc(BLOCK_BYTES);
    for (let offset = 0; offset < bytes; offset += BLOCK_BYTES) {
      const block = buffer.subarray(0, Math.min(BLOCK_BYTES, bytes - offset));
      block.fill(0, readSync(db, block, 0, block.length, offset));
      if (overlay !== undefined && wal !== undefined) applyOverlay(overlay, wal, block, offset);
      yield block;
      await turn();
    }
  } finally {
    for (const fd of [db, wal]) if (fd !== undefined) closeSync(fd);
  }
}

function overlayOf(committed: CommittedFrames | undefined): WalOverlay | undefined {
  if (committed === undefined) return undefined;
  const latest = new Map(committed.pages.map((page, i) => [page, i + 1]));
  return { page_size: committed.page_size, size: committed.size, latestFrame: (page) => latest.get(page) };
}

function applyOverlay(
  { page_size, latestFrame }: WalOverlay,
  wal: number,
  block: Buffer,
  offset: number,
): void {
  for (let at = 0; at < block.length; at += page_size) {
    const frame = latestFrame((offset + at) / page_size + 1);
    if (frame !== undefined)
      readSync(wal, block, at, page_size, frameOffset(frame, page_size) + FRAME_HEADER_BYTES);
  }
}

/** Whether two sequences from `committedBlocks` are equal byte for byte. */
export async function areEqual(one: AsyncGenerator<Buffer>, other: AsyncGenerator<Buffer>): Promise<boolean> {
  try {
    for await (const block of one) {
      const next = await other.next();
      if (next.done === true || !next.value.equals(block)) return false;
    }
    return (await other.next()).done === true;
  } finally {
    await other.return(undefined);
  }
}
