import type { LeadershipCheck } from '../../../../src/core/state/reads-state.js';
import { EntryMap } from '../../../../src/core/collections/entry-map.js';
import { ResponseCache } from '../../../../src/core/collections/response-cache.js';
import { copyKeyTable } from '../../../../src/core/collections/key-table.js';
import { newNumbers, type Session, type SessionTable } from '../../../../src/core/collections/sessions.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { newResponses } from '../../../../src/core/state/responses-state.js';
import { newClients, type ClientsState } from '../../../../src/core/state/clients-state.js';
import type { LearnerState } from '../../../../src/core/state/learner-state.js';
import type { Candidate, ProposerState, LeaderState } from '../../../../src/core/state/proposer-state.js';

/** Copies an agent, so that a step on the copy does not affect the original. Immutable parts are shared. */
export function cloneAgent(agent: AgentState): AgentState {
  const { acceptor, catchup } = agent;
  return {
    config: agent.config,
    acceptor: { ...acceptor, accepted: new EntryMap(acceptor.accepted) },
    learner: cloneLearner(agent.learner),
    proposer: cloneProposer(agent.proposer),
    election: { ...agent.election },
    catchup: {
      ...catchup,
      commit_indexes: new Map(catchup.commit_indexes),
      failed_peers: new Set(catchup.failed_peers),
    },
    clients: cloneClients(agent.clients),
    journal: { ...agent.journal },
    seen: agent.seen,
    loaded: agent.loaded,
    not_ready: agent.not_ready,
    older: agent.older,
  };
}

function cloneLearner(learner: LearnerState): LearnerState {
  return {
    ...learner,
    chosen: new EntryMap(learner.chosen),
    sessions: cloneSessions(learner.sessions),
    skipped: learner.skipped.copy(),
  };
}

function cloneSessions(table: SessionTable): SessionTable {
  const sessions = new Map<Parameters<typeof table.sessions.set>[0], Session>();
  for (const [id, session] of table.sessions) {
    sessions.set(id, { ...session, entries: newNumbers(session.entries) });
  }
  return { ...table, sessions, ...(table.keys && { keys: copyKeyTable(table.keys) }) };
}

function cloneProposer(proposer: ProposerState): ProposerState {
  return {
    used: proposer.used,
    candidate: proposer.candidate && cloneCandidate(proposer.candidate),
    term: proposer.term && cloneTerm(proposer.term),
    own_votes: [...proposer.own_votes],
  };
}

function cloneCandidate(candidate: Candidate): Candidate {
  const reports: Candidate['reports'] = new Map();
  for (const [agent, report] of candidate.reports) {
    reports.set(agent, { ...report, values: new Map(report.values) });
  }
  return { ...candidate, reports };
}

function cloneTerm(term: LeaderState): LeaderState {
  const in_flight: LeaderState['in_flight'] = new EntryMap();
  for (const [entry, flight] of term.in_flight) in_flight.set(entry, { ...flight });
  return { ...term, in_flight };
}

/** The general, slow copy. */
function copyOf(clients: ClientsState): ClientsState {
  const { answers } = clients;
  const pairs = { cache: [...answers.cache], waiters: [...answers.waiters] };
  const copy = structuredClone({ ...clients, proposed: new Map(), answers: { ...answers, ...pairs } });
  const { cache, waiters } = copy.answers;
  const proposed = new Map([...clients.proposed].map(([id, numbers]) => [id, newNumbers(numbers)]));
  return {
    ...copy,
    proposed,
    answers: { ...copy.answers, cache: new ResponseCache(cache), waiters: new EntryMap(waiters) },
  };
}

/** Between two steps there is usually no client, or only a reader, so there is little to copy. */
function cloneClients(clients: ClientsState): ClientsState {
  const { connections, bound, proposed, queue, answers, reads, waiting_connections, ticking } = clients;
  const held = bound.size + proposed.size + queue.length + waiting_connections.size + reads.submitted.size;
  const owed = answers.waiters.size + answers.cache.size + answers.answered;
  if (held + owed > 0) return copyOf(clients);
  const copy = newClients(newResponses(false));
  copy.answers.app = answers.app;
  copy.ticking = ticking;
  for (const [name, connection] of connections) copy.connections.set(name, { ...connection, waiting: [] });
  const { waiting, check } = reads;
  Object.assign(copy.reads, {
    ...reads,
    waiting: waiting.map((read) => ({ ...read })),
    check: check && copyCheck(check),
    ...(reads.earlier_checks && { earlier_checks: reads.earlier_checks.map(copyCheck) }),
    submitted: new Map(),
    follower_requests: new Map(reads.follower_requests),
    read_index_request: reads.read_index_request && {
      ...reads.read_index_request,
      reads: [...reads.read_index_request.reads],
    },
  });
  return copy;
}

function copyCheck(check: LeadershipCheck): LeadershipCheck {
  return { ...check, reads: new Map([...check.reads].map(([ticket, read]) => [ticket, { ...read }])) };
}
