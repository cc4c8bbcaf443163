import { dropWaiters } from './clients/responses.js';
import { dropRequests, keepUnproposed, recordProposed } from './clients/clients.js';
import * as reads from './clients/reads.js';
import * as catchup from './liveness/catchup.js';
import * as election from './liveness/election.js';
import { onNotice } from './safety/learner.js';
import { nameOf } from './types/address.js';
import { heartbeatOf } from './types/heartbeat.js';
import type { AgentIndex } from './types/ids.js';
import { indexOf } from './types/membership.js';
import type { AcceptRequest, Heartbeat } from './types/message.js';
import { mutants } from './types/mutants.js';
import * as proposer from './safety/proposer.js';
import type { Outbox } from './state/outbox.js';
import type { AgentState } from './state/state.js';

/** How tries and reigns begin and end, with all that hangs on them (spec.md, "Elections and leadership" and "Liveness"). */

/** A Heartbeat or AcceptRequest at a round not below the promise: its sender leads, and says what is chosen. */
export function onLeaderAlive(
  agent: AgentState,
  out: Outbox,
  from: AgentIndex,
  m: AcceptRequest | Heartbeat,
): void {
  leaderSeen(agent, out, from);
  onNotice(agent, out, { round: m.round, from, committed: m.committed });
  if (m.committed > 0) catchup.onPeerCommitted(agent, out, from, m.committed);
}

export function leaderSeen(agent: AgentState, out: Outbox, from: AgentIndex): void {
  stepDown(agent, out, 'another agent leads at a higher round');
  if (agent.proposer.candidate !== undefined) dropCampaign(agent, out);
  election.onLeaderMessage(agent, out, from);
}

export function startElection(agent: AgentState, out: Outbox): void {
  if (agent.obstacle?.bars === true) return;
  if (agent.proposer.reign !== undefined || agent.proposer.candidate !== undefined) return;
  if (!election.isVoter(agent)) return election.scheduleElection(agent, out);
  proposer.startCampaign(agent, out);
  election.scheduleCampaignTimeout(agent, out);
  announceCampaign(agent, out, 'starting an election');
}

function announceCampaign(agent: AgentState, out: Outbox, text: string): void {
  if (!election.isAlone(agent)) out.setTimer('prepare', agent.config.retransmit_ms);
  out.note('info', 'standing', text, { round: agent.proposer.used });
}

/**
 * The voters have changed: their leader stands again, above itself and among those of today, and leads on meanwhile.
 * First it says what is chosen, since an agent promises nothing among voters that it hasn't read of (spec.md, "Completing
 * a change").
 */
export function renewLeadership(agent: AgentState, out: Outbox): void {
  if (!election.isOutdated(agent) || agent.proposer.candidate !== undefined) return;
  if (!election.isVoter(agent) || election.isHandingOver(agent)) return;
  sendHeartbeat(agent, out);
  proposer.startCampaign(agent, out);
  announceCampaign(agent, out, 'voters changed; starting an election among the new voters');
  // It may be the only one, and has promised already.
  if (election.isAlone(agent)) endTermForRenewal(agent, out);
}

/**
 * The own acceptor has promised the round that follows: this reign is over. What clients wait for goes on in the next one, which
 * begins as soon as that promise is durable.
 */
export function endTermForRenewal(agent: AgentState, out: Outbox): void {
  agent.election.renews = agent.proposer.reign?.round;
  proposer.endTerm(agent);
  reads.restartCheck(agent);
  agent.clients.way.asked = false;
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
  const reign = proposer.beginTerm(agent);
  agent.election.renews = undefined;
  out.clearTimer('try');
  out.clearTimer('prepare');
  out.push({ type: 'reign', round: reign.round });
  out.note('info', 'leading', 'elected leader', {
    round: reign.round,
    committed: agent.learner.committed,
    gap: reign.gap,
    inherited: reign.inherited.length,
  });
  election.onElected(agent, out);
  sendHeartbeat(agent, out);
  reign.inherited.forEach((decree, i) => recordProposed(agent, decree, (reign.gap + i) as typeof reign.gap));
  if (!election.isAlone(agent)) out.setTimer('accept', agent.config.retransmit_ms);
  catchup.startFetch(agent, out);
}

export function stepDownAndWait(agent: AgentState, out: Outbox, reason: string): void {
  const { reign, candidate } = agent.proposer;
  if ((reign === undefined && candidate === undefined) || mutants.leader_installs) return;
  stepDown(agent, out, reason);
  if (candidate !== undefined) dropCampaign(agent, out);
  out.setTimer('leader', agent.config.leader_timeout_ms);
}

export function stepDown(agent: AgentState, out: Outbox, reason: string): void {
  const { candidate } = agent.proposer;
  const round = election.ownRound(agent);
  if (round === undefined) return;
  const isHandingOver = election.isHandingOver(agent);
  agent.election.renews = undefined;
  proposer.endTerm(agent);
  if (candidate !== undefined) dropCampaign(agent, out);
  for (const timer of ['heartbeat', 'accept', 'progress'] as const) out.clearTimer(timer);
  const why = isHandingOver ? `leadership transfer: ${reason}` : reason;
  out.push({ type: 'abdicate', round, reason: why });
  out.push({ type: 'follow', leader: undefined });
  if (isHandingOver) keepUnproposed(agent, out);
  dropWaiters(agent, out);
  dropRequests(agent, out);
  reads.dropReads(agent, out);
}

export function sendHeartbeat(agent: AgentState, out: Outbox): void {
  const { config, proposer: state, learner } = agent;
  const { members } = learner.membership;
  if (state.reign === undefined || members.length === 1) return;
  const { handover } = agent.election;
  const { generation } = state.reign.electorate;
  const called = election.isHandingOver(agent) && handover?.finished === true ? handover.to : undefined;
  const isCalling = called !== undefined;
  const successor = isCalling ? { successor: called + 1 } : undefined;
  out.broadcast(members.map(indexOf), {
    ...heartbeatOf(nameOf(config.agents, config.self), state.reign.round, learner.committed),
    ...successor,
    ...(generation > 0 && { generation }),
  });
  // Clients wait while a successor is called: what is lost is said again soon.
  out.setTimer(
    'heartbeat',
    isCalling ? Math.min(config.heartbeat_ms, config.retransmit_ms) : config.heartbeat_ms,
  );
}

export function onCampaignTimer(agent: AgentState, out: Outbox): void {
  const { candidate } = agent.proposer;
  if (candidate === undefined) return;
  if (!candidate.progress) return failCampaign(agent, out, true);
  candidate.progress = false;
  election.scheduleCampaignTimeout(agent, out);
}

/** The leader looks at itself: standing still for two timeouts, it gives way; lacking only old entries, it asks anew. */
export function onProgressTimer(agent: AgentState, out: Outbox): void {
  const { reign } = agent.proposer;
  if (reign === undefined) return;
  const lacks = agent.learner.committed < reign.gap;
  const hasWork = lacks || reign.in_flight.size > 0 || !proposer.isSettled(reign);
  const stalled = election.hasStalled(agent, hasWork);
  if (stalled === undefined) return out.setTimer('progress', agent.config.leader_timeout_ms);
  const onlyLacks = lacks && stalled === 'no-progress' && reign.in_flight.size === 0;
  stepDown(
    agent,
    out,
    stalled === 'silent-disk' ? 'its disk is not completing writes' : 'none of its proposals were chosen',
  );
  if (onlyLacks) startElection(agent, out);
  else out.setTimer('leader', agent.config.leader_timeout_ms);
}
