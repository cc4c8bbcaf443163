import { expect } from 'chai';
import * as fs from 'node:fs';
import { join } from 'node:path';
import { runSliced } from '../../../src/keep/common/work.js';
import { encodeRecords, type ChangeRecord } from '../../../src/keep/store/records.js';
import {
  expectFewReads,
  expectSparse,
  MIB,
  SPARSE_BYTES,
  SPARSE_WRITES,
  writeSparseFile,
} from '../../support/sparse-files.js';
import { usePair, type Pair } from './support.js';

const ID = 20;
type Writes = typeof SPARSE_WRITES;

/** Commits writes to the file `image`, and its size. */
function commit(pair: Pair, writes: Writes, size = SPARSE_BYTES): void {
  const attributes = { kind: 'inode', mode: 0o700, mtime_ms: 0, target: '' } as const;
  const records: ChangeRecord[] = [
    ...writes.map(([offset, text]) => ({ kind: 'data', id: ID, offset, bytes: Buffer.from(text) }) as const),
    { ...attributes, id: ID, type: 'file', size },
  ];
  if (!pair.replica.replica.store.has_root) {
    records.push(
      { ...attributes, id: 1, type: 'directory', size: 0 },
      { kind: 'name', parent: 1, name: 'image', id: ID },
    );
  }
  const chunks = [...encodeRecords(records)];
  for (const [i, chunk] of chunks.entries()) {
    expect(pair.submit(chunk, i === chunks.length - 1)).to.equal(true);
  }
  for (const { replica } of pair.machines) replica.finish();
}

describe('keep, directory: a sparse file on a replica', function () {
  this.timeout(120_000);
  const newPair = usePair();
  let pair: Pair;
  let stored: string;
  const expected = (writes: Writes, size = SPARSE_BYTES): ReturnType<typeof writeSparseFile> =>
    writeSparseFile(join(pair.top, 'expected'), size, writes);

  beforeEach(() => {
    pair = newPair();
    pair.hold();
    commit(pair, SPARSE_WRITES);
    stored = pair.replica.replica.store.contents.path(ID);
  });

  it('is checked out, scrubbed and exported without reading or filling its holes', async () => {
    await expectFewReads(() => pair.replica.follow());
    await expectFewReads(() => pair.replica.scrub());
    const exported = await expectFewReads(() => pair.exported());
    const file = await expected(SPARSE_WRITES);
    for (const path of [pair.replica.at('image'), join(exported, 'image')]) await expectSparse(path, file);
  });

  it('is truncated without reading its holes', async () => {
    await expectFewReads(() => commit(pair, [], 24 * MIB));
    const file = await expected(SPARSE_WRITES, 24 * MIB);
    expect(pair.replica.replica.store.contents.get(ID)).to.include(file);
  });

  it('stays sparse when it is copied for a write, a snapshot or a load', async () => {
    const { replica } = pair.replica;
    const objects = join(pair.top, 'snapshots', 'objects');
    await expectFewReads(async () => {
      await replica.save(join(pair.top, 'snapshots', '0.app'));
      commit(pair, [[0, 'later']]);
      await replica.save(join(pair.top, 'snapshots', '1.app'));
    });
    const file = await expected([...SPARSE_WRITES, [0, 'later']]);
    await expectSparse(stored, file);
    await expectSparse(join(objects, fs.readdirSync(objects).sort()[1]!), file);
    // Another file system, where the objects cannot be linked.
    const other = fs.mkdtempSync('/dev/shm/paxosd-sparse-');
    try {
      await replica.save(join(other, '2.app'));
      await expectFewReads(() => replica.load(join(other, '2.app')));
    } finally {
      fs.rmSync(other, { recursive: true });
    }
    await expectSparse(stored, file);
  });

  it('allocates nothing for zeros that are written to a hole or appended', async () => {
    await pair.replica.follow();
    const zeros = '\0'.repeat(MIB / 64);
    const size = SPARSE_BYTES + 2 * MIB;
    for (const start of [0, SPARSE_BYTES]) {
      const writes = Array.from({ length: 128 }, (_, i) => [start + i * zeros.length, zeros] as const);
      commit(pair, writes, Math.max(SPARSE_BYTES, start + 2 * MIB));
    }
    await pair.replica.follow();
    await pair.replica.scrub();
    const file = await expected(SPARSE_WRITES.slice(1), size);
    for (const path of [stored, pair.replica.at('image')]) await expectSparse(path, file);
  });

  it('is damaged if a hole has data or the end is missing', async () => {
    const { contents } = pair.replica.replica.store;
    const scribble = (path: string): void => {
      const fd = fs.openSync(path, 'r+');
      fs.writeSync(fd, 'x', 50 * MIB);
      fs.closeSync(fd);
    };
    await pair.replica.follow();
    fs.linkSync(pair.replica.at('image'), join(pair.top, 'unwatched'));
    scribble(join(pair.top, 'unwatched'));
    // Synchronously, because the checkout would otherwise race with the scrub to find the write.
    Array.from(pair.replica.service.scrubAll());
    expect(pair.replica.logged.join()).to.include('differs from the replica');
    scribble(stored);
    expect(await runSliced(contents.verify(ID)).catch(String)).to.include('its checksum is wrong');
    fs.truncateSync(stored, 62 * MIB);
    expect(() => contents.nextData(ID, 60 * MIB)).to.throw('it is truncated');
  });
});
