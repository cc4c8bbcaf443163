import { requestOf, sameDecree, sameRequest, type Decree, type Request } from '../types/decree.js';
import { entry as entryOf, type ConnectionId, type Entry } from '../types/ids.js';
import type { Event } from '../types/event.js';
import { describeInvalidResponse } from '../types/invalid-response.js';
import { assertInvariant } from '../state/invariants.js';
import {
  chosenDecree,
  isCommitted,
  isCompacted,
  isMarkedSkipped,
  mustBeLoaded,
  type AppliedEntry,
} from '../safety/learner.js';
import { MAX_REQUESTS_PER_CLIENT } from '../types/limits.js';
import { isKeyId, MessageType, type ClientRequest } from '../types/message.js';
import { fail, settle, startTicking, TICKS_PER_TIMEOUT } from './connections.js';
import { unusedNumber } from './numbers.js';
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { echoes, hasOpenChange } from '../state/versions.js';
import type { Connection } from '../state/clients-state.js';
import type { Waiter } from '../state/responses-state.js';
import { textOf, type Value } from '../types/value.js';
import { hasDigest } from '../types/value-digest.js';
import type { RequestLookup } from '../collections/sessions.js';
import type { Snapshot } from '../types/snapshot.js';

type ResponseContext = AgentState;

function respond(
  agent: ResponseContext,
  out: Outbox,
  name: ConnectionId,
  request: Request,
  entry: Entry,
  value: Value,
): void {
  if (!agent.clients.connections.has(name)) return;
  out.reply(name, { type: MessageType.ClientResponse, request, entry, value });
  settle(agent, out, name);
}

/** Registers a client to receive the response for `entry` once that entry is chosen, applied and executed. */
export function awaitEntry(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  requested: Decree,
  entry: Entry,
): void {
  const { waiters } = agent.clients.answers;
  const waiter = { connection, requested, ticks: 0 };
  const others = waiters.get(entry);
  if (others === undefined) waiters.set(entry, [waiter]);
  else others.push(waiter);
  startTicking(agent, out);
}

/**
 * Responds to a query with the value of one chosen entry. Any node can serve it. A value that is only
 * accepted is never returned.
 */
export function answerQuery(
  agent: ResponseContext,
  out: Outbox,
  connection: Connection,
  message: ClientRequest,
): void {
  const { request, entry } = message;
  if (isCompacted(agent, entry)) {
    const { first } = agent.learner;
    const text = `entry ${entry} has been compacted; the log of this node starts at entry ${first}`;
    return fail(agent, out, connection.name, request, 'compacted', text, first);
  }
  if (!isCommitted(agent, entry)) {
    const text = `entry ${entry} is not known to be chosen on this node, whose commit index is ${agent.learner.committed}`;
    return fail(agent, out, connection.name, request, 'not-known-chosen', text, entry);
  }
  if (mustBeLoaded(agent, entry) && connection.outstanding > MAX_REQUESTS_PER_CLIENT) {
    const text = `${MAX_REQUESTS_PER_CLIENT} requests are already pending on this connection; read their responses first`;
    return fail(agent, out, connection.name, request, 'too-many-requests', text, entry);
  }
  if (mustBeLoaded(agent, entry)) return load(out, entry, connection.name, message);
  const decree = chosenDecree(agent, entry);
  if (decree !== undefined) respond(agent, out, connection.name, request, entry, decree.value);
}

/** Loads an entry from the journal and then handles `message` again. */
function load(out: Outbox, entry: Entry, connection: ConnectionId, message: ClientRequest): void {
  out.push({ type: 'load', entry, retry: { type: 'client', connection, message } });
}

/**
 * Handles a request whose number was already executed at `entry`. The same value gets the original response.
 * A different value is rejected and never takes effect (spec.md, "Exactly-once execution").
 */
export function respondToDuplicate(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  requested: Decree,
  { entry, value_digest }: RequestLookup & { readonly kind: 'executed' },
): void {
  // A skipped entry had no effect, whichever value the request carries.
  if (isMarkedSkipped(agent.learner, entry)) {
    return failSkipped(agent, out, connection, requestOf(requested), entry);
  }
  if (isCompacted(agent, entry)) {
    // Only a keyed request has a digest.
    const is_reused = value_digest !== undefined && !hasDigest(requested.value, value_digest);
    if (is_reused) return refuseReused(agent, out, connection, requested, entry);
    return respondFromCache(agent, out, connection, requested, entry);
  }
  if (mustBeLoaded(agent, entry)) {
    const value = textOf(requested.value);
    return load(out, entry, connection, {
      type: MessageType.ClientRequest,
      request: requestOf(requested),
      entry,
      value,
    });
  }
  const executed = chosenDecree(agent, entry);
  assertInvariant(executed !== undefined, 'an executed entry is in memory, or was loaded', { entry });
  if (sameDecree(requested, executed)) respondFromEntry(agent, out, connection, executed, entry);
  else refuseReused(agent, out, connection, requested, entry);
}

function failSkipped(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  request: Request,
  entry: Entry,
): void {
  const subject = isKeyId(request.id) ? 'the request' : `request ${request.no}`;
  const text = `entry ${entry} was skipped because it crashed the application; ${subject} had no effect`;
  fail(agent, out, connection, request, 'skipped', text, entry);
}

/**
 * Handles a newly skipped entry: fails the clients that wait for it, and discards the cached responses from
 * that entry on.
 */
export function onSkipped(agent: ResponseContext, out: Outbox, entry: Entry): void {
  const { answers } = agent.clients;
  answers.cache.cut(entry);
  const waiters = answers.waiters.get(entry) ?? [];
  answers.waiters.delete(entry);
  for (const { connection, requested } of waiters) {
    failSkipped(agent, out, connection, requestOf(requested), entry);
  }
}

/** Whether the local application has executed `entry`, in this run or an earlier one. */
export function hasExecuted({ clients: { answers } }: Pick<AgentState, 'clients'>, entry: Entry): boolean {
  return answers.cache.has(entry) || (answers.app === 'attached' && answers.answered > entry);
}

/**
 * Responds to a duplicate of a compacted entry. The original value is gone, but its response may still be
 * cached, or be in the snapshot from which the application is about to start.
 */
function respondFromCache(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  requested: Decree,
  entry: Entry,
): void {
  const { cache, app } = agent.clients.answers;
  const request = requestOf(requested);
  if (cache.has(entry)) sendResponse(agent, out, connection, request, entry, cache.get(entry));
  else if (app === 'expected') awaitEntry(agent, out, connection, requested, entry);
  else failEvicted(agent, out, connection, request, entry);
}

/** Describes the invalid response that the application sent for `entry`, if it was the last such response. */
function invalidResponseTo(agent: ResponseContext, entry: Entry): string | undefined {
  const { invalid } = agent.clients.answers;
  return invalid?.entry === entry ? `the application ${describeInvalidResponse(invalid)}` : undefined;
}

/** Like `invalidResponseTo`, but includes an earlier entry after which no valid response has arrived. */
function invalidResponseDelaying(agent: ResponseContext, entry: Entry): string | undefined {
  const { invalid, answered } = agent.clients.answers;
  const from = invalid?.entry;
  const is_blocked = from !== undefined && from >= answered && isCommitted(agent, entry);
  return invalidResponseTo(agent, is_blocked ? from : entry);
}

function failEvicted(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  request: Request,
  entry: Entry,
): void {
  const cause = invalidResponseTo(agent, entry) ?? 'its response is no longer cached';
  const text = `request ${request.no} was executed at entry ${entry}; ${cause}`;
  fail(agent, out, connection, request, 'answer-forgotten', text, entry);
}

/**
 * Adds the responses of a snapshot to the cache, for clients that retry. They equal the responses produced
 * locally.
 */
export function restoreResponses(agent: ResponseContext, answers: Snapshot['answers']): void {
  const { cache } = agent.clients.answers;
  for (const [entry, answer, actions_digest] of answers) {
    if (!cache.has(entry)) cache.keep(entry, answer, actions_digest);
  }
}

function refuseReused(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  requested: Decree,
  entry: Entry,
): void {
  const { id, no } = requested;
  const [subject, remedy] = isKeyId(id)
    ? ['the idempotency key', 'use a new key for each request']
    : [`number ${no} of session ${id}`, `continue from number ${unusedNumber(agent, id)}`];
  const text = `${subject} was used for another value, at entry ${entry}, so this request had no effect; ${remedy}`;
  fail(agent, out, connection, requestOf(requested), 'number-reused', text, entry);
}

/** Sends the response for the request executed at `entry`, or waits for it. */
function respondFromEntry(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  executed: Decree,
  entry: Entry,
): void {
  const { answers } = agent.clients;
  const request = requestOf(executed);
  if (answers.cache.has(entry)) {
    return sendResponse(agent, out, connection, request, entry, answers.cache.get(entry));
  }
  // The repair of a state in doubt may produce the response again.
  const is_lost = entry < answers.answered && answers.is_doubted !== true;
  if (is_lost) return failEvicted(agent, out, connection, request, entry);
  if (echoes(agent)) respond(agent, out, connection, request, entry, executed.value);
  else awaitEntry(agent, out, connection, executed, entry);
}

function sendResponse(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  request: Request,
  entry: Entry,
  value: Value | undefined,
): void {
  if (value !== undefined) return respond(agent, out, connection, request, entry, value);
  const cause = invalidResponseTo(agent, entry) ?? "the application's response is too large to send";
  const text = `the request was executed at entry ${entry}; ${cause}`;
  fail(agent, out, connection, request, 'answer-too-large', text, entry);
}

/** Handles an applied entry. Its waiters get a response now, or keep waiting for the application. */
export function onApplied(agent: ResponseContext, out: Outbox, folded: AppliedEntry): void {
  const { entry, decree, verdict } = folded;
  const { answers } = agent.clients;
  const all = answers.waiters.get(entry);
  if (all === undefined) return;
  // Fast path: the waiters almost always hold the same decree object that was chosen.
  const waiters = all.every(({ requested }) => requested === decree)
    ? all
    : all.filter((waiter) => matchesWaiter(agent, out, folded, waiter));
  if (verdict.kind === 'new' && !echoes(agent) && entry >= answers.answered) {
    if (waiters.length === 0) answers.waiters.delete(entry);
    else if (waiters !== all) answers.waiters.set(entry, waiters);
    return;
  }
  answers.waiters.delete(entry);
  for (const { connection, requested } of waiters) {
    switch (verdict.kind) {
      case 'new':
        if (echoes(agent)) respond(agent, out, connection, requestOf(decree), entry, decree.value);
        else respondFromEntry(agent, out, connection, decree, entry);
        break;
      case 'executed':
        respondToDuplicate(agent, out, connection, requested, verdict);
        break;
      case 'forgotten':
      case 'no-op': {
        const text = `request ${requested.no} is too old for duplicate detection and was not executed this time`;
        fail(agent, out, connection, requestOf(requested), 'session-expired', text, entry);
      }
    }
  }
}

/**
 * Whether the entry contains the waiter's request. If not, fails the request with an error that tells the
 * client whether it may have been executed.
 */
function matchesWaiter(
  agent: ResponseContext,
  out: Outbox,
  folded: AppliedEntry,
  { connection, requested }: Waiter,
): boolean {
  const { entry, decree, verdict } = folded;
  if (!sameRequest(requested, decree)) {
    const text = `another leader chose a different value for entry ${entry}; retry with the same "id" and "no"`;
    fail(agent, out, connection, requestOf(requested), 'leadership-lost', text);
    return false;
  }
  if (verdict.kind !== 'new' || sameDecree(requested, decree)) return true;
  refuseReused(agent, out, connection, requested, entry);
  return false;
}

const OPEN_CHANGE_TEXT =
  'a pending version change or skip may change the response; retry with the same "id" and "no"';

/** Caches the application's response to an entry, for clients that retry, and sends it to the waiters. */
export function onAppResponse(
  agent: ResponseContext,
  out: Outbox,
  { entry, value, actions_digest }: Event & { readonly type: 'app-response' },
): void {
  const { answers } = agent.clients;
  if (answers.app !== 'attached') return;
  answers.answered = entryOf(Math.max(answers.answered, entry + 1));
  // The invalid message was stray output, and not this response.
  if (answers.invalid?.entry === entry && value !== undefined) answers.invalid = undefined;
  if (answers.cache.has(entry)) return; // the first response is final, and all waiters have it
  answers.cache.keep(entry, value, actions_digest);
  const waiters = answers.waiters.get(entry) ?? [];
  answers.waiters.delete(entry);
  const is_final = !hasOpenChange(agent);
  for (const { connection, requested } of waiters) {
    if (is_final) sendResponse(agent, out, connection, requestOf(requested), entry, value);
    else fail(agent, out, connection, requestOf(requested), 'timeout', OPEN_CHANGE_TEXT);
  }
}

/**
 * An application attached and responds from `first` on. Waiters for earlier committed entries get a cached
 * response or an error.
 */
export function onAppAttached(agent: ResponseContext, out: Outbox, first: Entry): void {
  const { answers } = agent.clients;
  answers.app = 'attached';
  if (!agent.config.has_app) answers.is_required = true;
  answers.answered = first;
  for (const [entry, waiters] of [...answers.waiters]) {
    if (entry >= first || !isCommitted(agent, entry)) continue;
    answers.waiters.delete(entry);
    for (const { connection, requested } of waiters) {
      respondFromEntry(agent, out, connection, requested, entry);
    }
  }
}

/**
 * The application detached. Unless it is `expected` back, the waiters for committed entries fail because
 * their responses are unknown. Cached responses stay valid: echoing the request's value instead would give
 * one request two different responses.
 */
export function onAppDetached(agent: ResponseContext, out: Outbox, expected: boolean): void {
  const { answers } = agent.clients;
  answers.app = expected ? 'expected' : 'none';
  answers.busy = false;
  if (answers.invalid !== undefined) answers.invalid = undefined;
  if (expected) {
    // The next run executes the log again. The cached responses follow from the log and stay valid.
    answers.answered = entryOf(0);
    return;
  }
  for (const [entry, waiters] of [...answers.waiters]) {
    if (!isCommitted(agent, entry)) continue;
    answers.waiters.delete(entry);
    const text = 'the application disconnected before it responded';
    for (const { connection, requested } of waiters) {
      fail(agent, out, connection, requestOf(requested), 'app-left', text, entry);
    }
  }
}

/**
 * Fails all waiters at the end of a term. Their proposals may still be chosen, under this leader or another.
 */
export function dropWaiters(agent: ResponseContext, out: Outbox): void {
  const { answers } = agent.clients;
  const all = [...answers.waiters.values()].flat();
  answers.waiters.clear();
  const text = 'this node lost its leadership; retry on the new leader with the same "id" and "no"';
  for (const { connection, requested } of all) {
    fail(agent, out, connection, requestOf(requested), 'leadership-lost', text);
  }
}

/**
 * Ages the waiters and fails those that timed out. The outcome is unknown, because their proposals may still
 * be chosen. Returns whether there were any waiters.
 */
export function expireWaiters(agent: ResponseContext, out: Outbox): boolean {
  const { waiters } = agent.clients.answers;
  const any = waiters.size > 0;
  for (const [entry, list] of [...waiters]) {
    const old = list.filter((waiter) => waiter.ticks >= TICKS_PER_TIMEOUT);
    for (const waiter of list) waiter.ticks++;
    if (old.length === 0) continue;
    const unexpired = list.filter((waiter) => !old.includes(waiter));
    if (unexpired.length > 0) waiters.set(entry, unexpired);
    else waiters.delete(entry);
    for (const { connection, requested } of old) {
      const cause = invalidResponseDelaying(agent, entry);
      const advice =
        cause === undefined ? 'retry with the same "id" and "no"' : `${cause}. Fix the application`;
      const text = `no response within ${agent.config.request_timeout_ms} ms; ${advice}`;
      fail(agent, out, connection, requestOf(requested), 'timeout', text);
    }
  }
  return any;
}
