/**
 * Reads the headers of consecutive frames of a WAL. There are usually a few, and each takes one small read.
 * But every cut during a large transaction walks all its frames, so a long walk reads many frames with one
 * system call.
 *
 * A header can thus be older than the call that returns it, but never older than this object. Use one for
 * each walk.
 */
import { readAt } from '../../fs/paths.js';
import { FRAME_HEADER_BYTES } from '../../sqlite/wal-frames.js';
import { PIECE_BYTES } from '../../store/contents.js';

/** A walk is long after this many frames. */
const SINGLE_READS = 64;

export class FrameHeaders {
  readonly #fd: number;
  #reads = 0;
  /** The result of the last read, and its offset in the file. */
  #bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
  #start = -Infinity;

  constructor(fd: number) {
    this.#fd = fd;
  }

  /**
   * Offsets must increase. The result is valid until the next call, and has zeros beyond the end of the file.
   */
  at(offset: number): Buffer {
    if (offset + FRAME_HEADER_BYTES > this.#start + this.#bytes.length) {
      if (this.#reads === SINGLE_READS) this.#bytes = Buffer.allocUnsafe(PIECE_BYTES);
      readAt(this.#fd, this.#bytes, offset);
      this.#reads++;
      this.#start = offset;
    }
    const start = offset - this.#start;
    return this.#bytes.subarray(start, start + FRAME_HEADER_BYTES);
  }
}
