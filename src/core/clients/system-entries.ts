import { isHandingOver, knownLeader } from '../liveness/election.js';
import { hasCapacity, isSettled, proposeNew } from '../safety/proposer.js';
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { runsActiveVersion, knowsVersion } from '../state/versions.js';
import type { Decree } from '../types/decree.js';
import { MAX_ENTRIES_IN_FLIGHT } from '../types/limits.js';
import { mutants } from '../types/mutants.js';
import { systemEntryOf } from '../types/system-entry.js';

/**
 * The successor shall find nothing half done, and this leader redirects no client whose request was proposed. Nor does
 * it log a request that another version of the application would have to answer.
 */
export function isProposingPaused(agent: AgentState): boolean {
  return !runsActiveVersion(agent) || !knowsVersion(agent) || isLeaving(agent);
}

function isLeaving(agent: AgentState): boolean {
  return isHandingOver(agent) && !mutants.proposes_while_handing_over;
}

/**
 * The node wants to have this logged on behalf of its application (spec.md, "Time"). It waits for a place ahead of the requests that come
 * after it; of a node that follows a leader, or where too many wait, it is dropped.
 */
export function proposeSystemEntry(agent: AgentState, out: Outbox, decree: Decree): void {
  const { said } = agent.clients;
  const leader = knownLeader(agent);
  if (leader !== undefined && leader !== agent.config.self) return;
  // Of the time only the latest is worth a place.
  const last = said.at(-1);
  if (last !== undefined && isTime(last) && isTime(decree)) said.pop();
  if (said.length < MAX_ENTRIES_IN_FLIGHT) said.push(decree);
  drainSystemEntries(agent, out);
}

function isTime(decree: Decree): boolean {
  const own = systemEntryOf(decree);
  return own !== undefined && own.of === undefined;
}

/** Moves what the node has said into flight, as far as there is room. */
export function drainSystemEntries(agent: AgentState, out: Outbox): void {
  const { said } = agent.clients;
  const { reign } = agent.proposer;
  if (said.length === 0 || reign === undefined || !isSettled(reign) || isLeaving(agent)) return;
  const isHeld = isProposingPaused(agent);
  while (hasCapacity(reign)) {
    const [decree] = said;
    // Nobody has to answer the time. A version that is to take over may wait for the first one, and is given nothing of the log before.
    const isFirst = agent.learner.time === undefined;
    if (decree === undefined || (isHeld && !(isFirst && isTime(decree)))) return;
    said.shift();
    proposeNew(agent, out, reign, decree);
  }
}
