/**
 * Sends one peer the messages that are too large for a datagram, over TCP (spec.md, "Large messages").
 *
 * Without a cluster key, a TCP connection does not show which member has opened it, because several may share
 * a host. The sender therefore offers a random ticket over UDP, to the peer's own address and port. The peer
 * connects and presents the ticket, and repeats it later with the number of bytes that have arrived.
 *
 * Invariants:
 *
 * - A ticket is valid for one connection, and there is at most one connection.
 * - The connection is as unreliable as UDP: messages are dropped when its buffer is full, and it is closed
 *   when acknowledgements stop. The core retransmits in both cases.
 * - Each connection has its own `MessagesInTransit`, so a byte count never applies to another connection.
 */
import { randomBytes } from 'node:crypto';

import { MessageType, type AcceptRequest } from '../../core/types/message.js';
import { MessagesInTransit, type MessageRange } from './messages-in-transit.js';

const LINE_FEED = Buffer.from('\n');

/** Interval between ticket offers. Each costs a peer without ticket support 100 bytes. */
const OFFER_INTERVAL_MS = 250;

/** Output limit for a slow peer. Beyond it, new messages are dropped like datagrams. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;

/**
 * Timeout for an acknowledgement of written data. Reconnecting is faster than waiting for a connection that a
 * middlebox has dropped or that is in TCP backoff after a partition.
 */
const PROOF_TIMEOUT_MS = 1_500;

/** Time without a connection from the peer before a warning is logged. */
const CONNECT_WARNING_MS = 3_000;

/**
 * Releases before 1.1.0 acknowledge data without a byte count. Such a peer is assumed to have everything after
 * this long without a write or an acknowledgement. It exceeds the acknowledgement interval.
 */
const QUIET_MS = 250;

/**
 * While writes continue, it is assumed to have what was written this long ago. Otherwise a proposal that it has
 * dropped would not be repeated until the load ends.
 */
const UNCOUNTED_MS = 2_000;

/**
 * A leader waits for this many transmissions of a proposal before it counts the time as a stall. The second
 * allows for a lost vote or a replaced connection. Without a limit, a leader that receives no votes would wait
 * for its own retransmissions forever.
 */
const AWAITED_TRANSMISSIONS = 2;

/** Replacing a connection takes a few round trips, so a shorter lag is not worth it. */
const CLOGGED_MS = 1_000;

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

/** The fields of an Empty on the connection. */
export interface Presentation {
  readonly ticket: string;
  readonly received: number | undefined;
}

export class LargeValueSender {
  #ticket = newTicket();
  #offered_ms = -Infinity;
  #end: StreamEnd | undefined;
  #in_transit = new MessagesInTransit();
  /** Since when an acknowledgement is awaited. */
  #unproven_ms: number | undefined;
  /** Time of the last write or acknowledgement. */
  #active_ms = -Infinity;
  /** Start of the current uninterrupted series of ticket offers. */
  #wanted_ms = -Infinity;
  /** How often each uncommitted proposal of `round` was written again, to any connection. */
  #repeats = { round: -1, counts: new Map<number, number>() };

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
  redeem(end: StreamEnd, { ticket, received }: Presentation, hello: Buffer, now_ms: number): boolean {
    if (end === this.#end) {
      this.#acknowledge(received, now_ms);
      return true;
    }
    if (ticket !== this.#ticket) return false;
    this.close();
    this.#end = end;
    this.#in_transit.written_bytes = hello.length;
    end.sendBytes(hello);
    return true;
  }

  #acknowledge(received_bytes: number | undefined, now_ms: number): void {
    const in_transit = this.#in_transit;
    in_transit.acknowledge(received_bytes ?? in_transit.writtenBefore(now_ms - UNCOUNTED_MS), now_ms);
    this.#active_ms = now_ms;
    this.#unproven_ms = received_bytes === undefined || in_transit.is_empty ? undefined : now_ms;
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

  /** Whether a working connection holds this message, which has therefore neither arrived nor been lost. */
  holds(type: MessageType, round: number, entry: number, now_ms: number): boolean {
    return this.#isBusy(now_ms) && this.#in_transit.holds(type, round, entry);
  }

  /** Whether it holds this proposal, in one of the transmissions for which the leader waits. */
  isDelivering(round: number, entry: number, now_ms: number): boolean {
    const repeats = this.#repeats.round === round ? (this.#repeats.counts.get(entry) ?? 0) : 0;
    return repeats < AWAITED_TRANSMISSIONS && this.holds(MessageType.AcceptRequest, round, entry, now_ms);
  }

  /** Whether messages queue up in the connection, because it is slower than they are written. */
  hasBacklog(now_ms: number): boolean {
    return this.#isBusy(now_ms) && this.#in_transit.has_backlog;
  }

  /** Whether the connection lags, and is still sending proposals that were chosen without its peer. */
  isClogged(committed: number, now_ms: number): boolean {
    return this.#isBusy(now_ms) && this.#in_transit.startsWithChosen(committed, now_ms - CLOGGED_MS);
  }

  #isBusy(now_ms: number): boolean {
    const in_transit = this.#in_transit;
    if (in_transit.is_empty || !this.isOpen(now_ms)) return false;
    const is_quiet = this.#unproven_ms === undefined && now_ms - this.#active_ms >= QUIET_MS;
    if (is_quiet) in_transit.acknowledge(in_transit.written_bytes, now_ms);
    return !is_quiet;
  }

  /** Writes a message or a group. Returns false if the output buffer is full. */
  send(messages: Buffer, ranges: readonly MessageRange[], now_ms: number): boolean {
    const end = this.#end;
    const bytes = messages.length + 1;
    if (end === undefined) return false;
    if (end.buffered_bytes + bytes > MAX_WAITING_BYTES || bytes > end.capacity_bytes) return false;
    this.#in_transit.add(bytes, ranges, now_ms);
    this.#unproven_ms ??= now_ms;
    this.#active_ms = now_ms;
    return end.sendBytes(Buffer.concat([messages, LINE_FEED])) || end.open;
  }

  /** Call when a proposal was written again. */
  onRepeated({ round, entry, committed }: AcceptRequest): void {
    if (this.#repeats.round !== round) this.#repeats = { round, counts: new Map() };
    const { counts } = this.#repeats;
    for (const earlier of counts.keys()) if (earlier < committed) counts.delete(earlier);
    counts.set(entry, (counts.get(entry) ?? 0) + 1);
  }

  /** Closes the connection and generates a new ticket, since each is valid for one connection. */
  close(): void {
    this.#end?.destroy();
    this.#end = undefined;
    this.#unproven_ms = undefined;
    this.#in_transit = new MessagesInTransit();
    this.#ticket = newTicket();
    this.#offered_ms = -Infinity;
  }
}

function newTicket(): string {
  return randomBytes(16).toString('hex');
}
