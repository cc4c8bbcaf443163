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

/** A client that watches, and what it has heard. */
class FakeClient implements WatchPort {
  readonly heard: string[] = [];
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
      this.heard.push(`${no}: ${textOf(message.value)} @${message.entry}`);
    } else if (message.type === MessageType.Error) this.heard.push(`${no}: ${message.error.split(':')[0]}`);
    else if (message.type === MessageType.ClientConn) this.heard.push(`members: ${message.members}`);
    else if (message.type === MessageType.ClientRedirect) this.heard.push(`to port ${message.leaderport}`);
  }

  onDrain(listener: () => void): void {
    this.drained = listener;
  }

  refuse(): void {
    expect.fail('not said by the driver');
  }

  close(): void {
    this.heard.push('closed');
  }

  /** What it has heard since the last look. */
  get news(): string[] {
    return this.heard.splice(0);
  }
}

function watch(value: string, no = 1, seen = 0): ClientRequest {
  const type = MessageType.ClientRequest;
  return { type, request: request(0, no), entry: entry(seen), value, read: true, watch: true };
}

/** A node that follows agent 1, and has an application whose answer is what the test says. */
class FakeNode {
  now_ms = 0;
  readonly state = newAgent(config(0));
  readonly notes: string[] = [];
  /** How often the leader was asked, and what the application was asked. */
  confirmed = 0;
  asked: InternalRead[] = [];
  ended: number[] = [];
  uses_time = false;
  /** While set, timers without a delay do not fire. */
  holds_turns = false;
  #timers: { at_ms: number; ms: number; done: () => void }[] = [];
  #asker: ClientPort | undefined;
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
        this.#asker = port;
      },
      clientEnded: ({ id }) => this.ended.push(id),
      clientClosed: () => undefined,
    },
    ask: (_index, reads) => this.asked.push(...reads),
    onNote: (code) => this.notes.push(code),
  });

  constructor() {
    this.attach(true);
    this.follow(1);
    this.state.learner.committed = entry(5);
  }

  attach(is_there: boolean): void {
    this.state.clients.answers.app = is_there ? 'attached' : 'expected';
    this.state.clients.reads.known = is_there;
  }

  follow(leader: number | undefined): void {
    this.state.election.leader = leader === undefined ? undefined : agent(leader);
    this.state.election.confirmed = leader !== undefined;
  }

  take(client: FakeClient, message: Message): boolean {
    return this.watches.take(client, message as ClientRequest);
  }

  /** The leader says on how much of the log answers must rest; or something else. */
  confirm(index: number, reply?: Partial<ClientReply>): void {
    const type = MessageType.ClientResponse;
    const usual = { type, request: request(0, 1), entry: entry(index), value: 'not looked at', read: true };
    this.#asker?.send((reply ?? usual) as ClientReply);
    this.watches.look();
  }

  /** The application answers all that it was asked. Returns the questions. */
  answer(at: number, answer: (value: string) => string | undefined = (value) => `${value}!`): string[] {
    const asked = this.asked;
    this.asked = [];
    for (const read of asked) read.answered(answer(read.value as string), entry(at));
    return asked.map(({ value }) => value as string);
  }

  commit(committed: number): void {
    this.state.learner.committed = entry(committed);
    this.watches.look();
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
  it('of many clients are one question, which is asked again when the log has grown, and only news are passed on', () => {
    const node = new FakeNode();
    const [one, other] = [new FakeClient(1), new FakeClient(2)];
    expect([node.take(one, watch('a')), node.take(other, watch('a', 7))]).to.eql([true, true]);
    expect(node.confirmed, 'the second waits for the next').to.equal(1);
    node.confirm(5);
    expect(node.confirmed).to.equal(2);
    expect(node.answer(5)).to.eql(['a']);
    expect([one.news, other.news], 'the leader was asked before it came').to.eql([['1: a! @5'], []]);
    node.confirm(5);
    node.pass(10);
    expect(node.answer(6)).to.eql(['a']);
    expect([one.news, other.news]).to.eql([[], ['7: a! @6']]);
    node.pass(1000);
    expect(node.asked, 'nothing has changed').to.eql([]);
    node.commit(8);
    expect(node.answer(8)).to.eql(['a']);
    expect([one.news, other.news]).to.eql([[], []]);
    node.pass(10);
    node.commit(9);
    node.answer(9, () => 'b');
    expect([one.news, other.news]).to.eql([['1: b @9'], ['7: b @9']]);
    node.watches.closed(one.id);
    expect([node.watches.size, node.watches.has(one.id), node.watches.has(other.id)]).to.eql([
      1,
      false,
      true,
    ]);
    node.watches.closed(other.id);
    node.pass(10);
    node.commit(10);
    expect([node.watches.size, node.asked]).to.eql([0, []]);
  });

  it('are answered by no state that is older than the leader says, or than one that was seen', () => {
    const node = new FakeNode();
    const [fresh, back] = [new FakeClient(1), new FakeClient(2)];
    node.take(fresh, watch('a', 1, 3));
    node.confirm(7);
    node.answer(6);
    expect(fresh.news).to.eql([]);
    node.pass(10);
    node.commit(7);
    node.answer(7);
    expect(fresh.news).to.eql(['1: a! @7']);
    node.take(back, watch('a', 1, 9));
    node.confirm(9);
    node.pass(10);
    node.answer(8);
    expect(back.news).to.eql([]);
    node.pass(10);
    node.commit(9);
    node.answer(9);
    expect(back.news).to.eql(['1: a! @9']);
    node.take(back, watch('a', 2, 11));
    node.confirm(10);
    expect(back.news, 'that was another log').to.eql(['2: not-known-chosen']);
  });

  it('take a quarter of the time of the application at most, and all come in turn', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    const values = Array.from({ length: 40 }, (_, i) => `q${i}`);
    for (const [i, value] of values.entries()) node.take(client, watch(value, i + 1));
    node.confirm(5);
    node.confirm(5);
    const asked: string[] = [];
    const began_ms = node.now_ms;
    let busy_ms = 0;
    while (asked.length < 2 * values.length) {
      node.commit(node.state.learner.committed + 1);
      if (node.asked.length === 0) {
        node.pass(1);
        continue;
      }
      expect(node.asked.length).to.be.at.most(16);
      node.pass(100);
      busy_ms += 100;
      asked.push(...node.answer(node.state.learner.committed));
    }
    expect(busy_ms / (node.now_ms - began_ms)).to.be.at.most(0.3);
    expect(new Set(asked.slice(0, 41)).size, 'all once before one comes twice').to.be.at.least(40);
  });

  it('give a slow reader the newest answer when there is room', () => {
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
    expect(client.news).to.eql([]);
    client.writable = true;
    client.drained();
    node.answer(8, () => 'state 8');
    expect(client.news).to.eql(['1: state 8 @8']);
  });

  it('end where nobody can answer any more, and say where to go on', () => {
    const node = new FakeNode();
    const [one, other] = [new FakeClient(1), new FakeClient(2)];
    node.take(one, watch('a'));
    node.confirm(5);
    node.answer(5);
    expect(one.news).to.eql(['1: a! @5']);
    node.follow(undefined);
    node.watches.look();
    node.pass(4000);
    node.follow(1);
    node.watches.look();
    node.pass(4000);
    expect(one.news, 'an election').to.eql([]);
    node.follow(undefined);
    node.watches.look();
    expect(node.watches.ended(one.id)).to.equal(true);
    node.pass(5000);
    expect([one.news, node.ended, node.notes]).to.eql([['1: no-leader'], [1], ['no-leader']]);
    node.follow(2);
    node.take(other, watch('a'));
    node.confirm(5);
    node.attach(false);
    node.watches.look();
    expect(other.news).to.eql(['to port 7003']);
    expect(node.watches.size).to.equal(0);
  });

  it('end when the application is silent, or its answer too large, and with the node', () => {
    const node = new FakeNode();
    const [one, other, last] = [new FakeClient(1), new FakeClient(2), new FakeClient(3)];
    node.take(one, watch('silence'));
    node.confirm(5);
    node.pass(node.state.config.request_timeout_ms);
    expect(one.news).to.eql(['1: timeout']);
    node.take(other, watch('large'));
    node.confirm(5);
    node.answer(5, () => undefined);
    expect(other.news).to.eql(['1: answer-too-large']);
    node.take(last, watch('a'));
    node.watches.stop();
    expect(last.news).to.eql(['1: stopping']);
  });

  it('are asked again of an application that has begun anew', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    node.follow(0);
    node.take(client, watch('a'));
    node.confirm(5);
    const lost = node.asked.splice(0);
    node.attach(false);
    node.watches.look();
    node.attach(true);
    node.watches.look();
    for (const read of lost) read.answered('of the last life', entry(5));
    node.answer(5);
    expect(client.news).to.eql(['1: a! @5']);
  });

  it('hear where the members are, once these have changed, as there is no session in which they would', () => {
    const node = new FakeNode();
    const [first, second] = [new FakeClient(1), new FakeClient(2)];
    node.take(first, watch('a'));
    node.take(first, watch('b', 2));
    node.watches.tellMembers();
    expect(first.news, 'they are those with which the cluster began').to.eql([]);
    const { membership } = node.state.learner;
    const members = membership.members.slice(1);
    Object.assign(node.state.learner, { membership: { ...membership, members } });
    node.watches.tellMembers();
    node.take(second, watch('a'));
    const told = `members: ${members.map(({ address }) => formatAddress(address)).join()}`;
    expect([first.news, second.news]).to.eql([[told], [told]]);
  });

  it('are refused beyond a bound, and where there is nobody to ask; others are left to the core', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    expect(node.take(client, { ...watch('a'), watch: false })).to.equal(false);
    expect(node.take(client, { ...watch('a'), request: request(65537, 1) })).to.equal(false);
    for (let no = 1; no <= MAX_WATCHES; no++) node.take(client, watch('a', no));
    expect(client.news).to.eql([]);
    node.take(client, watch('a', MAX_WATCHES + 1));
    expect(client.news).to.eql([`${MAX_WATCHES + 1}: overloaded`]);
    node.take(client, watch('another', 1));
    expect([client.news, node.watches.size], 'in the place of an earlier one').to.eql([[], MAX_WATCHES]);
    node.attach(false);
    expect(node.take(new FakeClient(2), watch('a')), 'is sent to the leader').to.equal(false);
  });

  it('pass on why the leader could not be asked', () => {
    const node = new FakeNode();
    const [one, other] = [new FakeClient(1), new FakeClient(2)];
    node.take(one, watch('a', 3));
    node.take(other, watch('a', 4));
    const error = { type: MessageType.Error, request: request(0, 1), entry: entry(0) };
    node.confirm(0, { ...error, error: 'answer-too-large: that is long' });
    expect([one.news, other.news, node.confirmed]).to.eql([['3: answer-too-large'], [], 2]);
    node.confirm(0, { ...error, error: 'timeout: nobody has answered' });
    expect([one.news, other.news, node.watches.size]).to.eql([[], ['4: timeout'], 0]);
  });

  it('hear nothing any more once another one has their number, whoever sees to that', () => {
    const node = new FakeNode();
    const client = new FakeClient(1);
    node.take(client, watch('a'));
    node.take(client, watch('b'));
    const error = 'leadership-lost: ask again';
    node.confirm(5, { type: MessageType.Error, error, request: request(0, 1), entry: entry(0) });
    expect(client.news, 'that was about the first one').to.be.empty;
    node.confirm(5);
    expect([node.answer(5), client.news]).to.eql([['b'], ['1: b! @5']]);
    node.attach(false);
    expect([node.take(client, watch('c')), node.watches.size]).to.eql([false, 0]);
  });
});

describe('the resources of watches', () => {
  /** Returns a node with one confirmed watch of `a` for each of `count` clients. */
  function watched(count: number): { node: FakeNode; clients: FakeClient[] } {
    const node = new FakeNode();
    const clients = Array.from({ length: count }, (_, i) => new FakeClient(i + 1));
    for (const client of clients) node.take(client, watch('a'));
    node.confirm(5);
    node.confirm(5);
    return { node, clients };
  }

  it('leave a quarter of the connections, and close a refused one', () => {
    const { node, clients } = watched(31);
    expect([node.watches.size, clients[30]?.news]).to.eql([30, ['1: overloaded', 'closed']]);
    node.take(clients[0]!, watch('b', 2));
    expect(node.watches.size, 'on a connection that has a watch').to.equal(31);
  });

  it('include the total length of the watched values', () => {
    const [node, client] = [new FakeNode(), new FakeClient(1)];
    const value = 'x'.repeat(MAX_WATCHED_BYTES / 32);
    for (let no = 1; no <= 33; no++) node.take(client, watch(value, no));
    expect(client.news).to.eql(['33: overloaded']);
    node.watches.closed(client.id);
    node.take(client, watch(value));
    expect([client.news, node.watches.size]).to.eql([[], 1]);
  });

  it('send a large change over several turns, and only the newest one to those still waiting', () => {
    const { node, clients } = watched(30);
    const lengths = (): number[] => clients.map(({ heard }) => heard.length);
    node.holds_turns = true;
    node.answer(5, () => 'x'.repeat(200_000));
    expect(lengths().filter(Boolean)).to.have.length(3);
    node.pass(10);
    node.commit(6);
    node.answer(6, () => 'short');
    node.holds_turns = false;
    node.pass(0);
    expect(lengths()).to.eql([2, 2, 2, ...Array<number>(27).fill(1)]);
    expect(new Set(clients.map(({ heard }) => heard.at(-1)))).to.eql(new Set(['1: short @6']));
  });

  it('repeat the read every second for an application that receives the time', () => {
    const { node, clients } = watched(1);
    node.uses_time = true;
    node.answer(5, () => 'open');
    node.pass(1010);
    node.answer(5, () => 'open');
    node.pass(1000);
    node.answer(5, () => 'closed');
    expect(clients[0]?.news).to.eql(['1: open @5', '1: closed @5']);
  });
});
