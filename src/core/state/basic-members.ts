import type { AgentIndex, Entry } from '../types/ids.js';
import { fitsDatagram } from '../types/value.js';
import type { AgentState } from './state.js';

/** Clusters with members that implement only the original specification (spec.md, "Basic members"). */
type Known = Pick<AgentState, 'learner' | 'older'>;

/**
 * Whether a member currently lacks snapshots, large values and votes that omit their value.
 */
export function isOlder({ older }: Pick<AgentState, 'older'>, agent: AgentIndex): boolean {
  return older?.includes(agent) === true;
}

/**
 * Whether a basic member is missing entries from `first` on that it cannot receive, because
 * they are compacted or contain large values. As leader it could never respond to a client. Once the log has
 * a configuration entry, entries that are no longer in memory are assumed to contain large values.
 */
export function isLeftBehind(agent: Known, member: AgentIndex, first: Entry): boolean {
  const { learner } = agent;
  if (!isOlder(agent, member)) return false;
  if (first < learner.first) return true;
  if (learner.configuration === undefined) return false;
  if (first < learner.retained) return true;
  for (const [entry, decree] of learner.chosen) {
    if (entry >= first && entry < learner.committed && !fitsDatagram(decree.value)) return true;
  }
  return false;
}
