import { dropWaiters } from './clients/responses.js';
import { dropRequests, keepUnproposed, recordProposed } from './clients/clients.js';
import * as reads from './clients/reads.js';
import * as catchup from './liveness/catchup.js';
import * as election from './liveness/election.js';
import { onCommitNotification } from './safety/learner.js';
import { nameOf } from './types/address.js';
import { heartbeatOf } from './types/heartbeat.js';
import type { AgentIndex } from './types/ids.js';
import { indexOf } from './types/membership.js';
import type { AcceptRequest, Heartbeat } from './types/message.js';
import * as proposer from './safety/proposer.js';
import type { Outbox } from './state/outbox.js';
import type { AgentState } from './state/state.js';
import { whyNoClaim } from './safety/claim.js';

/**
 * Starts and ends campaigns and leadership terms, with their timers and client state (spec.md, "Elections and
 * leadership" and "Liveness").
 */

/**
 * Handles a Heartbeat or AcceptRequest whose round is not below the promise: follows its sender and processes
 * its commit notification.
 */
export function onLeaderAlive(
  agent: AgentState,
  out: Outbox,
  from: AgentIndex,
  m: AcceptRequest | Heartbeat,
): void {
  leaderSeen(agent, out, from);
  onCommitNotification(agent, out, { round: m.round, from, committed: m.committed });
  if (m.committed > 0) catchup.onPeerCommitted(agent, out, from, m.committed);
}

export function leaderSeen(agent: AgentState, out: Outbox, from: AgentIndex): void {
  stepDown(agent, out, 'another agent leads at a higher round');
  if (agent.proposer.candidate !== undefined) dropCampaign(agent, out);
  election.onLeaderMessage(agent, out, from);
}

export function startElection(agent: AgentState, out: Outbox): void {
  if (agent.not_ready?.blocks_election === true || agent.config.is_witness === true) return;
  if (agent.proposer.term !== undefined || agent.proposer.candidate !== undefined) return;
  if (!election.isVoter(agent)) return election.scheduleElection(agent, out);
  proposer.startCampaign(agent, out);
  election.scheduleCampaignTimeout(agent, out);
  announceCampaign(agent, out, 'starting an election');
}

/**
 * Starts a claim term: this agent has won the claim of `generation`, so it campaigns as the only voter
 * (spec.md, "Tiebreaker"). Does nothing unless that is safe now.
 */
export function campaignAlone(agent: AgentState, out: Outbox, generation: number): void {
  const is_current = generation === agent.learner.membership.generation;
  if (!is_current || whyNoClaim(agent) !== undefined || election.isUsingClaim(agent)) return;
  if (agent.not_ready?.blocks_election === true || agent.catchup.installs) return;
  if (election.isHandingOver(agent)) stepDown(agent, out, 'its successor has failed');
  if (agent.proposer.candidate !== undefined) dropCampaign(agent, out);
  election.forgetLeader(agent, out);
  proposer.startCampaign(agent, out, true);
  out.note('info', 'standing', 'won the tiebreaker; starting an election alone', {
    round: agent.proposer.used,
  });
  if (agent.proposer.term !== undefined) endTermForRenewal(agent, out);
  else election.scheduleCampaignTimeout(agent, out);
}

function announceCampaign(agent: AgentState, out: Outbox, text: string): void {
  if (!election.isAlone(agent)) out.setTimer('prepare', agent.config.retransmit_ms);
  out.note('info', 'standing', text, { round: agent.proposer.used });
}

/**
 * After a change of voters, the leader campaigns in a higher round among the new voters and keeps leading
 * meanwhile. It sends its commit index first, because an agent does not promise in a membership that it has
 * not applied (spec.md, "Completing a change").
 */
export function renewLeadership(agent: AgentState, out: Outbox): void {
  if (!election.isOutdated(agent) || agent.proposer.candidate !== undefined) return;
  if (!election.isVoter(agent) || election.isHandingOver(agent)) return;
  sendHeartbeat(agent, out);
  proposer.startCampaign(agent, out);
  announceCampaign(agent, out, 'voters changed; starting an election among the new voters');
  // As the only voter, it has already promised the new round.
  if (election.isAlone(agent)) endTermForRenewal(agent, out);
}

/**
 * Ends the term because the local acceptor has promised this agent's next round. Pending client requests
 * carry over to the next term, which starts once that promise is durable.
 */
export function endTermForRenewal(agent: AgentState, out: Outbox): void {
  agent.election.renews = agent.proposer.term?.round;
  proposer.endTerm(agent);
  reads.restartCheck(agent);
  agent.clients.transport.requested = false;
  agent.clients.has_requested_keys &&= false;
  election.scheduleCampaignTimeout(agent, out);
}

export function dropCampaign(agent: AgentState, out: Outbox): void {
  proposer.endCampaign(agent);
  out.clearTimer('try');
  out.clearTimer('prepare');
  if (agent.election.renews !== undefined) stepDown(agent, out, 'it was not re-elected');
}

export function failCampaign(agent: AgentState, out: Outbox, counts: boolean): void {
  dropCampaign(agent, out);
  election.onCampaignFailed(agent, out, counts);
}

export function becomeLeader(agent: AgentState, out: Outbox): void {
  const term = proposer.beginTerm(agent);
  agent.election.renews = undefined;
  out.clearTimer('try');
  out.clearTimer('prepare');
  out.push({ type: 'term-start', round: term.round });
  out.note('info', 'leading', 'elected leader', {
    round: term.round,
    committed: agent.learner.committed,
    gap: term.gap,
    inherited: term.inherited.length,
  });
  election.onElected(agent, out);
  sendHeartbeat(agent, out);
  term.inherited.forEach((decree, i) => recordProposed(agent, decree, (term.gap + i) as typeof term.gap));
  if (!election.isAlone(agent)) out.setTimer('accept', agent.config.retransmit_ms);
  catchup.startFetch(agent, out);
}

export function stepDownAndWait(agent: AgentState, out: Outbox, reason: string): void {
  const { term, candidate } = agent.proposer;
  if (term === undefined && candidate === undefined) return;
  stepDown(agent, out, reason);
  if (candidate !== undefined) dropCampaign(agent, out);
  out.setTimer('leader', agent.config.leader_timeout_ms);
}

export function stepDown(agent: AgentState, out: Outbox, reason: string): void {
  const { candidate } = agent.proposer;
  const round = election.ownRound(agent);
  if (round === undefined) return;
  const is_handing_over = election.isHandingOver(agent);
  agent.election.renews = undefined;
  proposer.endTerm(agent);
  if (candidate !== undefined) dropCampaign(agent, out);
  for (const timer of ['heartbeat', 'accept', 'progress'] as const) out.clearTimer(timer);
  const why = is_handing_over ? `leadership transfer: ${reason}` : reason;
  out.push({ type: 'step-down', round, reason: why });
  out.push({ type: 'follow', leader: undefined });
  if (is_handing_over) keepUnproposed(agent, out);
  dropWaiters(agent, out);
  dropRequests(agent, out);
  reads.dropReads(agent, out);
}

export function sendHeartbeat(agent: AgentState, out: Outbox): void {
  const { config, proposer: state, learner } = agent;
  const { members } = learner.membership;
  if (state.term === undefined || members.length === 1) return;
  const { handover } = agent.election;
  const { generation } = state.term.electorate;
  const called = election.isHandingOver(agent) && handover?.finished === true ? handover.to : undefined;
  const is_calling = called !== undefined;
  const successor = is_calling ? { successor: called + 1 } : undefined;
  out.broadcast(members.map(indexOf), {
    ...heartbeatOf(nameOf(config.agents, config.self), state.term.round, learner.committed),
    ...successor,
    ...(generation > 0 && { generation }),
  });
  // Clients wait during a transfer, so a lost Heartbeat is repeated sooner.
  out.setTimer(
    'heartbeat',
    is_calling ? Math.min(config.heartbeat_ms, config.retransmit_ms) : config.heartbeat_ms,
  );
}

export function onCampaignTimer(agent: AgentState, out: Outbox): void {
  const { candidate } = agent.proposer;
  if (candidate === undefined) return;
  if (!candidate.progress) return failCampaign(agent, out, true);
  candidate.progress = false;
  election.scheduleCampaignTimeout(agent, out);
}

/**
 * A leader that has stalled steps down. If it is only missing entries from before its term, it campaigns
 * again immediately. A proposal that is still in transit has not stalled.
 */
export function onProgressTimer(agent: AgentState, out: Outbox, is_in_transit: boolean): void {
  const { term } = agent.proposer;
  if (term === undefined) return;
  if (election.shouldYield(agent)) {
    return stepDownAndWait(agent, out, 'another voter has many entries that it is still fetching');
  }
  const lacks = agent.learner.committed < term.gap;
  const has_work = lacks || term.in_flight.size > 0 || !proposer.isSettled(term);
  const stalled = election.hasStalled(agent, has_work && !is_in_transit);
  if (stalled === undefined) return out.setTimer('progress', agent.config.leader_timeout_ms);
  const onlyLacks = lacks && stalled === 'no-progress' && term.in_flight.size === 0;
  stepDown(
    agent,
    out,
    stalled === 'silent-disk' ? 'its disk is not completing writes' : 'none of its proposals were chosen',
  );
  if (onlyLacks) startElection(agent, out);
  else out.setTimer('leader', agent.config.leader_timeout_ms);
}
