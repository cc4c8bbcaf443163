import type { AgentState } from '../../../../src/core/state/state.js';
import type { Event } from '../../../../src/core/types/event.js';
import { indexOf } from '../../../../src/core/types/membership.js';
import { mustHold } from '../report/failure.js';

/** Exceeds the node's own limit by enough for drifting timers. */
const MAX_LAG_MS = 4_000;

/**
 * Checks that a member is promoted only when it is up to date. A voter takes no part in an election until it has
 * applied its promotion, so the loss of the leader would stop the service for as long as it copies the log.
 */
export class Promotions {
  /** By node: each increase of its commit index, over all its processes. */
  readonly #commits = new Map<number, { readonly committed: number; readonly at_ms: number }[]>();
  /** By node: the state of its latest process. `#commits` lacks the result of its last step. */
  readonly #learners = new Map<number, AgentState['learner']>();

  /** Call before each step of a node. */
  onEvent(node: number, { learner }: AgentState, event: Event, now_ms: number): void {
    const commits = this.#commits.get(node) ?? [];
    this.#commits.set(node, commits);
    this.#learners.set(node, learner);
    if (learner.committed > this.#highest(node)) {
      commits.push({ committed: learner.committed, at_ms: now_ms });
    }
    if (event.type !== 'configure') return;
    const earlier = commits.findLast(({ at_ms }) => at_ms < now_ms - MAX_LAG_MS)?.committed ?? 0;
    for (const member of learner.membership.members.filter(({ role }) => role === 'joining')) {
      const after = event.configuration.list?.members.find(({ id }) => id === member.id);
      const index = indexOf(member);
      const reached = Math.max(this.#highest(index), this.#learners.get(index)?.committed ?? 0);
      mustHold(
        after?.role !== 'voter' || reached >= earlier,
        '22 promotion',
        () =>
          `member ${member.id} is promoted at entry ${reached}, although ${earlier} were committed long ago`,
      );
    }
  }

  #highest(node: number): number {
    return this.#commits.get(node)?.at(-1)?.committed ?? 0;
  }
}
