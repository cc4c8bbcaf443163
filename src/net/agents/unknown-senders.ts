import { formatAddress, isNameOfId, sameAddress, type Address } from '../../core/types/address.js';
import { MessageType, type Greeting } from '../../core/types/message.js';
import { decodeMessage } from '../../wire/codec/codec.js';
import { TokenBucket } from '../../common/token-bucket.js';

/** Datagrams of strangers that are read, and their size: one that should be a member introduces itself once in a second. */
const STRANGER_RATE = { burst: 10, per_s: 10 };
const MAX_STRANGER_BYTES = 2_048;

/** Former members that are remembered at a time: as many as a cluster has members. */
const MAX_FORMER = 31;

/** What it names itself, and where its datagram came from. */
export interface UnknownSender {
  readonly name: Address;
  readonly address: Address;
}

/** A sender that isn't in the list has introduced itself. Returns whether it belongs to this cluster, or did. */
export type OnUnknownSender = (from: UnknownSender, greeting: Greeting) => boolean;

/** Reads datagrams that come from where no agent of this cluster is known to be. Nothing counts in them but a greeting. */
export class UnknownSenders {
  readonly #onStranger: OnUnknownSender;
  readonly #rate: TokenBucket;
  /** Where members were heard that are to come, or were removed and haven't been told yet. */
  readonly #ours = new Set<string>();

  constructor(onStranger: OnUnknownSender, now_ms: () => number) {
    this.#onStranger = onStranger;
    this.#rate = new TokenBucket({ ...STRANGER_RATE, now_ms });
  }

  /** Gives back whether this is somebody of this cluster: nobody has to see to that. */
  take(bytes: Buffer, source: Address): boolean {
    const from = formatAddress(source);
    const isOurs = this.#introduced(bytes, source);
    if (isOurs === false) this.#ours.delete(from);
    if (isOurs === true && this.#ours.size < MAX_FORMER) this.#ours.add(from);
    return this.#ours.has(from);
  }

  /** Undefined: it says nothing of its sender. */
  #introduced(bytes: Buffer, source: Address): boolean | undefined {
    if (bytes.length > MAX_STRANGER_BYTES || !this.#rate.take()) return undefined;
    const decoded = decodeMessage(bytes.toString('utf8'));
    if (!decoded.ok || decoded.message.type !== MessageType.Empty) return undefined;
    const { greeting } = decoded.message;
    const { from: name } = decoded;
    const isItsOwn = name !== undefined && (sameAddress(name, source) || isNameOfId(name));
    if (greeting === undefined || !isItsOwn) return undefined;
    return this.#onStranger({ name, address: source }, greeting);
  }
}
