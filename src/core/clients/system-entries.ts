import { isHandingOver, knownLeader } from '../liveness/election.js';
import { hasCapacity, isSettled, proposeNew } from '../safety/proposer.js';
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import {
  areResultsFinal,
  awaitsProcess,
  isAppAbsent,
  isAppAhead,
  runsActiveVersion,
} from '../state/versions.js';
import type { Decree } from '../types/decree.js';
import { MAX_ENTRIES_IN_FLIGHT } from '../types/limits.js';
import { systemEntryOf } from '../types/system-entry.js';

/**
 * Whether the leader must not propose client requests. During a leadership transfer, the successor should
 * inherit no unfinished proposals, and a client whose request was proposed must not be redirected. The leader
 * also pauses unless it knows that its own application runs the active version, and ahead of a skip.
 */
export function isProposingPaused(agent: AgentState): boolean {
  if (agent.proposer.term?.deferred_skip !== undefined) return true;
  if (awaitsProcess(agent) || isAppAbsent(agent) || isAppAhead(agent)) return true;
  if (agent.clients.answers.is_doubted === true) return true;
  return !runsActiveVersion(agent) || !areResultsFinal(agent) || isHandingOver(agent);
}

/**
 * Queues a system entry that the node logs on behalf of its application (spec.md, "Time"). It is proposed
 * ahead of later client requests. It is dropped on a follower, or if too many are queued.
 */
export function proposeSystemEntry(agent: AgentState, out: Outbox, decree: Decree): void {
  const { system_entries } = agent.clients;
  const leader = knownLeader(agent);
  if (leader !== undefined && leader !== agent.config.self) return;
  // Of consecutive time entries, only the latest is needed.
  const last = system_entries.at(-1);
  if (last !== undefined && isTime(last) && isTime(decree)) system_entries.pop();
  if (system_entries.length < MAX_ENTRIES_IN_FLIGHT) system_entries.push(decree);
  drainSystemEntries(agent, out);
}

function isTime(decree: Decree): boolean {
  const own = systemEntryOf(decree);
  return own !== undefined && own.of === undefined;
}

/** Proposes queued system entries while there is capacity. */
export function drainSystemEntries(agent: AgentState, out: Outbox): void {
  const { system_entries } = agent.clients;
  const { term } = agent.proposer;
  if (system_entries.length === 0 || term === undefined || !isSettled(term) || isHandingOver(agent)) return;
  const is_held = isProposingPaused(agent);
  while (hasCapacity(term)) {
    const [decree] = system_entries;
    // The first time entry is proposed even while paused, since it needs no response. A version that is about
    // to become active may wait for that entry and receives no part of the log until then.
    const is_first = agent.learner.time === undefined;
    if (decree === undefined || (is_held && !(is_first && isTime(decree)))) return;
    system_entries.shift();
    proposeNew(agent, out, term, decree);
  }
}
