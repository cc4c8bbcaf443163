import {
  closeSync,
  constants,
  copyFileSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { writeAt } from '../sqlite/pages.js';
import type { Work } from '../common/work.js';

/** A smaller database has no spare copy and is copied at promotion. */
export const MIN_SPARE_BYTES = 32 * 2 ** 20;

/** The size of one copy step. A pause follows each step, to leave CPU and disk time for other work. */
const CHUNK_BYTES = 1 << 20;
const PAUSE_MS = 10;

/** The delay after a failure, which is usually a full disk. */
const RETRY_MS = 600_000;

/**
 * A second copy of a large replica database that receives every changeset. At promotion it is renamed into
 * place, whereas copying would take seconds per GiB. It is built in the background and gets its final name
 * when complete.
 */
export class SpareCopy {
  readonly #database: string;
  readonly #from: number;
  readonly #path: string;
  #to: number | undefined;
  /** The number of bytes copied; undefined when complete. */
  #copied: number | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** False on a file system with reflinks, where any copy is instant. */
  #is_needed = true;

  /**
   * `from` is the descriptor of the database. `is_equal` means that an existing spare matches the database
   * except for the next changeset. A crash during that changeset may have truncated only one of the two
   * files.
   */
  constructor(database: string, from: number, is_equal = false) {
    this.#database = database;
    this.#from = from;
    this.#path = sparePath(database);
    const spare = is_equal ? statSync(this.#path, { throwIfNoEntry: false }) : undefined;
    if (spare?.size === fstatSync(from).size) this.#to = openSync(this.#path, 'r+');
    else this.#drop();
  }

  /**
   * Call before each changeset. Starts a new spare if the database has become large or the spare was taken.
   */
  poll(): void {
    if (this.#to !== undefined && this.#copied === undefined && !isAt(this.#path, this.#to)) this.#drop();
    const is_due = this.#to === undefined && this.#timer === undefined && this.#is_needed;
    if (is_due && fstatSync(this.#from).size >= MIN_SPARE_BYTES) this.#after(PAUSE_MS);
  }

  write(offset: number, bytes: Buffer): void {
    const to = this.#to;
    if (to !== undefined) this.#attempt(() => writeAt(to, offset, bytes));
  }

  truncate(bytes: number): void {
    const to = this.#to;
    if (to !== undefined) this.#attempt(() => ftruncateSync(to, bytes));
  }

  /** Drops a complete spare that differs from the database, which was just verified. */
  *verify(): Work {
    const [a, b] = [Buffer.alloc(CHUNK_BYTES), Buffer.alloc(CHUNK_BYTES)];
    for (let offset = 0, length = 1; length > 0; offset += length) {
      // A spare that was taken is the program's database now.
      if (this.#to === undefined || this.#copied !== undefined || !isAt(this.#path, this.#to)) return;
      length = readSync(this.#from, a, 0, a.length, offset);
      if (readSync(this.#to, b, 0, b.length, offset) !== length || a.compare(b, 0, length, 0, length) !== 0)
        this.#drop();
      yield;
    }
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#drop();
  }

  #after(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.#attempt(() => this.#copy());
    }, ms).unref();
  }

  /** A failure of the spare must not affect the replica. */
  #attempt(work: () => void): void {
    try {
      work();
    } catch {
      this.#drop();
      this.#after(RETRY_MS);
    }
  }

  #drop(): void {
    if (this.#to !== undefined) closeSync(this.#to);
    this.#to = undefined;
    for (const path of [this.#path, this.#unfinished]) rmSync(path, { force: true });
  }

  get #unfinished(): string {
    return `${this.#path}.part`;
  }

  #copy(): void {
    if (this.#to === undefined) {
      this.#is_needed = !canShare(this.#database, this.#unfinished);
      if (!this.#is_needed) return;
      this.#to = openSync(this.#unfinished, 'w', 0o600);
      this.#copied = 0;
    }
    const start = this.#copied ?? 0;
    const chunk = Buffer.alloc(CHUNK_BYTES);
    const length = readSync(this.#from, chunk, 0, chunk.length, start);
    writeAt(this.#to, start, chunk.subarray(0, length));
    this.#copied = start + length;
    if (length > 0) return this.#after(PAUSE_MS);
    renameSync(this.#unfinished, this.#path);
    this.#copied = undefined;
  }
}

/** Returns the path of the completed spare copy of `database`. */
export function sparePath(database: string): string {
  return `${database}.twin`;
}

function canShare(path: string, copy: string): boolean {
  try {
    copyFileSync(path, copy, constants.COPYFILE_FICLONE_FORCE);
    return true;
  } catch {
    return false;
  } finally {
    rmSync(copy, { force: true });
  }
}

function isAt(path: string, file: number): boolean {
  return statSync(path, { throwIfNoEntry: false })?.ino === fstatSync(file).ino;
}

/** Moves the completed spare copy of `database` to `path`. Returns whether that succeeded. */
export function takeSpare(database: string, path: string): boolean {
  try {
    renameSync(sparePath(database), path);
    return true;
  } catch {
    // There is no spare, or `path` is on another file system.
    return false;
  }
}
