import { expect } from 'chai';

import { NO_REQUEST } from '../../../src/core/types/decree.js';
import { ERROR_CODES, errorText, type ErrorCode } from '../../../src/core/types/errors.js';
import type { Event } from '../../../src/core/types/event.js';
import { clientId, entry } from '../../../src/core/types/ids.js';
import {
  MAX_ENTRIES_IN_FLIGHT,
  MAX_REQUESTS_PER_CLIENT,
  MAX_REQUESTS_QUEUED,
  MAX_SESSIONS,
  MAX_VALUE_COST,
  RETAINED_ENTRIES,
} from '../../../src/core/types/limits.js';
import { CLIENT_IDS_PER_ROUND, type ClientRequest } from '../../../src/core/types/message.js';
import { rawValue } from '../../../src/core/types/value.js';
import { TICKS_PER_TIMEOUT } from '../../../src/core/clients/connections.js';
import { ask, connection, decree, heartbeat, hello, nack, query } from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

/** Asserts that the agent retains no client state. */
function expectNoTrace(one: OneAgent): void {
  const { connections, bound, proposed, queue, waiting_connections, answers } = one.state.clients;
  expect(connections.size, 'connections').to.equal(0);
  expect(bound.size, 'bound').to.equal(0);
  expect(waiting_connections.size, 'patient').to.equal(0);
  expect(proposed.size, 'proposed').to.equal(0);
  expect(queue.length, 'queue').to.equal(0);
  expect(answers.waiters.size, 'waiters').to.equal(0);
}

function closed(one: OneAgent, n: number): OneAgent {
  return one.step({ type: 'client-closed', connection: connection(n) });
}

function ended(one: OneAgent, n: number): OneAgent {
  return one.step({ type: 'client-ended', connection: connection(n) });
}

/** Returns a leader that has evicted entry 0 from memory, so that it must be loaded from the journal. */
function leaderWithHistory(): OneAgent {
  const one = new OneAgent().lead();
  for (let no = 1; no <= RETAINED_ENTRIES + 1; no++) one.log(`v${no}`, no, 1 + (no >> 7));
  return one;
}

describe('core, clients (spec.md, "Clients")', () => {
  describe('connecting', () => {
    it("assigns a session id from the leader's round, and request number 1", () => {
      const one = new OneAgent(1).lead();
      expect(one.client(1, hello()).replyTexts()).to.deep.equal([
        `connected ${1 * CLIENT_IDS_PER_ROUND + 1}`,
      ]);
      expect(one.client(2, hello()).replyTexts(2)).to.deep.equal([
        `connected ${1 * CLIENT_IDS_PER_ROUND + 2}`,
      ]);
      expect(one.client(2, hello()).replies(2)[0]).to.have.nested.property('request.no', 1);
    });

    it('redirects the connect request and later requests from a follower to the leader', () => {
      const one = new OneAgent(0).message(2, heartbeat(2, 2));
      expect(one.client(1, hello()).replyTexts()).to.deep.equal(['redirected to 7003']);
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['redirected to 7003']);
    });

    it('keeps redirecting a redirected connection after becoming leader, until the client connects again', () => {
      const one = new OneAgent(0).message(2, heartbeat(2, 2));
      one.client(1, hello());
      one.lead();
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['redirected to 7001']);
      expect(one.client(1, hello()).replyTexts()[0]).to.match(/^connected/);
    });

    it('queues connect requests and requests during an election, and handles them in order', () => {
      const one = new OneAgent(0);
      expect(one.client(1, hello()).replyTexts()).to.be.empty;
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.be.empty;
      one.lead();
      expect(one.replyTexts()[0]).to.equal('connected 1');
      expect(one.accept(0, 'x', 1, 1).replyTexts()).to.deep.equal(['1: x at 0']);
    });

    it('redirects queued requests when a leader becomes known', () => {
      const one = new OneAgent(0).client(1, hello()).client(1, ask(1, 'x'));
      one.message(2, heartbeat(2, 2));
      expect(one.replyTexts()).to.deep.equal(['redirected to 7003', 'redirected to 7003']);
    });

    it("queues requests while the leader's address is unknown", () => {
      const one = new OneAgent(0).message(2, heartbeat(2, 2));
      const { learner } = one.state;
      const { membership } = learner;
      learner.membership = { ...membership, members: membership.members.slice(0, 2) };
      expect(one.client(1, hello()).client(1, ask(1, 'x')).replyTexts()).to.be.empty;
      learner.membership = membership;
      expect(one.message(2, heartbeat(2, 2)).replyTexts()).to.deep.equal([
        'redirected to 7003',
        'redirected to 7003',
      ]);
    });

    it('fails queued requests with no-leader after the request timeout', () => {
      const one = new OneAgent(0).client(1, hello()).client(1, ask(7, 'x'));
      for (let tick = 0; tick < TICKS_PER_TIMEOUT; tick++) {
        expect(one.timer('requests').replyTexts()).to.be.empty;
      }
      expect(one.timer('requests').replyTexts()).to.deep.equal(['0: no-leader', '7: no-leader']);
      expect(one.timer('requests').of('set-timer')).to.be.empty;
      expect(one.state.clients.ticking).to.equal(false);
      closed(one, 1);
      expectNoTrace(one);
    });

    it('copies the value of a queued request out of its receive buffer', () => {
      const raw: ClientRequest = { ...ask(7, 'x'), value: rawValue('x') };
      const one = new OneAgent().client(1, hello()).client(1, raw);
      const [, queued] = one.state.clients.connections.get(connection(1))!.waiting;
      expect(queued!.message).to.deep.equal(ask(7, 'x'));
    });

    it('limits the requests that one connection can queue while there is no leader', () => {
      const one = new OneAgent(0).client(1, hello());
      for (let no = 1; no < MAX_REQUESTS_PER_CLIENT; no++) one.client(1, ask(no, 'x'));
      expect(one.client(1, ask(200, 'x')).replyTexts()).to.deep.equal(['200: too-many-requests']);
      expect(one.client(1, hello()).replyTexts()).to.deep.equal(['0: too-many-requests']);
    });

    it('rejects a request that precedes the connect request', () => {
      const one = new OneAgent(0).lead();
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: not-connected']);
    });

    it('starts a new round when the session ids of its round are exhausted', () => {
      const one = new OneAgent(0).lead();
      one.state.proposer.term!.issued = CLIENT_IDS_PER_ROUND - 2;
      expect(one.client(1, hello()).replyTexts()).to.deep.equal([`connected ${CLIENT_IDS_PER_ROUND - 1}`]);
      expect(one.of('step-down')).to.have.length(1);
      expect(one.state.proposer.candidate?.round).to.equal(3);
    });

    it('issues only unique ids of its round when more connect requests are queued than the round has ids', () => {
      const one = new OneAgent(0);
      for (let n = 1; n <= 600; n++) {
        for (let i = 0; i < MAX_REQUESTS_PER_CLIENT; i++) one.client(n, hello());
      }
      one.lead();
      const ids = one.of('reply').map(({ message }) => ('request' in message ? message.request.id : 0));
      expect(new Set(ids).size).to.equal(ids.length);
      expect(Math.max(...ids)).to.be.below(CLIENT_IDS_PER_ROUND);
      expect(ids.length).to.equal(CLIENT_IDS_PER_ROUND - 1);
    });

    it('issues only ids of its round when one step has more connect requests than remaining ids', () => {
      const one = new OneAgent(0).lead();
      const { term } = one.state.proposer;
      term!.issued = CLIENT_IDS_PER_ROUND - 3;
      const events = [1, 2, 3, 4, 5].map((n): Event => ({
        type: 'client',
        connection: connection(n),
        message: hello(),
      }));
      one.step({ type: 'several', events });
      const ids = one.of('reply').map(({ message }) => ('request' in message ? message.request.id : 0));
      const from = term!.round * CLIENT_IDS_PER_ROUND;
      expect(ids).to.deep.equal([from + CLIENT_IDS_PER_ROUND - 2, from + CLIENT_IDS_PER_ROUND - 1]);
      expect(one.state.proposer.term, 'the ids are exhausted').to.equal(undefined);
      expect(
        one.state.clients.waiting_connections.size,
        'the remaining clients wait for the next term',
      ).to.equal(3);
    });
  });

  describe('resuming a session', () => {
    it('resumes a session of an earlier round or of the current round', () => {
      const one = new OneAgent(2).lead();
      expect(one.client(1, hello(1)).replyTexts()).to.deep.equal(['connected 1']);
      const [own] = one.client(2, hello()).replyTexts(2);
      const id = Number(own!.split(' ')[1]);
      closed(one, 2);
      expect(one.client(3, hello(id)).replyTexts(3)).to.deep.equal([own]);
    });

    it('rejects a session id that was never issued', () => {
      const one = new OneAgent(1).lead();
      for (const id of [
        CLIENT_IDS_PER_ROUND,
        CLIENT_IDS_PER_ROUND + 1,
        2 * CLIENT_IDS_PER_ROUND + 1,
        2 ** 52,
      ]) {
        expect(one.client(1, hello(id)).replyTexts(), String(id)).to.deep.equal(['0: no-such-session']);
      }
    });

    it('rejects an evicted session with session-expired', () => {
      const one = new OneAgent(1).lead();
      one.state.learner.sessions.floor = 7;
      expect(one.client(1, hello(7)).replyTexts()).to.deep.equal(['0: session-expired']);
      expect(one.client(1, hello(8)).replyTexts()).to.deep.equal(['connected 8']);
    });

    it('closes the old connection with session-taken-over when a new one resumes the session', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      one.client(2, hello(1));
      expect(one.replyTexts(2)).to.deep.equal(['connected 1']);
      expect(one.replyTexts(1)).to.deep.equal(['0: session-taken-over']);
      expect(one.of('close')).to.deep.equal([{ type: 'close', connection: connection(1) }]);
      closed(one, 1);
      expect(one.state.clients.bound.get(clientId(1))).to.equal(connection(2));
      closed(one, 2);
      expectNoTrace(one);
    });

    it('responds on the new connection to a request that was first sent on the old one', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      one.client(2, hello(1)).client(2, ask(1, 'x'));
      expect(one.of('persist')).to.be.empty;
      expect(one.accept(0, 'x', 1, 1).replyTexts(2)).to.deep.equal(['1: x at 0']);
      expect(one.replyTexts(1)).to.be.empty;
    });
  });

  describe('requests', () => {
    it('returns the value and its entry when there is no application', () => {
      const one = new OneAgent(0).lead().log('x', 1);
      expect(one.replyTexts()).to.deep.equal(['1: x at 0']);
      expect(one.log('', 2).replyTexts()).to.deep.equal(['2:  at 1']);
    });

    it("rejects another session's id, and accepts the connection's own id or none", () => {
      const one = new OneAgent(0).lead().client(1, hello());
      expect(one.client(1, ask(1, 'x', 2)).replyTexts()).to.deep.equal(['1: foreign-id']);
      expect(one.client(1, ask(1, 'x', 1)).replyTexts()).to.be.empty;
      expect(one.client(1, ask(2, 'y')).replyTexts()).to.be.empty;
      expect(
        [...one.state.proposer.term!.in_flight.values()].map(({ decree: { id, no } }) => [id, no]),
      ).to.deep.equal([
        [1, 1],
        [1, 2],
      ]);
    });

    it('proposes a value immediately only if it fits in a datagram', () => {
      for (const [value, proposed] of [
        ['x'.repeat(MAX_VALUE_COST), 1],
        ['x'.repeat(MAX_VALUE_COST + 1), 0],
        ['\n'.repeat(MAX_VALUE_COST / 6 + 1), 0],
      ] as const) {
        const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, value));
        expect(one.state.proposer.term!.in_flight.size, value.slice(0, 9)).to.equal(proposed);
      }
    });

    it('proposes a duplicate of a request in flight once and responds to both (faults 56)', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      expect(one.client(1, ask(1, 'x')).of('persist')).to.be.empty;
      expect(one.accept(0, 'x', 1, 1).replyTexts()).to.deep.equal(['1: x at 0', '1: x at 0']);
      expect(one.committed).to.equal(1);
    });

    it('returns the first response for a retry of an executed request (faults 58)', () => {
      const one = new OneAgent(0).lead().log('x', 1).log('y', 2);
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: x at 0']);
      expect(one.of('persist')).to.be.empty;
    });

    it('accepts request numbers with gaps and in descending order', () => {
      const one = new OneAgent(0).lead().log('x', 1000).log('y', 3).log('z', 500);
      expect(one.replyTexts()).to.deep.equal(['500: z at 2']);
    });

    it('rejects a retry whose number has been evicted from the session', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= 300; no++) one.log('x', no);
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: session-expired']);
      expect(one.client(1, ask(299, 'x')).replyTexts()).to.deep.equal(['299: x at 298']);
    });

    it('limits the outstanding requests per connection', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      for (let no = 1; no <= MAX_REQUESTS_PER_CLIENT; no++) {
        expect(one.client(1, ask(no, 'x')).replyTexts()).to.be.empty;
      }
      expect(one.client(1, ask(129, 'x')).replyTexts()).to.deep.equal(['129: too-many-requests']);
    });

    it('limits duplicates of a request in flight, and reports an unknown outcome for the excess', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      for (let i = 0; i < MAX_REQUESTS_PER_CLIENT; i++) {
        expect(one.client(1, ask(1, 'x')).replyTexts()).to.be.empty;
      }
      for (let i = 0; i < 10; i++) {
        expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: timeout']);
      }
      expect(one.state.clients.answers.waiters.get(entry(0))).to.have.length(MAX_REQUESTS_PER_CLIENT);
      expect(ERROR_CODES.timeout).to.equal('unknown');
    });

    it('queues requests at the in-flight limit, and returns overloaded when the queue is full', () => {
      const one = new OneAgent(0).lead();
      let n = 0;
      const fill = (count: number): void => {
        for (let i = 0; i < count; i++) {
          if (i % MAX_REQUESTS_PER_CLIENT === 0) one.client(++n, hello());
          one.client(n, ask(i, `v${i}`));
        }
      };
      fill(MAX_ENTRIES_IN_FLIGHT);
      expect(one.state.clients.queue).to.be.empty;
      fill(MAX_REQUESTS_QUEUED);
      expect(one.state.clients.queue).to.have.length(MAX_REQUESTS_QUEUED);
      one.client(999, hello());
      expect(one.client(999, ask(1, 'x')).replyTexts(999)).to.deep.equal(['1: overloaded']);

      one.accept(0, 'v0', 1, 0);
      expect(one.state.clients.queue).to.have.length(MAX_REQUESTS_QUEUED - 1);
      expect(one.state.proposer.term!.in_flight.size).to.equal(MAX_ENTRIES_IN_FLIGHT);
    });

    it('returns timeout for an unanswered request, and responds to a later retry', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      for (let tick = 0; tick < TICKS_PER_TIMEOUT; tick++) one.timer('requests');
      expect(one.timer('requests').replyTexts()).to.deep.equal(['1: timeout']);
      one.client(1, ask(1, 'x'));
      expect(one.accept(0, 'x', 1, 1).replyTexts(), 'the retry (faults 60)').to.deep.equal(['1: x at 0']);
    });

    it('fails a request in flight with leadership-lost when the term ends', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      one.message(1, nack(0, 4));
      expect(one.replyTexts()).to.deep.equal(['1: leadership-lost']);
      expect(one.state.clients.proposed.size + one.state.clients.bound.size).to.equal(0);
    });
  });

  describe('a duplicate of a pending request', () => {
    /** Returns a leader at its in-flight limit, with `copies` copies of one request in the queue. */
    function saturatedLeader(copies: number): OneAgent {
      const one = new OneAgent(0).lead();
      for (let i = 0; i < MAX_ENTRIES_IN_FLIGHT; i++) {
        const n = 100 + Math.floor(i / MAX_REQUESTS_PER_CLIENT);
        if (i % MAX_REQUESTS_PER_CLIENT === 0) one.client(n, hello());
        one.client(n, ask(i, `v${i}`));
      }
      one.client(1, hello());
      for (let i = 0; i < copies; i++) one.client(1, ask(1, 'x'));
      return one;
    }

    it("gets an unknown outcome instead of too-many-requests at the connection's limit", () => {
      const one = saturatedLeader(MAX_REQUESTS_PER_CLIENT);
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: timeout']);
      expect(one.client(1, ask(2, 'y')).replyTexts()).to.deep.equal(['2: too-many-requests']);
    });

    it('gets an unknown outcome if the term ends after the first copy was proposed', () => {
      const one = saturatedLeader(2);
      one.accept(0, 'v0', 1, 0);
      expect(one.state.clients.queue, 'the second copy is still queued').to.have.length(1);
      one.message(1, nack(0, 4));
      expect(one.replyTexts()).to.deep.equal(['1: leadership-lost', '1: leadership-lost']);
    });

    it('gets timeout instead of overloaded if the first copy was proposed', () => {
      const one = saturatedLeader(2);
      one.accept(0, 'v0', 1, 0);
      for (let tick = 0; tick <= TICKS_PER_TIMEOUT; tick++) one.timer('requests');
      expect(one.replyTexts()).to.deep.equal(['1: timeout', '1: timeout']);
    });
  });

  describe('queries', () => {
    it('returns an entry only if it is known to be chosen', () => {
      const one = new OneAgent(0);
      expect(one.client(1, query(0)).replyTexts()).to.deep.equal(['0: not-known-chosen']);
      one.lead().log('x', 1, 2);
      expect(one.client(1, query(0)).replyTexts()).to.deep.equal(['0: x at 0']);
      one.client(2, ask(2, 'accepted only'));
      expect(one.client(1, query(1)).replyTexts()).to.deep.equal(['0: not-known-chosen']);
    });

    it('loads an evicted entry from the journal', () => {
      const one = leaderWithHistory();
      one.client(1, query(0));
      const [load] = one.of('load');
      expect(load?.entry).to.equal(0);
      const stored = { entry: entry(0), round: 0 as never, decree: decree('v1', 1, 1) };
      one.step({ type: 'loaded', stored, retry: load!.retry });
      expect(one.replyTexts()).to.deep.equal(['0: v1 at 0']);
      expect(one.state.clients.connections.get(connection(1))!.outstanding).to.equal(0);
    });

    it('responds with an evicted entry before it closes a half-closed connection', () => {
      const one = leaderWithHistory();
      one.client(1, query(0));
      const { retry } = one.of('load')[0]!;
      expect(ended(one, 1).of('close')).to.be.empty;
      one.step({
        type: 'loaded',
        stored: { entry: entry(0), round: 0 as never, decree: decree('v1', 1, 1) },
        retry,
      });
      expect(one.effects.map(({ type }) => type)).to.deep.equal(['reply', 'close']);
    });

    it('retains no state if the connection closes while the entry is loading', () => {
      const one = leaderWithHistory();
      one.client(900, query(0));
      const { retry } = one.of('load')[0]!;
      closed(one, 900);
      one.step({
        type: 'loaded',
        stored: { entry: entry(0), round: 0 as never, decree: decree('v1', 1, 1) },
        retry,
      });
      expect(one.of('reply')).to.be.empty;
      expect(one.state.clients.connections.has(connection(900))).to.equal(false);
    });

    it('limits the journal loads per connection', () => {
      const one = leaderWithHistory();
      for (let i = 0; i < MAX_REQUESTS_PER_CLIENT; i++) {
        expect(one.client(900, query(0)).of('load')).to.have.length(1);
      }
      expect(one.client(900, query(0)).replyTexts(900)).to.deep.equal(['0: too-many-requests']);
    });
  });

  describe('half-closed connections', () => {
    it('closes the connection after the last response', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x')).client(1, ask(2, 'y'));
      expect(ended(one, 1).of('close')).to.be.empty;
      expect(one.accept(0, 'x', 1, 1).of('close')).to.be.empty;
      one.accept(1, 'y', 1, 2);
      expect(one.replyTexts()).to.deep.equal(['2: y at 1']);
      expect(one.of('close')).to.have.length(1);
    });

    it('closes the connection immediately if no request is outstanding', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      expect(ended(one, 1).of('close')).to.have.length(1);
    });

    it('keeps queued requests across an election and responds before closing', () => {
      const one = new OneAgent(0).client(1, hello()).client(1, hello()).client(1, ask(1, 'x'));
      expect(ended(one, 1).of('close')).to.be.empty;
      one.lead();
      const types = one.effects
        .filter(({ type }) => type === 'reply' || type === 'close')
        .map(({ type }) => type);
      expect(types).to.deep.equal(['reply', 'reply']);
      one.accept(0, 'x', 2, 1);
      expect(one.replyTexts()).to.deep.equal(['1: x at 0']);
      expect(one.of('close')).to.have.length(1);
    });

    it('responds to all queued connect requests after an election before closing', () => {
      const one = new OneAgent(0).client(1, hello()).client(1, hello());
      ended(one, 1);
      one.lead();
      const types = one.effects
        .filter(({ type }) => type === 'reply' || type === 'close')
        .map(({ type }) => type);
      expect(types).to.deep.equal(['reply', 'reply', 'close']);
    });
  });

  describe('retained state', () => {
    it('is empty after all requests are answered and all connections are closed', () => {
      const one = new OneAgent(0).lead();
      for (let n = 1; n <= 20; n++) one.log(`v${n}`, 1, n);
      for (let n = 1; n <= 20; n++) closed(one, n);
      expectNoTrace(one);
    });

    it('is empty after the request of a disconnected client is chosen', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      closed(one, 1);
      one.accept(0, 'x', 1, 1);
      expectNoTrace(one);
    });

    it('is empty after the term ends and the connections close', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x')).client(2, hello());
      one.message(2, heartbeat(2, 2));
      closed(closed(one, 1), 2);
      expectNoTrace(one);
    });

    it('keeps the session table within its limit', () => {
      const { sessions } = leaderWithHistory().state.learner;
      expect(sessions.sessions.size).to.be.at.most(MAX_SESSIONS);
    });
  });

  describe('errors (spec.md, "Errors")', () => {
    it('formats an error as its code, a colon and the text', () => {
      expect(errorText('timeout', 'why')).to.equal('timeout: why');
    });

    it('classifies every error code as definite, unknown or executed', () => {
      for (const code of Object.keys(ERROR_CODES) as ErrorCode[]) {
        expect(['definite', 'unknown', 'executed']).to.include(ERROR_CODES[code]);
      }
    });

    it('includes the id and number of the failed request', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      const [error] = one.client(1, ask(9, 'x', 77)).replies();
      expect(error)
        .to.have.property('request')
        .that.deep.equals({ ...NO_REQUEST, id: 77, no: 9 });
    });
  });

  it('ignores the close of a connection that sent no message', () => {
    const one = new OneAgent(0);
    closed(one, 5);
    expectNoTrace(one);
  });
});
