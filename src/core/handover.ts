import { hasExecuted } from './clients/responses.js';
import {
  allowSuccessor,
  forbidSuccessor,
  forgetLeader,
  isHandingOver,
  knownLeader,
} from './liveness/election.js';
import { sendHeartbeat, onLeaderAlive, startElection } from './leadership.js';
import { isSettled } from './safety/proposer.js';
import type { Outbox } from './state/outbox.js';
import type { LeaderState } from './state/proposer-state.js';
import type { AgentState } from './state/state.js';
import { agentOfId, memberId, type AgentIndex } from './types/ids.js';
import type { Heartbeat } from './types/message.js';
import type { ConfigurationEntry } from './types/configuration.js';
import { runsActiveVersion } from './state/versions.js';
import { outranks } from './types/round.js';

/**
 * Starts a leadership transfer (spec.md, "Leadership transfer"): the leader finishes its proposals and then
 * asks the successor to start an election immediately. The election decides the result. A transfer only
 * determines when the successor campaigns, and exempts it from leader stickiness.
 */
export function begin(agent: AgentState, out: Outbox, successor?: AgentIndex): void {
  const { config, proposer, election, learner } = agent;
  if (isHandingOver(agent) && (election.handover?.to !== undefined || successor === undefined)) return;
  const is_other =
    successor === undefined || (successor !== config.self && learner.membership.voters.includes(successor));
  if (proposer.term === undefined || !is_other) {
    return out.push({ type: 'handed-over', leader: knownLeader(agent) });
  }
  election.handover = { to: successor, round: proposer.term.round, finished: false };
  if (successor === undefined) return;
  out.note('info', 'hands-over', 'leadership transfer started; pausing new proposals', { successor });
  out.setTimer('hand-over', config.leader_timeout_ms);
}

/** Whether this leader has responded to all admitted requests and proposes nothing until it is resumed. */
export function isQuiesced(agent: AgentState): boolean {
  const { handover } = agent.election;
  return isHandingOver(agent) && handover?.to === undefined && handover?.finished === true;
}

/**
 * Whether a configuration entry may be proposed now. A version cutover must fall between requests, so the
 * leader must be quiesced or not run the active version. Other configuration entries are allowed unless
 * proposals are paused, but pending requests may be waiting for the name of a version. None is allowed during a
 * transfer to a successor.
 */
export function mayConfigure(agent: AgentState, { app, skip }: ConfigurationEntry): boolean {
  // A client may already have received the response to that entry.
  if (skip !== undefined && hasExecuted(agent, skip)) return false;
  if (app === undefined) return !isHandingOver(agent);
  if (isHandingOver(agent) && agent.election.handover?.to !== undefined) return false;
  // Such a leader admits no request either, and the entry voids the responses that it still owes.
  if (app.void_from !== undefined && agent.clients.answers.is_doubted === true) return true;
  return app.from === undefined || isQuiesced(agent) || !runsActiveVersion(agent);
}

/** Cancels a transfer that has no successor yet, so that the leader resumes proposing. */
export function resume(agent: AgentState): void {
  if (isHandingOver(agent) && agent.election.handover?.to === undefined) agent.election.handover = undefined;
}

/**
 * Runs after every event. Advances the transfer once nothing is in flight, and ends it once the next leader
 * is known.
 */
export function advance(agent: AgentState, out: Outbox): void {
  const { handover } = agent.election;
  if (handover === undefined) return;
  const { term } = agent.proposer;
  if (!isHandingOver(agent)) {
    const leader = knownLeader(agent);
    if (leader !== undefined) end(agent, out, leader);
  } else if (!handover.finished && term !== undefined) {
    if (isFinished(term) && !hasPendingResponses(agent)) finish(agent, out);
  }
}

/** Whether all proposals are chosen. */
function isFinished(term: LeaderState): boolean {
  return term.in_flight.size === 0 && isSettled(term);
}

/** Whether any client waits for a response that this agent can still produce. */
function hasPendingResponses({ clients }: AgentState): boolean {
  const { answers, reads } = clients;
  return answers.waiters.size > 0 || reads.check !== undefined || reads.submitted.size > 0;
}

function finish(agent: AgentState, out: Outbox): void {
  const { handover } = agent.election;
  if (handover === undefined) return;
  agent.election.handover = { ...handover, finished: true };
  if (handover.to !== undefined) allowSuccessor(agent, out, handover.to);
  // Followers have no other way to learn the commit index now, and clients wait until the new version has
  // executed up to it.
  sendHeartbeat(agent, out);
  if (handover.to === undefined) out.push({ type: 'finished' });
}

function end(agent: AgentState, out: Outbox, leader: AgentIndex): void {
  agent.election.handover = undefined;
  forbidSuccessor(agent, out);
  out.push({ type: 'handed-over', leader });
}

/**
 * Handles the transfer timeout. If only application responses are outstanding, the transfer proceeds without
 * them, so that clients that another node could serve are not delayed. If proposals are not chosen or the
 * successor did not take over, the leader resumes its term.
 */
export function onTimer(agent: AgentState, out: Outbox): void {
  const { handover } = agent.election;
  const { term } = agent.proposer;
  agent.election.successor = undefined;
  if (handover?.to === undefined || term === undefined || !isHandingOver(agent)) return;
  if (!handover.finished && isFinished(term)) return finish(agent, out);
  const why = handover.finished ? 'the successor did not take over' : 'the pending proposals were not chosen';
  out.note('warn', 'leads-on', `leadership transfer cancelled: ${why} within the leader timeout`, {
    successor: handover.to,
  });
  end(agent, out, agent.config.self);
}

/**
 * Handles a Heartbeat that names a successor. The successor starts an election immediately, and the other
 * agents allow it to.
 */
export function onTransferHeartbeat(agent: AgentState, out: Outbox, from: AgentIndex, m: Heartbeat): void {
  const successor = agentOfId(memberId(m.successor ?? 0));
  const { config, proposer, not_ready } = agent;
  const is_successor = successor === config.self;
  // A retransmission: the campaign has already started.
  if (is_successor && proposer.candidate !== undefined && outranks(proposer.candidate.round, m.round)) return;
  onLeaderAlive(agent, out, from, m);
  if (!is_successor) return allowSuccessor(agent, out, successor);
  if (not_ready?.blocks_election === true || agent.catchup.installs || config.is_witness === true) return;
  out.note('info', 'called', 'starting an election at the request of the leader', { from });
  forgetLeader(agent, out);
  startElection(agent, out);
}
