import { expect } from 'chai';

import { chooseRestorePoint, readCatalog } from '../../../src/backup/continuous/restore-point.js';
import { describeError } from '../../../src/common/errors.js';
import { DAY_MS } from '../../../src/server/backup/status.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { FakeNode, MemoryStore } from './fake-node.js';

const HOUR_MS = 3_600_000;

describe('continuous backup: --at after a clock step', () => {
  const root = useTempDirectory();
  let store: MemoryStore;
  let node: FakeNode;

  beforeEach(() => {
    store = new MemoryStore();
    node = new FakeNode(store, root());
  });

  /** The restored writes, with `?` if the restore warns about the clock, or else the refusal. */
  async function restored(at_ms: number, name?: string): Promise<string> {
    try {
      const options = { at_ms, ...(name !== undefined && { name }) };
      const point = await chooseRestorePoint(node.archive, await readCatalog(node.archive), options);
      return (await node.restore(options)).values.join('') + (point.is_ambiguous === true ? '?' : '');
    } catch (error) {
      return describeError(error);
    }
  }

  /** Lets a later leader, whose clock has this offset, start a timeline after an hour without a backup. */
  async function startAfterGap(skew_ms: number): Promise<void> {
    store.time_ms += HOUR_MS;
    node = Object.assign(node.clone(), { was_interrupted: true, skew_ms });
    await node.upload();
  }

  for (const start of ['the empty state', 'a snapshot']) {
    it(`restores a backup that began from ${start} while the clock was ahead, with a warning`, async () => {
      const before_ms = node.write('a');
      if (start === 'a snapshot') node.first = (await node.save()).entry;
      node.skew_ms = 2 * HOUR_MS;
      await node.upload('b');
      node.skew_ms = 0;
      const times = [await node.upload('c'), await node.upload('d')];
      expect([await restored(times[0]!), await restored(times[1]!)]).to.deep.equal(['abc?', 'abcd?']);
      expect(await restored(before_ms)).to.include('does not reach back');
    });
  }

  it('restores the times after an oldest snapshot that was uploaded while the clock was ahead', async () => {
    await node.upload('a');
    node.skew_ms = 400 * DAY_MS;
    await node.maintain();
    node.skew_ms = 0;
    const at_ms = await node.upload('b');
    await node.upload('c');
    await node.maintain();
    store.objects.delete(store.keys('/log/')[0]!);
    expect(store.keys('/snapshots/')).to.have.length(2);
    expect(await restored(at_ms)).to.equal('ab?');
  });

  it('ignores an old step in the entries that a later timeline has copied', async () => {
    await node.upload();
    await node.upload('a');
    node.skew_ms = -1_500;
    await node.upload('b');
    const at_ms = await node.upload('c');
    await node.upload('d', 'e');
    // The first segment of that timeline has both the copy and a later write.
    store.fault = (operation, key) => {
      if (operation === 'put' && key.endsWith('timeline.json')) node.write('f');
      return undefined;
    };
    await startAfterGap(0);
    expect(await restored(at_ms - 1_500)).to.equal('abc');
  });

  it('restores the last writes before a gap, although the clock of their leader was behind', async () => {
    await node.upload();
    node.write('a');
    node.skew_ms = -1_500;
    const at_ms = node.write('b', 'c') - 1_500;
    await node.upload('d');
    node.first = (await node.save()).entry;
    await startAfterGap(0);
    expect(await restored(at_ms)).to.equal('abc');
    expect(await restored(at_ms + HOUR_MS / 2)).to.include('has a gap');
  });

  it('does not take a predecessor that began ahead for a later gap', async () => {
    await node.upload('a');
    await startAfterGap(DAY_MS);
    node.skew_ms = 0;
    await node.upload('b');
    await startAfterGap(0);
    const at_ms = await node.upload('c');
    expect(await restored(at_ms + 60_000)).to.match(/^abc\??$/);
  });

  it('needs --timeline for a time that may precede or follow the start of a timeline', async () => {
    await node.upload('a');
    await startAfterGap(2 * HOUR_MS);
    node.skew_ms = 0;
    const at_ms = await node.upload('b');
    await node.upload('c');
    expect(await restored(at_ms)).to.match(/several timelines cover .* clock/);
    expect(await restored(at_ms, node.timeline)).to.equal('ab?');
  });

  it('refuses a time in a gap that follows a timeline that began ahead', async () => {
    node.skew_ms = DAY_MS;
    await node.upload('a');
    node.skew_ms = 0;
    const last_ms = await node.upload('b');
    node.first = (await node.save()).entry;
    await startAfterGap(0);
    expect(await restored(last_ms)).to.equal('ab?');
    expect(await restored(last_ms + HOUR_MS / 2)).to.include('has a gap');
  });

  it('warns if the clock may have passed the time while the cluster was idle, and then went back', async () => {
    await node.upload();
    const at_ms = (await node.upload('a')) + 60_000;
    store.time_ms += 120_000;
    node.skew_ms = -HOUR_MS;
    await node.upload('b');
    store.time_ms += 3 * HOUR_MS;
    const later_ms = (await node.upload('c')) - HOUR_MS;
    expect([await restored(at_ms), await restored(later_ms)]).to.deep.equal(['ab?', 'abc']);
  });

  for (const hidden_by of ['the name of its segment', 'a later snapshot', 'a later timeline']) {
    it(`warns if the clock has passed the time before, although ${hidden_by} hides that`, async () => {
      await node.upload();
      const at_ms = (await node.upload('a')) + 3 * DAY_MS;
      store.time_ms = at_ms + HOUR_MS;
      if (hidden_by === 'the name of its segment') node.write('b');
      else await node.upload('b');
      node.skew_ms = -4 * HOUR_MS;
      await node.upload('c');
      if (hidden_by === 'a later snapshot') await node.maintain();
      if (hidden_by === 'a later timeline') {
        node.first = (await node.save()).entry;
        await startAfterGap(node.skew_ms);
      }
      await node.upload('d');
      await node.upload('e');
      store.time_ms += 4 * HOUR_MS;
      await node.upload('f');
      expect(await restored(at_ms)).to.equal('abcde?');
    });
  }
});
