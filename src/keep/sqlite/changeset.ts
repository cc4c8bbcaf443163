import { fstatSync, ftruncateSync } from 'node:fs';
import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import { PageWriter, readPage, writeAt } from './pages.js';

/** A page of a database that a change has altered. Both buffers are used again for the next page. */
export interface ChangedPage {
  /** SQLite counts pages from 1. */
  readonly number: number;
  /** What all copies have there; undefined if they have nothing, or it isn't known. */
  readonly before: Buffer | undefined;
  readonly after: Buffer;
}

/** From one state of a database to a later one. */
export interface PageChanges {
  /** In bytes. */
  readonly page_size: number;
  /** Pages that the database has afterwards. */
  readonly size: number;
  /** In the order of their numbers, with every page by which the database has grown. */
  readonly pages: Iterable<ChangedPage>;
}

/** Why a change was not applied. The copy is as it was before. */
export class ChangesetError extends Error {
  override readonly name = 'ChangeError';
}

/** A part has at most this many bytes, so that it makes at most 900 KB in base64, and fits into a value of the log. */
export const MAX_CHUNK_BYTES = 675_000;

/**
 * What a part begins with: the format, whether it is the last one, its number from 0, and the size of pages; then, in the last one alone, pages
 * that the database has afterwards, and a checksum. Numbers are little-endian.
 */
const FORMAT = 1;
const PART = { format: 0, is_last: 1, number: 2, page_size: 6, size: 10, sum: 14 } as const;
const CHUNK_HEADER_BYTES = 18;

/** Behind that, deflated: for each page its number and how many stretches of it differ, and each of these; or 0 stretches, and the whole page. */
const PAGE_HEADER_BYTES = 6;
/** Where a stretch begins and how long it is, counted in words. */
const RANGE_HEADER_BYTES = 4;
const WORD_BYTES = 4;

/** Bytes of a part before they are deflated; what can't be deflated grows by a thousandth at most. */
const MAX_INFLATED_BYTES = MAX_CHUNK_BYTES - 1_000;

/** Most changes are small, and most of the time would go into memory that isn't needed for them. */
const SMALL_BODY_BYTES = 4_096;
const DEFLATED = { level: 1 };
const DEFLATED_SMALL = { level: 1, windowBits: 12, memLevel: 4, chunkSize: SMALL_BODY_BYTES };

/**
 * An ordinary write has fewer bytes than this. To deflate and inflate them would be the dearest step of a change, and save
 * some 40 bytes: so they stand in the one kind of block that deflates nothing (RFC 1951, 3.2.4).
 */
const MAX_STORED_BYTES = 1_024;
const STORED = { kind: 0, length: 1, complement: 3, bytes: 5 } as const;
const LAST_STORED_BLOCK = 1;

/** A change of no more pages is written from memory; of a larger one they are worked out twice. */
const MAX_REMEMBERED_PAGES = 64;

/** Two stretches with so few equal words between them are cheaper as one. */
const MAX_EQUAL_WORDS = 2;

/** More than that isn't worth the headers. */
const MAX_DIFFERENT_SHARE = 3 / 4;

const MIN_PAGE_BYTES = 512;
const MAX_PAGE_BYTES = 65_536;

/** A part is made here, in one go. */
const BODY = Buffer.allocUnsafeSlow(MAX_INFLATED_BYTES);

/** The change as bytes, in parts. All but the last have the same number of pages, so each takes about as long to make. */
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

/** How many parts `encodeChange` makes of so many pages. */
export function chunkCount(pages: number, page_size: number): number {
  return Math.max(1, Math.ceil(pages / pagesPerChunk(page_size)));
}

/** So many fit, though each is whole. */
function pagesPerChunk(page_size: number): number {
  return Math.floor(MAX_INFLATED_BYTES / (PAGE_HEADER_BYTES + page_size));
}

function deflate(body: Buffer): Buffer {
  if (body.length <= MAX_STORED_BYTES) return Buffer.concat([storedHeader(body.length), body]);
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

/** Writes a page into `BODY` from `start` on, and gives back where it ends. */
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

/** The stretches of words that differ, each from its first word to behind its last one; undefined if the whole page is cheaper. */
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
  const is_worth_it = words <= b.length * MAX_DIFFERENT_SHARE;
  // A page that was written again as it was has one empty stretch, as 0 stretches mean the whole page.
  return is_worth_it ? (last === undefined ? [[0, 0]] : ranges) : undefined;
}

function wordsOf(page: Buffer): Int32Array {
  const aligned = page.byteOffset % WORD_BYTES === 0 ? page : Uint8Array.from(page);
  return new Int32Array(aligned.buffer, aligned.byteOffset, aligned.length / WORD_BYTES);
}

const OTHER_SUM =
  'the pages would have another checksum than they should. This copy differs from the one that the change was made for';

/** A change that fits the copy for which it was checked. */
export interface CheckedChangeset {
  /** So long is the database afterwards, and before. */
  readonly bytes: number;
  readonly old_bytes: number;
  /** The pages as they are then; undefined if there are many. */
  readonly pages: ReadonlyMap<number, Buffer> | undefined;
  readonly parts: Iterable<Buffer>;
}

/**
 * Finds out whether a change fits a copy of the database, an open file. It reads each part as it comes, so that the last one is answered as soon as
 * any other. It writes nothing: the checksum is compared with what the pages would be.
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

  /** Refuses nothing yet: all copies refuse a change at its last part, also one that has loaded the others with a saved state. */
  take(part: Buffer): void {
    try {
      if (this.#refusal === undefined) this.#reader.take(part);
    } catch (error) {
      if (!(error instanceof ChangesetError)) throw error;
      this.#refusal = error;
    }
  }

  /** Throws a ChangeError if the change doesn't fit, whatever its bytes are. `parts`: the same once more, which `writeChange` may go through. */
  end(parts: Iterable<Buffer>): CheckedChangeset {
    if (this.#refusal !== undefined) throw this.#refusal;
    const { page_size, size, sum } = this.#reader.end();
    const [bytes, old_bytes] = [size * page_size, fstatSync(this.#fd).size];
    if (bytes > old_bytes + this.#count * page_size) throw refusal('it leaves out pages at the end');
    if (sum !== this.#sum) throw refusal(OTHER_SUM);
    const pages = this.#count === this.#pages.size ? this.#pages : undefined;
    return { bytes, old_bytes, pages, parts };
  }
}

/** Gives a copy a change that was checked. One that was interrupted by a crash can be checked and written once more. */
export function writeChangeset(fd: number, change: CheckedChangeset, spare?: Mirror): void {
  const { bytes, old_bytes, pages, parts } = change;
  const write = (offset: number, run: Buffer): void => {
    writeAt(fd, offset, run);
    spare?.write(offset, run);
  };
  if (pages === undefined) writeParts(fd, parts, new PageWriter(write));
  else for (const [number, page] of pages) write((number - 1) * page.length, page);
  if (bytes === old_bytes) return;
  ftruncateSync(fd, bytes);
  spare?.truncate(bytes);
}

function writeParts(fd: number, parts: Iterable<Buffer>, writer: PageWriter): void {
  const reader = new ChunkReader(fd, (number, page) => writer.add(number, page));
  for (const part of parts) reader.take(part);
  reader.end();
  writer.flush();
}

/** Gets what is written to a copy, too. */
interface Mirror {
  write(offset: number, bytes: Buffer): void;
  truncate(bytes: number): void;
}

function refusal(reason: string, options?: ErrorOptions): ChangesetError {
  return new ChangesetError(`The change can't be applied to the copy of the database: ${reason}.`, options);
}

/** What the last part says. */
interface Outcome {
  readonly page_size: number;
  readonly size: number;
  readonly sum: number;
}

/** Where somebody stands who reads parts in turn. */
export interface ChunkProgress {
  /** How many were read, and the last page in them. */
  readonly parts: number;
  readonly last_page: number;
  /** What the last part said; absent: it is still to come. */
  readonly outcome?: Outcome | undefined;
}

/** Shows each page as it is after the change. */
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
    if (this.#outcome !== undefined) throw refusal('there are parts behind the last one');
    if (part.length < CHUNK_HEADER_BYTES || part[PART.format] !== FORMAT)
      throw refusal('it is no change, or one of a later release');
    if (part.readUInt32LE(PART.number) !== this.#parts++) throw refusal(`part ${this.#parts} is missing`);
    const page_size = part.readUInt32LE(PART.page_size);
    const page = (this.#page ??= Buffer.alloc(requirePageSize(page_size)));
    if (page.length !== page_size) throw refusal('its parts differ in the size of pages');
    this.#last_page = readPages(this.#fd, inflate(part), page, this.#last_page, this.#show);
    if (part[PART.is_last] !== 0)
      this.#outcome = { page_size, size: part.readUInt32LE(PART.size), sum: part.readUInt32LE(PART.sum) };
  }

  end(): Outcome {
    if (this.#outcome === undefined) throw refusal('its last part is missing');
    if (this.#outcome.size === 0 || this.#last_page > this.#outcome.size)
      throw refusal('it has pages behind the end of the database');
    return this.#outcome;
  }
}

/** How much of a database has arrived. */
export interface InitialProgress extends ChunkProgress {
  readonly pages: number;
  readonly sum: number;
}

/**
 * Writes a database that a copy doesn't have yet, each part as it comes: it may be large, and nobody reads it before its end. Both throw a
 * ChangeError if it isn't what it should be; what was written is of no use then.
 */
export class InitialDatabaseWriter {
  readonly #writer: PageWriter;
  readonly #reader: ChunkReader;
  #pages: number;
  #sum: number;

  constructor(
    fd: number,
    { pages, sum, ...read }: InitialProgress = { parts: 0, last_page: 0, pages: 0, sum: 0 },
  ) {
    this.#writer = new PageWriter((offset, bytes) => writeAt(fd, offset, bytes));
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
    if (size !== this.#pages) throw refusal('it leaves out pages');
    if (sum !== this.#sum) throw refusal(OTHER_SUM);
  }
}

function requirePageSize(bytes: number): number {
  if (bytes >= MIN_PAGE_BYTES && bytes <= MAX_PAGE_BYTES && (bytes & (bytes - 1)) === 0) return bytes;
  throw refusal(`no database has pages of ${bytes} bytes`);
}

function inflate(part: Buffer): Buffer {
  const body = part.subarray(CHUNK_HEADER_BYTES);
  const stored = body.subarray(STORED.bytes);
  if (stored.length <= MAX_STORED_BYTES && storedHeader(stored.length).equals(body.subarray(0, STORED.bytes)))
    return stored;
  try {
    return inflateRawSync(body, { maxOutputLength: MAX_INFLATED_BYTES });
  } catch (error) {
    throw refusal('its bytes are damaged', { cause: error });
  }
}

/** Gives back the number of the last page. */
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
    if (at > bytes.length) throw refusal('a page is cut off');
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
      if (offset + at - from > page.length) throw refusal('it writes behind the end of a page');
      bytes.copy(page, offset, from, at);
    }
    show(number, page);
  }
  return last;
}
