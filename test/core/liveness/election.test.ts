import { expect } from 'chai';

import { ownRound } from '../../../src/core/liveness/election.js';
import type { TimerName } from '../../../src/core/types/event.js';
import { FIRST_CHECK_ENTRY } from '../../../src/core/types/limits.js';
import { entry } from '../../../src/core/types/ids.js';
import { MessageType } from '../../../src/core/types/message.js';
import { DEFAULT_TIMES } from '../../../src/core/state/state.js';
import {
  accepted,
  acceptRequest,
  addresses,
  ask,
  decree,
  heartbeat,
  hello,
  nack,
  prepare,
  promise,
} from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const x = decree('x');

/** Returns the last setting of `timer` in the latest step, as [minimum, maximum] in milliseconds. */
function set(one: OneAgent, timer: TimerName): [number, number] | undefined {
  const last = one
    .of('set-timer')
    .filter((effect) => effect.timer === timer)
    .at(-1);
  return last && [last.min_ms, last.max_ms];
}

describe('core, election (spec.md, "Liveness")', () => {
  it('defaults to the timeouts of the original specification', () => {
    expect(DEFAULT_TIMES).to.include({ heartbeat_ms: 200, leader_timeout_ms: 400, election_wait_ms: 200 });
  });

  describe('an agent without a leader', () => {
    it('campaigns after one leader timeout and a random delay, without any client request', () => {
      const one = new OneAgent(0).step({ type: 'start' });
      expect(set(one, 'leader')).to.deep.equal([400, 400]);
      one.timer('leader');
      expect(set(one, 'election')).to.deep.equal([1, 200]);
      one.timer('election');
      expect(one.sent(MessageType.Prepare)).to.have.length(2);
    });

    it('cancels its campaign timer when it receives a Heartbeat', () => {
      const one = new OneAgent(0).timer('leader').message(2, heartbeat(2, 2));
      expect(one.of('clear-timer').map(({ timer }) => timer)).to.include('election');
      one.timer('election');
      expect(one.state.proposer.candidate).to.equal(undefined);
    });

    it('doubles the election delay after each failure up to 3.2 s, and resets it after following a leader', () => {
      const one = new OneAgent(0);
      const delays = [];
      for (let i = 0; i < 7; i++) {
        one.timer('election').timer('try');
        delays.push(set(one, 'election')?.[1]);
      }
      expect(delays).to.deep.equal([400, 800, 1600, 3200, 3200, 3200, 3200]);
      one.message(2, heartbeat(2, one.state.seen + 2)).timer('leader');
      expect(set(one, 'election')).to.deep.equal([1, 200]);
    });

    it('lengthens the election delay in proportion to the voters, if there are more than five', () => {
      const delays = [3, 5, 10, 31].map((voters) => set(new OneAgent(0, voters).timer('leader'), 'election'));
      expect(delays.map((delay) => delay?.[1])).to.deep.equal([200, 200, 400, 1240]);
    });

    it('lengthens the election delay in proportion to a long leader timeout, but only after a failed election', () => {
      const delays = [100, 400, 4000].map((leader_timeout_ms) => {
        const one = new OneAgent(1, 3, { leader_timeout_ms });
        const after_leader = set(one.message(0, heartbeat(0, 0)).timer('leader'), 'election');
        const after_candidate = set(one.message(2, prepare(0, 2)).timer('leader'), 'election');
        return [after_leader?.[1], after_candidate?.[1]];
      });
      expect(delays).to.deep.equal([
        [200, 200],
        [200, 200],
        [200, 2000],
      ]);
    });

    it('limits a campaign to two leader timeouts, multiplied by the back-off', () => {
      const one = new OneAgent(0);
      const tries = [];
      for (let i = 0; i < 6; i++) {
        tries.push(set(one.timer('election'), 'try')?.[0]);
        one.timer('try');
      }
      expect(tries).to.deep.equal([800, 1600, 3200, 6400, 12_800, 12_800]);
    });

    it('sends nothing at startup when the leader timeout is very long', () => {
      const one = new OneAgent(0, 3, { leader_timeout_ms: 10 ** 9 }).step({ type: 'start' });
      expect(set(one, 'leader')).to.deep.equal([10 ** 9, 10 ** 9]);
      expect(one.of('send')).to.be.empty;
    });
  });

  describe('a follower', () => {
    it('resets the leader timer on a Heartbeat or AcceptRequest at or above its promise', () => {
      const one = new OneAgent(1);
      expect(set(one.message(0, heartbeat(0, 0)), 'leader')).to.deep.equal([400, 400]);
      expect(one.of('follow')).to.deep.equal([{ type: 'follow', leader: 0 }]);
      expect(set(one.message(0, acceptRequest(0, 0, x)), 'leader')).to.deep.equal([400, 400]);
      expect(one.of('follow')).to.be.empty;
    });

    it('does not reset the leader timer on a Prepare, Promise, Nack, Accepted or stale Heartbeat', () => {
      const one = new OneAgent(1).message(0, prepare(0, 3)).message(0, heartbeat(0, 3));
      for (const message of [prepare(0, 3), promise(0, 3), nack(3, 3), accepted(0, 3, x), heartbeat(0, 0)]) {
        one.message(message.type === MessageType.Heartbeat ? 2 : 0, message);
        expect(set(one, 'leader'), String(message.type)).to.equal(undefined);
      }
    });

    it('drops its leader and schedules a campaign after the leader timeout', () => {
      const one = new OneAgent(1).message(0, heartbeat(0, 0)).timer('leader');
      expect(one.of('follow')).to.deep.equal([{ type: 'follow', leader: undefined }]);
      expect(set(one, 'election')).to.deep.equal([1, 200]);
    });

    it('responds to a Heartbeat below its promise with a Nack that contains the promised round', () => {
      const one = new OneAgent(1).message(2, prepare(0, 5)).timer('leader').message(0, heartbeat(0, 0));
      expect(one.sent(MessageType.Nack)[0]).to.include({ round: 0, promised: 5, leaderaddress: '' });
      expect(one.state.election.leader).to.equal(undefined);
    });

    it('follows the owner of its promise on a Heartbeat without a round', () => {
      const one = new OneAgent(1).message(0, prepare(0, 3)).message(0, heartbeat(0, 0));
      expect(one.of('follow')).to.deep.equal([{ type: 'follow', leader: 0 }]);
      expect(one.sent(MessageType.Nack)).to.be.empty;
    });

    it('rejects the round 0 of that owner, because its commit notifications would never count', () => {
      const notifying = { ...heartbeat(0, 0), committed: entry(5) };
      const one = new OneAgent(1).message(0, prepare(0, 3)).message(0, notifying);
      expect(one.sent(MessageType.Nack)).to.have.length(1);
    });

    it('ignores a Heartbeat that names another leader or uses a round promised to another agent (faults 50)', () => {
      const one = new OneAgent(1).message(0, prepare(0, 3));
      one.message(2, { ...heartbeat(0, 3) });
      expect(one.notes).to.deep.equal(['foreign-heartbeat']);
      one.message(2, heartbeat(2, 3));
      expect(one.notes).to.deep.equal(['foreign-heartbeat']);
      expect(one.state.election.confirmed).to.equal(false);
    });

    it('follows the leader with the higher round when two leaders send Heartbeats (faults 50)', () => {
      const one = new OneAgent(1).message(0, acceptRequest(0, 3, x)).message(2, heartbeat(2, 5));
      one.message(2, acceptRequest(0, 5, x)).message(0, heartbeat(0, 3));
      expect(one.state.election.leader).to.equal(2);
      expect(one.sent(MessageType.Nack)).to.have.length(1);
    });
  });

  describe('a promise', () => {
    it('blocks other proposers for one leader timeout, which a duplicate Prepare does not extend', () => {
      const one = new OneAgent(1).timer('leader').message(0, prepare(0, 3));
      expect(set(one, 'leader')).to.deep.equal([400, 400]);
      expect(one.of('clear-timer').map(({ timer }) => timer)).to.deep.equal(['election']);
      expect(set(one.message(0, prepare(0, 3)), 'leader')).to.equal(undefined);
      expect(one.message(2, prepare(0, 5)).sent(MessageType.Nack)).to.have.length(1);
      expect(one.timer('leader').message(2, prepare(0, 5)).sent(MessageType.Promise)).to.have.length(1);
    });

    it('extends the timeout only for a candidate that requests a higher entry than before', () => {
      const one = new OneAgent(1).message(0, prepare(0, 3));
      const restarts = (e: number): boolean => set(one.message(0, prepare(e, 3)), 'leader') !== undefined;
      expect([5, 5, 4, FIRST_CHECK_ENTRY, 6].map(restarts)).to.deep.equal([true, false, false, false, true]);
      one.message(0, heartbeat(0, 3));
      expect(restarts(7), 'after the election').to.equal(false);
      one.campaign();
      expect(restarts(8), 'during its own campaign').to.equal(false);
    });

    it('does not redirect clients to a candidate before its first Heartbeat', () => {
      const one = new OneAgent(1).message(0, prepare(0, 3)).client(1, hello());
      expect(one.replyTexts()).to.be.empty;
      expect(one.message(0, heartbeat(0, 3)).replyTexts()).to.deep.equal(['redirected to 7001']);
    });
  });

  describe('a leader', () => {
    it('sends a Heartbeat with its round and commit index every 200 ms', () => {
      const one = new OneAgent(0).lead().log('x', 1).timer('heartbeat');
      expect(one.sent(MessageType.Heartbeat)[0]).to.deep.equal(heartbeat(0, 0, 1));
      expect(set(one, 'heartbeat')).to.deep.equal([200, 200]);
    });

    it('does not step down while idle', () => {
      const one = new OneAgent(0).lead();
      for (let i = 0; i < 20; i++) expect(one.timer('progress').of('step-down')).to.be.empty;
    });

    it('steps down when none of its proposals is chosen for two timeouts', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      one.timer('progress').timer('progress');
      expect(one.of('step-down')).to.be.empty;
      one.timer('progress');
      expect(one.of('step-down')[0]).to.include({ reason: 'none of its proposals were chosen' });
      expect(one.replyTexts()).to.deep.equal(['1: leadership-lost']);
      expect(set(one, 'leader')).to.deep.equal([400, 400]);
      expect(one.timer('heartbeat').of('send')).to.be.empty;
    });

    it('does not step down while entries are being chosen', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      for (let i = 0; i < 10; i++) {
        one.client(1, ask(i, `v${i}`));
        if (i > 0) one.accept(i - 1, `v${i - 1}`, 1, i - 1);
        expect(one.timer('progress').of('step-down')).to.be.empty;
      }
    });

    it('steps down when its disk stalls for two timeouts, even though followers accept its proposals (faults 30)', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      one.fast_disk = false;
      const reasons = [];
      for (let i = 0; i < 4; i++) {
        if (one.state.proposer.term !== undefined) {
          one
            .client(1, ask(i, `v${i}`))
            .accept(i, `v${i}`, 1, i)
            .accept(i, `v${i}`, 1, i, 2);
        }
        reasons.push(
          ...one
            .timer('progress')
            .of('step-down')
            .map(({ reason }) => reason),
        );
      }
      expect(one.committed).to.be.above(2);
      expect(reasons).to.deep.equal(['its disk is not completing writes']);
    });

    it('does not compare the progress of a new term with that of the previous term', () => {
      const one = new OneAgent(0).lead();
      one.log('a', 1).log('b', 2).timer('progress');
      one.message(1, nack(0, 1));
      one.message(1, promise(2, 3, { committed: 2 }));
      expect(one.state.proposer.term?.round).to.equal(3);
      one.client(1, hello()).log('c', 3).log('d', 4).client(1, ask(5, 'e')).timer('progress');
      expect(one.state.election.idle_ticks, 'both terms chose two entries').to.equal(0);
    });

    it('campaigns again when catch-up of missing entries makes no progress', () => {
      const one = new OneAgent(0).campaign().message(1, promise(0, 0, { length: 5, committed: 5 }));
      expect(one.of('fetch')).to.deep.equal([{ type: 'fetch', peer: 1, first: 0 }]);
      one.timer('progress').timer('progress').timer('progress');
      expect(one.of('step-down')).to.have.length(1);
      expect(one.sent(MessageType.Prepare)[0]).to.include({ entry: 0, round: 3 });
    });

    it('campaigns again when catch-up makes no progress, even though later entries are chosen', () => {
      const one = new OneAgent(0).campaign().message(1, promise(0, 0, { length: 5, committed: 5 }));
      one.client(1, hello());
      const tries = [];
      for (let i = 0; i < 3; i++) {
        one
          .client(1, ask(i, `v${i}`))
          .accept(5 + i, `v${i}`, 1, i)
          .timer('progress');
        tries.push(one.of('step-down').length);
      }
      expect(tries).to.deep.equal([0, 0, 1]);
      expect(one.sent(MessageType.Prepare)[0]).to.include({ entry: 0, round: 3 });
    });

    it('does not step down while catch-up makes progress', () => {
      const one = new OneAgent(0).campaign().message(1, promise(0, 0, { length: 9, committed: 9 }));
      for (let e = 0; e < 9; e++) {
        expect(
          one
            .fetched(1, e, decree(`v${e}`, 1, e))
            .timer('progress')
            .of('step-down'),
        ).to.be.empty;
      }
      expect(one.committed).to.equal(9);
    });

    it('still reports its own round while it campaigns for a new round after a change of voters', () => {
      const one = new OneAgent(0).lead().removeThirdVoter();
      expect([one.state.proposer.term, ownRound(one.state)]).to.deep.equal([undefined, 0]);
      const { round } = one.state.proposer.candidate!;
      expect(ownRound(one.durable().state)).to.equal(round);
      expect(ownRound(one.message(1, heartbeat(1, round + 1)).state)).to.equal(undefined);
    });

    it('waits for the leader timeout after a Nack that has a higher promise and names another leader', () => {
      const one = new OneAgent(0)
        .lead()
        .message(1, nack(0, 5, addresses(3)[2]))
        .timer('leader');
      expect(set(one, 'election')).to.deep.equal([1, 200]);
    });
  });
});
