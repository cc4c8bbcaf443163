import type { Entry } from '../../core/types/ids.js';
import type { AppProblem } from '../stream/app-problem.js';

/**
 * Decides which application failures make the leader step down. An application that has exited, or has not
 * responded within the request timeout, serves no clients for a while, whereas another node's may. An entry
 * that crashes every application causes at most one step-down per node. If only the leader runs the
 * application, a local restart is as fast as a failover, so only the second exit at the same entry counts.
 */
export class AppFailures {
  /** The entry at which a failure last caused a step-down. Another failure at the same entry causes none. */
  #failed_at: Entry | 'start' | undefined;
  /** The entry at which the application last exited. */
  #ended_at: Entry | 'start' | undefined;

  /** Returns whether the leader should step down. `is_everywhere`: followers run the application too. */
  isReason({ kind, entry }: AppProblem, leads: boolean, is_everywhere: boolean): boolean {
    if (kind !== 'exited' && kind !== 'hanging') return false;
    const at = entry ?? 'start';
    const may_recover = !is_everywhere && kind === 'exited' && at !== this.#ended_at;
    if (kind === 'exited') this.#ended_at = at;
    if (may_recover || !leads || at === this.#failed_at) return false;
    this.#failed_at = at;
    return true;
  }

  /** Call when the application has responded to an entry. */
  onProcessed(entry: Entry): void {
    if (this.#failed_at === undefined) return;
    if (this.#failed_at === 'start' || entry >= this.#failed_at) this.#failed_at = undefined;
  }
}
