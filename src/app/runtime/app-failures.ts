import type { Entry } from '../../core/types/ids.js';
import type { AppProblem } from '../stream/app-problem.js';

/**
 * Decides which application failures make the leader step down. An application that has exited, or has not
 * responded within the request timeout, serves no clients for a while, whereas another node's may. An entry
 * that crashes every application causes at most one step-down per node. If only the leader runs the
 * application, a local restart is as fast as a failover, so only the second exit at the same entry counts.
 *
 * A step-down may end the process, and the next leader replays the same entries. With several slow entries, no
 * replay would ever finish. After a step-down for a hang, there is therefore no other until a replay is complete.
 */
export class AppFailures {
  /** The entry at which a failure last caused a step-down. Another failure at the same entry causes none. */
  #failed_at: Entry | 'start' | undefined;
  /** The entry at which the application last exited. */
  #ended_at: Entry | 'start' | undefined;
  /** The entry whose hang last caused a step-down, until a run has got past it and has finished its replay. */
  #hung_at: Entry | undefined;

  /** Returns whether the leader should step down. `is_everywhere`: followers run the application too. */
  isReason({ kind, entry }: AppProblem, leads: boolean, is_everywhere: boolean): boolean {
    if (kind !== 'exited' && kind !== 'hanging') return false;
    const at = entry ?? 'start';
    const may_recover = !is_everywhere && kind === 'exited' && at !== this.#ended_at;
    if (kind === 'exited') this.#ended_at = at;
    if (may_recover || !leads || at === this.#failed_at) return false;
    if (kind === 'hanging' && this.#hung_at !== undefined) return false;
    if (kind === 'hanging') this.#hung_at = entry;
    this.#failed_at = at;
    return true;
  }

  /** Call when the application has responded to an entry. Its replay ends at `replay_end`. */
  onProcessed(entry: Entry, replay_end: Entry): void {
    if (entry >= Math.max(this.#hung_at ?? 0, replay_end - 1)) this.#hung_at = undefined;
    if (this.#failed_at === undefined) return;
    if (this.#failed_at === 'start' || entry >= this.#failed_at) this.#failed_at = undefined;
  }
}
