import { createSocket } from 'node:dgram';

import { expect } from 'chai';

import { formatAddress, nameOf, type Address } from '../../../src/core/types/address.js';
import { NO_REQUEST } from '../../../src/core/types/decree.js';
import { agentIndex, entry, round, type AgentIndex } from '../../../src/core/types/ids.js';
import { MAX_DATAGRAM_BYTES } from '../../../src/core/types/limits.js';
import {
  MessageType,
  type Accepted,
  type Empty,
  type Greeting,
  type Heartbeat,
  type PeerMessage,
} from '../../../src/core/types/message.js';
import { AgentSocket } from '../../../src/net/agents/agent-socket.js';
import type { DropCode } from '../../../src/net/agents/agent-transport.js';
import {
  EVIDENCE_LIFETIME_MS,
  EVIDENCE_REFRESH_MS,
  PROBE_INTERVAL_MS,
} from '../../../src/net/agents/coalescing.js';
import { ListenError } from '../../../src/net/common/listen-error.js';
import { decodeMessage, encodeMessage } from '../../../src/wire/codec/codec.js';
import { COALESCED_BYTES, FRAME_BYTES, WIDE_BYTES } from '../../../src/wire/bytes/datagram.js';
import { acceptRequest, decree, nack } from '../../support/make.js';
import { freeAddresses, Inbox, ManualClock, rawUdp, recordingLog, within, type RawUdp } from '../support.js';

interface Node {
  readonly socket: AgentSocket;
  readonly messages: Inbox<{ from: AgentIndex; message: PeerMessage }>;
  readonly greetings: Inbox<Greeting>;
  readonly drops: Inbox<DropCode>;
  readonly dones: Inbox<AgentIndex>;
}

const accepted = (n: number, value = ''): Accepted => ({
  type: MessageType.Accepted,
  request: NO_REQUEST,
  entry: entry(n),
  round: round(3),
  value,
  preceding: 0,
});

const heartbeat = (leader: Address, committed = 0): Heartbeat => ({
  type: MessageType.Heartbeat,
  leaderaddress: leader.address,
  leaderport: leader.port,
  round: round(1),
  committed: entry(committed),
});

describe('net: UDP between agents', () => {
  const SELF = agentIndex(0);
  const PEER = agentIndex(1);
  let agents: Address[];
  let self: Address;
  let peer_address: Address;
  let cleanups: (() => Promise<void>)[];

  async function open(index: AgentIndex, clock?: ManualClock, log = recordingLog().log): Promise<Node> {
    const messages: Node['messages'] = new Inbox('messages');
    const greetings: Node['greetings'] = new Inbox('greetings');
    const drops: Node['drops'] = new Inbox('drops');
    const dones: Node['dones'] = new Inbox('Dones');
    const socket = new AgentSocket({
      self: index,
      agents,
      onMessage: (from, message) => messages.push({ from, message }),
      onGreeting: (_from, greeting) => greetings.push(greeting),
      onDone: (from) => dones.push(from),
      onDropped: (code) => drops.push(code),
      log,
      ...(clock === undefined ? {} : { now_ms: clock.now_ms }),
    });
    await socket.bind();
    cleanups.push(() => socket.close());
    return { socket, messages, greetings, drops, dones };
  }

  async function raw(address?: Address): Promise<RawUdp> {
    const socket = await rawUdp(address);
    cleanups.push(() => socket.close());
    return socket;
  }

  /** Encodes a message as the mock peer sends it. */
  const encode = (message: PeerMessage, from = peer_address): string => encodeMessage(message, from);

  beforeEach(async () => {
    cleanups = [];
    agents = await freeAddresses(3);
    self = agents[0]!;
    peer_address = agents[1]!;
  });

  afterEach(async () => {
    await Promise.all(cleanups.map((cleanup) => cleanup()));
  });

  it('delivers a message from one agent to another', async () => {
    const [a, b] = [await open(SELF), await open(PEER)];
    a.socket.send(PEER, accepted(7, 'привет\n\u2028'), false);
    expect(await b.messages.next()).to.deep.equal({ from: SELF, message: accepted(7, 'привет\n\u2028') });
  });

  it('sends and receives an unchanged greeting in its short form', async () => {
    const node = await open(SELF);
    const peer = await raw(peer_address);
    const text = '{"greeting":{"life":"a","count":10,"heard":10,"time_ms":5000,"accepts_repeat":true}}';
    const { greeting } = (decodeMessage(text) as { message: Required<Empty> }).message;
    node.socket.greet(PEER, greeting);
    await peer.send(self, encodeMessage({ type: MessageType.Empty, greeting }, peer_address));
    await peer.send(self, '{"repeat":"10,2,0,200"}');
    const later = { ...greeting, count: 12, time_ms: 5_200 };
    expect([await node.greetings.next(), await node.greetings.next()]).to.deep.equal([greeting, later]);
    node.socket.greet(PEER, later);
    await peer.datagrams.next();
    expect(await peer.datagrams.next()).to.equal('{"repeat":"10,2,0,200"}');
  });

  it('keeps raw values in a datagram of only AcceptRequests, and decodes a mixed datagram in full', async () => {
    const node = await open(SELF);
    const peer = await raw(peer_address);
    const requests = ['first', 'second "quoted"'].map((value, i) =>
      acceptRequest(i + 1, 2, decree(value), 1),
    );
    const encoded = requests.map((request) => encode(request));
    await peer.send(self, encoded.join('\n'));
    const read = await node.messages.take(2);
    expect(read.map(({ message }) => message)).to.satisfy((all: PeerMessage[]) =>
      all.every((message) => 'value' in message && typeof message.value === 'object'),
    );
    expect(read.map(({ message }) => encode(message))).to.deep.equal(encoded);

    await peer.send(self, [...encoded, encode(heartbeat(peer_address))].join('\n'));
    expect((await node.messages.take(3)).slice(0, 2)).to.deep.equal(
      requests.map((message) => ({ from: PEER, message })),
    );
    await peer.send(self, `${encoded.join('\n')}\n{`);
    expect(await node.messages.take(2)).to.deep.equal(requests.map((message) => ({ from: PEER, message })));
    expect(await node.drops.next()).to.equal('datagram-malformed');
  });

  it('delivers a message of the maximum datagram size, and counts a longer one as no-connection', async () => {
    const [a, b] = [await open(SELF), await open(PEER)];
    const overhead = Buffer.byteLength(encodeMessage(accepted(1, ''), self)) + ',"value":""'.length;
    a.socket.send(PEER, accepted(1, 'x'.repeat(MAX_DATAGRAM_BYTES - overhead + 1)), false);
    expect(await a.drops.next()).to.equal('no-connection');
    a.socket.send(PEER, accepted(1, 'x'.repeat(MAX_DATAGRAM_BYTES - overhead)), true);
    const { message } = await b.messages.next();
    expect((message as Accepted).value).to.have.length(MAX_DATAGRAM_BYTES - overhead);
  });

  describe('rejected datagrams', () => {
    it('drops a datagram from an unknown address before parsing it, even if it names a peer', async () => {
      const { log, lines } = recordingLog();
      const node = await open(SELF, undefined, log);
      const unknown_sender = await raw();
      await unknown_sender.send(self, encode(heartbeat(peer_address)));
      await unknown_sender.send(self, 'not even JSON');
      expect(await node.drops.take(2)).to.deep.equal(['datagram-stranger', 'datagram-stranger']);
      expect(node.messages.all).to.be.empty;
      expect(lines.all[0]!.text).to.include(unknown_sender.address.port);
    });

    it('drops the entire datagram if any message in it names another sender or none', async () => {
      const node = await open(SELF);
      const peer = await raw(peer_address);
      const honest = encode(accepted(1));
      for (const forged of [encode(accepted(1), agents[2]), encode(accepted(1), self), '{"type":15}']) {
        await peer.send(self, forged);
        await peer.send(self, `${honest}\n${forged}`);
        expect(await node.drops.take(2)).to.deep.equal(['datagram-forged', 'datagram-forged']);
      }
      expect(node.messages.all).to.be.empty;
    });

    it("drops without a warning the datagrams of a replacement or a replaced member at a peer's address", async () => {
      const { log, lines } = recordingLog();
      const node = await open(SELF, undefined, log);
      const peer = await raw(peer_address);
      const [fourth, fifth] = [agentIndex(3), agentIndex(4)];
      await peer.send(self, encode(accepted(1), nameOf(agents, fourth)));
      expect(await node.drops.next()).to.equal('datagram-stranger');
      node.socket.follow([{ index: fifth, address: peer_address }]);
      for (const former of [nameOf(agents, fourth), peer_address]) {
        await peer.send(self, encode(accepted(1), former));
        expect(await node.drops.next()).to.equal('datagram-stranger');
      }
      expect(lines.all).to.eql([]);
      await peer.send(self, encode(accepted(1), self));
      expect(await node.drops.next()).to.equal('datagram-forged');
      expect(lines.all[0]!.text).to.include(`from ${formatAddress(peer_address)} `);
      expect(node.messages.all).to.be.empty;
    });

    it('drops without a warning its own datagrams to a replacement at its address', async () => {
      const { log, lines } = recordingLog();
      const node = await open(SELF, undefined, log);
      node.socket.follow([{ index: agentIndex(3), address: self }]);
      node.socket.send(agentIndex(3), accepted(1), false);
      expect([await node.drops.next(), lines.all]).to.eql(['datagram-stranger', []]);
    });

    it('drops and counts malformed datagrams without responding', async () => {
      const node = await open(SELF);
      const peer = await raw(peer_address);
      const sender = `"fromaddress":"${peer_address.address}","fromport":"${peer_address.port}"`;
      const cases: (string | Uint8Array)[] = [
        '{',
        '[]',
        'null',
        `{"type":17,${sender}}`,
        `{"type":"6",${sender}}`,
        `{"type":2,"round":1,"request":{},${sender}}`,
        '['.repeat(60_000),
        new Uint8Array(MAX_DATAGRAM_BYTES),
        Uint8Array.of(0x7b, 0xff, 0xfe, 0x7d),
      ];
      for (const bytes of cases) {
        await peer.send(self, bytes);
        expect(await node.drops.next()).to.equal('datagram-malformed');
      }
      expect(node.messages.all).to.be.empty;
      // Loopback preserves the order of datagrams, so any response would arrive before this one.
      node.socket.send(PEER, accepted(9), true);
      expect(await peer.datagrams.next()).to.equal(encodeMessage(accepted(9), self));
    });

    it('drops and counts an empty datagram', async () => {
      const node = await open(SELF);
      const peer = await raw(peer_address);
      await peer.send(self, '');
      expect(await node.drops.next()).to.equal('datagram-malformed');
    });

    it('delivers a valid message that precedes malformed data', async () => {
      const node = await open(SELF);
      const peer = await raw(peer_address);
      await peer.send(self, `${encode(accepted(4))}\n\u0000garbage`);
      expect(await node.drops.next()).to.equal('datagram-malformed');
      expect(await node.messages.next()).to.deep.equal({ from: PEER, message: accepted(4) });
    });

    it('ignores Empty, delivers Done, and drops types that are not allowed over UDP', async () => {
      const node = await open(SELF);
      const peer = await raw(peer_address);
      const sender = `"fromaddress":"${peer_address.address}","fromport":"${peer_address.port}"`;
      await peer.send(self, `{${sender}}`);
      const foreign = [
        `{"type":7,${sender},"request":{"no":1,"value":"x"}}`,
        `{"type":9,${sender},"leaderaddress":"127.0.0.1","leaderport":"1"}`,
        `{"type":11,${sender}}`,
        `{"type":13,${sender}}`,
        `{"type":16,${sender},"error":"timeout: x"}`,
      ];
      for (const text of foreign) await peer.send(self, text);
      await peer.send(self, `{"type":15,${sender}}`);
      expect(await node.dones.next()).to.equal(PEER);
      expect(node.drops.all).to.deep.equal(foreign.map(() => 'datagram-not-allowed'));
      expect(node.messages.all).to.be.empty;
    });

    it('rate-limits log lines about malformed datagrams and escapes control characters', async () => {
      const { log, lines } = recordingLog();
      const node = await open(SELF, new ManualClock(), log);
      const peer = await raw(peer_address);
      for (let i = 0; i < 100; i++) await peer.send(self, '{"type":"\u001b[31m"}');
      await node.drops.take(100);
      expect(lines.all).to.have.length.within(1, 10);
      for (const line of lines.all) expect(line.text).not.to.include('\u001b');
    });
  });

  describe('coalescing', () => {
    const objects = (datagram: string): number => datagram.split('\n').length;

    /** Returns a node, a mock peer and the node's clock, after the initial coalescing probe. */
    async function probed(): Promise<{ node: Node; peer: RawUdp; clock: ManualClock }> {
      const clock = new ManualClock();
      const node = await open(SELF, clock);
      const peer = await raw(peer_address);
      node.socket.send(PEER, accepted(0), false);
      const [message, probe] = await peer.datagrams.take(2);
      expect(message).to.equal(encodeMessage(accepted(0), self));
      const empty = `{"fromaddress":"${self.address}","fromport":"${self.port}"}`;
      expect(probe!.split('\n').map((text) => JSON.parse(text) as unknown)).to.deep.equal([
        JSON.parse(empty),
        JSON.parse(empty),
      ]);
      return { node, peer, clock };
    }

    /** Sends the node a coalesced datagram from the peer. */
    async function showEvidence({ node, peer }: { node: Node; peer: RawUdp }): Promise<void> {
      await peer.send(self, `${encode(accepted(90))}\n${encode(accepted(91))}`);
      await node.messages.take(2);
    }

    it('sends one message per datagram, and one probe per second, to a peer that does not coalesce', async () => {
      const { node, peer, clock } = await probed();
      for (let second = 0; second < 3; second++) {
        for (let i = 0; i < 3; i++) node.socket.send(PEER, accepted(i), false);
        expect((await peer.datagrams.take(3)).map(objects)).to.deep.equal([1, 1, 1]);
        await peer.send(self, encode(accepted(50)));
        await node.messages.next();
        clock.time_ms += PROBE_INTERVAL_MS - 1;
        node.socket.send(PEER, accepted(10), false);
        expect(objects(await peer.datagrams.next())).to.equal(1);
        clock.time_ms += 1;
        node.socket.send(PEER, accepted(11), false);
        expect((await peer.datagrams.take(2)).map(objects)).to.deep.equal([1, 2]);
      }
    });

    it('packs the messages of one turn for a peer that coalesces, except those marked alone', async () => {
      const { node, peer } = await probed();
      await showEvidence({ node, peer });
      for (let i = 1; i <= 3; i++) node.socket.send(PEER, accepted(i), false);
      node.socket.send(PEER, accepted(4), true);
      for (let i = 5; i <= 6; i++) node.socket.send(PEER, accepted(i), false);
      const datagrams = await peer.datagrams.take(3);
      const entries = datagrams.map((datagram) =>
        datagram.split('\n').map((text) => (JSON.parse(text) as { entry: number }).entry),
      );
      expect(entries).to.deep.equal([[1, 2, 3], [4], [5, 6]]);
    });

    it('packs a burst into a few datagrams without losing a message', async () => {
      const { node, peer } = await probed();
      await showEvidence({ node, peer });
      const proposal = decree('x'.repeat(1000));
      for (let i = 0; i < 150; i++) node.socket.send(PEER, acceptRequest(i, 1, proposal), false);
      await peer.datagrams.until(
        () => peer.datagrams.all.slice(2).join('\n').split('\n').length >= 150,
        'all 150',
      );
      expect(peer.datagrams.all.slice(2)).to.have.length.below(20);
      for (const datagram of peer.datagrams.all) {
        expect(Buffer.byteLength(datagram)).to.be.at.most(MAX_DATAGRAM_BYTES);
      }
    });

    it('grows datagrams while they arrive, and limits responses to the size received', async () => {
      const { node, peer, clock } = await probed();
      await showEvidence({ node, peer });
      const proposed = (n: number): PeerMessage => acceptRequest(n, 1, decree('x'.repeat(100)));
      const voted = (n: number): PeerMessage => accepted(n, 'x'.repeat(100));
      let received = peer.datagrams.all.length;
      const largest = async (make: (n: number) => PeerMessage): Promise<number> => {
        for (let i = 1; i <= 200; i++) node.socket.send(PEER, make(i), false);
        const newDatagrams = (): string[] => peer.datagrams.all.slice(received);
        const count = (): number =>
          newDatagrams()
            .join('\n')
            .split('\n')
            .filter((one) => one.includes('xx')).length;
        await peer.datagrams.until(() => count() === 200, 'all 200');
        const bytes = Math.max(...newDatagrams().map((text) => text.length));
        received = peer.datagrams.all.length;
        return bytes;
      };
      expect(await largest(voted), 'before any large datagram was received').to.be.within(
        FRAME_BYTES - 500,
        FRAME_BYTES,
      );
      await peer.send(
        self,
        Array<string>(60)
          .fill(encode(voted(1)))
          .join('\n'),
      );
      await node.messages.take(60);
      expect(await largest(voted)).to.be.within(COALESCED_BYTES - 500, COALESCED_BYTES);
      expect(await largest(proposed)).to.be.within(COALESCED_BYTES - 500, COALESCED_BYTES);
      clock.time_ms += 2_000;
      expect(await largest(proposed)).to.be.within(COALESCED_BYTES + 1, WIDE_BYTES);
      clock.time_ms += 400;
      node.socket.send(PEER, proposed(1), true);
      await peer.datagrams.until(() => peer.datagrams.all.length > received, 'the retransmission');
      received = peer.datagrams.all.length;
      expect(await largest(proposed), 'after a retransmission without a vote').to.be.within(
        FRAME_BYTES - 500,
        FRAME_BYTES,
      );
    });

    it('stops coalescing when the peer has sent no coalesced datagram for the evidence lifetime', async () => {
      const { node, peer, clock } = await probed();
      await showEvidence({ node, peer });
      clock.time_ms += EVIDENCE_LIFETIME_MS - 1;
      for (let i = 1; i <= 2; i++) node.socket.send(PEER, accepted(i), false);
      expect(objects(await peer.datagrams.next())).to.equal(2);
      await peer.send(self, encode(accepted(50)));
      await node.messages.next();
      clock.time_ms += 1;
      for (let i = 1; i <= 2; i++) node.socket.send(PEER, accepted(i), false);
      expect((await peer.datagrams.take(2)).map(objects)).to.deep.equal([1, 1]);
    });

    it('periodically sends a probe to a coalescing peer to refresh its evidence', async () => {
      const { node, peer, clock } = await probed();
      await showEvidence({ node, peer });
      clock.time_ms += EVIDENCE_REFRESH_MS - 1;
      node.socket.send(PEER, accepted(1), false);
      expect(objects(await peer.datagrams.next())).to.equal(1);
      clock.time_ms += 1;
      node.socket.send(PEER, accepted(2), false);
      expect((await peer.datagrams.take(2)).map(objects)).to.deep.equal([1, 2]);
    });

    it('does not count a partly malformed datagram as evidence of coalescing', async () => {
      const { node, peer } = await probed();
      await peer.send(self, `${encode(accepted(1))}\n{"type":99}`);
      await node.messages.next();
      for (let i = 1; i <= 2; i++) node.socket.send(PEER, accepted(i), false);
      expect((await peer.datagrams.take(2)).map(objects)).to.deep.equal([1, 1]);
    });

    it('enables coalescing between two agents after their first exchange', async () => {
      const [a, b] = [await open(SELF), await open(PEER)];
      a.socket.send(PEER, heartbeat(self), false);
      await b.messages.next();
      b.socket.send(SELF, accepted(1), false);
      await a.messages.next();
      // The probes follow the messages, so both have been handled after one more round trip.
      a.socket.send(PEER, heartbeat(self), true);
      await b.messages.next();
      b.socket.send(SELF, accepted(2), true);
      await a.messages.next();
      await b.socket.close();
      const peer = await raw(peer_address);
      for (let i = 1; i <= 3; i++) a.socket.send(PEER, accepted(i), false);
      expect(objects(await peer.datagrams.next())).to.equal(3);
    });
  });

  it('rate-limits Nacks per peer, but no other message type', async () => {
    const clock = new ManualClock();
    const node = await open(SELF, clock);
    const peer = await raw(peer_address);
    for (let i = 0; i < 60; i++) node.socket.send(PEER, { ...nack(0, 5), entry: entry(i) }, true);
    expect(await node.drops.take(10)).to.deep.equal(new Array(10).fill('nack-limited'));
    node.socket.send(agentIndex(2), { ...nack(0, 5), entry: entry(0) }, true);
    node.socket.send(PEER, accepted(1), true);
    clock.time_ms += 20;
    for (let i = 0; i < 3; i++) node.socket.send(PEER, { ...nack(0, 5), entry: entry(100 + i) }, true);
    node.socket.send(PEER, accepted(2), true);
    const types = (await peer.datagrams.take(54)).map((text) => (JSON.parse(text) as { type: number }).type);
    expect(types).to.deep.equal([...new Array<number>(50).fill(3), 5, 3, 3, 5]);
    expect(node.drops.all).to.have.length(11);
  });

  it('throttles traffic to an unresponsive peer, except Heartbeats, until it responds', async () => {
    const node = await open(SELF);
    const peer = await raw(peer_address);
    const large = accepted(1, 'x'.repeat(60_000));
    for (let i = 0; node.drops.all.length === 0; i++) {
      expect(i, 'datagrams to an unresponsive peer').to.be.below(1_000);
      node.socket.send(PEER, large, true);
    }
    expect(node.drops.all).to.deep.equal(['peer-silent']);
    node.socket.send(agentIndex(2), large, true);
    expect(node.drops.all, 'each peer has its own budget').to.have.length(1);
    node.socket.send(PEER, heartbeat(self), true);
    await peer.datagrams.until(
      () => peer.datagrams.all.includes(encode(heartbeat(self), self)),
      'a Heartbeat',
    );
    await peer.send(self, encode(accepted(2)));
    await node.messages.next();
    node.socket.send(PEER, large, true);
    expect(node.drops.all, 'the peer has responded').to.have.length(1);
  });

  it('completes drain only after reading all datagrams queued in the kernel', async () => {
    const node = await open(SELF);
    const peer = createSocket({ type: 'udp4', lookup: (host, _options, done) => done(null, host, 4) });
    cleanups.push(() => new Promise((resolve) => peer.close(() => resolve())));
    await new Promise<void>((resolve) => peer.bind(Number(peer_address.port), peer_address.address, resolve));
    for (let i = 0; i < 150; i++) peer.send(encode(accepted(i)), Number(self.port), self.address);
    expect(node.messages.all).to.be.empty;
    await within(node.socket.drain(), 'the drain');
    expect(node.messages.all).to.have.length(150);
  });

  it('completes drain without input and on a closed socket', async () => {
    const node = await open(SELF);
    await within(node.socket.drain(), 'the drain');
    await node.socket.close();
    await within(node.socket.drain(), 'the drain of a closed socket');
  });

  it('counts a send error and continues to send', async () => {
    // Broadcasting requires SO_BROADCAST, which the socket has not set.
    agents[2] = { address: '255.255.255.255', port: '9' };
    const node = await open(SELF);
    const peer = await raw(peer_address);
    node.socket.send(agentIndex(2), heartbeat(self), false);
    expect(await node.drops.next()).to.equal('send-error');
    node.socket.send(PEER, heartbeat(self), false);
    expect(await peer.datagrams.next()).to.equal(encodeMessage(heartbeat(self), self));
  });

  it('sends to a closed port, and after close, without an error', async () => {
    const node = await open(SELF);
    for (let i = 0; i < 100; i++) node.socket.send(PEER, accepted(i), i % 2 === 0);
    await node.socket.drain();
    await node.socket.close();
    node.socket.send(PEER, accepted(0), true);
    await node.socket.close();
  });

  it('sends nothing to itself or to an agent that is not a member', async () => {
    const node = await open(SELF);
    const peer = await raw(peer_address);
    node.socket.send(SELF, accepted(0), true);
    node.socket.send(agentIndex(3), accepted(0), true);
    node.socket.follow([]);
    node.socket.send(PEER, accepted(0), true);
    node.socket.follow([{ index: PEER, address: peer_address }]);
    node.socket.send(PEER, accepted(1), true);
    expect(await peer.datagrams.next()).to.equal(encodeMessage(accepted(1), self));
  });

  async function bindError(): Promise<ListenError> {
    try {
      await open(SELF);
    } catch (error) {
      expect(error).to.be.instanceOf(ListenError);
      return error as ListenError;
    }
    throw new Error('the socket was bound');
  }

  it('reports the port and a remedy when the port is in use', async () => {
    await open(SELF);
    const error = await bindError();
    expect(error.code).to.equal('EADDRINUSE');
    expect(error.message).to.match(
      new RegExp(`UDP 127\\.0\\.0\\.1:${self.port}: another process .* earlier run`),
    );
  });

  it('reports a bind address that belongs to no local interface', async () => {
    agents[0] = { address: '192.0.2.1', port: self.port };
    const error = await bindError();
    expect(error.code).to.equal('EADDRNOTAVAIL');
    expect(error.message).to.include('UDP 192.0.2.1').and.to.include('no network interface');
  });
});
