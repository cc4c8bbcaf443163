import { expect } from 'chai';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { Cluster, TestNode } from '../../support/cluster.js';
import { eventually } from '../../support/process.js';
import { errorCode, RawUdp } from '../../support/process-wire.js';

/** The leader timeout exceeds any test, so the node never starts an election. */
const PASSIVE = ['--leader-timeout-ms', '3600000', '--heartbeat-ms', '50', '--request-timeout-ms', '400'];

interface Received {
  readonly type?: number;
  readonly entry?: number;
  readonly round?: number;
  readonly value?: string;
  readonly length?: number;
  readonly promised?: number;
  readonly roundvalue?: { readonly round?: number; readonly value?: string };
  readonly leaderaddress?: string;
}

const PREPARE = 1;
const PROMISE = 2;
const NACK = 3;
const ACCEPT_REQUEST = 4;
const ACCEPTED = 5;
const HEARTBEAT = 6;

/** A scripted peer that sends the given messages and records those that it receives. */
class ScriptedPeer {
  readonly #udp: RawUdp;
  readonly #place: TestNode;
  readonly #to: TestNode;

  private constructor(udp: RawUdp, place: TestNode, to: TestNode) {
    this.#udp = udp;
    this.#place = place;
    this.#to = to;
  }

  static async as(place: TestNode, to: TestNode): Promise<ScriptedPeer> {
    return new ScriptedPeer(await RawUdp.bind(place), place, to);
  }

  /** All received messages except probes. */
  get received(): Received[] {
    return this.#udp.received
      .flatMap((text) => text.split('\n'))
      .map((text) => JSON.parse(text) as Received)
      .filter(({ type = 0 }) => type > 0);
  }

  send(type: number, fields: object = {}): Promise<void> {
    const { address: fromaddress, port: fromport } = this.#place;
    return this.#udp.send(this.#to, { type, fromaddress, fromport, request: {}, ...fields });
  }

  /** Waits for a received message that satisfies `test`, ignoring the first `after`. */
  receive(description: string, test: (message: Received) => boolean, after = 0): Promise<Received> {
    return eventually(description, () => this.received.slice(after).find(test), {
      seen: () => this.received.slice(-3),
    });
  }

  /** Retransmits a message until a reply satisfies `test`, because a node that has just started ignores its peers. */
  retransmitUntil(
    type: number,
    fields: object,
    description: string,
    test: (message: Received) => boolean,
  ): Promise<Received> {
    return eventually(description, async () => {
      const answer = this.received.find(test);
      if (answer === undefined) await this.send(type, fields);
      return answer;
    });
  }

  close(): Promise<void> {
    return this.#udp.close();
  }
}

describe('integration: deviations from the original specification', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();
  let all: Cluster;
  let peers: ScriptedPeer[] = [];

  afterEach(async () => {
    await Promise.all(peers.map((one) => one.close()));
    peers = [];
  });

  /** Starts the second of three nodes with these flags, and scripts the first and the third. */
  async function second(
    ...flags: readonly string[]
  ): Promise<{ node: TestNode; low: ScriptedPeer; high: ScriptedPeer }> {
    all = await cluster({ nodes: 3, starting: [] });
    const [first, node, third] = all.nodes;
    peers = [await ScriptedPeer.as(first!, node!), await ScriptedPeer.as(third!, node!)];
    await node!.start(...flags);
    const [low, high] = peers;
    return { node: node!, low: low!, high: high! };
  }

  it('a node starts elections on its own, with increasing rounds that equal its index modulo the cluster size', async () => {
    const { low, high } = await second();
    const rounds = (): number[] => {
      const prepares = low.received.filter(({ type }) => type === PREPARE);
      return [...new Set(prepares.map(({ round = 0 }) => round))];
    };
    const found = await eventually('three election attempts', () =>
      rounds().length >= 3 ? rounds() : undefined,
    );
    expect(found.map((round) => round % 3)).to.eql(found.map(() => 1));
    expect(found).to.eql([...found].sort((a, b) => a - b));
    expect(high.received.some(({ type }) => type === PREPARE)).to.equal(true);
  });

  it('the round of the first leader matches its index, and ClientConn offers request number 1 although 0 is accepted', async () => {
    const one = await cluster({ nodes: 3 });
    const { raw, leader } = await one.session();
    const index = one.nodes.indexOf(leader);
    expect((await leader.status())!.promised_round % 3).to.equal(index);
    const { request } = await (await one.connect(leader)).hello();
    expect(request?.no).to.equal(1);
    raw.request(0, 'number 0');
    expect(await raw.next()).to.deep.include({ type: 8, value: 'number 0' });
  });

  it('a node with a very long leader timeout sends no Prepare and answers a hello with no-leader', async () => {
    const { node, high } = await second(...PASSIVE);
    const raw = await all.connect(node);
    expect(errorCode(await raw.hello())).to.equal('no-leader');
    await high.retransmitUntil(PREPARE, { round: 2 }, 'a Promise', ({ type }) => type === PROMISE);
    expect(high.received.filter(({ type }) => type === PREPARE)).to.eql([]);
    expect((await node.status())!.role).to.equal('follower');
  });

  it('a promise covers the whole log, a higher AcceptRequest is accepted, and a Prepare gets a Promise per entry', async () => {
    const { node, low, high } = await second(...PASSIVE);
    // An AcceptRequest above the promised round succeeds without a Prepare.
    const zero = { round: 5, value: 'zero', request: { id: 9, no: 1 } };
    const accepted = await high.retransmitUntil(
      ACCEPT_REQUEST,
      zero,
      'Accepted',
      ({ type }) => type === ACCEPTED,
    );
    expect(accepted).to.deep.include({ round: 5, value: 'zero' });
    await high.send(ACCEPT_REQUEST, {
      entry: 2,
      round: 5,
      value: 'two',
      request: { id: 9, no: 2, entry: 2 },
    });
    await high.receive('Accepted', ({ type, entry }) => type === ACCEPTED && entry === 2);
    expect((await node.status())!.promised_round).to.equal(5);

    // Round 0 is now rejected at every entry, and so is round 5 from any other node.
    for (const entry of [0, 7]) {
      const after = low.received.length;
      await low.send(ACCEPT_REQUEST, { entry, value: 'late', request: { id: 3, no: 1, entry } });
      const nack = await low.receive('a Nack', ({ type }) => type === NACK, after);
      expect(nack).to.deep.include({ promised: 5 });
      expect(nack.entry ?? 0).to.equal(entry);
    }
    const after = low.received.length;
    await low.send(ACCEPT_REQUEST, {
      entry: 1,
      round: 5,
      value: 'taken',
      request: { id: 3, no: 2, entry: 1 },
    });
    await low.receive('a Nack', ({ type, round }) => type === NACK && round === 5, after);
    await low.send(HEARTBEAT, {
      round: 3,
      leaderaddress: all.nodes[0]!.address,
      leaderport: all.nodes[0]!.port,
    });
    await low.receive('a Nack of the Heartbeat', ({ type, round }) => type === NACK && round === 3, after);

    // One Prepare yields a Promise for each entry, including holes.
    await high.send(PREPARE, { round: 8 });
    await high.receive('the last Promise', ({ type, entry }) => type === PROMISE && entry === 2);
    const promises = high.received.filter(({ type }) => type === PROMISE);
    const reported = new Map(promises.map(({ entry = 0, roundvalue }) => [entry, roundvalue]));
    expect([...reported.keys()].sort()).to.eql([0, 1, 2]);
    expect(reported.get(0)).to.deep.include({ round: 5, value: 'zero', request: { id: 9, no: 1 } });
    expect(reported.get(1)).to.deep.include({ round: -1 });
    expect(reported.get(2)).to.deep.include({ round: 5, value: 'two', request: { id: 9, no: 2 } });
    for (const { length, round } of promises) expect({ length, round }).to.eql({ length: 3, round: 8 });

    // A repeated Prepare succeeds only for the owner of the promise.
    const before = high.received.length;
    await high.send(PREPARE, { round: 8 });
    await high.receive('the Promise again', ({ type }) => type === PROMISE, before);
    const refused = low.received.length;
    await low.send(PREPARE, { round: 8 });
    await low.receive('a Nack', ({ type, promised }) => type === NACK && promised === 8, refused);
  });

  it('an acceptor commits a value only after a commit notification of the round in which it accepted it', async () => {
    const { node, high } = await second(...PASSIVE);
    const [, , third] = all.nodes;
    const heartbeat = { leaderaddress: third!.address, leaderport: third!.port };
    const x = { round: 2, value: 'x', request: { id: 9, no: 1 } };
    await high.retransmitUntil(ACCEPT_REQUEST, x, 'Accepted', ({ type }) => type === ACCEPTED);
    const raw = await all.connect(node);
    raw.send({ type: 7, request: { noset: true, entry: 0 } });
    expect(errorCode(await raw.next())).to.equal('not-known-chosen');
    // A notification of a later round does not prove that the accepted value was chosen.
    await high.send(HEARTBEAT, { ...heartbeat, round: 5, committed: 1 });
    await node.until(
      'the new leader',
      ({ leader, entries }) => leader !== null && entries.known_chosen_elsewhere === 1,
    );
    raw.send({ type: 7, request: { noset: true, entry: 0 } });
    expect(errorCode(await raw.next())).to.equal('not-known-chosen');
    await high.send(ACCEPT_REQUEST, { round: 5, value: 'y', committed: 1, request: { id: 9, no: 2 } });
    await node.until('the commit', ({ entries }) => entries.chosen === 1);
    raw.send({ type: 7, request: { noset: true, entry: 0 } });
    expect(await raw.next()).to.deep.include({ type: 8, value: 'y' });
  });

  it('row 77: a datagram must come from the address that it names, and a Heartbeat without a round counts only from the promised node', async () => {
    const { node, low, high } = await second(...PASSIVE);
    const [first, , third] = all.nodes;
    const leader = { leaderaddress: third!.address, leaderport: third!.port };
    const unknown_sender = await RawUdp.bind({ address: '127.0.0.1', port: '0' });
    const from = { fromaddress: third!.address, fromport: third!.port };
    await unknown_sender.send(node, { type: PREPARE, ...from, request: {}, round: 2 });
    await node.until('a count of the unknown sender', ({ refused }) => refused['datagram-stranger'] === 1);
    await unknown_sender.close();
    await low.send(PREPARE, { round: 2, ...from });
    await node.until('a count of the forgery', ({ refused }) => refused['datagram-forged'] === 1);
    expect((await node.status())!.promised_round).to.equal(-1);

    await high.retransmitUntil(PREPARE, { round: 2 }, 'a Promise', ({ type }) => type === PROMISE);
    expect((await node.status())!.leader, 'the leader while there is only a candidate').to.equal(null);
    await low.send(HEARTBEAT, { leaderaddress: first!.address, leaderport: first!.port });
    await high.send(HEARTBEAT, leader);
    await node.until('the leader', (status) => status.leader === third!.name);
    const raw = await all.connect(node);
    expect(await raw.hello()).to.deep.include({ type: 9, leaderport: third!.port });
    // While the leader is alive, the node rejects other candidates.
    await low.send(PREPARE, { round: 3 });
    const nack = await low.receive('a Nack', ({ type, round }) => type === NACK && round === 3);
    expect(nack).to.deep.include({ leaderaddress: third!.address });
    expect((await node.status())!.promised_round).to.equal(2);
  });
});
