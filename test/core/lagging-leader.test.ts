import { expect } from 'chai';
import { entry } from '../../src/core/types/ids.js';
import { agent, decree, heartbeat, promise } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

/** Elects the agent with a voter whose commit index is `committed`. */
function elect(one: OneAgent, committed: number): OneAgent {
  one.campaign();
  const { round } = one.state.proposer.candidate!;
  return one.message(1, promise(one.state.learner.committed, round, { committed: entry(committed) }));
}

/** Fetches `count` entries before each tick. Returns the tick at which the term ends; undefined if it lasts. */
function fetchUntilStepDown(one: OneAgent, count: number, ticks = 20): number | undefined {
  for (let tick = 1; tick <= ticks; tick++) {
    const first = one.state.learner.committed;
    const decrees = Array.from({ length: count }, (_, i) => decree('v', 65537, first + i + 1));
    one.step({ type: 'fetched', peer: agent(1), entry: first, decrees }).timer('progress');
    if (one.state.proposer.term === undefined) return tick;
  }
  return undefined;
}

describe('core, a voter that is missing chosen entries (spec.md, "Liveness")', () => {
  it('campaigns later than one that has them', () => {
    const delayOf = (committed: number): number | undefined =>
      new OneAgent(0)
        .message(1, heartbeat(1, 1, committed))
        .timer('leader')
        .of('set-timer')
        .find(({ timer }) => timer === 'election')?.min_ms;
    expect(delayOf(0)).to.equal(1);
    expect(delayOf(100)).to.equal(401);
  });

  it('yields the leadership if the rest would take long to fetch', () => {
    expect(fetchUntilStepDown(elect(new OneAgent(0), 1_000), 3)).to.equal(3);
  });

  it('stays the leader if the fetch is about to end', () => {
    expect(fetchUntilStepDown(elect(new OneAgent(0), 1_000), 100)).to.equal(undefined);
  });

  it('stays after three attempts to yield, because no other voter may be able to lead', () => {
    const one = new OneAgent(0);
    const ends = Array.from({ length: 4 }, () => fetchUntilStepDown(elect(one, 1_000), 3));
    expect(ends).to.deep.equal([3, 3, 3, undefined]);
  });
});
