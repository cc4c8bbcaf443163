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

/** The number that a client is told when it goes on with a session over a new connection. */
function next(one: OneAgent, id = 1, n = 77): RequestNumber | undefined {
  const [reply] = one.client(n, hello(id)).replies(n);
  return reply !== undefined && 'request' in reply ? reply.request.no : undefined;
}

/** An agent that was told by others, as it came to lead, how far the log is chosen and what follows. */
function leaderAfter(committed: number, ...tail: ReturnType<typeof decree>[]): OneAgent {
  const one = new OneAgent(1).stand();
  const { round } = one.state.proposer.candidate!;
  const length = committed + tail.length;
  tail.forEach((what, i) => {
    one.message(0, promise(committed + i, round, { roundvalue: accepted_at(0, what), length, committed }));
  });
  if (tail.length === 0) one.message(0, promise(committed, round, { length, committed }));
  expect(one.state.proposer.reign?.gap).to.equal(committed);
  return one;
}

/** What the journal gives back to the last `load`. */
function loaded(one: OneAgent, what: ReturnType<typeof decree>): OneAgent {
  const [load] = one.of('load');
  expect(load, 'a look into the journal').to.not.equal(undefined);
  return one.step({
    type: 'loaded',
    stored: { entry: load!.entry, round: 0 as never, decree: what },
    retry: load!.retry,
  });
}

describe('core, numbers of a session (spec.md, "Exactly-once execution")', () => {
  describe('the next unused one, told to who goes on with a session', () => {
    it('is 1 in a session that has used none', () => {
      const one = new OneAgent(0).lead().client(1, hello());
      expect(next(one)).to.equal(1);
    });

    it('lies above what was executed, in whatever order', () => {
      const one = new OneAgent(0).lead().log('x', 7).log('y', 3);
      expect(next(one)).to.equal(8);
    });

    it('lies above what is under way, whoever asked for it', () => {
      const one = new OneAgent(0).lead().log('x', 1).client(1, ask(2, 'y'));
      expect(next(one)).to.equal(3);
    });

    it('lies above what waits for a place in the log', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= MAX_ENTRIES_IN_FLIGHT; no++)
        one.client(100 + (no >> 6), hello()).client(100 + (no >> 6), ask(no, 'x'));
      const { request } = one.client(1, hello()).replies()[0] as { request: { id: number } };
      one.client(1, ask(41, 'x'));
      expect(one.state.clients.queue).to.have.length(1);
      expect(next(one, request.id)).to.equal(42);
    });

    it('lies above what is forgotten', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= MAX_NUMBERS_PER_SESSION + 5; no++) one.log('x', no);
      expect(next(one)).to.equal(MAX_NUMBERS_PER_SESSION + 6);
    });

    it('lies above what the leader proposes again for those before it', () => {
      const one = leaderAfter(0, decree('x', 1, 5), decree('y', 1, 4));
      expect(next(one)).to.equal(6);
    });

    it('is no number that can’t be written', () => {
      const one = new OneAgent(0).lead().log('x', Number.MAX_SAFE_INTEGER);
      expect(next(one)).to.equal(Number.MAX_SAFE_INTEGER);
      expect(one.client(77, ask(Number.MAX_SAFE_INTEGER, 'y')).told(77)[0]).to.match(/: number-reused$/);
    });

    it('is told when the leader has what it lacks of the past; who begins anew needn’t wait', () => {
      const one = leaderAfter(2);
      expect(next(one)).to.equal(undefined);
      expect(one.client(77, ask(9, 'z')).told(77)).to.be.empty;
      expect(one.client(2, hello()).told(2)).to.have.length(1);
      expect(one.fetched(0, 0, decree('x', 1, 5)).told(77), 'one entry is still missing').to.be.empty;
      const [greeting] = one.fetched(0, 1, decree('y', 1, 8)).replies(77);
      expect(greeting).to.have.nested.property('request.no', 9);
      expect(one.state.proposer.reign!.in_flight.get(entry(2))?.decree.value, 'what came behind').to.equal(
        'z',
      );
      expect(one.state.clients.patient.size).to.equal(0);
    });

    it('of a session that began in this reign is told at once', () => {
      const one = leaderAfter(2).client(1, hello());
      const { id } = (one.replies()[0] as { request: { id: number } }).request;
      one.client(1, ask(1, 'x'));
      expect(next(one, id)).to.equal(2);
    });

    it('is not waited for without end', () => {
      const one = leaderAfter(2);
      next(one);
      one.client(77, ask(9, 'z'));
      for (let tick = 0; tick < TICKS_PER_TIMEOUT; tick++) expect(one.timer('requests').told(77)).to.be.empty;
      expect(one.timer('requests').told(77)).to.deep.equal(['0: no-leader', '9: no-leader']);
      expect(one.state.clients.patient.size).to.equal(0);
    });
  });

  describe('one that was used before, for another value', () => {
    it('is refused when that was executed, and nothing is logged', () => {
      const one = new OneAgent(0).lead().log('x', 1).client(1, ask(1, 'other'));
      expect(one.told()).to.deep.equal(['1: number-reused']);
      expect(one.replies()[0])
        .to.include({ entry: 0 })
        .and.deep.include({ request: { id: 1, no: 1, noset: false } });
      expect(one.of('persist')).to.be.empty;
      expect(one.client(1, ask(1, 'x')).told()).to.deep.equal(['1: x at 0']);
    });

    it('is refused whatever became of the answer', () => {
      const one = new OneAgent(0, 3, { has_app: true })
        .lead()
        .step({ type: 'app-attached', first: entry(1) });
      expect(one.log('x', 1).told()).to.deep.equal(['1: answer-forgotten']);
      expect(one.client(1, ask(1, 'other')).told()).to.deep.equal(['1: number-reused']);
    });

    it('is refused for an empty value, and an empty one for another', () => {
      const one = new OneAgent(0).lead().log('x', 1).log('', 2);
      expect(one.client(1, ask(1, '')).told()).to.deep.equal(['1: number-reused']);
      expect(one.client(1, ask(2, 'x')).told()).to.deep.equal(['2: number-reused']);
      expect(one.client(1, ask(2, '')).told()).to.deep.equal(['2:  at 1']);
    });

    it('is refused once that is executed which is under way', () => {
      const one = new OneAgent(0).lead().client(1, hello()).client(1, ask(1, 'x'));
      expect(one.client(1, ask(1, 'other')).client(1, ask(1, 'x')).effects).to.be.empty;
      expect(one.accept(0, 'x', 1, 1).told()).to.deep.equal(['1: number-reused', '1: x at 0', '1: x at 0']);
    });

    it('is refused before the application answers, which others wait for', () => {
      const one = new OneAgent(0, 3, { has_app: true })
        .lead()
        .step({ type: 'app-attached', first: entry(0) });
      one.client(1, hello()).client(1, ask(1, 'x')).client(1, ask(1, 'other'));
      expect(one.accept(0, 'x', 1, 1).told()).to.deep.equal(['1: number-reused']);
      expect(one.step({ type: 'app-response', entry: entry(0), value: 'X' }).told()).to.deep.equal([
        '1: X at 0',
      ]);
    });

    it('leaves nobody waiting for the application when the first has given up', () => {
      const one = new OneAgent(0, 3, { has_app: true })
        .lead()
        .step({ type: 'app-attached', first: entry(0) });
      one.client(1, hello()).client(1, ask(1, 'x'));
      for (let tick = 0; tick <= TICKS_PER_TIMEOUT; tick++) one.timer('requests');
      expect(one.client(1, ask(1, 'other')).accept(0, 'x', 1, 1).told()).to.deep.equal(['1: number-reused']);
      expect(one.state.clients.answers.waiters.size).to.equal(0);
    });

    it('is refused when both waited for a place in the log', () => {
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
      expect(one.accept(MAX_ENTRIES_IN_FLIGHT, 'x', id, 1).told()).to.deep.equal([
        '1: number-reused',
        `1: x at ${MAX_ENTRIES_IN_FLIGHT}`,
      ]);
    });

    it('is refused after a look into the journal for what is in no memory any more', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= RETAINED_ENTRIES + 1; no++) one.log(`v${no}`, no, 1 + (no >> 7));
      const { session } = one.state.clients.connections.get(connection(1))!;
      one.client(1, ask(1, 'other'));
      expect(one.told()).to.be.empty;
      expect(loaded(one, decree('v1', session, 1)).told()).to.deep.equal(['1: number-reused']);
      one.client(1, ask(1, 'v1'));
      expect(loaded(one, decree('v1', session, 1)).told()).to.deep.equal(['1: v1 at 0']);
      expect(one.state.clients.connections.get(connection(1))!.outstanding).to.equal(0);
    });

    it('is refused when its own entry is passed over, since an earlier one holds the number', () => {
      for (const [value, told] of [
        ['other', '1: number-reused'],
        ['x', '1: x at 1'],
      ] as const) {
        const one = new OneAgent(0).lead().client(1, hello()).client(2, hello()).client(2, ask(1, 'first'));
        // A later leader's entry is learnt ahead of one that is missing: nothing tells yet that it is executed.
        one.state.catchup.source = agent(1);
        one.fetched(1, 1, decree('x', 1, 1)).client(1, ask(1, value));
        one.message(1, accepted(2, 0, decree(value, 1, 1)));
        expect(one.accept(0, 'first', 2, 1).told()).to.deep.equal([told]);
      }
    });

    it('is never said of a number that is forgotten', () => {
      const one = new OneAgent(0).lead();
      for (let no = 1; no <= MAX_NUMBERS_PER_SESSION + 1; no++) one.log('x', no);
      for (const value of ['x', 'other'])
        expect(one.client(1, ask(1, value)).told()).to.deep.equal(['1: session-expired']);
    });
  });

  it('are told from each other without parsing their values', () => {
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
    const flight = one.state.proposer.reign!.in_flight.get(entry(0))!;
    one.message(1, { ...accepted(0, 0, decree('', 1, 1)), value: flight.decree.value });
    expect(one.client(1, raw('"y"')).replies()[0])
      .to.have.property('error')
      .that.matches(/^number-reused: /);
    expect(one.client(1, raw('"x"')).replies()[0]).to.have.property('type', 8);
  });

  it('of whom another leader’s entry took the place get no answer to that', () => {
    // More is inherited than has a place in flight, and the last of it turns out to be chosen otherwise.
    const tail = Array.from({ length: MAX_ENTRIES_IN_FLIGHT + 1 }, (_, i) => decree(`v${i}`, 1, i + 1));
    const one = leaderAfter(0, ...tail);
    const last = MAX_ENTRIES_IN_FLIGHT;
    one.client(1, hello(1)).client(1, ask(last + 1, `v${last}`));
    one.state.catchup.source = agent(0);
    one.fetched(0, last, NO_OP);
    for (let e = 0; e < last; e++) one.message(0, accepted(e, 1, tail[e]!));
    expect(one.committed).to.equal(last + 1);
    expect(one.told()).to.deep.equal([`${last + 1}: leadership-lost`]);
    expect(
      one.state.learner.sessions.sessions.get(clientId(1))!.entries.has(requestNumber(last + 1)),
    ).to.equal(false);
  });
});
