import { createServer, type Server, type Socket } from 'node:net';

import { expect } from 'chai';

import type { Address } from '../../src/core/types/address.js';
import { agentIndex, type AgentIndex } from '../../src/core/types/ids.js';
import { MAX_LARGE_VALUE_COST, MAX_MESSAGE_BYTES } from '../../src/core/types/limits.js';
import { MessageType, type PeerMessage } from '../../src/core/types/message.js';
import { AgentSocket } from '../../src/net/agents/agent-socket.js';
import type { DropCode } from '../../src/net/agents/agent-transport.js';
import { openClientListener, type ClientListener } from '../../src/net/clients/client-listener.js';
import { encodeMessage } from '../../src/wire/codec/codec.js';
import { acceptRequest, decree } from '../support/make.js';
import {
  freeAddresses,
  Inbox,
  ManualClock,
  rawTcp,
  rawUdp,
  recordingLog,
  within,
  type LogLine,
} from './support.js';

describe('net: messages larger than a frame', () => {
  const SELF = agentIndex(0);
  const PEER = agentIndex(1);
  const LENGTH = 50_000;
  let agents: Address[];
  let self: Address;
  let peer_address: Address;
  let cleanups: (() => Promise<unknown>)[];

  interface Node {
    readonly socket: AgentSocket;
    readonly listener: ClientListener;
    readonly messages: Inbox<{ from: AgentIndex; message: PeerMessage }>;
    readonly drops: Inbox<DropCode>;
    readonly closed: Inbox<unknown>;
    /** The tickets that were presented again. */
    readonly acknowledgements: Inbox<string>;
    readonly clock: ManualClock;
    readonly lines: Inbox<LogLine>;
  }

  async function open(index: AgentIndex, limits = {}): Promise<Node> {
    const messages: Node['messages'] = new Inbox('messages');
    const drops: Node['drops'] = new Inbox('drops');
    const closed = new Inbox<unknown>('closed connections');
    const acknowledgements = new Inbox<string>('acknowledgements');
    const presented = new Set<string>();
    const clock = new ManualClock();
    const { log, lines } = recordingLog();
    const socket = new AgentSocket({
      self: index,
      agents,
      onMessage: (from, message) => messages.push({ from, message }),
      onDone: () => undefined,
      onDropped: (code) => drops.push(code),
      log,
      now_ms: clock.now_ms,
    });
    await socket.bind();
    const listener = await openClientListener({
      address: agents[index]!,
      limits,
      reserved: { slots: 1, addresses: ['127.0.0.1'] },
      onMessage: () => undefined,
      onEnded: () => undefined,
      onClosed: (connection) => closed.push(connection),
      onRefused: () => undefined,
      redeem: (connection, ticket, received) => {
        if (presented.has(ticket)) acknowledgements.push(ticket);
        presented.add(ticket);
        return socket.redeem(connection, ticket, received);
      },
      log,
    });
    cleanups.push(async () => {
      await socket.close();
      await listener.close(0);
    });
    return { socket, listener, messages, drops, closed, acknowledgements, clock, lines };
  }

  const large = (entry: number): PeerMessage => acceptRequest(entry, 1, decree('x'.repeat(LENGTH)));
  const empty = (from: Address, ticket?: string): string =>
    encodeMessage({ type: MessageType.Empty, ...(ticket !== undefined && { ticket }) }, from);
  const ticketIn = (text: string): string | undefined => (JSON.parse(text) as { ticket?: string }).ticket;

  beforeEach(async () => {
    cleanups = [];
    agents = await freeAddresses(3);
    self = agents[0]!;
    peer_address = agents[1]!;
  });

  afterEach(async () => {
    await Promise.all(cleanups.map((cleanup) => cleanup()));
  });

  describe('to a peer', () => {
    /** Returns a node, and a mock peer to which it has offered a ticket. */
    async function offered(limits = {}) {
      const node = await open(SELF, limits);
      const peer = await rawUdp(peer_address);
      cleanups.push(() => peer.close());
      /** Without a connection, a large message is sent by datagram, together with a ticket. */
      const next = async (entry: number): Promise<string> => {
        const before = peer.datagrams.all.length;
        node.socket.send(PEER, large(entry), true);
        const received = (): string[] => peer.datagrams.all.slice(before);
        await peer.datagrams.until(() => received().some((text) => text.length > LENGTH), 'a large datagram');
        return ticketIn(received()[0]!) ?? '';
      };
      const ticket = await next(1);
      const presentTicket = async (presented = ticket) => {
        const raw = await rawTcp(self);
        raw.write(`${empty(peer_address, presented)}\n`);
        cleanups.push(() => Promise.resolve(raw.socket.destroy()));
        return raw;
      };
      return { node, peer, ticket, next, presentTicket };
    }

    it('sends by datagram until the peer presents its ticket over TCP, and over TCP afterwards', async () => {
      const { node, peer, ticket, presentTicket } = await offered();
      expect(ticket).to.match(/^[0-9a-f]{32}$/);
      const raw = await presentTicket();
      expect(await raw.lines.next()).to.eql(JSON.parse(empty(self)));
      const before = peer.datagrams.all.length;
      for (const entry of [2, 3]) node.socket.send(PEER, large(entry), true);
      expect((await raw.lines.take(2)).map(({ entry }) => entry)).to.eql([2, 3]);
      // A message that fits in a frame is still sent by datagram.
      node.socket.send(PEER, acceptRequest(4, 1, decree('small')), true);
      const received = (): string[] => peer.datagrams.all.slice(before);
      await peer.datagrams.until(
        () => received().some((text) => text.includes('small')),
        'the small message',
      );
      expect(Math.max(...received().map((text) => text.length))).to.be.below(LENGTH);
    });

    it('rejects a ticket that is invalid or already used', async () => {
      const { ticket, presentTicket } = await offered();
      const invalid_clients = await Promise.all(
        ['', 'x', ticket.toUpperCase(), `${ticket} `].map((one) => presentTicket(one)),
      );
      for (const unknown_sender of invalid_clients.slice(1)) {
        await within(unknown_sender.ended, 'the close after an invalid ticket');
      }
      await (await presentTicket()).lines.next();
      const second = await presentTicket();
      await within(second.ended, 'the close after a reused ticket');
      for (const one of [...invalid_clients, second]) expect(one.lines.all).to.eql([]);
    });

    it('offers a new ticket when the connection breaks', async () => {
      const { node, ticket, next, presentTicket } = await offered();
      const first = await presentTicket();
      await first.lines.next();
      first.socket.destroy();
      await node.closed.next();
      const fresh = await next(2);
      expect(fresh)
        .to.match(/^[0-9a-f]{32}$/)
        .and.not.equal(ticket);
      await (await presentTicket(fresh)).lines.next();
    });

    it('closes a connection on which the peer acknowledges nothing', async () => {
      const { node, ticket, next, presentTicket } = await offered();
      const raw = await presentTicket();
      await raw.lines.next();
      for (let entry = 2; entry < 5; entry++) {
        node.socket.send(PEER, large(entry), true);
        await raw.lines.next();
        node.clock.time_ms += 1_000;
        raw.write(`${empty(peer_address, ticket)}\n`);
        await node.socket.drain();
      }
      node.socket.send(PEER, large(5), true);
      await raw.lines.next();
      node.clock.time_ms += 1_500;
      expect(await next(6)).not.to.equal(ticket);
      await within(raw.ended, 'the connection to close');
    });

    /** Returns a connected mock peer, and a function that returns the entries that a retransmission writes. */
    async function connected() {
      const { node, ticket, presentTicket } = await offered();
      const raw = await presentTicket();
      await raw.lines.next();
      let marker = 1_000;
      const repeat = async (...entries: number[]): Promise<unknown[]> => {
        for (const entry of [...entries, ++marker]) node.socket.send(PEER, large(entry), true);
        const written: unknown[] = [];
        while (written.at(-1) !== marker) written.push((await raw.lines.next())['entry']);
        return written.slice(0, -1);
      };
      const acknowledge = async (received?: number): Promise<void> => {
        const message = { type: MessageType.Empty, ticket, ...(received !== undefined && { received }) };
        raw.write(`${encodeMessage(message, peer_address)}\n`);
        await node.acknowledgements.next();
      };
      return { node, repeat, acknowledge };
    }

    it('repeats a message only after the byte count of the peer has passed its end', async () => {
      const { repeat, acknowledge } = await connected();
      expect(await repeat(2, 3)).to.eql([2, 3]);
      expect(await repeat(2, 3)).to.eql([]);
      const end_bytes = `${empty(self)}\n${encodeMessage(large(2), self)}\n`.length;
      await acknowledge(end_bytes - 1);
      expect(await repeat(2, 3), 'one byte is missing').to.eql([]);
      await acknowledge(end_bytes);
      expect(await repeat(2, 3)).to.eql([2]);
    });

    it('repeats a message for a peer without byte counts once the connection is quiet', async () => {
      const { node, repeat, acknowledge } = await connected();
      await repeat(2);
      await acknowledge();
      expect(await repeat(2)).to.eql([]);
      await acknowledge();
      node.clock.time_ms += 250;
      expect(await repeat(2)).to.eql([2]);
    });

    it('repeats it after two seconds if that connection is never quiet', async () => {
      const { node, repeat, acknowledge } = await connected();
      await repeat(2);
      for (let waited_ms = 200; waited_ms <= 2_200; waited_ms += 200) {
        node.clock.time_ms += 200;
        await acknowledge();
        expect(await repeat(2), `after ${waited_ms} ms`).to.eql(waited_ms > 2_000 ? [2] : []);
      }
    });

    it('exempts the connection from the client limit and the idle timeout', async () => {
      const { node, presentTicket } = await offered({ max_connections: 2, idle_ms: 50 });
      const client = await rawTcp(self);
      const raw = await presentTicket();
      await raw.lines.next();
      expect(node.listener.connections).to.equal(1);
      await within(client.ended, 'the end of an idle client');
      node.socket.send(PEER, large(2), true);
      expect((await raw.lines.next())['entry']).to.equal(2);
    });
  });

  describe('from a peer', () => {
    /** Listens as a mock peer and returns its accepted connections. */
    async function mockPeer(): Promise<Inbox<{ socket: Socket; lines: Inbox<string> }>> {
      const connections: Inbox<{ socket: Socket; lines: Inbox<string> }> = new Inbox('connections');
      const server: Server = createServer((socket) => {
        const lines = new Inbox<string>('lines');
        socket.on('error', () => undefined);
        socket.on('data', (chunk) =>
          chunk
            .toString()
            .trim()
            .split('\n')
            .forEach((line) => lines.push(line)),
        );
        cleanups.push(() => Promise.resolve(socket.destroy()));
        connections.push({ socket, lines });
      });
      const port = Number(peer_address.port);
      await new Promise<void>((resolve) => server.listen(port, peer_address.address, resolve));
      cleanups.push(() => new Promise((resolve) => server.close(resolve)));
      return connections;
    }

    it('connects with the offered ticket, and validates messages in the same way as datagrams', async () => {
      const [node, connections, peer] = [await open(SELF), await mockPeer(), await rawUdp(peer_address)];
      cleanups.push(() => peer.close());
      for (let i = 0; i < 3; i++) await peer.send(self, empty(peer_address, 'abc'));
      const { socket, lines } = await connections.next();
      const shown = empty(self, 'abc');
      expect(await lines.next()).to.equal(shown);
      const texts = [1, 2, 3].map((entry) => encodeMessage(large(entry), peer_address));
      const forged = encodeMessage(large(4), agents[2]);
      const all = Buffer.from(`${empty(peer_address)}\n${texts.join('\n')}\n${forged}\n`);
      // The chunks do not align with the messages.
      for (let at = 0; at < all.length; at += 33_333) {
        await new Promise((resolve) => socket.write(all.subarray(at, at + 33_333), resolve));
      }
      const received = await node.messages.take(3);
      expect(received.map(({ from, message }) => [from, encodeMessage(message, peer_address)])).to.eql(
        texts.map((text) => [PEER, text]),
      );
      expect(await node.drops.next()).to.equal('datagram-forged');
      const acknowledgement = encodeMessage(
        { type: MessageType.Empty, ticket: 'abc', received: all.length },
        self,
      );
      await lines.until(() => lines.all.includes(acknowledgement), 'the acknowledgement of all bytes');
      expect(connections.all).to.have.length(1);
    });

    it('closes the connection on a line longer than the maximum message', async () => {
      const [, connections, peer] = [await open(SELF), await mockPeer(), await rawUdp(peer_address)];
      cleanups.push(() => peer.close());
      await peer.send(self, empty(peer_address, 'abc'));
      const { socket } = await connections.next();
      const closed = new Promise((resolve) => socket.once('close', resolve));
      socket.write('x'.repeat(MAX_MESSAGE_BYTES + 1));
      await within(closed, 'the connection to close');
    });

    it('ignores a ticket from an unknown sender, and keeps its connection when a forged ticket fails', async () => {
      const [node, connections, peer] = [await open(SELF), await mockPeer(), await rawUdp(peer_address)];
      const unknown_sender = await rawUdp();
      cleanups.push(
        () => peer.close(),
        () => unknown_sender.close(),
      );
      await unknown_sender.send(self, empty(peer_address, 'of an unknown sender'));
      await node.drops.next();
      await peer.send(self, empty(peer_address, 'good'));
      const good = await connections.next();
      expect(await good.lines.next()).to.contain('"good"');
      good.socket.write(`${empty(peer_address)}\n`);
      expect(await good.lines.next(), 'the acknowledgement').to.contain('"good"');
      await peer.send(self, empty(peer_address, 'forged'));
      const bad = await connections.next();
      bad.socket.end();
      good.socket.write(`${encodeMessage(large(1), peer_address)}\n`);
      expect((await node.messages.next()).from).to.equal(PEER);
    });
  });

  describe('larger than any datagram', () => {
    const largest = (entry: number): PeerMessage =>
      acceptRequest(entry, 1, decree('x'.repeat(MAX_LARGE_VALUE_COST)));

    it('sends over TCP even on one machine, and does not retransmit a message in flight', async () => {
      const [a, b] = [await open(SELF), await open(PEER)];
      expect(a.socket.reaches(PEER)).to.equal(false);
      while (!a.socket.reaches(PEER)) await a.socket.drain();
      for (let times = 0; times < 3; times++) a.socket.send(PEER, largest(1), true);
      a.socket.send(PEER, largest(2), false);
      const received = await b.messages.take(2);
      expect(received.map(({ message }) => 'entry' in message && message.entry)).to.eql([1, 2]);
      // After this long without progress, the message is sent again.
      a.clock.time_ms += 2_000;
      while (!a.socket.reaches(PEER)) await a.socket.drain();
      a.socket.send(PEER, largest(1), true);
      expect((await b.messages.next()).message).to.have.property('entry', 1);
    });

    it('drops messages while there is no connection, and logs it after three seconds', async () => {
      const node = await open(SELF);
      const peer = await rawUdp(peer_address);
      cleanups.push(() => peer.close());
      for (let seconds = 0; seconds <= 3; seconds++) {
        expect(node.lines.all, `after ${seconds} s`).to.be.empty;
        // The peer is reachable by datagram.
        await peer.send(self, empty(peer_address));
        await node.socket.drain();
        node.socket.send(PEER, largest(seconds), true);
        node.clock.time_ms += 1_000;
      }
      expect(node.lines.all.map(({ code }) => code)).to.eql(['no-connection']);
      expect(node.drops.all).to.eql(Array.from({ length: 4 }, () => 'no-connection'));
    });
  });

  it('delivers 50 kB messages in both directions between two agents', async () => {
    const [a, b] = [await open(SELF), await open(PEER)];
    for (let entry = 0; entry < 5; entry++) {
      a.socket.send(PEER, large(entry), true);
      b.socket.send(SELF, large(entry), true);
      const [atB, atA] = await Promise.all([b.messages.next(), a.messages.next()]);
      expect([atA, atB].map(({ from, message }) => [from, 'entry' in message && message.entry])).to.eql([
        [PEER, entry],
        [SELF, entry],
      ]);
    }
  });
});
