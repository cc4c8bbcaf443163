import type { AgentState } from '../../core/state/state.js';

/** Samples how long the proposals of a leader wait to be chosen. It costs nothing per request. */
export class CommitWait {
  /** The entries below `next` had been proposed at `at_ms`. */
  #sample: { readonly next: number; readonly at_ms: number } | undefined;

  /** Returns a lower bound on the longest current wait; 0 on a follower. Call once per greeting interval. */
  poll({ proposer: { term }, learner: { committed } }: AgentState, now_ms: number): number {
    if (term === undefined || committed >= term.next) {
      this.#sample = undefined;
      return 0;
    }
    if (this.#sample === undefined || committed >= this.#sample.next) {
      this.#sample = { next: term.next, at_ms: now_ms };
    }
    return now_ms - this.#sample.at_ms;
  }
}
