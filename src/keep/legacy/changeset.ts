/**
 * Decodes the changesets of releases up to 0.4.0. Each has the changed byte ranges of a database's pages, in
 * ascending order of pages, and a checksum of the resulting pages.
 *
 * Ranges are meaningful only for the database from which they were captured. `ChangesetCheck` therefore
 * computes the result without writing, and `writeChangeset` runs only if the checksum matches. Only the
 * initial changeset, which has no earlier contents to destroy, is written before it is checked.
 */
import { fstatSync } from 'node:fs';
import { crc32, inflateRawSync } from 'node:zlib';
import { hasCode } from '../../common/errors.js';
import { ChangesetError } from '../common/errors.js';
import { PageWriter, readPage } from './pages.js';

/**
 * The chunk header: format, last-chunk flag, chunk index from 0, page size and, in the last chunk only, the
 * resulting database size in pages and a checksum. Numbers are little-endian.
 */
export const FORMAT = 1;
export const PART = { format: 0, is_last: 1, number: 2, page_size: 6, size: 10, sum: 14 } as const;
export const CHUNK_HEADER_BYTES = 18;

/**
 * The deflated body has, for each page, its number, the count of changed ranges, and the ranges. A count of 0
 * is followed by the whole page.
 */
export const PAGE_HEADER_BYTES = 6;
/** The offset and length of a range, in words. */
const RANGE_HEADER_BYTES = 4;
export const WORD_BYTES = 4;

/** The maximum body size before compression. */
export const MAX_INFLATED_BYTES = 674_000;

/** A changeset with up to this many pages is written from memory; a larger one is decoded twice. */
const MAX_REMEMBERED_PAGES = 64;

const MIN_PAGE_BYTES = 512;
const MAX_PAGE_BYTES = 65_536;

export function addToSum(sum: number, number: number, page: Buffer): number {
  return crc32(page, (sum ^ number) >>> 0);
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
      this.#count++;
      if (this.#count <= MAX_REMEMBERED_PAGES) this.#pages.set(number, Buffer.from(page));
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
    const bytes = size * page_size;
    const old_bytes = fstatSync(this.#fd).size;
    if (bytes > old_bytes + this.#count * page_size) throw refusal('it omits pages at the end');
    if (sum !== this.#sum) throw refusal(OTHER_SUM);
    const pages = this.#count === this.#pages.size ? this.#pages : undefined;
    return { bytes, old_bytes, pages, parts };
  }
}

/** Writes a verified changeset. One that was interrupted by a crash can be verified and written again. */
export function writeChangeset(fd: number, change: CheckedChangeset, target: Target): void {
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

/** Decodes chunks and passes each resulting page to `onPage`. */
class ChunkReader {
  readonly #fd: number;
  readonly #onPage: (number: number, page: Buffer) => void;
  #parts: number;
  #last_page: number;
  #page: Buffer | undefined;
  #outcome: Outcome | undefined;

  constructor(
    fd: number,
    onPage: (number: number, page: Buffer) => void,
    { parts, last_page, outcome }: ChunkProgress = { parts: 0, last_page: 0 },
  ) {
    this.#fd = fd;
    this.#onPage = onPage;
    this.#parts = parts;
    this.#last_page = last_page;
    this.#outcome = outcome;
  }

  get progress(): ChunkProgress {
    return { parts: this.#parts, last_page: this.#last_page, outcome: this.#outcome };
  }

  take(part: Buffer): void {
    if (this.#outcome !== undefined) throw refusal('a chunk follows the last chunk');
    if (part.length < CHUNK_HEADER_BYTES || part[PART.format] !== FORMAT) {
      throw refusal('its format is invalid or from a later release');
    }
    const expected = this.#parts;
    this.#parts++;
    if (part.readUInt32LE(PART.number) !== expected) throw refusal(`chunk ${this.#parts} is missing`);
    const page_size = part.readUInt32LE(PART.page_size);
    this.#page ??= Buffer.alloc(requirePageSize(page_size));
    const page = this.#page;
    if (page.length !== page_size) throw refusal('its chunks have different page sizes');
    this.#last_page = readPages(this.#fd, inflate(part), page, this.#last_page, this.#onPage);
    if (part[PART.is_last] !== 0) {
      this.#outcome = { page_size, size: part.readUInt32LE(PART.size), sum: part.readUInt32LE(PART.sum) };
    }
  }

  end(): Outcome {
    if (this.#outcome === undefined) throw refusal('its last chunk is missing');
    if (this.#outcome.size === 0 || this.#last_page > this.#outcome.size) {
      throw refusal('it has pages beyond the end of the database');
    }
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
  try {
    return inflateRawSync(body, { maxOutputLength: MAX_INFLATED_BYTES });
  } catch (error) {
    // All replicas must reject the same changesets, so a lack of memory on this one is not a rejection.
    const is_corrupt = ['Z_DATA_ERROR', 'Z_BUF_ERROR', 'ERR_BUFFER_TOO_LARGE'].some((code) =>
      hasCode(error, code),
    );
    if (!is_corrupt) throw error;
    throw refusal('its compressed data is corrupt', { cause: error });
  }
}

/** Decodes the pages of one chunk and returns the number of the last. */
function readPages(
  fd: number,
  bytes: Buffer,
  page: Buffer,
  before: number,
  onPage: (number: number, page: Buffer) => void,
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
    onPage(number, page);
  }
  return last;
}
