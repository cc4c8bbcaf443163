import { formatAddress, isNameOfId, sameAddress, type Address } from '../../core/types/address.js';
import { MessageType, type Greeting } from '../../core/types/message.js';
import { decodeMessage } from '../../wire/codec/codec.js';
import { TokenBucket } from '../../common/token-bucket.js';

/** Rate and size limits for datagrams from unknown senders. A legitimate one sends a greeting per second. */
const UNKNOWN_SENDER_RATE = { burst: 10, per_s: 10 };
const MAX_GREETING_BYTES = 2_048;

/** Number of recognized senders to remember: the maximum cluster size. */
const MAX_FORMER = 31;

/** The sender's claimed address and its actual source address. */
export interface UnknownSender {
  readonly name: Address;
  readonly address: Address;
}

/** Handles a greeting from an unknown sender. Returns whether it belongs or belonged to this cluster. */
export type OnUnknownSender = (from: UnknownSender, greeting: Greeting) => boolean;

/**
 * Is notified of every greeting from an unknown address, whichever sender it names. It must only be
 * displayed.
 */
export type OnUnknownSource = (from: UnknownSender, greeting: Greeting) => void;

/** Reads datagrams from addresses outside the member list. Everything but greetings is ignored. */
export class UnknownSenders {
  readonly #onGreeting: OnUnknownSender;
  readonly #onSource: OnUnknownSource | undefined;
  readonly #rate: TokenBucket;
  /** Source addresses of joining members, and of removed ones that have not learnt of their removal. */
  readonly #ours = new Set<string>();

  constructor(onGreeting: OnUnknownSender, now_ms: () => number, onSource?: OnUnknownSource) {
    this.#onSource = onSource;
    this.#onGreeting = onGreeting;
    this.#rate = new TokenBucket({ ...UNKNOWN_SENDER_RATE, now_ms });
  }

  /** Returns whether the sender belongs to this cluster, in which case no warning is needed. */
  take(bytes: Buffer, source: Address): boolean {
    const from = formatAddress(source);
    const is_ours = this.#introduced(bytes, source);
    if (is_ours === false) this.#ours.delete(from);
    if (is_ours === true && this.#ours.size < MAX_FORMER) this.#ours.add(from);
    return this.#ours.has(from);
  }

  /** Returns the handler's result, or undefined if the datagram is not a valid greeting. */
  #introduced(bytes: Buffer, source: Address): boolean | undefined {
    if (bytes.length > MAX_GREETING_BYTES || !this.#rate.take()) return undefined;
    const decoded = decodeMessage(bytes.toString('utf8'));
    if (!decoded.ok || decoded.message.type !== MessageType.Empty) return undefined;
    const { greeting } = decoded.message;
    const { from: name } = decoded;
    if (greeting === undefined || name === undefined) return undefined;
    this.#onSource?.({ name, address: source }, greeting);
    if (!sameAddress(name, source) && !isNameOfId(name)) return undefined;
    return this.#onGreeting({ name, address: source }, greeting);
  }
}
