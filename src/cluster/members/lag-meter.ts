const MAX_LAG_MS = 2_000;

/**
 * Whether a peer with this lag is still copying the log, allowing for two intervals between its greetings. A
 * voter takes no part in an election until it has applied the latest change of the voters, so a change waits for
 * such peers.
 */
export function isLagging(lag_ms: number, heartbeat_ms: number): boolean {
  return lag_ms > MAX_LAG_MS + 2 * heartbeat_ms;
}

/**
 * Measures a peer's lag in time. A lag in entries says little, because one entry may have a megabyte, and the
 * peer's link may be narrow.
 *
 * The meter notes this node's commit index and the time. Once the peer reports that index, it has everything
 * that was committed at that time, and the meter notes the next one.
 */
export class LagMeter {
  /** The peer has all entries that this node knew to be committed at this time. */
  #current_ms = -Infinity;
  #noted: { readonly committed: number; readonly at_ms: number } | undefined;

  /** Call for each greeting. `committed` is the peer's commit index, and `known` the highest one known here. */
  onReport(committed: number, known: number, now_ms: number): void {
    if (committed >= known) {
      this.#current_ms = now_ms;
      this.#noted = undefined;
      return;
    }
    if (this.#noted !== undefined) {
      if (committed < this.#noted.committed) return;
      this.#current_ms = this.#noted.at_ms;
    }
    this.#noted = { committed: known, at_ms: now_ms };
  }

  /** An upper bound on the age of the oldest entry that the peer lacks; infinite until it has shown one. */
  lag_ms(now_ms: number): number {
    return now_ms - this.#current_ms;
  }
}
