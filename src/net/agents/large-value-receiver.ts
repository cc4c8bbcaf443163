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

const NEWLINE = 0x0a;

export interface LargeValueReceiverOptions {
  /** The sender in outgoing messages. */
  readonly self: LocalEndpoint;
  readonly peer: Address;
  readonly platform: Pick<TransportPlatform, 'connect' | 'after'>;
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
  readonly #hello: string;
  /** Chunks of an incomplete line. */
  #partial: Buffer[] = [];
  #partial_bytes = 0;
  #proven = false;
  #cancelTimer: (() => void) | undefined;

  constructor(options: LargeValueReceiverOptions, ticket: string, handlers: StreamHandlers) {
    const { self, peer, platform } = options;
    this.ticket = ticket;
    this.#options = options;
    this.#handlers = handlers;
    this.#hello = `${encodeMessage({ type: MessageType.Empty, ticket }, signatureOf(self))}\n`;
    this.#socket = platform.connect(peer, {
      onConnected: () => this.#socket.write(this.#hello),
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

  #receive(chunk: Buffer): void {
    if (!this.#proven) {
      this.#proven = true;
      this.#cancelTimer?.();
      this.#cancelTimer = undefined;
      this.#handlers.onProven();
    }
    this.#cancelTimer ??= this.#options.platform.after(PROOF_DELAY_MS, () => {
      this.#cancelTimer = undefined;
      this.#socket.write(this.#hello);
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
