import { expect } from 'chai';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import { firstMembers } from '../../../src/core/types/membership.js';
import { IgnoredConfigurations } from '../../../src/cluster/members/ignored-configurations.js';
import { addresses } from '../../support/make.js';

const PEER = agentIndex(1);

/** Whether the peer is reported after each greeting, at a node that applied configuration 7 before entry 100 and keeps committing. */
function reported(
  greetings: readonly [committed: number, changes: number][],
  is_membership_ahead = false,
): boolean[] {
  const detector = new IgnoredConfigurations();
  const membership = { ...firstMembers(addresses(2)), no: 7 };
  return greetings.map(([committed, changes], i) => {
    const own = { committed: entry(100 + 50 * i), membership, is_membership_ahead };
    detector.onGreeting(PEER, { committed: entry(committed), changes }, own);
    return detector.refusal(PEER) !== undefined;
  });
}

describe('a member that ignores configuration entries', () => {
  it('is reported once it has committed one, also under load, and until it applies it', () => {
    expect(
      reported([
        [90, 6],
        [120, 6],
        [170, 6],
        [170, 7],
      ]),
    ).to.deep.equal([false, true, true, false]);
  });

  it('is not confused with a member that lags', () => {
    expect(
      reported([
        [10, 2],
        [90, 6],
        [120, 7],
      ]),
    ).to.deep.equal([false, false, false]);
  });

  it('is not reported by a node that has yet to read the entry of its own membership', () => {
    expect(reported([[120, 6]], true)).to.deep.equal([false]);
  });
});
