import { round, type AgentIndex } from '../types/ids.js';
import { nameOf } from '../types/address.js';
import { heartbeatOf } from '../types/heartbeat.js';
import { knownLeader } from '../liveness/election.js';
import type { Outbox } from '../state/outbox.js';
import type { LeadershipCheck, ReadIndexRequest } from '../state/reads-state.js';
import type { AgentState } from '../state/state.js';
import { roomForReads } from '../state/app-window.js';
import { takeReads } from './fair-queue.js';
import { lacksLeader, redirect } from './connections.js';

/**
 * Follower reads (spec.md, "Follower reads"). A follower requests a read index from its leader (the wire
 * field `question`), and its own application serves the reads once it has reached that index. Reads that
 * arrive while a request is in flight share the next one, as they share leadership checks on a leader.
 */
type ReadIndexContext = AgentState;

/**
 * After this many attempts the leader is assumed to be unreachable or not to support read index requests, and
 * the reads are redirected.
 */
const MAX_READ_INDEX_ATTEMPTS = 5;

/** Requests a read index for the waiting reads, if a leader is known and no request is in flight. */
export function requestReadIndex(agent: ReadIndexContext, out: Outbox): void {
  const { reads } = agent.clients;
  if (
    reads.read_index_request !== undefined ||
    reads.waiting.length === 0 ||
    roomForReads(agent.clients) === 0
  ) {
    return;
  }
  if (knownLeader(agent) === undefined) return;
  reads.read_index_requests++;
  const ready = takeReads(agent.clients);
  reads.read_index_request = { no: reads.read_index_requests, reads: ready, sent: 0 };
  sendReadIndexRequest(agent, out, reads.read_index_request);
}

/** Requests a read index without a read, if another agent leads and no request is in flight. */
export function requestOwnReadIndex(agent: ReadIndexContext, out: Outbox): void {
  const { reads } = agent.clients;
  if (reads.read_index_request !== undefined || agent.proposer.term !== undefined) return;
  if (knownLeader(agent) === undefined) return;
  reads.read_index_request = { no: ++reads.read_index_requests, reads: [], is_own: true, sent: 0 };
  sendReadIndexRequest(agent, out, reads.read_index_request);
}

/**
 * Retransmits the request. Reusing its number is safe, because any response to it was produced after the
 * reads arrived.
 */
export function onReadIndexTimer(agent: ReadIndexContext, out: Outbox): void {
  const { reads } = agent.clients;
  const { read_index_request: request } = reads;
  if (request === undefined) return;
  if (request.sent < MAX_READ_INDEX_ATTEMPTS || lacksLeader(agent)) {
    return sendReadIndexRequest(agent, out, request);
  }
  reads.read_index_request = undefined;
  for (const { connection: name } of request.reads) {
    const connection = agent.clients.connections.get(name);
    if (connection === undefined) continue;
    connection.outstanding--;
    redirect(agent, out, connection);
  }
}

function sendReadIndexRequest(agent: ReadIndexContext, out: Outbox, request: ReadIndexRequest): void {
  const leader = knownLeader(agent);
  const { agents, retransmit_ms } = agent.config;
  out.setTimer('probe', retransmit_ms);
  if (leader === undefined) return;
  request.sent++;
  // The Heartbeat names the leader instead of its sender and carries no round, so an agent without follower
  // reads ignores it.
  out.send(leader, { ...heartbeatOf(nameOf(agents, leader), round(0)), question: request.no });
}

/**
 * This agent is now the leader: moves the reads of its pending request back, to be confirmed by a leadership
 * check.
 */
export function cancelReadIndexRequest({ clients }: ReadIndexContext): void {
  const { reads } = clients;
  if (reads.read_index_request === undefined) return;
  reads.waiting.unshift(...reads.read_index_request.reads);
  reads.read_index_request = undefined;
}

/** Handles a follower's request. Like local reads, it is confirmed by the next leadership check. */
export function onReadIndexRequest(agent: ReadIndexContext, out: Outbox, from: AgentIndex, no: number): void {
  const { term } = agent.proposer;
  if (term === undefined) {
    return out.ignore('not-leading', 'ignoring a read index request because this node is not the leader', {
      from,
    });
  }
  agent.clients.reads.follower_requests.set(from, no);
}

/** A leader queues its own request like a follower's, under the number of the next check. */
export function requestOwnCheck({ config, proposer, clients: { reads } }: ReadIndexContext): void {
  if (proposer.term !== undefined) reads.follower_requests.set(config.self, reads.checks + 1);
}

/**
 * Responds after a successful leadership check. The commit index now covers every response that any client
 * had received when these requests arrived.
 */
export function sendReadIndexResponses(
  agent: ReadIndexContext,
  out: Outbox,
  { follower_requests }: LeadershipCheck,
): void {
  for (const [to, no] of follower_requests) {
    if (to === agent.config.self) agent.clients.reads.confirmed_check = no;
    else sendReadIndex(agent, out, to, no);
  }
}

function sendReadIndex(agent: ReadIndexContext, out: Outbox, to: AgentIndex, request_no: number): void {
  const { config, proposer, learner } = agent;
  if (proposer.term === undefined) return;
  const heartbeat = heartbeatOf(nameOf(config.agents, config.self), proposer.term.round);
  out.send(to, { ...heartbeat, committed: learner.committed, question: request_no });
}
