import { encodeChangeset, chunkCount, type ChangedPage, type PageChanges } from './changeset.js';
import type { Frames, WalFile } from './wal-frames.js';
import { readPage } from './pages.js';

/** The commits since the previous changeset, or the entire database. */
export interface Changeset extends PageChanges {
  /** The encoded changeset, in chunks of at most `MAX_CHUNK_BYTES`. */
  readonly parts: Iterable<Buffer>;
  readonly chunk_count: number;
}

/** The files of a database. */
export interface Sources {
  readonly db: number;
  readonly wal: WalFile;
}

/** The location of a changeset in the database files. */
export interface FrameRange {
  readonly page_size: number;
  /** The database size in pages before (0 for an initial changeset) and after. */
  readonly old_size: number;
  readonly size: number;
  /**
   * The changeset covers the frames after `from` up to `to`. If `to` is 0, all pages are in the main file.
   */
  readonly frames: Frames;
  readonly from: number;
  readonly to: number;
  /** Whether the main file has the previous content of pages that have no earlier frame. */
  readonly is_before_in_file: boolean;
}

/** A changeset up to this size is encoded immediately, so that the files may change afterwards. */
const MAX_SMALL_PAGES = 256;

/** A changeset read from the program's database files. */
export class CapturedChangeset implements Changeset {
  readonly page_size: number;
  readonly size: number;
  readonly parts: Iterable<Buffer>;
  readonly chunk_count: number;
  readonly frames: Frames;
  /** The number of frames at the time of capture. */
  readonly frame_count: number;
  /** Whether the changeset is already encoded and no longer depends on the files. */
  readonly is_small: boolean;
  readonly #files: Sources;
  readonly #range: FrameRange;
  /** The existing pages that were modified. Pages added by growth are always included, written or not. */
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

  /** Forbids further reads, because the files may change from now on. */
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

  /** Reads a page from `frame`, or from the main file if there is no frame. */
  #readPage(number: number, frame: number | undefined, page: Buffer): void {
    if (this.#is_over) throw new Error('cannot read a changeset after it was confirmed');
    if (frame === undefined) readPage(this.#files.db, number, page);
    else this.#files.wal.readPage(frame, page);
  }
}
