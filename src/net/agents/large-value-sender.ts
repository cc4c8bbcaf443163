/**
 * Sends one peer the messages that are too large for a datagram, over TCP (spec.md, "Large messages").
 *
 * Without a cluster key, a TCP connection does not show which member has opened it, because several may share
 * a host. The sender therefore offers a random ticket over UDP, to the peer's own address and port. The peer
 * connects and presents the ticket, and repeats it later to acknowledge the data.
 *
 * Invariants:
 *
 * - A ticket is valid for one connection, and there is at most one connection.
 * - The connection is as unreliable as UDP: messages are dropped when its buffer is full, and it is closed
 *   when acknowledgements stop. The core retransmits in both cases.
 */
import { randomBytes } from 'node:crypto';

import type { PeerMessage } from '../../core/types/message.js';

const LINE_FEED = Buffer.from('\n');

/** Interval between ticket offers. Each costs a peer without ticket support 100 bytes. */
const OFFER_INTERVAL_MS = 250;

/** Output limit for a slow peer. Beyond it, new messages are dropped like datagrams. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;

/**
 * Retransmissions are skipped while this much is in flight. TCP loses nothing, so the original is probably
 * still queued and a copy would only add delay.
 */
const MAX_IN_FLIGHT_BYTES = 256 * 1024;

/**
 * Timeout for an acknowledgement of written data. Reconnecting is faster than waiting for a connection that a
 * middlebox has dropped or that is in TCP backoff after a partition.
 */
const PROOF_TIMEOUT_MS = 1_500;

/** Time without a connection from the peer before a warning is logged. */
const CONNECT_WARNING_MS = 3_000;

/**
 * After this long without activity, everything is assumed delivered. It exceeds the acknowledgement interval.
 */
const QUIET_MS = 250;

/** An unanswered message may be resent after this time even while other data is arriving. */
const REPEAT_MS = 2_000;

/** Number of sent messages to remember. It exceeds the number that can be in flight. */
const MAX_KNOWN = 64;

/** The local end of a connection opened by a peer. */
export interface StreamEnd {
  /** The remote `ADDRESS:PORT`. */
  readonly remote: string;
  /** The authenticated member name; undefined if the peer is identified only by address. */
  readonly agent?: string | undefined;
  /** Whether the connection accepts writes. */
  readonly open: boolean;
  /** Bytes not yet accepted by the kernel, and the remaining capacity. */
  readonly buffered_bytes: number;
  readonly capacity_bytes: number;
  sendBytes(lines: Buffer): boolean;
  destroy(): void;
}

export class LargeValueSender {
  #ticket = newTicket();
  #offered_ms = -Infinity;
  #end: StreamEnd | undefined;
  /** When the oldest unacknowledged data was written. */
  #unproven_ms: number | undefined;
  #unproven_bytes = 0;
  /** Time of the last write or acknowledgement. */
  #active_ms = -Infinity;
  /** Start of the current uninterrupted series of ticket offers. */
  #wanted_ms = -Infinity;
  /** Send times of messages that exceed a datagram, keyed by `nameOf`. */
  readonly #known = new Map<string, number>();

  /** Returns the ticket if an offer is due. */
  offer(now_ms: number): string | undefined {
    const pause_ms = now_ms - this.#offered_ms;
    if (pause_ms < OFFER_INTERVAL_MS) return undefined;
    if (pause_ms >= CONNECT_WARNING_MS) this.#wanted_ms = now_ms;
    this.#offered_ms = now_ms;
    return this.#ticket;
  }

  /**
   * Handles a presented ticket. The first presentation adopts the connection and replies with `hello`; later
   * ones acknowledge written data.
   */
  redeem(end: StreamEnd, ticket: string, hello: Buffer, now_ms: number): boolean {
    this.#active_ms = now_ms;
    if (end === this.#end) {
      this.#unproven_ms = undefined;
      this.#unproven_bytes = 0;
      return true;
    }
    if (ticket !== this.#ticket) return false;
    this.close();
    this.#end = end;
    end.sendBytes(hello);
    return true;
  }

  /** Whether a connection is usable. Closes one whose data is no longer acknowledged. */
  isOpen(now_ms: number): boolean {
    if (this.#end === undefined) return false;
    const is_stuck = this.#unproven_ms !== undefined && now_ms - this.#unproven_ms >= PROOF_TIMEOUT_MS;
    if (this.#end.open && !is_stuck) return true;
    this.close();
    return false;
  }

  /** Whether the peer has failed to connect despite continuous offers. */
  isOverdue(now_ms: number): boolean {
    return this.#end === undefined && now_ms - this.#wanted_ms >= CONNECT_WARNING_MS;
  }

  /** Whether `sendLarge` has written this message and it is probably still in flight. */
  isInFlight(message: PeerMessage, now_ms: number): boolean {
    const written_ms = this.#known.get(nameOf(message));
    const is_quiet = this.#unproven_ms === undefined && now_ms - this.#active_ms >= QUIET_MS;
    return written_ms !== undefined && !is_quiet && now_ms - written_ms < REPEAT_MS;
  }

  /** Writes a message that exceeds a datagram. Returns false if the output buffer is full. */
  sendLarge(message: PeerMessage, bytes: Buffer, now_ms: number): boolean {
    if (!this.send(bytes, false, now_ms)) return false;
    const name = nameOf(message);
    this.#known.delete(name);
    this.#known.set(name, now_ms);
    const [oldest] = this.#known.keys();
    if (oldest !== undefined && this.#known.size > MAX_KNOWN) this.#known.delete(oldest);
    return true;
  }

  /**
   * Writes a datagram's content, except for a retransmission under backlog. Returns false if the output
   * buffer is full.
   */
  send(datagram: Buffer, is_retransmission: boolean, now_ms: number): boolean {
    const end = this.#end;
    const bytes = datagram.length + 1;
    if (end === undefined) return false;
    const in_flight_bytes = Math.max(end.buffered_bytes, this.#unproven_bytes);
    if (is_retransmission && in_flight_bytes >= MAX_IN_FLIGHT_BYTES) return true;
    if (end.buffered_bytes + bytes > MAX_WAITING_BYTES || bytes > end.capacity_bytes) return false;
    this.#unproven_ms ??= now_ms;
    this.#unproven_bytes += bytes;
    this.#active_ms = now_ms;
    return end.sendBytes(Buffer.concat([datagram, LINE_FEED])) || end.open;
  }

  /** Closes the connection and generates a new ticket, since each is valid for one connection. */
  close(): void {
    this.#end?.destroy();
    this.#end = undefined;
    this.#unproven_ms = undefined;
    this.#unproven_bytes = 0;
    this.#known.clear();
    this.#ticket = newTicket();
    this.#offered_ms = -Infinity;
  }
}

/** Type, entry and round identify a message. */
function nameOf(message: PeerMessage): string {
  return `${message.type} ${'entry' in message ? message.entry : 0} ${message.round}`;
}

function newTicket(): string {
  return randomBytes(16).toString('hex');
}
