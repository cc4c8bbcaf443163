import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { GroupBuilder } from '../../src/journal/format.js';
import { SegmentIndex } from '../../src/journal/segment-index.js';
import { accepted, newDisk, Opened, recover } from './support.js';

describe('the invariants of the journal', () => {
  const repairs: (() => void)[] = [];
  afterEach(() => repairs.splice(0).forEach((repair) => repair()));

  function breakMethod<T, K extends keyof T>(prototype: T, name: K, broken: T[K]): void {
    const original = prototype[name];
    prototype[name] = broken;
    repairs.push(() => (prototype[name] = original));
  }

  const BUGS: Record<string, () => void> = {
    'lacks a record': () => breakMethod(GroupBuilder.prototype, 'append', () => 0),
    'is cut short': () => breakMethod(GroupBuilder.prototype, 'finish', () => Buffer.alloc(1)),
  };

  for (const [bug, introduce] of Object.entries(BUGS)) {
    it(`fail the journal before it reports a group that ${bug}`, async () => {
      const opened = await Opened.on(await newDisk());
      introduce();
      expect(await opened.write(accepted(0)).catch(String)).to.include('invariant broken');
      expect(opened.durable).to.be.empty;
    });
  }

  it('fail the journal before a compaction removes a needed segment', async () => {
    const storage = await newDisk();
    const opened = await Opened.on(storage);
    breakMethod(SegmentIndex.prototype, 'hold', () => undefined);
    for (let n = 0; n < 6; n++) await opened.write(accepted(n, 'x'.repeat(500)));
    const compaction = opened.journal.compact(entry(1));
    opened.journal.append(accepted(6));
    expect(await compaction.catch(String)).to.include('invariant broken');
    await opened.journal.close();
    expect(opened.failures).to.have.length(1);
    expect(opened.journal.durable).to.equal(6);
    expect((await recover(storage)).length).to.be.at.least(6);
  });
});
