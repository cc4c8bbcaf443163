import { newAgent } from '../../core/agent.js';
import { install } from '../../core/safety/installation.js';
import { advance, evict, learnChosen } from '../../core/safety/learner.js';
import type { LearnerState } from '../../core/state/learner-state.js';
import type { AgentConfig } from '../../core/state/state.js';
import type { Entry } from '../../core/types/ids.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import type { Journal } from '../../journal/journal.js';

/** Limits of one journal read, so that applying it does not delay heartbeats. */
const BATCH_ENTRIES = 1024;
const BATCH_BYTES = 1024 * 1024;

/**
 * Reconstructs the learner as it was after the committed entries below `end`, from an earlier snapshot or
 * from the start of the log.
 */
export async function learnerBefore(
  end: Entry,
  config: AgentConfig,
  snapshot: Snapshot | undefined,
  journal: Pick<Journal, 'readRange'>,
): Promise<LearnerState> {
  const agent = newAgent(config);
  const { learner } = agent;
  if (snapshot !== undefined) install(agent, snapshot);
  while (learner.committed < end) {
    const first = learner.committed;
    const limit = { entries: Math.min(BATCH_ENTRIES, end - first), bytes: BATCH_BYTES };
    for (const { entry, decree } of await journal.readRange(first, limit)) {
      learnChosen(learner, entry, decree);
    }
    if (advance(learner).length === 0) throw new Error(`the journal does not contain entry ${first}`);
    evict(agent);
  }
  if (learner.committed !== end) throw new Error(`a snapshot after entry ${end} exists`);
  if (learner.is_membership_ahead) throw new Error(`this node was not a member at entry ${end}`);
  return learner;
}
