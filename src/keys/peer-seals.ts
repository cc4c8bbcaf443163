import { sealNameOf, type Seal, type SealRefusal } from './seal.js';

/** How long a replaced seal still decrypts delayed datagrams. */
const LATE_MS = 60_000;

/** The age at which a seal is renegotiated. */
const RENEW_MS = 3_600_000;

/** Upper bound on the seals in use: one for each restart of either side within a minute. */
const MAX_SEALS = 8;

interface Used {
  readonly seal: Seal;
  readonly since_ms: number;
  /** When the seal was last the newest, or last decrypted a datagram. */
  used_ms: number;
  /**
   * Whether the seal's other holder was seen at the peer's address. Another process with the cluster key may
   * claim the same identity.
   */
  isFromPeerAddress: boolean;
}

/**
 * The seals that an agent shares with one peer. There may be several, because both sides initiate a handshake
 * at startup and either may restart. Outgoing datagrams use the newest seal that the peer has. Incoming
 * datagrams may use any seal until it has been unused for a minute. `now_ms` must be monotonic.
 *
 * Seals are negotiated again at every start, so no nonce is reused although no counter is stored.
 */
export class PeerSeals {
  /** Newest first. */
  #seals: Used[] = [];

  /** Must be called as soon as the handshake completes, because the peer may use the seal immediately. */
  add(seal: Seal, now_ms: number): void {
    this.#seals = this.#seals.filter((used) => !this.#isOver(used, now_ms));
    const [previous] = this.#seals;
    if (previous !== undefined) previous.used_ms = now_ms;
    // If this side initiated the handshake, it connected to the peer's address.
    const isFromPeerAddress = !seal.isShared;
    this.#seals = [{ seal, since_ms: now_ms, used_ms: now_ms, isFromPeerAddress }, ...this.#seals];
    if (this.#seals.length <= MAX_SEALS) return;
    const last = this.#seals.findLast((used) => used !== this.#current);
    this.#seals = this.#seals.filter((used) => used !== last);
  }

  /** Encrypts a datagram into a list of buffers for `send`; undefined until the peer shares a seal. */
  seal(text: Uint8Array): Buffer[] | undefined {
    return this.#current?.seal.seal(text);
  }

  /**
   * Decrypts a datagram, or returns the reason to drop it. `isFromPeerAddress` refers to its source address.
   */
  open(datagram: Buffer, now_ms: number, is_from_peer_address = true): Buffer | SealRefusal {
    const name = sealNameOf(datagram);
    if (name === undefined) return 'unsealed';
    const used = this.#seals.find(({ seal }) => seal.name === name);
    if (used === undefined || this.#isOver(used, now_ms)) return 'unknown-seal';
    const text = used.seal.open(datagram);
    if (typeof text === 'string') return text;
    used.used_ms = now_ms;
    used.isFromPeerAddress ||= is_from_peer_address;
    return text;
  }

  /** The cluster key with which the current seal was negotiated; undefined if there is no seal. */
  get key_name(): string | undefined {
    return this.#current?.seal.key_name;
  }

  /**
   * Whether the seal needs renewal. One of the two peers initiates it, and the old seal stays in use until
   * then.
   */
  isDue(now_ms: number): boolean {
    const current = this.#current;
    return current === undefined || now_ms - current.since_ms >= RENEW_MS;
  }

  /** Discards seals that were negotiated with keys other than `key_names`. */
  keepOnly(key_names: readonly string[]): void {
    this.#seals = this.#seals.filter(({ seal }) => key_names.includes(seal.key_name));
  }

  /** The newest seal that the peer also has. */
  get #current(): Used | undefined {
    return (
      this.#seals.find(({ seal, isFromPeerAddress }) => isFromPeerAddress && seal.isShared) ??
      this.#seals.find(({ seal }) => seal.isShared)
    );
  }

  #isOver(used: Used, now_ms: number): boolean {
    return used !== this.#seals[0] && now_ms - used.used_ms > LATE_MS;
  }
}
