import type { Covered } from './peer-auth.js';

/**
 * Bytes that may wait in the process because the system takes no more, for all destinations together; each has its equal
 * share. Past it the newest are dropped, as UDP may lose anything: what waits is as old as the trouble, and what is still
 * wanted then is retransmitted.
 */
const MAX_WAITING_BYTES = 8 * 1024 * 1024;

/** What is urgent may exceed that: it is small and rare, and without Heartbeats a busy leader would be deposed. */
const MAX_URGENT_BYTES = 64 * 1024;

type Cover = (datagram: Buffer) => Covered | undefined;

/** Where datagrams go, and those that wait. */
export class Lane {
  readonly address: string;
  readonly port: number;
  /** Whether what is not urgent is still worth sending. */
  readonly isOpen: () => boolean;
  /** Makes of a datagram what may leave; undefined: it may not. */
  readonly cover: Cover;
  /** The oldest first. */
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

/** What it needs of a socket. */
export interface Outlet {
  /** Datagrams that the system has not taken yet. */
  getSendQueueCount(): number;
  send(bytes: Covered, port: number, address: string, done: (error: Error | null) => void): void;
}

export interface SendQueueOptions {
  readonly socket: Outlet;
  /** A datagram was refused by the system. */
  readonly onError: (lane: Lane, error: Error) => void;
}

/**
 * Sends datagrams to several destinations over one socket. The system keeps what it can't send yet in one buffer for all
 * of them; when that is full, each destination's datagrams wait here by themselves, and they take turns. So much of what
 * is for one never stands before what is for another.
 */
export class SendQueue {
  readonly #socket: Outlet;
  readonly #onError: SendQueueOptions['onError'];
  readonly #lanes: Lane[] = [];
  #waiting = 0;
  /** Whose turn is next. */
  #turn = 0;

  constructor({ socket, onError }: SendQueueOptions) {
    this.#socket = socket;
    this.#onError = onError;
  }

  /** One more destination. */
  add(lane: Lane): void {
    this.#lanes.push(lane);
  }

  /** Nothing more goes there, what waits neither. */
  remove(lane: Lane): void {
    const at = this.#lanes.indexOf(lane);
    if (at < 0) return;
    this.#lanes.splice(at, 1);
    this.#waiting -= lane.waiting.length;
    lane.waiting = [];
    lane.waiting_bytes = 0;
  }

  /** Sends a datagram, or lets it wait; false if there is no room for it. */
  send(lane: Lane, bytes: Buffer, urgent: boolean): boolean {
    if (this.#waiting === 0 && this.#isTaking()) {
      this.#hand(lane, bytes);
      return true;
    }
    const max_bytes = MAX_WAITING_BYTES / this.#lanes.length + (urgent ? MAX_URGENT_BYTES : 0);
    if (lane.waiting_bytes + bytes.length > max_bytes) return false;
    lane.waiting.push({ bytes, urgent });
    lane.waiting_bytes += bytes.length;
    this.#waiting++;
    return true;
  }

  /** Whether the system has taken all that it was given. */
  #isTaking(): boolean {
    return this.#socket.getSendQueueCount() === 0;
  }

  /** Only now it is sealed: of what waits, some never leaves. */
  #hand(lane: Lane, datagram: Buffer): void {
    const bytes = lane.cover(datagram);
    if (bytes === undefined) return;
    this.#socket.send(bytes, lane.port, lane.address, (error) => {
      if (error !== null) this.#onError(lane, error);
      if (this.#waiting > 0) this.#goOn();
    });
  }

  /** Hands on what waits, from each destination one by one, until the system is full again. */
  #goOn(): void {
    while (this.#waiting > 0 && this.#isTaking()) {
      const lane = this.#lanes[this.#turn++ % this.#lanes.length];
      const next = lane?.waiting.shift();
      if (lane === undefined || next === undefined) continue;
      this.#waiting--;
      lane.waiting_bytes -= next.bytes.length;
      if (next.urgent || lane.isOpen()) this.#hand(lane, next.bytes);
    }
  }
}
