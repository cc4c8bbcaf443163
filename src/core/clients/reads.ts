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
import { MAX_OPEN_READS, MAX_READS_SUBMITTED, FIRST_CHECK_ENTRY } from '../types/limits.js';
import type { Value } from '../types/value.js';
import { MessageType, type Heartbeat, type Prepare } from '../types/message.js';
import { mutants } from '../types/mutants.js';
import { hasVoteOf, NO_VOTES, outcome, withVoteOf, withVoter, type Voters } from '../types/quorum.js';
import { isHandingOver } from '../liveness/election.js';
import { nextNonVoter } from '../safety/proposer.js';
import { prepareOf } from '../types/leadership-check.js';
import { isForgotten } from '../collections/sessions.js';
import type { Outbox } from '../state/outbox.js';
import type { Connection } from '../state/clients-state.js';
import type { LeaderState } from '../state/proposer-state.js';
import type { LeadershipCheck, Read, ReadsState } from '../state/reads-state.js';
import type { AgentState } from '../state/state.js';
import { fail, settle, startTicking, TICKS_PER_TIMEOUT } from './connections.js';
import {
  sendReadIndexResponses,
  requestReadIndex,
  onReadIndexTimer,
  cancelReadIndexRequest,
} from './read-index.js';

/**
 * Reads off the log (spec.md, "Reads"). A leader can't know by itself that it still leads, nor by any clock. So it asks
 * which agents still hold to the promise of its round, and have promised none above. If a majority says so after the
 * reads had come, no other leader has answered anything that these reads would miss.
 */
type ReadContext = AgentState;

/** While the application owes more answers than that, reads wait for others to share their probe: it costs as much for one. */
const MAX_PENDING_READS_AT_CHECK = 32;

/** One probe of so many goes to all agents at once. */
const FULL_CHECK_INTERVAL = 64;

/** An agent that was quick the last time, and doesn't answer within that, is not waited for alone. */
const FAST_QUORUM_TIMEOUT_MS = 10;

/** Whether there is an application here that answers reads. Without one they are logged like any other request. */
export function servesReads({ clients }: Pick<AgentState, 'clients'>): boolean {
  return clients.answers.app === 'attached' && clients.reads.known;
}

/**
 * Takes a read in. It shares the next probe with all that come until that leaves, or needs none: if it may be answered by the
 * state before entry `fresh`.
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
    // It would be answered all the same; but a client that only reads learns of it now, and not with its first write.
    const text = `session ${request.id} has expired; connect without an id to start a new one`;
    return fail(agent, out, connection, request, 'session-expired', text);
  }
  if (openReads(reads) >= MAX_OPEN_READS) {
    const text = `${MAX_OPEN_READS} reads are already pending; try again later`;
    return fail(agent, out, connection, request, 'overloaded', text);
  }
  const ticket = readTicket(++reads.tickets);
  const read = { ticket, connection, request, value, index: entryOf(0), ticks: 0 };
  if (fresh === undefined || reads.asked.size >= MAX_READS_SUBMITTED) reads.waiting.push(read);
  else confirm(agent, out, fresh, [read]);
  startTicking(agent, out);
}

/** Reads that were taken in and are not answered. */
export function openReads({ waiting, probe, question, asked }: ReadsState): number {
  return waiting.length + (probe?.reads.size ?? 0) + (question?.reads.length ?? 0) + asked.size;
}

/* --- probes ---------------------------------------------------------------------------------------------------- */

/** Brings reads on their way as far as they can get: to the application if their probe is back, else to a probe. */
export function advanceReads(agent: ReadContext, out: Outbox): void {
  const { proposer, clients } = agent;
  const { reads } = clients;
  const { reign } = proposer;
  if (reign === undefined) return requestReadIndex(agent, out);
  cancelReadIndexRequest(agent);
  while (reads.probe === undefined || isConfirmed(agent, reign, reads.probe)) {
    if (reads.probe !== undefined) completeCheck(agent, out, reads.probe);
    const isReady = reads.waiting.length > 0 && reads.asked.size < MAX_PENDING_READS_AT_CHECK;
    if ((!isReady && reads.asking.size === 0) || isHandingOver(agent)) return;
    startCheck(agent, out, reign);
  }
}

/** A majority stands behind this reign, and all that it began with is known chosen. */
function isConfirmed(
  { learner }: ReadContext,
  { electorate }: LeaderState,
  { votes, index }: LeadershipCheck,
): boolean {
  return outcome(electorate.voters.length, votes) === 'won' && learner.committed >= index;
}

function startCheck(agent: ReadContext, out: Outbox, reign: LeaderState): void {
  const { config, clients } = agent;
  const { reads } = clients;
  if (!mutants.probe_number_reused) reads.probes++;
  const index = indexOf(agent, reign);
  const ready = reads.waiting.splice(0, MAX_READS_SUBMITTED - reads.asked.size);
  const isAhead = ready.length > 0 && servesReads(agent) && agent.learner.committed >= index;
  reads.probe = {
    entry: entryOf(FIRST_CHECK_ENTRY + reads.probes),
    index,
    reads: new Map(ready.map((read) => [read.ticket, read])),
    isAhead,
    asking: reads.asking,
    few: fastQuorum(agent, reign),
    // The own acceptor's: a reign ends as soon as that has promised more.
    votes: withVoteOf(NO_VOTES, reign.electorate, config.self),
  };
  reads.asking = new Map();
  if (reign.electorate.voters.length > 1) sendCheck(agent, out, reads.probe, reign, false);
  if (isAhead) submitReads(out, index, ready);
}

/**
 * The end of what has been answered to anybody by now: this leader answers only what it knows committed; earlier ones may
 * have answered what it inherited from them.
 */
function indexOf({ learner }: ReadContext, { gap, inherited }: LeaderState): Entry {
  if (mutants.inherited_not_awaited) return learner.committed;
  return entryOf(Math.max(learner.committed, gap + inherited.length));
}

/**
 * A quorum needs some agents only, and each message costs both sides as much as some reads do. So a probe goes at first
 * to the agents that were quick to confirm the last one, and now and then to all, since others may have become quicker.
 */
function fastQuorum({ clients }: ReadContext, { round }: LeaderState): Voters | undefined {
  const { quick, probes } = clients.reads;
  return quick?.round === round && probes % FULL_CHECK_INTERVAL !== 0 ? quick.votes : undefined;
}

function sendCheck(
  agent: ReadContext,
  out: Outbox,
  { entry, votes, few }: LeadershipCheck,
  reign: LeaderState,
  again: boolean,
): void {
  const { electorate, round } = reign;
  const { retransmit_ms } = agent.config;
  const isWanted = (to: AgentIndex): boolean =>
    !hasVoteOf(votes, electorate, to) && (few === undefined || hasVoteOf(few, electorate, to) !== again);
  out.broadcast(electorate.voters, prepareOf({ entry, round }, electorate), isWanted, again);
  out.setTimer(
    'probe',
    few === undefined || again ? retransmit_ms : Math.min(FAST_QUORUM_TIMEOUT_MS, retransmit_ms),
  );
}

/**
 * Asks other agents as well, or again if the probe was lost. The number stays the same: any answer to it was given after
 * the probe was first sent.
 */
export function onCheckTimer(agent: ReadContext, out: Outbox): void {
  const { reign } = agent.proposer;
  const { probe } = agent.clients.reads;
  if (reign === undefined) onReadIndexTimer(agent, out);
  else if (probe !== undefined) {
    sendCheck(agent, out, probe, reign, true);
    probe.few = undefined;
  }
}

/**
 * An agent holds to its promise of this round. It counts once, and for the probe that it names; answers to earlier
 * probes come late as a rule.
 */
export function onCheckResponse(
  agent: ReadContext,
  from: AgentIndex,
  { entry, round }: Omit<Prepare, 'type'>,
): void {
  const { probe } = agent.clients.reads;
  const { reign } = agent.proposer;
  if (probe?.entry !== entry || reign?.round !== round) return;
  probe.votes = mutants.probe_votes_per_message
    ? withVoter(probe.votes, nextNonVoter(probe.votes))
    : withVoteOf(probe.votes, reign.electorate, from);
}

/** The reign is over, and another one of this agent follows: what its probe was for is asked at that round. */
export function restartCheck({ clients }: Pick<ReadContext, 'clients'>): void {
  const { reads } = clients;
  if (reads.probe === undefined) return;
  // What the application has answered, or will, may be too old for another reign: by its ticket nobody knows it any more.
  const reissue = (read: Read): Read =>
    mutants.said_in_earlier_reign ? read : { ...read, ticket: readTicket(++reads.tickets), said: undefined };
  reads.waiting.unshift(...[...reads.probe.reads.values()].map(reissue));
  reads.asking = new Map([...reads.probe.asking, ...reads.asking]);
  reads.probe = undefined;
}

/* --- the application ------------------------------------------------------------------------------------------- */

function completeCheck(agent: ReadContext, out: Outbox, probe: LeadershipCheck): void {
  const { reign } = agent.proposer;
  agent.clients.reads.probe = undefined;
  agent.clients.reads.quick = reign && { round: reign.round, votes: probe.votes };
  out.clearTimer('probe');
  sendReadIndexResponses(agent, out, probe);
  confirm(agent, out, probe.index, [...probe.reads.values()], probe.isAhead);
}

/** The leader has said how much of the log the answers to some reads must know of. */
export function onReadIndexResponse(
  agent: ReadContext,
  out: Outbox,
  { question: no, committed }: Heartbeat,
): void {
  const { reads } = agent.clients;
  const { question } = reads;
  if (question === undefined || question.no !== no) return;
  reads.question = undefined;
  reads.told = { question: no, index: committed };
  out.clearTimer('probe');
  confirm(agent, out, committed, question.reads);
}

/** These reads may be answered by an application that has been given every entry below `index`. */
function confirm(
  agent: ReadContext,
  out: Outbox,
  index: Entry,
  confirmed: readonly Read[],
  isAsked = false,
): void {
  const { reads, connections } = agent.clients;
  reads.index = entryOf(Math.max(reads.index, index));
  const wanted = confirmed.filter(({ connection }) => connections.has(connection));
  for (const read of wanted) {
    read.index = index;
    if (read.said === undefined) reads.asked.set(read.ticket, read);
    else respondToRead(agent, out, read, read.said.answer);
  }
  if (!isAsked && servesReads(agent)) submitReads(out, index, wanted);
}

function submitReads(out: Outbox, index: Entry, wanted: readonly Read[]): void {
  if (wanted.length === 0) return;
  out.push({ type: 'read', index: mutants.read_before_applied ? entryOf(0) : index, reads: wanted });
}

export function onReadAnswered(
  agent: ReadContext,
  out: Outbox,
  ticket: ReadTicket,
  answer: Value | undefined,
): void {
  const { asked, probe } = agent.clients.reads;
  const read = asked.get(ticket);
  const early = probe?.reads.get(ticket);
  if (read !== undefined) {
    asked.delete(ticket);
    respondToRead(agent, out, read, answer);
  } else if (early !== undefined && mutants.unconfirmed_read_answered)
    respondToRead(agent, out, early, answer);
  else if (early !== undefined) early.said = { answer };
  // Else it has grown old, or the reign was over.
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

/** Asks this application what the one before it was asked and didn't answer. */
export function onReaderAttached(agent: ReadContext, out: Outbox, known: boolean): void {
  const { reads } = agent.clients;
  reads.known = known;
  const { asked, probe } = reads;
  const early = probe?.isAhead === true ? [...probe.reads.values()] : [];
  const open = [...asked.values(), ...early.filter((read) => read.said === undefined)];
  if (known) submitReads(out, entryOf(Math.max(reads.index, probe?.index ?? 0)), open);
  else
    failReads(
      agent,
      out,
      'app-left',
      'the current application does not serve reads; retry to send the read through the log',
    );
}

/** No other application is coming. */
export function onReaderGone(agent: ReadContext, out: Outbox): void {
  failReads(
    agent,
    out,
    'app-left',
    'the application disconnected before it responded; the read had no effect',
  );
}

/* --- their end ------------------------------------------------------------------------------------------------- */

/** The reign is over: others may have answered more than this agent knows. */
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
  const { asked, probe, question, waiting } = reads;
  const open = [...asked.values(), ...(probe?.reads.values() ?? []), ...(question?.reads ?? []), ...waiting];
  asked.clear();
  reads.probe = undefined;
  reads.question = undefined;
  reads.waiting = [];
  for (const { connection, request } of open) fail(agent, out, connection, request, code, text);
}

/** Grows reads old. */
export function expireReads(agent: ReadContext, out: Outbox): boolean {
  const { reads, answers } = agent.clients;
  const any = openReads(reads) > 0;
  const isUnexpired = (read: Read): boolean => {
    if (read.ticks++ < TICKS_PER_TIMEOUT) return true;
    const missing =
      reads.asked.has(read.ticket) && answers.app === 'attached' ? 'the application' : 'a majority';
    const text = `no response from ${missing} within ${agent.config.request_timeout_ms} ms; the read had no effect: retry`;
    fail(agent, out, read.connection, read.request, 'timeout', text);
    return false;
  };
  for (const read of [...reads.asked.values()]) if (!isUnexpired(read)) reads.asked.delete(read.ticket);
  if (reads.probe !== undefined) {
    const young = [...reads.probe.reads].filter(([, read]) => isUnexpired(read));
    reads.probe = { ...reads.probe, reads: new Map(young) };
  }
  if (reads.question !== undefined) reads.question.reads = reads.question.reads.filter(isUnexpired);
  reads.waiting = reads.waiting.filter(isUnexpired);
  return any;
}
