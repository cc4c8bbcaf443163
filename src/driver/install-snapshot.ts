import type { AgentState } from '../core/state/state.js';
import { formatAfterSnapshot } from '../core/types/configuration.js';
import type { Event } from '../core/types/event.js';
import type { Snapshot } from '../core/types/snapshot.js';
import type { Journal } from '../journal/journal.js';

export interface Installing {
  readonly state: AgentState;
  readonly journal: Pick<Journal, 'compact'>;
  readonly dispatch: (event: Event) => void;
}

/**
 * Installs a durable snapshot in place of the entries before it (spec.md, "Installing a snapshot"). The
 * journal base moves before the core does. Otherwise the journal could record a commit index that covers
 * entries that it never contained.
 */
export async function installSnapshot(
  snapshot: Snapshot,
  { state, journal, dispatch }: Installing,
): Promise<void> {
  dispatch({ type: 'compacted', first: state.learner.committed });
  await journal.compact(snapshot.entry, formatAfterSnapshot(snapshot));
  dispatch({ type: 'installed', snapshot });
}
