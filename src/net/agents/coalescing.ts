/**
 * Detects which peers accept several messages per datagram (spec.md, "Encoding").
 *
 * A minimal implementation expects one JSON object per datagram and drops any datagram with more. No message
 * field announces support, so it is inferred from traffic:
 *
 * - Messages to a peer are coalesced only if a datagram with several objects arrived from it within
 *   `EVIDENCE_LIFETIME_MS`.
 * - An agent that has not recently sent a peer a coalesced datagram adds a probe to its traffic: two Empty
 *   messages in one datagram. The interval is `EVIDENCE_REFRESH_MS` for a peer known to coalesce, and
 *   `PROBE_INTERVAL_MS` otherwise. The first traffic always includes a probe, so two agents never wait for
 *   each other.
 * - Evidence expires, in case a peer restarts as a minimal implementation. Until then that peer still
 *   receives single messages and retransmissions, which are never coalesced. Idle agents send no probes;
 *   their next exchange restores the evidence on both sides.
 */

/** Longer than any pause that a cluster survives without electing a new leader. */
export const EVIDENCE_LIFETIME_MS = 10_000;

/** Probe interval for a peer without evidence. It costs a minimal implementation 100 bytes per second. */
export const PROBE_INTERVAL_MS = 1_000;

/** Probe interval for a peer with evidence: three per lifetime, so that one loss does not expire it. */
export const EVIDENCE_REFRESH_MS = 3_000;

/** Coalescing state for one peer. Times are from a monotonic clock. */
export class CoalescingEvidence {
  #last_seen_ms = Number.NEGATIVE_INFINITY;
  #shown_ms = Number.NEGATIVE_INFINITY;

  /** Records a coalesced datagram from the peer. */
  onMessage(now_ms: number): void {
    this.#last_seen_ms = now_ms;
  }

  /** Records a coalesced datagram to the peer. */
  shown(now_ms: number): void {
    this.#shown_ms = now_ms;
  }

  /** Whether the peer is known to accept coalesced datagrams. */
  understood(now_ms: number): boolean {
    return now_ms - this.#last_seen_ms < EVIDENCE_LIFETIME_MS;
  }

  /** Whether the next traffic to the peer should include a probe. */
  probeDue(now_ms: number): boolean {
    const interval_ms = this.understood(now_ms) ? EVIDENCE_REFRESH_MS : PROBE_INTERVAL_MS;
    return now_ms - this.#shown_ms >= interval_ms;
  }
}
