/**
 * Finds the committed frames of a WAL, and builds a wal-index for them as SQLite's first connection would
 * (walformat.html, "Recovery"). SQLite skips that step if another process has the index open, so paxosd must
 * do it when it opens the index first.
 *
 * The scan ends at the first frame with a wrong salt or checksum. Only the frames up to the last commit
 * before that count, so a torn or unfinished transaction is never included.
 */
import { readFullySync } from '../../common/file-io.js';
import { FRAME, FRAME_HEADER_BYTES, frameOffset, WAL_HEADER_BYTES } from './wal-frames.js';
import {
  INDEX_BLOCK_BYTES,
  INDEX_HEADER_BYTES,
  newIndexHeader,
  sumsOf,
  WAL_VERSION,
  type IndexContents,
  type Sums,
} from './wal-index.js';

/** Offsets in the WAL header (fileformat2.html, "WAL File Format"). */
const HEADER = { magic: 0, version: 4, page_size: 8, salts: 16, sums: 24 } as const;

/** The lowest bit is set if checksums use big-endian words. */
const MAGIC = 0x377f0682;

/**
 * Each block has page numbers in frame order, then 8,192 two-byte hash slots (walformat.html, "WAL-Index Hash
 * Tables").
 */
const SLOTS = 8_192;
const TABLE_BYTES = SLOTS * 2;
const PAGES_IN_BLOCK = (INDEX_BLOCK_BYTES - TABLE_BYTES) / 4;
const PAGES_IN_HEADER = INDEX_HEADER_BYTES / 4;
const HASH_FACTOR = 383;

/** Frames that `scanWal` reads between two pauses. */
const FRAMES_PER_STEP = 500;

/** The committed part of a WAL. */
export interface CommittedFrames extends IndexContents {
  /** The page of each frame. */
  readonly pages: readonly number[];
}

/** Returns the contents of the `-shm` file for the committed frames of `wal`. */
export function recoverIndex(wal: number | undefined): Buffer {
  const committed = wal === undefined ? undefined : scanWalSync(wal);
  if (committed === undefined) return emptyIndex();
  const index = withTables(committed.pages);
  newIndexHeader(committed).copy(index);
  return index;
}

function scanWalSync(wal: number): CommittedFrames | undefined {
  const scan = scanWal(wal);
  for (;;) {
    const next = scan.next();
    if (next.done === true) return next.value;
  }
}

/**
 * Verifies the checksums of a WAL, and yields now and then so that the caller can pause. Returns undefined if
 * its header is invalid.
 */
export function* scanWal(wal: number): Generator<undefined, CommittedFrames | undefined> {
  const header = Buffer.alloc(WAL_HEADER_BYTES);
  if (readFullySync(wal, header, 0) < WAL_HEADER_BYTES) return undefined;
  const magic = header.readUInt32BE(HEADER.magic);
  const is_big_endian = (magic & 1) === 1;
  const page_size = header.readUInt32BE(HEADER.page_size);
  const begin = sumsOfWords(header.subarray(0, HEADER.sums), [0, 0], is_big_endian);
  const is_valid =
    (magic & ~1) === MAGIC &&
    header.readUInt32BE(HEADER.version) === WAL_VERSION &&
    hasSums(header, HEADER.sums, begin);
  if (!is_valid) return undefined;
  const salts = header.subarray(HEADER.salts, HEADER.sums);
  const pages: number[] = [];
  let committed = { frames: 0, size: 0, sums: begin };
  let sums = begin;
  const frame = Buffer.alloc(FRAME_HEADER_BYTES + page_size);
  while (readFullySync(wal, frame, frameOffset(pages.length + 1, page_size)) === frame.length) {
    sums = sumsOfWords(frame.subarray(0, FRAME.salts), sums, is_big_endian);
    sums = sumsOfWords(frame.subarray(FRAME_HEADER_BYTES), sums, is_big_endian);
    const is_complete =
      frame.subarray(FRAME.salts, FRAME.sums).equals(salts) && hasSums(frame, FRAME.sums, sums);
    if (!is_complete) break;
    pages.push(frame.readUInt32BE(FRAME.page));
    const size = frame.readUInt32BE(FRAME.size);
    if (size !== 0) committed = { frames: pages.length, size, sums };
    if (pages.length % FRAMES_PER_STEP === 0) yield;
  }
  return { ...committed, page_size, is_big_endian, salts, pages: pages.slice(0, committed.frames) };
}

function emptyIndex(): Buffer {
  const index = Buffer.alloc(INDEX_BLOCK_BYTES);
  newIndexHeader().copy(index);
  return index;
}

function sumsOfWords(bytes: Buffer, sums: Sums, is_big_endian: boolean): Sums {
  return sumsOf(is_big_endian ? Buffer.from(bytes).swap32() : bytes, sums);
}

function hasSums(bytes: Buffer, offset: number, [sum1, sum2]: Sums): boolean {
  return bytes.readUInt32BE(offset) === sum1 && bytes.readUInt32BE(offset + 4) === sum2;
}

/**
 * Builds the hash tables that map a page to its latest frame. The first block leaves space for the header.
 */
function withTables(pages: readonly number[]): Buffer {
  const blocks = Math.floor((pages.length + PAGES_IN_HEADER - 1) / PAGES_IN_BLOCK) + 1;
  const index = Buffer.alloc(blocks * INDEX_BLOCK_BYTES);
  for (const [i, page] of pages.entries()) {
    const block = Math.floor((i + PAGES_IN_HEADER) / PAGES_IN_BLOCK);
    const first = block === 0 ? PAGES_IN_HEADER : 0;
    const at = (i + PAGES_IN_HEADER) % PAGES_IN_BLOCK;
    const table = (block + 1) * INDEX_BLOCK_BYTES - TABLE_BYTES;
    index.writeUInt32LE(page, block * INDEX_BLOCK_BYTES + at * 4);
    let place = (page * HASH_FACTOR) % SLOTS;
    while (index.readUInt16LE(table + place * 2) !== 0) place = (place + 1) % SLOTS;
    index.writeUInt16LE(at - first + 1, table + place * 2);
  }
  return index;
}
