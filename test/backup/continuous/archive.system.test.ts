import { expect } from 'chai';
import { randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { readBackupKey } from '../../../src/backup/continuous/envelope.js';
import { readLog } from '../../../src/backup/continuous/history.js';
import { describeError } from '../../../src/common/errors.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { appPath } from '../../../src/snapshots/files.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const HOUR_MS = 3_600_000;

const failure = (work: Promise<unknown>): Promise<string> => work.then(() => 'no failure', describeError);

describe('continuous backup', () => {
  const directory = useTempDirectory();
  let store: MemoryStore;
  let node: FakeNode;
  const restored = async (options: Parameters<FakeNode['restore']>[0] = {}): Promise<string> =>
    (await node.restore(options)).values.join('');
  const timelines = (): number => store.keys('timeline.json').length;
  const reason = (of = node): string | undefined => of.uploader.progress?.reason;

  beforeEach(async () => {
    store = new MemoryStore();
    node = new FakeNode(store, directory());
    await node.upload();
  });

  describe('uploading', () => {
    it('uploads only chosen entries, and advances only when the store has acknowledged them', async () => {
      node.write('a', 'b');
      node.unchosen = 2;
      await node.upload();
      expect(await restored()).to.equal('a');
      node.unchosen = 0;
      const { uploaded } = node.uploader.progress!;
      store.fault = (operation) => (operation === 'put' ? 'lost' : undefined);
      expect(await failure(node.upload())).to.include('cannot put');
      expect(node.uploader.progress?.uploaded).to.equal(uploaded);
      store.fault = () => undefined;
      await node.upload('c\n"\ud800');
      expect(await restored()).to.equal('abc\n"\ud800');
    });

    it('resumes after a failover, although the deposed leader still uploads', async () => {
      await node.upload('a');
      const deposed = node;
      node.write('b');
      node = node.clone();
      await node.upload('c');
      deposed.is_deposed = true;
      await deposed.upload();
      expect(await failure(deposed.uploader.relist())).to.equal('not the leader');
      node.restartUploader();
      await node.upload('d');
      expect([await restored(), timelines()]).to.deep.equal(['abcd', 1]);
    });

    it('detects a clone that writes to the same timeline, and requires a choice', async () => {
      await node.upload('a');
      const clone = node.clone();
      await clone.upload();
      await node.upload('b');
      await clone.upload('x');
      const names = [...(await failure(restored())).matchAll(/^ {2}(\S+):/gm)].map(([, name = '']) => name);
      expect(await Promise.all(names.map((name) => restored({ name })))).to.have.members(['ab', 'ax']);
      await node.uploader.relist();
      expect(reason()).to.equal('diverged');
    });

    it('reports a store that was emptied while no uploader ran', async () => {
      await node.upload('a');
      store.objects.clear();
      node.restartUploader();
      await node.upload('b');
      expect([reason(), await restored()]).to.deep.equal(['damaged', 'ab']);
    });

    it('continues while the hourly listing is in progress', async () => {
      const list = store.list.bind(store);
      const uploaded: number[] = [];
      store.list = async (prefix) => {
        const listing = await list(prefix);
        store.list = list;
        await node.upload('a');
        uploaded.push(store.requests.put);
        return listing;
      };
      await node.uploader.relist();
      expect([[store.requests.put], node.uploader.progress?.uploaded]).to.deep.equal([uploaded, 3]);
      await node.upload('b');
      expect([await restored(), timelines()]).to.deep.equal(['ab', 1]);
    });

    it('writes a manifest only after its chunks, and resumes an interrupted snapshot', async () => {
      await node.upload('a');
      store.fault = (_, key) =>
        key.includes('/data/') && store.keys('/data/').length > 0 ? 'refused' : undefined;
      await node.maintain(DAY_MS);
      expect(node.maintenance.error).to.include('uploading a snapshot failed');
      expect(store.keys('/snapshots/')).to.deep.equal([]);
      store.fault = () => undefined;
      await node.maintain(HOUR_MS);
      expect([node.maintenance.error, store.keys('/data/').length, await restored()]).to.deep.equal([
        '',
        2,
        'a',
      ]);
    });

    it('releases the first snapshot after its upload, and a later one even after a failure', async () => {
      node = new FakeNode((store = new MemoryStore()), directory());
      node.write('a');
      const first = await node.save();
      await node.upload('b');
      expect(node.released).to.deep.equal([first.entry]);
      const later = await node.save();
      store.fault = (_, key) => (key.includes('/data/') ? 'refused' : undefined);
      await node.maintain(DAY_MS);
      expect(node.maintenance.error).to.include('uploading a snapshot failed');
      expect(node.released).to.deep.equal([first.entry, later.entry]);
    });

    it('does not upload a damaged local snapshot, and starts from a newer one', async () => {
      node = new FakeNode((store = new MemoryStore()), directory());
      node.write('a');
      await writeFile(appPath(directory(), (await node.save()).name), 'damaged');
      expect(await failure(node.upload('b'))).to.include('cannot upload the snapshot');
      await node.upload('c');
      expect(await restored()).to.equal('abc');
    });

    it('packs small files, and does not upload unchanged ones again', async () => {
      for (let id = 0; id < 40; id++) node.files.set(id, randomBytes(id * 100));
      node.files.set(99, Buffer.alloc(9 << 20, 'large'));
      await node.upload('a');
      await node.maintain(DAY_MS);
      // The node file, the application file, one pack, and two chunks of the large file.
      expect(store.keys('/data/')).to.have.length(5);
      node.files.set(7, Buffer.from('changed'));
      await node.upload('b');
      node.restartUploader();
      await node.upload();
      await node.maintain(DAY_MS);
      expect(store.keys('/data/')).to.have.length(8);
      const { files } = await node.restore();
      expect([...node.files].filter(([id, bytes]) => !files.get(id)?.equals(bytes))).to.deep.equal([]);
    });

    it('uploads nothing while the cluster is idle', async () => {
      await node.upload('a');
      for (let day = 0; day < 3; day++) await node.maintain(DAY_MS);
      const { put } = store.requests;
      for (let day = 0; day < 20; day++) await node.maintain(DAY_MS);
      expect([store.requests.put, node.uploader.progress?.verified_ms]).to.deep.equal([put, store.time_ms]);
      expect(await restored()).to.equal('a');
    });
  });

  describe('restoring', () => {
    it('stops at the requested time, and never uses a later snapshot', async () => {
      const start_ms = store.time_ms;
      const a_ms = node.write('a');
      const b_ms = await node.upload('b');
      await node.maintain(DAY_MS);
      const c_ms = await node.upload('c');
      const times = [start_ms, a_ms, b_ms - 1, b_ms, c_ms - 1, c_ms, c_ms + DAY_MS];
      const states: string[] = [];
      for (const at_ms of times) states.push(await restored({ at_ms }));
      expect(states).to.deep.equal(['', 'a', 'a', 'ab', 'ab', 'abc', 'abc']);
      expect(await failure(restored({ at_ms: start_ms - 1 }))).to.include('does not reach back');
    });

    for (const cause of ['compaction', 'a run without the backup']) {
      it(`refuses a time in the gap after ${cause}`, async () => {
        const a_ms = await node.upload('a');
        const b_ms = node.write('b');
        node.write('c');
        if (cause === 'compaction') node.first = (await node.save()).entry;
        else node = Object.assign(node.clone(), { was_interrupted: true });
        await node.upload('d');
        expect([reason(), await restored({ at_ms: a_ms }), await restored()]).to.deep.equal([
          'gap',
          'a',
          'abcd',
        ]);
        expect(await failure(restored({ at_ms: b_ms }))).to.include('has a gap');
      });
    }

    it('does not cross a missing segment, and the uploader then starts a new timeline', async () => {
      const a_ms = await node.upload('a');
      const b_ms = await node.upload('b');
      const c_ms = await node.upload('c');
      store.objects.delete(store.keys('/log/')[2]!);
      expect(await failure(restored())).to.match(
        /entries 3 to 4 are missing.*\n.*\n.* to 2027-01-12 09:00:01/,
      );
      for (const at_ms of [b_ms, c_ms]) expect(await failure(restored({ at_ms }))).to.include('has a gap');
      expect(await restored({ at_ms: a_ms })).to.equal('a');
      await node.uploader.relist();
      expect([reason(), await restored()]).to.deep.equal(['damaged', 'abc']);
    });

    it('does not pass over a timeline whose whole log is missing', async () => {
      const a_ms = await node.upload('a');
      const earlier = node.timeline!;
      await node.uploader.restart();
      await node.upload('b');
      await node.maintain();
      for (const key of store.keys(`${node.timeline}/log/`)) store.objects.delete(key);
      for (const options of [{}, { at_ms: store.time_ms }]) {
        expect(await failure(restored(options))).to.include(`timeline ${node.timeline} is incomplete`);
      }
      expect([await restored({ name: earlier }), await restored({ at_ms: a_ms })]).to.deep.equal(['a', 'a']);
      for (const key of store.keys(earlier)) store.objects.delete(key);
      expect(await failure(restored())).to.include('is incomplete');
    });

    it('names a damaged segment and a time that can be restored', async () => {
      await node.upload('a', 'b');
      await node.upload('c');
      await node.upload('d');
      const [, first = '', second = ''] = store.keys('/log/');
      store.objects.set(second, store.objects.get(first)!);
      const message = await failure(restored());
      expect(message).to.include(`${second} does not match`);
      expect(await restored({ at_ms: Date.parse(/--at "(.*?)"/.exec(message)![1]!) })).to.equal('a');
    });

    it('restores all entries although a snapshot is damaged', async () => {
      await node.upload('a');
      await node.maintain(DAY_MS);
      await node.upload('b');
      store.objects.get(store.keys('/data/')[0]!)!.fill(0, 12, 16);
      expect(await restored()).to.equal('ab');
    });

    it('encrypts every object, and detects swapped objects and wrong keys', async () => {
      const keyOf = async (text: string): ReturnType<typeof readBackupKey> => {
        await writeFile(join(directory(), 'key'), `${text.repeat(32)}\n`);
        return readBackupKey(join(directory(), 'key'));
      };
      expect(await failure(new FakeNode(store, directory(), await keyOf('1')).upload())).to.include(
        'is not encrypted',
      );
      node = new FakeNode((store = new MemoryStore()), directory(), await keyOf('1'));
      await node.upload('a');
      await node.maintain(DAY_MS);
      expect(await restored()).to.equal('a');
      for (const bytes of store.objects.values()) expect(bytes.toString('latin1', 0, 4)).to.equal('PXB1');
      expect(await failure(new FakeNode(store, directory()).restore())).to.include(
        'is encrypted. Pass its key',
      );
      expect(await failure(new FakeNode(store, directory()).upload())).to.include(
        'is encrypted. Pass its key',
      );
      expect(await failure(new FakeNode(store, directory(), await keyOf('2')).restore())).to.include(
        'another key',
      );
      const [one = '', other = ''] = store.keys('/data/');
      store.objects.set(one, store.objects.get(other)!);
      expect(await failure(node.archive.get(one))).to.include('is damaged');
    });
  });

  describe('maintenance', () => {
    it('merges small segments, and a running restore continues when they are deleted', async () => {
      for (let second = 0; second < 590; second++) await node.upload('x');
      const { history } = node.uploader.current!;
      const running = readLog(node.archive, history, history.bases[0]!, history.end);
      let entries = (await running.next()).value!.lines.length;
      await node.maintain(2 * HOUR_MS);
      expect(store.keys('/log/')).to.have.length(2);
      for await (const { lines } of running) entries += lines.length;
      expect(entries).to.equal(node.log.length);
      expect(await restored({ at_ms: history.timeline.started_ms + 100_500 })).to.have.length(100);
    });

    for (const may_delete of [true, false]) {
      it(`retains every moment forever, ${may_delete ? 'in merged segments' : 'without permission to delete'}`, async () => {
        node.retain_ms = Infinity;
        store.fault = (operation) => (operation === 'delete' && !may_delete ? 'refused' : undefined);
        const at_ms = await node.upload('a');
        for (const value of 'bcd') await node.upload(value);
        await node.maintain(2 * HOUR_MS);
        expect([node.maintenance.error, store.keys('/log/').length]).to.deep.equal(['', may_delete ? 1 : 6]);
        expect([await restored({ at_ms }), await restored()]).to.deep.equal(['a', 'abcd']);
      });
    }

    it('keeps the retention period restorable, including reused chunks, and deletes the rest', async () => {
      store.objects.set('tiebreaker/marker', Buffer.alloc(1));
      node.files.set(1, randomBytes(1000));
      const times: number[] = [];
      for (let day = 0; day < 14; day++) {
        times.push(await node.upload('x'));
        await node.maintain(DAY_MS);
      }
      expect(node.maintenance.error).to.equal('');
      const { values, files } = await node.restore({ at_ms: store.time_ms - 7 * DAY_MS });
      expect([values.length, files]).to.deep.equal([8, node.files]);
      expect(await failure(restored({ at_ms: times[3]! }))).to.include('does not reach back');
      expect(store.keys('/data/')).to.have.length(2 * store.keys('/snapshots/').length + 1);
      expect(store.keys('tiebreaker/')).to.have.length(1);
    });

    const obstacles: Record<string, () => void> = {
      'verification fails': () =>
        (store.fault = (_, key) => (key.includes('/verified/') ? 'refused' : undefined)),
      'the application cannot save': () => (node.can_save = false),
      'it retains forever': () => (node.retain_ms = Infinity),
    };
    for (const [title, arrange] of Object.entries(obstacles)) {
      it(`deletes nothing by age alone if ${title}`, async () => {
        arrange();
        const at_ms = await node.upload('a');
        for (let round = 0; round < 4; round++) {
          await node.maintain(10 * DAY_MS);
          await node.upload('x');
        }
        expect(await restored({ at_ms })).to.equal('a');
      });
    }

    it("deletes nothing when the cluster's clock jumps forward", async () => {
      for (let day = 0; day < 4; day++) {
        await node.upload('x');
        await node.maintain(DAY_MS);
      }
      const keys = store.keys('');
      node.skew_ms = 365 * DAY_MS;
      await node.maintain(HOUR_MS);
      expect(store.keys('')).to.include.members(keys);
    });

    it('verifies from the newest snapshot but one, and from the newest once the cluster is idle', async () => {
      const entries = (part: string): number[] =>
        store.keys(part).map((key) => parseInt(key.split(part)[1]!));
      await node.maintain();
      for (let day = 0; day < 3; day++) {
        await node.upload('x');
        await node.maintain(DAY_MS);
        expect(entries('/verified/')).to.deep.equal([0, 0, ...entries('/snapshots/').slice(0, -1)]);
      }
      await node.maintain(DAY_MS);
      expect(entries('/verified/')).to.deep.equal([0, 0, ...entries('/snapshots/')]);
    });

    it('verifies from the store, and replaces a damaged or deleted backup', async () => {
      await node.upload('a');
      await node.maintain(DAY_MS);
      store.objects.delete(store.keys('/data/')[0]!);
      await node.maintain(DAY_MS);
      expect(node.maintenance.error).to.match(/verification failed: .*data.* is missing/);
      await node.maintain(HOUR_MS);
      expect([reason(), node.maintenance.error, await restored()]).to.deep.equal(['damaged', '', 'a']);
      store.objects.clear();
      await node.maintain(HOUR_MS);
      expect([reason(), await restored()]).to.deep.equal(['damaged', 'a']);
    });
  });
});
