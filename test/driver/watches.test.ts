import { expect } from 'chai';
import { newAgent } from '../../src/core/agent.js';
import type { ClientReply } from '../../src/core/types/effect.js';
import { textOf } from '../../src/core/types/value.js';
import { formatAddress } from '../../src/core/types/address.js';
import { connectionId, entry } from '../../src/core/types/ids.js';
import { MessageType, type ClientRequest, type Message } from '../../src/core/types/message.js';
import { Clock } from '../../src/driver/clock.js';
import type { ClientPort } from '../../src/driver/ports.js';
import type { InternalRead } from '../../src/driver/watch-poller.js';
import { MAX_WATCHED_BYTES, MAX_WATCHES, Watches, type WatchPort } from '../../src/driver/watches.js';
import { agent, config, request } from '../support/make.js';

/** A watching client that records the messages that it receives. */
class FakeClient implements WatchPort {
  readonly received: string[] = [];
  writable = true;
  drained: () => void = () => undefined;
  readonly id;

  constructor(n: number) {
    this.id = connectionId(n);
  }

  send(message: ClientReply): void {
    const no = 'request' in message ? message.request.no : 0;
    if (message.type === MessageType.ClientResponse) {
      expect(message).to.include({ read: true, watch: true });
      this.received.push(`${no}: ${textOf(message.value)} @${message.entry}`);
    } else if (message.type === MessageType.Error) {
      this.received.push(`${no}: ${message.error.split(':')[0]}`);
    } else if (message.type === MessageType.ClientConn) this.received.push(`members: ${message.members}`);
    else if (message.type === MessageType.ClientRedirect) this.received.push(`to port ${message.leaderport}`);
  }

  onDrain(listener: () => void): void {
    this.drained = listener;
  }

  refuse(): void {
    expect.fail('the driver never calls refuse');
  }

  close(): void {
    this.received.push('closed');
  }

  /** Returns and clears the messages received since the last call. */
  get newMessages(): string[] {
    return this.received.splice(0);
  }
}

function watch(value: string, no = 1, seen = 0): ClientRequest {
  const type = MessageType.ClientRequest;
  return { type, request: request(0, no), entry: entry(seen), value, read: true, watch: true };
}

/** A follower of agent 1, with a mocked application and a manual clock. */
class FakeNode {
  now_ms = 0;
  readonly state = newAgent(config(0));
  readonly notes: string[] = [];
  /** The number of read index requests, and the reads submitted to the application. */
  confirmed = 0;
  submitted: InternalRead[] = [];
  ended: number[] = [];
  uses_time = false;
  /** While set, timers without a delay do not fire. */
  holds_turns = false;
  #timers: { at_ms: number; ms: number; done: () => void }[] = [];
  #requester: ClientPort | undefined;
  readonly watches = new Watches({
    state: this.state,
    max_connections: 40,
    usesTime: () => this.uses_time,
    clock: new Clock(() => this.now_ms),
    after: (ms, done) => {
      const timer = { at_ms: this.now_ms + ms, ms, done };
      this.#timers.push(timer);
      return () => (this.#timers = this.#timers.filter((one) => one !== timer));
    },
    driver: {
      dispatchClient: (port) => {
        this.confirmed++;
        this.#requester = port;
      },
      clientEnded: ({ id }) => this.ended.push(id),
      clientClosed: () => undefined,
    },
    submit: (_index, reads) => this.submitted.push(...reads),
    onNote: (code) => this.notes.push(code),
  });

  constructor() {
    this.attach(true);
    this.follow(1);
    this.state.learner.committed = entry(5);
  }

  attach(is_present: boolean): void {
    this.state.clients.answers.app = is_present ? 'attached' : 'expected';
    this.state.clients.reads.known = is_present;
  }

  follow(leader: number | undefined): void {
    this.state.election.leader = leader === undefined ? undefined : agent(leader);
    this.state.election.confirmed = leader !== undefined;
  }

  take(client: FakeClient, message: Message): boolean {
    return this.watches.take(client, message as ClientRequest);
  }

  /** Completes the read index request with `index`, or with `reply` if given. */
  confirm(index: number, reply?: Partial<ClientReply>): void {
    const type = MessageType.ClientResponse;
    const usual = { type, request: request(0, 1), entry: entry(index), value: 'not looked at', read: true };
    this.#requester?.send((reply ?? usual) as ClientReply);
    this.watches.poll();
  }

  /** Responds to all submitted reads and returns their values. */
  answer(at: number, answer: (value: string) => string | undefined = (value) => `${value}!`): string[] {
    const submitted = this.submitted;
    this.submitted = [];
    for (const read of submitted) read.answered(answer(read.value as string), entry(at));
    return submitted.map(({ value }) => value as string);
  }

  commit(committed: number): void {
    this.state.learner.committed = entry(committed);
    this.watches.poll();
  }

  pass(ms: number): void {
    const until_ms = this.now_ms + ms;
    for (;;) {
      const [next] = this.#timers
        .filter((one) => one.at_ms <= until_ms && (one.ms > 0 || !this.holds_turns))
        .sort((a, b) => a.at_ms - b.at_ms);
      if (next === undefined) break;
      this.now_ms = next.at_ms;
      this.#timers = this.#timers.filter((one) => one !== next);
      next.done();
    }
    this.now_ms = until_ms;
  }
}

describe('watched reads (spec.md, "Watches")', () => {
  it('shares one read among clients, repeats it when the log grows, and sends only changed results', () => {
    const node = new FakeNode();
    const [one, other] = [new FakeClient(1), new FakeClient(2)];
    expect([node.take(one, watch('a')), node.take(other, watch('a', 7))]).to.eql([true, true]);
    expect(node.confirmed, 'the second client waits for the next read index request').to.equal(1);
    node.confirm(5);
    expect(node.confirmed).to.equal(2);
    expect(node.answer(5)).to.eql(['a']);
    expect([one.newMessages, other.newMessages], 'the first read index predates the second client').to.eql([
      ['1: a! @5'],
      [],
    ]);
    node.confirm(5);
    node.pass(10);
    expect(node.answer(6)).to.eql(['a']);
    expect([one.newMessages, other.newMessages]).to.eql([[], ['7: a! @6']]);
    node.pass(1000);
    expect(node.submitted, 'nothing has changed').to.eql([]);
    node.commit(8);
    expect(node.answer(8)).to.eql(['a']);
    expect([one.newMessages, other.newMessages]).to.eql([[], []]);
    node.pass(10);
    node.commit(9);
    node.answer(9, () => 'b');
    expect([one.newMessages, other.newMessages]).to.eql([['1: b @9'], ['7: b @9']]);
    node.watches.closed(one.id);
    expect([node.watches.size, node.watches.has(one.id), node.watches.has(other.id)]).to.eql([
      1,
      false,
      true,
    ]);
    node.watches.closed(other.id);
    node.pass(10);
    node.commit(10);
    expect([node.watches.size, node.submitted]).to.eql([0, []]);
  });

  it('sends no result older than the read index or than the entry that the client has seen', () => {
    const node = new FakeNode();
    const [fresh, back] = [new FakeClient(1), new FakeClient(2)];
    node.take(fresh, watch('a', 1, 3));
    node.confirm(7);
    node.answer(6);
    expect(fresh.newMessages).to.eql([]);
    node.pass(10);
    node.commit(7);
    node.answer(7);
    expect(fresh.newMessages).to.eql(['1: a! @7']);
    node.take(back, watch('a', 1, 9));
    node.confirm(9);
    node.pass(10);
    node.answer(8);
    expect(back.newMessages).to.eql([]);
    node.pass(10);
    node.commit(9);
    node.answer(9);
    expect(back.newMessages).to.eql(['1: a! @9']);
    node.take(back, watch('a', 2, 11));
    node.confirm(10);
    expect(back.newMessages, 'the client has seen an entry beyond this log').to.eql(['2: not-known-chosen']);
  });

  it('limits the application time spent on watches to about a quarter, and serves them in turn', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    const values = Array.from({ length: 40 }, (_, i) => `q${i}`);
    for (const [i, value] of values.entries()) node.take(client, watch(value, i + 1));
    node.confirm(5);
    node.confirm(5);
    const submitted: string[] = [];
    const began_ms = node.now_ms;
    let busy_ms = 0;
    while (submitted.length < 2 * values.length) {
      node.commit(node.state.learner.committed + 1);
      if (node.submitted.length === 0) {
        node.pass(1);
        continue;
      }
      expect(node.submitted.length).to.be.at.most(16);
      node.pass(100);
      busy_ms += 100;
      submitted.push(...node.answer(node.state.learner.committed));
    }
    expect(busy_ms / (node.now_ms - began_ms)).to.be.at.most(0.3);
    expect(
      new Set(submitted.slice(0, 41)).size,
      'every watch is served before any is repeated',
    ).to.be.at.least(40);
  });

  it('sends only the latest result to a slow client when its connection drains', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    node.take(client, watch('a'));
    node.confirm(5);
    client.writable = false;
    for (let at = 5; at < 9; at++) {
      node.commit(at);
      node.answer(at, () => `state ${at}`);
      node.pass(10);
    }
    expect(client.newMessages).to.eql([]);
    client.writable = true;
    client.drained();
    node.answer(8, () => 'state 8');
    expect(client.newMessages).to.eql(['1: state 8 @8']);
  });

  it('ends a watch with no-leader after a long election, and redirects it if the application detaches', () => {
    const node = new FakeNode();
    const [one, other] = [new FakeClient(1), new FakeClient(2)];
    node.take(one, watch('a'));
    node.confirm(5);
    node.answer(5);
    expect(one.newMessages).to.eql(['1: a! @5']);
    node.follow(undefined);
    node.watches.poll();
    node.pass(4000);
    node.follow(1);
    node.watches.poll();
    node.pass(4000);
    expect(one.newMessages, 'a short election').to.eql([]);
    node.follow(undefined);
    node.watches.poll();
    expect(node.watches.ended(one.id)).to.equal(true);
    node.pass(5000);
    expect([one.newMessages, node.ended, node.notes]).to.eql([['1: no-leader'], [1], ['no-leader']]);
    node.follow(2);
    node.take(other, watch('a'));
    node.confirm(5);
    node.attach(false);
    node.watches.poll();
    expect(other.newMessages).to.eql(['to port 7003']);
    expect(node.watches.size).to.equal(0);
  });

  it('ends a watch on an application timeout, an oversized result or shutdown', () => {
    const node = new FakeNode();
    const [one, other, last] = [new FakeClient(1), new FakeClient(2), new FakeClient(3)];
    node.take(one, watch('silence'));
    node.confirm(5);
    node.pass(node.state.config.request_timeout_ms);
    expect(one.newMessages).to.eql(['1: timeout']);
    node.take(other, watch('large'));
    node.confirm(5);
    node.answer(5, () => undefined);
    expect(other.newMessages).to.eql(['1: answer-too-large']);
    node.take(last, watch('a'));
    node.watches.stop();
    expect(last.newMessages).to.eql(['1: stopping']);
  });

  it('resubmits reads to a restarted application and ignores responses from the previous run', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    node.follow(0);
    node.take(client, watch('a'));
    node.confirm(5);
    const lost = node.submitted.splice(0);
    node.attach(false);
    node.watches.poll();
    node.attach(true);
    node.watches.poll();
    for (const read of lost) read.answered('from the previous run', entry(5));
    node.confirm(5);
    node.answer(5);
    expect(client.newMessages).to.eql(['1: a! @5']);
  });

  it('sends no result of a restarted application below a new read index', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    node.follow(0);
    node.take(client, watch('a'));
    node.confirm(5);
    node.answer(5);
    expect(client.newMessages).to.eql(['1: a! @5']);
    node.attach(false);
    node.commit(6);
    node.attach(true);
    node.watches.poll();
    node.answer(6, () => 'revised later');
    expect(client.newMessages).to.eql([]);

    node.commit(7);
    node.confirm(7);
    node.pass(100);
    node.answer(7, () => 'final');
    expect(client.newMessages).to.eql(['1: final @7']);
  });

  it('sends the member list to watching connections after a membership change', () => {
    const node = new FakeNode();
    const [first, second] = [new FakeClient(1), new FakeClient(2)];
    node.take(first, watch('a'));
    node.take(first, watch('b', 2));
    node.watches.notifyMembers();
    expect(first.newMessages, 'the members are unchanged').to.eql([]);
    const { membership } = node.state.learner;
    const members = membership.members.slice(1);
    Object.assign(node.state.learner, { membership: { ...membership, members } });
    node.watches.notifyMembers();
    node.take(second, watch('a'));
    const expected = `members: ${members.map(({ address }) => formatAddress(address)).join()}`;
    expect([first.newMessages, second.newMessages]).to.eql([[expected], [expected]]);
  });

  it('limits the watches per connection, and passes on requests that it cannot serve', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    expect(node.take(client, { ...watch('a'), watch: false })).to.equal(false);
    expect(node.take(client, { ...watch('a'), request: request(65537, 1) })).to.equal(false);
    for (let no = 1; no <= MAX_WATCHES; no++) node.take(client, watch('a', no));
    expect(client.newMessages).to.eql([]);
    node.take(client, watch('a', MAX_WATCHES + 1));
    expect(client.newMessages).to.eql([`${MAX_WATCHES + 1}: overloaded`]);
    node.take(client, watch('another', 1));
    expect([client.newMessages, node.watches.size], 'a reused number replaces the earlier watch').to.eql([
      [],
      MAX_WATCHES,
    ]);
    node.attach(false);
    expect(node.take(new FakeClient(2), watch('a')), 'the core redirects it').to.equal(false);
  });

  it('forwards the error of a failed read index request', () => {
    const node = new FakeNode();
    const [one, other] = [new FakeClient(1), new FakeClient(2)];
    node.take(one, watch('a', 3));
    node.take(other, watch('a', 4));
    const error = { type: MessageType.Error, request: request(0, 1), entry: entry(0) };
    node.confirm(0, { ...error, error: 'answer-too-large: that is long' });
    expect([one.newMessages, other.newMessages, node.confirmed]).to.eql([['3: answer-too-large'], [], 2]);
    node.confirm(0, { ...error, error: 'timeout: no response' });
    expect([one.newMessages, other.newMessages, node.watches.size]).to.eql([[], ['4: timeout'], 0]);
  });

  it('replaces a watch when its request number is reused, even if the core handles the new request', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    node.take(client, watch('a'));
    node.take(client, watch('b'));
    const error = 'leadership-lost: ask again';
    node.confirm(5, { type: MessageType.Error, error, request: request(0, 1), entry: entry(0) });
    expect(client.newMessages, 'the error belongs to the replaced watch').to.be.empty;
    node.confirm(5);
    expect([node.answer(5), client.newMessages]).to.eql([['b'], ['1: b! @5']]);
    node.attach(false);
    expect([node.take(client, watch('c')), node.watches.size]).to.eql([false, 0]);
  });
});

describe('resource limits of watches', () => {
  /** Returns a node with one confirmed watch of `a` for each of `count` clients. */
  function watched(count: number): { node: FakeNode; clients: FakeClient[] } {
    const node = new FakeNode();
    const clients = Array.from({ length: count }, (_, i) => new FakeClient(i + 1));
    for (const client of clients) node.take(client, watch('a'));
    node.confirm(5);
    node.confirm(5);
    return { node, clients };
  }

  it('reserves a quarter of the connections for other clients, and closes a rejected connection', () => {
    const { node, clients } = watched(31);
    expect([node.watches.size, clients[30]?.newMessages]).to.eql([30, ['1: overloaded', 'closed']]);
    node.take(clients[0]!, watch('b', 2));
    expect(node.watches.size, 'on a connection that has a watch').to.equal(31);
  });

  it('limits the total length of the watched values', () => {
    const [node, client] = [new FakeNode(), new FakeClient(1)];
    const value = 'x'.repeat(MAX_WATCHED_BYTES / 32);
    for (let no = 1; no <= 33; no++) node.take(client, watch(value, no));
    expect(client.newMessages).to.eql(['33: overloaded']);
    node.watches.closed(client.id);
    node.take(client, watch(value));
    expect([client.newMessages, node.watches.size]).to.eql([[], 1]);
  });

  it('repeats long reads in smaller batches, and omits none', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    for (let no = 1; no <= 6; no++) node.take(client, watch(String(no).padEnd(600_000, 'x'), no));
    const batches = [0, 1, 2, 3, 4].map(() => {
      // The first watch has a read index of its own, and the others share the next.
      node.confirm(5);
      const values = node.answer(5, () => 'ok');
      node.pass(10);
      return values.map((value) => value[0]).join('');
    });
    expect(batches.join('')).to.equal('123456');
    expect(Math.max(...batches.map(({ length }) => length))).to.equal(2);
  });

  it('sends a large change over several event loop turns, and only the latest result to clients still waiting', () => {
    const { node, clients } = watched(30);
    const lengths = (): number[] => clients.map(({ received }) => received.length);
    node.holds_turns = true;
    node.answer(5, () => 'x'.repeat(200_000));
    expect(lengths().filter(Boolean)).to.have.length(3);
    node.pass(10);
    node.commit(6);
    node.answer(6, () => 'short');
    node.holds_turns = false;
    node.pass(0);
    expect(lengths()).to.eql([2, 2, 2, ...Array<number>(27).fill(1)]);
    expect(new Set(clients.map(({ received }) => received.at(-1)))).to.eql(new Set(['1: short @6']));
  });

  it('repeats the read every second for an application that receives the time', () => {
    const { node, clients } = watched(1);
    node.uses_time = true;
    node.answer(5, () => 'open');
    node.pass(1010);
    node.answer(5, () => 'open');
    node.pass(1000);
    node.answer(5, () => 'closed');
    expect(clients[0]?.newMessages).to.eql(['1: open @5', '1: closed @5']);
  });
});
