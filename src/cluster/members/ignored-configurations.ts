import type { LearnerState } from '../../core/state/learner-state.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Greeting } from '../../core/types/message.js';

/**
 * The release that ignores the configuration entries of a rebuilt cluster after it has joined one. Such a
 * member never applies its own promotion, and so never votes.
 */
export const RELEASE_WITH_REBUILD_FAULT = '0.3.0';

type Progress = Pick<LearnerState, 'committed' | 'membership' | 'is_membership_ahead'>;

/**
 * Detects members that have committed a configuration entry without applying it. Ordinary replication lag
 * does not count.
 */
export class IgnoredConfigurations {
  /** The latest configuration number seen here, and a commit index that includes its entry. */
  #latest = { no: 0, committed: 0 };
  /** The configuration number at which each affected member has stopped. */
  readonly #stopped_at = new Map<AgentIndex, number>();

  onGreeting(
    from: AgentIndex,
    { committed, changes }: Pick<Greeting, 'committed' | 'changes'>,
    own: Progress,
  ): void {
    if (this.#stopped_at.get(from) !== changes) this.#stopped_at.delete(from);
    if (own.is_membership_ahead) return;
    const { no } = own.membership;
    if (no !== this.#latest.no) this.#latest = { no, committed: own.committed };
    if (committed >= this.#latest.committed && changes < no) this.#stopped_at.set(from, changes);
  }

  /** The reason why the member cannot vote, or undefined if it applies configuration entries. */
  refusal(peer: AgentIndex): string | undefined {
    if (!this.#stopped_at.has(peer)) return undefined;
    return (
      'it has the log but has not applied its membership changes, ' +
      `a fault of release ${RELEASE_WITH_REBUILD_FAULT} in restored clusters; upgrade it`
    );
  }
}
