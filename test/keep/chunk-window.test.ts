import { expect } from 'chai';
import {
  encodeChangeset,
  MAX_CHUNK_BYTES,
  chunkCount,
  type ChangedPage,
} from '../../src/keep/sqlite/changeset.js';
import { ChunkWindow } from '../../src/keep/primary/chunk-window.js';
import { MAX_CHUNKS_IN_FLIGHT } from '../../src/keep/common/log-entries.js';
import { randomBytes } from 'node:crypto';

const PAGE_BYTES = 65_536;

/** Pages of this size that fit into one part. */
const PAGES_IN_PART = 10;

/** A change of so many pages, of which every `step`-th word differs; and how many pages were read of it. */
function changeOf(
  size: number,
  step: number,
  page_size = PAGE_BYTES,
): { parts: Iterable<Buffer>; chunk_count: number; read: () => number } {
  let read = 0;
  function* pages(): Generator<ChangedPage> {
    for (let number = 1; number <= size; number++) {
      const before = randomBytes(page_size);
      const after = Buffer.from(before);
      for (let at = 0; at < page_size; at += 4 * step) after[at] = ~(before[at] ?? 0);
      read++;
      yield { number, before, after };
    }
  }
  const parts = encodeChangeset({ page_size, size, pages: pages() });
  return { parts, chunk_count: chunkCount(size, page_size), read: () => read };
}

describe('keep, changes on their way to the log', () => {
  it('say how many parts they have before these are made, however much differs in their pages', () => {
    for (const size of [0, 1, PAGES_IN_PART, PAGES_IN_PART + 1, 2 * PAGES_IN_PART, 2 * PAGES_IN_PART + 1]) {
      for (const step of [1, 1_000]) {
        const { parts, chunk_count } = changeOf(size, step);
        expect([...parts], `${size} pages`).to.have.length(chunk_count);
      }
    }
  });

  it('have no part that is too large, though the stretches of a page may be longer than the page', () => {
    for (const step of [1, 2, 3, 4]) {
      const parts = [...changeOf(1_400, step, 512).parts];
      expect(parts).to.have.length(2);
      for (const { length } of parts) expect(length).to.be.at.most(MAX_CHUNK_BYTES);
    }
  });

  it('make each part when its turn has come, and give those again that may be on their way', () => {
    const change = changeOf((MAX_CHUNKS_IN_FLIGHT + 2) * PAGES_IN_PART, 1_000);
    const outgoing = new ChunkWindow(change);
    expect(change.read()).to.equal(0);
    expect(() => outgoing.part(1)).to.throw(RangeError);
    const made = Array.from({ length: outgoing.length }, (_, i) => {
      const part = outgoing.part(i);
      expect(change.read()).to.be.at.most((i + 1) * PAGES_IN_PART + 1);
      return part;
    });
    for (const [i, part] of made.entries()) if (i >= 2) expect(outgoing.part(i)).to.equal(part);
    for (const gone of [1, made.length]) expect(() => outgoing.part(gone)).to.throw(RangeError);
  });
});
