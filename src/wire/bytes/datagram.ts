import { isUtf8 } from 'node:buffer';
import { MAX_DATAGRAM_BYTES } from '../../core/types/limits.js';
import { joined, sizeOf, type Encoded } from './message-writer.js';

/** Datagrams hold one or more messages, separated by newlines (spec.md, "Encoding"). */

export type Split =
  | {
      readonly ok: true;
      readonly text: string;
      /** The start and end offset of each message, as consecutive pairs. */
      readonly bounds: readonly number[];
    }
  | { readonly ok: false; readonly reason: string };

const OPENING_BRACE = 0x7b;

/**
 * Locates the messages in a datagram, ignoring blank lines. Rejects a datagram that is empty or not valid
 * UTF-8.
 */
export function splitDatagram(bytes: Uint8Array): Split {
  if (!isUtf8(bytes)) return { ok: false, reason: 'not valid UTF-8' };
  // Unlike TextDecoder, toString preserves a byte order mark, so such a message is rejected instead of
  // repaired.
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8');
  const bounds: number[] = [];
  for (let start = 0; start < text.length;) {
    const newline = text.indexOf('\n', start);
    const end = newline < 0 ? text.length : newline;
    const is_blank = text.charCodeAt(start) !== OPENING_BRACE && text.slice(start, end).trim() === '';
    if (!is_blank) bounds.push(start, end);
    start = end + 1;
  }
  return bounds.length === 0 ? { ok: false, reason: 'empty' } : { ok: true, text, bounds };
}

/**
 * Target sizes for coalesced datagrams; `src/net/agents/datagram-size.ts` selects one per peer. The smallest
 * fits an Ethernet frame even with tunnel headers.
 */
export const FRAME_BYTES = 1_200;

/**
 * About fifty typical messages, or ten Ethernet fragments. With headers it stays below 16 KiB, the unit in
 * which Linux allocates and accounts it, so a default receive buffer holds a dozen.
 */
export const COALESCED_BYTES = 14_000;

/**
 * About two hundred messages, the batch of a busy leader. It fits a loopback packet, and a default receive
 * buffer holds a few.
 */
export const WIDE_BYTES = 60_000;

/** Builds datagrams and caches the last one, so that a broadcast is serialized only once. */
export class DatagramJoiner {
  #pieces: readonly Encoded[] = [];
  #datagram: Buffer = Buffer.alloc(0);

  /** The caller must not modify `pieces` or the result afterwards. */
  join(pieces: readonly Encoded[]): Buffer {
    const is_same =
      pieces.length === this.#pieces.length && pieces.every((piece, i) => piece === this.#pieces[i]);
    if (!is_same) {
      this.#datagram = joined(pieces);
      this.#pieces = pieces;
    }
    return this.#datagram;
  }
}

/**
 * Coalesces encoded messages into datagrams and returns them without sending. A message above the target size
 * gets its own datagram. So does one above MAX_DATAGRAM_BYTES, which the socket then rejects with EMSGSIZE.
 */
export class DatagramPacker {
  readonly #joiner: DatagramJoiner;
  #target_bytes = COALESCED_BYTES;
  #pieces: Encoded[] = [];
  #size_bytes = 0;

  /** Packers that share a joiner also share identical datagrams. */
  constructor(target_bytes: number = COALESCED_BYTES, joiner = new DatagramJoiner()) {
    this.#joiner = joiner;
    this.resize(target_bytes);
  }

  /** Sets the target size of subsequent datagrams. */
  resize(target_bytes: number): void {
    if (!(target_bytes >= 1 && target_bytes <= MAX_DATAGRAM_BYTES)) {
      throw new RangeError(
        `the datagram size must be from 1 to ${MAX_DATAGRAM_BYTES} bytes, got ${target_bytes}`,
      );
    }
    this.#target_bytes = target_bytes;
  }

  /** The number of messages waiting for `flush`. */
  get waiting(): number {
    return this.#pieces.length;
  }

  /**
   * Adds a message. If it does not fit into the current datagram, returns that datagram and starts a new one.
   */
  add(piece: Encoded, size_bytes = sizeOf(piece)): Buffer | undefined {
    const joined_bytes = this.#pieces.length === 0 ? size_bytes : this.#size_bytes + 1 + size_bytes;
    if (this.#pieces.length === 0 || joined_bytes <= this.#target_bytes) {
      this.#pieces.push(piece);
      this.#size_bytes = joined_bytes;
      return undefined;
    }
    const full = this.flush();
    this.#pieces = [piece];
    this.#size_bytes = size_bytes;
    return full;
  }

  /** Returns the current datagram; undefined if it is empty. */
  flush(): Buffer | undefined {
    if (this.#pieces.length === 0) return undefined;
    const datagram = this.#joiner.join(this.#pieces);
    this.#pieces = [];
    this.#size_bytes = 0;
    return datagram;
  }
}
