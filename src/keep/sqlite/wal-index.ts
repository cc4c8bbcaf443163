/**
 * Reads and builds the header of the wal-index (the `-shm` file), in which SQLite's connections publish how
 * many frames of the WAL are committed and checkpointed.
 *
 * The header is read without a lock, while a writer may be changing it. SQLite stores its commit fields
 * twice, and only a copy with a valid checksum is used. The getters return the state at the last `refresh`,
 * and are meaningful only if that returned true.
 */
import { readFullySync } from '../../common/file-io.js';
import { KeepError } from '../common/errors.js';

/**
 * The header of the `-shm` file, or wal-index (sqlite.org/walformat.html, "The WAL-Index Header"). It uses
 * native byte order, which is little-endian on all supported platforms.
 */
export const INDEX_HEADER_BYTES = 136;

/** The file grows by blocks of this size; the header is a part of the first one. */
export const INDEX_BLOCK_BYTES = 32_768;

/** The header is stored twice. Each copy ends with a checksum of its preceding bytes. */
const COPY_BYTES = 48;
const CHECKED_BYTES = 40;

/** The only format in released versions of SQLite. */
export const WAL_VERSION = 3_007_000;

/** The value of an unused read mark. */
const UNUSED_MARK = 0xffffffff;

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

/** Offsets after the two copies ("Checkpoint Information and Locks"). */
const COPIED = 96;
const MARKS = 100;
const ATTEMPTED = 128;

/** A writer updates both copies within a microsecond. If it is preempted, one of them is still valid. */
const MAX_READS = 10_000;

export class WalIndex {
  readonly #fd: number;
  readonly #bytes = Buffer.alloc(INDEX_HEADER_BYTES);
  /** The offset of the valid copy. */
  #at = 0;

  constructor(fd: number) {
    this.#fd = fd;
  }

  /**
   * Rereads the header. Returns false if it is not initialized. A writer records a commit in the second copy,
   * then in the first, and only then returns to the program ("write in the reverse order" in SQLite's wal.c).
   * The first valid copy therefore includes every acknowledged commit, wherever the writer was suspended or
   * killed.
   */
  refresh(): boolean {
    const bytes = this.#bytes;
    for (let reads = 0; reads < MAX_READS; reads++) {
      if (readFullySync(this.#fd, bytes, 0) < INDEX_HEADER_BYTES) return false;
      if (bytes[COPY.is_made] === 0 && bytes[COPY_BYTES + COPY.is_made] === 0) return false;
      if (isValidCopy(bytes, 0)) this.#at = 0;
      else if (isValidCopy(bytes, COPY_BYTES)) this.#at = COPY_BYTES;
      else continue;
      this.#requireVersion();
      return true;
    }
    throw new KeepError(
      'damaged',
      'cannot read the -shm file of the database: both copies of its header have an invalid checksum. ' +
        'Stop the program; SQLite rebuilds the file at the next start.',
    );
  }

  #requireVersion(): void {
    const version = this.#number(COPY.version);
    if (version === WAL_VERSION) return;
    throw new KeepError(
      'unsupported',
      `the program writes WAL format ${version}; only ${WAL_VERSION} is supported. Use journal_mode=WAL.`,
    );
  }

  #number(offset: number): number {
    return this.#bytes.readUInt32LE(this.#at + offset);
  }

  /** Whether the copies of the header differ. If their writer has exited, SQLite rebuilds the wal-index. */
  get is_torn(): boolean {
    return this.#bytes.compare(this.#bytes, 0, COPY_BYTES, COPY_BYTES, 2 * COPY_BYTES) !== 0;
  }

  /** The commit counter, modulo 2^32. It restarts when SQLite rebuilds the wal-index. */
  get changes(): number {
    return this.#number(COPY.changes);
  }

  /** How many frames of the `-wal` are committed. */
  get frames(): number {
    return this.#number(COPY.frames);
  }

  /** The database size in pages after the last commit in the WAL. */
  get size(): number {
    return this.#number(COPY.size);
  }

  /** In bytes; 0 if nothing was written yet. */
  get page_size(): number {
    const noted = this.#bytes.readUInt16LE(this.#at + COPY.page_size);
    return noted === 1 ? 65_536 : noted;
  }

  /** The random salts that identify this generation of the WAL. */
  get salts(): bigint {
    return this.#bytes.readBigUInt64LE(this.#at + COPY.salts);
  }

  /** The checksums of the last committed frame. */
  get sums(): Sums {
    return [this.#number(COPY.sums), this.#number(COPY.sums + 4)];
  }

  /** The number of checkpointed frames (`nBackfill`). */
  get copied(): number {
    return this.#bytes.readUInt32LE(COPIED);
  }

  /** The number of frames that a checkpoint has attempted. Some of their pages may be in the main file. */
  get attempted(): number {
    return Math.max(this.copied, this.#bytes.readUInt32LE(ATTEMPTED));
  }
}

/** The WAL properties that a new wal-index records. */
export interface IndexContents {
  readonly frames: number;
  readonly size: number;
  readonly page_size: number;
  readonly is_big_endian: boolean;
  /** Eight bytes each, as stored in the WAL. */
  readonly salts: Buffer;
  readonly sums: Sums;
}

/** Builds the header of a new wal-index as SQLite does ("Recovery"). */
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

/** Extends a checksum over `bytes`, a multiple of eight long (fileformat2.html, "Checksum Algorithm"). */
export function sumsOf(bytes: Buffer, [begin1, begin2]: Sums = [0, 0]): Sums {
  let sum1 = begin1;
  let sum2 = begin2;
  for (let at = 0; at < bytes.length; at += 8) {
    sum1 = (sum1 + bytes.readUInt32LE(at) + sum2) >>> 0;
    sum2 = (sum2 + bytes.readUInt32LE(at + 4) + sum1) >>> 0;
  }
  return [sum1, sum2];
}
