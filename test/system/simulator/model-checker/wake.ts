import { isForgotten } from '../../../../src/core/agent.js';
import { openReads } from '../../../../src/core/clients/reads.js';
import type { Effect } from '../../../../src/core/types/effect.js';
import type { TimerName } from '../../../../src/core/types/event.js';
import type { AgentState } from '../../../../src/core/state/state.js';

/** Groups of timers. At least one of each group must be running, or the agent could wait forever. */
function neededBy(agent: AgentState): readonly (readonly TimerName[])[] {
  // A removed agent is notified and exits.
  if (isForgotten(agent)) return [];
  const { reads } = agent.clients;
  const needed = neededByPart(agent);
  if (reads.check !== undefined || reads.read_index_request !== undefined) needed.push(['probe']);
  if (openReads(reads) > 0) needed.push(['requests']);
  return needed;
}

/** A leader may also campaign among new voters. A sole voter waits for no peer. */
function neededByPart({ proposer: { candidate, term } }: AgentState): TimerName[][] {
  const needs_promises = candidate !== undefined && candidate.electorate.voters.length > 1;
  if (term !== undefined) {
    const leads: TimerName[][] = term.electorate.voters.length > 1 ? [['progress'], ['accept']] : [];
    return [['heartbeat'], ...leads, ...(needs_promises ? [['prepare'] as TimerName[]] : [])];
  }
  if (candidate === undefined) return [['leader', 'election']];
  return needs_promises ? [['try'], ['prepare']] : [['try']];
}

/** Every choice of one running timer from each group. */
function choices(groups: readonly (readonly TimerName[])[]): TimerName[][] {
  return groups.reduce<TimerName[][]>(
    (some, group) => some.flatMap((one) => group.map((timer) => [...one, timer])),
    [[]],
  );
}

/**
 * Describes a timer that the agent needs after a step but that is not running; undefined if there is none.
 * The check is inductive: the needed timers run after `start`, and each step must keep or replace any
 * sufficient set of timers that ran before it.
 */
export function missingTimer(
  before: AgentState | undefined,
  after: AgentState,
  fired: TimerName | undefined,
  effects: readonly Effect[],
): string | undefined {
  for (const running of before === undefined ? [[]] : choices(neededBy(before))) {
    const timers = new Set(running);
    if (fired !== undefined) timers.delete(fired);
    for (const effect of effects) {
      if (effect.type === 'set-timer') timers.add(effect.timer);
      if (effect.type === 'clear-timer') timers.delete(effect.timer);
    }
    const lacking = neededBy(after).find((group) => !group.some((timer) => timers.has(timer)));
    if (lacking !== undefined) return `its ${lacking.join(' or ')} timer is not running`;
  }
  return undefined;
}
