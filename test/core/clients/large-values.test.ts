import { expect } from 'chai';

import { TICKS_PER_TIMEOUT } from '../../../src/core/clients/connections.js';
import { errorText } from '../../../src/core/types/errors.js';
import { entry, round } from '../../../src/core/types/ids.js';
import {
  MAX_HELD_LENGTH,
  MAX_LARGE_VALUE_COST,
  MAX_VALUE_COST,
  MAX_VOTED_LENGTH,
  RETAINED_VALUE_LENGTH,
} from '../../../src/core/types/limits.js';
import { MessageType } from '../../../src/core/types/message.js';
import {
  agent,
  accepted,
  accepted_at,
  acceptRequest,
  ask,
  decree,
  heartbeat,
  hello,
  prepare,
} from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

const LARGE = 'x'.repeat(MAX_VALUE_COST + 1);
const LARGEST = 'x'.repeat(MAX_LARGE_VALUE_COST);

const transportOpen = { type: 'large-value-transport', refusal: undefined } as const;

/** Returns a leader whose first client has submitted a large value. */
function submitLarge(value = LARGE): OneAgent {
  return new OneAgent().lead().client(1, hello()).client(1, ask(1, value));
}

/** Commits entry `e` with a vote that omits the value. */
function choose(one: OneAgent, e: number, no: number): OneAgent {
  return one.accept(e, '', one.session, no);
}

describe('core, large values (spec.md, "Large values")', () => {
  describe('client requests', () => {
    it('proposes a large value only after the transport is open', () => {
      const one = submitLarge();
      expect(one.of('open-transport')).to.have.length(1);
      expect(one.sent(MessageType.AcceptRequest)).to.be.empty;
      expect(one.step(transportOpen).sent(MessageType.AcceptRequest)).to.have.length(2);
      expect(choose(one, 0, 1).replyTexts()).to.deep.equal([`1: ${LARGE} at 0`]);
    });

    it('delays later requests of the same client, but not those of other clients', () => {
      const one = submitLarge().client(1, ask(2, 'small')).client(2, hello()).client(2, ask(1, 'other'));
      expect(one.of('open-transport'), 'the transport is requested only once').to.be.empty;
      one.step(transportOpen);
      const flights = [...one.state.proposer.term!.in_flight.values()];
      expect(flights.map(({ decree: { value } }) => value)).to.deep.equal(['other', LARGE, 'small']);
    });

    it('checks the transport again for each large value', () => {
      const one = submitLarge().step(transportOpen);
      expect(one.client(1, ask(2, LARGE)).of('open-transport')).to.have.length(1);
      expect(one.state.proposer.term!.in_flight.size).to.equal(1);
    });

    it('fails with value-too-large, the limit and the cause if the transport is unavailable', () => {
      const one = submitLarge().client(1, ask(2, 'small'));
      const replies = one
        .step({ type: 'large-value-transport', refusal: '10.0.0.1:7002 runs an older release' })
        .replies();
      const text = `the value exceeds the current limit of ${MAX_VALUE_COST} bytes as escaped JSON: 10.0.0.1:7002 runs an older release`;
      expect(replies.map((reply) => 'error' in reply && reply.error)).to.deep.equal([
        errorText('value-too-large', text),
      ]);
      expect(one.state.proposer.term!.in_flight.size, 'the next request is proposed').to.equal(1);
    });

    it('rejects a value above 1 MiB even if the transport is open', () => {
      const one = submitLarge(LARGEST).step(transportOpen);
      expect(one.replyTexts(), 'a value of the maximum size').to.be.empty;
      expect(
        one
          .client(1, ask(2, `${LARGEST}x`))
          .step(transportOpen)
          .replyTexts(),
      ).to.deep.equal(['2: value-too-large']);
    });

    it('fails with overloaded, and never proposes the value, if the transport does not open in time', () => {
      const one = submitLarge();
      for (let tick = 0; tick < TICKS_PER_TIMEOUT; tick++) one.timer('requests');
      expect(one.timer('requests').replyTexts()).to.deep.equal(['1: overloaded']);
      expect(one.step(transportOpen).sent(MessageType.AcceptRequest)).to.be.empty;
    });

    it('responds to a retry without the transport, even if the entry must be loaded from the journal', () => {
      const one = choose(submitLarge().step(transportOpen), 0, 1);
      one.state.learner.retained_length = RETAINED_VALUE_LENGTH + 1;
      const [load] = one.client(2, hello()).client(1, ask(1, LARGE)).of('load');
      const stored = { entry: entry(0), round: round(0), decree: decree(LARGE, one.session, 1) };
      one.step({ type: 'loaded', stored, retry: load!.retry });
      expect(one.replyTexts()).to.deep.equal([`1: ${LARGE} at 0`]);
    });

    it('redirects a waiting request when the term ends, and checks the transport again in the next term', () => {
      const one = submitLarge().message(1, acceptRequest(0, 10, decree('of another')));
      expect(one.replyTexts()).to.deep.equal(['redirected to 7002']);
      one.lead();
      expect(one.client(2, hello()).client(2, ask(1, LARGE)).of('open-transport')).to.have.length(1);
    });
  });

  describe('in flight', () => {
    it('proposes at most two values of the maximum size at a time and queues the rest', () => {
      const one = new OneAgent().lead().client(1, hello());
      for (let no = 1; no <= 4; no++) one.client(1, ask(no, LARGEST)).step(transportOpen);
      expect(one.state.proposer.term!.in_flight.size).to.equal(2);
      choose(one, 0, 1);
      expect(one.state.proposer.term!.in_flight.size).to.equal(2);
      for (const [e, no] of [
        [1, 2],
        [2, 3],
        [3, 4],
      ] as const) {
        choose(one, e, no);
      }
      expect(one.state.proposer.term!).to.include({ large_length: 0, next: 4 });
      expect(one.committed).to.equal(4);
    });

    it('does not count the time in transit towards a stall', () => {
      const one = submitLarge().step(transportOpen);
      for (let ticks = 0; ticks < 20; ticks++) {
        one.step({ type: 'timer', timer: 'progress', is_in_transit: true });
      }
      expect(one.timer('progress').timer('progress').of('step-down')).to.be.empty;
      expect(one.timer('progress').of('step-down')).to.have.length(1);
    });

    it('rejects a vote without a value if it is for a small value or for another request', () => {
      const one = submitLarge().step(transportOpen);
      expect(one.accept(0, '', one.session, 7).notes).to.include('accepted-otherwise');
      const other = submitLarge('small');
      expect(other.accept(0, '', other.session, 1).notes).to.include('accepted-otherwise');
    });
  });

  describe('on an acceptor', () => {
    it('does not promise to a candidate of an older release that lacks a committed large value', () => {
      const one = new OneAgent(0).message(2, acceptRequest(0, 5, decree(LARGE)));
      one.message(2, heartbeat(2, 5, 1)).timer('leader');
      one.state.learner.configuration = { cluster: 'c', format: 2 };
      one.step({ type: 'older', members: [agent(1)] });
      expect(one.message(1, prepare(0, 7)).notes).to.deep.equal(['left-behind']);
      expect(one.sent(MessageType.Promise)).to.be.empty;
      expect(one.message(1, prepare(1, 7)).sent(MessageType.Promise)).to.have.length(1);
    });

    it('accepts a large value and omits it from Accepted and Nack messages', () => {
      const one = new OneAgent(0).message(2, acceptRequest(0, 5, decree(LARGEST)));
      expect(one.sent(MessageType.Accepted)).to.deep.equal([accepted(0, 5, decree(''))]);
      expect(one.message(1, prepare(0, 1)).sent(MessageType.Nack)[0]?.roundvalue.round).to.equal(-1);
    });

    it('also omits medium-sized values from votes, except for a basic member', () => {
      const long = 'x'.repeat(MAX_VOTED_LENGTH + 1);
      const one = new OneAgent(0).step({ type: 'older', members: [agent(2)] });
      one.message(2, acceptRequest(0, 5, decree(long)));
      expect(one.sent(MessageType.Accepted)).to.deep.equal([accepted(0, 5, decree(long))]);
      one.step({ type: 'older', members: [] });
      one.message(2, acceptRequest(1, 5, decree(long)));
      expect(one.sent(MessageType.Accepted)).to.deep.equal([accepted(1, 5, decree(''), 1)]);
      one.message(2, acceptRequest(2, 5, decree(long.slice(1))));
      expect(one.sent(MessageType.Accepted)).to.deep.equal([accepted(2, 5, decree(long.slice(1)), 2)]);
      const leader = submitLarge(long);
      expect(leader.accept(0, '', leader.session, 1).committed).to.equal(1);
    });

    it('accepts only the next uncommitted large value when the memory limit is reached', () => {
      const one = new OneAgent(0)
        .message(2, acceptRequest(0, 5, decree('first')))
        .message(2, heartbeat(2, 5, 1));
      one.state.acceptor.held_length = MAX_HELD_LENGTH;
      expect(one.message(2, acceptRequest(2, 5, decree(LARGE))).notes).to.include('too-far-behind');
      expect(one.message(2, acceptRequest(2, 5, decree('small'))).sent(MessageType.Accepted)).to.have.length(
        1,
      );
      expect(one.message(2, acceptRequest(1, 5, decree(LARGE))).sent(MessageType.Accepted)).to.have.length(1);
    });

    it('rejects a value above 1 MiB', () => {
      const one = new OneAgent(0).message(2, acceptRequest(0, 5, decree(`${LARGEST}x`)));
      expect(one.notes).to.include('value-too-large');
    });

    it('reports complete values to a candidate, two of the maximum size per Prepare', () => {
      const one = new OneAgent(0);
      for (let e = 0; e < 4; e++) one.message(2, acceptRequest(e, 5, decree(LARGEST, 65537, e + 1)));
      one.timer('leader');
      const reported = one.message(1, prepare(0, 7)).sent(MessageType.Promise);
      expect(reported.map(({ entry }) => entry)).to.deep.equal([0, 1]);
      expect(reported[0]?.roundvalue).to.deep.equal(accepted_at(5, decree(LARGEST)));
    });
  });
});
