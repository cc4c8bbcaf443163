import { MessageType, type Message, type PeerMessage } from '../../core/types/message.js';
import { COALESCED_BYTES, FRAME_BYTES, WIDE_BYTES } from '../../wire/bytes/datagram.js';

/**
 * Candidate datagram sizes (spec.md, "Datagrams"). Large datagrams need fewer system calls, but one that
 * exceeds a frame is fragmented and is lost if any fragment is. Incomplete datagrams occupy the receiver's
 * reassembly buffer for 30 s (Linux: `ipfrag_time`, `ipfrag_high_thresh`); once it is full, only single-frame
 * datagrams arrive.
 *
 * Proposals move to the next size while large datagrams are acknowledged, and fall back to single frames when
 * retransmission is needed. A size that fails quickly is retried with exponential backoff. Replies never
 * exceed the size recently received, so they fall back and recover together with the proposals.
 */
const SIZES = [FRAME_BYTES, COALESCED_BYTES, WIDE_BYTES] as const;

/**
 * Time to wait for the acknowledgement of a large datagram before a retransmission counts as a failure, and
 * the duration of the fallback. It exceeds two retransmission ticks to allow for slow paths and disks.
 */
const ACK_WAIT_MS = 400;

/** Time at one size before the next is tried. */
const MIN_BACKOFF_MS = 2_000;

/** Maximum backoff for a size that has failed. */
const MAX_BACKOFF_MS = 256_000;

/** A later failure is not attributed to size: the reassembly buffer has reached its steady state by then. */
const PROVEN_MS = 60_000;

/** For this long after a large datagram was acknowledged, retransmissions may also use large datagrams. */
const TRUSTED_MS = 10_000;

/** Marks the absence of an entry. */
const NONE = -1;

/** Selects the datagram size for one peer. Times are from a monotonic clock. */
export class DatagramSize {
  #level = 1;
  /** When the current size was selected or, once used, first used. */
  #since_ms: number;
  #used = false;
  /** Per size: the earliest time of the next attempt, and the last backoff. */
  readonly #from_ms = SIZES.map(() => -Infinity);
  readonly #backoff_ms = SIZES.map(() => MIN_BACKOFF_MS);
  /** Per size: when a datagram last arrived that exceeded all smaller sizes. */
  readonly #received_ms = SIZES.map(() => -Infinity);
  /** The last entry proposed in the datagram being built. */
  #proposed = NONE;
  /** The entry whose vote would acknowledge a large datagram, and when that datagram was sent. */
  #tried = NONE;
  #tried_ms = -Infinity;
  /** When the first large datagram since the last acknowledgement was sent. */
  #unproven_ms: number | undefined;
  /** When a large datagram was last acknowledged. */
  #proven_ms = -Infinity;

  constructor(now_ms: number) {
    this.#since_ms = now_ms;
  }

  /** Records a message added to the datagram being built. */
  packed(message: PeerMessage): void {
    if (message.type === MessageType.AcceptRequest) this.#proposed = message.entry;
  }

  /** Records that the datagram was sent. */
  sent(bytes: number, now_ms: number): void {
    const proposed = this.#proposed;
    this.#proposed = NONE;
    if (proposed === NONE || bytes <= FRAME_BYTES) return;
    this.#unproven_ms ??= now_ms;
    // A single vote may be lost or omitted, so track a newer entry after a while.
    if (this.#tried === NONE || now_ms - this.#tried_ms >= ACK_WAIT_MS) {
      this.#tried = proposed;
      this.#tried_ms = now_ms;
    }
    if (this.#used || bytes <= (SIZES[this.#level - 1] ?? 0)) return;
    this.#used = true;
    this.#since_ms = now_ms;
  }

  /** Records a datagram from the peer. */
  received(bytes: number, now_ms: number): void {
    for (let level = 1; level < SIZES.length && bytes > (SIZES[level - 1] ?? 0); level++) {
      this.#received_ms[level] = now_ms;
    }
  }

  /** Records a message from the peer. */
  onReceived(message: Message, now_ms: number): void {
    // A vote for a range names its last entry, which is the tracked one.
    if (message.type !== MessageType.Accepted || message.entry !== this.#tried) return;
    this.#tried = NONE;
    this.#unproven_ms = undefined;
    this.#proven_ms = now_ms;
  }

  /** Whether a retransmitted message may have been lost because of its datagram's size. */
  isSuspect({ type }: PeerMessage, now_ms: number): boolean {
    return type === MessageType.AcceptRequest && now_ms - this.#proven_ms >= TRUSTED_MS;
  }

  /** Records a message sent alone. For a proposal, this indicates a retransmission. */
  alone(message: PeerMessage, now_ms: number): void {
    if (message.type !== MessageType.AcceptRequest) return;
    // Its vote could now acknowledge the retransmission instead.
    if (message.entry === this.#tried) this.#tried = NONE;
    if (this.#unproven_ms !== undefined && now_ms - this.#unproven_ms >= ACK_WAIT_MS) this.#fail(now_ms);
  }

  #fail(now_ms: number): void {
    const failed = this.#level;
    if (failed > 0 && now_ms - this.#since_ms >= PROVEN_MS) this.#backoff_ms.fill(MIN_BACKOFF_MS);
    else if (failed > 0) {
      const backoff_ms = Math.min(2 * (this.#backoff_ms[failed] ?? 0), MAX_BACKOFF_MS);
      this.#backoff_ms[failed] = backoff_ms;
      this.#from_ms[failed] = now_ms + backoff_ms;
    }
    this.#enter(0, now_ms);
    this.#unproven_ms = undefined;
    this.#tried = NONE;
  }

  #enter(level: number, now_ms: number): void {
    this.#level = level;
    this.#since_ms = now_ms;
    this.#used = false;
  }

  /** Returns the size limit for a datagram that starts with this message. */
  bytes({ type }: PeerMessage, now_ms: number): number {
    const is_answer = type === MessageType.Accepted || type === MessageType.Promise;
    return SIZES[is_answer ? this.#recentlyReceivedLevel(now_ms) : this.#tryNext(now_ms)] ?? FRAME_BYTES;
  }

  #tryNext(now_ms: number): number {
    const next = this.#level + 1;
    const stay_ms = this.#level === 0 ? ACK_WAIT_MS : MIN_BACKOFF_MS;
    if (next < SIZES.length && now_ms >= Math.max(this.#from_ms[next] ?? 0, this.#since_ms + stay_ms)) {
      this.#enter(next, now_ms);
    }
    return this.#level;
  }

  #recentlyReceivedLevel(now_ms: number): number {
    return this.#received_ms.findLastIndex(
      (received_ms, level) => level === 0 || now_ms - received_ms < ACK_WAIT_MS,
    );
  }
}
