/**
 * The union of several lists of pages. A `VACUUM` can change the page size between two journals, so the unit
 * is the block in which files are compared. Every block that overlaps a listed page is included.
 */
import { BLOCK_BYTES } from '../../../common/block-checksum.js';
import type { PageList } from '../../sqlite/journal-pages.js';
import type { Extent } from './wal-tracker.js';

export class ChangedRanges {
  readonly #blocks = new Set<number>();
  #from: number;

  /** Everything from the offset `from` on is included. */
  constructor(from: number) {
    this.#from = from;
  }

  get blocks(): number {
    return this.#blocks.size;
  }

  add({ page_size, pages, tail_after }: PageList): void {
    this.#from = Math.min(this.#from, tail_after * page_size);
    for (const page of pages) {
      const first = Math.max(0, Math.floor(((page - 1) * page_size) / BLOCK_BYTES));
      const end = Math.min(page * page_size, this.#from);
      for (let block = first; block * BLOCK_BYTES < end; block++) this.#blocks.add(block);
    }
  }

  /** Adjacent blocks are joined, so that they cost one read. */
  get extent(): Extent {
    const ranges: [start: number, end: number][] = [];
    for (const block of [...this.#blocks].sort((a, b) => a - b)) {
      const last = ranges.at(-1);
      const start = block * BLOCK_BYTES;
      if (last?.[1] === start) last[1] += BLOCK_BYTES;
      else ranges.push([start, start + BLOCK_BYTES]);
    }
    return { ranges, from: this.#from };
  }
}
