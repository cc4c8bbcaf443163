import type { Entry } from '../core/types/ids.js';

/** A stretch of a segment's file: whole lines, from the first byte of one to behind the last of another. */
export interface SegmentRange {
  readonly segment: number;
  readonly start: number;
  readonly end: number;
}

/** Entries whose records are kept track of together. */
const BLOCK_ENTRIES = 64;

/** The most that is read to find a record that isn't longer itself. */
export const MAX_RANGE_BYTES = 64 * 1024;

/** Blocks whose newest rows stand on a page, and rows that do. */
const PAGE_BLOCKS = 1024;
const PAGE_ROWS = 1024;

/** What a row consists of: a stretch, 64 bits for the entries whose latest record is in it, and an older row. */
const SEGMENT = 0;
const START = 1;
const END = 2;
const LATEST = 3;
const OLDER = 5;
const FIELDS = 6;

/** Stands for no row. */
const NONE = 0;

/**
 * Entry → where its latest record stands: its latest acceptance, or the one that it was learnt by. A log has any number
 * of entries, so nothing is kept for a single one: the records of 64 neighbours mostly stand together in one stretch of
 * the journal, for which 28 bytes are enough; reading the stretch finds the wanted record. Where records are long, or
 * neighbours were written at different times, a block has several such rows.
 */
export class EntryIndex {
  /** Of each block the newest row. A far-away entry costs a page. */
  readonly #newest = new Map<number, Uint32Array>();
  readonly #rows: Uint32Array[] = [];
  #count = NONE + 1;
  /** The first of the rows that are to be used again; the others follow as older ones. */
  #free = NONE;

  /** The record of `bytes` bytes at `start` holds the entry; it stands behind all that were put here before. */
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

  /** The stretch that holds the latest record of an entry; of all records of that entry in it, it is the last one. */
  find(entry: Entry): SegmentRange | undefined {
    const block = Math.floor(entry / BLOCK_ENTRIES);
    let row = this.#newest.get(pageOf(block))?.[block % PAGE_BLOCKS] ?? NONE;
    while (row !== NONE && !this.#has(row, entry)) row = this.#get(row, OLDER);
    if (row === NONE) return undefined;
    return { segment: this.#get(row, SEGMENT), start: this.#get(row, START), end: this.#get(row, END) };
  }

  /** Forgets the entries below this, as far as whole blocks go. */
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

  /** Lets a row be used again, and returns the one behind it. */
  #release(row: number): number {
    const older = this.#get(row, OLDER);
    for (let field = 0; field < FIELDS; field++) this.#put(row, field, 0);
    this.#put(row, OLDER, this.#free);
    this.#free = row;
    return older;
  }

  /** An entry has one latest record; rows without any are used again. */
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

  /** An empty one, in front of an older one. */
  #newRow(older: number): number {
    let row = this.#free;
    if (row !== NONE) this.#free = this.#get(row, OLDER);
    else {
      row = this.#count++;
      if (Math.floor(row / PAGE_ROWS) >= this.#rows.length)
        this.#rows.push(new Uint32Array(PAGE_ROWS * FIELDS));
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

/** Which of a row's two fields of 32 bits is the entry's. */
function fieldOf(entry: Entry): number {
  return LATEST + (Math.floor(entry / 32) & 1);
}

function bitOf(entry: Entry): number {
  return 1 << (entry % 32);
}
