import { shareTable } from '../../core/collections/sessions.js';
import type { ReadTicket } from '../../core/types/ids.js';
import type { Connection, ClientsState } from '../../core/state/clients-state.js';
import type { Candidate, LeaderState } from '../../core/state/proposer-state.js';
import type { LeadershipCheck, Read, ReadsState } from '../../core/state/reads-state.js';
import type { AgentState } from '../../core/state/state.js';

/**
 * Returns a read-only copy of the agent's state. Under load the recorder calls this every few seconds between
 * two responses, so it must be cheap: immutable parts are shared, tables are copied as raw memory, and
 * sessions are copied on write. Cached responses are not copied. A recording therefore lacks those evicted
 * later, which matters only for very late retries.
 */
export function copyState(agent: AgentState): AgentState {
  const { acceptor, learner, proposer, catchup } = agent;
  const { candidate, term, own_votes } = proposer;
  return {
    ...agent,
    acceptor: { ...acceptor, accepted: acceptor.accepted.copy() },
    learner: {
      ...learner,
      chosen: learner.chosen.copy(),
      sessions: shareTable(learner.sessions),
      skipped: learner.skipped.copy(),
    },
    proposer: {
      ...proposer,
      candidate: candidate && copyCandidate(candidate),
      term: term && copyTerm(term),
      own_votes: [...own_votes],
    },
    election: { ...agent.election },
    catchup: {
      ...catchup,
      commit_indexes: new Map(catchup.commit_indexes),
      failed_peers: new Set(catchup.failed_peers),
    },
    clients: copyClients(agent.clients),
    journal: { ...agent.journal },
  };
}

function copyCandidate(candidate: Candidate): Candidate {
  const reports = [...candidate.reports].map(
    ([agent, report]) => [agent, { ...report, values: new Map(report.values) }] as const,
  );
  return { ...candidate, reports: new Map(reports) };
}

function copyTerm(term: LeaderState): LeaderState {
  const in_flight = term.in_flight.copy();
  for (const [entry, flight] of in_flight) in_flight.set(entry, { ...flight });
  return { ...term, in_flight };
}

function copyClients(clients: ClientsState): ClientsState {
  const { connections, bound, waiting_connections, proposed, queue, answers, reads, transport } = clients;
  const copies = new Map([...connections].map(([name, connection]) => [name, copyConnection(connection)]));
  const waiters = answers.waiters.copy();
  for (const [entry, waiting] of waiters) {
    const copied = waiting.map((waiter) => ({ ...waiter }));
    waiters.set(entry, copied);
  }
  return {
    ...clients,
    connections: copies,
    bound: new Map(bound),
    // Must be the same objects as in `connections`.
    waiting_connections: new Set(
      [...waiting_connections].map((each) => copies.get(each.name) ?? copyConnection(each)),
    ),
    proposed: new Map([...proposed].map(([id, numbers]) => [id, numbers.copy()])),
    queue: queue.map((queued) => ({ ...queued })),
    answers: { ...answers, waiters, cache: answers.cache.view() },
    reads: copyReads(reads),
    transport: { ...transport },
  };
}

function copyConnection(connection: Connection): Connection {
  return { ...connection, waiting: connection.waiting.map((waiting) => ({ ...waiting })) };
}

function copyReads(reads: ReadsState): ReadsState {
  const { waiting, check, follower_requests, read_index_request: index_request, submitted } = reads;
  const copy = (some: readonly Read[]): Read[] => some.map((read) => ({ ...read }));
  const copyMap = (some: ReadonlyMap<ReadTicket, Read>): Map<ReadTicket, Read> =>
    new Map([...some].map(([ticket, read]) => [ticket, { ...read }]));
  const copyCheck = (one: LeadershipCheck): LeadershipCheck => ({ ...one, reads: copyMap(one.reads) });
  return {
    ...reads,
    waiting: copy(waiting),
    check: check && copyCheck(check),
    ...(reads.earlier_checks && { earlier_checks: reads.earlier_checks.map(copyCheck) }),
    follower_requests: new Map(follower_requests),
    read_index_request: index_request && { ...index_request, reads: copy(index_request.reads) },
    submitted: copyMap(submitted),
  };
}
