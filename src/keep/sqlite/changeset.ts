import { fstatSync, ftruncateSync } from 'node:fs';
import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import { isCompressible } from '../../common/compressible.js';
import { PageWriter, readPage, writeAt } from './pages.js';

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

/** A changeset was rejected. The replica is unchanged. */
export class ChangesetError extends Error {
  override readonly name = 'ChangeError';
}

/** The maximum chunk size: 900 KB in base64, which fits into a log value. */
export const MAX_CHUNK_BYTES = 675_000;

/**
 * The chunk header: format, last-chunk flag, chunk index from 0, page size and, in the last chunk only, the
 * resulting database size in pages and a checksum. Numbers are little-endian.
 */
const FORMAT = 1;
const PART = { format: 0, is_last: 1, number: 2, page_size: 6, size: 10, sum: 14 } as const;
const CHUNK_HEADER_BYTES = 18;

/**
 * The deflated body has, for each page, its number, the count of changed ranges, and the ranges. A count of 0
 * is followed by the whole page.
 */
const PAGE_HEADER_BYTES = 6;
/** The offset and length of a range, in words. */
const RANGE_HEADER_BYTES = 4;
const WORD_BYTES = 4;

/** The maximum body size before compression. Incompressible data grows by at most 0.1%. */
const MAX_INFLATED_BYTES = MAX_CHUNK_BYTES - 1_000;

/** Most changesets are small, and allocating zlib's default buffers would dominate their cost. */
const SMALL_BODY_BYTES = 4_096;
const DEFLATED = { level: 1 };
const DEFLATED_SMALL = { level: 1, windowBits: 12, memLevel: 4, chunkSize: SMALL_BODY_BYTES };

/**
 * A typical write is smaller than this. Compression would be its most expensive step and save about 40 bytes,
 * so it is encoded as a stored block (RFC 1951, 3.2.4).
 */
const MAX_STORED_BYTES = 1_024;
const STORED = { kind: 0, length: 1, complement: 3, bytes: 5 } as const;
const LAST_STORED_BLOCK = 1;

/** A changeset with up to this many pages is written from memory; a larger one is decoded twice. */
const MAX_REMEMBERED_PAGES = 64;

/** Ranges separated by at most this many equal words are cheaper to merge. */
const MAX_EQUAL_WORDS = 2;

/** If more of a page differs, the whole page is encoded. */
const MAX_DIFFERENT_SHARE = 3 / 4;

const MIN_PAGE_BYTES = 512;
const MAX_PAGE_BYTES = 65_536;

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
    const body = deflate(BODY.subarray(0, bytes));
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

/** Returns the number of chunks that `encodeChangeset` produces for this many pages. */
export function chunkCount(pages: number, page_size: number): number {
  return Math.max(1, Math.ceil(pages / pagesPerChunk(page_size)));
}

/** Assumes the worst case, in which every page is encoded whole. */
function pagesPerChunk(page_size: number): number {
  return Math.floor(MAX_INFLATED_BYTES / (PAGE_HEADER_BYTES + page_size));
}

function deflate(body: Buffer): Buffer {
  if (body.length <= MAX_STORED_BYTES) return Buffer.concat([storedHeader(body.length), body]);
  if (!isCompressible(body)) return deflateRawSync(body, { level: 0, chunkSize: MAX_CHUNK_BYTES });
  return deflateRawSync(body, body.length <= SMALL_BODY_BYTES ? DEFLATED_SMALL : DEFLATED);
}

function storedHeader(length: number): Buffer {
  const header = Buffer.allocUnsafe(STORED.bytes);
  header[STORED.kind] = LAST_STORED_BLOCK;
  header.writeUInt16LE(length, STORED.length);
  header.writeUInt16LE(length ^ 0xffff, STORED.complement);
  return header;
}

function addToSum(sum: number, number: number, page: Buffer): number {
  return crc32(page, (sum ^ number) >>> 0);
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

const OTHER_SUM =
  'checksum mismatch. This replica differs from the database that the changeset was captured from';

/** A changeset that was verified against a replica. */
export interface CheckedChangeset {
  /** The database size after and before the changeset. */
  readonly bytes: number;
  readonly old_bytes: number;
  /** The resulting pages; undefined if there are more than `MAX_REMEMBERED_PAGES`. */
  readonly pages: ReadonlyMap<number, Buffer> | undefined;
  readonly parts: Iterable<Buffer>;
}

/**
 * Verifies a changeset against an open replica database without writing: the checksum is compared with the
 * pages that would result. Chunks are decoded on arrival, so the last one is acknowledged as fast as the
 * others.
 */
export class ChangesetCheck {
  readonly #fd: number;
  readonly #reader: ChunkReader;
  readonly #pages = new Map<number, Buffer>();
  #count = 0;
  #sum = 0;
  #refusal: ChangesetError | undefined;

  constructor(fd: number) {
    this.#fd = fd;
    this.#reader = new ChunkReader(fd, (number, page) => {
      this.#sum = addToSum(this.#sum, number, page);
      if (++this.#count <= MAX_REMEMBERED_PAGES) this.#pages.set(number, Buffer.from(page));
    });
  }

  /**
   * Defers any rejection to `end`. All replicas must reject a changeset at its last chunk, including one that
   * loaded the earlier chunks from a snapshot.
   */
  take(part: Buffer): void {
    try {
      if (this.#refusal === undefined) this.#reader.take(part);
    } catch (error) {
      if (!(error instanceof ChangesetError)) throw error;
      this.#refusal = error;
    }
  }

  /**
   * Throws a ChangesetError if the changeset is malformed or does not match. `parts` must yield the same
   * chunks again, for `writeChangeset`.
   */
  end(parts: Iterable<Buffer>): CheckedChangeset {
    if (this.#refusal !== undefined) throw this.#refusal;
    const { page_size, size, sum } = this.#reader.end();
    const [bytes, old_bytes] = [size * page_size, fstatSync(this.#fd).size];
    if (bytes > old_bytes + this.#count * page_size) throw refusal('it omits pages at the end');
    if (sum !== this.#sum) throw refusal(OTHER_SUM);
    const pages = this.#count === this.#pages.size ? this.#pages : undefined;
    return { bytes, old_bytes, pages, parts };
  }
}

/** Writes a verified changeset. One that was interrupted by a crash can be verified and written again. */
export function writeChangeset(fd: number, change: CheckedChangeset, target = fileTarget(fd)): void {
  const { bytes, old_bytes, pages, parts } = change;
  const write = (offset: number, run: Buffer): void => target.write(offset, run);
  if (pages === undefined) writeParts(fd, parts, new PageWriter(write));
  else for (const [number, page] of pages) write((number - 1) * page.length, page);
  if (bytes !== old_bytes) target.truncate(bytes);
}

function writeParts(fd: number, parts: Iterable<Buffer>, writer: PageWriter): void {
  const reader = new ChunkReader(fd, (number, page) => writer.add(number, page));
  for (const part of parts) reader.take(part);
  reader.end();
  writer.flush();
}

/** Performs the writes to a database. */
export interface Target {
  write(offset: number, bytes: Buffer): void;
  truncate(bytes: number): void;
}

function fileTarget(fd: number): Target {
  return {
    write: (offset, bytes) => writeAt(fd, offset, bytes),
    truncate: (bytes) => ftruncateSync(fd, bytes),
  };
}

function refusal(reason: string, options?: ErrorOptions): ChangesetError {
  return new ChangesetError(`cannot apply the changeset to the replica: ${reason}.`, options);
}

/** The header fields of the last chunk. */
interface Outcome {
  readonly page_size: number;
  readonly size: number;
  readonly sum: number;
}

/** The position of a sequential chunk reader. */
export interface ChunkProgress {
  /** The number of chunks read, and the last page in them. */
  readonly parts: number;
  readonly last_page: number;
  /** Absent until the last chunk is read. */
  readonly outcome?: Outcome | undefined;
}

/** Decodes chunks and passes each resulting page to `show`. */
class ChunkReader {
  readonly #fd: number;
  readonly #show: (number: number, page: Buffer) => void;
  #parts: number;
  #last_page: number;
  #page: Buffer | undefined;
  #outcome: Outcome | undefined;

  constructor(
    fd: number,
    show: (number: number, page: Buffer) => void,
    { parts, last_page, outcome }: ChunkProgress = { parts: 0, last_page: 0 },
  ) {
    this.#fd = fd;
    this.#show = show;
    this.#parts = parts;
    this.#last_page = last_page;
    this.#outcome = outcome;
  }

  get progress(): ChunkProgress {
    return { parts: this.#parts, last_page: this.#last_page, outcome: this.#outcome };
  }

  take(part: Buffer): void {
    if (this.#outcome !== undefined) throw refusal('a chunk follows the last chunk');
    if (part.length < CHUNK_HEADER_BYTES || part[PART.format] !== FORMAT)
      throw refusal('its format is invalid or from a later release');
    if (part.readUInt32LE(PART.number) !== this.#parts++) throw refusal(`chunk ${this.#parts} is missing`);
    const page_size = part.readUInt32LE(PART.page_size);
    const page = (this.#page ??= Buffer.alloc(requirePageSize(page_size)));
    if (page.length !== page_size) throw refusal('its chunks have different page sizes');
    this.#last_page = readPages(this.#fd, inflate(part), page, this.#last_page, this.#show);
    if (part[PART.is_last] !== 0)
      this.#outcome = { page_size, size: part.readUInt32LE(PART.size), sum: part.readUInt32LE(PART.sum) };
  }

  end(): Outcome {
    if (this.#outcome === undefined) throw refusal('its last chunk is missing');
    if (this.#outcome.size === 0 || this.#last_page > this.#outcome.size)
      throw refusal('it has pages beyond the end of the database');
    return this.#outcome;
  }
}

/** The progress of an initial changeset. */
export interface InitialProgress extends ChunkProgress {
  readonly pages: number;
  readonly sum: number;
}

/**
 * Writes the initial changeset chunk by chunk, because it can be large and the database is not read until it
 * is complete. `take` and `end` throw a ChangesetError on invalid input, which leaves the file unusable.
 */
export class InitialDatabaseWriter {
  readonly #writer: PageWriter;
  readonly #reader: ChunkReader;
  #pages: number;
  #sum: number;

  constructor(
    fd: number,
    target: Target,
    { pages, sum, ...read }: InitialProgress = { parts: 0, last_page: 0, pages: 0, sum: 0 },
  ) {
    this.#writer = new PageWriter((offset, bytes) => target.write(offset, bytes));
    this.#pages = pages;
    this.#sum = sum;
    this.#reader = new ChunkReader(fd, (number, page) => this.#write(number, page), read);
  }

  get arrived(): InitialProgress {
    return { ...this.#reader.progress, pages: this.#pages, sum: this.#sum };
  }

  #write(number: number, page: Buffer): void {
    this.#pages++;
    this.#sum = addToSum(this.#sum, number, page);
    this.#writer.add(number, page);
  }

  take(part: Buffer): void {
    this.#reader.take(part);
    this.#writer.flush();
  }

  end(): void {
    const { size, sum } = this.#reader.end();
    if (size !== this.#pages) throw refusal('it omits pages');
    if (sum !== this.#sum) throw refusal(OTHER_SUM);
  }
}

function requirePageSize(bytes: number): number {
  if (bytes >= MIN_PAGE_BYTES && bytes <= MAX_PAGE_BYTES && (bytes & (bytes - 1)) === 0) return bytes;
  throw refusal(`the page size ${bytes} is invalid`);
}

function inflate(part: Buffer): Buffer {
  const body = part.subarray(CHUNK_HEADER_BYTES);
  const stored = body.subarray(STORED.bytes);
  if (stored.length <= MAX_STORED_BYTES && storedHeader(stored.length).equals(body.subarray(0, STORED.bytes)))
    return stored;
  try {
    return inflateRawSync(body, { maxOutputLength: MAX_INFLATED_BYTES });
  } catch (error) {
    throw refusal('its compressed data is corrupt', { cause: error });
  }
}

/** Decodes the pages of one chunk and returns the number of the last. */
function readPages(
  fd: number,
  bytes: Buffer,
  page: Buffer,
  before: number,
  show: (number: number, page: Buffer) => void,
): number {
  let last = before;
  let at = 0;
  const take = (length: number): number => {
    const from = at;
    at += length;
    if (at > bytes.length) throw refusal('a page is truncated');
    return from;
  };
  while (at < bytes.length) {
    const header = take(PAGE_HEADER_BYTES);
    const number = bytes.readUInt32LE(header);
    const ranges = bytes.readUInt16LE(header + 4);
    if (number <= last) throw refusal('its pages are out of order');
    last = number;
    if (ranges === 0) {
      const from = take(page.length);
      bytes.copy(page, 0, from, at);
    } else readPage(fd, number, page);
    for (let i = 0; i < ranges; i++) {
      const where = take(RANGE_HEADER_BYTES);
      const offset = bytes.readUInt16LE(where) * WORD_BYTES;
      const from = take(bytes.readUInt16LE(where + 2) * WORD_BYTES);
      if (offset + at - from > page.length) throw refusal('it writes beyond the end of a page');
      bytes.copy(page, offset, from, at);
    }
    show(number, page);
  }
  return last;
}
