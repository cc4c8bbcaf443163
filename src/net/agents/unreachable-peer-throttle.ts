import { TokenBucket } from '../../common/token-bucket.js';

/**
 * Time without input before a peer is throttled. A live follower responds sooner under any load, and the
 * kernel caches a neighbour's hardware address much longer (30 s).
 */
const UNREACHABLE_AFTER_MS = 1_500;

/**
 * A throttled peer's allowance for non-urgent traffic, as a fraction of its buffer share, and the refill
 * time. It is sufficient for a peer that was merely idle.
 */
const UNREACHABLE_SHARE = 1 / 2;
const REFILL_S = 8;

/** Kernel overhead per datagram (Linux: a `truesize` of at least 768). */
const DATAGRAM_OVERHEAD_BYTES = 768;

/**
 * Throttles traffic to an unresponsive peer. The kernel queues datagrams for a neighbour whose hardware
 * address is unresolved and charges them to the shared socket buffer, so two offline machines could otherwise
 * block traffic to a live one.
 */
export class UnreachablePeerThrottle {
  readonly #now_ms: () => number;
  readonly #allowance: TokenBucket;
  #last_seen_ms = -Infinity;

  /** `share_bytes` is the peer's share of the socket buffer. The clock must be monotonic. */
  constructor(share_bytes: number, now_ms: () => number) {
    const burst = share_bytes * UNREACHABLE_SHARE;
    this.#now_ms = now_ms;
    this.#allowance = new TokenBucket({ burst, per_s: burst / REFILL_S, now_ms });
  }

  /** Records input from the peer. */
  onMessage(now_ms: number): void {
    this.#last_seen_ms = now_ms;
  }

  /** Whether the peer has sent nothing recently. */
  get is_unreachable(): boolean {
    return this.#now_ms() - this.#last_seen_ms >= UNREACHABLE_AFTER_MS;
  }

  /**
   * Whether a message of this size may be sent. A large message is admitted as soon as a small one would be.
   */
  admits(bytes: number): boolean {
    return !this.is_unreachable || this.#allowance.take(bytes + DATAGRAM_OVERHEAD_BYTES);
  }
}
