/**
 * The transport of protocol messages between nodes: JSON in UDP datagrams (spec.md, "Encoding").
 *
 * `send` encodes a message once for all peers, and packs it into the peer's next datagram, which leaves at
 * the end of the event loop tick. Under load, one system call thus carries many messages. A message that
 * exceeds a datagram takes the peer's TCP connection (`large-value-sender.ts`), as does a large group while
 * that connection is open. With a cluster key, `PeerAuth` seals and opens every datagram.
 *
 * Sockets and timers come from a `TransportPlatform`: the real ones in `agent-socket.ts`, or the simulator's.
 *
 * Invariants:
 *
 * - Delivery is best effort. A message may be dropped or reordered, and the sender is not told, because the
 *   core retransmits. Sending therefore never blocks, and every queue is bounded.
 * - A message is never written to a connection that still holds it (`messages-in-transit.ts`).
 * - `onMessage` receives only validated messages that come from a member's address and name that member as
 *   their sender. From an unknown address, only a full greeting is examined.
 * - Heartbeats, Prepares and greetings bypass the throttle for unreachable peers, and have their own
 *   allowance in the send queue. Otherwise load could depose a leader, or prevent contact from resuming.
 * - Protocol messages share a datagram only after the peer has shown that it can parse such datagrams
 *   (`coalescing.ts`).
 */
import { formatAddress, indexOfName, nameOf, type Address } from '../../core/types/address.js';
import { agentIndex, idOfAgent, type AgentIndex } from '../../core/types/ids.js';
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
import { isNumeric, plainHost, receivesAt, type LocalEndpoint } from '../common/hosts.js';
import { errorCode } from '../../common/errors.js';
import { limitedLog, type Log } from '../../common/logging.js';
import { PeerTable, type Route } from './peer-table.js';
import { UnknownSenders, type OnUnknownSender, type OnUnknownSource } from './unknown-senders.js';
import { addToRanges, type MessageRange } from './messages-in-transit.js';
import { newPeer, type Peer } from './peer.js';
import { SendQueue, type Lane } from './send-queue.js';
import { unbatched, type Batch } from '../common/batch.js';
import type { PeerAuth } from './peer-auth.js';
import type { TransportPlatform } from './transport-platform.js';

/** The reason for dropping a datagram or message. The last five apply to sending. */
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

export interface AgentTransportOptions {
  readonly self: AgentIndex;
  /** The cluster's initial agents, sorted. */
  readonly agents: readonly Address[];
  /** Numeric bind address. Defaults to this agent's entry in `agents`. */
  readonly address?: LocalEndpoint;
  /** Seals datagrams and authenticates connections. Without it, peers are identified by address. */
  readonly trust?: PeerAuth | undefined;
  /** Receives a validated message of types 1 to 6 from a configured peer. */
  onMessage(from: AgentIndex, message: PeerMessage): void;
  /** Receives a peer's greeting. */
  onGreeting?(from: AgentIndex, greeting: Greeting): void;
  /** Receives a greeting from an unknown sender that considers this agent its peer. */
  readonly onUnknownSender?: OnUnknownSender;
  readonly onUnknownSource?: OnUnknownSource;
  /** A peer sent Done. */
  onDone(from: AgentIndex): void;
  /** Datagrams are dropped while this returns false. */
  readonly isReady?: () => boolean;
  /** Counts a dropped datagram or message. */
  onDropped(code: DropCode): void;
  /** Wraps the handling of the messages of one datagram. Defaults to `unbatched`. */
  readonly batch?: Batch;
  readonly log: Log;
  /** Monotonic clock, replaceable in tests. */
  readonly now_ms?: () => number;
}

export function localEndpointOf({ address, agents, self }: AgentTransportOptions): LocalEndpoint {
  const endpoint = address ?? agents[self];
  if (endpoint === undefined) throw new RangeError(`agent ${self} is not among the agents`);
  return endpoint;
}

/** A message with its cached encoding and size. */
interface Sized {
  readonly message: PeerMessage;
  readonly encoded: Encoded;
  readonly size_bytes: number;
}

/**
 * Heartbeats and Prepares are small and rare, and must reach an unresponsive peer to re-establish contact.
 */
function isUrgent({ type }: PeerMessage): boolean {
  return type === MessageType.Heartbeat || type === MessageType.Prepare;
}

export class AgentTransport {
  readonly #options: AgentTransportOptions;
  readonly #self: LocalEndpoint;
  /** The sender address in outgoing messages. */
  readonly #name: Address;
  readonly #writer: MessageWriter;
  readonly #log: Log;
  readonly #now_ms: () => number;
  readonly #batch: Batch;
  readonly #platform: TransportPlatform;
  readonly #queue: SendQueue;
  readonly #peers: PeerTable;
  readonly #probe: string;
  /** Maximum datagram payload. */
  readonly #max_bytes: number;
  readonly #joiner = new DatagramJoiner();
  readonly #unknown_senders: UnknownSenders;
  #encoded: Sized | undefined;
  #cancelFlush: (() => void) | undefined;
  /** The number of datagrams, and of groups of messages on a connection, that have arrived. */
  protected received = 0;
  protected state: 'binding' | 'bound' | 'closed' = 'binding';

  constructor(options: AgentTransportOptions, platform: TransportPlatform) {
    const address = localEndpointOf(options);
    this.#platform = platform;
    this.#options = options;
    this.#self = address;
    this.#name = nameOf(options.agents, options.self);
    this.#writer = new MessageWriter(this.#name);
    this.#now_ms = options.now_ms ?? (() => performance.now());
    this.#batch = options.batch ?? unbatched;
    this.#log = limitedLog(options.log, this.#now_ms);
    this.#unknown_senders = new UnknownSenders(
      options.onUnknownSender ?? (() => false),
      this.#now_ms,
      options.onUnknownSource,
    );
    const empty = encodeMessage({ type: MessageType.Empty }, this.#name);
    this.#probe = `${empty}\n${empty}`;
    this.#max_bytes = MAX_DATAGRAM_BYTES - (options.trust === undefined ? 0 : SEAL_BYTES);
    this.#queue = new SendQueue({
      socket: platform.datagrams,
      onError: (lane, error) => this.#sendFailed(lane, error),
    });
    this.#peers = new PeerTable(this.#queue, (route, count) => this.#newPeer(route, count));
  }

  /** Call once the socket is bound. */
  start(): void {
    this.state = 'bound';
    this.follow(this.#options.agents.map((address, i) => ({ index: agentIndex(i), address })));
  }

  /** Replaces the peer addresses. This agent's own route is ignored. */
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
      share_bytes: this.#platform.sendBufferBytes() / count,
      platform: this.#platform,
      joiner: this.#joiner,
      onLarge: (from, bytes) => {
        this.received++;
        this.#receiveFrom(from, bytes, true);
      },
      onUnread: (code, text, sender) => {
        // During a replacement at the same address, either member may send while this node expects the other.
        // The replaced node itself receives the datagrams that it sends to its replacement.
        const claimed = sender && indexOfName(this.#options.agents, sender);
        const mayShareAddress = (member: AgentIndex): boolean =>
          member === this.#options.self
            ? receivesAt(this.#self, address)
            : this.#peers.find(member) === undefined;
        if (claimed !== undefined && mayShareAddress(claimed)) this.#options.onDropped('datagram-stranger');
        else this.dropped(code, text);
      },
      now_ms: this.#now_ms,
    });
  }

  /** Sends a greeting immediately, in its own datagram, and shortened if possible (`short-greetings.ts`). */
  greet(to: AgentIndex, greeting: Greeting): void {
    const peer = this.#peers.find(to);
    if (peer === undefined) return;
    const fields = peer.greetings.shorten(greeting);
    const sender = fields.repeat === undefined ? this.#name : undefined;
    this.#transmit(peer, Buffer.from(encodeMessage({ type: MessageType.Empty, ...fields }, sender)), true);
  }

  /**
   * Returns whether `ticket` was offered to the peer at `end`. If so, the connection now carries large
   * messages to that peer. On such a connection, `received` acknowledges that many bytes.
   */
  redeem(end: StreamEnd, ticket: string, received?: number): boolean {
    if (this.state !== 'bound') return false;
    const hello = Buffer.from(`${encodeMessage({ type: MessageType.Empty }, this.#name)}\n`);
    return this.#peers.all.some(
      ({ index, address, largeSender }) =>
        (end.agent === undefined
          ? end.remote.startsWith(formatAddress({ ...address, port: '' }))
          : end.agent === String(idOfAgent(index))) &&
        largeSender.redeem(end, { ticket, received }, hello, this.#now_ms()),
    );
  }

  /** Whether a connection for large messages to the peer is open. If not, offers the peer a ticket. */
  reaches(to: AgentIndex): boolean {
    const peer = this.#peers.find(to);
    const now_ms = this.#now_ms();
    if (peer === undefined) return false;
    if (peer.largeSender.isOpen(now_ms)) return true;
    this.#offerTicket(peer, now_ms);
    if (peer.throttle.is_unreachable || !peer.largeSender.isOverdue(now_ms)) return false;
    const [there, here] = [peer.address, this.#self].map(formatAddress);
    const text =
      `${there} has not opened a TCP connection to ${here}: ` +
      'large values cannot be replicated to it; allow TCP between the nodes';
    this.#log('warn', 'no-connection', text);
    return false;
  }

  /** Whether a proposal is on its way to the peer over TCP, and has not been repeated there more than once. */
  isSending(to: AgentIndex, round: number, entry: number): boolean {
    return this.#peers.find(to)?.largeSender.isDelivering(round, entry, this.#now_ms()) === true;
  }

  /**
   * Whether the peer's proposal for an entry may be on its way over TCP. Proposals are written in the order of
   * their entries, so once a later one has arrived, this one was lost or took another path.
   */
  isReceiving(from: AgentIndex, entry: number): boolean {
    const peer = this.#peers.find(from);
    return peer?.largeReceiver.is_delivering === true && peer.streamed_entry < entry;
  }

  /** Whether new proposals for the peer would wait behind a backlog of those below `committed`. */
  isClogged(to: AgentIndex, committed: number): boolean {
    return this.#peers.find(to)?.largeSender.isClogged(committed, this.#now_ms()) === true;
  }

  /** Discards what the connection to the peer holds, and requests a new one. */
  reconnect(to: AgentIndex): void {
    this.#peers.find(to)?.largeSender.close();
    this.reaches(to);
  }

  /** Whether messages for the peer queue up in its connection. */
  hasBacklog(to: AgentIndex): boolean {
    return this.#peers.find(to)?.largeSender.hasBacklog(this.#now_ms()) === true;
  }

  /**
   * Queues a message until the end of the tick. Messages to one peer are coalesced if the peer supports it
   * and `alone` is false. The caller must not modify the message, because a broadcast encodes it only once.
   */
  send(to: AgentIndex, message: PeerMessage, alone: boolean): void {
    const peer = this.#peers.find(to);
    if (peer === undefined || this.state === 'closed') return;
    if (message.type === MessageType.Nack && !peer.nacks.take()) {
      this.#options.onDropped('nack-limited');
      return;
    }
    // A repeated Prepare repeats all Promises, of which only the first is sent alone.
    const may_be_repeated = alone || message.type === MessageType.Promise;
    if (may_be_repeated && this.#isInTransit(peer, message)) return;
    const encoded = this.#encode(message);
    if (encoded.size_bytes > this.#max_bytes) return this.#sendLarge(peer, encoded, alone);
    const urgent = isUrgent(message);
    if (!urgent && !peer.throttle.admits(encoded.size_bytes)) {
      this.#options.onDropped('peer-silent');
      return;
    }
    if (alone) peer.size.alone(message, this.#now_ms());
    this.#touch(peer, message);
    if (alone && peer.size.isSuspect(message, this.#now_ms())) peer.tries_large = false;
    // A Heartbeat to another machine is sent separately: in a group sent over TCP it would queue behind large
    // messages.
    if (alone || !peer.coalesces || (urgent && !peer.isLocal)) {
      // Flush earlier messages first to preserve order.
      this.#flushPeer(peer);
      const bytes = joined([encoded.encoded]);
      if (this.#takesConnection(peer, bytes)) this.#writeAlone(peer, message, bytes, alone);
      else this.#transmit(peer, bytes, urgent);
    } else {
      this.#pack(peer, encoded, urgent);
      peer.size.packed(message);
    }
  }

  /**
   * Whether a retransmission is superfluous because the connection holds the message. A short message may still
   * be repeated by datagram, which overtakes a connection that has lost a packet, unless the link is full.
   */
  #isInTransit({ largeSender }: Peer, message: PeerMessage): boolean {
    if (message.type === MessageType.Heartbeat) return false;
    const now_ms = this.#now_ms();
    if (!largeSender.holds(message.type, message.round, message.entry, now_ms)) return false;
    // A long value is not encoded only to be measured.
    const is_long = 'value' in message && message.value.length > FRAME_BYTES;
    return is_long || largeSender.hasBacklog(now_ms) || this.#encode(message).size_bytes > FRAME_BYTES;
  }

  /** Sends the queued messages and closes the connections. Nothing is sent or delivered afterwards. */
  stop(): void {
    this.flush();
    this.state = 'closed';
    this.#peers.close();
  }

  /**
   * Handles a datagram. It is accepted only if it comes from a configured peer and all its objects name that
   * peer as sender. A malformed object is dropped individually. Dropped input never gets a reply (spec.md,
   * "Limits"). Returns the number of a peer's messages that it delivered.
   */
  receive(bytes: Buffer, source: { readonly address: string; readonly port: number }): number {
    this.received++;
    if (this.state !== 'bound' || this.#options.isReady?.() === false) return 0;
    const peer = this.#peers.at(source);
    if (peer === undefined) {
      this.#receiveUnknown(bytes, { address: plainHost(source.address), port: String(source.port) });
      return 0;
    }
    const text = this.#options.trust?.open(peer.index, bytes) ?? bytes;
    if (typeof text === 'string') {
      this.#unsealed(text, formatAddress(peer.address));
      return 0;
    }
    peer.size.received(text.length, this.#now_ms());
    return this.#receiveFrom(peer, text, false);
  }

  #unsealed(why: SealRefusal, from: string): void {
    // Expected after a restart, which loses all seals. A new seal is negotiated immediately.
    if (why === 'unknown-seal') return this.#options.onDropped(`datagram-${why}`);
    this.dropped(`datagram-${why}`, `dropped a datagram from ${from}: invalid seal (${why})`);
  }

  /** Handles a peer's messages, received as a datagram or in datagram format over TCP. Returns their number. */
  #receiveFrom(peer: Peer, bytes: Buffer, is_streamed: boolean): number {
    const now_ms = this.#now_ms();
    peer.throttle.onMessage(now_ms);
    const messages = peer.reader.read(bytes);
    if (messages === undefined) return 0;
    if (messages.length > 1) peer.evidence.onMessage(now_ms);
    this.#batch(() => {
      for (const message of messages) {
        peer.size.onReceived(message, now_ms);
        if (is_streamed && message.type === MessageType.AcceptRequest) peer.streamed_entry = message.entry;
        this.#deliver(peer, message);
      }
    });
    return messages.length;
  }

  /** Handles a datagram from an unknown address. Only a greeting is processed. */
  #receiveUnknown(datagram: Buffer, source: Address): void {
    const from = formatAddress(source);
    const bytes = this.#options.trust?.openAny(datagram) ?? datagram;
    if (typeof bytes === 'string') return this.#unsealed(bytes, from);
    // No warning for a removed member that has not learnt of its removal, or a new one that is not yet known
    // here.
    if (this.#unknown_senders.take(bytes, source)) return this.#options.onDropped('datagram-stranger');
    this.dropped(
      'datagram-stranger',
      `dropped a datagram from ${from}: the sender is not a member of this cluster`,
    );
  }

  #deliver(peer: Peer, message: Message): void {
    // An earlier handler may have closed the socket.
    if (this.state !== 'bound') return;
    if (isPeerMessage(message)) this.#options.onMessage(peer.index, message);
    else if (message.type === MessageType.Done) this.#options.onDone(peer.index);
    else if (message.type === MessageType.Empty) {
      const greeting = peer.greetings.restore(message);
      if (greeting !== undefined) this.#options.onGreeting?.(peer.index, greeting);
      if (message.ticket !== undefined) peer.largeReceiver.take(message.ticket);
    } else {
      const name = MESSAGE_NAMES[message.type] ?? 'a message';
      const from = formatAddress(peer.address);
      this.dropped(
        'datagram-not-allowed',
        `dropped ${name} from ${from}: this type is not allowed between agents`,
      );
    }
  }

  /** Encodes a message, reusing the last result because a broadcast sends one object to every peer. */
  #encode(message: PeerMessage): Sized {
    if (this.#encoded?.message !== message) {
      const encoded = this.#writer.write(message);
      this.#encoded = { message, encoded, size_bytes: sizeOf(encoded) };
    }
    return this.#encoded;
  }

  /** Sends a message that exceeds a datagram over TCP, or drops it if there is no connection. */
  #sendLarge(peer: Peer, { message, encoded }: Sized, is_again: boolean): void {
    this.#cancelFlush ??= this.#platform.atTickEnd(() => this.flush());
    if (!this.reaches(peer.index)) return this.#options.onDropped('no-connection');
    // The earlier proposals go first; see `isReceiving`.
    this.#flushPeer(peer);
    this.#writeAlone(peer, message, this.#joiner.join([encoded]), is_again);
  }

  #writeAlone(peer: Peer, message: PeerMessage, bytes: Buffer, is_again: boolean): void {
    const is_written = this.#write(peer, bytes, addToRanges([], message));
    if (is_written && is_again && message.type === MessageType.AcceptRequest) {
      peer.largeSender.onRepeated(message);
    }
  }

  #write(peer: Peer, bytes: Buffer, ranges: readonly MessageRange[]): boolean {
    const is_written = peer.largeSender.send(bytes, ranges, this.#now_ms());
    if (!is_written) this.#queueFull(peer);
    return is_written;
  }

  #touch(peer: Peer, message: PeerMessage): void {
    if (!peer.touched) {
      const now_ms = this.#now_ms();
      peer.touched = true;
      peer.coalesces = peer.evidence.understood(now_ms);
      const has_stream = !peer.isLocal && peer.largeSender.isOpen(now_ms);
      const bytes = has_stream ? WIDE_BYTES : peer.size.bytes(message, now_ms);
      peer.tries_large = bytes > FRAME_BYTES;
      peer.packer.resize(bytes);
    }
    this.#cancelFlush ??= this.#platform.atTickEnd(() => this.flush());
  }

  /** Sends queued messages without waiting for the end of the tick. */
  flush(): void {
    // An early flush makes the scheduled one unnecessary.
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    if (this.state !== 'bound') return;
    for (const peer of this.#peers.all) {
      if (!peer.touched) continue;
      peer.touched = false;
      this.#flushPeer(peer);
      this.#probeIfDue(peer);
    }
    this.#encoded = undefined;
  }

  #pack(peer: Peer, { message, encoded, size_bytes }: Sized, urgent: boolean): void {
    const packed = peer.packer.waiting;
    const full = peer.packer.add(encoded, size_bytes);
    if (full !== undefined) this.#transmitPacked(peer, full, packed);
    addToRanges(peer.ranges, message);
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
    const is_datagram = !this.#takesConnection(peer, datagram);
    if (is_datagram) this.#transmit(peer, datagram, peer.urgent);
    else this.#write(peer, datagram, peer.ranges);
    peer.size.sent(is_datagram ? datagram.length : 0, now_ms);
    peer.ranges = [];
    peer.urgent = false;
  }

  /**
   * Whether a group of messages is sent over TCP. One that is larger than a frame is, unless the peer is local
   * and large datagrams work (spec.md, "Large messages"). If no connection is open, this requests one.
   */
  #takesConnection(peer: Peer, group: Buffer): boolean {
    if (group.length <= FRAME_BYTES || (peer.isLocal && peer.tries_large)) return false;
    const now_ms = this.#now_ms();
    if (peer.largeSender.isOpen(now_ms)) return true;
    this.#offerTicket(peer, now_ms);
    return false;
  }

  #offerTicket(peer: Peer, now_ms: number): void {
    const ticket = peer.largeSender.offer(now_ms);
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
    if (this.state !== 'bound') return;
    if (!this.#queue.send(peer.lane, bytes, urgent)) this.#queueFull(peer);
  }

  #queueFull({ address }: Peer): void {
    const where = formatAddress(address);
    this.dropped('send-queue-full', `the send queue for ${where} is full; dropping new messages`);
  }

  #sendFailed({ address, port }: Lane, error: Error): void {
    if (this.state !== 'bound') return;
    this.dropped('send-error', `sending to ${address}:${port} failed (${errorCode(error)})`);
  }

  protected dropped(code: DropCode, text: string): void {
    this.#options.onDropped(code);
    this.#log('warn', code, text);
  }
}
