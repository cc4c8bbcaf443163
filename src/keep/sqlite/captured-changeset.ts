import { encodeChangeset, chunkCount, type ChangedPage, type PageChanges } from './changeset.js';
import type { Frames, WalFile } from './wal-frames.js';
import { readPage } from './pages.js';

/** What was committed since the last change, or the whole database. */
export interface Changeset extends PageChanges {
  /** The change as bytes for the log, in parts of at most `MAX_PART_BYTES`. */
  readonly parts: Iterable<Buffer>;
  readonly chunk_count: number;
}

/** The files of a database. */
export interface Sources {
  readonly db: number;
  readonly wal: WalFile;
}

/** Where in the files a change lies. */
export interface FrameRange {
  readonly page_size: number;
  /** Pages that the database had before, 0 if the change is the whole database; and those that it has afterwards. */
  readonly old_size: number;
  readonly size: number;
  /** The change has the frames behind `from`, up to `to`. With `to` 0 all is in the database file. */
  readonly frames: Frames;
  readonly from: number;
  readonly to: number;
  /** Whether the database file has what stood in a page before, if no frame has. */
  readonly is_before_in_file: boolean;
}

/** A smaller change is turned into bytes at once, so that the files may change after that. */
const MAX_SMALL_PAGES = 256;

/** A change that was taken from the files of a program. */
export class CapturedChangeset implements Changeset {
  readonly page_size: number;
  readonly size: number;
  readonly parts: Iterable<Buffer>;
  readonly chunk_count: number;
  readonly frames: Frames;
  /** How many frames there were when it was taken. */
  readonly frame_count: number;
  /** Whether it needs the files no more. */
  readonly is_small: boolean;
  readonly #files: Sources;
  readonly #range: FrameRange;
  /** The pages that were there before, and were written. Those by which the database has grown belong to the change, written or not. */
  readonly #written: Uint32Array;
  #is_over = false;

  constructor(files: Sources, range: FrameRange) {
    const { page_size, old_size, size, frames, from, to } = range;
    this.#files = files;
    this.#range = range;
    this.#written = frames.pagesBetween(from, to, Math.min(old_size, size));
    this.page_size = page_size;
    this.size = size;
    this.frames = frames;
    this.frame_count = frames.count;
    const count = this.#written.length + Math.max(0, size - old_size);
    this.chunk_count = chunkCount(count, page_size);
    this.is_small = old_size > 0 && count <= MAX_SMALL_PAGES;
    this.parts = this.is_small
      ? [...encodeChangeset(this)]
      : { [Symbol.iterator]: () => encodeChangeset(this) };
  }

  /** From now on the program's files may have something else. */
  end(): void {
    this.#is_over = true;
  }

  get pages(): Iterable<ChangedPage> {
    return this.#read();
  }

  *#read(): Generator<ChangedPage> {
    const { page_size, old_size, size, frames, from, to, is_before_in_file } = this.#range;
    const [before, after] = [Buffer.allocUnsafe(page_size), Buffer.allocUnsafe(page_size)];
    for (const number of this.#written) {
      this.#readPage(number, frames.latestOf(number, to), after);
      const frame = frames.latestOf(number, from);
      const is_known = frame !== undefined || is_before_in_file;
      if (is_known) this.#readPage(number, frame, before);
      yield { number, before: is_known ? before : undefined, after };
    }
    for (let number = old_size + 1; number <= size; number++) {
      this.#readPage(number, frames.latestOf(number, to), after);
      yield { number, before: undefined, after };
    }
  }

  /** From this frame, or without one from the database file. */
  #readPage(number: number, frame: number | undefined, page: Buffer): void {
    if (this.#is_over) throw new Error('A change has to be read before it is confirmed.');
    if (frame === undefined) readPage(this.#files.db, number, page);
    else this.#files.wal.readPage(frame, page);
  }
}
