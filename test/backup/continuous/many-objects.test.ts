import { expect } from 'chai';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { mock } from 'node:test';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

import { MERGE_PERIOD_MS, mergeSegments } from '../../../src/backup/continuous/merge.js';
import { describeError } from '../../../src/common/errors.js';
import { DirectoryStore } from '../../../src/object-store/directory-store.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const MINUTE_MS = 60_000;

/** The size of the reachable objects of more than about 128 KiB, which other tests' small garbage cannot affect. */
function largeObjectBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc()');
  const spaces = getHeapSpaceStatistics().filter(({ space_name }) => space_name.includes('large_object'));
  return spaces.reduce((sum, space) => sum + space.space_used_size, 0);
}

// With --backup-sync, every write can add a segment, which stays for an hour after it has been merged.
describe('continuous backup: a store with many objects', () => {
  const directory = useTempDirectory();

  afterEach(() => {
    mock.restoreAll();
    syncBuiltinESMExports();
  });

  for (const is_upgraded of [false, true]) {
    it(`does not read the earlier segments after each upload, ${is_upgraded ? 'after' : 'without'} an upgrade`, async () => {
      const node = new FakeNode(new MemoryStore(), directory());
      node.write('a');
      const { entry } = await node.save();
      if (is_upgraded) node.activate(entry);
      for (const value of 'bcd') await node.upload(value);
      expect(await node.maintenance.isUrgent()).to.equal(false);

      const { segments } = node.uploader.current!.history.timeline;
      segments[1] = new Proxy(segments[1]!, { get: () => expect.fail('an earlier segment was read') });
      await node.upload('e');
      expect(await node.maintenance.isUrgent()).to.equal(false);
    });
  }

  it('deletes merged segments at the next hourly run, however many there are', async () => {
    const store = new MemoryStore();
    const node = new FakeNode(store, directory());
    for (const value of 'abc') await node.upload(value);
    // Uploading this many would be slow, so the listing repeats one segment until it is deleted.
    const key = store.keys('/log/')[1]!;
    const list = store.list.bind(store);
    store.list = async (prefix) => {
      const listing = await list(prefix);
      const copies = Array.from({ length: store.objects.has(key) ? 70_000 : 0 }, () => ({ key, bytes: 1 }));
      return { ...listing, objects: listing.objects.concat(copies) };
    };

    await node.maintain(10 * MINUTE_MS);
    expect(store.keys('/log/')).to.include(key);
    await node.maintain(61 * MINUTE_MS);
    expect(store.keys('/log/')).to.have.length(1);
    expect((await node.restore()).values.join('')).to.equal('abc');
  });

  it('does not retain the contents of the segments that it has merged', async () => {
    const MERGES = 16;
    const value = 'x'.repeat(500_000);
    const store = new MemoryStore();
    const node = new FakeNode(store, directory());
    for (let merge = 0; merge < MERGES; merge++) {
      await node.upload(value);
      await node.upload('y');
      store.time_ms += MERGE_PERIOD_MS;
    }

    const bytes_before = largeObjectBytes();
    await mergeSegments(node.archive, node, node.uploader.current!.history);
    expect(largeObjectBytes() - bytes_before).to.be.below((MERGES * value.length) / 2);
    expect(node.uploader.current!.history.path).to.have.length(MERGES);
  });

  describe('in a directory', () => {
    const KEYS = Array.from({ length: 50 }, (_, index) => `${100 + index}`);

    /** Lists `KEYS`, on a file system on which each `stat` takes `stat_ms` of virtual time. */
    async function listSlowly(stat_ms: number): Promise<string> {
      const store = new DirectoryStore(directory());
      for (const key of KEYS) await store.put(key, Buffer.alloc(1));

      let elapsed_ms = 0;
      let timer = { expire: (): void => undefined, delay_ms: Infinity };
      mock.method(globalThis, 'setTimeout', (expire: () => void, delay_ms: number) => {
        timer = { expire, delay_ms };
        return { refresh: () => (elapsed_ms = 0) };
      });
      const { stat } = fs;
      mock.method(fs, 'stat', (path: string) => {
        elapsed_ms += stat_ms;
        if (elapsed_ms >= timer.delay_ms) timer.expire();
        return stat(path);
      });
      syncBuiltinESMExports();
      return store.list('').then(({ objects }) => objects.map(({ key }) => key).join(''), describeError);
    }

    it('completes a listing that takes longer than the timeout', async () => {
      expect(await listSlowly(2_000)).to.equal(KEYS.join(''));
    });

    it('fails a listing that makes no progress', async () => {
      expect(await listSlowly(MINUTE_MS)).to.include('no result within 60000 ms');
    });
  });
});
