/**
 * Reads and writes the database pages of a changeset (changeset.ts). Pages are numbered from 1. Writes retain
 * their order, but are complete only after `PageWriter.flush`.
 */
import { readFullySync } from '../../common/file-io.js';

/** Batched page writes take a quarter of the time of single ones. Larger batches gain nothing. */
const MAX_RUN_BYTES = 256 * 1024;

/** Reads a page of a database file. Bytes beyond the end of the file read as zero. */
export function readPage(fd: number, number: number, page: Buffer): void {
  const length = readFullySync(fd, page, (number - 1) * page.length);
  if (length < page.length) page.fill(0, length);
}

/** Writes pages of a database file, batching adjacent ones. */
export class PageWriter {
  readonly #write: (offset: number, bytes: Buffer) => void;
  readonly #run = Buffer.allocUnsafe(MAX_RUN_BYTES);
  #offset = 0;
  #length = 0;

  constructor(write: (offset: number, bytes: Buffer) => void) {
    this.#write = write;
  }

  /** The page may be buffered until `flush`. */
  add(number: number, page: Buffer): void {
    const offset = (number - 1) * page.length;
    if (offset !== this.#offset + this.#length || this.#length + page.length > MAX_RUN_BYTES) {
      this.flush();
      this.#offset = offset;
    }
    this.#length += page.copy(this.#run, this.#length);
  }

  flush(): void {
    const run = this.#run.subarray(0, this.#length);
    const offset = this.#offset;
    this.#offset += run.length;
    this.#length = 0;
    if (run.length > 0) this.#write(offset, run);
  }
}
