/**
 * Narrows the comparison of a SQLite database in WAL mode, whose two files are replicated like any others
 * (D7). Otherwise each commit would cost a comparison of the whole WAL, and each checkpoint one of the whole
 * database.
 *
 * SQLite appends each changed page to the WAL as a frame, and publishes commits in the wal-index (the `-shm`
 * file). A checkpoint copies the pages to the database. A reset then starts the WAL again with new salts; the
 * frames between two resets are a generation. Committed frames do not change within a generation, and a
 * checkpoint writes only pages that have frames. For example, if a commit adds frames 11 and 12, `scan`
 * compares only those and notes their pages. After a checkpoint, `checkpointed` returns the pages of frames 1
 * to 12.
 *
 * The tracker takes no lock, so it can miss frames. It has three states:
 *
 * - Not `is_current`: no scan has succeeded, or the last has failed. Both files are compared in full.
 * - Current, but not `#is_complete`: frames may have been missed. Until the next valid cut, a changed
 *   database is compared in full.
 * - Current and complete: both comparisons are narrowed.
 *
 * Invariants:
 *
 * - A scan reads the wal-index, the size, the frames and then the header again. It succeeds only if the salts
 *   match, and the checksums over the bytes that go to the store end in the checksum of the wal-index.
 * - `checkpointed` returns pages only if every frame since the last valid cut was seen.
 *
 * A reset may truncate frames that the tracker has not seen. To rule that out, it compares the commits that
 * it has found with the increase of SQLite's commit counter. The counter restarts at 0 when SQLite rebuilds
 * the wal-index, so it is evidence only if neither cause of a rebuild lies between the two samples:
 *
 * - A first connection has opened the database. It truncates the wal-index, which changes that file's stamp.
 * - A writer was killed while it updated the header. Then the first sample has a torn header, or the tracker
 *   receives `noteClose` after it.
 */
import { closeSync, fstatSync, type BigIntStats } from 'node:fs';
import type { Work } from '../../common/work.js';
import { FrameChain } from '../../sqlite/frame-chain.js';
import { hasConnection } from '../../sqlite/locks.js';
import {
  FRAME,
  FRAME_HEADER_BYTES,
  frameOffset,
  isPageSize,
  WAL_HEADER_BYTES,
} from '../../sqlite/wal-frames.js';
import { WalIndex, type Sums } from '../../sqlite/wal-index.js';
import { awaitTick, coarseClock, isTrusted, type Abilities } from '../../fs/file-system.js';
import { openFile, readAt, stampOf } from '../../fs/paths.js';
import { countCommits } from './commit-count.js';
import { FrameHeaders } from './frame-headers.js';

/** Offsets in the WAL header. The first salt is incremented at each reset. */
const HEADER = { magic: 0, page_size: 8, salts: 16 } as const;
const LITTLE_ENDIAN_MAGIC = 0x377f0682;

const FRAMES_PER_STEP = 128;

/** A writer may be paused or killed during a reset, so a scan waits at most this many clock ticks for it. */
const MAX_RESET_TICKS = 25;

export type Range = readonly [start: number, end: number];

/** Some ranges of a file, and everything after `from`. */
export interface Extent {
  readonly ranges: readonly Range[];
  readonly from: number;
}

/** Compares a range of a file of `size` bytes, and passes on the bytes that the store will hold. */
export type Compare = (range: Range, size: number, onBytes: (bytes: Buffer, offset: number) => void) => Work;

/** The fields of the wal-index at one instant. */
interface Sample {
  readonly salts: bigint;
  /** The number of committed frames, the checksums of the last one, and SQLite's commit counter. */
  readonly frames: number;
  readonly sums: Sums;
  readonly changes: number;
  /** The number of frames that a checkpoint has begun to copy, and that it has copied. */
  readonly attempted: number;
  readonly copied: number;
  /**
   * The stamp of the wal-index file before and after these fields were read. The first is undefined if SQLite
   * could rebuild the wal-index without changing it.
   */
  readonly stamp_before: string | undefined;
  readonly stamp_after: string;
  /** How often a writer had closed the database. */
  readonly closes: number;
  /**
   * Whether the database had a connection between the two stamps, and whether paxosd holds one for the whole
   * epoch.
   */
  readonly has_connection: boolean;
}

/** The frames of a sample's generation that follow those which the sample counts. */
interface Tail {
  /** The number of the last frame, and those of the commit frames. */
  readonly last: number;
  readonly commit_frames: readonly number[];
  /** The salts of the frame after the last; undefined at the end of the file. */
  readonly next_salts?: bigint;
}

/**
 * The pages that checkpoints of some frames write, and the smallest size to which they truncate the database.
 */
class Pages {
  readonly numbers = new Set<number>();
  smallest = Infinity;

  /** `size` is 0 except in a commit frame. */
  add(page: number, size: number): void {
    this.numbers.add(page);
    if (size !== 0) this.smallest = Math.min(this.smallest, size);
  }
}

export class WalTracker {
  readonly #index_path: () => string;
  readonly #abilities: Abilities;
  readonly #header = Buffer.alloc(WAL_HEADER_BYTES);
  /** The wal-index before the last scan. The store will hold its committed frames, with valid checksums. */
  #verified: Sample | undefined;
  /** The last sample, and the last one before the last valid cut. */
  #latest: Sample | undefined;
  #baseline: Sample | undefined;
  #page_size = 0;
  /** The pages with frames since the last reset, and those before it, until the next valid cut. */
  #pages = new Pages();
  #earlier: Pages[] = [];
  /** Whether every frame since the last valid cut was seen. */
  #is_complete = false;
  /**
   * The calls of `noteClose`, and their number at the sample before the first reset since the last valid cut.
   */
  #closes = 0;
  #closes_before_reset: number | undefined;
  /**
   * Whether the last reading of the WAL was a successful scan. The reader clears this otherwise. An abandoned
   * scan does not count: the WAL stays marked, so another reading precedes the next cut.
   */
  is_current = false;

  constructor(index_path: () => string, abilities: Abilities) {
    this.#index_path = index_path;
    // Unlike a store through a mapping, a truncation sets ctime on every file system.
    this.#abilities = abilities.timestamps === 'exact' ? abilities : { ...abilities, timestamps: 'coarse' };
  }

  /** A writer has closed the database. */
  noteClose(): void {
    this.#closes++;
  }

  /** The number of resets since the last valid cut. After each, the database must be read. */
  get resets(): number {
    return this.#earlier.length;
  }

  /** Compares the frames that may have changed. Returns undefined if the WAL must be compared in full. */
  *scan(fd: number, compare: Compare): Work<BigIntStats | undefined> {
    const before = this.#verified;
    const first = yield* this.#sampleAfterReset(fd);
    const stats = first && (yield* this.#scanBetween(before, first, fd, compare));
    if (stats !== undefined) return stats;
    // After a reset during the scan, the frames that follow `before` are usually still in the file.
    const is_reset = this.#sample()?.salts !== first?.salts;
    const second = is_reset ? yield* this.#sampleAfterReset(fd) : undefined;
    if (second === undefined || second.salts === first?.salts) return undefined;
    return yield* this.#scanBetween(before, second, fd, compare);
  }

  /** A reset changes the wal-index first. This waits briefly for the WAL's header to follow. */
  *#sampleAfterReset(fd: number): Work<Sample | undefined> {
    for (let ticks = 0; ; ticks++) {
      const sample = this.#sample();
      if (sample?.salts === this.#verified?.salts || sample === undefined) return sample;
      const salts = readAt(fd, this.#header, 0).readBigUInt64LE(HEADER.salts);
      if (ticks === MAX_RESET_TICKS || salts === 0n || !follows(salts, sample.salts)) return sample;
      awaitTick();
      yield;
    }
  }

  /**
   * Compares the frames that were added since `before`, or all frames if `sample` is of another generation.
   */
  *#scanBetween(
    before: Sample | undefined,
    sample: Sample,
    fd: number,
    compare: Compare,
  ): Work<BigIntStats | undefined> {
    // The size must include every frame that the sample counts.
    const stats = fstatSync(fd, { bigint: true });
    const size = Number(stats.size);
    const page_size = this.#pageSizeIf(fd, sample);
    if (page_size === undefined || size < frameOffset(sample.frames + 1, page_size)) return undefined;
    const is_same = before?.salts === sample.salts && before.frames <= sample.frames;
    const is_next =
      before !== undefined && page_size === this.#page_size && follows(before.salts, sample.salts);
    const old_commits = is_next ? yield* this.#readRest(fd, size, before, sample) : undefined;
    this.#page_size = page_size;
    const pages = is_same ? this.#pages : new Pages();
    const commit_frames: number[] = [];
    // A full comparison may have replaced the verified frames in the store, as while the WAL was being
    // restored.
    const is_continued = is_same && this.is_current;
    const chain = new FrameChain({
      ...(is_continued ? { first: before.frames, sums: before.sums } : { first: 0, sums: [0, 0] }),
      page_size,
      salts: sample.salts,
      last: sample.frames,
      onFrame: (frame, page, database_size) => {
        pages.add(page, database_size);
        if (database_size !== 0) commit_frames.push(frame);
      },
    });
    // Publishing a commit in the wal-index causes no event, so no further scan may follow. The frames after
    // the last published commit are therefore replicated too.
    const { last } = yield* this.#readHeaders(fd, size, sample, pages);
    yield* compare([chain.start, frameOffset(last + 1, page_size)], size, (bytes, at) =>
      chain.add(bytes, at),
    );
    const is_gapless =
      old_commits !== undefined &&
      old_commits + (yield* countCommits(fd, page_size, commit_frames)) === commitsBetween(before, sample);
    // A reset rewrites the header before any frame, so an unchanged header shows that none has overwritten
    // these frames.
    if (this.#pageSizeIf(fd, sample) === undefined || !chain.endsIn(sample.sums)) {
      this.#verified = undefined;
      return undefined;
    }
    if (!is_same) {
      this.#closes_before_reset ??= before?.closes;
      this.#begin(pages, is_gapless);
    }
    this.#verified = sample;
    this.is_current = true;
    return stats;
  }

  /**
   * Notes the pages of the frames that followed `before` until the reset. Returns the number of their
   * commits, or undefined if a later generation may have overwritten or truncated some.
   */
  *#readRest(fd: number, size: number, before: Sample, after: Sample): Work<number | undefined> {
    const { last, commit_frames, next_salts } = yield* this.#readHeaders(fd, size, before, this.#pages);
    if (next_salts === after.salts) return undefined;
    if (last === before.frames) return 0;
    const commits = yield* countCommits(fd, this.#page_size, commit_frames);
    return this.#isRestIntact(fd, before, last) ? commits : undefined;
  }

  /**
   * Whether the frames after those of a sample, up to `last`, have survived a reset until now. Their own
   * salts do not show that, because a read during a write can return a new page number with the old salts.
   * But a generation writes its frames in order, so it replaces the sample's last frame before it touches
   * them.
   */
  #isRestIntact(fd: number, { salts, frames }: Sample, last: number): boolean {
    if (frames === 0 || fstatSync(fd).size < frameOffset(last + 1, this.#page_size)) return false;
    const preceding = new FrameHeaders(fd).at(frameOffset(frames, this.#page_size));
    return preceding.readBigUInt64LE(FRAME.salts) === salts;
  }

  /** Starts a generation. `is_gapless`: the last frames of the previous one were still there. */
  #begin(pages: Pages, is_gapless: boolean): void {
    if (this.#baseline !== undefined) this.#earlier.push(this.#pages);
    this.#pages = pages;
    if (!is_gapless) this.#is_complete = false;
  }

  /** Returns the page size if the WAL's header belongs to the generation of `sample`. */
  #pageSizeIf(fd: number, { salts }: Sample): number | undefined {
    const header = readAt(fd, this.#header, 0);
    const page_size = header.readUInt32BE(HEADER.page_size);
    const is_valid = header.readUInt32BE(HEADER.magic) === LITTLE_ENDIAN_MAGIC && isPageSize(page_size);
    return is_valid && header.readBigUInt64LE(HEADER.salts) === salts ? page_size : undefined;
  }

  /** Notes the pages of the frames that follow those of a sample and have its salts. */
  *#readHeaders(fd: number, size: number, { salts, frames }: Sample, pages: Pages): Work<Tail> {
    const headers = new FrameHeaders(fd);
    const commit_frames: number[] = [];
    for (let last = frames; ; last++) {
      const offset = frameOffset(last + 1, this.#page_size);
      if (offset + FRAME_HEADER_BYTES > size) return { last, commit_frames };
      const frame = headers.at(offset);
      const next_salts = frame.readBigUInt64LE(FRAME.salts);
      if (next_salts !== salts) return { last, commit_frames, next_salts };
      pages.add(frame.readUInt32BE(FRAME.page), frame.readUInt32BE(FRAME.size));
      if (frame.readUInt32BE(FRAME.size) !== 0) commit_frames.push(last + 1);
      if (last % FRAMES_PER_STEP === FRAMES_PER_STEP - 1) yield;
    }
  }

  /**
   * Returns the ranges of the database that checkpoints may have changed, or undefined if it must be compared
   * in full. A write without a checkpoint did not come from SQLite.
   */
  checkpointed(): Extent | undefined {
    const before = this.#baseline;
    const now = this.#sample();
    const has_checkpoint =
      before !== undefined &&
      now !== undefined &&
      (before.salts !== now.salts || before.copied < now.attempted || this.resets > 0);
    // The event of a close may be processed after the scan that found the reset, so it is checked here.
    const was_closed = (this.#closes_before_reset ?? this.#closes) !== this.#closes;
    this.#is_complete &&= this.is_current && has_checkpoint && !was_closed && hasStayedOpen(before, now);
    if (!this.#is_complete) return undefined;
    const generations = [...this.#earlier, this.#pages];
    return {
      ranges: rangesOf(generations, this.#page_size),
      from: Math.min(...generations.map(({ smallest }) => smallest)) * this.#page_size,
    };
  }

  /** A valid cut has the database as it is, so later checkpoints copy only frames that a scan sees. */
  committed(): void {
    this.#is_complete = this.is_current;
    // Until the WAL has had frames, the database is checked like any file, so its first commit is no reset.
    this.#baseline = this.#page_size === 0 ? undefined : this.#latest;
    this.#earlier = [];
    this.#closes_before_reset = undefined;
  }

  #sample(): Sample | undefined {
    let fd: number | undefined;
    try {
      fd = openFile(this.#index_path());
      if (fd === undefined) return undefined;
      const now_ns = coarseClock();
      const stats = fstatSync(fd, { bigint: true });
      const index = new WalIndex(fd);
      if (!index.refresh()) return undefined;
      const { salts, frames, sums, changes, attempted, copied } = index;
      const reveals_rebuild = !index.is_torn && isTrusted(this.#abilities, stats.ctimeNs, now_ns);
      this.#latest = {
        salts,
        frames,
        sums,
        changes,
        attempted,
        copied,
        has_connection: hasConnection(fd),
        stamp_before: reveals_rebuild ? stampOf(stats) : undefined,
        stamp_after: stampOf(fstatSync(fd, { bigint: true })),
        closes: this.#closes,
      };
      return this.#latest;
    } catch {
      // Without a sample, the caller compares both files in full, which is correct whatever the cause.
      return undefined;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }
}

/**
 * Joins adjacent pages, because each cut during the checkpoint of a large transaction lists all of its pages.
 */
function rangesOf(generations: readonly Pages[], page_size: number): Range[] {
  const pages: number[] = [];
  for (const { numbers } of generations) for (const page of numbers) pages.push(page);
  const ranges: [start: number, end: number][] = [];
  for (const page of new Uint32Array(pages).sort()) {
    const start = (page - 1) * page_size;
    const last = ranges.at(-1);
    if (last !== undefined && last[1] >= start) last[1] = start + page_size;
    else ranges.push([start, start + page_size]);
  }
  return ranges;
}

/**
 * Whether the database has had a connection at all times between two samples. After a crash any program may
 * write it, and the wal-index that the next connection rebuilds has the same salts, and looks as if a
 * checkpoint had begun.
 */
function hasStayedOpen(before: Sample, after: Sample): boolean {
  if (!before.has_connection || !after.has_connection) return false;
  // A gap would end with a truncation of the wal-index. Its start is invisible if the last connection was
  // read-only.
  return before.stamp_before === after.stamp_after;
}

/** The increase of SQLite's 32-bit commit counter between two samples. Undefined if it may have restarted. */
function commitsBetween(before: Sample | undefined, after: Sample): number | undefined {
  if (before?.stamp_before !== after.stamp_after) return undefined;
  return (after.changes - before.changes) >>> 0;
}

/** Whether exactly one reset lies between two pairs of salts. */
function follows(before: bigint, after: bigint): boolean {
  const counterOf = (salts: bigint): number => {
    const bytes = Buffer.alloc(8);
    bytes.writeBigUInt64LE(salts);
    return bytes.readUInt32BE();
  };
  return (counterOf(before) + 1) >>> 0 === counterOf(after);
}
