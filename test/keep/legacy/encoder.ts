import { deflateRawSync } from 'node:zlib';
import type { Chunk, Promotion } from '../../../src/keep/common/log-entries.js';
import {
  addToSum,
  CHUNK_HEADER_BYTES,
  FORMAT,
  MAX_INFLATED_BYTES,
  PAGE_HEADER_BYTES,
  PART,
  WORD_BYTES,
} from '../../../src/keep/legacy/changeset.js';

/** Writes changesets as releases up to 0.4.0 do, for the tests of their reader. */

export function formatChangesetPromotion({ epoch, node, session, files = 1 }: Promotion): string {
  return `{"hold":${epoch},"node":${node},"session":${session}${files === 1 ? '' : `,"files":${files}`}}`;
}

export function formatChangesetChunk({ epoch, no, is_last, content, file = 0 }: Chunk): string {
  const which = file === 0 ? '' : `"file":${file},`;
  return `{"hold":${epoch},"no":${no},${which}"${is_last ? 'pages' : 'part'}":"${content}"}`;
}

/** A modified page. Both buffers are reused for the next page. */
export interface ChangedPage {
  /** SQLite counts pages from 1. */
  readonly number: number;
  /** The content on the replicas; undefined if the page is new or its content is unknown. */
  readonly before: Buffer | undefined;
  readonly after: Buffer;
}

/** The difference between two states of a database. */
export interface PageChanges {
  /** In bytes. */
  readonly page_size: number;
  /** The resulting database size in pages. */
  readonly size: number;
  /** In ascending order, including every page by which the database has grown. */
  readonly pages: Iterable<ChangedPage>;
}

/** Ranges separated by at most this many equal words are cheaper to merge. */
const MAX_EQUAL_WORDS = 2;

/** If more of a page differs, the whole page is encoded. */
const MAX_DIFFERENT_SHARE = 3 / 4;

/** A shared buffer. Each chunk is built in it synchronously. */
const BODY = Buffer.allocUnsafeSlow(MAX_INFLATED_BYTES);

/** Encodes a changeset as chunks. All but the last have the same number of pages, and so a similar cost. */
export function* encodeChangeset({ page_size, size, pages }: PageChanges): Generator<Buffer> {
  const most = pagesPerChunk(page_size);
  let count = 0;
  let bytes = 0;
  let number = 0;
  let sum = 0;
  const part = (is_last: boolean): Buffer => {
    const header = Buffer.alloc(CHUNK_HEADER_BYTES);
    header[PART.format] = FORMAT;
    header[PART.is_last] = is_last ? 1 : 0;
    header.writeUInt32LE(number++, PART.number);
    header.writeUInt32LE(page_size, PART.page_size);
    if (is_last) {
      header.writeUInt32LE(size, PART.size);
      header.writeUInt32LE(sum, PART.sum);
    }
    const body = deflateRawSync(BODY.subarray(0, bytes));
    count = bytes = 0;
    return Buffer.concat([header, body]);
  };
  for (const page of pages) {
    if (count === most) yield part(false);
    sum = addToSum(sum, page.number, page.after);
    bytes = encodePage(page, bytes);
    count++;
  }
  yield part(true);
}

/** Assumes the worst case, in which every page is encoded whole. */
function pagesPerChunk(page_size: number): number {
  return Math.floor(MAX_INFLATED_BYTES / (PAGE_HEADER_BYTES + page_size));
}

/** Writes a page into `BODY` at `start` and returns the end offset. */
function encodePage({ number, before, after }: ChangedPage, start: number): number {
  const ranges = before === undefined ? undefined : changedRanges(before, after);
  let at = BODY.writeUInt16LE(ranges?.length ?? 0, BODY.writeUInt32LE(number, start));
  if (ranges === undefined) return at + after.copy(BODY, at);
  for (const [from, to] of ranges) {
    at = BODY.writeUInt16LE(to - from, BODY.writeUInt16LE(from, at));
    at += after.copy(BODY, at, from * WORD_BYTES, to * WORD_BYTES);
  }
  return at;
}

/** Returns the half-open ranges of words that differ, or undefined if the whole page is cheaper. */
function changedRanges(before: Buffer, after: Buffer): [from: number, to: number][] | undefined {
  const [a, b] = [wordsOf(before), wordsOf(after)];
  const ranges: [number, number][] = [];
  let last: [number, number] | undefined;
  for (let i = 0; i < b.length; i++) {
    if (a[i] === b[i]) continue;
    if (last !== undefined && i - last[1] <= MAX_EQUAL_WORDS) last[1] = i + 1;
    else ranges.push((last = [i, i + 1]));
  }
  const words = ranges.reduce((sum, [from, to]) => sum + 1 + to - from, 0);
  const is_beneficial = words <= b.length * MAX_DIFFERENT_SHARE;
  // An unchanged page gets one empty range, because 0 ranges means the whole page.
  return is_beneficial ? (last === undefined ? [[0, 0]] : ranges) : undefined;
}

function wordsOf(page: Buffer): Int32Array {
  const aligned = page.byteOffset % WORD_BYTES === 0 ? page : Uint8Array.from(page);
  return new Int32Array(aligned.buffer, aligned.byteOffset, aligned.length / WORD_BYTES);
}
