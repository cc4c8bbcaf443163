import { closeSync, openSync, readSync } from 'node:fs';
import { KeepError } from '../common/errors.js';

/** The layout of the WAL (fileformat2.html, "WAL File Format"). Numbers are big-endian. */
export const WAL_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
export const FRAME = { page: 0, size: 4, salts: 8, sums: 16 } as const;

/** Returns the file offset of a frame. SQLite numbers frames from 1. */
export function frameOffset(frame: number, page_size: number): number {
  return WAL_HEADER_BYTES + (frame - 1) * (FRAME_HEADER_BYTES + page_size);
}

/** The parsed header of a WAL frame. */
export interface FrameHeader {
  readonly page: number;
  /** The resulting database size in pages for a commit frame; otherwise 0. */
  readonly size: number;
  readonly sums: readonly [number, number];
}

/**
 * The frames read from one generation of the WAL. Once all frames are checkpointed and have no readers, the
 * next writer restarts at frame 1 with new salts (fileformat2.html, "WAL Reset").
 */
export class Frames {
  readonly salts: bigint;
  /** The number of frames in captured changesets. Later frames were read ahead. */
  count = 0;
  /** For each frame, its page and the previous frame of that page (0 if none). */
  readonly #pages: number[] = [];
  readonly #earlier: number[] = [];
  /** The last frame of each page. */
  readonly #latest = new Map<number, number>();
  #commits = 0;
  #last: FrameHeader | undefined;

  constructor(salts: bigint) {
    this.salts = salts;
  }

  /** The number of frames read. */
  get read(): number {
    return this.#pages.length;
  }

  get last(): FrameHeader | undefined {
    return this.#last;
  }

  /**
   * The number of commit frames. SQLite's commit count can be lower: without powersafe overwrite, it repeats
   * a commit frame to fill the sector.
   */
  get commits(): number {
    return this.#commits;
  }

  add(header: FrameHeader): void {
    const { page, size } = header;
    this.#earlier.push(this.#latest.get(page) ?? 0);
    this.#latest.set(page, this.#pages.push(page));
    if (size !== 0) this.#commits++;
    this.#last = header;
  }

  /** Returns the latest frame of `page` among the first `count` frames. */
  latestOf(page: number, count: number): number | undefined {
    let frame = this.#latest.get(page) ?? 0;
    while (frame > count) frame = this.#earlier[frame - 1] ?? 0;
    return frame === 0 ? undefined : frame;
  }

  /**
   * Returns the distinct pages of the frames after `from` up to `to`, sorted, omitting pages above `last`.
   */
  pagesBetween(from: number, to: number, last = Infinity): Uint32Array {
    const pages: number[] = [];
    for (let i = from; i < to; i++) {
      const page = this.#pages[i] ?? 0;
      if (page <= last && (this.#earlier[i] ?? 0) <= from) pages.push(page);
    }
    return new Uint32Array(pages).sort();
  }
}

/** The `-wal` file, opened on first use. The shared lock on the database prevents its deletion. */
export class WalFile {
  readonly #path: string;
  #fd: number | undefined;
  readonly #header = Buffer.alloc(FRAME_HEADER_BYTES);

  constructor(path: string) {
    this.#path = path;
  }

  close(): void {
    if (this.#fd !== undefined) closeSync(this.#fd);
    this.#fd = undefined;
  }

  /** Returns undefined if the frame belongs to another generation of the WAL. */
  readHeader(frame: number, page_size: number, salts: bigint): FrameHeader | undefined {
    const header = this.#header;
    this.#read(header, frameOffset(frame, page_size));
    if (header.readBigUInt64LE(FRAME.salts) !== salts) return undefined;
    return {
      page: header.readUInt32BE(FRAME.page),
      size: header.readUInt32BE(FRAME.size),
      sums: [header.readUInt32BE(FRAME.sums), header.readUInt32BE(FRAME.sums + 4)],
    };
  }

  readPage(frame: number, page: Buffer): void {
    this.#read(page, frameOffset(frame, page.length) + FRAME_HEADER_BYTES);
  }

  #read(into: Buffer, offset: number): void {
    this.#fd ??= openSync(this.#path, 'r');
    if (readSync(this.#fd, into, 0, into.length, offset) === into.length) return;
    throw new KeepError(
      'damaged',
      `cannot read ${this.#path}: it is shorter than the wal-index records and may have been truncated. ` +
        'The program must restart from the replicated state.',
    );
  }
}
