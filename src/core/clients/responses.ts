import { requestOf, sameDecree, sameRequest, type Decree, type Request } from '../types/decree.js';
import { entry as entryOf, type ConnectionId, type Entry } from '../types/ids.js';
import type { Event } from '../types/event.js';
import { assertInvariant } from '../state/invariants.js';
import {
  chosenDecree,
  isCommitted,
  isCompacted,
  isPassedOver,
  mustBeLoaded,
  type Folded,
} from '../safety/learner.js';
import { MAX_REQUESTS_PER_CLIENT } from '../types/limits.js';
import { MessageType, type ClientRequest } from '../types/message.js';
import { fail, settle, startTicking, TICKS_PER_TIMEOUT } from './connections.js';
import { mutants } from '../types/mutants.js';
import { unusedNumber } from './numbers.js';
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import type { Connection } from '../state/clients-state.js';
import type { Waiter } from '../state/responses-state.js';
import { textOf, type Value } from '../types/value.js';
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

/** Waits for an entry to be chosen, folded and answered. */
export function awaitEntry(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  asked: Decree,
  entry: Entry,
): void {
  const { waiters } = agent.clients.answers;
  const waiter = { connection, asked, ticks: 0 };
  const others = waiters.get(entry);
  if (others === undefined) waiters.set(entry, [waiter]);
  else others.push(waiter);
  startTicking(agent, out);
}

/** A query: one chosen entry's value, from the log, by any node, leader or not. Nothing accepted-only is ever told. */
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
  const accepted = agent.acceptor.accepted.get(entry);
  if (mutants.query_from_accepted && accepted !== undefined) {
    return respond(agent, out, connection.name, request, entry, accepted.decree.value);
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

/** Reads an entry back from the journal; the message that needs it is handled again then. */
function load(out: Outbox, entry: Entry, connection: ConnectionId, message: ClientRequest): void {
  out.push({ type: 'load', entry, retry: { type: 'client', connection, message } });
}

/**
 * A request whose number was executed at `entry`. A client that asks for the same as then gets the first answer;
 * anything else has had no effect, and never will (spec.md, "Exactly-once execution").
 */
export function respondToDuplicate(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  asked: Decree,
  entry: Entry,
): void {
  // Whatever was asked, nothing came of it.
  if (isPassedOver(agent.learner, entry)) return failSkipped(agent, out, connection, requestOf(asked), entry);
  if (isCompacted(agent, entry)) return respondFromCache(agent, out, connection, requestOf(asked), entry);
  if (mustBeLoaded(agent, entry)) {
    const value = textOf(asked.value);
    return load(out, entry, connection, {
      type: MessageType.ClientRequest,
      request: requestOf(asked),
      entry,
      value,
    });
  }
  const executed = chosenDecree(agent, entry);
  assertInvariant(executed !== undefined, 'an executed entry is in memory, or was loaded', { entry });
  if (isSame(asked, executed)) respondFromEntry(agent, out, connection, executed, entry);
  else refuseReused(agent, out, connection, asked, entry);
}

function failSkipped(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  request: Request,
  entry: Entry,
): void {
  const text = `entry ${entry} was skipped because it crashed the application; request ${request.no} had no effect`;
  fail(agent, out, connection, request, 'skipped', text, entry);
}

/** The log says that an entry is passed over: whoever waits for its answer gets none, and no answer holds that rests on it. */
export function onSkipped(agent: ResponseContext, out: Outbox, entry: Entry): void {
  const { answers } = agent.clients;
  answers.given.cut(entry);
  const waiters = answers.waiters.get(entry) ?? [];
  answers.waiters.delete(entry);
  for (const { connection, asked } of waiters) failSkipped(agent, out, connection, requestOf(asked), entry);
}

/** Whether the application here has got past an entry, or did so before. */
export function hasExecuted({ clients: { answers } }: Pick<AgentState, 'clients'>, entry: Entry): boolean {
  return answers.given.has(entry) || (answers.app === 'attached' && answers.answered > entry);
}

/** The value that was asked for then isn't known any more; its answer may be. */
function respondFromCache(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  request: Request,
  entry: Entry,
): void {
  const { given } = agent.clients.answers;
  if (given.has(entry)) return sendResponse(agent, out, connection, request, entry, given.get(entry));
  failEvicted(agent, out, connection, request, entry);
}

function failEvicted(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  request: Request,
  entry: Entry,
): void {
  const text = `request ${request.no} was executed at entry ${entry}; its response is no longer cached`;
  fail(agent, out, connection, request, 'answer-forgotten', text, entry);
}

/**
 * The answers that a snapshot has to requests below it, for clients that ask again. They are the same as those given
 * here.
 */
export function restoreResponses(agent: ResponseContext, answers: Snapshot['answers']): void {
  const { given } = agent.clients.answers;
  for (const [entry, answer, wishes] of answers) if (!given.has(entry)) given.keep(entry, answer, wishes);
}

function isSame(asked: Decree, executed: Decree): boolean {
  return mutants.other_value_answered || sameDecree(asked, executed);
}

function refuseReused(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  asked: Decree,
  entry: Entry,
): void {
  const { id, no } = asked;
  const text =
    `number ${no} of session ${id} was used for another value, at entry ${entry}, so this request had no effect; ` +
    `continue from number ${unusedNumber(agent, id)}`;
  fail(agent, out, connection, requestOf(asked), 'number-reused', text, entry);
}

/** The answer to the request that was executed at `entry`, for the client that asked for it. */
function respondFromEntry(
  agent: ResponseContext,
  out: Outbox,
  connection: ConnectionId,
  executed: Decree,
  entry: Entry,
): void {
  const { answers } = agent.clients;
  const request = requestOf(executed);
  if (answers.given.has(entry)) {
    return sendResponse(agent, out, connection, request, entry, answers.given.get(entry));
  }
  if (entry < answers.answered) return failEvicted(agent, out, connection, request, entry);
  if (answers.app === 'none') respond(agent, out, connection, request, entry, executed.value);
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
  const text = `the request was executed at entry ${entry}; the application's response is too large to send`;
  fail(agent, out, connection, request, 'answer-too-large', text, entry);
}

/** A deliberate mistake: a client that waits for a chosen entry is answered though an earlier one is missing. */
export function respondTooEarly(agent: ResponseContext, out: Outbox): void {
  for (const [entry, waiters] of [...agent.clients.answers.waiters]) {
    const decree = chosenDecree(agent, entry);
    if (decree === undefined) continue;
    agent.clients.answers.waiters.delete(entry);
    for (const { connection, asked } of waiters)
      respond(agent, out, connection, requestOf(asked), entry, decree.value);
  }
}

/** An entry is folded: clients that wait for it get the value, or go on waiting for the application. */
export function onApplied(agent: ResponseContext, out: Outbox, folded: Folded): void {
  const { entry, decree, verdict } = folded;
  const { answers } = agent.clients;
  const all = answers.waiters.get(entry);
  if (all === undefined) return;
  // The client whose request was proposed there nearly always waits for the very decree that is chosen.
  const waiters = all.every(({ asked }) => asked === decree)
    ? all
    : all.filter((waiter) => matchesWaiter(agent, out, folded, waiter));
  if (verdict.kind === 'new' && answers.app !== 'none' && entry >= answers.answered) {
    if (waiters.length === 0) answers.waiters.delete(entry);
    else if (waiters !== all) answers.waiters.set(entry, waiters);
    return;
  }
  answers.waiters.delete(entry);
  for (const { connection, asked } of waiters) {
    switch (verdict.kind) {
      case 'new':
        if (answers.app === 'none') respond(agent, out, connection, requestOf(decree), entry, decree.value);
        else respondFromEntry(agent, out, connection, decree, entry);
        break;
      case 'executed':
        respondToDuplicate(agent, out, connection, asked, verdict.entry);
        break;
      case 'forgotten':
      case 'no-op': {
        const text = `request ${asked.no} is too old for duplicate detection and was not executed this time`;
        fail(agent, out, connection, requestOf(asked), 'session-expired', text, entry);
      }
    }
  }
}

/**
 * Whether an entry holds what a client waits for. If it doesn't, the client is told so, and what may have become of its
 * request.
 */
function matchesWaiter(
  agent: ResponseContext,
  out: Outbox,
  folded: Folded,
  { connection, asked }: Waiter,
): boolean {
  const { entry, decree, verdict } = folded;
  if (!sameRequest(asked, decree)) {
    const text = `another leader chose a different value for entry ${entry}; retry with the same "id" and "no"`;
    fail(agent, out, connection, requestOf(asked), 'leadership-lost', text);
    return false;
  }
  if (verdict.kind !== 'new' || isSame(asked, decree)) return true;
  refuseReused(agent, out, connection, asked, entry);
  return false;
}

/** The application answered an entry. Answers are kept for clients that ask again, up to a bound. */
export function onAppResponse(
  agent: ResponseContext,
  out: Outbox,
  { entry, value, wishes }: Event & { readonly type: 'app-response' },
): void {
  const { answers } = agent.clients;
  if (answers.app !== 'attached') return;
  answers.answered = entryOf(Math.max(answers.answered, entry + 1));
  if (answers.given.has(entry)) return; // the first one stands, and everybody who waited has it
  answers.given.keep(entry, value, wishes);
  const waiters = answers.waiters.get(entry) ?? [];
  answers.waiters.delete(entry);
  for (const { connection, asked } of waiters)
    sendResponse(agent, out, connection, requestOf(asked), entry, value);
}

/** An application will answer from `first` on. Clients that wait for an entry before that are told that nobody answers it. */
export function onAppAttached(agent: ResponseContext, out: Outbox, first: Entry): void {
  const { answers } = agent.clients;
  answers.app = 'attached';
  answers.answered = first;
  for (const [entry, waiters] of [...answers.waiters]) {
    if (entry >= first || !isCommitted(agent, entry)) continue;
    answers.waiters.delete(entry);
    for (const { connection, asked } of waiters) respondFromEntry(agent, out, connection, asked, entry);
  }
}

/**
 * The application left. If none is coming back, nobody can say what the waiting clients would have been answered; but
 * what it has answered stays the answer, since a request's value would be a second one.
 */
export function onAppDetached(agent: ResponseContext, out: Outbox, expected: boolean): void {
  const { answers } = agent.clients;
  answers.app = expected ? 'expected' : 'none';
  answers.busy = false;
  if (expected) {
    // The next life answers anew; what was answered follows from the log, and stays.
    answers.answered = entryOf(0);
    return;
  }
  for (const [entry, waiters] of [...answers.waiters]) {
    if (!isCommitted(agent, entry)) continue;
    answers.waiters.delete(entry);
    const text = 'the application disconnected before it responded';
    for (const { connection, asked } of waiters)
      fail(agent, out, connection, requestOf(asked), 'app-left', text, entry);
  }
}

/** The reign is over: what was proposed may still be chosen, here or by another leader. */
export function dropWaiters(agent: ResponseContext, out: Outbox): void {
  const { answers } = agent.clients;
  const all = [...answers.waiters.values()].flat();
  answers.waiters.clear();
  const text = 'this node lost its leadership; retry on the new leader with the same "id" and "no"';
  for (const { connection, asked } of all)
    fail(agent, out, connection, requestOf(asked), 'leadership-lost', text);
}

/** Grows waiting requests old. What was proposed may still happen, so their end is unknown. */
export function expireWaiters(agent: ResponseContext, out: Outbox): boolean {
  const { waiters } = agent.clients.answers;
  const any = waiters.size > 0;
  for (const [entry, list] of [...waiters]) {
    const old = list.filter((waiter) => waiter.ticks++ >= TICKS_PER_TIMEOUT);
    if (old.length === 0) continue;
    const young = list.filter((waiter) => !old.includes(waiter));
    if (young.length > 0) waiters.set(entry, young);
    else waiters.delete(entry);
    for (const { connection, asked } of old) {
      const text = `no response within ${agent.config.request_timeout_ms} ms; retry with the same "id" and "no"`;
      fail(agent, out, connection, requestOf(asked), 'timeout', text);
    }
  }
  return any;
}
