import { expect } from 'chai';

import { NO_OP } from '../../../src/core/types/decree.js';
import { target } from '../../../src/core/liveness/catchup.js';
import { agentIndex, entry } from '../../../src/core/types/ids.js';
import { InvariantError } from '../../../src/core/state/invariants.js';
import { accepted_at, acceptRequest, decree, heartbeat, promise } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const x = decree('x');
const y = decree('y', 65538);

/** Returns follower 1, which lacks three committed entries and has requested them from the leader. */
function laggingFollower(): OneAgent {
  return new OneAgent(1).message(0, heartbeat(0, 0, 3)).timer('catch-up');
}

describe('core, catch-up (spec.md, "Catch-up")', () => {
  it('waits 50 ms for missing entries before it fetches them', () => {
    const one = new OneAgent(1).message(0, heartbeat(0, 0, 1));
    expect(one.of('set-timer')).to.deep.include({
      type: 'set-timer',
      timer: 'catch-up',
      min_ms: 50,
      max_ms: 50,
    });
    expect(one.of('fetch')).to.be.empty;
    expect(one.timer('catch-up').of('fetch')).to.deep.equal([{ type: 'fetch', peer: 0, first: 0 }]);
  });

  it("fetches up to a peer's commit index after an `outdated` event", () => {
    const one = new OneAgent(1).step({ type: 'outdated', peer: agentIndex(0), committed: entry(5_000) });
    expect(target(one.state)).to.equal(5_000);
    expect(one.timer('catch-up').of('fetch')).to.deep.equal([{ type: 'fetch', peer: 0, first: 0 }]);
  });

  it('does not fetch an entry that arrives during the wait', () => {
    const one = new OneAgent(1)
      .message(0, heartbeat(0, 0, 1))
      .message(0, acceptRequest(0, 0, x))
      .timer('catch-up');
    expect(one.of('fetch')).to.be.empty;
  });

  it('restarts the wait for entries that are committed during it', () => {
    const one = new OneAgent(1)
      .message(0, heartbeat(0, 0, 1))
      .message(0, acceptRequest(0, 0, x))
      .message(0, heartbeat(0, 0, 2));
    one.timer('catch-up');
    expect(one.of('fetch')).to.be.empty;
    expect(one.of('set-timer').map(({ timer }) => timer)).to.include('catch-up');
  });

  it('persists a fetched entry unless it has already accepted the same decree', () => {
    const one = new OneAgent(1)
      .message(0, acceptRequest(1, 0, y))
      .message(2, heartbeat(2, 2, 3))
      .timer('catch-up');
    const before = one.records.length;
    one.fetched(2, 0, x).fetched(2, 1, y).fetched(2, 2, NO_OP);
    expect(one.records.slice(before).filter(({ verdict }) => verdict === 'learnt')).to.deep.equal([
      { verdict: 'learnt', entry: 0, peer: 2, decree: x },
      { verdict: 'learnt', entry: 2, peer: 2, decree: NO_OP },
    ]);
    expect(one.committed).to.equal(3);
  });

  it('leaves the promise, the accepted values and the timers unchanged', () => {
    const one = laggingFollower();
    const { promised } = one.state.acceptor;
    one.fetched(0, 0, x);
    expect(one.state.acceptor.promised).to.equal(promised);
    expect(one.state.acceptor.accepted.size).to.equal(0);
    expect(one.of('set-timer')).to.be.empty;
  });

  it('cancels the fetch when it reaches the highest reported commit index', () => {
    const one = laggingFollower().fetched(0, 0, x).fetched(0, 1, y).fetched(0, 2, NO_OP);
    expect(one.of('cancel-fetch')).to.have.length(1);
    expect(one.state.catchup.source).to.equal(undefined);
  });

  it('learns the same entries from a batch as from single events, without intermediate commit records', () => {
    const batched = laggingFollower().fetched(0, 0, x, y, NO_OP);
    const single = laggingFollower().fetched(0, 0, x).fetched(0, 1, y).fetched(0, 2, NO_OP);
    const learnt = ({ records }: OneAgent): unknown => records.filter(({ verdict }) => verdict === 'learnt');
    expect(learnt(batched)).to.deep.equal(learnt(single));
    expect(batched.committed).to.equal(3);
    expect(batched.of('cancel-fetch')).to.have.length(1);
    const indices = ({ records }: OneAgent): number =>
      records.filter(({ verdict }) => verdict === 'committed').length;
    expect([indices(batched), indices(single)]).to.deep.equal([0, 2]);
  });

  it('steps down and discards the rest of a batch when a fetched entry differs from its own proposal', () => {
    const one = new OneAgent(0).campaign();
    one.message(1, promise(0, 0, { length: 1, roundvalue: accepted_at(0, x) })).durable();
    one.state.catchup.source = agentIndex(1);
    one.fetched(1, 0, y, y);
    expect(one.state.proposer.term).to.equal(undefined);
    expect(one.committed).to.equal(1);
    expect(one.records.filter(({ verdict }) => verdict === 'learnt')).to.have.length(1);
  });

  it('ignores entries from a peer that is not the current source', () => {
    const one = laggingFollower().fetched(2, 0, x);
    expect(one.notes).to.deep.equal(['stray-entry']);
    expect(one.committed).to.equal(0);
  });

  it('throws an invariant error when a fetched entry differs from the chosen one', () => {
    const one = laggingFollower().fetched(0, 0, x);
    expect(() => one.fetched(0, 0, y)).to.throw(InvariantError, 'one decree is chosen per entry');
  });

  it('records an entry only once when it is fetched twice', () => {
    const one = laggingFollower().fetched(0, 0, x).fetched(0, 0, x);
    expect(one.committed).to.equal(1);
    expect(one.records.filter(({ verdict }) => verdict === 'learnt')).to.have.length(1);
  });

  describe('source selection', () => {
    it('selects the peer with the highest commit index', () => {
      const one = new OneAgent(0, 5)
        .message(1, promise(0, 9, { committed: 3 }))
        .message(2, promise(0, 9, { committed: 8 }));
      one.message(3, promise(0, 9, { committed: 5 })).timer('catch-up');
      expect(one.of('fetch')).to.deep.equal([{ type: 'fetch', peer: 2, first: 0 }]);
    });

    it('switches to another peer after a fetch that returned nothing', () => {
      const one = new OneAgent(0, 5)
        .message(1, promise(0, 9, { committed: 3 }))
        .message(2, promise(0, 9, { committed: 8 }));
      const peers = [];
      for (let i = 0; i < 5; i++) {
        one.timer('catch-up');
        const { peer } = one.of('fetch')[0]!;
        peers.push(peer);
        one.step({ type: 'fetch-ended', peer, reason: 'refused' });
      }
      expect(peers).to.deep.equal([2, 1, 2, 1, 2]);
    });

    it('resumes from the same peer after an interrupted fetch that returned entries', () => {
      const one = laggingFollower()
        .fetched(0, 0, x)
        .step({ type: 'fetch-ended', peer: agentIndex(0), reason: 'lost' });
      one.timer('catch-up');
      expect(one.of('fetch')).to.deep.equal([{ type: 'fetch', peer: 0, first: 1 }]);
    });

    it('ignores the end of a fetch from another peer', () => {
      const one = laggingFollower().step({ type: 'fetch-ended', peer: agentIndex(2), reason: 'old' });
      expect(one.state.catchup.source).to.equal(0);
    });

    it('as a new leader, fetches committed entries from the peer that reported them instead of proposing them (faults 52)', () => {
      const one = new OneAgent(0).campaign();
      one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 2, committed: 2 }));
      expect(one.of('fetch')).to.deep.equal([{ type: 'fetch', peer: 1, first: 0 }]);
      expect(one.state.proposer.term).to.include({ gap: 2, next: 2 });
      one.fetched(1, 0, x).fetched(1, 1, y);
      expect(one.committed).to.equal(2);
      expect(one.state.proposer.term).to.not.equal(undefined);
    });
  });
});
