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
import { agentIndex, type AgentIndex } from './types/ids.js';
import type { Heartbeat } from './types/message.js';
import type { ConfigurationEntry } from './types/configuration.js';
import { mutants } from './types/mutants.js';
import { runsActiveVersion } from './state/versions.js';
import { outranks } from './types/round.js';

/**
 * Handing over (spec.md, "Leadership transfer"): a leader that is to stop finishes what it has proposed, and calls another
 * agent to stand at once. The election itself decides the result: this only says when to stand, and which candidate not
 * to refuse.
 */
export function begin(agent: AgentState, out: Outbox, successor?: AgentIndex): void {
  const { config, proposer, election, learner } = agent;
  if (isHandingOver(agent) && (election.handover?.to !== undefined || successor === undefined)) return;
  const isOther =
    successor === undefined || (successor !== config.self && learner.membership.voters.includes(successor));
  if (proposer.reign === undefined || !isOther) {
    return out.push({ type: 'handed-over', leader: knownLeader(agent) });
  }
  election.handover = { to: successor, round: proposer.reign.round, finished: false };
  if (successor === undefined) return;
  out.note('info', 'hands-over', 'leadership transfer started; pausing new proposals', { successor });
  out.setTimer('hand-over', config.leader_timeout_ms);
}

/** Whether this agent leads, has answered all that it had taken up, and takes up nothing new until it is told to. */
export function isQuiesced(agent: AgentState): boolean {
  const { handover } = agent.election;
  return isHandingOver(agent) && handover?.to === undefined && handover?.finished === true;
}

/**
 * Another version of the application takes over between requests: when this agent takes up none, as it waits for that or doesn't run
 * the version that decides. Anything else is logged as long as no successor is called.
 */
export function mayConfigure(agent: AgentState, { app, skip }: ConfigurationEntry): boolean {
  // A client may have been told what came of it.
  if (skip !== undefined && hasExecuted(agent, skip) && !mutants.skip_past_executed) return false;
  if (app?.from === undefined) return !isHandingOver(agent);
  return isQuiesced(agent) || !runsActiveVersion(agent) || mutants.version_taken_in_between;
}

/** Nobody is to lead in this agent's place after all. */
export function resume(agent: AgentState): void {
  if (isHandingOver(agent) && agent.election.handover?.to === undefined) agent.election.handover = undefined;
}

/** What follows from any event: nothing is in flight any more, or another agent leads after this one. */
export function advance(agent: AgentState, out: Outbox): void {
  const { handover } = agent.election;
  if (handover === undefined) return;
  const { reign } = agent.proposer;
  if (!isHandingOver(agent)) {
    const leader = knownLeader(agent);
    if (leader !== undefined) end(agent, out, leader);
  } else if (!handover.finished && reign !== undefined) {
    const isDone = isFinished(reign) && !hasPendingResponses(agent);
    if (isDone || mutants.proposes_while_handing_over) finish(agent, out);
  }
}

/** Whether all that was proposed is chosen. */
function isFinished(reign: LeaderState): boolean {
  return reign.in_flight.size === 0 && isSettled(reign);
}

/** Whether anybody waits for an answer that this agent can still give. */
function hasPendingResponses({ clients }: AgentState): boolean {
  const { answers, reads } = clients;
  return answers.waiters.size > 0 || reads.probe !== undefined || reads.asked.size > 0;
}

function finish(agent: AgentState, out: Outbox): void {
  const { handover } = agent.election;
  if (handover === undefined) return;
  agent.election.handover = { ...handover, finished: true };
  if (handover.to !== undefined) allowSuccessor(agent, out, handover.to);
  // Nothing else tells the others now how much is chosen, and clients wait until another version has all of that.
  sendHeartbeat(agent, out);
  if (handover.to === undefined) out.push({ type: 'finished' });
}

function end(agent: AgentState, out: Outbox, leader: AgentIndex): void {
  agent.election.handover = undefined;
  forbidSuccessor(agent, out);
  out.push({ type: 'handed-over', leader });
}

/**
 * A leader timeout is over. If an application owes answers for so long, no client waits for it that could be served
 * elsewhere; but a leader whose proposals aren't chosen, or whose successor doesn't come, goes on in its reign.
 */
export function onTimer(agent: AgentState, out: Outbox): void {
  const { handover } = agent.election;
  const { reign } = agent.proposer;
  agent.election.successor = undefined;
  if (handover?.to === undefined || reign === undefined || !isHandingOver(agent)) return;
  if (!handover.finished && isFinished(reign)) return finish(agent, out);
  const why = handover.finished ? 'the successor did not take over' : 'the pending proposals were not chosen';
  out.note('warn', 'leads-on', `leadership transfer cancelled: ${why} within the leader timeout`, {
    successor: handover.to,
  });
  end(agent, out, agent.config.self);
}

/** The leader calls its successor. Every agent that hears it lets the successor stand, and the successor does so at once. */
export function onTransferHeartbeat(agent: AgentState, out: Outbox, from: AgentIndex, m: Heartbeat): void {
  const successor = agentIndex((m.successor ?? 0) - 1);
  const { config, proposer, obstacle } = agent;
  const isMeant = successor === config.self;
  // Its try is under way: the call was only said again.
  if (isMeant && proposer.candidate !== undefined && outranks(proposer.candidate.round, m.round)) return;
  onLeaderAlive(agent, out, from, m);
  if (!isMeant) return allowSuccessor(agent, out, successor);
  if (obstacle?.bars === true || agent.catchup.installs) return;
  out.note('info', 'called', 'starting an election at the request of the leader', { from });
  forgetLeader(agent, out);
  startElection(agent, out);
}
