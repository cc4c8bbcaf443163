import type { RemoteInfo, Socket } from 'node:dgram';

import { formatAddress, nameOf, type Address } from '../../core/types/address.js';
import { agentIndex, type AgentIndex } from '../../core/types/ids.js';
import { MAX_DATAGRAM_BYTES } from '../../core/types/limits.js';
import {
  isPeerMessage,
  MESSAGE_NAMES,
  MessageType,
  type Greeting,
  type Message,
  type PeerMessage,
} from '../../core/types/message.js';
import { SEAL_BYTES, type SealRefusal } from '../../keys/seal.js';
import { encodeMessage } from '../../wire/codec/codec.js';
import { DatagramJoiner, FRAME_BYTES, WIDE_BYTES } from '../../wire/bytes/datagram.js';
import { joined, MessageWriter, sizeOf, type Encoded } from '../../wire/bytes/message-writer.js';
import type { StreamEnd } from './large-value-sender.js';
import { isNumeric, plainHost, type LocalEndpoint } from '../common/hosts.js';
import { listenError } from '../common/listen-error.js';
import { errorCode } from '../../common/errors.js';
import { limitedLog, type Log } from '../../common/logging.js';
import { PeerTable, type Route } from './peer-table.js';
import { UnknownSenders, type OnUnknownSender } from './unknown-senders.js';
import { newPeer, type Peer } from './peer.js';
import { SendQueue, type Lane } from './send-queue.js';
import { unbatched, type Batch } from '../common/batch.js';
import type { PeerAuth } from './peer-auth.js';
import { enlargeBuffers, checkSendBuffer, newUdpSocket } from './udp-socket.js';

/** Reads of 32 datagrams each that `drain` waits for at most: more than a receive buffer of small ones holds. */
const MAX_DRAIN_ROUNDS = 512;

/** Why a datagram, or a message in one, was dropped: on the way in, or (the last five) on the way out. */
export type DropCode =
  | 'datagram-stranger'
  | 'datagram-malformed'
  | 'datagram-forged'
  | 'datagram-not-allowed'
  | `datagram-${SealRefusal}`
  | 'receive-error'
  | 'nack-limited'
  | 'peer-silent'
  | 'no-connection'
  | 'send-queue-full'
  | 'send-error';

export interface AgentSocketOptions {
  readonly self: AgentIndex;
  /** The agents that the cluster began with, sorted. */
  readonly agents: readonly Address[];
  /** Where the socket is bound, by number; absent: where the agent was when the cluster began. */
  readonly address?: LocalEndpoint;
  /** Where the cluster has a key: what seals datagrams, and proves who connects. Absent: addresses decide. */
  readonly trust?: PeerAuth | undefined;
  /** A validated message of types 1 to 6 from a configured peer. */
  onMessage(from: AgentIndex, message: PeerMessage): void;
  /** A peer said who it is. */
  onGreeting?(from: AgentIndex, greeting: Greeting): void;
  /** An agent that is no peer of this one introduced itself, so that it takes this one for its own. */
  readonly onStranger?: OnUnknownSender;
  /** A peer said Done. */
  onDone(from: AgentIndex): void;
  /** Something was dropped; for counting. */
  onDropped(code: DropCode): void;
  /** For the messages of one datagram; absent: each is handled by itself. */
  readonly together?: Batch;
  readonly log: Log;
  /** Milliseconds of a clock that never goes back; for tests. */
  readonly now_ms?: () => number;
}

/** UDP between agents (spec.md, "Encoding"). Sends are best effort: they may be lost, and nothing is reported. */
export interface AgentSocket {
  /** Takes the agent's own address, once. Rejects with a `ListenError` that says what to do if it can't be had. */
  bind(): Promise<void>;
  /**
   * Sends a message. Those of one turn to the same peer share datagrams, unless the peer is not known to understand
   * that or `alone` is set; they leave at the turn's end. The message object must not change: a broadcast of the same
   * object is encoded once.
   */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void;
  /** Says who this agent is, at once and in a datagram of its own. */
  greet(to: AgentIndex, greeting: Greeting): void;
  /**
   * A ticket was shown on a connection. Whether it is one that was offered to the peer at its other end: then the connection
   * carries large messages to that peer from now on.
   */
  redeem(end: StreamEnd, ticket: string): boolean;
  /** Whether a peer can be sent messages that no datagram carries. If it can't, it is asked for the connection. */
  reaches(to: AgentIndex): boolean;
  /** Others belong to the cluster from now on, or are found elsewhere. This agent's own place among them is passed over. */
  follow(routes: readonly Route[]): void;
  /** Lets what waits for the end of the turn leave now. */
  flush(): void;
  /** Resolves when what had arrived before has been read and handed on; to be awaited before a timer is believed. */
  drain(): Promise<void>;
  close(): Promise<void>;
}

/**
 * Binds the agent's own address. Rejects with a `ListenError` that says what to do if it can't be had.
 *
 * Accepted are only datagrams whose source is a configured peer and whose objects all name that peer as sender; what
 * comes from elsewhere is dropped before it is parsed. A malformed object is dropped alone, and nothing that is
 * dropped is ever answered (spec.md, "Limits").
 */
export async function openAgentSocket(options: AgentSocketOptions): Promise<AgentSocket> {
  const socket = new UdpAgentSocket(options);
  await socket.bind();
  return socket;
}

/** The same, which has yet to `bind`. */
export function newAgentSocket(options: AgentSocketOptions): AgentSocket {
  return new UdpAgentSocket(options);
}

/** A message as it travels, and how many bytes it takes. */
interface Sized {
  readonly message: PeerMessage;
  readonly encoded: Encoded;
  readonly size_bytes: number;
}

/** What is small and rare, and must reach a peer that was silent: who hears it answers, or follows. */
function isUrgent({ type }: PeerMessage): boolean {
  return type === MessageType.Heartbeat || type === MessageType.Prepare;
}

class UdpAgentSocket implements AgentSocket {
  readonly #options: AgentSocketOptions;
  readonly #self: LocalEndpoint;
  /** What its messages name as their sender. */
  readonly #name: Address;
  readonly #writer: MessageWriter;
  readonly #log: Log;
  readonly #now_ms: () => number;
  readonly #together: Batch;
  readonly #socket: Socket;
  readonly #queue: SendQueue;
  readonly #peers: PeerTable;
  readonly #probe: string;
  /** What a datagram holds. */
  readonly #max_bytes: number;
  readonly #joiner = new DatagramJoiner();
  readonly #outsiders: UnknownSenders;
  #encoded: Sized | undefined;
  #turn_end: NodeJS.Immediate | undefined;
  #received = 0;
  #state: 'binding' | 'bound' | 'closed' = 'binding';

  constructor(options: AgentSocketOptions) {
    const { address = options.agents[options.self] } = options;
    if (address === undefined) throw new RangeError(`agent ${options.self} is not among the agents`);
    this.#options = options;
    this.#self = address;
    this.#name = nameOf(options.agents, options.self);
    this.#writer = new MessageWriter(this.#name);
    this.#now_ms = options.now_ms ?? (() => performance.now());
    this.#together = options.together ?? unbatched;
    this.#log = limitedLog(options.log, this.#now_ms);
    this.#outsiders = new UnknownSenders(options.onStranger ?? (() => false), this.#now_ms);
    const empty = encodeMessage({ type: MessageType.Empty }, this.#name);
    this.#probe = `${empty}\n${empty}`;
    this.#max_bytes = MAX_DATAGRAM_BYTES - (options.trust === undefined ? 0 : SEAL_BYTES);
    this.#socket = newUdpSocket(address);
    this.#queue = new SendQueue({
      socket: this.#socket,
      onError: (lane, error) => this.#sendFailed(lane, error),
    });
    this.#peers = new PeerTable(this.#queue, (route, count) => this.#newPeer(route, count));
  }

  async bind(): Promise<void> {
    const { address, port } = this.#self;
    await new Promise<void>((resolve, reject) => {
      this.#socket.on('error', (error) => {
        if (this.#state === 'binding') reject(listenError(error, 'UDP', this.#self));
        else this.#dropped('receive-error', `reading from the socket failed (${errorCode(error)})`);
      });
      this.#socket.on('message', (bytes, source) => this.#receive(bytes, source));
      this.#socket.bind({ address, port: Number(port), exclusive: true }, () => {
        this.#state = 'bound';
        resolve();
      });
    });
    enlargeBuffers(this.#socket);
    checkSendBuffer(this.#socket, this.#options.agents.length, this.#log);
    this.follow(this.#options.agents.map((address, i) => ({ index: agentIndex(i), address })));
  }

  follow(routes: readonly Route[]): void {
    this.#peers.follow(
      routes.filter(({ index, address }) => index !== this.#options.self && isNumeric(address)),
    );
  }

  #newPeer({ index, address }: Route, count: number): Peer {
    return newPeer({
      self: this.#self,
      trust: this.#options.trust,
      index,
      address,
      name: nameOf(this.#options.agents, index),
      share_bytes: this.#socket.getSendBufferSize() / count,
      joiner: this.#joiner,
      onLarge: (from, bytes) => {
        this.#received++;
        this.#receiveFrom(from, bytes);
      },
      onUnread: (code, text) => this.#dropped(code, text),
      now_ms: this.#now_ms,
    });
  }

  greet(to: AgentIndex, greeting: Greeting): void {
    const peer = this.#peers.find(to);
    const text = encodeMessage({ type: MessageType.Empty, greeting }, this.#name);
    if (peer !== undefined) this.#transmit(peer, Buffer.from(text), true);
  }

  redeem(end: StreamEnd, ticket: string): boolean {
    if (this.#state !== 'bound') return false;
    const hello = Buffer.from(`${encodeMessage({ type: MessageType.Empty }, this.#name)}\n`);
    return this.#peers.all.some(
      ({ index, address, largeOut }) =>
        (end.agent === undefined
          ? end.remote.startsWith(formatAddress({ ...address, port: '' }))
          : end.agent === String(index + 1)) && largeOut.redeem(end, ticket, hello, this.#now_ms()),
    );
  }

  reaches(to: AgentIndex): boolean {
    const peer = this.#peers.find(to);
    const now_ms = this.#now_ms();
    if (peer === undefined) return false;
    if (peer.largeOut.isOpen(now_ms)) return true;
    this.#offerTicket(peer, now_ms);
    if (peer.hearing.silent || !peer.largeOut.isOverdue(now_ms)) return false;
    const [there, here] = [peer.address, this.#self].map(formatAddress);
    const text = `${there} opens no TCP connection to ${here}: no large value gets there until TCP is let through`;
    this.#log('warn', 'no-connection', text);
    return false;
  }

  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    const peer = this.#peers.find(to);
    if (peer === undefined || this.#state === 'closed') return;
    if (message.type === MessageType.Nack && !peer.nacks.take()) {
      this.#options.onDropped('nack-limited');
      return;
    }
    // To write a large one down for nothing takes long, and it is asked for again and again.
    if (alone && peer.largeOut.isUnderWay(message, this.#now_ms())) return;
    const encoded = this.#encode(message);
    if (encoded.size_bytes > this.#max_bytes) return this.#sendLarge(peer, encoded);
    const urgent = isUrgent(message);
    if (!urgent && !peer.hearing.admits(encoded.size_bytes)) {
      this.#options.onDropped('peer-silent');
      return;
    }
    if (alone) peer.size.alone(message, this.#now_ms());
    this.#touch(peer, message);
    if (alone && peer.size.isSuspect(message, this.#now_ms())) peer.tries_large = false;
    // A Heartbeat to another machine leaves by itself: in a group that goes over TCP it would wait behind large messages.
    if (alone || !peer.coalesces || (urgent && !peer.isNear)) {
      // What was sent before goes first, so that order is kept as far as UDP keeps it.
      this.#flushPeer(peer);
      this.#carry(peer, joined([encoded.encoded]), urgent, alone);
    } else {
      this.#pack(peer, encoded, urgent);
      peer.size.packed(message);
    }
  }

  drain(): Promise<void> {
    return new Promise((resolve) => {
      let rounds = 0;
      let received = this.#received;
      const look = (): void => {
        rounds++;
        // The first round may have begun after this turn's polling: only a quiet one after it proves anything.
        const quiet = rounds > 1 && this.#received === received;
        received = this.#received;
        if (quiet || rounds >= MAX_DRAIN_ROUNDS || this.#state === 'closed') resolve();
        else setImmediate(look);
      };
      setImmediate(look);
    });
  }

  async close(): Promise<void> {
    if (this.#state === 'closed') return;
    this.flush();
    this.#state = 'closed';
    this.#peers.close();
    await new Promise<void>((resolve) => this.#socket.close(() => resolve()));
  }

  #receive(bytes: Buffer, source: RemoteInfo): void {
    this.#received++;
    if (this.#state !== 'bound') return;
    const peer = this.#peers.at(source);
    if (peer === undefined) {
      this.#receiveStranger(bytes, { address: plainHost(source.address), port: String(source.port) });
      return;
    }
    const text = this.#options.trust?.open(peer.index, bytes) ?? bytes;
    if (typeof text === 'string') return this.#unsealed(text, formatAddress(peer.address));
    peer.size.received(text.length, this.#now_ms());
    this.#receiveFrom(peer, text);
  }

  #unsealed(why: SealRefusal, from: string): void {
    // Whoever has begun anew forgets seals: another one is agreed on at once.
    if (why === 'unknown-seal') return this.#options.onDropped(`datagram-${why}`);
    this.#dropped(`datagram-${why}`, `dropped a datagram of ${from}, as its seal is no good (${why})`);
  }

  /** A peer's messages have come, as a datagram or in the form of one. */
  #receiveFrom(peer: Peer, bytes: Buffer): void {
    const now_ms = this.#now_ms();
    peer.hearing.heard(now_ms);
    const messages = peer.reader.read(bytes);
    if (messages === undefined) return;
    if (messages.length > 1) peer.evidence.heard(now_ms);
    this.#together(() => {
      for (const message of messages) {
        peer.size.hears(message, now_ms);
        this.#deliver(peer, message);
      }
    });
  }

  /** Nothing of a stranger counts. That it takes this agent for its own is worth to be known. */
  #receiveStranger(datagram: Buffer, source: Address): void {
    const from = formatAddress(source);
    const bytes = this.#options.trust?.openAny(datagram) ?? datagram;
    if (typeof bytes === 'string') return this.#unsealed(bytes, from);
    // Who was removed while it was away knocks until it is told, and who is new until its entry is read here.
    if (this.#outsiders.take(bytes, source)) return this.#options.onDropped('datagram-stranger');
    this.#dropped('datagram-stranger', `dropped a datagram of ${from}, which is no agent of this cluster`);
  }

  #deliver(peer: Peer, message: Message): void {
    // A handler before this one may have closed the socket.
    if (this.#state !== 'bound') return;
    if (isPeerMessage(message)) this.#options.onMessage(peer.index, message);
    else if (message.type === MessageType.Done) this.#options.onDone(peer.index);
    else if (message.type === MessageType.Empty) {
      if (message.greeting !== undefined) this.#options.onGreeting?.(peer.index, message.greeting);
      if (message.ticket !== undefined) peer.largeIn.take(message.ticket);
    } else {
      const name = MESSAGE_NAMES[message.type] ?? 'a message';
      const from = formatAddress(peer.address);
      this.#dropped('datagram-not-allowed', `dropped ${name} of ${from}: agents don't say it to each other`);
    }
  }

  /** A message as it is sent. A broadcast sends the same object to one peer after another. */
  #encode(message: PeerMessage): Sized {
    if (this.#encoded?.message !== message) {
      const encoded = this.#writer.write(message);
      this.#encoded = { message, encoded, size_bytes: sizeOf(encoded) };
    }
    return this.#encoded;
  }

  /** What no datagram carries goes over TCP or not at all. */
  #sendLarge(peer: Peer, { message, encoded }: Sized): void {
    this.#turn_end ??= setImmediate(() => this.flush());
    if (!this.reaches(peer.index)) return this.#options.onDropped('no-connection');
    const now_ms = this.#now_ms();
    if (!peer.largeOut.sendLarge(message, this.#joiner.join([encoded]), now_ms)) this.#queueFull(peer);
  }

  #touch(peer: Peer, message: PeerMessage): void {
    if (!peer.touched) {
      const now_ms = this.#now_ms();
      peer.touched = true;
      peer.coalesces = peer.evidence.understood(now_ms);
      const hasStream = !peer.isNear && peer.largeOut.isOpen(now_ms);
      const bytes = hasStream ? WIDE_BYTES : peer.size.bytes(message, now_ms);
      peer.tries_large = bytes > FRAME_BYTES;
      peer.packer.resize(bytes);
    }
    // Not a microtask: those run after every single datagram read, an immediate after all those read in one poll, so
    // that the answers to a burst are coalesced. It costs no waiting, as the loop doesn't sleep before it.
    this.#turn_end ??= setImmediate(() => this.flush());
  }

  flush(): void {
    // What leaves before the turn's end needs no round of the loop of its own.
    clearImmediate(this.#turn_end);
    this.#turn_end = undefined;
    if (this.#state !== 'bound') return;
    for (const peer of this.#peers.all) {
      if (!peer.touched) continue;
      peer.touched = false;
      this.#flushPeer(peer);
      this.#probeIfDue(peer);
    }
    this.#encoded = undefined;
  }

  #pack(peer: Peer, { encoded, size_bytes }: Sized, urgent: boolean): void {
    const packed = peer.packer.waiting;
    const full = peer.packer.add(encoded, size_bytes);
    if (full !== undefined) this.#transmitPacked(peer, full, packed);
    peer.urgent ||= urgent;
  }

  #flushPeer(peer: Peer): void {
    const packed = peer.packer.waiting;
    const datagram = peer.packer.flush();
    if (datagram !== undefined) this.#transmitPacked(peer, datagram, packed);
  }

  #transmitPacked(peer: Peer, datagram: Buffer, packed: number): void {
    const now_ms = this.#now_ms();
    if (packed > 1) peer.evidence.shown(now_ms);
    const isDatagram = this.#carry(peer, datagram, peer.urgent, false);
    peer.size.sent(isDatagram ? datagram.length : 0, now_ms);
    peer.urgent = false;
  }

  /**
   * Sends messages that travel together. What is larger than a frame goes over TCP, unless the peer takes no ticket, or is on
   * this machine and nothing speaks against it (spec.md, "Large messages"). Returns whether it was a datagram.
   */
  #carry(peer: Peer, bytes: Buffer, urgent: boolean, isAgain: boolean): boolean {
    if (bytes.length > FRAME_BYTES && !(peer.isNear && peer.tries_large)) {
      const now_ms = this.#now_ms();
      if (peer.largeOut.isOpen(now_ms)) {
        if (!peer.largeOut.send(bytes, isAgain, now_ms)) this.#queueFull(peer);
        return false;
      }
      this.#offerTicket(peer, now_ms);
    }
    this.#transmit(peer, bytes, urgent);
    return true;
  }

  #offerTicket(peer: Peer, now_ms: number): void {
    const ticket = peer.largeOut.offer(now_ms);
    if (ticket === undefined) return;
    const text = encodeMessage({ type: MessageType.Empty, ticket }, this.#name);
    this.#transmit(peer, Buffer.from(text), true);
  }

  #probeIfDue(peer: Peer): void {
    const now_ms = this.#now_ms();
    if (!peer.evidence.probeDue(now_ms)) return;
    peer.evidence.shown(now_ms);
    this.#transmit(peer, Buffer.from(this.#probe), false);
  }

  #transmit(peer: Peer, bytes: Buffer, urgent: boolean): void {
    if (this.#state !== 'bound') return;
    if (!this.#queue.send(peer.lane, bytes, urgent)) this.#queueFull(peer);
  }

  #queueFull({ address }: Peer): void {
    const where = formatAddress(address);
    this.#dropped('send-queue-full', `the system takes no more for ${where}: dropping what is new`);
  }

  #sendFailed({ address, port }: Lane, error: Error): void {
    if (this.#state !== 'bound') return;
    this.#dropped('send-error', `sending to ${address}:${port} failed (${errorCode(error)})`);
  }

  #dropped(code: DropCode, text: string): void {
    this.#options.onDropped(code);
    this.#log('warn', code, text);
  }
}
