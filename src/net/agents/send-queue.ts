import type { SealedDatagram } from './peer-auth.js';

/**
 * Limit for datagrams queued while the kernel buffer is full, divided equally among destinations. Beyond it,
 * new datagrams are dropped; the protocol retransmits those that are still needed.
 */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;

/** Additional allowance for urgent datagrams. Without Heartbeats, a busy leader would be deposed. */
const MAX_URGENT_BYTES = 64 * 1024;

type Cover = (datagram: Buffer) => SealedDatagram | undefined;

/** A destination and its queued datagrams. */
export class Lane {
  readonly address: string;
  readonly port: number;
  /** Whether non-urgent datagrams are still worth sending. */
  readonly isOpen: () => boolean;
  /** Seals a datagram. Returns undefined if it must not be sent. */
  readonly cover: Cover;
  /** Oldest first. */
  waiting: { readonly bytes: Buffer; readonly urgent: boolean }[] = [];
  waiting_bytes = 0;

  constructor(
    to: { readonly address: string; readonly port: string },
    isOpen: () => boolean,
    cover: Cover = (bytes) => bytes,
  ) {
    this.address = to.address;
    this.port = Number(to.port);
    this.isOpen = isOpen;
    this.cover = cover;
  }
}

/** The part of a UDP socket that the queue uses. */
export interface DatagramSocket {
  /** Number of datagrams not yet accepted by the kernel. */
  getSendQueueCount(): number;
  send(bytes: SealedDatagram, port: number, address: string, done: (error: Error | null) => void): void;
}

export interface SendQueueOptions {
  readonly socket: DatagramSocket;
  /** The kernel rejected a datagram. */
  readonly onError: (lane: Lane, error: Error) => void;
}

/**
 * Sends datagrams to several destinations over one socket. When the shared kernel buffer is full, datagrams
 * are queued per destination and sent round-robin, so that one destination's backlog does not block the
 * others.
 */
export class SendQueue {
  readonly #socket: DatagramSocket;
  readonly #onError: SendQueueOptions['onError'];
  readonly #lanes: Lane[] = [];
  #waiting = 0;
  /** Round-robin position. */
  #next_lane = 0;

  constructor({ socket, onError }: SendQueueOptions) {
    this.#socket = socket;
    this.#onError = onError;
  }

  add(lane: Lane): void {
    this.#lanes.push(lane);
  }

  /** Removes a destination and discards its queue. */
  remove(lane: Lane): void {
    const at = this.#lanes.indexOf(lane);
    if (at < 0) return;
    this.#lanes.splice(at, 1);
    this.#waiting -= lane.waiting.length;
    lane.waiting = [];
    lane.waiting_bytes = 0;
  }

  /** Sends or queues a datagram. Returns false if the destination's queue is full. */
  send(lane: Lane, bytes: Buffer, urgent: boolean): boolean {
    if (this.#waiting === 0 && this.#isTaking()) {
      this.#transmit(lane, bytes);
      return true;
    }
    const max_bytes = MAX_WAITING_BYTES / this.#lanes.length + (urgent ? MAX_URGENT_BYTES : 0);
    if (lane.waiting_bytes + bytes.length > max_bytes) return false;
    lane.waiting.push({ bytes, urgent });
    lane.waiting_bytes += bytes.length;
    this.#waiting++;
    return true;
  }

  /** Whether the kernel has accepted all previous datagrams. */
  #isTaking(): boolean {
    return this.#socket.getSendQueueCount() === 0;
  }

  /** Seals as late as possible, since some queued datagrams are never sent. */
  #transmit(lane: Lane, datagram: Buffer): void {
    const bytes = lane.cover(datagram);
    if (bytes === undefined) return;
    this.#socket.send(bytes, lane.port, lane.address, (error) => {
      if (error !== null) this.#onError(lane, error);
      if (this.#waiting > 0) this.#sendQueued();
    });
  }

  /** Sends queued datagrams round-robin until the kernel buffer is full. */
  #sendQueued(): void {
    while (this.#waiting > 0 && this.#isTaking()) {
      const lane = this.#lanes[this.#next_lane % this.#lanes.length];
      this.#next_lane++;
      const next = lane?.waiting.shift();
      if (lane === undefined || next === undefined) continue;
      this.#waiting--;
      lane.waiting_bytes -= next.bytes.length;
      if (next.urgent || lane.isOpen()) this.#transmit(lane, next.bytes);
    }
  }
}
