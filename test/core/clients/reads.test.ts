import { expect } from 'chai';

import { TICKS_PER_TIMEOUT } from '../../../src/core/clients/connections.js';
import type { Event } from '../../../src/core/types/event.js';
import { entry, readTicket } from '../../../src/core/types/ids.js';
import { MAX_OPEN_READS, MAX_READS_SUBMITTED, FIRST_CHECK_ENTRY } from '../../../src/core/types/limits.js';
import { MessageType, type ClientRequest, type Heartbeat } from '../../../src/core/types/message.js';
import { textOf } from '../../../src/core/types/value.js';
import {
  accepted,
  accepted_at,
  ask,
  connection,
  decree,
  heartbeat,
  hello,
  nack,
  prepare,
  promise,
} from '../../support/make.js';
import { OneAgent } from '../../support/one-agent.js';

function attached(reads = true): Event {
  return { type: 'app-attached', first: entry(0), reads };
}

/** Returns a leader whose application handles reads, with a client on connection 1. */
function leader(agents = 3): OneAgent {
  const one = new OneAgent(0, agents, { has_app: true });
  if (agents === 1) one.timer('election');
  else one.lead(1);
  return one.step(attached()).client(1, hello());
}

function read(no: number, value = 'x'): ClientRequest {
  return { ...ask(no, value), read: true };
}

/** Delivers a peer's confirmation of leadership check `n`. */
function confirm(one: OneAgent, n: number, from = 1): OneAgent {
  return one.message(from, promise(FIRST_CHECK_ENTRY + n, one.state.proposer.term!.round));
}

function respond(one: OneAgent, ticket: number, value: string | undefined): OneAgent {
  return one.step({ type: 'read-answered', ticket: readTicket(ticket), value });
}

const submitted = (one: OneAgent): string[] =>
  one.of('read').flatMap(({ reads }) => reads.map(({ value }) => textOf(value)));

describe('core, overlapping leadership checks (spec.md, "Reads")', () => {
  const checksSent = (one: OneAgent): number[] =>
    one.sent(MessageType.Prepare).map(({ entry: e }) => e - FIRST_CHECK_ENTRY);

  /** Returns a leader with `count` checks in flight, each for one read that the application has served. */
  function overlapping(count: number): OneAgent {
    const one = leader();
    for (let n = 1; n <= count; n++) respond(one.client(1, read(n)), n, `v${n}`).timer('probe');
    return one;
  }

  it('starts the next check once the last one is slow, and sends it to all voters', () => {
    const one = respond(leader().client(1, read(1)), 1, 'v1');
    expect(checksSent(one.client(1, read(2)))).to.be.empty;
    expect(checksSent(one.timer('probe'))).to.deep.equal([2, 2]);
  });

  it('waits until the application has served the reads of the last check', () => {
    const one = leader().client(1, read(1)).client(1, read(2));
    expect(checksSent(one.timer('probe'))).to.be.empty;
    expect(checksSent(respond(one, 1, 'v1'))).to.deep.equal([2, 2]);
  });

  it('counts a confirmation for its own check and the earlier ones, but not for a later one', () => {
    const one = overlapping(3);
    expect(confirm(one, 2).replyTexts()).to.deep.equal(['1: v1 at 0', '2: v2 at 0']);
    expect(confirm(one, 2, 2).replyTexts()).to.be.empty;
    expect(confirm(one, 4).replyTexts(), 'a check that was never sent').to.be.empty;
    expect(confirm(one, 3).replyTexts()).to.deep.equal(['3: v3 at 0']);
  });

  it('limits the checks in flight, and then retransmits the last one', () => {
    const one = overlapping(32);
    expect(checksSent(one.client(1, read(33)))).to.be.empty;
    expect(checksSent(one.timer('probe'))).to.deep.equal([32, 32]);
    expect(confirm(one, 32).replies()).to.have.length(32);
    expect(checksSent(one)).to.include(33);
  });

  it('fails the reads of all checks when the term ends', () => {
    const one = overlapping(3).message(1, heartbeat(1, 100));
    expect(one.replyTexts().filter((text) => text.includes('leadership-lost'))).to.have.length(3);
  });

  it('times out the reads of all checks', () => {
    const one = overlapping(3);
    const replies = Array.from({ length: TICKS_PER_TIMEOUT + 1 }, () => one.timer('requests').replyTexts());
    expect(replies.flat().filter((text) => text.includes('timeout'))).to.have.length(3);
  });
});

describe('core, reads (spec.md, "Reads")', () => {
  it('responds after a majority confirms the leader, without a log entry or journal record', () => {
    const one = leader().client(1, read(1, 'k'));
    expect(one.sent(MessageType.Prepare)).to.have.length(2);
    expect(one.of('send').every(({ after }) => after === 0)).to.equal(true);
    expect(one.of('persist')).to.be.empty;
    expect(submitted(one), 'the read runs concurrently with the leadership check').to.deep.equal(['k']);
    expect(confirm(one, 1).of('read')).to.be.empty;
    expect(respond(one, 1, 'v').replyTexts()).to.deep.equal(['1: v at 0']);
    expect(one.replies()[0]).to.have.property('read', true);
    expect(one.state.learner.committed).to.equal(0);
  });

  it("withholds the application's response until a majority confirms the leader", () => {
    const one = leader().client(1, read(1)).client(1, read(2));
    expect(respond(one, 1, 'v').replyTexts()).to.be.empty;
    expect(confirm(one, 1).replyTexts()).to.deep.equal(['1: v at 0']);
    expect(respond(one, 2, 'w').replyTexts()).to.be.empty;
    expect(one.message(1, nack(0, 1)).replyTexts()).to.deep.equal(['2: leadership-lost']);
  });

  it('delays a read until the new leader has committed its inherited entries', () => {
    const one = new OneAgent(0, 3, { has_app: true }).campaign();
    const x = decree('x', 9, 1);
    one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 1 }));
    one.step(attached()).client(1, hello()).client(1, read(1, 'k'));
    expect(submitted(one)).to.be.empty;
    expect(submitted(confirm(one, 1))).to.be.empty;
    expect(submitted(one.message(1, accepted(0, 0, x)))).to.deep.equal(['k']);
    expect(one.of('read')[0]).to.have.property('index', 1);
  });

  it('resubmits unanswered reads to a restarted application', () => {
    const one = leader().client(1, read(1, 'a'));
    one.client(1, read(2, 'b')).client(1, read(3, 'c'));
    confirm(one, 1);
    respond(one, 2, 'of b');
    one.step({ type: 'app-detached', expected: true }).step(attached());
    expect(submitted(one)).to.deep.equal(['a', 'c']);
    respond(one, 3, 'of c');
    expect(confirm(one, 2).replyTexts()).to.deep.equal(['2: of b at 0', '3: of c at 0']);
    expect(respond(one, 1, 'of a').replyTexts()).to.deep.equal(['1: of a at 0']);
  });

  it('submits a read immediately in a single-node cluster', () => {
    expect(submitted(leader(1).client(1, read(1, 'k')))).to.deep.equal(['k']);
  });

  it('requires confirmations from a majority of distinct agents, and does not count a Nack', () => {
    const one = leader(3);
    expect(one.state.config.agents).to.have.length(3);
    const five = new OneAgent(0, 5, { has_app: true }).campaign();
    five.message(1, promise(0, 0)).message(2, promise(0, 0)).step(attached()).client(1, hello());
    five.client(1, read(1, 'k'));
    respond(five, 1, 'v');
    for (let i = 0; i < 4; i++) expect(confirm(five, 1, 1).replyTexts()).to.be.empty;
    const refusal = { ...nack(0, 0), entry: entry(FIRST_CHECK_ENTRY + 1) };
    expect(five.message(3, refusal).replyTexts()).to.be.empty;
    expect(confirm(five, 1, 4).replyTexts()).to.deep.equal(['1: v at 0']);
  });

  it('batches reads that arrive during a leadership check into the next check', () => {
    const one = leader().client(1, read(1, 'a'));
    expect(submitted(one)).to.deep.equal(['a']);
    one.client(1, read(2, 'b')).client(1, read(3, 'c'));
    expect(submitted(confirm(one, 1))).to.deep.equal(['b', 'c']);
    expect(one.sent(MessageType.Prepare)[0]).to.have.property('entry', FIRST_CHECK_ENTRY + 2);
    respond(one, 2, 'v');
    expect(confirm(one, 1, 2).replyTexts(), 'a confirmation of the previous check').to.be.empty;
    expect(confirm(one, 2).replyTexts()).to.deep.equal(['2: v at 0']);
  });

  it('logs a read if there is no application or it has no read handler', () => {
    const one = leader().step(attached(false)).client(1, read(1));
    expect(one.sent(MessageType.AcceptRequest)).to.have.length(2);
    one.step({ type: 'app-detached', expected: true }).client(1, read(2));
    expect(one.of('persist'), 'the next run may have a read handler').to.be.empty;
    expect(one.step(attached(false)).sent(MessageType.AcceptRequest)).to.have.length(2);
    expect(new OneAgent().lead().client(1, hello()).client(1, read(1)).of('persist')).to.have.length(1);
  });

  const UNAVAILABLE: Record<string, () => OneAgent> = {
    'has not started yet': () => new OneAgent(0, 3, { has_app: true }).lead(1).client(1, hello()),
    restarts: () => leader().step({ type: 'app-detached', expected: true }),
    'has disconnected': () => leader().step({ type: 'app-detached', expected: false }),
    'has diverged': () => leader().step({ type: 'app-attached', first: entry(0), reads_suspended: true }),
  };
  for (const [condition, newLeader] of Object.entries(UNAVAILABLE)) {
    it(`wait, and are not logged, while the application ${condition}`, () => {
      const one = newLeader().client(1, read(1, 'k'));
      expect([...one.of('persist'), ...one.replies()]).to.be.empty;
      expect(submitted(one.step(attached()))).to.deep.equal(['k']);
      confirm(one, 1);
      expect(respond(one, 1, 'v').replyTexts()).to.deep.equal(['1: v at 0']);
      expect(one.state.acceptor.length).to.equal(0);
    });

    it(`time out with a retryable error while the application ${condition}`, () => {
      const one = newLeader().client(1, read(1));
      const replies = Array.from({ length: TICKS_PER_TIMEOUT + 1 }, () => one.timer('requests').replyTexts());
      expect(replies.flat()).to.deep.equal(['1: overloaded']);
      expect(one.state.acceptor.length).to.equal(0);
    });
  }

  it('neither uses nor fills the response cache for a read', () => {
    const one = leader().log('x', 1);
    one.step({ type: 'app-response', entry: entry(0), value: 'logged' });
    expect(one.client(1, read(1)).replyTexts()).to.be.empty;
    confirm(one, 1);
    expect(respond(one, 1, 'read').replyTexts()).to.deep.equal(['1: read at 1']);
    expect(respond(one, 1, 'again').replyTexts()).to.be.empty;
    expect(one.client(1, ask(1, 'x')).replyTexts()).to.deep.equal(['1: logged at 0']);
  });

  it('fails pending reads when the term ends or they time out, and releases their state', () => {
    const one = leader().client(1, read(1)).client(1, read(2));
    expect(one.message(1, nack(0, 1)).replyTexts()).to.deep.equal([
      '1: leadership-lost',
      '2: leadership-lost',
    ]);
    const old = leader().client(1, read(1)).client(1, read(2));
    const replies: string[] = [];
    for (let i = 0; i < 12; i++) replies.push(...old.timer('requests').replyTexts());
    expect(replies).to.deep.equal(['1: timeout', '2: timeout']);
    expect(old.state.clients.connections.get(connection(1))?.outstanding).to.equal(0);
    expect(submitted(confirm(old, 1))).to.be.empty;
  });

  it('returns answer-too-large for an oversized response', () => {
    const one = confirm(leader().client(1, read(1)), 1);
    expect(respond(one, 1, undefined).replyTexts()).to.deep.equal(['1: answer-too-large']);
  });

  it('limits the pending reads, and does not count those of disconnected clients', () => {
    const one = leader();
    const clients = Math.ceil(MAX_OPEN_READS / 100) + 1;
    for (let n = 2; n < 2 + clients; n++) {
      one.client(n, hello());
      for (let no = 1; no <= 100; no++) one.client(n, read(no));
    }
    expect(one.replyTexts(1 + clients)).to.deep.equal(['100: overloaded']);
    for (let n = 2; n < 2 + clients; n++) one.step({ type: 'client-closed', connection: connection(n) });
    expect(one.client(1, read(1, 'mine')).replyTexts()).to.be.empty;
    expect(submitted(confirm(one, 1))).to.deep.equal(['mine']);
  });

  it('limits the unanswered reads submitted to the application', () => {
    const one = leader();
    for (let n = 2; n < 6; n++) {
      one.client(n, hello());
      for (let no = 1; no <= 100; no++) one.client(n, read(no));
    }
    expect(submitted(confirm(one, 1))).to.have.length(MAX_READS_SUBMITTED - 1);
    expect(confirm(one, 2).sent(MessageType.Prepare)).to.be.empty;
    let answered = 0;
    while (one.sent(MessageType.Prepare).length === 0 && answered < MAX_READS_SUBMITTED) {
      respond(one, ++answered, '');
    }
    expect(
      MAX_READS_SUBMITTED - answered,
      'the next check waits until a large batch can be submitted',
    ).to.be.within(1, 50);
    expect(submitted(one)).to.have.length.above(100);
  });

  it('sends a check to the fastest peers first, and to the others after a short timeout', () => {
    const receivers = (one: OneAgent): number[] => one.of('send').map(({ to }) => to);
    const one = leader(3);
    expect(receivers(one.client(1, read(1)))).to.deep.equal([1, 2]);
    confirm(one, 1, 2);
    expect(receivers(one.client(1, read(2)))).to.deep.equal([2]);
    const [timer] = one.of('set-timer').filter((effect) => effect.timer === 'probe');
    expect(timer?.max_ms).to.be.at.most(10);
    expect(
      receivers(one.timer('probe')),
      'the first retry omits the peer that already has the check',
    ).to.deep.equal([1]);
    expect(receivers(one.timer('probe'))).to.deep.equal([1, 2]);
    confirm(one, 2, 1);
    const receivers_per_check = Array.from({ length: 70 }, (_unused, i) => {
      const all = receivers(one.client(1, read(3 + i)));
      respond(confirm(one, 3 + i, 1), 3 + i, '');
      return all.join();
    });
    expect(receivers_per_check[0], 'peer 1 responded first').to.equal('1');
    expect(receivers_per_check.filter((all) => all === '1,2')).to.have.length(1);
  });

  it('confirms a check on a follower without writing a record or waiting for the disk', () => {
    const one = new OneAgent(1).message(0, prepare(0, 0));
    one.fast_disk = false;
    one.message(0, prepare(FIRST_CHECK_ENTRY + 1, 0));
    expect(one.of('persist')).to.be.empty;
    const [sent] = one.of('send');
    expect(sent?.message).to.deep.include(promise(FIRST_CHECK_ENTRY + 1, 0));
    expect(sent?.after).to.be.at.most(one.state.journal.durable);
    expect(one.of('set-timer'), 'the leader timer is not reset').to.be.empty;
    expect(one.state.acceptor.length).to.equal(0);
  });

  it('makes a follower that missed the election persist a promise before it confirms a check', () => {
    const one = new OneAgent(1);
    one.fast_disk = false;
    one.message(0, prepare(FIRST_CHECK_ENTRY + 1, 0));
    expect(one.of('persist')).to.have.length(1);
    expect(one.of('send')[0]?.after).to.equal(1);
    expect(one.state.acceptor.promised.round).to.equal(0);
  });

  it('returns session-expired for a read in an evicted session', () => {
    const one = leader();
    one.state.learner.sessions.floor = Number.MAX_SAFE_INTEGER;
    expect(one.client(1, read(1)).replyTexts()).to.deep.equal(['1: session-expired']);
  });

  describe('on a follower (spec.md, "Follower reads")', () => {
    const sessionlessRead = (no: number, value = 'x'): ClientRequest => ({ ...read(no, value), age_ms: 0 });

    /** Returns agent 1, which follows agent 0 and whose application handles reads. */
    function follower(reads = true): OneAgent {
      return new OneAgent(1, 3, { has_app: true, first_read_index_request: 7 })
        .step(attached(reads))
        .message(0, beat());
    }

    function beat(committed = 0, question?: number): Heartbeat {
      const message = heartbeat(0, 0, committed);
      return question === undefined ? message : { ...message, question };
    }

    const readIndexRequests = (one: OneAgent): unknown[] =>
      one.sent(MessageType.Heartbeat).map(({ question }) => question);

    it('serves no read from an application that is ahead of the log', () => {
      const ahead = { type: 'app-attached', first: entry(100), reads: true } as const;
      const one = follower().step(ahead).client(1, sessionlessRead(1, 'k'));
      expect(one.state.clients.reads.tickets).to.equal(0);
      const waiting = follower().client(1, sessionlessRead(1, 'k')).step(ahead);
      expect(waiting.replyTexts().join()).to.include('app-left');
    });

    it('reads at the index that the leader returns, without a session', () => {
      const one = follower().client(1, sessionlessRead(1, 'k'));
      expect(readIndexRequests(one)).to.deep.equal([8]);
      expect(submitted(one.message(0, beat(0, 7)))).to.be.empty;
      expect(submitted(one.message(0, beat(3, 8)))).to.deep.equal(['k']);
      expect(one.of('read')[0]).to.have.property('index', 3);
      expect(respond(one, 1, 'v').replyTexts()).to.deep.equal(['1: v at 3']);
      expect(one.state.clients.connections.get(connection(1))?.outstanding).to.equal(0);
    });

    it('batches reads that arrive during a read index request into the next request', () => {
      const one = follower()
        .client(1, sessionlessRead(1, 'a'))
        .client(2, sessionlessRead(1, 'b'))
        .client(3, sessionlessRead(1, 'c'));
      expect(readIndexRequests(one)).to.be.empty;
      one.message(0, beat(0, 8));
      expect(submitted(one)).to.deep.equal(['a']);
      expect(readIndexRequests(one)).to.deep.equal([9]);
      expect(submitted(one.message(0, beat(0, 9)))).to.deep.equal(['b', 'c']);
    });

    it('retries the read index request, and redirects the client if the leader does not respond', () => {
      const one = follower().client(1, sessionlessRead(1)).client(1, sessionlessRead(2));
      one.message(0, beat(0, 8));
      for (let i = 0; i < 4; i++) expect(readIndexRequests(one.timer('probe'))).to.deep.equal([9]);
      expect(one.timer('probe').replyTexts()).to.deep.equal(['redirected to 7001']);
    });

    it('redirects the read to the leader if the local application has no read handler', () => {
      expect(follower(false).client(1, sessionlessRead(1)).replyTexts()).to.deep.equal([
        'redirected to 7001',
      ]);
      const one = leader().step(attached(false)).client(9, sessionlessRead(1));
      expect(one.replyTexts(9)).to.deep.equal(['1: not-connected']);
    });

    it('skips the read index request if the local state is recent enough for the client', () => {
      const one = follower();
      const event = {
        type: 'client',
        connection: connection(1),
        message: sessionlessRead(1, 'old'),
      } as const;
      expect(submitted(one.step({ ...event, fresh: entry(2) }))).to.deep.equal(['old']);
      expect(one.of('read')[0]).to.have.property('index', 2);
      expect(readIndexRequests(one)).to.be.empty;
    });

    it('requests a read index for the node itself, which no read uses', () => {
      const one = follower().step({ type: 'request-read-index' });
      expect(readIndexRequests(one)).to.deep.equal([8]);
      expect(readIndexRequests(one.step({ type: 'request-read-index' }))).to.be.empty;
      one.client(1, sessionlessRead(1, 'k')).message(0, beat(3, 8));
      expect([submitted(one), readIndexRequests(one)]).to.deep.equal([[], [9]]);
      const { first_index, last_response } = one.state.clients.reads;
      expect([first_index, last_response]).to.deep.equal([3, undefined]);
    });

    it('confirms pending reads itself after becoming leader', () => {
      const one = follower().client(1, sessionlessRead(1, 'k'));
      one.timer('leader').timer('election');
      one.message(2, promise(0, one.state.proposer.candidate!.round));
      expect(one.state.proposer.term).to.not.equal(undefined);
      respond(one, 1, 'v');
      expect(confirm(one, 1, 2).replyTexts()).to.deep.equal(['1: v at 0']);
    });

    it('responds to a read index request only as leader, after the next leadership check', () => {
      const one = leader().message(2, { ...beat(), question: 5 });
      expect(one.sent(MessageType.Prepare)).to.have.length(2);
      expect(readIndexRequests(one)).to.be.empty;
      expect(readIndexRequests(confirm(one, 1))).to.deep.equal([5]);
      const other = follower().message(2, { ...heartbeat(1, 0), question: 5 });
      expect(other.effects.filter(({ type }) => type !== 'note')).to.be.empty;
    });
  });
});
