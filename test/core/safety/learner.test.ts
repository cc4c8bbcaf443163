import { expect } from 'chai';

import { newAgent } from '../../../src/core/agent.js';
import { NO_OP } from '../../../src/core/types/decree.js';
import { entry } from '../../../src/core/types/ids.js';
import { InvariantError } from '../../../src/core/state/invariants.js';
import {
  advance,
  evict,
  isKnownChosen,
  learnChosen,
  mustBeLoaded,
  wasExecuted,
} from '../../../src/core/safety/learner.js';
import { RETAINED_ENTRIES, RETAINED_VALUE_LENGTH } from '../../../src/core/types/limits.js';
import { acceptRequest, config, decree, heartbeat, prepare } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const x = decree('x');
const y = decree('y', 65538);

describe('core, learner (spec.md, "Commit notifications")', () => {
  it('does not treat an accepted entry as chosen (trace 7)', () => {
    const one = new OneAgent(1).message(0, acceptRequest(0, 0, x));
    expect(isKnownChosen(one.state, entry(0))).to.equal(false);
    expect(one.committed).to.equal(0);
  });

  it("commits entries accepted in the notification's round below its commit index", () => {
    const one = new OneAgent(1).message(0, acceptRequest(0, 0, x)).message(0, acceptRequest(1, 0, y));
    one.message(0, heartbeat(0, 0, 1));
    expect(one.committed).to.equal(1);
    expect(one.of('committed')).to.deep.equal([{ type: 'committed', committed: 1 }]);
  });

  it('commits an entry that is accepted after the notification arrived', () => {
    const one = new OneAgent(1).message(0, heartbeat(0, 0, 2));
    one.message(0, acceptRequest(1, 0, y));
    expect(one.committed).to.equal(0);
    one.message(0, acceptRequest(0, 0, x));
    expect(one.committed).to.equal(2);
  });

  it('uses the commit index in an AcceptRequest as a notification', () => {
    const one = new OneAgent(1).message(0, acceptRequest(0, 0, x)).message(0, acceptRequest(1, 0, y, 1));
    expect(one.committed).to.equal(1);
  });

  it('commits nothing on a notification from a lower or higher round', () => {
    const one = new OneAgent(1).message(0, acceptRequest(0, 3, x)).message(2, heartbeat(2, 5, 1));
    expect(one.committed, 'higher').to.equal(0);
    const two = new OneAgent(1).message(0, acceptRequest(0, 3, x)).message(0, heartbeat(0, 0, 1));
    expect(two.committed, 'lower').to.equal(0);
  });

  it('ignores a notification below its promise (trace 12)', () => {
    const one = new OneAgent(1)
      .message(0, acceptRequest(0, 0, x))
      .timer('leader')
      .message(2, prepare(0, 2));
    one.message(0, heartbeat(0, 0, 1));
    expect(one.committed).to.equal(0);
  });

  it('ignores a notification from an agent that does not own the round (faults 50)', () => {
    const one = new OneAgent(1).message(0, acceptRequest(0, 0, x)).message(2, heartbeat(2, 0, 1));
    expect(one.notes).to.include('foreign-heartbeat');
    expect(one.committed).to.equal(0);
    const two = new OneAgent(1).message(2, heartbeat(2, 0, 1)).message(0, acceptRequest(0, 0, x));
    expect(two.committed, "the notification arrived before the round's owner was known").to.equal(0);
  });

  it('keeps the notification with the highest round, and within a round the highest index', () => {
    const one = new OneAgent(1).message(0, heartbeat(0, 0, 9)).message(0, heartbeat(0, 0, 4));
    expect(one.state.learner.commit_notification).to.include({ round: 0, committed: 9 });
    one.message(2, heartbeat(2, 2, 3)).message(0, heartbeat(0, 0, 99));
    expect(one.state.learner.commit_notification).to.include({ round: 2, committed: 3 });
  });

  it('handles a commit index far beyond its log without iterating up to it (faults 49)', () => {
    const one = new OneAgent(1).message(0, acceptRequest(0, 0, x)).message(0, heartbeat(0, 0, 10 ** 15));
    expect(one.committed).to.equal(1);
    one.message(0, acceptRequest(10 ** 15 - 1, 0, y, 10 ** 15)).message(0, heartbeat(0, 0, 2 * 10 ** 15));
    expect(one.state.learner.chosen.size).to.equal(2);
  });

  it('throws an invariant error when two decrees are chosen for one entry', () => {
    const { learner } = newAgent(config(0));
    learnChosen(learner, entry(0), x);
    learnChosen(learner, entry(0), { ...x });
    expect(() => learnChosen(learner, entry(0), y)).to.throw(
      InvariantError,
      'one decree is chosen per entry',
    );
  });

  describe('applying entries (spec.md, "Applying entries")', () => {
    it('advances the commit index up to the first hole and returns a verdict for each entry', () => {
      const { learner } = newAgent(config(0));
      for (const [e, chosen] of [x, NO_OP, x, y].entries()) learnChosen(learner, entry(e), chosen);
      learnChosen(learner, entry(5), x);
      const verdicts = advance(learner).map(({ verdict }) => verdict);
      expect(verdicts).to.deep.equal([
        { kind: 'new' },
        { kind: 'no-op' },
        { kind: 'executed', entry: 0 },
        { kind: 'new' },
      ]);
      expect(learner.committed).to.equal(4);
      expect([0, 1, 2, 3, 5].map((e) => wasExecuted(learner, entry(e)))).to.deep.equal([
        true,
        false,
        false,
        true,
        false,
      ]);
    });

    it('does not mistake a client value with noset for a no-op', () => {
      const { learner } = newAgent(config(0));
      learnChosen(learner, entry(0), { ...x, noset: true });
      expect(advance(learner)[0]!.verdict).to.deep.equal({ kind: 'new' });
    });

    it('records for each of 20,000 entries whether it was executed', () => {
      const { learner } = newAgent(config(0));
      for (let e = 0; e < 20_000; e++) {
        learnChosen(learner, entry(e), e % 3 === 0 ? NO_OP : decree('v', 1 + e));
      }
      advance(learner);
      for (let e = 0; e < 20_000; e += 7) expect(wasExecuted(learner, entry(e))).to.equal(e % 3 !== 0);
      expect(wasExecuted(learner, entry(20_000))).to.equal(false);
    });
  });

  describe('memory', () => {
    it('evicts the oldest entries above the entry limit', () => {
      const agent = newAgent(config(0));
      for (let e = 0; e < RETAINED_ENTRIES + 5; e++) learnChosen(agent.learner, entry(e), decree('v', 1, e));
      advance(agent.learner);
      evict(agent);
      expect(agent.learner.retained).to.equal(5);
      expect(agent.learner.chosen.size).to.equal(RETAINED_ENTRIES);
      expect(mustBeLoaded(agent, entry(4))).to.equal(true);
      expect(mustBeLoaded(agent, entry(5))).to.equal(false);
      expect(isKnownChosen(agent, entry(0)), 'an evicted entry is still known to be chosen').to.equal(true);
    });

    it('evicts the oldest entries above the length limit', () => {
      const agent = newAgent(config(0));
      const large = 'v'.repeat(RETAINED_VALUE_LENGTH / 4);
      for (let e = 0; e < 6; e++) learnChosen(agent.learner, entry(e), decree(large, 1, e));
      advance(agent.learner);
      evict(agent);
      expect(agent.learner.retained).to.equal(2);
      expect(agent.learner.retained_length).to.equal(RETAINED_VALUE_LENGTH);
    });

    it('retains only the configured length', () => {
      const agent = newAgent(config(0, 3, { retained_length: 25 }));
      for (let e = 0; e < 6; e++) learnChosen(agent.learner, entry(e), decree('v'.repeat(10), 1, e));
      advance(agent.learner);
      evict(agent);
      expect(agent.learner).to.include({ retained: 4, retained_length: 20 });
    });

    it('retains no large value on a witness', () => {
      const agent = newAgent(config(0, 3, { is_witness: true }));
      for (const [e, length] of [1 << 20, 10].entries()) {
        learnChosen(agent.learner, entry(e), decree('v'.repeat(length), 1, e));
      }
      advance(agent.learner);
      evict(agent);
      expect(agent.learner).to.include({ retained: 1, retained_length: 10 });
    });

    it('never evicts uncommitted entries', () => {
      const agent = newAgent(config(0));
      for (let e = 1; e < RETAINED_ENTRIES + 50; e++) learnChosen(agent.learner, entry(e), x);
      advance(agent.learner);
      evict(agent);
      expect(agent.learner.retained).to.equal(0);
      expect(agent.learner.chosen.size).to.equal(RETAINED_ENTRIES + 49);
    });
  });
});
