import { expect } from 'chai';
import { join } from 'node:path';

import { download } from '../../../src/backup/continuous/download.js';
import { automaticRestorePoint, noteOfAutomaticRestore } from '../../../src/backup/continuous/first-use.js';
import { infoKey } from '../../../src/backup/continuous/layout.js';
import { chooseRestorePoint, readCatalog } from '../../../src/backup/continuous/restore-point.js';
import { needsKey } from '../../../src/cluster/endpoint/security.js';
import { describeError } from '../../../src/common/errors.js';
import { NO_OP } from '../../../src/core/types/decree.js';
import { MAX_WINDOWS, WINDOW_ENTRIES } from '../../../src/core/types/log-hashes.js';
import { decreeOfSystemEntry, systemEntryOf } from '../../../src/core/types/system-entry.js';
import { readIdentity } from '../../../src/journal/identity.js';
import { noteAtStart } from '../../../src/server/backup/note.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { timestampOf, withTimestamp } from '../../../src/server/backup/timestamp.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const HOUR_MS = 3_600_000;
const CONFLICT = 'several clusters have written';

const failure = (work: Promise<unknown>): Promise<string> => work.then(() => 'no failure', describeError);

describe('continuous backup: timelines', () => {
  const root = useTempDirectory();
  let store: MemoryStore;
  let node: FakeNode;
  const restored = async (options: Parameters<FakeNode['restore']>[0] = {}): Promise<string> =>
    (await node.restore(options)).values.join('');
  const timelines = (): number => store.keys('timeline.json').length;
  const reason = (): string | undefined => node.uploader.progress?.reason;
  const remove = (part: string): void => store.keys(part).forEach((key) => store.objects.delete(key));

  /** Runs `work`, whose next upload of a segment times out. Returns a function that delivers that upload. */
  async function delaySegment(work: () => Promise<unknown>): Promise<() => void> {
    store.fault = (operation, key) => (operation === 'put' && key.includes('/log/') ? 'lost' : undefined);
    const key = await addedSegment(async () => expect(await failure(work())).to.include('cannot put'));
    store.fault = () => undefined;
    const body = store.objects.get(key)!;
    store.objects.delete(key);
    return () => void store.objects.set(key, body);
  }

  async function addedSegment(work: () => Promise<unknown>): Promise<string> {
    const known = store.keys('/log/');
    await work();
    return store.keys('/log/').find((one) => !known.includes(one))!;
  }

  async function age(days: number): Promise<void> {
    for (let day = 0; day < days; day++) {
      await node.upload('x');
      await node.maintain(DAY_MS);
    }
  }

  /** Exceeds the retention period. The first deletion of each key fails. */
  async function expireWithFailure(keys: readonly string[]): Promise<void> {
    const pending = new Set(keys);
    store.fault = (operation, key) => (operation === 'delete' && pending.delete(key) ? 'refused' : undefined);
    await age(14);
    expect([...pending]).to.deep.equal([]);
  }

  beforeEach(async () => {
    store = new MemoryStore();
    node = new FakeNode(store, root());
    await node.upload();
  });

  describe('after a restore', () => {
    for (const how of ['automatic', {}] as const) {
      for (const is_compacted of [false, true]) {
        it(`uploads a write with one PUT (${how === 'automatic' ? how : 'manual'}, from ${is_compacted ? 'a snapshot at the end' : 'the log'})`, async () => {
          await node.upload('a');
          if (is_compacted) await node.maintain(DAY_MS);
          node = await node.replacement(how);
          if (is_compacted) node.first = node.log.length;
          const { put } = store.requests;
          await node.upload('b');
          expect([store.requests.put - put, timelines(), await restored()]).to.deep.equal([1, 1, 'ab']);
        });
      }
    }

    it('restores the identity and the key requirement of the cluster at the restore point', async () => {
      const at_ms = await node.upload('a', 'b');
      node = Object.assign(await node.replacement(), { has_key: true });
      await node.upload('c');
      const summary: unknown[] = [];
      for (const [name, options] of Object.entries({ past: { at_ms: at_ms - 1 }, latest: {} })) {
        const directory = join(root(), name);
        await download(
          node.archive,
          directory,
          await chooseRestorePoint(node.archive, await readCatalog(node.archive), options),
        );
        summary.push((await readIdentity(directory)).cluster, needsKey(directory));
      }
      expect(summary).to.deep.equal([undefined, false, node.name, true]);
    });

    it('reports only a gap if a member that joined through a snapshot uploads first', async () => {
      await node.upload('a');
      const first = await node.replacement();
      await first.upload();
      node = Object.assign(first.clone(), { before: [{ cluster: 'c'.repeat(32), entry: first.log.length }] });
      node.write('b');
      node.first = (await node.save()).entry;
      await node.upload('c');
      expect([reason(), await restored()]).to.deep.equal(['gap', 'abc']);
    });

    it('expires old data although the machine is replaced every day', async () => {
      const at_ms = await node.upload('a');
      for (let day = 0; day < 5; day++) {
        node = Object.assign(await node.replacement(), { retain_ms: HOUR_MS });
        await node.upload('x');
        await node.maintain(DAY_MS + HOUR_MS);
      }
      expect(await failure(restored({ at_ms }))).to.include('does not reach back');
      expect([timelines(), await restored()]).to.deep.equal([1, 'axxxxx']);
    });

    it('starts a timeline after a restore to an earlier time, and expires those that it replaces', async () => {
      const at_ms = await node.upload('a');
      const original = node;
      await node.upload('b');
      for (const value of 'xy') {
        node = await original.replacement({ at_ms });
        await node.upload(value);
        expect([reason(), await restored()]).to.deep.equal(['restored', `a${value}`]);
      }
      await node.maintain(7 * DAY_MS);
      expect([timelines(), await restored({ name: original.timeline! })]).to.deep.equal([3, 'ab']);
      await node.maintain(2 * DAY_MS);
      expect([timelines(), await restored()]).to.deep.equal([1, 'ay']);
    });

    it('replaces, but never deletes, the backup of an unrelated cluster', async () => {
      await node.upload('a');
      const name = node.timeline!;
      node = Object.assign(new FakeNode(store, root()), { name: 'f'.repeat(32) });
      await node.upload('x');
      for (let round = 0; round < 2; round++) await node.maintain(9 * DAY_MS);
      expect([await restored(), await restored({ name })]).to.deep.equal(['x', 'a']);
    });

    it('does not restore an unrelated timeline for a time whose own timeline has expired', async () => {
      await node.upload('a');
      node = Object.assign(new FakeNode(store, root()), { name: 'f'.repeat(32) });
      const at_ms = await node.upload('x');
      await node.uploader.restart();
      await node.maintain(9 * DAY_MS);
      expect(timelines()).to.equal(2);
      expect(await failure(restored({ at_ms }))).to.include('has a gap');
    });

    it('continues a timeline of format 1, and raises its format only for another cluster', async () => {
      const key = infoKey(node.timeline!);
      const format = async (): Promise<unknown> =>
        (await node.archive.getJson<{ format: number }>(key)).format;
      await node.archive.putJson(key, { ...(await node.cluster()), reason: 'first', ancestors: [] });
      node.restartUploader();
      await node.upload('a');
      expect(await format()).to.equal(1);
      node = await node.replacement();
      await node.upload('b');
      expect([await format(), timelines(), await restored()]).to.deep.equal([2, 1, 'ab']);
    });

    it('records a run without the backup, and forgets the timeline in another store', () => {
      expect(noteAtStart({ timeline: 't' }, undefined)).to.deep.equal({
        timeline: 't',
        was_interrupted: true,
      });
      expect(noteAtStart({ url: 'a', timeline: 't', is_stored: true }, 'b')).to.deep.equal({
        url: 'b',
        may_replace: false,
      });
    });
  });

  describe('the latest state', () => {
    it('ignores a timeline of format 1 that ends before the entry from which its cluster was restored', async () => {
      const at_ms = await node.upload('a');
      await node.upload('b', 'c');
      const copy = await node.replacement({ at_ms });
      await copy.upload();
      const cluster_description = { ...(await node.cluster()), reason: 'first', ancestors: [] };
      await node.archive.putJson(infoKey(node.timeline!), cluster_description);
      const results: string[] = [];
      for (const entry of [copy.log.length, node.log.length]) {
        const before = [{ cluster: 'c'.repeat(32), entry }];
        const info = { ...(await copy.cluster()), reason: 'restored', ancestors: [node.timeline], before };
        await node.archive.putJson(infoKey(copy.timeline!), info);
        results.push(await restored());
      }
      expect(results).to.deep.equal(['a', 'abc']);
    });

    it('ignores a timeline until it has all entries that its cluster had', async () => {
      await node.upload('a');
      await node.upload(...Array.from({ length: 110 }, () => 'x'.repeat(50_000)), 'z');
      const expected = await restored();
      const parent = node.timeline!;
      node = Object.assign(node.clone(), { was_interrupted: true });
      store.fault = (operation, key) =>
        operation === 'put' && key.includes('/log/') && !key.includes('/log/000000000000000')
          ? 'refused'
          : undefined;
      expect(await failure(node.upload())).to.include('cannot put');
      store.fault = () => undefined;
      expect(store.keys('/log/').filter((key) => !key.startsWith(parent))).to.have.length(1);
      expect([node.uploader.progress, (await restored()) === expected]).to.deep.equal([undefined, true]);
      node = await node.replacement();
      await node.upload();
      expect(node.timeline).to.equal(parent);
    });

    for (const skew_ms of [600_000, 400 * DAY_MS]) {
      it(`does not depend on a clock that was ${skew_ms / 60_000} minutes ahead`, async () => {
        node = Object.assign(new FakeNode((store = new MemoryStore()), root()), { skew_ms });
        await node.upload('a');
        node = await node.replacement();
        await node.upload('b');
        await node.uploader.restart();
        await node.upload('c');
        expect([timelines(), await restored()]).to.deep.equal([2, 'abc']);
      });
    }

    it("is not changed by a deposed leader's delayed upload", async () => {
      const deliver = await delaySegment(() => node.upload('a'));
      node = Object.assign(node.clone(), { was_interrupted: true });
      const completeAborted = await delaySegment(() => node.upload('b'));
      node = node.clone();
      await node.upload('c');
      deliver();
      completeAborted();
      await node.uploader.relist();
      expect([timelines(), node.uploader.conflict, await restored()]).to.deep.equal([3, '', 'abc']);
    });

    it('is kept if a snapshot hides the entries of a delayed upload', async () => {
      const deliver = await delaySegment(() => node.upload('a'));
      node.first = (await node.save()).entry;
      await node.upload('b');
      deliver();
      expect([timelines(), await restored()]).to.deep.equal([2, 'ab']);
    });

    it('is not ignored by --at after a delayed upload, if its timeline began while the clock was ahead', async () => {
      node.skew_ms = HOUR_MS;
      await node.upload('a');
      const deliver = await delaySegment(() => node.upload('b'));
      node.first = (await node.save()).entry;
      await node.upload('c');
      deliver();
      node.skew_ms = 0;
      await node.upload('d');
      const at_ms = (await node.state()).time_ms;
      expect(await failure(restored({ at_ms }))).to.include('several timelines cover');
      expect(await restored({ name: node.timeline })).to.equal('abcd');
    });

    it('is not ignored by --at if the clock was corrected before the first segment of its timeline', async () => {
      const restored_ms = await node.upload('a');
      await node.upload('x');
      node = Object.assign(await node.replacement({ at_ms: restored_ms }), { skew_ms: DAY_MS });
      node.first = (await node.save()).entry;
      store.fault = (operation, key) => {
        const is_starting = operation === 'put' && key.endsWith('timeline.json') && node.skew_ms > 0;
        if (is_starting) {
          node.skew_ms = 0;
          node.write('b');
        }
        return undefined;
      };
      await node.upload();
      await node.upload('c');
      const at_ms = (await node.state()).time_ms;
      expect(await restored({ at_ms }).catch(describeError)).to.match(/^abc$|several timelines cover/);
    });

    it("is kept if the expiry of a deposed leader's late segments is interrupted", async () => {
      const deposed = node;
      node = Object.assign(deposed.clone(), { was_interrupted: true });
      const late: string[] = [];
      for (const value of 'ab') {
        await node.upload(value);
        deposed.log = [...node.log];
        late.push(await addedSegment(() => deposed.upload()));
      }
      await expireWithFailure(late.slice(0, 1));
      expect([timelines(), node.uploader.conflict]).to.deep.equal([1, '']);
    });

    it('is kept if the expiry of rejected branches is interrupted', async () => {
      const clone = node.clone();
      await clone.upload();
      const inner: string[] = [];
      for (const [one, value] of [
        [node, 'a'],
        [clone, 'x'],
      ] as const) {
        inner.push(await addedSegment(() => one.upload(value)));
        await one.upload(value);
      }
      const [branch] = (await readCatalog(node.archive)).latest;
      node = await node.replacement({ name: branch!.name });
      await expireWithFailure(inner);
      expect([timelines(), node.uploader.conflict]).to.deep.equal([1, '']);
    });

    for (const is_same_cluster of [true, false]) {
      it(`is ${is_same_cluster ? 'kept' : 'in conflict'} when the first upload of ${is_same_cluster ? 'a deposed leader' : 'another cluster at the same address'} arrives late`, async () => {
        node = new FakeNode((store = new MemoryStore()), root());
        const deliver = await delaySegment(() => node.upload('a', 'b'));
        node = is_same_cluster ? node.clone() : new FakeNode(store, root());
        await node.upload('c');
        deliver();
        expect(await restored().catch(describeError)).to.include(is_same_cluster ? 'abc' : CONFLICT);
      });
    }

    describe("after a deposed leader's first timeline has grown beyond its successor's barrier", () => {
      let deposed: FakeNode;

      beforeEach(async () => {
        deposed = new FakeNode((store = new MemoryStore()), root());
        const deliver = await delaySegment(() => deposed.upload('a'));
        node = deposed.clone();
        await node.upload();
        deliver();
        deposed.log = [...node.log];
      });

      it('is kept when a restored cluster continues it', async () => {
        await deposed.upload('b');
        node.log = [...deposed.log];
        await node.upload('c');
        node = await node.replacement();
        await node.upload('d');
        expect([timelines(), await restored()]).to.deep.equal([2, 'abcd']);
      });

      it('is kept when the successor loses a later segment', async () => {
        await deposed.upload('b');
        node.log = [...deposed.log];
        await node.upload('c');
        const lost = await addedSegment(() => node.upload('d'));
        await node.upload('e');
        remove(lost);
        await node.uploader.relist();
        expect([reason(), node.uploader.conflict, await restored()]).to.deep.equal(['damaged', '', 'abcde']);
      });

      it('is in conflict if the restored cluster lacks those entries', async () => {
        node = await node.replacement();
        await node.upload('c', 'd');
        await deposed.upload('b');
        expect(timelines()).to.equal(2);
        expect(await failure(restored())).to.include(CONFLICT);
      });

      it('is in conflict if only the last timestamp and entry are equal', async () => {
        node = await node.replacement();
        const { time_ms } = store;
        await node.upload('c', 'z', 'd');
        store.time_ms = time_ms;
        await deposed.upload('b', 'z');
        expect(await failure(restored())).to.include(CONFLICT);
      });

      it('is in conflict if another branch of that timeline arrives after the expiry', async () => {
        await deposed.upload();
        const clone = deposed.clone();
        const deliver = await delaySegment(() => clone.upload('y'));
        await deposed.upload('b', 'c', 'd');
        node.log = [...deposed.log];
        await age(12);
        expect(await restored()).to.include('abcd');
        deliver();
        expect(await failure(restored())).to.include(CONFLICT);
      });

      it('is kept when its own copy of those entries has expired', async () => {
        await deposed.upload('b');
        node.log = [...deposed.log];
        await node.upload('c');
        await age(12);
        expect([node.uploader.conflict, await restored()]).to.deep.equal(['', `abc${'x'.repeat(12)}`]);
        await deposed.upload('y');
        expect(await failure(restored()), 'after it has grown again').to.include(CONFLICT);
      });
    });

    it('is not taken from an older timeline if the description of the newest is lost', async () => {
      await node.upload('a');
      await node.uploader.restart();
      await node.upload('b');
      remove(infoKey(node.timeline!));
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it('stays restorable without its description, which the uploader replaces', async () => {
      await node.upload('a');
      remove('timeline.json');
      expect(await restored()).to.equal('a');
      await node.maintain();
      expect([reason(), node.uploader.conflict, await restored()]).to.deep.equal(['damaged', '', 'a']);
    });
  });

  describe('a log that is compacted beyond the end of the backup', () => {
    /** More entries than follow a barrier with hashes. */
    const MANY = Array.from({ length: WINDOW_ENTRIES }, () => '');

    async function compactAndUpload(...values: readonly string[]): Promise<void> {
      node.write(...values);
      node.first = (await node.save()).entry;
      node.restartUploader();
      await node.upload();
    }

    for (const filler of [[], MANY]) {
      it(`is a conflict after a rollback of ${filler.length + 1} writes`, async () => {
        await node.upload('a');
        const [rolled_back, name] = [node.clone(), node.timeline!];
        await node.upload(...filler, 'b');
        node = rolled_back;
        await compactAndUpload(...filler, 'x', 'y');
        expect([reason(), await restored({ name })]).to.deep.equal(['diverged', 'ab']);
        expect(await failure(restored())).to.include(CONFLICT);
      });

      it(`is a gap after an unacknowledged upload of ${filler.length + 1} writes`, async () => {
        const deliver = await delaySegment(() => node.upload(...filler, 'a'));
        deliver();
        await compactAndUpload(...filler, 'b');
        expect([reason(), await restored()]).to.deep.equal(['gap', 'ab']);
      });
    }

    it('is a gap after any number of successful and failed uploads', async () => {
      for (let i = 0; i < 2 * MAX_WINDOWS; i++) await node.upload(...MANY);
      for (let i = 0; i < 2 * MAX_WINDOWS; i++) await delaySegment(() => node.upload(...MANY));
      await compactAndUpload('a');
      expect([reason(), await restored()]).to.deep.equal(['gap', 'a']);
    });

    it('is a gap each time, although the first attempt at each timeline fails', async () => {
      for (let i = 0; i < 2 * MAX_WINDOWS; i++) {
        await delaySegment(() => compactAndUpload('a'));
        await compactAndUpload('b');
        expect(reason()).to.equal('gap');
      }
    });

    it('is a conflict if the snapshot has no log hashes', async () => {
      node.logHashes = () => Promise.resolve([]);
      await compactAndUpload('a');
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it('is a conflict if the remaining entries match, but include no timestamp', async () => {
      const rolled_back = node.clone();
      node.write('a');
      node.log.push(NO_OP);
      await node.upload();
      node = rolled_back;
      node.write('x');
      node.first = (await node.save()).entry;
      node.log.push(NO_OP);
      await node.upload('y');
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it("is a conflict if the original's last upload arrives after the clone's gap", async () => {
      const clone = node.clone();
      const deliver = await delaySegment(() => node.upload('a'));
      node = clone;
      await compactAndUpload('x', 'y');
      deliver();
      expect(await failure(restored())).to.include(CONFLICT);
    });
  });

  describe('a cluster that lacks uploaded writes', () => {
    for (const rewritten of [[], ['x'], ['x', 'y', 'z']]) {
      it(`does not replace them after a disk rollback and ${rewritten.length} other writes`, async () => {
        await node.upload('a');
        const [rolled_back, name] = [node.clone(), node.timeline!];
        await node.upload('b', 'c');
        node = rolled_back;
        await node.upload(...rewritten);
        expect(reason()).to.equal('diverged');
        for (let round = 0; round < 2; round++) await node.maintain(9 * DAY_MS);
        expect(node.uploader.conflict).to.include(name);
        expect(await failure(restored())).to.include(CONFLICT);
        expect(await restored({ name })).to.equal('abc');
        remove(name);
        await node.maintain(60_000);
        expect([node.uploader.conflict, await restored()]).to.deep.equal(['', `a${rewritten.join('')}`]);
      });
    }

    for (const is_compacted of [false, true]) {
      it(`does not replace those of its replacement when it returns with a ${is_compacted ? 'compacted' : 'whole'} log`, async () => {
        await node.upload('a');
        const [old, name] = [node.clone(), node.timeline!];
        node = await node.replacement();
        await node.upload('b');
        old.write('x', 'y', 'z');
        if (is_compacted) old.first = (await old.save()).entry;
        await old.upload();
        expect(await failure(restored())).to.include(CONFLICT);
        expect(await failure(node.replacement())).to.include(CONFLICT);
        // The operator decides.
        node = await node.replacement({ name });
        await node.upload('c');
        expect([node.uploader.conflict, await restored()]).to.deep.equal(['', 'abc']);
      });
    }

    it('does not replace them because a later segment is damaged', async () => {
      const rolled_back = node.clone();
      await node.upload('a');
      store.objects.set(await addedSegment(() => node.upload('b')), Buffer.from('damaged'));
      node = rolled_back;
      await node.upload('x', 'y', 'z');
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it('does not replace them while their own segment is damaged', async () => {
      const [rolled_back, name] = [node.clone(), node.timeline!];
      const key = await addedSegment(() => node.upload('a'));
      const intact = store.objects.get(key)!;
      store.objects.set(key, Buffer.from('damaged'));
      node = rolled_back;
      await node.upload('x', 'y');
      store.objects.set(key, intact);
      expect(await failure(restored())).to.include(CONFLICT);
      expect(await restored({ name })).to.equal('a');
    });

    it('does not replace them if its log is compacted before its new timeline is complete', async () => {
      const rolled_back = node.clone();
      await node.upload('a');
      node = rolled_back;
      await delaySegment(() => node.upload('x', 'y'));
      node.first = (await node.save()).entry;
      await node.upload('z');
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it('does not replace those that arrive after an automatic restore', async () => {
      await node.upload('a');
      const point = await automaticRestorePoint(node.archive, await readCatalog(node.archive));
      const replacement = await node.replacement();
      await node.upload('b');
      expect(await failure(noteOfAutomaticRestore(node.archive, point!))).to.include('still uploading');
      await replacement.upload('x');
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it("does not replace those that arrive after an operator's restore of the latest state", async () => {
      await node.upload('a');
      const replacement = await node.replacement({});
      await node.upload('b');
      await replacement.upload('x');
      expect(replacement.uploader.conflict).to.include(node.timeline);
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it('reports a clone that continues the previous timeline beyond the barrier', async () => {
      await node.upload('a');
      const clone = node.clone();
      await clone.upload();
      await node.uploader.restart();
      await clone.upload('x', 'y');
      await node.upload('b', 'c', 'd');
      expect(await failure(restored())).to.include(CONFLICT);
    });

    for (const is_hidden of [false, true]) {
      it(`reports a clone that continues the previous timeline below the ${is_hidden ? 'snapshot' : 'barrier'}`, async () => {
        await node.upload('a');
        const [clone, name] = [node.clone(), node.timeline!];
        await clone.upload();
        store.fault = (operation, key) =>
          operation === 'put' && key.startsWith(name) ? 'refused' : undefined;
        node.write('b', 'c', 'd');
        if (is_hidden) await node.save();
        else clone.write('x');
        await node.uploader.restart();
        store.fault = () => undefined;
        await node.upload();
        if (is_hidden) clone.write('x');
        await clone.upload();
        expect(await failure(restored())).to.include(CONFLICT);
        await age(14);
        expect(node.uploader.conflict).to.include(name);
        expect(await restored({ name })).to.equal('ax');
      });
    }

    it("reports a clone's delayed upload that only a replaced timeline hides", async () => {
      await node.upload('a');
      const clone = node.clone();
      await clone.upload();
      const deliver = await delaySegment(() => clone.upload('x'));
      node.write('b', 'c');
      node.first = (await node.save()).entry;
      await node.upload();
      const at_ms = await node.upload('d');
      await node.upload('e');
      node = await node.replacement({ at_ms });
      await node.upload('f');
      deliver();
      expect(await failure(restored())).to.include(CONFLICT);
    });

    for (const how of ['restart', 'restore']) {
      it(`reports a clone that adds a shorter branch to a timeline that a ${how} has replaced`, async () => {
        await node.upload('a');
        const [clone, name] = [node.clone(), node.timeline!];
        await clone.upload();
        const at_ms = await node.upload('b', 'c');
        await node.upload('d');
        if (how === 'restart') await node.uploader.restart();
        else node = await node.replacement({ at_ms });
        await node.upload('e');
        await clone.upload('x');
        expect(await failure(restored())).to.include(CONFLICT);
        for (let round = 0; round < 2; round++) await node.maintain(9 * DAY_MS);
        expect(node.uploader.conflict).to.include(name);
        const branch = (await readCatalog(node.archive)).latest.find(({ timeline }) => timeline.id === name)!;
        // The operator decides.
        node = await clone.replacement({ name: branch.name });
        await node.upload('y');
        expect([node.uploader.conflict, await restored()]).to.deep.equal(['', 'axy']);
      });
    }

    it('keeps those of a restored cluster whose last segment is damaged during retention', async () => {
      await node.upload('a');
      const [replacement, name] = [await node.replacement(), node.timeline!];
      await replacement.upload();
      await node.uploader.restart();
      await node.upload('c');
      await age(4);
      const key = await addedSegment(() => replacement.upload('b'));
      await age(7);
      const body = store.objects.get(key)!;
      store.objects.set(key, Buffer.from('damaged'));
      await node.maintain(2 * HOUR_MS);
      store.objects.set(key, body);
      await age(6);
      expect(await failure(restored())).to.include(CONFLICT);
      expect(await restored({ name })).to.equal('ab');
    });

    it('reports a replaced cluster that continues to write', async () => {
      const at_ms = await node.upload('a');
      await node.upload('b');
      const copy = await node.replacement({ at_ms });
      await copy.upload('x');
      await node.upload('c');
      for (const one of [node, copy]) await one.uploader.relist();
      expect(node.uploader.conflict).to.include(copy.timeline);
      expect(copy.uploader.conflict).to.include(node.timeline);
      expect(await failure(restored())).to.include(CONFLICT);
    });

    it('uploads nothing if it is a new cluster at the same addresses', async () => {
      await node.upload('a');
      const keys = store.keys('');
      const other = new FakeNode(store, root());
      for (const values of [[], ['x', 'y', 'z']]) {
        expect(await failure(other.upload(...values))).to.include('the backup of another cluster');
      }
      expect(store.keys('')).to.deep.equal(keys);
    });

    it('starts no timeline in a directory that lacks its own, and continues when that returns', async () => {
      store.is_directory = true;
      await node.upload('a');
      const mounted = new Map(store.objects);
      store.objects.clear();
      expect(await failure(node.uploader.relist())).to.include('is missing from memory');
      expect(await failure(node.upload('b'))).to.include('is missing from memory');
      expect(store.keys('')).to.deep.equal([]);
      for (const [key, body] of mounted) store.objects.set(key, body);
      await node.upload('c');
      expect([timelines(), await restored()]).to.deep.equal([1, 'abc']);
    });
  });

  describe('a clock that is corrected', () => {
    const steps = {
      'two hours ahead': 2 * HOUR_MS,
      'a year ahead': 365 * DAY_MS,
      'a year behind': -365 * DAY_MS,
    };
    for (const [title, skew_ms] of Object.entries(steps)) {
      for (const layout of ['a segment per write', 'one segment', 'merged segments']) {
        it(`leaves the other times restorable after it was ${title}, with ${layout}`, async () => {
          const times = new Map<string, number>();
          for (const value of 'abSdeSgh') {
            node.skew_ms = value === 'S' ? skew_ms : 0;
            const at_ms = layout === 'one segment' ? node.write(value) : await node.upload(value);
            if (value !== 'S') times.set(node.values.join(''), at_ms);
          }
          await node.upload();
          if (layout === 'merged segments') await node.maintain(2 * HOUR_MS);
          // A write whose timestamp is too early is restored with the one before it.
          for (const [values, at_ms] of times) {
            expect(await restored({ at_ms })).to.be.oneOf(skew_ms < 0 ? [values, `${values}S`] : [values]);
          }
        });
      }
    }

    it('is reported by a restore whose time it has passed twice', async () => {
      const before_ms = await node.upload('a');
      await node.upload('b');
      node.skew_ms = HOUR_MS;
      await node.upload('c');
      node.skew_ms = 0;
      const after_ms = await node.upload('d');
      const catalog = await readCatalog(node.archive);
      const points = await Promise.all(
        [before_ms, after_ms].map((at_ms) => chooseRestorePoint(node.archive, catalog, { at_ms })),
      );
      expect(points.map(({ is_ambiguous }) => is_ambiguous)).to.deep.equal([false, true]);
    });

    it('does not suspend snapshots, verification or retention', async () => {
      node.skew_ms = 365 * DAY_MS;
      const at_ms = await node.upload('a');
      await node.maintain();
      node.skew_ms = 0;
      await age(12);
      expect(node.uploader.progress?.verified_ms).to.equal(store.time_ms);
      expect(await failure(restored({ at_ms: at_ms + DAY_MS }))).to.include('does not reach back');
    });

    it('is recorded in a time entry whose cluster time is ahead', () => {
      const entry = decreeOfSystemEntry({ time_ms: 2000 });
      const stamped = withTimestamp(entry, 1000);
      expect([timestampOf(stamped), systemEntryOf(stamped)]).to.deep.equal([1000, { time_ms: 2000 }]);
      expect(withTimestamp(entry, 2000)).to.equal(entry);
    });
  });
});
