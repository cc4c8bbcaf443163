import type { Entry } from '../core/types/ids.js';

/** A byte range of a segment that consists of complete lines. */
export interface SegmentRange {
  readonly segment: number;
  readonly start: number;
  readonly end: number;
}

/** Entries that are indexed together. */
const BLOCK_ENTRIES = 64;

/** The most that is read to find a record, unless the record itself is longer. */
export const MAX_RANGE_BYTES = 64 * 1024;

/** Blocks per page of `#newest`, and rows per page of `#rows`. */
const PAGE_BLOCKS = 1024;
const PAGE_ROWS = 1024;

/**
 * The fields of a row: a range, a 64-bit mask of the entries whose latest record is in it, and the next older
 * row.
 */
const SEGMENT = 0;
const START = 1;
const END = 2;
const LATEST = 3;
const OLDER = 5;
const FIELDS = 6;

/** The null row. */
const NONE = 0;

/**
 * Maps an entry to the location of its latest `accepted` or `learnt` record. The log is unbounded, so nothing
 * is stored per entry. The records of 64 consecutive entries usually share one range of the journal, which
 * takes 28 bytes to index; reading the range finds the record. A block has several rows if its records are
 * long or were written at different times.
 */
export class EntryIndex {
  /** The newest row of each block. An isolated entry costs one page. */
  readonly #newest = new Map<number, Uint32Array>();
  readonly #rows: Uint32Array[] = [];
  #count = NONE + 1;
  /** Head of the free list, which is linked through OLDER. */
  #free = NONE;

  /** Indexes the record of `bytes` bytes at `start`. Records must be added in journal order. */
  set(entry: Entry, segment: number, start: number, bytes: number): void {
    const block = Math.floor(entry / BLOCK_ENTRIES);
    const page = this.#newest.get(pageOf(block)) ?? this.#newPage(pageOf(block));
    const end = start + bytes;
    let row = page[block % PAGE_BLOCKS] ?? NONE;
    if (this.#get(row, SEGMENT) !== segment || end - this.#get(row, START) > MAX_RANGE_BYTES) {
      row = this.#newRow(row);
      page[block % PAGE_BLOCKS] = row;
      this.#put(row, SEGMENT, segment);
      this.#put(row, START, start);
    }
    this.#put(row, END, end);
    const field = fieldOf(entry);
    const latest = this.#get(row, field);
    if ((latest & bitOf(entry)) !== 0) return;
    this.#put(row, field, latest | bitOf(entry));
    this.#forgetOlder(row, entry);
  }

  /**
   * The range that contains the entry's latest record. That is the last record of the entry within the range.
   */
  find(entry: Entry): SegmentRange | undefined {
    const block = Math.floor(entry / BLOCK_ENTRIES);
    let row = this.#newest.get(pageOf(block))?.[block % PAGE_BLOCKS] ?? NONE;
    while (row !== NONE && !this.#has(row, entry)) row = this.#get(row, OLDER);
    if (row === NONE) return undefined;
    return { segment: this.#get(row, SEGMENT), start: this.#get(row, START), end: this.#get(row, END) };
  }

  /** Drops the blocks that contain only entries below `entry`. */
  forgetBelow(entry: Entry): void {
    const behind = Math.floor(entry / BLOCK_ENTRIES);
    for (const [no, page] of this.#newest) {
      const first = no * PAGE_BLOCKS;
      for (let i = 0; i < PAGE_BLOCKS && first + i < behind; i++) {
        for (let row = page[i] ?? NONE; row !== NONE;) row = this.#release(row);
        page[i] = NONE;
      }
      if (first + PAGE_BLOCKS <= behind) this.#newest.delete(no);
    }
  }

  /** Frees a row and returns the next older one. */
  #release(row: number): number {
    const older = this.#get(row, OLDER);
    for (let field = 0; field < FIELDS; field++) this.#put(row, field, 0);
    this.#put(row, OLDER, this.#free);
    this.#free = row;
    return older;
  }

  /** Clears the entry's bit in the older row that had it, and frees that row if it becomes empty. */
  #forgetOlder(newest: number, entry: Entry): void {
    let newer = newest;
    let row = this.#get(newer, OLDER);
    while (row !== NONE && !this.#has(row, entry)) {
      newer = row;
      row = this.#get(newer, OLDER);
    }
    if (row === NONE) return;
    this.#put(row, fieldOf(entry), this.#get(row, fieldOf(entry)) & ~bitOf(entry));
    if (this.#get(row, LATEST) !== 0 || this.#get(row, LATEST + 1) !== 0) return;
    this.#put(newer, OLDER, this.#get(row, OLDER));
    this.#put(row, OLDER, this.#free);
    this.#free = row;
  }

  #has(row: number, entry: Entry): boolean {
    return (this.#get(row, fieldOf(entry)) & bitOf(entry)) !== 0;
  }

  #get(row: number, field: number): number {
    return this.#rows[Math.floor(row / PAGE_ROWS)]?.[(row % PAGE_ROWS) * FIELDS + field] ?? 0;
  }

  #put(row: number, field: number, value: number): void {
    const page = this.#rows[Math.floor(row / PAGE_ROWS)];
    if (page !== undefined) page[(row % PAGE_ROWS) * FIELDS + field] = value;
  }

  /** Allocates an empty row that links to `older`. */
  #newRow(older: number): number {
    let row = this.#free;
    if (row !== NONE) this.#free = this.#get(row, OLDER);
    else {
      row = this.#count++;
      if (Math.floor(row / PAGE_ROWS) >= this.#rows.length) {
        this.#rows.push(new Uint32Array(PAGE_ROWS * FIELDS));
      }
    }
    this.#put(row, OLDER, older);
    return row;
  }

  #newPage(no: number): Uint32Array {
    const page = new Uint32Array(PAGE_BLOCKS);
    this.#newest.set(no, page);
    return page;
  }
}

function pageOf(block: number): number {
  return Math.floor(block / PAGE_BLOCKS);
}

/** Which half of the 64-bit mask contains the entry's bit. */
function fieldOf(entry: Entry): number {
  return LATEST + (Math.floor(entry / 32) & 1);
}

function bitOf(entry: Entry): number {
  return 1 << (entry % 32);
}
