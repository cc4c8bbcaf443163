import type { AgentIndex, Entry } from '../types/ids.js';
import { mutants } from '../types/mutants.js';
import { fitsDatagram } from '../types/value.js';
import type { AgentState } from './state.js';

/** Members of two releases side by side (spec.md, "Downgraded members"). */
type Known = Pick<AgentState, 'learner' | 'older'>;

/** Whether a member, as it runs now, knows neither snapshots nor large values, nor votes that leave their value out. */
export function isOlder({ older }: Pick<AgentState, 'older'>, agent: AgentIndex): boolean {
  return older?.includes(agent) === true && !mutants.releases_taken_for_one;
}

/**
 * Whether a member lacks entries from `first` on that nobody can give it: they are in snapshots only, or hold large values. If
 * it came to lead, it would answer nobody. What isn't in memory may hold some, once the cluster has agreed that its log may.
 */
export function isLeftBehind(agent: Known, member: AgentIndex, first: Entry): boolean {
  const { learner } = agent;
  if (!isOlder(agent, member)) return false;
  if (first < learner.first) return true;
  if (learner.configuration === undefined) return false;
  if (first < learner.retained) return true;
  for (const [entry, decree] of learner.chosen)
    if (entry >= first && entry < learner.committed && !fitsDatagram(decree.value)) return true;
  return false;
}
