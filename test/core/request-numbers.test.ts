import { expect } from 'chai';
import { clientId, entry, requestNumber, type RequestNumber } from '../../src/core/types/ids.js';
import {
  MAX_ENTRIES_IN_FLIGHT,
  MAX_NUMBERS_PER_SESSION,
  RETAINED_ENTRIES,
} from '../../src/core/types/limits.js';
import type { ClientRequest } from '../../src/core/types/message.js';
import { RawValue } from '../../src/core/types/value.js';
import { TICKS_PER_TIMEOUT } from '../../src/core/clients/connections.js';
import {
  accepted,
  accepted_at,
  agent,
  ask,
  connection,
  decree,
  hello,
  NO_OP,
  promise,
} from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

/** Resumes session `id` on connection `n` and returns the next request number from the response. */
function next(one: OneAgent, id = 1, n = 77): RequestNumber | undefined {
  const [reply] = one.client(n, hello(id)).replies(n);
  return reply !== undefined && 'request' in reply ? reply.request.no : undefined;
}

/**
 * Returns a new leader whose Promises reported the commit index `committed`, followed by the accepted decrees `tail`.
 */
function leaderAfter(committed: number, ...tail: ReturnType<typeof decree>[]): OneAgent {
  const one = new OneAgent(1).campaign();
  const { round } = one.state.proposer.candidate!;
  const length = committed + tail.length;
  tail.forEach((logged, i) => {
    one.message(0, promise(committed + i, round, { roundvalue: accepted_at(0, logged), length, committed }));
  });
  if (tail.length === 0) one.message(0, promise(committed, round, { length, committed }));
  expect(one.state.proposer.term?.gap).to.equal(committed);
  return one;
}

/** Completes the last `load` effect with the given decree. */
function loaded(one: OneAgent, logged: ReturnType<typeof decree>): OneAgent {
  const [load] = one.of('load');
  expect(load, 'a load effect').to.not.equal(undefined);
  return one.step({
    type: 'loaded',
    stored: { entry: load!.entry, round: 0 as never, decree: logged },
    retry: load!.retry,
  });
}

describe('core, request numbers (spec.md, "Exactly-once execution")', () => {
  describe('the next request number of a resumed session', () => {
    it('is 1 if the session has sent no request', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      expect(next(one)).to.equal(1);
    });

    it('exceeds every executed number, regardless of execution order', () => {
      const one = new OneAgent(0).lead().log('x', 7).log('y', 3);
      expect(next(one)).to.equal(8);
    });

    it('exceeds the numbers in flight from the previous connection', () => {
      const one = new OneAgent(0).lead().log('x', 1).client(1, ask(2, 'y'));
      expect(next(one)).to.equal(3);
    });

    it('exceeds the numbers of queued requests', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= MAX_ENTRIES_IN_FLIGHT; no++) {
        one.client(100 + (no >> 6), hello()).client(100 + (no >> 6), ask(no, 'x'));
      }
      const { request } = one.client(1, hello()).replies()[0] as { request: { id: number } };
      one.client(1, ask(41, 'x'));
      expect(one.state.clients.queue).to.have.length(1);
      expect(next(one, request.id)).to.equal(42);
    });

    it('exceeds the evicted numbers', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= MAX_NUMBERS_PER_SESSION + 5; no++) one.log('x', no);
      expect(next(one)).to.equal(MAX_NUMBERS_PER_SESSION + 6);
    });

    it('exceeds the numbers of requests inherited from earlier leaders', () => {
      const one = leaderAfter(0, decree('x', 1, 5), decree('y', 1, 4));
      expect(next(one)).to.equal(6);
    });

    it('never exceeds the maximum safe integer', () => {
      const one = new OneAgent(0).lead().log('x', Number.MAX_SAFE_INTEGER);
      expect(next(one)).to.equal(Number.MAX_SAFE_INTEGER);
      expect(one.client(77, ask(Number.MAX_SAFE_INTEGER, 'y')).replyTexts(77)[0]).to.match(
        /: number-reused$/,
      );
    });

    it('is sent only after the leader has caught up, while a new session starts immediately', () => {
      const one = leaderAfter(2);
      expect(next(one)).to.equal(undefined);
      expect(one.client(77, ask(9, 'z')).replyTexts(77)).to.be.empty;
      expect(one.client(2, hello()).replyTexts(2)).to.have.length(1);
      expect(one.fetched(0, 0, decree('x', 1, 5)).replyTexts(77), 'one entry is still missing').to.be.empty;
      const [greeting] = one.fetched(0, 1, decree('y', 1, 8)).replies(77);
      expect(greeting).to.have.nested.property('request.no', 9);
      expect(
        one.state.proposer.term!.in_flight.get(entry(2))?.decree.value,
        'the queued request is proposed',
      ).to.equal('z');
      expect(one.state.clients.waiting_connections.size).to.equal(0);
    });

    it('is sent immediately for a session created in the current term', () => {
      const one = leaderAfter(2).client(1, hello());
      const { id } = (one.replies()[0] as { request: { id: number } }).request;
      one.client(1, ask(1, 'x'));
      expect(next(one, id)).to.equal(2);
    });

    it('is replaced by a no-leader error if catch-up does not finish before the timeout', () => {
      const one = leaderAfter(2);
      next(one);
      one.client(77, ask(9, 'z'));
      for (let tick = 0; tick < TICKS_PER_TIMEOUT; tick++) {
        expect(one.timer('requests').replyTexts(77)).to.be.empty;
      }
      expect(one.timer('requests').replyTexts(77)).to.deep.equal(['0: no-leader', '9: no-leader']);
      expect(one.state.clients.waiting_connections.size).to.equal(0);
    });
  });

  describe('a request number reused for a different value', () => {
    it('is rejected without a log entry if the first request was executed', () => {
      const one = new OneAgent(0).lead().log('x', 1).client(1, ask(1, 'other'));
      expect(one.replyTexts()).to.deep.equal(['1: number-reused']);
      expect(one.replies()[0])
        .to.include({ entry: 0 })
        .and.deep.include({ request: { id: 1, no: 1, noset: false } });
      expect(one.of('persist')).to.be.empty;
      expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: x at 0']);
    });

    it('is rejected even if the first response is no longer cached', () => {
      const one = new OneAgent(0, 3, { has_app: true })
        .lead()
        .client(1, hello())
        .client(1, ask(1, 'x'))
        .step({ type: 'app-attached', first: entry(1) });
      expect(one.accept(0, 'x', one.session, 1).replyTexts()).to.deep.equal(['1: answer-forgotten']);
      expect(one.client(1, ask(1, 'other')).replyTexts()).to.deep.equal(['1: number-reused']);
    });

    it('is rejected if either value is empty', () => {
      const one = new OneAgent(0).lead().log('x', 1).log('', 2);
      expect(one.client(1, ask(1, '')).replyTexts()).to.deep.equal(['1: number-reused']);
      expect(one.client(1, ask(2, 'x')).replyTexts()).to.deep.equal(['2: number-reused']);
      expect(one.client(1, ask(2, '')).replyTexts()).to.deep.equal(['2:  at 1']);
    });

    it('is rejected as soon as the first request, still in flight, is committed', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      expect(one.client(1, ask(1, 'other')).client(1, ask(1, 'x')).effects).to.be.empty;
      expect(one.accept(0, 'x', 1, 1).replyTexts()).to.deep.equal([
        '1: number-reused',
        '1: x at 0',
        '1: x at 0',
      ]);
    });

    it("is rejected without waiting for the application's response to the first request", () => {
      const one = new OneAgent(0, 3, { has_app: true })
        .lead()
        .step({ type: 'app-attached', first: entry(0) });
      one.client(1, hello()).client(1, ask(1, 'x')).client(1, ask(1, 'other'));
      expect(one.accept(0, 'x', 1, 1).replyTexts()).to.deep.equal(['1: number-reused']);
      expect(one.step({ type: 'app-response', entry: entry(0), value: 'X' }).replyTexts()).to.deep.equal([
        '1: X at 0',
      ]);
    });

    it("leaves no waiter for the application's response if the first request has timed out", () => {
      const one = new OneAgent(0, 3, { has_app: true })
        .lead()
        .step({ type: 'app-attached', first: entry(0) });
      one.client(1, hello()).client(1, ask(1, 'x'));
      for (let tick = 0; tick <= TICKS_PER_TIMEOUT; tick++) one.timer('requests');
      expect(one.client(1, ask(1, 'other')).accept(0, 'x', 1, 1).replyTexts()).to.deep.equal([
        '1: number-reused',
      ]);
      expect(one.state.clients.answers.waiters.size).to.equal(0);
    });

    it('is rejected if both requests were queued', () => {
      const one = new OneAgent(0).lead();
      for (let i = 0; i < MAX_ENTRIES_IN_FLIGHT; i++) {
        const n = 100 + (i >> 6);
        if (one.state.clients.connections.get(connection(n)) === undefined) one.client(n, hello());
        one.client(n, ask(i, `v${i}`));
      }
      const { id } = (one.client(1, hello()).replies()[0] as { request: { id: number } }).request;
      one.client(1, ask(1, 'x')).client(1, ask(1, 'other'));
      expect(one.state.clients.queue).to.have.length(2);
      for (let i = 0; i < 2; i++) one.accept(i, `v${i}`, 1, i);
      expect(one.state.clients.queue).to.be.empty;
      for (let i = 2; i < MAX_ENTRIES_IN_FLIGHT; i++) one.accept(i, `v${i}`, 1 + (i >> 6), i);
      expect(one.accept(MAX_ENTRIES_IN_FLIGHT, 'x', id, 1).replyTexts()).to.deep.equal([
        '1: number-reused',
        `1: x at ${MAX_ENTRIES_IN_FLIGHT}`,
      ]);
    });

    it('is rejected after loading the first request from the journal', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= RETAINED_ENTRIES + 1; no++) one.log(`v${no}`, no, 1 + (no >> 7));
      const { session } = one.state.clients.connections.get(connection(1))!;
      one.client(1, ask(1, 'other'));
      expect(one.replyTexts()).to.be.empty;
      expect(loaded(one, decree('v1', session, 1)).replyTexts()).to.deep.equal(['1: number-reused']);
      one.client(1, ask(1, 'v1'));
      expect(loaded(one, decree('v1', session, 1)).replyTexts()).to.deep.equal(['1: v1 at 0']);
      expect(one.state.clients.connections.get(connection(1))!.outstanding).to.equal(0);
    });

    it('is rejected if its entry is skipped because an earlier entry has the same number', () => {
      for (const [value, expected] of [
        ['other', '1: number-reused'],
        ['x', '1: x at 1'],
      ] as const) {
        const one = new OneAgent(0).lead().client(1, hello()).client(2, hello()).client(2, ask(1, 'first'));
        // An entry of a later leader is learned beyond a hole, so the session table does not contain it yet.
        one.state.catchup.source = agent(1);
        one.fetched(1, 1, decree('x', 1, 1)).client(1, ask(1, value));
        one.message(1, accepted(2, 0, decree(value, 1, 1)));
        expect(one.accept(0, 'first', 2, 1).replyTexts()).to.deep.equal([expected]);
      }
    });

    it('gets session-expired instead of number-reused if the number has been evicted', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= MAX_NUMBERS_PER_SESSION + 1; no++) one.log('x', no);
      for (const value of ['x', 'other']) {
        expect(one.client(1, ask(1, value)).replyTexts()).to.deep.equal(['1: session-expired']);
      }
    });
  });

  it('is detected without parsing either value', () => {
    const one = new OneAgent(0).lead().client(1, hello());
    class Unparsed extends RawValue {
      override get text(): string {
        throw new Error('it was parsed');
      }
    }
    const raw = (value: string): ClientRequest => ({
      ...ask(1, ''),
      value: new Unparsed(Buffer.from(value)),
    });
    one.client(1, raw('"x"'));
    const flight = one.state.proposer.term!.in_flight.get(entry(0))!;
    one.message(1, { ...accepted(0, 0, decree('', 1, 1)), value: flight.decree.value });
    expect(one.client(1, raw('"y"')).replies()[0])
      .to.have.property('error')
      .that.matches(/^number-reused: /);
    expect(one.client(1, raw('"x"')).replies()[0]).to.have.property('type', 8);
  });

  it("gets leadership-lost if another leader's decree was chosen for the inherited entry", () => {
    // The inherited entries exceed the in-flight limit, and a no-op turns out to be chosen for the last one.
    const tail = Array.from({ length: MAX_ENTRIES_IN_FLIGHT + 1 }, (_, i) => decree(`v${i}`, 1, i + 1));
    const one = leaderAfter(0, ...tail);
    const last = MAX_ENTRIES_IN_FLIGHT;
    one.client(1, hello(1)).client(1, ask(last + 1, `v${last}`));
    one.state.catchup.source = agent(0);
    one.fetched(0, last, NO_OP);
    for (let e = 0; e < last; e++) one.message(0, accepted(e, 1, tail[e]!));
    expect(one.committed).to.equal(last + 1);
    expect(one.replyTexts()).to.deep.equal([`${last + 1}: leadership-lost`]);
    expect(
      one.state.learner.sessions.sessions.get(clientId(1))!.entries.has(requestNumber(last + 1)),
    ).to.equal(false);
  });
});
