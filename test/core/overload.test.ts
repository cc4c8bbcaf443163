import { expect } from 'chai';
import { TICKS_PER_TIMEOUT } from '../../src/core/clients/connections.js';
import { entry } from '../../src/core/types/ids.js';
import { textOf } from '../../src/core/types/value.js';
import { ask, connection, hello } from '../support/make.js';
import { OneAgent } from '../support/one-agent.js';

/** A single node whose application has a window of two writes and two reads. */
function slowLeader(connections: number): OneAgent {
  const one = new OneAgent(0, 1, { has_app: true }).step({ type: 'start' }).timer('election');
  one.step({ type: 'app-attached', first: entry(0), reads: true });
  one.step({ type: 'app-window', window: { writes: 2, reads: 2 } });
  for (let n = 1; n <= connections; n++) one.client(n, hello());
  return one;
}

function write(one: OneAgent, n: number, count: number, first = 1): void {
  for (let no = first; no < first + count; no++) one.client(n, ask(no, `${n}.${no}`));
}

/** Lets the application execute its oldest write. */
function respond(one: OneAgent): OneAgent {
  return one.step({ type: 'app-response', entry: one.state.clients.answers.answered, value: 'ok' });
}

function logged(one: OneAgent): string[] {
  return one.records.flatMap((record) =>
    record.verdict === 'accepted' ? [textOf(record.decree.value)] : [],
  );
}

/** Returns the replies on connection `n` during `count` ticks. */
function tick(one: OneAgent, count: number, n = 1): string[] {
  return Array.from({ length: count }, () => one.timer('requests').replyTexts(n)).flat();
}

describe('core, overload (spec.md, "Overload")', () => {
  it('logs only a window of writes, and one more for each response', () => {
    const one = slowLeader(1);
    write(one, 1, 10);
    expect(logged(one)).to.deep.equal(['1.1', '1.2']);
    expect(logged(respond(one))).to.deep.equal(['1.1', '1.2', '1.3']);
  });

  it('lets the connections take turns, and keeps the order of each', () => {
    const one = slowLeader(3);
    write(one, 1, 6);
    write(one, 2, 2);
    write(one, 3, 1);
    for (let i = 0; i < 7; i++) respond(one);
    expect(logged(one)).to.deep.equal(['1.1', '1.2', '1.3', '2.1', '3.1', '1.4', '2.2', '1.5', '1.6']);
  });

  it('does not time out a pipeline that advances', () => {
    const one = slowLeader(1);
    write(one, 1, 50);
    for (let no = 1; no <= 50; no++) {
      expect(tick(one, 2)).to.deep.equal([]);
      expect(respond(one).replyTexts()).to.deep.equal([`${no}: ok at ${no - 1}`]);
    }
  });

  it('refuses all queued writes of a connection at the request timeout, and later ones sooner', () => {
    const one = slowLeader(3);
    write(one, 2, 2);
    write(one, 1, 2);
    expect(tick(one, TICKS_PER_TIMEOUT)).to.deep.equal([]);
    write(one, 3, 4);
    expect(tick(one, 1)).to.deep.equal(['1: overloaded', '2: overloaded']);
    write(one, 1, 1, 3);
    expect(tick(one, 2)).to.deep.equal([]);
    expect(tick(one, 1)).to.deep.equal(['3: overloaded']);
    expect(logged(one).filter((value) => value.startsWith('1.'))).to.deep.equal([]);
    expect(one.state.clients.is_overloaded, 'once the queue is empty').to.equal(false);
  });

  it('refuses pipelines that advance only slowly because there are many of them', () => {
    const one = slowLeader(4);
    for (let n = 1; n <= 4; n++) write(one, n, 10);
    const replies = Array.from({ length: TICKS_PER_TIMEOUT + 1 }, () => tick(respond(one), 1, 4)).flat();
    expect(replies).to.include('10: overloaded');
  });

  it('detects an overload although its clients leave before they time out', () => {
    const one = slowLeader(50);
    write(one, 50, 2);
    for (let round = 0; round < TICKS_PER_TIMEOUT; round++) {
      expect(one.state.clients.is_overloaded).to.not.equal(true);
      for (let n = 1; n <= 4; n++) write(one, 4 * round + n, 1);
      one.step({ type: 'client-closed', connection: connection(4 * round + 1) });
      tick(respond(respond(one)), 1);
      write(one, 49, 1, round + 1);
    }
    tick(one, 1);
    expect(Math.max(...one.state.clients.queue.map(({ ticks }) => ticks))).to.be.below(TICKS_PER_TIMEOUT);
    expect(one.state.clients.is_overloaded).to.equal(true);
  });

  it('refuses no queued write while the application saves a snapshot', () => {
    const one = slowLeader(1).step({ type: 'app-busy', busy: true });
    write(one, 1, 20);
    expect(tick(one, 3 * TICKS_PER_TIMEOUT).filter((text) => text.endsWith('overloaded'))).to.deep.equal([]);
  });

  it('serves more stale reads than one window without a leader', () => {
    const one = new OneAgent(0, 3, { has_app: true });
    one.step({ type: 'app-attached', first: entry(0), reads: true });
    one.step({ type: 'app-window', window: { writes: 2, reads: 2 } });
    for (let no = 1; no <= 5; no++) {
      const message = { ...ask(no, 'get'), read: true };
      one.step({ type: 'client', connection: connection(1), message, fresh: entry(0) });
    }
    for (let no = 1; no <= 5; no++) {
      const [ticket, ...others] = one.state.clients.reads.submitted.keys();
      expect(others.length).to.be.below(2);
      expect(one.step({ type: 'read-answered', ticket: ticket!, value: 'v' }).replyTexts()).to.deep.equal([
        `${no}: v at 0`,
      ]);
    }
  });

  it('opens the window again if the application never responds', () => {
    const one = slowLeader(1);
    write(one, 1, 2);
    expect(tick(one, TICKS_PER_TIMEOUT + 1)).to.deep.equal(['1: timeout', '2: timeout']);
    write(one, 1, 3, 3);
    expect(logged(one)).to.deep.equal(['1.1', '1.2', '1.3', '1.4']);
  });

  it('drops the queued writes and reads of a closed connection', () => {
    const one = slowLeader(2);
    write(one, 1, 2);
    write(one, 2, 2);
    for (const no of [11, 12]) one.client(1, { ...ask(no, 'get'), read: true });
    one.client(2, { ...ask(13, 'get'), read: true });
    one.step({ type: 'client-closed', connection: connection(2) });
    expect(logged(respond(respond(one)))).to.deep.equal(['1.1', '1.2']);
    for (const ticket of [...one.state.clients.reads.submitted.keys()]) {
      expect(one.step({ type: 'read-answered', ticket, value: '' }).of('read')).to.deep.equal([]);
    }
  });

  it('passes on only a window of reads, and refuses those that wait too long', () => {
    const one = slowLeader(2);
    for (const no of [1, 2]) one.client(2, { ...ask(no, 'get'), read: true });
    expect(one.state.clients.reads.submitted.size).to.equal(2);
    expect(one.client(1, { ...ask(1, 'get'), read: true }).of('read')).to.deep.equal([]);
    expect(tick(one, TICKS_PER_TIMEOUT + 1)).to.deep.equal(['1: overloaded']);
  });
});
