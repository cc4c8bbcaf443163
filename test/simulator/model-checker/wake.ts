import { isForgotten } from '../../../src/core/agent.js';
import { openReads } from '../../../src/core/clients/reads.js';
import type { Effect } from '../../../src/core/types/effect.js';
import type { TimerName } from '../../../src/core/types/event.js';
import type { AgentState } from '../../../src/core/state/state.js';

/** Groups of timers of which at least one runs in each part: otherwise nothing would ever happen by itself. */
function neededBy(agent: AgentState): readonly (readonly TimerName[])[] {
  // Who was removed long ago is told so, and ends.
  if (isForgotten(agent)) return [];
  const { reads } = agent.clients;
  const needed = neededByPart(agent);
  if (reads.probe !== undefined || reads.question !== undefined) needed.push(['probe']);
  if (openReads(reads) > 0) needed.push(['requests']);
  return needed;
}

/** A leader may stand among new voters, and leads on as long as that takes. One who votes alone waits for nobody. */
function neededByPart({ proposer: { candidate, reign } }: AgentState): TimerName[][] {
  const asks = candidate !== undefined && candidate.electorate.voters.length > 1;
  if (reign !== undefined) {
    const leads: TimerName[][] = reign.electorate.voters.length > 1 ? [['progress'], ['accept']] : [];
    return [['heartbeat'], ...leads, ...(asks ? [['prepare'] as TimerName[]] : [])];
  }
  if (candidate === undefined) return [['leader', 'election']];
  return asks ? [['try'], ['prepare']] : [['try']];
}

/** Every choice of one running timer from each group. */
function choices(groups: readonly (readonly TimerName[])[]): TimerName[][] {
  return groups.reduce<TimerName[][]>(
    (some, group) => some.flatMap((one) => group.map((timer) => [...one, timer])),
    [[]],
  );
}

/**
 * Whether an agent has no timer left that would wake it in the part that it plays after a step. By induction: it holds
 * after the start, and if any timers that keep it awake before a step are kept or replaced by it, it holds for ever.
 * Returns what is lacking, or undefined.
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
