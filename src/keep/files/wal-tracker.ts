import { closeSync } from 'node:fs';
import { directoryMutants as mutants } from '../common/mutants.js';
import type { Work } from '../common/work.js';
import { FRAME, FRAME_HEADER_BYTES, frameOffset, WAL_HEADER_BYTES } from '../sqlite/wal-frames.js';
import { WalIndex } from '../sqlite/wal-index.js';
import { openFile, readAt } from './paths.js';

/** Offsets in the WAL header. The first salt is incremented at each reset. */
const HEADER = { page_size: 8, salts: 16 } as const;

const FRAMES_PER_STEP = 128;

export type Range = readonly [start: number, end: number];

/** The fields of the wal-index at one instant. */
interface Sample {
  readonly salts: bigint;
  /** The number of committed frames, and SQLite's commit counter. */
  readonly frames: number;
  readonly changes: number;
  /** The number of frames that a checkpoint has begun to copy. */
  readonly attempted: number;
}

/**
 * D7: narrows the comparison of a SQLite database in WAL mode, whose two files are replicated like any others.
 * Committed frames do not change until the WAL is reset, and a checkpoint writes only pages that have frames.
 * The tracker takes no lock, so it can miss frames. SQLite's commit counter reveals that, and the database is
 * then compared in full.
 */
export class WalTracker {
  readonly #header = Buffer.alloc(WAL_HEADER_BYTES);
  readonly #frame = Buffer.alloc(FRAME_HEADER_BYTES);
  /** The wal-index before the last scan. Its committed frames have been compared. */
  #sample: Sample | undefined;
  #page_size = 0;
  /** The pages with frames since the last reset, and those before it, until the next valid cut. */
  #pages = new Set<number>();
  readonly #earlier = new Set<number>();
  /** Whether the last scan succeeded, and whether every frame since the last commit to the log was seen. */
  #is_current = false;
  #is_complete = false;

  /** Returns the range of the WAL that may have changed, or undefined if it may be anywhere. */
  *scan(fd: number, size: number, index_path: string): Work<Range | undefined> {
    const [before, sample] = [this.#sample, sampleIndex(index_path)];
    const header = readAt(fd, this.#header, 0);
    const page_size = header.readUInt32BE(HEADER.page_size);
    this.#is_current = false;
    if (sample?.salts !== header.readBigUInt64LE(HEADER.salts) || !isPageSize(page_size)) return undefined;
    const is_same = before?.salts === sample.salts && before.frames <= sample.frames;
    const is_next = before !== undefined && page_size === this.#page_size && follows(before, sample);
    const rest = is_next ? yield* this.#read(fd, size, before, before.frames, Infinity) : undefined;
    if (!is_same) {
      for (const page of this.#pages) this.#earlier.add(page);
      this.#pages = new Set();
    }
    this.#page_size = page_size;
    const first = is_same ? before.frames : 0;
    const { last, commits } = yield* this.#read(fd, size, sample, first, sample.frames);
    const is_gapless =
      rest !== undefined &&
      rest.next_salts !== sample.salts &&
      rest.commits + commits === (sample.changes - (before?.changes ?? 0)) >>> 0;
    if (!is_same && !is_gapless && !mutants.missed_frames_unnoticed) this.#is_complete = false;
    // `size` is older than the sample, and the caller compares nothing beyond it.
    const whole = Math.floor((size - WAL_HEADER_BYTES) / (FRAME_HEADER_BYTES + page_size));
    this.#sample = { ...sample, frames: Math.max(0, Math.min(sample.frames, last, whole)) };
    this.#is_current = true;
    return [first === 0 ? 0 : frameOffset(first + 1, page_size), frameOffset(last + 1, page_size)];
  }

  /** Notes the pages of the frames after `first` that have the sample's salts. Counts commits up to `limit`. */
  *#read(
    fd: number,
    size: number,
    { salts }: Sample,
    first: number,
    limit: number,
  ): Work<{ last: number; commits: number; next_salts?: bigint }> {
    for (let last = first, commits = 0; ; last++) {
      const offset = frameOffset(last + 1, this.#page_size);
      if (offset + FRAME_HEADER_BYTES > size) return { last, commits };
      const frame = readAt(fd, this.#frame, offset);
      const next_salts = frame.readBigUInt64LE(FRAME.salts);
      if (next_salts !== salts) return { last, commits, next_salts };
      this.#pages.add(frame.readUInt32BE(FRAME.page));
      if (last < limit && frame.readUInt32BE(FRAME.size) !== 0) commits++;
      if (last % FRAMES_PER_STEP === FRAMES_PER_STEP - 1) yield;
    }
  }

  /** Whether the WAL has not been reset since the last scan. */
  isSameGeneration(fd: number): boolean {
    return readAt(fd, this.#header, 0).readBigUInt64LE(HEADER.salts) === this.#sample?.salts;
  }

  /**
   * Returns the ranges of the database that checkpoints may have changed, or undefined if it must be compared
   * in full. A write without a checkpoint did not come from SQLite.
   */
  checkpointed(index_path: string): Range[] | undefined {
    const has_checkpoint = this.#earlier.size > 0 || (sampleIndex(index_path)?.attempted ?? 0) > 0;
    const pages = [...new Set([...this.#earlier, ...this.#pages])].sort((a, b) => a - b);
    if (!this.#is_current || !this.#is_complete || !has_checkpoint) return undefined;
    return pages.map((page) => [(page - 1) * this.#page_size, page * this.#page_size]);
  }

  /** A valid cut has the database as it is, so later checkpoints copy only frames that a scan sees. */
  committed(): void {
    this.#is_complete = this.#is_current;
    this.#earlier.clear();
  }
}

function isPageSize(bytes: number): boolean {
  return bytes >= 512 && bytes <= 65_536 && (bytes & (bytes - 1)) === 0;
}

/** Whether exactly one reset lies between two samples. */
function follows(before: Sample, after: Sample): boolean {
  const counterOf = ({ salts }: Sample): number => {
    const bytes = Buffer.alloc(8);
    bytes.writeBigUInt64LE(salts);
    return bytes.readUInt32BE();
  };
  return (counterOf(before) + 1) >>> 0 === counterOf(after);
}

function sampleIndex(path: string): Sample | undefined {
  const fd = openFile(path);
  if (fd === undefined) return undefined;
  try {
    const index = new WalIndex(fd);
    if (!index.refresh()) return undefined;
    const { salts, frames, changes, attempted } = index;
    return { salts, frames, changes, attempted };
  } catch {
    // The file is not a wal-index.
    return undefined;
  } finally {
    closeSync(fd);
  }
}
