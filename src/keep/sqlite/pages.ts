import { readSync, writeSync } from 'node:fs';

/** Pages that are written at once take the system a quarter of the time that they take one by one. More gain nothing. */
const MAX_RUN_BYTES = 256 * 1024;

/** Reads a page of a database file. What lies behind the end of the file is zero. */
export function readPage(fd: number, number: number, page: Buffer): void {
  const length = readSync(fd, page, 0, page.length, (number - 1) * page.length);
  if (length < page.length) page.fill(0, length);
}

/** A disk that gets full may take a part first, and refuse the rest. */
export function writeAt(fd: number, offset: number, bytes: Buffer): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(fd, bytes, done, bytes.length - done, offset + done);
}

/** Writes pages of a database file, neighbours together. */
export class PageWriter {
  readonly #write: (offset: number, bytes: Buffer) => void;
  readonly #run = Buffer.allocUnsafe(MAX_RUN_BYTES);
  #offset = 0;
  #length = 0;

  constructor(write: (offset: number, bytes: Buffer) => void) {
    this.#write = write;
  }

  /** The page may wait here until `flush`. */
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
