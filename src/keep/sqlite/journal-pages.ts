/**
 * Reads from a rollback journal or a WAL which parts of its database SQLite may have written
 * (fileformat2.html, "The Rollback Journal" and "The Write-Ahead Log").
 *
 * The result must include every written page, and may include others. Checksums and salts are therefore
 * ignored: a stale or torn entry only adds a page. The file may grow during the reading. The caller must rule
 * out that it was reused for another transaction or generation, for which `useOf` provides the evidence.
 */
import { awaitWrite } from '../../common/holes.js';
import { readFullySync } from '../../common/file-io.js';
import type { Work } from '../common/work.js';
import { FRAME, FRAME_HEADER_BYTES, isPageSize, WAL_HEADER_BYTES } from './wal-frames.js';

export const JOURNAL_SUFFIXES = ['-journal', '-wal'] as const;
export type JournalSuffix = (typeof JOURNAL_SUFFIXES)[number];

export interface PageList {
  readonly page_size: number;
  readonly pages: ReadonlySet<number>;
  /** Any page after this one may have been written too. */
  readonly tail_after: number;
}

/** A rollback journal consists of segments, each with a header of one sector, and records. */
const SEGMENT_MAGIC = 0xd9d505f9_20a163d7n;
const SEGMENT = { records: 8, database_pages: 16, sector_size: 20, page_size: 24 } as const;
const SECTOR_BYTES = { min: 32, max: 65_536 };

/** A record has a page number, the page's old contents and a checksum. */
const NUMBER_BYTES = 4;
const RECORD_OVERHEAD_BYTES = 8;

/** Both byte orders of the checksums, each followed by the only version of the format. */
const WAL_MAGICS = [0x377f0682_002de218n, 0x377f0683_002de218n];
const WAL_PAGE_SIZE_OFFSET = 8;

/** The part of either header that has the random nonce or the salts, and is constant during one use. */
const USE = { start: 12, end: 28 } as const;

const TRUNK = { next: 0, count: 4, leaves: 8 } as const;
/** The size of the database in pages, in page 1. */
const PAGE_COUNT_OFFSET = 28;
const LOCK_BYTE_OFFSET = 2 ** 30;

const ENTRIES_PER_STEP = 128;

/** Returns zeros beyond the end of the file. */
function read(fd: number, offset: number, buffer = Buffer.alloc(WAL_HEADER_BYTES)): Buffer {
  return buffer.fill(0, readFullySync(fd, buffer, offset));
}

/**
 * Identifies the transaction of a rollback journal, or the generation of a WAL. Undefined without a valid
 * header.
 */
export function useOf(fd: number, suffix: JournalSuffix): string | undefined {
  const header = read(fd, 0);
  const magic = header.readBigUInt64BE();
  const is_valid = suffix === '-wal' ? WAL_MAGICS.includes(magic) : magic === SEGMENT_MAGIC;
  return is_valid ? header.toString('hex', USE.start, USE.end) : undefined;
}

/** Reads the first `size` bytes of a journal. Returns undefined if its header has impossible values. */
export function listPages(fd: number, suffix: JournalSuffix, size: number): Work<PageList | undefined> {
  return suffix === '-wal' ? listFrames(fd, size) : listRecords(fd, size);
}

/**
 * A checkpoint writes pages that have a frame, and truncates the database to the size in a commit frame (J5).
 */
function* listFrames(fd: number, size: number): Work<PageList | undefined> {
  const page_size = read(fd, 0).readUInt32BE(WAL_PAGE_SIZE_OFFSET);
  if (!isPageSize(page_size)) return undefined;
  const frame = Buffer.alloc(FRAME_HEADER_BYTES);
  const pages = new Set<number>();
  let tail_after = Infinity;
  let frames = 0;
  for (let at = WAL_HEADER_BYTES; at + frame.length <= size; at += frame.length + page_size) {
    pages.add(read(fd, at, frame).readUInt32BE(FRAME.page));
    const committed_pages = frame.readUInt32BE(FRAME.size);
    if (committed_pages !== 0) tail_after = Math.min(tail_after, committed_pages);
    frames++;
    if (frames % ENTRIES_PER_STEP === 0) yield;
  }
  return { page_size, pages, tail_after };
}

/** SQLite journals a page before it overwrites it, unless a rollback does not need the old contents (J3). */
function* listRecords(fd: number, size: number): Work<PageList | undefined> {
  const header = read(fd, 0);
  const page_size = header.readUInt32BE(SEGMENT.page_size);
  const sector_size = header.readUInt32BE(SEGMENT.sector_size);
  const database_pages = header.readUInt32BE(SEGMENT.database_pages);
  if (!isPageSize(page_size) || sector_size < SECTOR_BYTES.min || sector_size > SECTOR_BYTES.max) {
    return undefined;
  }
  // The lock-byte page never has a record, but a VACUUM that reduces the page size writes into it.
  const pages = new Set([LOCK_BYTE_OFFSET / page_size + 1]);
  const record = Buffer.alloc(page_size + RECORD_OVERHEAD_BYTES);
  const contents = record.subarray(NUMBER_BYTES, NUMBER_BYTES + page_size);
  let tail_after = database_pages;
  for (let at = 0; at + sector_size <= size; at = Math.ceil(at / sector_size) * sector_size) {
    const count = countRecords(fd, at);
    at += sector_size;
    for (let index = 0; index < count; index++) {
      if (at + record.length > size) return { page_size, pages, tail_after };
      const page = read(fd, at, record).readUInt32BE();
      pages.add(page);
      // A file can be longer than its database, and the excess is overwritten without records.
      if (page === 1) tail_after = Math.min(tail_after, contents.readUInt32BE(PAGE_COUNT_OFFSET));
      for (const leaf of leavesOf(contents, database_pages)) pages.add(leaf);
      at += record.length;
      if (index % ENTRIES_PER_STEP === 0) yield;
    }
  }
  return { page_size, pages, tail_after };
}

/**
 * A segment gets its magic and its count when it is synced. Until then it is the last, and extends to the
 * end.
 */
function countRecords(fd: number, offset: number): number {
  const is_synced = read(fd, offset).readBigUInt64BE() === SEGMENT_MAGIC;
  if (!is_synced) return Infinity;
  // A read can see half of the write that sets both fields.
  awaitWrite(fd);
  return read(fd, offset).readUInt32BE(SEGMENT.records);
}

/**
 * SQLite reuses a freelist leaf without a record, but first journals the trunk page that lists it. Nothing
 * marks a page as a trunk, so every page whose first two numbers are possible counts as one.
 */
function leavesOf(contents: Buffer, database_pages: number): number[] {
  const count = contents.readUInt32BE(TRUNK.count);
  const may_be_trunk =
    contents.readUInt32BE(TRUNK.next) <= database_pages &&
    TRUNK.leaves + count * NUMBER_BYTES <= contents.length;
  if (!may_be_trunk) return [];
  return Array.from({ length: count }, (_, index) =>
    contents.readUInt32BE(TRUNK.leaves + index * NUMBER_BYTES),
  );
}
