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

/** The number of such pages that fit into one chunk. */
const PAGES_IN_PART = 10;

/** Returns a changeset of `size` pages in which every `step`-th word differs, and a count of the pages read. */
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

describe('keep, the chunks of an outgoing changeset', () => {
  it('match the count computed in advance, however much of each page differs', () => {
    for (const size of [0, 1, PAGES_IN_PART, PAGES_IN_PART + 1, 2 * PAGES_IN_PART, 2 * PAGES_IN_PART + 1]) {
      for (const step of [1, 1_000]) {
        const { parts, chunk_count } = changeOf(size, step);
        expect([...parts], `${size} pages`).to.have.length(chunk_count);
      }
    }
  });

  it('stay within the size limit even if the encoded ranges exceed the page size', () => {
    for (const step of [1, 2, 3, 4]) {
      const parts = [...changeOf(1_400, step, 512).parts];
      expect(parts).to.have.length(2);
      for (const { length } of parts) expect(length).to.be.at.most(MAX_CHUNK_BYTES);
    }
  });

  it('are encoded on demand, and retained only while they may be in flight', () => {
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
