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

/** A smaller database is copied in the moment in which a program is to begin with it. */
export const MIN_SPARE_BYTES = 32 * 2 ** 20;

/** So much is copied at a time, with a pause behind it for whoever wants the processor and the disk. */
const CHUNK_BYTES = 1 << 20;
const PAUSE_MS = 10;

/** After a failure; usually the disk is full. */
const RETRY_MS = 600_000;

/**
 * A second copy of a large database, which gets all changes as well. A program begins with it when this node takes over: that takes no time, while
 * to copy the database would take seconds for each GiB. It is made beside everything else, and has its name when it is whole. Who takes it moves it away.
 */
export class SpareCopy {
  readonly #database: string;
  readonly #from: number;
  readonly #path: string;
  #to: number | undefined;
  /** How much was copied; undefined: all. */
  #copied: number | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** Where the file system shares what is equal, any copy is made at once, and nobody needs a twin. */
  #is_needed = true;

  /**
   * `from`: the database, as it is open. `is_equal`: if there is a twin from before, it has all that the database has, but for the change that
   * comes next. Whoever was killed in between may have cut off one of them, and not the other.
   */
  constructor(database: string, from: number, is_equal = false) {
    this.#database = database;
    this.#from = from;
    this.#path = sparePath(database);
    const spare = is_equal ? statSync(this.#path, { throwIfNoEntry: false }) : undefined;
    if (spare?.size === fstatSync(from).size) this.#to = openSync(this.#path, 'r+');
    else this.#drop();
  }

  /** To be called before a change. The database may have become large, or somebody has taken the twin, and then the next one is made. */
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

  /** Nothing that fails here may disturb the copy itself. */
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

/** Where the twin of this database is as soon as it is whole. */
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

/** Moves the twin of a database to this path, if there is a whole one. */
export function takeSpare(database: string, path: string): boolean {
  try {
    renameSync(sparePath(database), path);
    return true;
  } catch {
    // There is none, or the path is in another file system.
    return false;
  }
}
