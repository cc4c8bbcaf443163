/**
 * Reads and compares the committed state of databases. That state is the main file, with each page replaced
 * by its latest committed frame in the WAL, so it is the same before and after a checkpoint.
 *
 * Nothing here takes a lock, changes a file or applies a rollback journal. The caller must keep the files
 * from changing, or detect that they have.
 */
import { constants, fstatSync } from 'node:fs';
import { readFullySync } from '../../common/file-io.js';
import { KeepError } from '../common/errors.js';
import type { Work } from '../common/work.js';
import { closeBoth, openToUse } from './database-file.js';
import { FRAME_HEADER_BYTES, frameOffset } from './wal-frames.js';
import { scanWal, type CommittedFrames } from './wal-index-recovery.js';

/** Bytes read in one step. A multiple of every page size. */
const BLOCK_BYTES = 1 << 20;

export interface DatabaseFiles {
  readonly main: string;
  readonly wal?: string | undefined;
}

/**
 * The committed frames of a WAL, which take precedence over the main file. `pages` has the page number of
 * each frame, and `size` is the size of the database in pages.
 */
export type Overlay = Pick<CommittedFrames, 'page_size' | 'size' | 'pages'>;

export function filesAt(path: string): DatabaseFiles {
  return { main: path, wal: `${path}-wal` };
}

/**
 * Yields the database in blocks, as a full checkpoint would leave the main file. The buffer is reused.
 * Without `known`, it first searches the WAL for its commits, and yields empty blocks meanwhile.
 */
export function* committedBlocks(files: DatabaseFiles, known?: Overlay): Generator<Buffer, undefined> {
  const db = openToUse(files.main, constants.O_RDONLY);
  if (db === undefined) return;
  let wal: number | undefined;
  try {
    if (files.wal !== undefined) wal = openToUse(files.wal, constants.O_RDONLY);
    const found = known ?? (wal === undefined ? undefined : yield* asEmptyBlocks(scanWal(wal)));
    const overlay = found?.pages.length === 0 ? undefined : found;
    const latest = new Map(overlay?.pages.map((page, i) => [page, i + 1]));
    const bytes = overlay === undefined ? fstatSync(db).size : overlay.size * overlay.page_size;
    const buffer = Buffer.alloc(BLOCK_BYTES);
    for (let offset = 0; offset < bytes; offset += BLOCK_BYTES) {
      const block = buffer.subarray(0, Math.min(BLOCK_BYTES, bytes - offset));
      // The main file ends early if the WAL has added pages.
      const length = readFullySync(db, block, offset);
      block.fill(0, length);
      for (let at = 0; overlay !== undefined && at < block.length; at += overlay.page_size) {
        const { page_size } = overlay;
        const frame = latest.get((offset + at) / page_size + 1);
        if (frame !== undefined) readFramePage(wal, frame, block.subarray(at, at + page_size));
      }
      yield block;
    }
  } finally {
    closeBoth(db, wal);
  }
}

/** Fills `page` from a frame that was found to be committed. Throws if the WAL no longer has it. */
export function readFramePage(wal: number | undefined, frame: number, page: Buffer): void {
  const offset = frameOffset(frame, page.length) + FRAME_HEADER_BYTES;
  if (wal !== undefined && readFullySync(wal, page, offset) === page.length) return;
  throw new KeepError(
    'unreadable',
    `cannot read frame ${frame} of the database's WAL: the file was truncated or deleted meanwhile. Try again.`,
  );
}

function* asEmptyBlocks<T>(work: Work<T>): Generator<Buffer, T> {
  for (;;) {
    const next = work.next();
    if (next.done === true) return next.value;
    yield Buffer.alloc(0);
  }
}
