import type { Socket } from 'node:net';

import type { Address } from '../../core/types/address.js';
import { MAX_MESSAGE_BYTES } from '../../core/types/limits.js';
import { MessageType } from '../../core/types/message.js';
import { encodeMessage } from '../../wire/codec/codec.js';
import { connectTo, onceConnected, signatureOf, type LocalEndpoint } from '../common/hosts.js';
import { WIDE_BYTES } from '../../wire/bytes/datagram.js';

/** How long a connection may take until something comes over it; another offer is taken up then. */
const CONNECT_TIMEOUT_MS = 3_000;

/** How long after something came the peer is shown that it did. */
const PROOF_DELAY_MS = 100;

/** Silent connections are probed by TCP after this time: those of vanished peers end, and others are kept open on the way. */
const KEEP_ALIVE_MS = 30_000;

const NEWLINE = 0x0a;

export interface LargeValueReceiverOptions {
  /** Stands as sender in what is said, and is the address connected from. */
  readonly self: LocalEndpoint;
  readonly peer: Address;
  /** Whole messages have come, as they stand in a datagram. */
  readonly onMessages: (bytes: Buffer) => void;
}

/**
 * Fetches a peer's large messages (spec.md, "Large messages"): whenever the peer offers a ticket, a connection is made to
 * its configured address, and the ticket shown there.
 */
export class LargeValueReceiver {
  readonly #options: LargeValueReceiverOptions;
  /** The one over which something came last, and the one that is being tried. */
  #proven: Stream | undefined;
  #tried: Stream | undefined;

  constructor(options: LargeValueReceiverOptions) {
    this.#options = options;
  }

  /** The peer has offered a ticket. It does so until it is shown one. */
  take(ticket: string): void {
    if (this.#tried !== undefined || this.#proven?.ticket === ticket) return;
    const stream: Stream = new Stream(this.#options, ticket, {
      // What the peer has replaced it has closed, too; an offer that was forged leaves all as it was.
      onProven: () => {
        this.#proven?.end();
        this.#proven = stream;
        this.#tried = undefined;
      },
      onClosed: () => {
        if (this.#proven === stream) this.#proven = undefined;
        if (this.#tried === stream) this.#tried = undefined;
      },
    });
    this.#tried = stream;
  }

  close(): void {
    this.#proven?.end();
    this.#tried?.end();
  }
}

interface StreamHandlers {
  readonly onProven: () => void;
  readonly onClosed: () => void;
}

/** One connection to the peer. */
class Stream {
  readonly ticket: string;
  readonly #options: LargeValueReceiverOptions;
  readonly #handlers: StreamHandlers;
  readonly #socket: Socket;
  readonly #hello: string;
  /** The beginning of a line whose end has not come. */
  #begun: Buffer[] = [];
  #begun_bytes = 0;
  #proven = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: LargeValueReceiverOptions, ticket: string, handlers: StreamHandlers) {
    const { self, peer } = options;
    this.ticket = ticket;
    this.#options = options;
    this.#handlers = handlers;
    this.#hello = `${encodeMessage({ type: MessageType.Empty, ticket }, signatureOf(self))}\n`;
    this.#socket = connectTo(self, peer, { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
    onceConnected(this.#socket, () => this.#socket.write(this.#hello));
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    // The peer offers another ticket when it needs one.
    this.#socket.on('error', () => undefined);
    this.#socket.once('close', () => {
      clearTimeout(this.#timer);
      handlers.onClosed();
    });
    this.#timer = setTimeout(() => this.end(), CONNECT_TIMEOUT_MS);
  }

  end(): void {
    clearTimeout(this.#timer);
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    if (!this.#proven) {
      this.#proven = true;
      clearTimeout(this.#timer);
      this.#timer = undefined;
      this.#handlers.onProven();
    }
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#socket.write(this.#hello);
    }, PROOF_DELAY_MS);
    const end = chunk.lastIndexOf(NEWLINE);
    if (end >= 0) this.#handOn(this.#complete(chunk.subarray(0, end)));
    if (end < chunk.length - 1) this.#begin(chunk.subarray(end + 1));
  }

  #complete(rest: Buffer): Buffer {
    if (this.#begun_bytes === 0) return rest;
    const lines = Buffer.concat([...this.#begun, rest]);
    this.#begun = [];
    this.#begun_bytes = 0;
    return lines;
  }

  #begin(bytes: Buffer): void {
    this.#begun.push(bytes);
    this.#begun_bytes += bytes.length;
    if (this.#begun_bytes > MAX_MESSAGE_BYTES) this.end();
  }

  /** In pieces as large as datagrams are: what is kept of a message keeps all that it came with. */
  #handOn(lines: Buffer): void {
    for (let start = 0; start < lines.length;) {
      const end = endOfPiece(lines, start);
      if (end > start) this.#options.onMessages(lines.subarray(start, end));
      start = end + 1;
    }
  }
}

/** Where a piece that begins at `start` ends: behind as many lines as fit, or behind one that is larger. */
function endOfPiece(lines: Buffer, start: number): number {
  if (lines.length - start <= WIDE_BYTES) return lines.length;
  const last = lines.lastIndexOf(NEWLINE, start + WIDE_BYTES);
  if (last > start) return last;
  const next = lines.indexOf(NEWLINE, start);
  return next < 0 ? lines.length : next;
}
