import { expect } from 'chai';
import { LostEpochs } from '../../../src/keep/primary/lost-epochs.js';

describe('keep, epochs that end with a failed capture', () => {
  it('cause a failover only if they recur, and are forgotten without an operator', () => {
    let now_ms = 0;
    const lost = new LostEpochs(() => now_ms);
    const after = (ms: number): string => {
      now_ms += ms;
      if (lost.needs_failover) return 'ineligible';
      return lost.warning === undefined ? 'eligible' : 'last choice';
    };
    lost.note('EIO');
    expect([0, 500_000].map(after)).to.deep.equal(['eligible', 'eligible']);
    lost.note('EIO');
    expect([0, 3_000, 57_000, 600_000].map(after)).to.deep.equal([
      'ineligible',
      'last choice',
      'eligible',
      'eligible',
    ]);
    lost.note('EIO');
    expect(after(0)).to.equal('eligible');
  });
});
