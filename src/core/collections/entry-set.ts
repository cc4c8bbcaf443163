import type { Entry } from '../types/ids.js';

const PAGE_ENTRIES = 4096;

/**
 * A set of log entries as a paged bitmap. Pages are allocated on demand, so a sparse set stays small however
 * long the log is, and a dense set takes one bit per entry.
 */
export class EntrySet {
  readonly #pages = new Map<number, Uint8Array>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(entry: Entry): boolean {
    const byte = this.#pages.get(pageOf(entry))?.[byteOf(entry)] ?? 0;
    return (byte & bitOf(entry)) !== 0;
  }

  add(entry: Entry): this {
    if (this.has(entry)) return this;
    const page = this.#pages.get(pageOf(entry)) ?? this.#newPage(pageOf(entry));
    page[byteOf(entry)] = (page[byteOf(entry)] ?? 0) | bitOf(entry);
    this.#size++;
    return this;
  }

  /** Drops the pages that contain only entries below `entry`. */
  forgetBelow(entry: Entry): void {
    for (const [no, page] of this.#pages) {
      if (no >= pageOf(entry)) continue;
      this.#pages.delete(no);
      for (const byte of page) this.#size -= bitsIn(byte);
    }
  }

  copy(): EntrySet {
    const copy = new EntrySet();
    for (const [no, page] of this.#pages) copy.#pages.set(no, page.slice());
    copy.#size = this.#size;
    return copy;
  }

  /** Iterates in log order. */
  *[Symbol.iterator](): IterableIterator<Entry> {
    const pages = [...this.#pages.keys()].sort((a, b) => a - b);
    for (const no of pages) {
      for (let i = 0; i < PAGE_ENTRIES; i++) {
        const entry = (no * PAGE_ENTRIES + i) as Entry;
        if (this.has(entry)) yield entry;
      }
    }
  }

  #newPage(no: number): Uint8Array {
    const page = new Uint8Array(PAGE_ENTRIES / 8);
    this.#pages.set(no, page);
    return page;
  }
}

function pageOf(entry: Entry): number {
  return Math.floor(entry / PAGE_ENTRIES);
}

/** Index of the entry's byte within its page. */
function byteOf(entry: Entry): number {
  return (entry % PAGE_ENTRIES) >> 3;
}

function bitOf(entry: Entry): number {
  return 1 << (entry % 8);
}

function bitsIn(byte: number): number {
  let bits = 0;
  for (let rest = byte; rest !== 0; rest &= rest - 1) bits++;
  return bits;
}
