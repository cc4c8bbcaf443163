import { expect } from 'chai';

import { isAppAhead } from '../../../src/core/state/versions.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry } from '../../../src/core/types/ids.js';
import {
  ANSWER_OVERHEAD_LENGTH,
  MAX_SESSIONS,
  RETAINED_ANSWER_LENGTH,
} from '../../../src/core/types/limits.js';
import { MessageType } from '../../../src/core/types/message.js';
import {
  accepted,
  accepted_at,
  acceptRequest,
  ask,
  decree,
  heartbeat,
  hello,
  nack,
  promise,
  query,
} from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

function attached(first = 0): Event {
  return { type: 'app-attached', first: entry(first) };
}

function withApp(): OneAgent {
  return new OneAgent(0, 3, { has_app: true }).lead().step(attached());
}

function respond(one: OneAgent, e: number, value: string | undefined): OneAgent {
  return one.step({ type: 'app-response', entry: entry(e), value });
}

describe('core, application responses (spec.md, "Responses")', () => {
  it("sends the application's response after the entry is chosen", () => {
    const one = withApp().log('put a 1', 1);
    expect(one.replyTexts()).to.be.empty;
    expect(respond(one, 0, 'done').replyTexts()).to.deep.equal(['1: done at 0']);
  });

  it('refuses a new value with a lone surrogate, but responds to the retry of a logged one', () => {
    const one = new OneAgent().message(1, acceptRequest(0, 1, decree('\ud83d', 65537, 1)));
    one.lead().accept(0, '\ud83d', 65537, 1).client(1, hello(65537));
    expect(one.client(1, ask(1, '\ud83d')).replyTexts()).to.deep.equal(['1: \ud83d at 0']);
    expect(one.client(1, ask(2, '\ud83d')).replyTexts()).to.deep.equal(['2: malformed']);
    expect(one.sent(MessageType.AcceptRequest)).to.be.empty;
  });

  it('proposes no request for an application whose state is ahead of the log', () => {
    const one = new OneAgent().lead().step(attached(5)).client(1, hello());
    expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
    expect(one.step(attached(0)).sent(MessageType.AcceptRequest)).to.not.be.empty;
  });

  it('accepts a state that includes entries which a new leader has yet to commit again', () => {
    // After a power failure, the stored commit index may be behind the entries that the application has applied.
    const one = new OneAgent().message(1, acceptRequest(0, 1, decree('x', 65537, 1))).lead();
    expect(one.state.learner.committed).to.equal(0);
    expect([1, 2].map((first) => isAppAhead(one.step(attached(first)).state))).to.eql([false, true]);
  });

  it('waits for an application that is still starting', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().log('x', 1);
    expect(one.replyTexts()).to.be.empty;
    one.step(attached());
    expect(respond(one, 0, 'X').replyTexts()).to.deep.equal(['1: X at 0']);
  });

  it('responds to retries with restored responses, also after compaction', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().log('x', 1).log('y', 2);
    one.step({ type: 'recalled', answers: [[entry(0), 'X']] }).step(attached(2));
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: X at 0']);
    expect(one.client(1, ask(2, 'y')).replyTexts(), 'this response was not restored').to.deep.equal([
      '2: answer-forgotten',
    ]);
    one.step({ type: 'compacted', first: entry(2) });
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: X at 0']);
    expect(one.client(1, ask(2, 'y')).replyTexts()).to.deep.equal(['2: answer-forgotten']);
    expect(one.client(2, query(0)).replyTexts(2)).to.deep.equal(['0: compacted']);
  });

  it('lets the retry of a compacted entry wait for the snapshot from which the application starts', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().log('x', 1).log('y', 2);
    one.step({ type: 'compacted', first: entry(2) });
    one.step({ type: 'app-detached', expected: false }).step({ type: 'app-detached', expected: true });
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.be.empty;
    expect(one.client(1, ask(2, 'y')).replyTexts()).to.be.empty;
    one.step({ type: 'recalled', answers: [[entry(0), 'X']] });
    expect(one.step(attached(2)).replyTexts()).to.deep.equal(['1: X at 0', '2: answer-forgotten']);
  });

  it('lets a retry wait for a response that a repair has removed from the cache', () => {
    const one = withApp().log('x', 1);
    respond(one, 0, 'wrong').step({ type: 'app-doubted', is_doubted: true, from: entry(0) });
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.be.empty;
    one.step({ type: 'app-detached', expected: true }).step(attached());
    expect(respond(one, 0, 'right').replyTexts()).to.deep.equal(['1: right at 0']);
  });

  it('responds to a retry with the first response', () => {
    const one = withApp().log('x', 1);
    respond(one, 0, 'first');
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: first at 0']);
  });

  it('keeps the first response if the application responds twice', () => {
    const one = withApp().log('x', 1);
    respond(one, 0, 'first');
    respond(one, 0, 'the second is longer');
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: first at 0']);
    expect(one.state.clients.answers.cache.size).to.equal(1);
  });

  it('returns answer-too-large for an oversized response and for its retry', () => {
    const one = withApp().log('x', 1);
    expect(respond(one, 0, undefined).replyTexts()).to.deep.equal(['1: answer-too-large']);
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: answer-too-large']);
  });

  it('returns answer-forgotten if the response was evicted from the cache', () => {
    const one = withApp().log('x', 1).log('y', 2);
    respond(one, 0, 'a'.repeat(RETAINED_ANSWER_LENGTH / 2));
    respond(one, 1, 'b'.repeat(RETAINED_ANSWER_LENGTH / 2));
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: answer-forgotten']);
    expect(one.replies()[0]).to.have.property('entry', 0);
  });

  it("returns answer-forgotten for requests below the application's first entry", () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().log('x', 1).log('y', 2);
    one.step(attached(1));
    expect(one.replyTexts(), 'the application never receives this entry').to.deep.equal([
      '1: answer-forgotten',
    ]);
    expect(one.replies()[0]).to.have.property('entry', 0);
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: answer-forgotten']);
    expect(respond(one, 1, 'Y').replyTexts()).to.deep.equal(['2: Y at 1']);
    expect(one.log('z', 3).replyTexts()).to.be.empty;
    expect(respond(one, 2, 'Z').replyTexts()).to.deep.equal(['3: Z at 2']);
  });

  it("returns answer-forgotten for requests that are chosen later, but below the application's first entry", () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().client(1, hello());
    one.client(1, ask(1, 'x')).client(1, ask(2, 'y')).step(attached(2));
    expect(one.accept(0, 'x', one.session, 1).replyTexts()).to.deep.equal(['1: answer-forgotten']);
    expect(one.accept(1, 'y', one.session, 2).replyTexts()).to.deep.equal(['2: answer-forgotten']);
    expect(one.log('z', 3).replyTexts()).to.be.empty;
    expect(respond(one, 2, 'Z').replyTexts()).to.deep.equal(['3: Z at 2']);
  });

  it('gets a missing response from a restarted application that replays the entry', () => {
    const one = new OneAgent(0, 3, { has_app: true }).lead().log('x', 1).step(attached(1));
    one.step({ type: 'app-detached', expected: true }).step(attached());
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.be.empty;
    expect(respond(one, 0, 'X').replyTexts()).to.deep.equal(['1: X at 0']);
  });

  it('bounds the cache even if the responses are empty', () => {
    const one = withApp();
    for (let e = 0; e < 700_000; e++) respond(one, e, e % 2 === 0 ? '' : undefined);
    expect(one.state.clients.answers.cache.size).to.be.below(700_000);
    expect(one.state.clients.answers.cache.length).to.be.at.most(RETAINED_ANSWER_LENGTH);
    for (let e = 700_000; e < 700_010; e++) respond(one, e, 'x'.repeat(RETAINED_ANSWER_LENGTH));
    expect(one.state.clients.answers.cache.size).to.be.at.most(1);
    expect(one.state.clients.answers.cache.length).to.be.at.least(0);
  });

  it('keeps responses across an application restart, and regains evicted ones from the replay', () => {
    const one = withApp().log('x', 1).log('y', 2);
    respond(one, 0, 'X');
    respond(one, 1, 'a'.repeat(RETAINED_ANSWER_LENGTH - ANSWER_OVERHEAD_LENGTH));
    one.step({ type: 'app-detached', expected: true });
    expect(one.client(1, ask(2, 'y')).replyTexts()).to.have.length(1);
    expect(one.client(1, ask(1, 'x')).replyTexts(), 'the retry waits for the restarting application').to.be
      .empty;
    one.step(attached());
    expect(respond(one, 0, 'X').replyTexts()).to.deep.equal(['1: X at 0']);
  });

  it('caches responses on a follower and uses them after it becomes leader', () => {
    const one = new OneAgent(0, 3, { has_app: true }).step(attached());
    one.message(1, acceptRequest(0, 1, decree('x'))).message(1, heartbeat(1, 1, 1));
    respond(one, 0, 'X').lead().client(1, hello(65537));
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: X at 0']);
  });

  it('fails pending requests with app-left when the application disconnects permanently', () => {
    const one = new OneAgent(0, 3, { echoes: true }).lead().step(attached()).log('x', 1);
    one.client(1, ask(2, 'y'));
    one.step({ type: 'app-detached', expected: false });
    expect(one.replyTexts()).to.deep.equal(['1: app-left']);
    one.accept(1, 'y', 1, 2);
    expect(one.replyTexts(), 'with --echo, the response is the value').to.deep.equal(['2: y at 1']);
  });

  it('does not respond in place of an application that has disconnected', () => {
    const one = new OneAgent().lead().step(attached()).log('x', 1);
    one.client(1, ask(2, 'y'));
    one.step({ type: 'app-detached', expected: false });
    expect(one.accept(1, 'y', 1, 2).replyTexts(), 'a proposed request').to.be.empty;
    expect(one.client(1, ask(1, 'x')).replyTexts(), 'a retry').to.be.empty;
    expect(one.client(1, ask(3, 'z')).sent(MessageType.AcceptRequest), 'a new request').to.be.empty;
    expect(one.step(attached()).sent(MessageType.AcceptRequest)).to.not.be.empty;
    expect(respond(one, 0, 'X').replyTexts()).to.deep.equal(['1: X at 0']);
  });

  for (const event of [{ type: 'app-required' }, { type: 'app-version', version: 'v1' }] as const) {
    it(`proposes no request without an application after ${event.type}`, () => {
      const one = new OneAgent().step(event).lead().client(1, hello());
      expect(one.client(1, ask(1, 'x')).sent(MessageType.AcceptRequest)).to.be.empty;
      expect(one.step(attached()).sent(MessageType.AcceptRequest)).to.not.be.empty;
    });
  }

  it('keeps cached responses after the application disconnects permanently', () => {
    const one = new OneAgent(0, 3, { echoes: true }).lead().step(attached()).log('x', 1).log('y', 2);
    respond(one, 0, 'a'.repeat(RETAINED_ANSWER_LENGTH));
    respond(one, 1, 'Y');
    one.step({ type: 'app-detached', expected: false });
    expect(one.client(1, ask(2, 'y')).replyTexts()).to.deep.equal(['2: Y at 1']);
    expect(one.client(1, ask(1, 'x')).replyTexts(), 'an evicted response').to.deep.equal([
      '1: answer-forgotten',
    ]);
    expect(one.log('z', 3).replyTexts()).to.deep.equal(['3: z at 2']);
    one.step(attached());
    expect(
      one.client(1, ask(2, 'y')).replyTexts(),
      'a new application does not replace the response',
    ).to.deep.equal(['2: Y at 1']);
    expect(respond(one, 1, 'Z').client(1, ask(2, 'y')).replyTexts()).to.deep.equal(['2: Y at 1']);
  });

  it('ignores a response when no application is attached', () => {
    const one = new OneAgent().lead().log('x', 1);
    respond(one, 0, 'forged');
    expect(one.effects).to.be.empty;
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: x at 0']);
  });

  it('returns leadership-lost if the term ends before the application responds (faults 64)', () => {
    const one = withApp().log('x', 1);
    one.message(1, nack(0, 4));
    expect(one.replyTexts()).to.deep.equal(['1: leadership-lost']);
    expect(respond(one, 0, 'late').replyTexts()).to.be.empty;
  });

  it('responds with the executed entry when a later entry duplicates the request', () => {
    const one = new OneAgent(1);
    one.campaign();
    // An earlier leader proposed the same request in two terms, so it has two entries.
    const twice = decree('x', 1, 1);
    one.message(0, promiseWith(one, twice, 0)).message(0, promiseWith(one, twice, 1));
    expect(one.state.proposer.term?.inherited).to.deep.equal([twice, twice]);
    one.client(5, hello(1)).client(5, ask(1, 'x'));
    one.message(0, accepted(0, 1, twice));
    expect(one.replyTexts(5)).to.deep.equal(['1: x at 0']);
    one.message(0, accepted(1, 1, twice));
    expect(one.committed).to.equal(2);
    expect(one.replyTexts(5)).to.be.empty;
    expect(one.client(5, ask(1, 'x')).replyTexts(5)).to.deep.equal(['1: x at 0']);
  });

  it('returns session-expired if the session is evicted while the request is in flight', () => {
    const one = new OneAgent().lead().client(1, hello()).client(1, ask(1, 'x'));
    one.state.learner.sessions.floor = MAX_SESSIONS;
    one.accept(0, 'x', 1, 1);
    expect(one.replyTexts()).to.deep.equal(['1: session-expired']);
  });
});

function promiseWith(one: OneAgent, value: ReturnType<typeof decree>, e: number) {
  const { round } = one.state.proposer.candidate!;
  return promise(e, round, { roundvalue: accepted_at(0, value), length: 2 });
}
