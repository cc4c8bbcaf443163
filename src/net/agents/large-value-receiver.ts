import type { Address } from '../../core/types/address.js';
import { MAX_MESSAGE_BYTES } from '../../core/types/limits.js';
import { MessageType } from '../../core/types/message.js';
import { encodeMessage } from '../../wire/codec/codec.js';
import { signatureOf, type LocalEndpoint } from '../common/hosts.js';
import { WIDE_BYTES } from '../../wire/bytes/datagram.js';
import type { OutgoingConnection, TransportPlatform } from './transport-platform.js';

/** Timeout for the first data on a connection. After it, another ticket is accepted. */
const CONNECT_TIMEOUT_MS = 3_000;

/** Delay before received data is acknowledged. */
const PROOF_DELAY_MS = 100;

/**
 * A connection still counts as delivering for this long after its last data. Between two messages, the sender
 * may have nothing more to send. Inside one, more data is certain, and the sender replaces a connection that
 * stalls for longer.
 */
const MAX_PAUSE_MS = { between_messages: 250, inside_message: 1_500 };

const NEWLINE = 0x0a;

export interface LargeValueReceiverOptions {
  /** The sender in outgoing messages. */
  readonly self: LocalEndpoint;
  readonly peer: Address;
  readonly platform: Pick<TransportPlatform, 'connect' | 'after'>;
  readonly now_ms: () => number;
  /** Receives complete messages in datagram format. */
  readonly onMessages: (bytes: Buffer) => void;
}

/**
 * Receives a peer's large messages (spec.md, "Large messages"). When the peer offers a ticket, this connects
 * to the peer's configured address and presents the ticket.
 */
export class LargeValueReceiver {
  readonly #options: LargeValueReceiverOptions;
  /** The connection that last delivered data, and the pending connection attempt. */
  #proven: Stream | undefined;
  #tried: Stream | undefined;

  constructor(options: LargeValueReceiverOptions) {
    this.#options = options;
  }

  /** Accepts a ticket. The peer repeats the offer until the ticket is presented. */
  take(ticket: string): void {
    if (this.#tried !== undefined || this.#proven?.ticket === ticket) return;
    const stream: Stream = new Stream(this.#options, ticket, {
      // Replace the old connection only now, so that a forged offer cannot disrupt it.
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

  /** Whether more messages are probably on their way. */
  get is_delivering(): boolean {
    return this.#proven?.is_delivering === true;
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
  readonly #socket: OutgoingConnection;
  #received_bytes = 0;
  #received_ms = -Infinity;
  /** Chunks of an incomplete line. */
  #partial: Buffer[] = [];
  #partial_bytes = 0;
  #proven = false;
  #cancelTimer: (() => void) | undefined;

  constructor(options: LargeValueReceiverOptions, ticket: string, handlers: StreamHandlers) {
    const { peer, platform } = options;
    this.ticket = ticket;
    this.#options = options;
    this.#handlers = handlers;
    this.#socket = platform.connect(peer, {
      onConnected: () => this.#presentTicket(),
      onData: (chunk) => this.#receive(chunk),
      onClosed: () => {
        this.#cancelTimer?.();
        handlers.onClosed();
      },
    });
    this.#cancelTimer = platform.after(CONNECT_TIMEOUT_MS, () => this.end());
  }

  end(): void {
    this.#cancelTimer?.();
    this.#socket.destroy();
  }

  get is_delivering(): boolean {
    const pause_ms = this.#options.now_ms() - this.#received_ms;
    return pause_ms < MAX_PAUSE_MS[this.#partial_bytes > 0 ? 'inside_message' : 'between_messages'];
  }

  #presentTicket(): void {
    const received = this.#received_bytes > 0 && { received: this.#received_bytes };
    const message = { type: MessageType.Empty, ticket: this.ticket, ...received };
    this.#socket.write(`${encodeMessage(message, signatureOf(this.#options.self))}\n`);
  }

  #receive(chunk: Buffer): void {
    this.#received_bytes += chunk.length;
    this.#received_ms = this.#options.now_ms();
    if (!this.#proven) {
      this.#proven = true;
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
      this.#handlers.onProven();
    }
    this.#cancelTimer ??= this.#options.platform.after(PROOF_DELAY_MS, () => {
      this.#cancelTimer = undefined;
      this.#presentTicket();
    });
    const end = chunk.lastIndexOf(NEWLINE);
    if (end >= 0) this.#deliver(this.#complete(chunk.subarray(0, end)));
    if (end < chunk.length - 1) this.#begin(chunk.subarray(end + 1));
  }

  #complete(rest: Buffer): Buffer {
    if (this.#partial_bytes === 0) return rest;
    const lines = Buffer.concat([...this.#partial, rest]);
    this.#partial = [];
    this.#partial_bytes = 0;
    return lines;
  }

  #begin(bytes: Buffer): void {
    this.#partial.push(bytes);
    this.#partial_bytes += bytes.length;
    if (this.#partial_bytes > MAX_MESSAGE_BYTES) this.end();
  }

  /** Delivers lines in datagram-sized groups, because a retained message keeps its entire group in memory. */
  #deliver(lines: Buffer): void {
    for (let start = 0; start < lines.length;) {
      const end = endOfPiece(lines, start);
      if (end > start) this.#options.onMessages(lines.subarray(start, end));
      start = end + 1;
    }
  }
}

/** Returns the end of the group at `start`: as many lines as fit, or one oversized line. */
function endOfPiece(lines: Buffer, start: number): number {
  if (lines.length - start <= WIDE_BYTES) return lines.length;
  const last = lines.lastIndexOf(NEWLINE, start + WIDE_BYTES);
  if (last > start) return last;
  const next = lines.indexOf(NEWLINE, start);
  return next < 0 ? lines.length : next;
}
