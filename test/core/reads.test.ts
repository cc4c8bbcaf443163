import { expect } from 'chai';

import { TICKS_PER_TIMEOUT } from '../../src/core/clients/connections.js';
import type { Event } from '../../src/core/types/event.js';
import { entry, readTicket } from '../../src/core/types/ids.js';
import { MAX_OPEN_READS, MAX_READS_SUBMITTED, FIRST_CHECK_ENTRY } from '../../src/core/types/limits.js';
import { MessageType, type ClientRequest, type Heartbeat } from '../../src/core/types/message.js';
import { textOf } from '../../src/core/types/value.js';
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
} from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

function attached(reads = true): Event {
  return { type: 'app-attached', first: entry(0), reads };
}

/** A leader with an application that answers reads, and a client on connection 1. */
function leader(agents = 3): OneAgent {
  const one = new OneAgent(0, agents, { has_app: true });
  if (agents === 1) one.timer('election');
  else one.lead(1);
  return one.step(attached()).client(1, hello());
}

function read(no: number, value = 'x'): ClientRequest {
  return { ...ask(no, value), read: true };
}

/** A peer confirms probe `n`. */
function confirm(one: OneAgent, n: number, from = 1): OneAgent {
  return one.message(from, promise(FIRST_CHECK_ENTRY + n, one.state.proposer.reign!.round));
}

function answer(one: OneAgent, ticket: number, value: string | undefined): OneAgent {
  return one.step({ type: 'read-answered', ticket: readTicket(ticket), value });
}

const asked = (one: OneAgent): string[] =>
  one.of('read').flatMap(({ reads }) => reads.map(({ value }) => textOf(value)));

describe('core, reads (spec.md, "Reads")', () => {
  it('take no entry and no record, and are answered when a majority has said that it follows', () => {
    const one = leader().client(1, read(1, 'k'));
    expect(one.sent(MessageType.Prepare)).to.have.length(2);
    expect(one.of('send').every(({ after }) => after === 0)).to.equal(true);
    expect(one.of('persist')).to.be.empty;
    expect(asked(one), 'while the others are asked').to.deep.equal(['k']);
    expect(confirm(one, 1).of('read')).to.be.empty;
    expect(answer(one, 1, 'v').told()).to.deep.equal(['1: v at 0']);
    expect(one.replies()[0]).to.have.property('read', true);
    expect(one.state.learner.committed).to.equal(0);
  });

  it('are answered by nobody whom a majority does not follow, however quick his application is', () => {
    const one = leader().client(1, read(1)).client(1, read(2));
    expect(answer(one, 1, 'v').told()).to.be.empty;
    expect(confirm(one, 1).told()).to.deep.equal(['1: v at 0']);
    expect(answer(one, 2, 'w').told()).to.be.empty;
    expect(one.message(1, nack(0, 1)).told()).to.deep.equal(['2: leadership-lost']);
  });

  it('go to the application only then, if the leader has yet to learn what it has inherited', () => {
    const one = new OneAgent(0, 3, { has_app: true }).stand();
    const x = decree('x', 9, 1);
    one.message(1, promise(0, 0, { roundvalue: accepted_at(0, x), length: 1 }));
    one.step(attached()).client(1, hello()).client(1, read(1, 'k'));
    expect(asked(one)).to.be.empty;
    expect(asked(confirm(one, 1))).to.be.empty;
    expect(asked(one.message(1, accepted(0, 0, x)))).to.deep.equal(['k']);
    expect(one.of('read')[0]).to.have.property('index', 1);
  });

  it('are asked again of an application that is started meanwhile, unless the last one has answered them', () => {
    const one = leader().client(1, read(1, 'a'));
    one.client(1, read(2, 'b')).client(1, read(3, 'c'));
    confirm(one, 1);
    answer(one, 2, 'of b');
    one.step({ type: 'app-detached', expected: true }).step(attached());
    expect(asked(one)).to.deep.equal(['a', 'c']);
    answer(one, 3, 'of c');
    expect(confirm(one, 2).told()).to.deep.equal(['2: of b at 0', '3: of c at 0']);
    expect(answer(one, 1, 'of a').told()).to.deep.equal(['1: of a at 0']);
  });

  it('are answered at once by who is alone', () => {
    expect(asked(leader(1).client(1, read(1, 'k')))).to.deep.equal(['k']);
  });

  it('need a majority of distinct agents, not of Promises, and a Nack is none', () => {
    const one = leader(3);
    expect(one.state.config.agents).to.have.length(3);
    const five = new OneAgent(0, 5, { has_app: true }).stand();
    five.message(1, promise(0, 0)).message(2, promise(0, 0)).step(attached()).client(1, hello());
    five.client(1, read(1, 'k'));
    answer(five, 1, 'v');
    for (let i = 0; i < 4; i++) expect(confirm(five, 1, 1).told()).to.be.empty;
    const refusal = { ...nack(0, 0), entry: entry(FIRST_CHECK_ENTRY + 1) };
    expect(five.message(3, refusal).told()).to.be.empty;
    expect(confirm(five, 1, 4).told()).to.deep.equal(['1: v at 0']);
  });

  it('that come while a probe is out share the next one', () => {
    const one = leader().client(1, read(1, 'a'));
    expect(asked(one)).to.deep.equal(['a']);
    one.client(1, read(2, 'b')).client(1, read(3, 'c'));
    expect(asked(confirm(one, 1))).to.deep.equal(['b', 'c']);
    expect(one.sent(MessageType.Prepare)[0]).to.have.property('entry', FIRST_CHECK_ENTRY + 2);
    answer(one, 2, 'v');
    expect(confirm(one, 1, 2).told(), 'for the probe before').to.be.empty;
    expect(confirm(one, 2).told()).to.deep.equal(['2: v at 0']);
  });

  it('are logged if there is no application, or it has no read handler', () => {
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
      expect(asked(one.step(attached()))).to.deep.equal(['k']);
      confirm(one, 1);
      expect(answer(one, 1, 'v').told()).to.deep.equal(['1: v at 0']);
      expect(one.state.acceptor.length).to.equal(0);
    });

    it(`time out with a retryable error while the application ${condition}`, () => {
      const one = newLeader().client(1, read(1));
      const replies = Array.from({ length: TICKS_PER_TIMEOUT + 1 }, () => one.timer('requests').told());
      expect(replies.flat()).to.deep.equal(['1: overloaded']);
      expect(one.state.acceptor.length).to.equal(0);
    });
  }

  it('are never answered from what is kept, nor kept', () => {
    const one = leader().log('x', 1);
    one.step({ type: 'app-response', entry: entry(0), value: 'logged' });
    expect(one.client(1, read(1)).told()).to.be.empty;
    confirm(one, 1);
    expect(answer(one, 1, 'read').told()).to.deep.equal(['1: read at 1']);
    expect(answer(one, 1, 'again').told()).to.be.empty;
    expect(one.client(1, ask(1, 'x')).told()).to.deep.equal(['1: logged at 0']);
  });

  it('end with the reign, and grow old, and nothing waits for them then', () => {
    const one = leader().client(1, read(1)).client(1, read(2));
    expect(one.message(1, nack(0, 1)).told()).to.deep.equal(['1: leadership-lost', '2: leadership-lost']);
    const old = leader().client(1, read(1)).client(1, read(2));
    const told: string[] = [];
    for (let i = 0; i < 12; i++) told.push(...old.timer('requests').told());
    expect(told).to.deep.equal(['1: timeout', '2: timeout']);
    expect(old.state.clients.connections.get(connection(1))?.outstanding).to.equal(0);
    expect(asked(confirm(old, 1))).to.be.empty;
  });

  it('whose answer is too large are told so', () => {
    const one = confirm(leader().client(1, read(1)), 1);
    expect(answer(one, 1, undefined).told()).to.deep.equal(['1: answer-too-large']);
  });

  it('are bounded in number, and those whose client has gone count no more', () => {
    const one = leader();
    const clients = Math.ceil(MAX_OPEN_READS / 100) + 1;
    for (let n = 2; n < 2 + clients; n++) {
      one.client(n, hello());
      for (let no = 1; no <= 100; no++) one.client(n, read(no));
    }
    expect(one.told(1 + clients)).to.deep.equal(['100: overloaded']);
    for (let n = 2; n < 2 + clients; n++) one.step({ type: 'client-closed', connection: connection(n) });
    expect(one.client(1, read(1, 'mine')).told()).to.be.empty;
    expect(asked(confirm(one, 1))).to.deep.equal(['mine']);
  });

  it('are handed to the application no faster than it answers', () => {
    const one = leader();
    for (let n = 2; n < 6; n++) {
      one.client(n, hello());
      for (let no = 1; no <= 100; no++) one.client(n, read(no));
    }
    expect(asked(confirm(one, 1))).to.have.length(MAX_READS_SUBMITTED - 1);
    expect(confirm(one, 2).sent(MessageType.Prepare)).to.be.empty;
    let answered = 0;
    while (one.sent(MessageType.Prepare).length === 0 && answered < MAX_READS_SUBMITTED)
      answer(one, ++answered, '');
    expect(MAX_READS_SUBMITTED - answered, 'few are left, so that the next probe is for many').to.be.within(
      1,
      50,
    );
    expect(asked(one)).to.have.length.above(100);
  });

  it('ask those first who were quick the last time, and soon all others that are needed', () => {
    const receivers = (one: OneAgent): number[] => one.of('send').map(({ to }) => to);
    const one = leader(3);
    expect(receivers(one.client(1, read(1)))).to.deep.equal([1, 2]);
    confirm(one, 1, 2);
    expect(receivers(one.client(1, read(2)))).to.deep.equal([2]);
    const [timer] = one.of('set-timer').filter((effect) => effect.timer === 'probe');
    expect(timer?.max_ms).to.be.at.most(10);
    expect(receivers(one.timer('probe')), 'nobody twice so soon').to.deep.equal([1]);
    expect(receivers(one.timer('probe'))).to.deep.equal([1, 2]);
    confirm(one, 2, 1);
    const asked_by_turns = Array.from({ length: 70 }, (_unused, i) => {
      const all = receivers(one.client(1, read(3 + i)));
      answer(confirm(one, 3 + i, 1), 3 + i, '');
      return all.join();
    });
    expect(asked_by_turns[0], 'another one was quicker').to.equal('1');
    expect(asked_by_turns.filter((all) => all === '1,2')).to.have.length(1);
  });

  it('are confirmed by an agent without a record, and without waiting for anything but its promise', () => {
    const one = new OneAgent(1).message(0, prepare(0, 0));
    one.fast_disk = false;
    one.message(0, prepare(FIRST_CHECK_ENTRY + 1, 0));
    expect(one.of('persist')).to.be.empty;
    const [sent] = one.of('send');
    expect(sent?.message).to.deep.include(promise(FIRST_CHECK_ENTRY + 1, 0));
    expect(sent?.after).to.be.at.most(one.state.journal.durable);
    expect(one.of('set-timer'), "a leader's time isn't started by it").to.be.empty;
    expect(one.state.acceptor.length).to.equal(0);
  });

  it('make an agent promise that has missed the beginning of the reign, and wait for that', () => {
    const one = new OneAgent(1);
    one.fast_disk = false;
    one.message(0, prepare(FIRST_CHECK_ENTRY + 1, 0));
    expect(one.of('persist')).to.have.length(1);
    expect(one.of('send')[0]?.after).to.equal(1);
    expect(one.state.acceptor.promised.round).to.equal(0);
  });

  it('of a forgotten session are told so, that its client may begin another before it writes', () => {
    const one = leader();
    one.state.learner.sessions.floor = Number.MAX_SAFE_INTEGER;
    expect(one.client(1, read(1)).told()).to.deep.equal(['1: session-expired']);
  });

  describe('at an agent that does not lead (spec.md, "Follower reads")', () => {
    const free = (no: number, value = 'x'): ClientRequest => ({ ...read(no, value), age_ms: 0 });

    /** Agent 1, which follows agent 0 and has an application that answers reads. */
    function follower(reads = true): OneAgent {
      return new OneAgent(1, 3, { has_app: true, first_question: 7 })
        .step(attached(reads))
        .message(0, beat());
    }

    function beat(committed = 0, question?: number): Heartbeat {
      const told = heartbeat(0, 0, committed);
      return question === undefined ? told : { ...told, question };
    }

    const questions = (one: OneAgent): unknown[] =>
      one.sent(MessageType.Heartbeat).map(({ question }) => question);

    it('rest on what the leader says, and need no session', () => {
      const one = follower().client(1, free(1, 'k'));
      expect(questions(one)).to.deep.equal([8]);
      expect(asked(one.message(0, beat(0, 7)))).to.be.empty;
      expect(asked(one.message(0, beat(3, 8)))).to.deep.equal(['k']);
      expect(one.of('read')[0]).to.have.property('index', 3);
      expect(answer(one, 1, 'v').told()).to.deep.equal(['1: v at 3']);
      expect(one.state.clients.connections.get(connection(1))?.outstanding).to.equal(0);
    });

    it('that come while a question is out share the next one', () => {
      const one = follower().client(1, free(1, 'a')).client(2, free(1, 'b')).client(3, free(1, 'c'));
      expect(questions(one)).to.be.empty;
      one.message(0, beat(0, 8));
      expect(asked(one)).to.deep.equal(['a']);
      expect(questions(one)).to.deep.equal([9]);
      expect(asked(one.message(0, beat(0, 9)))).to.deep.equal(['b', 'c']);
    });

    it('are asked for again, and go to the leader if that says nothing', () => {
      const one = follower().client(1, free(1)).client(1, free(2));
      one.message(0, beat(0, 8));
      for (let i = 0; i < 4; i++) expect(questions(one.timer('probe'))).to.deep.equal([9]);
      expect(one.timer('probe').told()).to.deep.equal(['redirected to 7001']);
    });

    it('are the leader’s to answer, where no application here does', () => {
      expect(follower(false).client(1, free(1)).told()).to.deep.equal(['redirected to 7001']);
      const one = leader().step(attached(false)).client(9, free(1));
      expect(one.told(9)).to.deep.equal(['1: not-connected']);
    });

    it('need no question if an older state will do', () => {
      const one = follower();
      const event = { type: 'client', connection: connection(1), message: free(1, 'old') } as const;
      expect(asked(one.step({ ...event, fresh: entry(2) }))).to.deep.equal(['old']);
      expect(one.of('read')[0]).to.have.property('index', 2);
      expect(questions(one)).to.be.empty;
    });

    it('are its own to confirm when it comes to lead', () => {
      const one = follower().client(1, free(1, 'k'));
      one.timer('leader').timer('election');
      one.message(2, promise(0, one.state.proposer.candidate!.round));
      expect(one.state.proposer.reign).to.not.equal(undefined);
      answer(one, 1, 'v');
      expect(confirm(one, 1, 2).told()).to.deep.equal(['1: v at 0']);
    });

    it('are answered by a leader with its next probe, and never by anybody else', () => {
      const one = leader().message(2, { ...beat(), question: 5 });
      expect(one.sent(MessageType.Prepare)).to.have.length(2);
      expect(questions(one)).to.be.empty;
      expect(questions(confirm(one, 1))).to.deep.equal([5]);
      const other = follower().message(2, { ...heartbeat(1, 0), question: 5 });
      expect(other.effects.filter(({ type }) => type !== 'note')).to.be.empty;
    });
  });
});
