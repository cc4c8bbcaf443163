/**
 * Sessions, redirects, and the path of a client's request into the log (spec.md, "Clients").
 *
 * A client first opens a session at the leader (`connect`); any other agent redirects it there. It then sends
 * numbered requests, each of which takes these steps:
 *
 * 1. `onRequest` checks the session. If the number was already used, the client gets the original response.
 * 2. `enqueue` proposes the request at once if there is capacity. Otherwise it waits for `drainQueue`.
 * 3. `responses.ts` sends the response when the entry is chosen and the application has executed it.
 *
 * A read skips the log if the application can serve it (`reads.ts`). A keyed request has its own id instead of
 * the session's (`keyed-requests.ts`), and otherwise takes the same steps.
 *
 * Invariants:
 *
 * - An error that means "no effect" is sent only if no copy of the request was executed or is in flight
 *   (`mayHaveHappened`). Otherwise the client is told that the outcome is unknown, and retries with the same number.
 * - A leader does not propose a number again that it knows to be executed or in flight. If two leaders do, the
 *   session table skips the second entry.
 * - None of this state is stored. The session table is derived from the log, and clients retry everything else.
 */
import { respondToDuplicate, answerQuery, awaitEntry } from './responses.js';
import { formatAddress } from '../types/address.js';
import {
  closeIfDone,
  connectionOf,
  fail,
  lacksLeader,
  onClientClosed,
  redirect,
  refuse,
  startTicking,
  TICKS_PER_TIMEOUT,
  unbind,
  wait,
} from './connections.js';
import { decreeOf, NO_REQUEST, requestOf, sameRequest, type Decree, type Request } from '../types/decree.js';
import { errorText, type ErrorCode } from '../types/errors.js';
import { entry as entryOf, NO_CLIENT, type ClientId, type ConnectionId, type Entry } from '../types/ids.js';
import type { Event } from '../types/event.js';
import { addressAt, newAddresses } from '../types/membership.js';
import { assertInvariant } from '../state/invariants.js';
import { MAX_REQUESTS_PER_CLIENT, MAX_REQUESTS_QUEUED } from '../types/limits.js';
import {
  CLIENT_IDS_PER_ROUND,
  MessageType,
  roundOfClientId,
  type ClientConn,
  type ClientConnectRequest,
  type ClientRequest,
} from '../types/message.js';
import { expireQueue, interleave } from './fair-queue.js';
import { roomForWrites } from '../state/app-window.js';
import { unusedNumber } from './numbers.js';
import { isProposingPaused, drainSystemEntries } from './system-entries.js';
import { servesReads, admitRead, awaitsReadHandler } from './reads.js';
import { awaitsKeyTable, isKeyedRequest, lacksKeyTable } from './keyed-requests.js';
import { awaitsTransport, whyTooLarge } from './large-values.js';
import type { Outbox } from '../state/outbox.js';
import { hasCapacity, isSettled, proposeNew } from '../safety/proposer.js';
import { outranks } from '../types/round.js';
import { hasLoneSurrogate, LONE_SURROGATE_TEXT } from '../types/value.js';
import { isForgotten, newNumbers, lookUpRequest } from '../collections/sessions.js';
import type { AgentState } from '../state/state.js';
import {
  areResultsFinal,
  awaitsProcess,
  isAppAbsent,
  isAppAhead,
  runsActiveVersion,
} from '../state/versions.js';
import type { Connection, Queued } from '../state/clients-state.js';
import type { LeaderState } from '../state/proposer-state.js';

type ClientContext = AgentState;

export function onClient(
  agent: ClientContext,
  out: Outbox,
  { connection: name, message, fresh }: Event & { type: 'client' },
): void {
  // A message that is retried after a journal load was already counted, and its client may have disconnected.
  const comesBack = agent.loaded !== undefined;
  if (comesBack && !agent.clients.connections.has(name)) return;
  const connection = connectionOf(agent, name);
  if (message.type === MessageType.ClientRequest) {
    if (!comesBack) connection.outstanding++;
    if (message.request.noset) return answerQuery(agent, out, connection, message);
  }
  if (connection.waiting.length > 0) return wait(agent, out, connection, message);
  if (isSessionlessRead(connection, message)) {
    return onSessionlessRead(agent, out, connection, message, fresh);
  }
  handle(agent, out, connection, message);
}

/**
 * Whether this is a read without a session. Such a read needs no leader on this node: any agent whose
 * application serves reads obtains the read index itself. A read on a connection with a session, or one that
 * must go through the log, takes the path of other requests.
 */
function isSessionlessRead(
  { session, redirected }: Connection,
  message: ClientConnectRequest | ClientRequest,
): message is ClientRequest {
  if (message.type !== MessageType.ClientRequest || message.read !== true) return false;
  return session === NO_CLIENT && message.request.id === NO_CLIENT && !redirected;
}

function onSessionlessRead(
  agent: ClientContext,
  out: Outbox,
  connection: Connection,
  message: ClientRequest,
  fresh: Entry | undefined,
): void {
  const { request, value } = message;
  if (!servesReads(agent)) {
    if (agent.proposer.term === undefined) return redirectRequest(agent, out, connection, message);
    const text =
      'no application on this node serves reads now; open a session with {"type":11} and send the read again';
    return fail(agent, out, connection.name, request, 'not-connected', text);
  }
  if (connection.outstanding > MAX_REQUESTS_PER_CLIENT) {
    return refuseTooManyRequests(agent, out, connection, request);
  }
  if (agent.not_ready !== undefined && fresh === undefined) {
    return fail(agent, out, connection.name, request, 'no-leader', agent.not_ready.text);
  }
  if (hasLoneSurrogate(value)) {
    return fail(agent, out, connection.name, request, 'malformed', LONE_SURROGATE_TEXT);
  }
  admitRead(agent, out, connection, request, value, fresh);
}

function handle(
  agent: ClientContext,
  out: Outbox,
  connection: Connection,
  message: ClientConnectRequest | ClientRequest,
): void {
  const { term } = agent.proposer;
  if (message.type === MessageType.ClientConnectRequest) {
    const must_wait = term === undefined ? lacksLeader(agent) : hasExhaustedIds(term);
    if (must_wait || lacksNumbers(agent, message)) wait(agent, out, connection, message);
    else if (term !== undefined) connect(agent, out, term, connection, message);
    else redirect(agent, out, connection);
    return;
  }
  if (connection.redirected) return redirectRequest(agent, out, connection, message);
  if (connection.session === NO_CLIENT) {
    const text = 'send a ClientConnectRequest, {"type":11}, first and wait for the ClientConn';
    return fail(agent, out, connection.name, message.request, 'not-connected', text);
  }
  if (awaitsPrerequisite(agent, out, connection, message)) return wait(agent, out, connection, message);
  if (term !== undefined) return onRequest(agent, out, term, connection, message);
  if (lacksLeader(agent)) return wait(agent, out, connection, message);
  redirectRequest(agent, out, connection, message);
}

/** Whether the message needs something that the node is still preparing. */
function awaitsPrerequisite(
  agent: ClientContext,
  out: Outbox,
  connection: Connection,
  message: ClientConnectRequest | ClientRequest,
): boolean {
  return (
    awaitsReadHandler(agent, message) ||
    awaitsKeyTable(agent, out, message) ||
    awaitsTransport(agent, out, connection, message)
  );
}

/* --- connecting ----------------------------------------------------------------------------------------- */

function redirectRequest(
  agent: ClientContext,
  out: Outbox,
  connection: Connection,
  message: ClientRequest,
): void {
  connection.redirected = true;
  if (lacksLeader(agent)) return wait(agent, out, connection, message);
  connection.outstanding--;
  redirect(agent, out, connection);
}

function connect(
  agent: ClientContext,
  out: Outbox,
  term: LeaderState,
  connection: Connection,
  message: ClientConnectRequest,
): void {
  const wanted = message.request.id;
  const refusal = wanted === NO_CLIENT ? undefined : whyNotResumed(agent, term, wanted);
  if (refusal !== undefined) {
    const [code, text] = refusal;
    const request = { ...NO_REQUEST, id: wanted };
    out.reply(connection.name, {
      type: MessageType.Error,
      error: errorText(code, text),
      request,
      entry: entryOf(0),
    });
    return closeIfDone(out, connection);
  }
  const id = wanted === NO_CLIENT ? issueId(term) : wanted;
  takeOver(agent, out, id, connection);
  unbind(agent, connection);
  connection.session = id;
  connection.watches_members = message.watch === true;
  connection.redirected = false;
  agent.clients.bound.set(id, connection.name);
  out.reply(connection.name, connectResponse(agent, id));
  closeIfDone(out, connection);
}

/** Builds the ClientConn message: the session, if there is one, and the current member addresses. */
export function connectResponse(
  agent: Pick<AgentState, 'learner' | 'clients' | 'config'>,
  id: ClientId,
): ClientConn {
  const request = id === NO_CLIENT ? NO_REQUEST : { id, no: unusedNumber(agent, id), noset: false };
  const members = newAddresses(agent.learner.membership, agent.config.agents);
  const { shown: cluster } = agent.config;
  const more = { ...(members && { members }), ...(cluster && { cluster }) };
  return { type: MessageType.ClientConn, request, ...more };
}

/**
 * Whether the client resumes a session whose used request numbers the leader cannot determine yet, because it
 * is missing entries from before its term. No request could get a response without those entries anyway.
 * Inherited proposals are covered by `proposed`.
 */
function lacksNumbers(agent: ClientContext, message: ClientConnectRequest | ClientRequest): boolean {
  const { term } = agent.proposer;
  if (term === undefined || agent.learner.committed >= term.gap) return false;
  const { id } = message.request;
  const resumes = message.type === MessageType.ClientConnectRequest && id !== NO_CLIENT;
  return resumes && roundOfClientId(id) !== term.round;
}

/**
 * Issues round × 2^16 + k. The id is unique without a disk write, because the round is durably marked as used
 * and a term is never resumed.
 */
function issueId(term: LeaderState): ClientId {
  term.issued++;
  assertInvariant(term.issued < CLIENT_IDS_PER_ROUND, 'a leader gives out ids of its own round');
  return (term.round * CLIENT_IDS_PER_ROUND + term.issued) as ClientId;
}

/** Whether the leader needs a new round before it can issue another session id. */
export function hasExhaustedIds(term: LeaderState): boolean {
  return term.issued >= CLIENT_IDS_PER_ROUND - 1;
}

function whyNotResumed(
  agent: ClientContext,
  term: LeaderState,
  id: ClientId,
): [ErrorCode, string] | undefined {
  const issuer = roundOfClientId(id);
  const k = id % CLIENT_IDS_PER_ROUND;
  const is_ours = k > (agent.config.skipped_ids ?? 0) && k <= term.issued;
  if (k === 0 || outranks(issuer, term.round) || (issuer === term.round && !is_ours)) {
    return ['no-such-session', `no leader has issued the id ${id}; connect without an id to get one`];
  }
  if (isForgotten(agent.learner.sessions, id)) {
    return ['session-expired', `session ${id} has expired; connect without an id to start a new one`];
  }
  return undefined;
}

/** Binds a session to its newest connection. The previous connection gets an error and is closed. */
function takeOver(agent: ClientContext, out: Outbox, id: ClientId, by: Connection): void {
  const { bound } = agent.clients;
  const earlier = bound.get(id);
  if (earlier === undefined || earlier === by.name) return;
  const text = `session ${id} was resumed on another connection`;
  const request = { ...NO_REQUEST, id };
  const error = errorText('session-taken-over', text);
  out.reply(earlier, { type: MessageType.Error, error, request, entry: entryOf(0) });
  out.close(earlier);
  onClientClosed(agent, earlier);
}

/* --- requests ------------------------------------------------------------------------------------------- */

function onRequest(
  agent: ClientContext,
  out: Outbox,
  term: LeaderState,
  connection: Connection,
  message: ClientRequest,
): void {
  const { request } = message;
  const id = isKeyedRequest(message) ? request.id : connection.session;
  if (request.id !== NO_CLIENT && request.id !== id) {
    const text = `this connection is bound to session ${connection.session}, not to ${request.id}`;
    return fail(agent, out, connection.name, request, 'foreign-id', text);
  }
  const own: Request = { id, no: request.no, noset: false };
  if (lacksKeyTable(agent, message)) {
    const text = `cannot enable idempotency keys: ${agent.clients.keys_refusal ?? ''}`;
    return fail(agent, out, connection.name, own, 'change-refused', text);
  }
  if (connection.outstanding > MAX_REQUESTS_PER_CLIENT) {
    return refuseTooManyRequests(agent, out, connection, own);
  }
  const decree = decreeOf(own, message.value);
  const is_read = message.read === true && servesReads(agent);
  const queued = { connection: connection.name, decree, ticks: 0 };
  // An open entry may still assign the original request to another version, so a retry waits for it.
  if (!is_read && !areResultsFinal(agent) && mayHaveHappened(agent, own)) {
    return enqueue(agent, out, term, queued);
  }
  if (!is_read && handleDuplicate(agent, out, connection, decree)) return;
  const refusal = whyTooLarge(agent, message, decree);
  if (refusal !== undefined) return fail(agent, out, connection.name, own, 'value-too-large', refusal);
  if (hasLoneSurrogate(message.value)) {
    return fail(agent, out, connection.name, own, 'malformed', LONE_SURROGATE_TEXT);
  }
  if (is_read) admitRead(agent, out, connection, own, decree.value);
  else enqueue(agent, out, term, queued);
}

/**
 * Handles a request whose number was already executed or is in flight: if the value is the same, it gets the
 * original response. Returns false for a new request.
 */
function handleDuplicate(agent: ClientContext, out: Outbox, connection: Connection, decree: Decree): boolean {
  const { id, no } = decree;
  const known = lookUpRequest(agent.learner.sessions, id, no);
  const in_progress = agent.clients.proposed.get(id)?.get(no);
  if (known.kind === 'executed') respondToDuplicate(agent, out, connection.name, decree, known);
  else if (known.kind === 'forgotten') {
    const text = `request ${no} of session ${id} is too old to determine whether it was executed`;
    fail(agent, out, connection.name, requestOf(decree), 'session-expired', text);
  } else if (in_progress !== undefined) awaitEntry(agent, out, connection.name, decree, in_progress);
  else return false;
  return true;
}

function refuseTooManyRequests(
  agent: ClientContext,
  out: Outbox,
  connection: Connection,
  request: Request,
): void {
  const is_queued = agent.clients.queue.some(({ decree }) => sameRequest(decree, request));
  const code = is_queued || mayHaveHappened(agent, request) ? 'timeout' : 'too-many-requests';
  const text = `${MAX_REQUESTS_PER_CLIENT} requests are already pending on this connection; read their responses, then retry`;
  fail(agent, out, connection.name, request, code, text);
}

/**
 * Whether an earlier copy of this request may have been executed or is still in flight. If so, no error for
 * it is definite.
 */
function mayHaveHappened(agent: ClientContext, { id, no }: Request): boolean {
  if (lookUpRequest(agent.learner.sessions, id, no).kind !== 'new') return true;
  return agent.clients.proposed.get(id)?.has(no) === true;
}

/**
 * Fails a request that was never proposed. Uses the `definite` code unless an earlier copy may have taken
 * effect.
 */
function failQueued(
  agent: ClientContext,
  out: Outbox,
  { connection, decree }: Queued,
  [definite, unknown]: [ErrorCode, ErrorCode],
  text: string,
): void {
  const code = mayHaveHappened(agent, decree) ? unknown : definite;
  fail(agent, out, connection, requestOf(decree), code, text);
}

function enqueue(agent: ClientContext, out: Outbox, term: LeaderState, queued: Queued): void {
  const { queue, system_entries } = agent.clients;
  if (
    queue.length + system_entries.length === 0 &&
    isSettled(term) &&
    hasCapacity(term) &&
    roomForWrites(agent.clients) > 0 &&
    !isProposingPaused(agent)
  ) {
    return proposeRequest(agent, out, term, queued);
  }
  if (queue.length >= MAX_REQUESTS_QUEUED) {
    const text = `${MAX_REQUESTS_QUEUED} requests are already queued for the log; try again later`;
    return failQueued(agent, out, queued, ['overloaded', 'timeout'], text);
  }
  queue.push(queued);
  startTicking(agent, out);
}

function proposeRequest(
  agent: ClientContext,
  out: Outbox,
  term: LeaderState,
  { connection, decree }: Queued,
): void {
  const entry = proposeNew(agent, out, term, decree);
  recordProposed(agent, decree, entry);
  awaitEntry(agent, out, connection, decree, entry);
}

/** Records the entry at which a request was proposed, so that a retry is not proposed again. */
export function recordProposed(agent: ClientContext, decree: Decree, entry: Entry): void {
  if (decree.id === NO_CLIENT) return;
  const { proposed } = agent.clients;
  let numbers = proposed.get(decree.id);
  if (numbers === undefined) {
    numbers = newNumbers();
    proposed.set(decree.id, numbers);
  }
  if (!numbers.has(decree.no)) numbers.set(decree.no, entry);
}

/** Drops the record of a proposal once it is applied; the session table covers it from then on. */
export function forgetProposed(agent: ClientContext, decree: Decree): void {
  const { proposed, bound } = agent.clients;
  const numbers = proposed.get(decree.id);
  if (numbers === undefined) return;
  numbers.delete(decree.no);
  if (numbers.size === 0 && !bound.has(decree.id)) proposed.delete(decree.id);
}

/**
 * Proposes queued requests while there is capacity. Each is checked again, because a duplicate may have been
 * proposed meanwhile.
 */
export function drainQueue(agent: ClientContext, out: Outbox): void {
  drainSystemEntries(agent, out);
  const { term } = agent.proposer;
  const { queue, connections } = agent.clients;
  if (term === undefined || !isSettled(term) || isProposingPaused(agent)) return;
  const room = roomForWrites(agent.clients);
  if (room > 0 && room < queue.length) interleave(queue);
  let taken = 0;
  while (taken < queue.length && hasCapacity(term) && roomForWrites(agent.clients) > 0) {
    const queued = queue[taken++];
    const connection = queued === undefined ? undefined : connections.get(queued.connection);
    if (queued === undefined || connection === undefined) continue;
    if (!handleDuplicate(agent, out, connection, queued.decree)) proposeRequest(agent, out, term, queued);
  }
  if (taken > 0) queue.splice(0, taken);
}

/* --- waiting for a leader, timeouts, end of a term ------------------------------------------------------ */

/** Handles the waiting messages of each connection, in order, once a leader is known. */
export function releaseWaiting(agent: ClientContext, out: Outbox): void {
  const { waiting_connections } = agent.clients;
  if (waiting_connections.size === 0 || lacksLeader(agent)) return;
  for (const connection of [...waiting_connections]) {
    for (let next = connection.waiting[0]; next !== undefined; next = connection.waiting[0]) {
      const { term } = agent.proposer;
      if (term !== undefined && hasExhaustedIds(term)) return; // the next term continues from here
      if (lacksNumbers(agent, next.message) || awaitsPrerequisite(agent, out, connection, next.message)) {
        break;
      }
      connection.waiting.shift();
      handle(agent, out, connection, next.message);
    }
    if (connection.waiting.length === 0) waiting_connections.delete(connection);
  }
}

/** The large-value transport is ready or was refused: resumes the requests that wait for it. */
export function onTransportStatus(agent: ClientContext, out: Outbox, refusal: string | undefined): void {
  const { transport } = agent.clients;
  transport.requested = false;
  transport.result = { refusal };
  releaseWaiting(agent, out);
  transport.result = undefined;
}

/** The log cannot get the format of keyed requests now: fails those that wait for it. */
export function onKeysRefused(agent: ClientContext, out: Outbox, reason: string): void {
  const { clients } = agent;
  clients.has_requested_keys = false;
  clients.keys_refusal = reason;
  releaseWaiting(agent, out);
  clients.keys_refusal = undefined;
}

/** Fails every message that waits for a leader, when none can be expected. */
export function refuseWaiting(agent: ClientContext, out: Outbox, text: string): void {
  const { waiting_connections } = agent.clients;
  for (const connection of [...waiting_connections]) {
    for (const { message } of connection.waiting.splice(0)) {
      refuse(agent, out, connection, message, 'no-leader', text);
    }
    waiting_connections.delete(connection);
  }
}

/**
 * Ages the requests that wait for a leader or in the queue, and fails those that timed out. They were never
 * proposed, so the failure is definite unless an earlier copy was. Returns whether any were waiting.
 */
export function expireUnproposed(agent: ClientContext, out: Outbox): boolean {
  const { waiting_connections, queue } = agent.clients;
  const any = queue.length > 0 || waiting_connections.size > 0;
  for (const connection of [...waiting_connections]) {
    while ((connection.waiting[0]?.ticks ?? 0) >= TICKS_PER_TIMEOUT) {
      const old = connection.waiting.shift();
      if (old === undefined) break;
      const [code, what] = whyUnproposed(agent, old.message);
      const text = `${what} within ${agent.config.request_timeout_ms} ms; try again`;
      refuse(agent, out, connection, old.message, code, text);
    }
    for (const waiting of connection.waiting) waiting.ticks++;
    if (connection.waiting.length === 0) waiting_connections.delete(connection);
  }
  const is_app_full = roomForWrites(agent.clients) === 0;
  // A snapshot is no overload, and must not cause a gap in a long pipeline. The node limits its duration.
  if (is_app_full && agent.clients.answers.busy) return any;
  const window = is_app_full ? agent.clients.answers.window?.writes : undefined;
  for (const old of expireQueue(agent.clients, queue, window)) {
    failQueued(agent, out, old, ...whyQueued(agent, is_app_full));
  }
  return any;
}

/** The error codes and text for a request that timed out in the queue. */
function whyQueued(agent: ClientContext, is_app_full: boolean): [[ErrorCode, ErrorCode], string] {
  const { active_version } = agent.learner;
  if (runsActiveVersion(agent) || active_version === undefined) {
    return [['overloaded', 'timeout'], `${whyDelayed(agent, is_app_full)}; try again later`];
  }
  const text = `version ${active_version.version} of the application is active, but the leader runs a different one; try again`;
  return [['no-leader', 'timeout'], text];
}

function whyDelayed(agent: ClientContext, is_app_full: boolean): string {
  if (isAppAbsent(agent)) return 'the application is not connected to the leader';
  if (isAppAhead(agent)) return "the state of the leader's application belongs to another log";
  if (agent.clients.answers.is_doubted === true) return "the state of the leader's application is in doubt";
  if (awaitsProcess(agent)) return "the leader's application has not started yet";
  if (is_app_full) return 'the application has not completed the earlier requests';
  return `the request could not be proposed within ${agent.config.request_timeout_ms} ms`;
}

/** The error code and text for a message that timed out while waiting on its connection. */
function whyUnproposed(
  agent: ClientContext,
  message: ClientConnectRequest | ClientRequest,
): [ErrorCode, string] {
  const { proposer, learner } = agent;
  const { term } = proposer;
  if (term === undefined) return ['no-leader', 'no leader was elected'];
  if (learner.committed < term.gap) return ['no-leader', 'the leader did not catch up with the log'];
  if (awaitsReadHandler(agent, message)) {
    return ['overloaded', 'the application did not become available for the read'];
  }
  if (lacksKeyTable(agent, message)) return ['overloaded', 'the leader could not enable idempotency keys'];
  return ['overloaded', 'no TCP transport for large values to a majority was established'];
}

/**
 * After a leadership transfer, keeps the requests that were not proposed until the new leader is known, and
 * then redirects them. The redirect is definite for each of them (spec.md, "Leadership transfer").
 */
export function keepUnproposed(agent: ClientContext, out: Outbox): void {
  const { queue, reads, system_entries } = agent.clients;
  system_entries.length = 0;
  const requested: Kept[] = queue.splice(0);
  // Prepend in reverse, so that they stay in order and ahead of the messages already waiting on the
  // connection.
  for (const { connection, decree, ticks } of requested.reverse()) {
    keep(agent, connection, requestOf(decree), ticks);
  }
  for (const { connection, request, ticks } of reads.waiting.splice(0).reverse()) {
    keep(agent, connection, request, ticks);
  }
  if (agent.clients.waiting_connections.size > 0) startTicking(agent, out);
}

type Kept = Pick<Queued, 'connection' | 'decree' | 'ticks'>;

/** Parks a request for a redirect, even on a connection without a session. Its value is no longer needed. */
function keep({ clients }: ClientContext, name: ConnectionId, request: Request, ticks: number): void {
  const connection = clients.connections.get(name);
  if (connection === undefined) return;
  const message = { type: MessageType.ClientRequest, request, entry: entryOf(0), value: '' };
  connection.waiting.unshift({ message, ticks });
  connection.redirected = true;
  clients.waiting_connections.add(connection);
}

/**
 * Clears the client state at the end of a term. Queued requests were never proposed; proposed ones may still
 * be chosen.
 */
export function dropRequests(agent: ClientContext, out: Outbox): void {
  const { clients, config, learner } = agent;
  const here = addressAt(learner.membership, config.self);
  const where = here === undefined ? 'this node' : formatAddress(here);
  for (const queued of clients.queue.splice(0)) {
    const text = `${where} stopped leading before it proposed this; connect again`;
    failQueued(agent, out, queued, ['no-leader', 'leadership-lost'], text);
  }
  clients.system_entries.length = 0;
  clients.transport.requested = false;
  clients.has_requested_keys &&= false;
  clients.proposed.clear();
  clients.bound.clear();
  for (const connection of clients.connections.values()) {
    connection.redirected ||= connection.session !== NO_CLIENT;
  }
}
