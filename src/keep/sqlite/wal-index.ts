import { readSync, writeSync } from 'node:fs';
import { KeepError } from '../common/errors.js';

/**
 * The first 136 bytes of the `-shm` file, which SQLite calls the wal-index (sqlite.org/walformat.html, "The WAL-Index Header"). Numbers in
 * it have the byte order of the machine, and all machines that a node runs on have the same.
 */
export const INDEX_HEADER_BYTES = 136;

/** The file grows by blocks of this size; the header is a part of the first one. */
export const INDEX_BLOCK_BYTES = 32_768;

/** Of the header itself there are two copies, each with a checksum over what stands before it. */
const COPY_BYTES = 48;
const CHECKED_BYTES = 40;

/** The only format there is in released versions. */
export const WAL_VERSION = 3_007_000;

/** A read mark that nobody uses. */
export const UNUSED_MARK = 0xffffffff;

/** Offsets in a copy. */
const COPY = {
  version: 0,
  changes: 8,
  is_made: 12,
  page_size: 14,
  frames: 16,
  size: 20,
  sums: 24,
  salts: 32,
  checksum: 40,
} as const;

/** Offsets behind the copies ("Checkpoint Information and Locks"). */
const COPIED = 96;
const MARKS = 100;
const ATTEMPTED = 128;

/** A writer needs less than a microsecond for both copies. It may lose the processor meanwhile, but then one of them is whole. */
const MAX_READS = 10_000;

/** Reads and writes the head of the wal-index, in which programs tell each other what they have committed. */
export class WalIndex {
  readonly #fd: number;
  readonly #bytes = Buffer.alloc(INDEX_HEADER_BYTES);
  /** Where the copy begins that counts. */
  #at = 0;

  constructor(fd: number) {
    this.#fd = fd;
  }

  /**
   * Takes over what stands there now; false if no program has made it yet. A writer notes each commit in the second copy, then in the first,
   * and only then tells the program ("write in the reverse order", in SQLite's wal.c). So the first copy that is whole has all that any program
   * was told, wherever the writer was stopped or killed.
   */
  refresh(): boolean {
    const bytes = this.#bytes;
    for (let reads = 0; reads < MAX_READS; reads++) {
      if (readSync(this.#fd, bytes, 0, INDEX_HEADER_BYTES, 0) < INDEX_HEADER_BYTES) return false;
      if (bytes[COPY.is_made] === 0 && bytes[COPY_BYTES + COPY.is_made] === 0) return false;
      if (isValidCopy(bytes, 0)) this.#at = 0;
      else if (isValidCopy(bytes, COPY_BYTES)) this.#at = COPY_BYTES;
      else continue;
      this.#requireVersion();
      return true;
    }
    throw new KeepError(
      'damaged',
      'The -shm file of the database is damaged: neither copy of its header has the right checksum. Stop the program; SQLite ' +
        'makes the file anew at the next start.',
    );
  }

  /** Whether the copies differed: a writer was just publishing a commit, or died over it. */
  get isTorn(): boolean {
    const [first, second] = [
      this.#bytes.subarray(0, COPY_BYTES),
      this.#bytes.subarray(COPY_BYTES, 2 * COPY_BYTES),
    ];
    return !first.equals(second);
  }

  /** Makes both copies what the one has that counts. Only for those who have the lock for writers. */
  repair(): void {
    const whole = Buffer.from(this.#bytes.subarray(this.#at, this.#at + COPY_BYTES));
    writeSync(this.#fd, Buffer.concat([whole, whole]), 0, 2 * COPY_BYTES, 0);
  }

  #requireVersion(): void {
    const version = this.#number(COPY.version);
    if (version === WAL_VERSION) return;
    throw new KeepError(
      'unsupported',
      `The program's SQLite writes a -wal file of format ${version}, and only ${WAL_VERSION} can be followed. Have it ` +
        'use journal_mode=WAL.',
    );
  }

  #number(offset: number): number {
    return this.#bytes.readUInt32LE(this.#at + offset);
  }

  /** Counts the commits, modulo 2^32. It begins anew when SQLite has had to make the wal-index again. */
  get changes(): number {
    return this.#number(COPY.changes);
  }

  /** How many frames of the `-wal` are committed. */
  get frames(): number {
    return this.#number(COPY.frames);
  }

  /** Pages that the database has after the last commit in the `-wal`. */
  get size(): number {
    return this.#number(COPY.size);
  }

  /** In bytes; 0 if nothing was written yet. */
  get pageSize(): number {
    const noted = this.#bytes.readUInt16LE(this.#at + COPY.page_size);
    return noted === 1 ? 65_536 : noted;
  }

  /** The random numbers under which the `-wal` was begun. */
  get salts(): bigint {
    return this.#bytes.readBigUInt64LE(this.#at + COPY.salts);
  }

  /** The checksum of the last frame, as the frame itself has it. */
  hasSums(sum1: number, sum2: number): boolean {
    return this.#number(COPY.sums) === sum1 && this.#number(COPY.sums + 4) === sum2;
  }

  /** How many frames were copied into the database file. */
  get copied(): number {
    return this.#bytes.readUInt32LE(COPIED);
  }

  /** How many frames somebody has begun to copy, at least; some of their pages may be in the database file. */
  get attempted(): number {
    return Math.max(this.copied, this.#bytes.readUInt32LE(ATTEMPTED));
  }

  /** How far readers with the lock of this number allow copying; from 1 to 4. */
  mark(place: number): number {
    return this.#bytes.readUInt32LE(MARKS + 4 * place);
  }

  /** Only for those who have the exclusive lock of that place. */
  setMark(place: number, frames: number): void {
    this.#write(MARKS + 4 * place, frames);
  }

  /** Only for those who have the lock for checkpoints. */
  setAttempted(frames: number): void {
    this.#write(ATTEMPTED, frames);
  }

  /** Only for those who have the lock for checkpoints. */
  setCopied(frames: number): void {
    this.#write(COPIED, frames);
  }

  #write(offset: number, value: number): void {
    this.#bytes.writeUInt32LE(value, offset);
    writeSync(this.#fd, this.#bytes, offset, 4, offset);
  }
}

/** What a new wal-index says of a `-wal`. */
export interface IndexContents {
  readonly frames: number;
  readonly size: number;
  readonly page_size: number;
  readonly is_big_endian: boolean;
  /** Eight bytes each, as they stand in the `-wal`. */
  readonly salts: Buffer;
  readonly sums: Sums;
}

/** The header of a wal-index that was just made, as SQLite makes it ("Recovery"). */
export function newIndexHeader(contents?: IndexContents): Buffer {
  const bytes = Buffer.alloc(INDEX_HEADER_BYTES);
  bytes.writeUInt32LE(WAL_VERSION, COPY.version);
  bytes[COPY.is_made] = 1;
  if (contents !== undefined) {
    const { frames, size, page_size, is_big_endian, salts, sums } = contents;
    bytes[COPY.is_made + 1] = is_big_endian ? 1 : 0;
    bytes.writeUInt16LE(page_size === 65_536 ? 1 : page_size, COPY.page_size);
    bytes.writeUInt32LE(frames, COPY.frames);
    bytes.writeUInt32LE(size, COPY.size);
    writeSums(bytes, COPY.sums, sums);
    salts.copy(bytes, COPY.salts);
    bytes.writeUInt32LE(frames, ATTEMPTED);
  }
  writeSums(bytes, COPY.checksum, sumsOf(bytes.subarray(0, CHECKED_BYTES)));
  bytes.copy(bytes, COPY_BYTES, 0, COPY_BYTES);
  for (let place = 1; place <= 4; place++) bytes.writeUInt32LE(UNUSED_MARK, MARKS + 4 * place);
  if (contents !== undefined && contents.frames > 0) bytes.writeUInt32LE(contents.frames, MARKS + 4);
  return bytes;
}

function writeSums(bytes: Buffer, offset: number, [sum1, sum2]: Sums): void {
  bytes.writeUInt32LE(sum1, offset);
  bytes.writeUInt32LE(sum2, offset + 4);
}

function isValidCopy(bytes: Buffer, at: number): boolean {
  if (bytes[at + COPY.is_made] !== 1) return false;
  const [sum1, sum2] = sumsOf(bytes.subarray(at, at + CHECKED_BYTES));
  return (
    bytes.readUInt32LE(at + COPY.checksum) === sum1 && bytes.readUInt32LE(at + COPY.checksum + 4) === sum2
  );
}

/** SQLite's checksum: two numbers of 32 bits. */
export type Sums = readonly [sum1: number, sum2: number];

/** Goes on with a checksum over more bytes, a multiple of eight (fileformat2.html, "Checksum Algorithm"). */
export function sumsOf(bytes: Buffer, [begin1, begin2]: Sums = [0, 0]): Sums {
  let sum1 = begin1;
  let sum2 = begin2;
  for (let at = 0; at < bytes.length; at += 8) {
    sum1 = (sum1 + bytes.readUInt32LE(at) + sum2) >>> 0;
    sum2 = (sum2 + bytes.readUInt32LE(at + 4) + sum1) >>> 0;
  }
  return [sum1, sum2];
}
