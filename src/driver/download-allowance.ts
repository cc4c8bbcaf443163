/**
 * Extends the leader timeout of a node that downloads attachments over a narrow link (spec.md, "Data in transit").
 *
 * TCP fills the queue of the narrowest link, and the leader's Heartbeats wait in the same queue. A burst into a
 * queue of one second therefore looks like a failed leader. An election does not help, because the leadership
 * returns to the primary, whose downloads continue.
 *
 * A download cannot delay a Heartbeat for longer than it takes itself, so its duration bounds the extension. On a
 * fast link there is none.
 */

/** Enough for a queue of one second at each end of a path, and well below the primary's grace period. */
const MAX_EXTENSION_MS = 2_000;

/** A slow download counts for this long after its end, because the next one, or another node's, fills the queue too. */
const MEMORY_MS = 10_000;

export class DownloadAllowance {
  /** Oldest first. */
  readonly #running = new Set<{ readonly since_ms: number }>();
  #last_slow: { readonly duration_ms: number; readonly ended_ms: number } | undefined;
  /** Whether the current silence of the leader may still be tolerated. */
  #is_available = false;

  constructor(
    private readonly leader_timeout_ms: number,
    private readonly now_ms: () => number,
  ) {}

  /** Call when a download starts. Call the result when it ends. */
  begin(): (is_complete: boolean) => void {
    const download = { since_ms: this.now_ms() };
    this.#running.add(download);
    return (is_complete) => {
      this.#running.delete(download);
      const ended_ms = this.now_ms();
      const duration_ms = ended_ms - download.since_ms;
      if (is_complete && duration_ms >= this.leader_timeout_ms) this.#last_slow = { duration_ms, ended_ms };
    };
  }

  /** Call when the core sets the leader timer. */
  onSet(): void {
    this.#is_available = true;
  }

  /** Grants no extension until `onSet`, because the leader is known to be gone. */
  waive(): void {
    this.#is_available = false;
  }

  /** Returns the time by which to extend the expired leader timer, or 0 if it fires. */
  extend(): number {
    if (!this.#is_available) return 0;
    this.#is_available = false;
    const now_ms = this.now_ms();
    const [oldest] = this.#running;
    // A download from a failed leader stalls too, so the time since its last message is no evidence.
    const running_ms = oldest === undefined ? 0 : now_ms - this.leader_timeout_ms - oldest.since_ms;
    const { duration_ms = 0, ended_ms = -Infinity } = this.#last_slow ?? {};
    const slowest_ms = Math.max(running_ms, now_ms - ended_ms <= MEMORY_MS ? duration_ms : 0);
    return slowest_ms < this.leader_timeout_ms ? 0 : Math.min(slowest_ms, MAX_EXTENSION_MS);
  }
}
