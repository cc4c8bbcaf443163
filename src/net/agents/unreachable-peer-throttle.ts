import { TokenBucket } from '../../common/token-bucket.js';

/**
 * How long a peer may say nothing before it gets little: longer than a follower that lives is silent under any load, and
 * far shorter than the half minute after which the system forgets a neighbour's hardware address.
 */
const SILENT_AFTER_MS = 1_500;

/**
 * What a silent peer is sent beside what is urgent: its share of this part of the socket's buffer at once, and as much again
 * in so many seconds. That is enough for all that is asked of a peer which just had nothing to say.
 */
const SILENT_PART = 1 / 2;
const REFILL_S = 8;

/** What the system counts for a datagram beside its bytes (Linux: a `truesize` of 768 at least). */
const DATAGRAM_OVERHEAD_BYTES = 768;

/**
 * Whether a peer is there, as far as one can hear. To one that isn't, nearly all that is sent is lost; but it doesn't just
 * vanish. What is for a neighbour whose hardware address the system doesn't find waits there, and takes room in the
 * socket's buffer, which all peers share: two machines that are off could so silence one that is on.
 */
export class UnreachablePeerThrottle {
  readonly #now_ms: () => number;
  readonly #allowance: TokenBucket;
  #heard_ms = -Infinity;

  /** `share_bytes` is this peer's share of the socket's buffer. The clock, in milliseconds, must not go back. */
  constructor(share_bytes: number, now_ms: () => number) {
    const burst = share_bytes * SILENT_PART;
    this.#now_ms = now_ms;
    this.#allowance = new TokenBucket({ burst, per_s: burst / REFILL_S, now_ms });
  }

  /** The peer said something. */
  heard(now_ms: number): void {
    this.#heard_ms = now_ms;
  }

  /** Whether it was not heard lately. */
  get silent(): boolean {
    return this.#now_ms() - this.#heard_ms >= SILENT_AFTER_MS;
  }

  /** Whether it may be sent a message of so many bytes. A large one passes as soon as a small one may. */
  admits(bytes: number): boolean {
    return !this.silent || this.#allowance.take(bytes + DATAGRAM_OVERHEAD_BYTES);
  }
}
