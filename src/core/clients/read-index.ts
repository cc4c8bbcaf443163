import { round, type AgentIndex } from '../types/ids.js';
import { MAX_READS_SUBMITTED } from '../types/limits.js';
import { nameOf } from '../types/address.js';
import { mutants } from '../types/mutants.js';
import { heartbeatOf } from '../types/heartbeat.js';
import { knownLeader } from '../liveness/election.js';
import type { Outbox } from '../state/outbox.js';
import type { LeadershipCheck, ReadIndexRequest } from '../state/reads-state.js';
import type { AgentState } from '../state/state.js';
import { redirect } from './connections.js';

/**
 * Reads at an agent that doesn't lead (spec.md, "Follower reads"): it asks its leader how much of the log their answers
 * must know of, and its own application gives them when it has got that far. All reads that come while a question is out
 * share the next one, as they share probes at a leader.
 */
type ReadIndexContext = AgentState;

/** A question is sent so often at most; then the leader is one that doesn't know questions, or can't be heard. */
const MAX_READ_INDEX_ATTEMPTS = 5;

/** Asks on behalf of the reads that wait, if nothing is asked already and a leader is known. */
export function requestReadIndex(agent: ReadIndexContext, out: Outbox): void {
  const { reads } = agent.clients;
  if (reads.question !== undefined || reads.waiting.length === 0 || reads.asked.size >= MAX_READS_SUBMITTED)
    return;
  if (knownLeader(agent) === undefined) return;
  if (!mutants.question_number_reused) reads.questions++;
  const ready = reads.waiting.splice(0, MAX_READS_SUBMITTED - reads.asked.size);
  reads.question = { no: reads.questions, reads: ready, sent: 0 };
  sendReadIndexRequest(agent, out, reads.question);
}

/**
 * The question or its answer may have been lost. The same number goes out again: an answer to it was given after the
 * reads had come.
 */
export function onReadIndexTimer(agent: ReadIndexContext, out: Outbox): void {
  const { reads } = agent.clients;
  const { question } = reads;
  if (question === undefined) return;
  if (question.sent < MAX_READ_INDEX_ATTEMPTS || knownLeader(agent) === undefined)
    return sendReadIndexRequest(agent, out, question);
  reads.question = undefined;
  for (const { connection: name } of question.reads) {
    const connection = agent.clients.connections.get(name);
    if (connection === undefined) continue;
    connection.outstanding--;
    redirect(agent, out, connection);
  }
}

function sendReadIndexRequest(agent: ReadIndexContext, out: Outbox, question: ReadIndexRequest): void {
  const leader = knownLeader(agent);
  const { agents, retransmit_ms } = agent.config;
  out.setTimer('probe', retransmit_ms);
  if (leader === undefined) return;
  question.sent++;
  // It names the leader, not its sender, and no round: an agent that doesn't know questions takes it for a stray Heartbeat.
  out.send(leader, { ...heartbeatOf(nameOf(agents, leader), round(0)), question: question.no });
}

/** This agent leads now, and finds out by itself what it has asked another. */
export function cancelReadIndexRequest({ clients }: ReadIndexContext): void {
  const { reads } = clients;
  if (reads.question === undefined) return;
  reads.waiting.unshift(...reads.question.reads);
  reads.question = undefined;
}

/** Another agent asks. It is answered with the next probe, as reads are that come here. */
export function onReadIndexRequest(agent: ReadIndexContext, out: Outbox, from: AgentIndex, no: number): void {
  const { reign } = agent.proposer;
  if (reign === undefined)
    return out.ignore('not-leading', 'ignoring a read index request because this node is not the leader', {
      from,
    });
  if (mutants.question_unprobed) return sendReadIndex(agent, out, from, no);
  agent.clients.reads.asking.set(from, no);
}

/** This agent still leads, and knew chosen all that anybody had been answered when these questions had come. */
export function sendReadIndexResponses(
  agent: ReadIndexContext,
  out: Outbox,
  { asking }: LeadershipCheck,
): void {
  for (const [to, no] of asking) sendReadIndex(agent, out, to, no);
}

function sendReadIndex(agent: ReadIndexContext, out: Outbox, to: AgentIndex, question: number): void {
  const { config, proposer, learner } = agent;
  if (proposer.reign === undefined) return;
  const heartbeat = heartbeatOf(nameOf(config.agents, config.self), proposer.reign.round);
  out.send(to, { ...heartbeat, committed: learner.committed, question });
}
