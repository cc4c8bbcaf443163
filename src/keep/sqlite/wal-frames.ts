import { closeSync, openSync, readSync } from 'node:fs';
import { KeepError } from '../common/errors.js';

/** Of the `-wal` file (fileformat2.html, "WAL File Format"). Numbers in it are big-endian. */
export const WAL_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
export const FRAME = { page: 0, size: 4, salts: 8, sums: 16 } as const;

/** Where a frame begins; SQLite counts frames from 1. */
export function frameOffset(frame: number, page_size: number): number {
  return WAL_HEADER_BYTES + (frame - 1) * (FRAME_HEADER_BYTES + page_size);
}

/** What a frame says of itself. */
export interface FrameHeader {
  readonly page: number;
  /** Pages that the database has afterwards, if this frame ends a transaction; otherwise 0. */
  readonly size: number;
  readonly sums: readonly [number, number];
}

/**
 * What was read of the `-wal` since it last began anew. When all frames are in the database file and nobody reads them, the next writer begins
 * at the first frame again, under new salts (fileformat2.html, "WAL Reset").
 */
export class Frames {
  readonly salts: bigint;
  /** So many frames are in changes that were taken. Those behind them were read ahead. */
  count = 0;
  /** For each frame its page, and the frame that had this page before; 0: none. */
  readonly #pages: number[] = [];
  readonly #earlier: number[] = [];
  /** The last frame of each page. */
  readonly #latest = new Map<number, number>();
  #commits = 0;
  #last: FrameHeader | undefined;

  constructor(salts: bigint) {
    this.salts = salts;
  }

  /** How many frames were read, and the last of them. */
  get read(): number {
    return this.#pages.length;
  }

  get last(): FrameHeader | undefined {
    return this.#last;
  }

  /**
   * Frames that end a transaction. SQLite has counted as many or fewer: if it is told that disks spoil what lies beside a write, it repeats such a
   * frame until a sector is full.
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

  /** The last one of the first `count` frames that has this page. */
  latestOf(page: number, count: number): number | undefined {
    let frame = this.#latest.get(page) ?? 0;
    while (frame > count) frame = this.#earlier[frame - 1] ?? 0;
    return frame === 0 ? undefined : frame;
  }

  /** The pages of the frames behind `from` and up to `to`, each once and in their order; none behind the page `last`. */
  pagesBetween(from: number, to: number, last = Infinity): Uint32Array {
    const pages: number[] = [];
    for (let i = from; i < to; i++) {
      const page = this.#pages[i] ?? 0;
      if (page <= last && (this.#earlier[i] ?? 0) <= from) pages.push(page);
    }
    return new Uint32Array(pages).sort();
  }
}

/** The `-wal` file of a database, opened when there is one. Nobody deletes it as long as we have a lock on the database. */
export class WalFile {
  readonly #path: string;
  #fd: number | undefined;
  readonly #header = Buffer.alloc(FRAME_HEADER_BYTES);

  constructor(path: string) {
    this.#path = path;
  }

  close(): void {
    if (this.#fd !== undefined) closeSync(this.#fd);
  }

  /** Undefined if the frame isn't of this life of the file. */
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
      `${this.#path} is shorter than the program's SQLite says. Has somebody cut it off? The program has to begin again ` +
        'from what the log has.',
    );
  }
}
