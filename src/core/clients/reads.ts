import type { Request } from '../types/decree.js';
import type { ErrorCode } from '../types/errors.js';
import {
  entry as entryOf,
  NO_CLIENT,
  readTicket,
  type AgentIndex,
  type Entry,
  type ReadTicket,
} from '../types/ids.js';
import { describeInvalidResponse } from '../types/invalid-response.js';
import { MAX_OPEN_READS, FIRST_CHECK_ENTRY } from '../types/limits.js';
import type { Value } from '../types/value.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type Heartbeat,
  type Prepare,
} from '../types/message.js';
import { hasVoteOf, NO_VOTES, outcome, withVoteOf, type Voters } from '../types/quorum.js';
import { isHandingOver } from '../liveness/election.js';
import { prepareOf } from '../types/leadership-check.js';
import { isForgotten } from '../collections/sessions.js';
import type { Outbox } from '../state/outbox.js';
import type { Connection } from '../state/clients-state.js';
import type { LeaderState } from '../state/proposer-state.js';
import type { LeadershipCheck, Read, ReadsState } from '../state/reads-state.js';
import type { AgentState } from '../state/state.js';
import { finalIndexOf, isAppAbsent, isAppAhead } from '../state/versions.js';
import { fail, settle, startTicking, TICKS_PER_TIMEOUT } from './connections.js';
import { readsAwaitApp, roomForReads } from '../state/app-window.js';
import { expireQueue, takeReads } from './fair-queue.js';
import {
  sendReadIndexResponses,
  requestReadIndex,
  onReadIndexTimer,
  cancelReadIndexRequest,
} from './read-index.js';

/**
 * Linearizable reads that write no log entry (spec.md, "Reads"). Neither local state nor a clock can prove
 * that a leader still leads, so it runs a leadership check (`check` in the state): it asks the voters whether
 * its round is still their highest promise. If a majority confirms after the reads arrived, no other leader
 * has completed a request that these reads would miss.
 *
 * Reads that arrive during a check share the next one. If the quorum is far away, that starts before the
 * current one is confirmed, so that a read takes one round trip instead of up to two.
 */
type ReadContext = AgentState;

/**
 * While this many reads are pending in the application, new reads wait so that more of them share one check.
 */
const MAX_PENDING_READS_AT_CHECK = 32;

/** One check in this many is sent to all voters immediately. */
const FULL_CHECK_INTERVAL = 64;

/** After this long, a check is also sent to the voters outside the fast quorum, and the next may start. */
const SLOW_CHECK_MS = 10;

/** At one check per `SLOW_CHECK_MS`, this covers a round trip of 320 ms. */
const MAX_CHECKS_IN_FLIGHT = 32;

/** Whether the local application can serve a read now. */
export function servesReads(
  agent: Pick<AgentState, 'acceptor' | 'learner' | 'proposer' | 'clients'>,
): boolean {
  const { answers, reads } = agent.clients;
  return answers.app === 'attached' && reads.known && !isAppAhead(agent);
}

/**
 * Whether a leader must hold this message until its application is available. A logged read is executed like
 * a write, so a read is logged only if the application is known to have no read handler, or there is no
 * application.
 */
export function awaitsReadHandler(
  agent: ReadContext,
  message: ClientConnectRequest | ClientRequest,
): boolean {
  const { clients, proposer } = agent;
  if (message.type !== MessageType.ClientRequest || message.read !== true) return false;
  if (proposer.term === undefined) return false;
  switch (clients.answers.app) {
    case 'attached':
      return clients.reads.is_suspended === true;
    case 'expected':
      return true;
    case 'none':
      // An application that connects on its own would receive the entry when it returns.
      return clients.reads.known || isAppAbsent(agent);
  }
}

/**
 * Admits a read. It shares the next leadership check with all reads that arrive before that check is sent.
 * With `fresh`, the state before that entry is recent enough and no check is needed.
 */
export function admitRead(
  agent: ReadContext,
  out: Outbox,
  { name: connection }: Connection,
  request: Request,
  value: Value,
  fresh?: Entry,
): void {
  const { reads } = agent.clients;
  if (request.id !== NO_CLIENT && isForgotten(agent.learner.sessions, request.id)) {
    // The read could be served, but this way a client that only reads notices the expiry before its first
    // write.
    const text = `session ${request.id} has expired; connect without an id to start a new one`;
    return fail(agent, out, connection, request, 'session-expired', text);
  }
  if (openReads(reads) >= MAX_OPEN_READS) {
    const text = `${MAX_OPEN_READS} reads are already pending; try again later`;
    return fail(agent, out, connection, request, 'overloaded', text);
  }
  const ticket = readTicket(++reads.tickets);
  const read = { ticket, connection, request, value, index: entryOf(0), ticks: 0 };
  if (fresh === undefined) reads.waiting.push(read);
  else if (roomForReads(agent.clients) === 0) reads.waiting.push({ ...read, fresh });
  else confirm(agent, out, fresh, [read]);
  startTicking(agent, out);
}

/** Number of admitted reads that have no response yet. */
export function openReads(reads: ReadsState): number {
  const { waiting, check, earlier_checks = [], read_index_request: index_request, submitted } = reads;
  let checked = check?.reads.size ?? 0;
  for (const earlier of earlier_checks) checked += earlier.reads.size;
  return waiting.length + checked + (index_request?.reads.length ?? 0) + submitted.size;
}

/** The checks in flight, oldest first. */
function checksOf({ earlier_checks = [], check }: ReadsState): LeadershipCheck[] {
  return check === undefined ? [] : [...earlier_checks, check];
}

function readsOf(checks: readonly LeadershipCheck[]): Read[] {
  return checks.flatMap((check) => [...check.reads.values()]);
}

/** Removes and returns the checks in flight. */
function takeChecks(reads: ReadsState): LeadershipCheck[] {
  const checks = checksOf(reads);
  reads.check = undefined;
  reads.earlier_checks?.splice(0);
  return checks;
}

/* --- leadership checks ---------------------------------------------------------------------------------- */

/** Passes confirmed reads to the application and starts the next check for the waiting ones. */
export function advanceReads(agent: ReadContext, out: Outbox): void {
  const { proposer, clients } = agent;
  const { reads } = clients;
  const { term } = proposer;
  if (reads.waiting.length > 0) submitStaleReads(agent, out);
  if (term === undefined) return requestReadIndex(agent, out);
  cancelReadIndexRequest(agent);
  completeChecks(agent, out, term);
  while (isCheckDue(agent)) {
    startCheck(agent, out, term);
    // The check of a sole voter is confirmed at once.
    completeChecks(agent, out, term);
  }
}

function isCheckDue(agent: ReadContext): boolean {
  const { reads } = agent.clients;
  const has_room = reads.submitted.size < MAX_PENDING_READS_AT_CHECK && roomForReads(agent.clients) > 0;
  const is_wanted = (reads.waiting.length > 0 && has_room) || reads.follower_requests.size > 0;
  return is_wanted && !isHandingOver(agent) && mayOverlap(reads);
}

/**
 * Whether a check may start beside those in flight. It waits until the application has responded to the reads of
 * the last one, so that the application never has more pending reads than its window allows.
 */
function mayOverlap({ check, earlier_checks = [] }: ReadsState): boolean {
  if (check === undefined) return true;
  if (check.is_slow !== true || earlier_checks.length + 1 >= MAX_CHECKS_IN_FLIGHT) return false;
  for (const read of check.reads.values()) if (read.response === undefined) return false;
  return true;
}

/** Submits the queued reads that need no check, and therefore no leader, as far as the application has room. */
function submitStaleReads(agent: ReadContext, out: Outbox): void {
  const { reads } = agent.clients;
  const ready = reads.waiting
    .filter(({ fresh }) => fresh !== undefined)
    .slice(0, roomForReads(agent.clients));
  if (ready.length === 0) return;
  reads.waiting = reads.waiting.filter((read) => !ready.includes(read));
  for (const read of ready) confirm(agent, out, read.fresh ?? reads.index, [{ ...read, ticks: 0 }]);
}

/**
 * Whether a majority has confirmed this term and the commit index has reached the read index, which includes
 * the inherited entries.
 */
function isConfirmed(
  { learner }: ReadContext,
  { electorate }: LeaderState,
  { votes, index }: LeadershipCheck,
): boolean {
  return outcome(electorate.voters.length, votes) === 'won' && learner.committed >= index;
}

function startCheck(agent: ReadContext, out: Outbox, term: LeaderState): void {
  const { config, clients } = agent;
  const { reads } = clients;
  reads.checks++;
  const index = indexOf(agent, term);
  const ready = takeReads(clients);
  const isAhead = ready.length > 0 && servesReads(agent) && agent.learner.committed >= index;
  if (reads.check !== undefined) {
    reads.earlier_checks = checksOf(reads);
    // The last fast quorum was not fast, so all voters are asked.
    reads.fast_quorum = undefined;
  }
  reads.check = {
    entry: entryOf(FIRST_CHECK_ENTRY + reads.checks),
    index,
    reads: new Map(ready.map((read) => [read.ticket, read])),
    isAhead,
    follower_requests: reads.follower_requests,
    recipients: fastQuorum(agent, term),
    // The local acceptor's vote is implied: the term ends as soon as it promises a higher round.
    votes: withVoteOf(NO_VOTES, term.electorate, config.self),
  };
  reads.follower_requests = new Map();
  if (term.electorate.voters.length > 1) sendCheck(agent, out, reads.check, term, false);
  if (isAhead) submitReads(out, index, ready);
}

/**
 * The read index: an upper bound on the entries for which any client has received a response. This leader
 * responds only to committed entries; earlier leaders may have responded to the entries that it inherited.
 * The index also covers a pending version change, which could change the result.
 */
function indexOf({ learner }: ReadContext, term: LeaderState): Entry {
  return entryOf(Math.max(learner.committed, finalIndexOf(term)));
}

/**
 * The voters that a check is sent to first; undefined for all. A quorum is enough, and each message costs
 * both sides as much as several reads. So a check goes to the voters that confirmed the previous one first,
 * and periodically to all, since others may have become faster.
 */
function fastQuorum({ clients }: ReadContext, { round }: LeaderState): Voters | undefined {
  const { fast_quorum, checks } = clients.reads;
  return fast_quorum?.round === round && checks % FULL_CHECK_INTERVAL !== 0 ? fast_quorum.votes : undefined;
}

function sendCheck(
  agent: ReadContext,
  out: Outbox,
  { entry, votes, recipients }: LeadershipCheck,
  term: LeaderState,
  again: boolean,
): void {
  const { electorate, round } = term;
  const { retransmit_ms } = agent.config;
  const isWanted = (to: AgentIndex): boolean =>
    !hasVoteOf(votes, electorate, to) &&
    (recipients === undefined || hasVoteOf(recipients, electorate, to) !== again);
  out.broadcast(electorate.voters, prepareOf({ entry, round }, electorate), isWanted, again);
  out.setTimer('probe', again ? retransmit_ms : Math.min(SLOW_CHECK_MS, retransmit_ms));
}

/**
 * Sends the latest check to the remaining voters, or retransmits it. Reusing its number is safe, because any
 * response to it was produced after it was first sent.
 */
export function onCheckTimer(agent: ReadContext, out: Outbox): void {
  const { term } = agent.proposer;
  const { check } = agent.clients.reads;
  if (term === undefined) return onReadIndexTimer(agent, out);
  if (check === undefined) return;
  // The first expiry is too early to assume a loss.
  if (check.is_slow === true || check.recipients !== undefined) sendCheck(agent, out, check, term, true);
  else out.setTimer('probe', agent.config.retransmit_ms);
  check.recipients = undefined;
  check.is_slow = true;
}

/**
 * Counts a voter's confirmation, once, for the check that it names and for the earlier ones, whose reads had
 * also arrived when that check was sent. It never counts for a later check. Late responses are normal.
 */
export function onCheckResponse(
  agent: ReadContext,
  from: AgentIndex,
  { entry, round }: Omit<Prepare, 'type'>,
): void {
  const { reads } = agent.clients;
  const { term } = agent.proposer;
  if (term?.round !== round || entry > (reads.check?.entry ?? 0)) return;
  for (const check of checksOf(reads)) {
    if (check.entry <= entry) check.votes = withVoteOf(check.votes, term.electorate, from);
  }
}

/**
 * The leader is renewing its term: requeues the reads of the pending checks, to be confirmed in the new round.
 */
export function restartCheck({ clients }: Pick<ReadContext, 'clients'>): void {
  const { reads } = clients;
  const checks = takeChecks(reads);
  // A response that the application has produced or will produce may be stale in the new term. A new ticket
  // discards it.
  const reissue = (read: Read): Read => ({
    ...read,
    ticket: readTicket(++reads.tickets),
    response: undefined,
  });
  reads.waiting.unshift(...readsOf(checks).map(reissue));
  const requests = [...checks, reads].flatMap(({ follower_requests }) => [...follower_requests]);
  reads.follower_requests = new Map(requests);
}

/* --- the application ------------------------------------------------------------------------------------ */

/** Completes the confirmed checks, oldest first. */
function completeChecks(agent: ReadContext, out: Outbox, term: LeaderState): void {
  const { reads } = agent.clients;
  for (;;) {
    const check = reads.earlier_checks?.[0] ?? reads.check;
    if (check === undefined || !isConfirmed(agent, term, check)) return;
    if (check === reads.check) {
      reads.check = undefined;
      reads.fast_quorum = { round: term.round, votes: check.votes };
      out.clearTimer('probe');
    } else reads.earlier_checks?.shift();
    sendReadIndexResponses(agent, out, check);
    confirm(agent, out, check.index, [...check.reads.values()], check.isAhead);
  }
}

/** Handles the leader's response to a read index request. */
export function onReadIndexResponse(
  agent: ReadContext,
  out: Outbox,
  { question: no, committed }: Heartbeat,
): void {
  const { reads } = agent.clients;
  const { read_index_request: index_request } = reads;
  if (index_request === undefined || index_request.no !== no) return;
  reads.read_index_request = undefined;
  reads.first_index ??= committed;
  out.clearTimer('probe');
  if (index_request.is_own === true) return;
  reads.last_response = { request_no: no, index: committed };
  confirm(agent, out, committed, index_request.reads);
}

/** Marks reads as confirmed: an application that has received every entry below `index` may serve them. */
function confirm(
  agent: ReadContext,
  out: Outbox,
  index: Entry,
  confirmed: readonly Read[],
  is_submitted = false,
): void {
  const { reads, connections } = agent.clients;
  reads.index = entryOf(Math.max(reads.index, index));
  const wanted = confirmed.filter(({ connection }) => connections.has(connection));
  for (const read of wanted) {
    read.index = index;
    if (read.response === undefined) reads.submitted.set(read.ticket, read);
    else respondToRead(agent, out, read, read.response.answer);
  }
  if (!is_submitted && servesReads(agent)) submitReads(out, index, wanted);
}

function submitReads(out: Outbox, index: Entry, wanted: readonly Read[]): void {
  if (wanted.length === 0) return;
  out.push({ type: 'read', index, reads: wanted });
}

export function onReadAnswered(
  agent: ReadContext,
  out: Outbox,
  ticket: ReadTicket,
  answer: Value | undefined,
): void {
  const { submitted, check } = agent.clients.reads;
  const read = submitted.get(ticket);
  const early = check?.reads.get(ticket);
  if (read !== undefined) {
    submitted.delete(ticket);
    respondToRead(agent, out, read, answer);
  } else if (early !== undefined) early.response = { answer };
  // Otherwise the read has timed out, or the term has ended.
}

function respondToRead(
  agent: ReadContext,
  out: Outbox,
  { connection, request, index: entry }: Read,
  answer: Value | undefined,
): void {
  if (!agent.clients.connections.has(connection)) return;
  if (answer === undefined) {
    const text = "the application's response is too large to send";
    return fail(agent, out, connection, request, 'answer-too-large', text);
  }
  const type = MessageType.ClientResponse;
  out.reply(connection, { type, request, entry, value: answer, read: true });
  settle(agent, out, connection);
}

/** Resubmits to a newly attached application the reads that its predecessor left pending. */
export function onReaderAttached(
  agent: ReadContext,
  out: Outbox,
  known: boolean,
  is_suspended: boolean,
): void {
  const { reads } = agent.clients;
  reads.known = known;
  reads.is_suspended = is_suspended;
  const { submitted, check } = reads;
  const early = check?.isAhead === true ? [...check.reads.values()] : [];
  const open = [...submitted.values(), ...early.filter((read) => read.response === undefined)];
  if (known && !isAppAhead(agent)) submitReads(out, entryOf(Math.max(reads.index, check?.index ?? 0)), open);
  else {
    failReads(
      agent,
      out,
      'app-left',
      'the current application does not serve reads; the read had no effect: retry',
    );
  }
}

/** Fails all reads when the application has detached and is not expected back. */
export function onReaderGone(agent: ReadContext, out: Outbox): void {
  failReads(
    agent,
    out,
    'app-left',
    'the application disconnected before it responded; the read had no effect',
  );
}

/* --- failures and timeouts ------------------------------------------------------------------------------ */

/**
 * Fails all reads at the end of a term, because another leader may have completed requests that this agent
 * does not know.
 */
export function dropReads(agent: ReadContext, out: Outbox): void {
  out.clearTimer('probe');
  failReads(
    agent,
    out,
    'leadership-lost',
    'this node lost its leadership; the read had no effect: retry on the new leader',
  );
}

function failReads(agent: ReadContext, out: Outbox, code: ErrorCode, text: string): void {
  const { reads } = agent.clients;
  const { submitted, read_index_request: index_request, waiting } = reads;
  const open = [
    ...submitted.values(),
    ...readsOf(takeChecks(reads)),
    ...(index_request?.reads ?? []),
    ...waiting,
  ];
  submitted.clear();
  reads.read_index_request = undefined;
  reads.waiting = [];
  for (const { connection, request } of open) fail(agent, out, connection, request, code, text);
}

/** Ages the pending reads and fails those that timed out. Returns whether there were any. */
export function expireReads(agent: ReadContext, out: Outbox): boolean {
  const { reads, answers } = agent.clients;
  const any = openReads(reads) > 0;
  const is_app_full = readsAwaitApp(agent.clients);
  const timeOut = (read: Read): void => {
    const is_submitted = reads.submitted.has(read.ticket) && answers.app === 'attached';
    const missing = is_submitted ? 'the application' : 'a majority';
    const cause = is_submitted && answers.invalid ? `; it ${describeInvalidResponse(answers.invalid)}` : '';
    const text = `no response from ${missing} within ${agent.config.request_timeout_ms} ms${cause}; the read had no effect: retry`;
    fail(agent, out, read.connection, read.request, 'timeout', text);
  };
  const isUnexpired = (read: Read): boolean => {
    read.ticks++;
    if (read.ticks <= TICKS_PER_TIMEOUT) return true;
    timeOut(read);
    return false;
  };
  for (const read of [...reads.submitted.values()]) {
    if (!isUnexpired(read)) reads.submitted.delete(read.ticket);
  }
  for (const check of checksOf(reads)) {
    check.reads = new Map([...check.reads].filter(([, read]) => isUnexpired(read)));
  }
  if (reads.read_index_request !== undefined) {
    reads.read_index_request.reads = reads.read_index_request.reads.filter(isUnexpired);
  }
  for (const read of expireQueue(
    agent.clients,
    reads.waiting,
    is_app_full ? answers.window?.reads : undefined,
  )) {
    const text = 'the application has not completed the earlier reads; try again later';
    if (is_app_full) fail(agent, out, read.connection, read.request, 'overloaded', text);
    else timeOut(read);
  }
  return any;
}
