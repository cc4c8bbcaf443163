import { expect } from 'chai';

import { NO_OP } from '../../../src/core/types/decree.js';
import { entry } from '../../../src/core/types/ids.js';
import { MAX_ENTRIES_IN_FLIGHT, MAX_RETRANSMITTED_ENTRIES } from '../../../src/core/types/limits.js';
import { MessageType } from '../../../src/core/types/message.js';
import type { Value } from '../../../src/core/types/value.js';
import {
  accepted,
  accepted_at,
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
const y = decree('y', 65538);
const z = decree('z', 65539);

function proposals(one: OneAgent, to = 1): [number, Value][] {
  return one
    .of('send')
    .filter((effect) => effect.to === to)
    .map(({ message }) => message)
    .filter((message) => message.type === MessageType.AcceptRequest)
    .map((message) => [message.entry, message.request.noset ? 'no-op' : message.value]);
}

describe('core, proposer (spec.md, "Elections and leadership")', () => {
  describe('a campaign', () => {
    it('persists its round before it sends any Prepare (trace 5)', () => {
      const one = new OneAgent(0);
      one.fast_disk = false;
      one.campaign();
      expect(one.records).to.deep.equal([{ verdict: 'used', round: 0, entry: 0 }]);
      expect(one.of('send').map(({ to, after, alone }) => [to, after, alone])).to.deep.equal([
        [1, 1, true],
        [2, 1, true],
      ]);
      expect(one.sent(MessageType.Prepare)[0]).to.include({ entry: 0, round: 0 });
    });

    it('uses its lowest round above every round that it has seen', () => {
      const one = new OneAgent(1)
        .message(0, nack(0, 0))
        .message(2, prepare(0, 8))
        .timer('leader')
        .timer('election');
      expect(one.state.proposer.candidate?.round).to.equal(10);
    });

    it('records its own promise last, and counts it only when it is durable', () => {
      const one = new OneAgent(0, 5).campaign();
      one.message(1, promise(0, 0));
      expect(one.state.acceptor.promised.round, 'before a quorum is within reach').to.equal(-1);
      one.fast_disk = false;
      one.message(2, promise(0, 0));
      expect(one.records.at(-1)).to.include({ verdict: 'promised', round: 0, owner: 0 });
      one.message(3, promise(0, 0)).message(4, promise(0, 0));
      expect(one.state.proposer.term, 'all peers have promised, but its own promise is not durable').to.equal(
        undefined,
      );
      one.durable();
      expect(one.of('term-start')).to.deep.equal([{ type: 'term-start', round: 0 }]);
    });

    it('counts each agent once, and only Promises for its own round (trace 5, faults 46)', () => {
      const one = new OneAgent(0, 5).campaign();
      for (let i = 0; i < 4; i++) one.message(1, promise(0, 0));
      one.message(2, promise(0, 5)).message(3, promise(0, 10));
      expect(one.notes).to.deep.equal(['stale-promise']);
      expect(one.state.acceptor.promised.round).to.equal(-1);
    });

    it('waits for a Promise for every entry including holes, and requests the first missing one again', () => {
      const one = new OneAgent(0).campaign();
      one.message(1, promise(0, 0, { length: 3 })).message(1, promise(2, 0, { length: 3 }));
      expect(one.state.proposer.term).to.equal(undefined);
      one.timer('prepare');
      const again = one.of('send').map(({ to, message }) => [to, (message as never)['entry']]);
      expect(again).to.deep.equal([
        [1, 1],
        [2, 0],
      ]);
      one.message(1, promise(1, 0, { length: 3 }));
      expect(one.state.proposer.term?.round).to.equal(0);
    });

    it('treats a report as incomplete if its length is below a reported entry (`length` absent)', () => {
      const one = new OneAgent(0).campaign();
      one.message(1, promise(4, 0, { roundvalue: accepted_at(0, x), length: 0 }));
      expect(one.state.proposer.term).to.equal(undefined);
    });

    it('needs no Promises and proposes nothing below the highest reported commit index', () => {
      const one = new OneAgent(0).campaign();
      one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 10, committed: 10 }));
      expect(one.state.proposer.term).to.include({ gap: 10, next: 10 });
      expect(proposals(one)).to.be.empty;
    });

    it('fails on a Nack with a higher promise, backs off, and retries in a higher round', () => {
      const one = new OneAgent(0).campaign().message(1, nack(0, 7));
      expect(one.state.proposer.candidate).to.equal(undefined);
      expect(one.of('set-timer')).to.deep.equal([
        { type: 'set-timer', timer: 'election', min_ms: 1, max_ms: 400 },
      ]);
      expect(one.of('send'), 'no immediate Prepare (trace 9)').to.be.empty;
      one.timer('election');
      expect(one.state.proposer.candidate?.round).to.equal(9);
      one.message(2, nack(9, 11));
      expect(one.of('set-timer')[0]).to.include({ max_ms: 800 });
    });

    it('ignores a Nack for another round or without a higher promise (faults 47)', () => {
      const one = new OneAgent(0).campaign().message(1, nack(3, 7));
      expect(one.notes).to.deep.equal(['stale-nack']);
      one.message(1, nack(0, 0));
      expect(one.state.proposer.candidate?.round).to.equal(0);
    });

    it('fails without increasing the back-off when a majority has a live leader', () => {
      const one = new OneAgent(0).campaign();
      const leader = addresses(3)[2];
      one.message(1, nack(0, 0, leader)).message(1, nack(0, 0, leader));
      expect(one.state.proposer.candidate, 'two Nacks from one agent count once').to.not.equal(undefined);
      one.message(2, nack(0, 0, leader));
      expect(one.state.proposer.candidate).to.equal(undefined);
      expect(one.of('set-timer')[0]).to.include({ timer: 'election', max_ms: 200 });
    });

    it('continues while new Promises arrive, and times out when none does', () => {
      const one = new OneAgent(0).campaign().message(1, promise(0, 0, { length: 9 }));
      expect(one.timer('try').of('set-timer')).to.deep.include({
        type: 'set-timer',
        timer: 'try',
        min_ms: 800,
        max_ms: 800,
      });
      one.message(1, promise(0, 0, { length: 9 }));
      one.timer('try');
      expect(one.state.proposer.candidate, 'a duplicate is not progress').to.equal(undefined);
    });

    it('ends on a Heartbeat or AcceptRequest from a leader', () => {
      for (const message of [heartbeat(2, 2), acceptRequest(0, 2, x)]) {
        const one = new OneAgent(0).campaign().message(2, message);
        expect(one.state.proposer.candidate).to.equal(undefined);
        expect(one.state.election.leader).to.equal(2);
      }
    });

    it('succeeds without any message in a single-node cluster', () => {
      const one = new OneAgent(0, 1).step({ type: 'start' });
      expect(one.of('set-timer')).to.deep.equal([
        { type: 'set-timer', timer: 'election', min_ms: 0, max_ms: 0 },
      ]);
      one.timer('election');
      expect(one.state.proposer.term?.round).to.equal(0);
      one.client(1, hello()).client(1, ask(1, 'x'));
      expect(one.replyTexts()).to.deep.equal(['1: x at 0']);
      expect(one.of('send')).to.be.empty;
      expect(one.timer('progress').effects).to.deep.include({
        type: 'set-timer',
        timer: 'progress',
        min_ms: 400,
        max_ms: 400,
      });
    });
  });

  describe('at the start of a term', () => {
    it('proposes in its own round the value that was accepted in the highest round (trace 4)', () => {
      const one = new OneAgent(4, 5).campaign();
      const r = one.state.proposer.candidate!.round;
      one.message(0, promise(0, r, { roundvalue: accepted_at(0, x), length: 1 }));
      one.message(1, promise(0, r, { roundvalue: accepted_at(0, x), length: 1 }));
      expect(proposals(one)).to.deep.equal([[0, 'x']]);
      const two = new OneAgent(4, 5).campaign();
      two.message(0, promise(0, r, { roundvalue: accepted_at(0, x), length: 1 }));
      two.message(1, promise(0, r, { roundvalue: accepted_at(2, y), length: 1 }));
      expect(proposals(two)).to.deep.equal([[0, 'y']]);
      expect(two.sent(MessageType.AcceptRequest)[0]).to.include({ round: 4, value: 'y' });
    });

    it('proposes the values that its own acceptor holds when it promises', () => {
      const one = new OneAgent(0)
        .message(2, acceptRequest(0, 2, z))
        .timer('leader')
        .timer('election');
      one.message(1, promise(0, 3));
      expect(proposals(one)).to.deep.equal([[0, 'z']]);
    });

    it('fills holes with no-ops (faults 51)', () => {
      const one = new OneAgent(0).campaign();
      one.message(1, promise(0, 0, { length: 3 })).message(1, promise(1, 0, { length: 3 }));
      one.message(1, promise(2, 0, { roundvalue: accepted_at(0, x), length: 3 }));
      expect(proposals(one)).to.deep.equal([
        [0, 'no-op'],
        [1, 'no-op'],
        [2, 'x'],
      ]);
      expect(one.sent(MessageType.AcceptRequest)[0]!.request).to.deep.equal({ id: 0, no: 0, noset: true });
    });

    it('also uses values from incomplete reports', () => {
      const one = new OneAgent(0, 5).campaign();
      one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 2 })); // entry 1 is missing
      one.message(2, promise(0, 0)).message(3, promise(0, 0));
      expect(proposals(one)).to.deep.equal([
        [0, 'x'],
        [1, 'no-op'],
      ]);
    });

    it('sends a Heartbeat, and proposes new values after all inherited ones', () => {
      const one = new OneAgent(0).client(1, hello()).client(1, ask(1, 'new')).campaign();
      one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 1 }));
      expect(one.sent(MessageType.Heartbeat)).to.have.length(2);
      expect(proposals(one)).to.deep.equal([
        [0, 'x'],
        [1, 'new'],
      ]);
    });

    it('applies the in-flight limit to inherited entries', () => {
      const one = new OneAgent(0).campaign();
      const length = MAX_ENTRIES_IN_FLIGHT + 2;
      for (let e = 0; e < length; e++) one.message(1, promise(e, 0, { length }));
      expect(one.state.proposer.term!.in_flight.size).to.equal(MAX_ENTRIES_IN_FLIGHT);
      one.client(1, hello()).client(1, ask(1, 'x'));
      expect(one.state.clients.queue).to.have.length(1);
      for (let e = 0; e < 3; e++) one.message(1, accepted(e, 0, NO_OP));
      expect(proposals(one)).to.deep.equal([[length, 'x']]);
      expect(one.state.clients.queue).to.be.empty;
    });
  });

  describe('counting votes', () => {
    it('requires a majority of distinct agents, and counts its own vote only when it is durable', () => {
      const one = new OneAgent(0, 5).campaign().message(1, promise(0, 0)).message(2, promise(0, 0));
      one.client(1, hello());
      one.fast_disk = false;
      one.client(1, ask(1, 'x'));
      const own = decree('x', 1, 1);
      for (let i = 0; i < 3; i++) one.message(1, accepted(0, 0, own));
      one.message(2, accepted(0, 0, own));
      expect(one.committed, 'two peers have voted, and its own vote is not durable (faults 45)').to.equal(0);
      one.durable();
      expect(one.committed).to.equal(1);
      expect(one.replyTexts()).to.deep.equal(['1: x at 0']);
    });

    it('commits without its own vote if the peers form a majority', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      one.fast_disk = false;
      one.client(1, ask(1, 'x')).message(1, accepted(0, 0, decree('x', 1, 1)));
      expect(one.committed).to.equal(0);
      one.message(2, accepted(0, 0, decree('x', 1, 1)));
      expect(one.committed).to.equal(1);
    });

    it('ignores an Accepted for another round, value or entry (faults 45)', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      expect(one.message(1, accepted(0, 3, decree('x', 1, 1))).notes).to.deep.equal(['stale-accepted']);
      expect(one.message(1, accepted(0, 0, decree('other', 1, 1))).notes).to.deep.equal([
        'accepted-otherwise',
      ]);
      expect(one.message(1, accepted(0, 0, decree('x', 1, 2))).notes).to.deep.equal(['accepted-otherwise']);
      one.message(1, accepted(7, 0, decree('x', 1, 1)));
      expect(one.committed).to.equal(0);
    });

    it('commits in order, so an entry chosen beyond a hole waits', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'a')).client(1, ask(2, 'b'));
      one.message(1, accepted(1, 0, decree('b', 1, 2)));
      expect([one.committed, ...one.replyTexts()]).to.deep.equal([0]);
      one.message(1, accepted(0, 0, decree('a', 1, 1)));
      expect([one.committed, ...one.replyTexts()]).to.deep.equal([2, '1: a at 0', '2: b at 1']);
      expect(one.of('committed')).to.deep.equal([{ type: 'committed', committed: 2 }]);
    });

    it('sends AcceptRequests before its own record is durable', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      one.fast_disk = false;
      one.client(1, ask(1, 'x'));
      for (const { after } of one.of('send')) expect(after).to.equal(0);
    });
  });

  describe('retransmission', () => {
    it('resends an unchosen entry after a full tick, unbatched, to the peers that have not voted', () => {
      const one = new OneAgent(0, 5).campaign().message(1, promise(0, 0)).message(2, promise(0, 0));
      one
        .client(1, hello())
        .client(1, ask(1, 'x'))
        .message(1, accepted(0, 0, decree('x', 1, 1)));
      expect(one.timer('accept').of('send'), 'the first tick may directly follow the proposal').to.be.empty;
      one.timer('accept');
      expect(one.of('send').map(({ to, alone }) => [to, alone])).to.deep.equal([
        [2, true],
        [3, true],
        [4, true],
      ]);
    });

    it('resends a limited number of entries, oldest first', () => {
      const one = new OneAgent(0).lead();
      for (let n = 1; n <= 40; n++) one.client(n, hello()).client(n, ask(1, `v${n}`));
      one.timer('accept').timer('accept');
      const again = proposals(one);
      expect(again).to.have.length(MAX_RETRANSMITTED_ENTRIES);
      expect(again[0]).to.deep.equal([0, 'v1']);
    });
  });

  describe('at the end of a term', () => {
    function leader(): OneAgent {
      return new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
    }
    function expectOver(one: OneAgent): void {
      expect(one.of('step-down')).to.have.length(1);
      expect(one.state.proposer.term).to.equal(undefined);
      expect(one.state.proposer.own_votes).to.be.empty;
      const cleared = one.of('clear-timer').map(({ timer }) => timer);
      expect(cleared).to.include.members(['heartbeat', 'accept', 'progress']);
    }

    it('steps down on a Nack with a higher promise and immediately campaigns in a higher round', () => {
      const one = leader().message(1, nack(0, 5));
      expectOver(one);
      expect(one.sent(MessageType.Prepare)[0]).to.include({ round: 6 });
    });

    it('steps down and waits if the Nack names another leader', () => {
      const one = leader().message(1, nack(0, 5, addresses(3)[2]));
      expectOver(one);
      expect(one.sent(MessageType.Prepare)).to.be.empty;
      expect(one.of('set-timer')).to.deep.include({
        type: 'set-timer',
        timer: 'leader',
        min_ms: 400,
        max_ms: 400,
      });
    });

    it('steps down on a Heartbeat with a higher round', () => {
      expectOver(leader().message(2, heartbeat(2, 2)));
    });

    it('steps down on an AcceptRequest with a higher round', () => {
      expectOver(leader().message(2, acceptRequest(0, 2, y)));
    });

    it('steps down without sending its commit index when it learns a decree that differs from its proposal (trace 12)', () => {
      const one = leader();
      one.message(2, promise(9, 9, { committed: 1 })).timer('catch-up');
      expect(one.of('fetch')).to.have.length(1);
      one.fetched(2, 0, y);
      expectOver(one);
      expect(one.of('send')).to.be.empty;
      expect(one.committed).to.equal(1);
      expect(one.timer('heartbeat').of('send')).to.be.empty;
    });

    it('remains leader on a Nack without a higher promise, on a higher Prepare and on lower rounds', () => {
      const one = new OneAgent(1).lead();
      one
        .message(2, nack(1, 1, addresses(3)[0]))
        .message(2, nack(1, 0))
        .message(0, nack(0, 9));
      one.message(2, prepare(0, 5));
      expect(one.sent(MessageType.Nack)[0], 'the leader names itself as the live leader').to.include({
        leaderport: '7002',
      });
      one.message(0, heartbeat(0, 0)).message(0, acceptRequest(0, 0, x));
      expect(one.state.proposer.term?.round).to.equal(1);
    });

    it('never reuses the round, and ignores late votes for it', () => {
      const one = leader()
        .message(1, nack(0, 0))
        .message(2, heartbeat(2, 2))
        .timer('leader')
        .timer('election');
      expect(one.state.proposer.candidate?.round).to.equal(3);
      one.message(1, accepted(0, 0, decree('x', 1, 1)));
      expect(one.committed, 'a late vote for the ended term').to.equal(0);
    });

    it('proposes only one value per entry until the term ends', () => {
      const one = leader().client(2, hello()).client(2, ask(1, 'second'));
      one.timer('accept').timer('accept');
      expect(proposals(one)).to.deep.equal([
        [0, 'x'],
        [1, 'second'],
      ]);
    });
  });

  it('proposes nothing for entries that it knows to be chosen', () => {
    const one = new OneAgent(0).campaign();
    one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 2 }));
    one.state.learner.chosen.set(entry(1), y);
    one.message(1, promise(1, 0, { length: 2 }));
    expect(proposals(one)).to.deep.equal([[0, 'x']]);
    one.state.learner.chosen.set(entry(2), z);
    one.client(1, hello()).client(1, ask(1, 'new'));
    expect(proposals(one)).to.deep.equal([[3, 'new']]);
  });
});
