import { expect } from 'chai';
import * as fc from 'fast-check';

import { agentIndex, round } from '../../../src/core/types/ids.js';
import { MAX_ROUND, MAX_ROUND_JUMP } from '../../../src/core/types/limits.js';
import {
  higher,
  isPlausible,
  justBelow,
  nextOwnRound,
  NOTHING_PROMISED,
  outranks,
  compareToPromise,
  type Promised,
} from '../../../src/core/types/round.js';

const promised = (r: number, owner: number): Promised => ({ round: round(r), owner: agentIndex(owner) });

describe('core, rounds (spec.md, "Rounds")', () => {
  it('classifies a round relative to a promise as above, held, taken or below', () => {
    const to_one = promised(5, 1);
    expect(compareToPromise(to_one, round(6), agentIndex(2))).to.equal('above');
    expect(compareToPromise(to_one, round(6), agentIndex(1))).to.equal('above');
    expect(compareToPromise(to_one, round(5), agentIndex(1))).to.equal('held');
    expect(compareToPromise(to_one, round(5), agentIndex(2))).to.equal('taken');
    expect(compareToPromise(to_one, round(4), agentIndex(1))).to.equal('below');
    expect(compareToPromise(to_one, round(4), agentIndex(2))).to.equal('below');
  });

  it('ranks every round above the initial promise', () => {
    expect(compareToPromise(NOTHING_PROMISED, round(0), agentIndex(2))).to.equal('above');
  });

  it('orders rounds strictly by number', () => {
    expect(outranks(round(2), round(1))).to.equal(true);
    expect(outranks(round(1), round(1))).to.equal(false);
    expect(outranks(round(0), round(1))).to.equal(false);
    expect(higher(round(1), round(2))).to.equal(2);
    expect(higher(round(2), round(1))).to.equal(2);
    expect(justBelow(round(7))).to.equal(6);
  });

  it('assigns an agent the next higher round that is congruent to its index', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 31 }),
        fc.nat(),
        fc.integer({ min: -1, max: 2 ** 36 }),
        (n, i, seen) => {
          const self = agentIndex(i % n);
          const next = nextOwnRound(self, n, round(seen));
          expect(next % n).to.equal(self);
          expect(next).to.be.above(seen);
          expect(next - seen, 'the lowest such round').to.be.at.most(n);
        },
      ),
    );
  });

  it("uses an agent's index as its first round", () => {
    expect([0, 1, 2].map((i) => nextOwnRound(agentIndex(i), 3, round(-1)))).to.deep.equal([0, 1, 2]);
  });

  it('rejects a round that is too far above the promise or reaches the maximum (faults 48)', () => {
    expect(isPlausible(round(MAX_ROUND_JUMP - 1), NOTHING_PROMISED)).to.equal(true);
    expect(isPlausible(round(MAX_ROUND_JUMP), NOTHING_PROMISED)).to.equal(false);
    expect(isPlausible(round(MAX_ROUND - 1), promised(MAX_ROUND - 2, 0))).to.equal(true);
    expect(isPlausible(round(MAX_ROUND), promised(MAX_ROUND - 1, 0))).to.equal(false);
    expect(isPlausible(round(0), promised(MAX_ROUND - 1, 0))).to.equal(true);
  });
});
