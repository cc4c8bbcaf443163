import type { Entry } from '../../core/types/ids.js';
import type { AppProblem } from '../../net/log/app-problem.js';

/**
 * Decides which failures of an application end the reign of its node. An application that ended, or owes an answer for as long as
 * clients wait, answers nobody for a while; those of other nodes may. An entry that ends every application changes the leader once on
 * each node. Where only the leader runs one, a new application here is as quick as one on another node: so only the second end at the
 * same entry counts.
 */
export class AppFailures {
  /** The entry at which a failure last ended a reign here: if it fails there again, that is no reason any more. */
  #failed_at: Entry | 'start' | undefined;
  /** Where it ended last. */
  #ended_at: Entry | 'start' | undefined;

  /** Returns whether others had better lead. `is_everywhere`: their nodes run applications, too. */
  isReason({ kind, entry }: AppProblem, leads: boolean, is_everywhere: boolean): boolean {
    if (kind !== 'exited' && kind !== 'hanging') return false;
    const at = entry ?? 'start';
    const mayRecover = !is_everywhere && kind === 'exited' && at !== this.#ended_at;
    if (kind === 'exited') this.#ended_at = at;
    if (mayRecover || !leads || at === this.#failed_at) return false;
    this.#failed_at = at;
    return true;
  }

  /** The application has answered an entry. */
  gotPast(entry: Entry): void {
    if (this.#failed_at === undefined) return;
    if (this.#failed_at === 'start' || entry >= this.#failed_at) this.#failed_at = undefined;
  }
}
