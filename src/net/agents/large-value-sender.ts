import { randomBytes } from 'node:crypto';

import type { PeerMessage } from '../../core/types/message.js';

const LINE_FEED = Buffer.from('\n');

/** How often a ticket is offered to a peer that has not shown it: one that knows none is bothered with 100 bytes. */
const OFFER_INTERVAL_MS = 250;

/** What may wait for a peer that reads slowly; beyond it the newest is dropped, as a datagram would be. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;

/**
 * What may be under way while something is said again. It is said again in case that it was lost, which nothing is that was
 * written here: when much is under way, it is most likely among it, and a second time would only add to the delay.
 */
const MAX_UNDER_WAY_BYTES = 256 * 1024;

/**
 * How long what was written may go without a sign that it arrives. A connection that something on the way has forgotten,
 * or that waits for its next attempt after a cut, is of no use; a new one is there within a moment.
 */
const PROOF_TIMEOUT_MS = 1_500;

/** How long a peer may take to connect until it is said that it doesn't. */
const CONNECT_PATIENCE_MS = 3_000;

/** When nothing more shows that something arrives, everything has: longer than between two such signs. */
const QUIET_MS = 250;

/** What was written and is not answered may be said again after so long, though other things still arrive. */
const REPEAT_MS = 2_000;

/** Messages of which it is known that they were written here: more than are ever in flight. */
const MAX_KNOWN = 64;

/** The end of a connection that a peer has made. */
export interface StreamEnd {
  /** `ADDRESS:PORT` of the other side. */
  readonly remote: string;
  /** The name of the member that has proved to be there; undefined: where that is known by the address only. */
  readonly agent?: string | undefined;
  /** Whether it still takes anything. */
  readonly open: boolean;
  /** Bytes that the system has not taken yet, and how many more may wait. */
  readonly buffered_bytes: number;
  readonly room_bytes: number;
  sendBytes(lines: Buffer): boolean;
  destroy(): void;
}

/**
 * The way of large messages to one peer (spec.md, "Large messages"). The peer is offered a ticket by datagram, which only
 * who receives at its address can have, and makes a connection on which it shows it.
 */
export class LargeValueSender {
  #ticket = drawTicket();
  #offered_ms = -Infinity;
  #end: StreamEnd | undefined;
  /** When something was first written of which there is no sign yet that it arrived. */
  #unproven_ms: number | undefined;
  #unproven_bytes = 0;
  /** When something was last written, or shown to have arrived. */
  #active_ms = -Infinity;
  /** Since when a connection has been wanted all the time. */
  #wanted_ms = -Infinity;
  /** What was written here that only a connection can carry, by its name, and when. */
  readonly #known = new Map<string, number>();

  /** The ticket, if it is time to offer it. */
  offer(now_ms: number): string | undefined {
    const pause_ms = now_ms - this.#offered_ms;
    if (pause_ms < OFFER_INTERVAL_MS) return undefined;
    if (pause_ms >= CONNECT_PATIENCE_MS) this.#wanted_ms = now_ms;
    this.#offered_ms = now_ms;
    return this.#ticket;
  }

  /**
   * The ticket was shown on a connection. The first time it is taken up, and the peer is told so by `hello`; later it shows
   * that what was written arrives.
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

  /** Whether messages can be written: there is a connection, and what was written arrives, as far as is known. */
  isOpen(now_ms: number): boolean {
    if (this.#end === undefined) return false;
    const isStuck = this.#unproven_ms !== undefined && now_ms - this.#unproven_ms >= PROOF_TIMEOUT_MS;
    if (this.#end.open && !isStuck) return true;
    this.close();
    return false;
  }

  /** Whether a connection has been wanted for long, and the peer makes none. */
  isOverdue(now_ms: number): boolean {
    return this.#end === undefined && now_ms - this.#wanted_ms >= CONNECT_PATIENCE_MS;
  }

  /** Whether `sendLarge` has written this message, and it is still on its way as far as one can tell. */
  isUnderWay(message: PeerMessage, now_ms: number): boolean {
    const written_ms = this.#known.get(nameOf(message));
    const isQuiet = this.#unproven_ms === undefined && now_ms - this.#active_ms >= QUIET_MS;
    return written_ms !== undefined && !isQuiet && now_ms - written_ms < REPEAT_MS;
  }

  /** Writes a message that no datagram carries; false if too much waits. */
  sendLarge(message: PeerMessage, bytes: Buffer, now_ms: number): boolean {
    if (!this.send(bytes, false, now_ms)) return false;
    const name = nameOf(message);
    this.#known.delete(name);
    this.#known.set(name, now_ms);
    const [oldest] = this.#known.keys();
    if (oldest !== undefined && this.#known.size > MAX_KNOWN) this.#known.delete(oldest);
    return true;
  }

  /** Writes what would have been a datagram, unless it was said before and may be under way; false if too much waits. */
  send(datagram: Buffer, isAgain: boolean, now_ms: number): boolean {
    const end = this.#end;
    const bytes = datagram.length + 1;
    if (end === undefined) return false;
    const under_way_bytes = Math.max(end.buffered_bytes, this.#unproven_bytes);
    if (isAgain && under_way_bytes >= MAX_UNDER_WAY_BYTES) return true;
    if (end.buffered_bytes + bytes > MAX_WAITING_BYTES || bytes > end.room_bytes) return false;
    this.#unproven_ms ??= now_ms;
    this.#unproven_bytes += bytes;
    this.#active_ms = now_ms;
    return end.sendBytes(Buffer.concat([datagram, LINE_FEED])) || end.open;
  }

  /** Ends the connection. A ticket is good for one. */
  close(): void {
    this.#end?.destroy();
    this.#end = undefined;
    this.#unproven_ms = undefined;
    this.#unproven_bytes = 0;
    this.#known.clear();
    this.#ticket = drawTicket();
    this.#offered_ms = -Infinity;
  }
}

/** There is one message of a type for an entry and a round. */
function nameOf(message: PeerMessage): string {
  return `${message.type} ${'entry' in message ? message.entry : 0} ${message.round}`;
}

function drawTicket(): string {
  return randomBytes(16).toString('hex');
}
