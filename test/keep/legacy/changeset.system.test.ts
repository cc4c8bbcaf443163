import { expect } from 'chai';
import * as fc from 'fast-check';
import { closeSync, ftruncateSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { deflateRawSync } from 'node:zlib';
import { writeFullySync } from '../../../src/common/file-io.js';
import { ChangesetError } from '../../../src/keep/common/errors.js';
import { ChangesetCheck, writeChangeset } from '../../../src/keep/legacy/changeset.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { encodeChangeset, type ChangedPage } from './encoder.js';

/** The largest chunk that release 0.4.0 writes. */
const MAX_CHUNK_BYTES = 675_000;

/** Applies a changeset to a database file, as a replica does. */
function applyChange(fd: number, parts: Iterable<Buffer>): void {
  const check = new ChangesetCheck(fd);
  for (const part of parts) check.take(part);
  writeChangeset(fd, check.end(parts), {
    write: (offset, bytes) => writeFullySync(fd, bytes, offset),
    truncate: (bytes) => ftruncateSync(fd, bytes),
  });
}

const PAGE_BYTES = 512;

/** A database as a list of pages. */
type Pages = readonly Buffer[];

function pageOf(seed: number, bytes = PAGE_BYTES): Buffer {
  return Buffer.from(Uint8Array.from({ length: bytes }, (_, i) => (seed * 31 + i * (seed % 7)) % 251));
}

/** Yields the pages that differ, as the capture does. */
function* changed(before: Pages, after: Pages): Generator<ChangedPage> {
  for (const [i, page] of after.entries()) {
    if (before[i]?.equals(page) !== true) yield { number: i + 1, before: before[i], after: page };
  }
}

function partsOf(before: Pages, after: Pages): Buffer[] {
  const page_size = after[0]?.length ?? PAGE_BYTES;
  return [...encodeChangeset({ page_size, size: after.length, pages: changed(before, after) })];
}

describe('keep, a changeset', () => {
  const directory = useTempDirectory('suite');
  let path = '';
  before(() => {
    path = join(directory(), 'copy.db');
  });

  /** Applies the chunks to a replica with these pages and returns its contents. */
  function apply(copy: Pages, parts: Iterable<Buffer>): Buffer {
    writeFileSync(path, Buffer.concat([...copy]));
    const fd = openSync(path, 'r+');
    try {
      applyChange(fd, parts);
    } finally {
      closeSync(fd);
    }
    return readFileSync(path);
  }

  function expectRefused(copy: Pages, parts: Iterable<Buffer>, reason: string | RegExp): void {
    expect(() => apply(copy, parts)).to.throw(ChangesetError, reason);
    expect(readFileSync(path).equals(Buffer.concat([...copy])), 'the replica is unchanged').to.equal(true);
  }

  it('transforms any database state into any other', async () => {
    const page = fc.oneof(
      fc.uint8Array({ minLength: PAGE_BYTES, maxLength: PAGE_BYTES }).map((bytes) => Buffer.from(bytes)),
      fc.nat(5).map((seed) => pageOf(seed)),
      fc.tuple(fc.nat(5), fc.nat(PAGE_BYTES - 1)).map(([seed, at]) => {
        const one = pageOf(seed);
        one[at] = 255;
        return one;
      }),
    );
    const pages = fc.array(page, { minLength: 1, maxLength: 6 });
    await fc.assert(
      fc.property(pages, pages, (before, after) => {
        const made = apply(before, partsOf(before, after));
        expect(made.equals(Buffer.concat(after))).to.equal(true);
      }),
    );
  });

  it('is small for a small change, and idempotent', () => {
    const before = [pageOf(1, 4096), pageOf(2, 4096)];
    const page = Buffer.from(before[1] ?? '');
    page.write('another word', 1001);
    const after = [pageOf(1, 4096), page];
    const parts = partsOf(before, after);
    expect(parts).to.have.length(1);
    expect(parts[0]?.length).to.be.below(60);
    expect(apply(after, parts).equals(Buffer.concat(after))).to.equal(true);
  });

  it('is split into bounded chunks, and is rejected unless all are present and in order', () => {
    // Incompressible data gives the largest chunks.
    let drawn = 1;
    const noise = (): Buffer =>
      Buffer.from(Uint8Array.from({ length: 65_536 }, () => (drawn = (drawn * 48_271) % 2_147_483_647)));
    const after = Array.from({ length: 22 }, noise);
    const parts = partsOf([], after);
    expect(parts.length).to.equal(3);
    for (const part of parts) expect(part.length).to.be.at.most(MAX_CHUNK_BYTES);
    expect(apply([], parts).equals(Buffer.concat(after))).to.equal(true);
    const [first, second, third] = parts as [Buffer, Buffer, Buffer];
    expectRefused([], [first, second], 'its last chunk is missing');
    expectRefused([], [first, third], 'chunk 2 is missing');
    expectRefused([], [second, third], 'chunk 1 is missing');
    expectRefused([], [...parts, third], 'a chunk follows the last chunk');
    expectRefused([], [], 'its last chunk is missing');
  });

  it('is rejected by a replica that differs from its base state', () => {
    const before = [pageOf(1), pageOf(2), pageOf(3)];
    const after = [pageOf(1), Buffer.from(pageOf(2)).fill(9, 0, 8), pageOf(3)];
    const parts = partsOf(before, after);
    expectRefused([pageOf(1), pageOf(4), pageOf(3)], parts, 'This replica differs from the database');
    expectRefused([pageOf(1)], parts, 'it omits pages at the end');
  });

  it('is rejected without changing the replica if it is corrupt or random', async () => {
    const before = [pageOf(1), pageOf(2), pageOf(3)];
    const [good = Buffer.alloc(0)] = partsOf(before, [pageOf(1), pageOf(5), pageOf(3), pageOf(6)]);
    const damaged = fc
      .tuple(fc.nat(good.length - 1), fc.integer({ min: 1, max: 255 }), fc.nat(good.length))
      .map(([at, bits, length]) => {
        const bytes = Buffer.from(good);
        bytes[at] = (bytes[at] ?? 0) ^ bits;
        return bytes.subarray(0, Math.max(length, at + 1));
      });
    const any = fc.uint8Array({ maxLength: 100 }).map((bytes) => Buffer.from(bytes));
    // A valid header exercises the later checks.
    const headed = any.map((bytes) => Buffer.concat([good.subarray(0, 18), bytes]));
    await fc.assert(
      fc.property(fc.oneof(damaged, any, headed), (bytes) => {
        try {
          apply(before, [bytes]);
        } catch (error) {
          expect(error).to.be.instanceOf(ChangesetError);
          expect(readFileSync(path).equals(Buffer.concat(before))).to.equal(true);
          return;
        }
        // Some bits of the deflate stream are padding.
        expect(readFileSync(path).length).to.equal(4 * PAGE_BYTES);
      }),
      { numRuns: 200 },
    );
  });

  it('is rejected for an excessive file size, an invalid page size or a decompression bomb', () => {
    const [part = Buffer.alloc(0)] = partsOf([], [pageOf(1)]);
    const large = Buffer.from(part);
    large.writeUInt32LE(0xffffffff, 10);
    expectRefused([], [large], 'it omits pages at the end');
    const odd = Buffer.from(part);
    odd.writeUInt32LE(1000, 6);
    expectRefused([], [odd], 'the page size 1000 is invalid');
    const zeros = deflateRawSync(Buffer.alloc(10_000_000));
    expectRefused([], [Buffer.concat([part.subarray(0, 18), zeros])], 'its compressed data is corrupt');
  });
});
