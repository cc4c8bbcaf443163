/**
 * Delays the promotion of a last resort when the cluster resumes, after a restart of all nodes or the return
 * of a majority. The last resort may then merely have started first or stayed up, while better nodes need a few
 * seconds to check their files. An ordinary failover does not wait.
 */

export const LAST_RESORT_WAIT_MS = 10_000;

export class LastResortWait {
  /** Whether a program has served since this node last lacked a majority. */
  #has_served = false;
  /** When this node, as the leader, could first have promoted a last resort since then. */
  #began_ms: number | undefined;

  noteService(): void {
    this.#has_served = true;
  }

  noteLostMajority(): void {
    this.#has_served = false;
    this.#began_ms = undefined;
  }

  /** Call on the leader while the best eligible member is a last resort. */
  isWaiting(now_ms: number): boolean {
    if (this.#has_served) return false;
    this.#began_ms ??= now_ms;
    return now_ms - this.#began_ms < LAST_RESORT_WAIT_MS;
  }
}
