/**
 * The acceptor: the part of an agent that votes (spec.md, "Acceptors"; introduced in docs/design/paxos.md). It has
 * two rules:
 *
 * 1. `onPrepare`: promise a round unless a higher one is promised, and report the accepted values. The
 *    report is final for lower rounds, because this acceptor no longer votes in them.
 * 2. `onAcceptRequest`: accept a proposal unless a higher round is promised.
 *
 * One promise covers the whole log, and a round is promised to only one proposer, its owner. A promise or
 * vote is journaled, and its message is sent only once the record is durable, so that a restart cannot
 * retract it.
 *
 * Paxos tolerates lost messages, so ignoring one is always safe. The limits on memory rely on that.
 */
import { isFull, keep, type Acceptance } from '../collections/acceptances.js';
import { decreeOf, sameDecree, type Decree } from '../types/decree.js';
import { entry as entryOf, NO_ROUND, type AgentIndex, type Entry, type Round } from '../types/ids.js';
import { assertInvariant } from '../state/invariants.js';
import { chosenDecree, isCompacted, isKnownChosen, markIfNotified } from './learner.js';
import { ACCEPT_WINDOW_ENTRIES, isLeadershipCheck, MAX_PROMISE_BYTES, promiseCost } from '../types/limits.js';
import { MessageType, type AcceptRequest, type Prepare, type RoundValue } from '../types/message.js';
import type { Outbox } from '../state/outbox.js';
import { confirmationOf, NOTHING } from '../types/leadership-check.js';
import { fitsDatagram, fitsLog, textOf } from '../types/value.js';
import { justBelow, compareToPromise } from '../types/round.js';
import type { AcceptorState } from '../state/acceptor-state.js';
import type { AgentState } from '../state/state.js';

type AcceptorContext = Pick<AgentState, 'acceptor' | 'learner' | 'loaded' | 'journal'>;

/** The reason for a Nack. Handlers return undefined if they complied or ignored the message. */
export type Refusal = 'promised-away' | 'older-generation' | 'can-not-report' | 'other-value';

// The two rules.

/**
 * Handles Prepare: promises, then reports its acceptances (spec.md, "Acceptors"). The entry must be in memory
 * or loaded.
 */
export function onPrepare(
  agent: AcceptorContext,
  out: Outbox,
  from: AgentIndex,
  m: Prepare,
): Refusal | undefined {
  const { acceptor, learner } = agent;
  const comparison = compareToPromise(acceptor.promised, m.round, from);
  if (comparison === 'below' || comparison === 'taken') return 'promised-away';
  if (comparison === 'above' && isFenced(acceptor, m)) return 'older-generation';
  if (isLeadershipCheck(m.entry)) {
    if (comparison === 'above') recordPromise(agent, out, m, from);
    out.send(from, confirmationOf(m));
    return undefined;
  }
  // All that is known of a compacted entry is that it was chosen, which `committed` conveys.
  const entry = isCompacted(agent, m.entry) ? learner.committed : m.entry;
  const first = report(agent, entry, m.round);
  if (first === undefined) return 'can-not-report';

  if (comparison === 'above') recordPromise(agent, out, m, from);
  out.persistCommitted();
  sendPromises(agent, out, from, { ...m, entry }, first);
  return undefined;
}

/**
 * Handles AcceptRequest: journals the acceptance and the implied promise as one record, then votes (spec.md,
 * "Acceptors").
 */
export function onAcceptRequest(
  agent: AcceptorContext,
  out: Outbox,
  from: AgentIndex,
  m: AcceptRequest,
): Refusal | undefined {
  const { acceptor, learner } = agent;
  const comparison = compareToPromise(acceptor.promised, m.round, from);
  if (comparison === 'below' || comparison === 'taken') return 'promised-away';
  if (isCompacted(agent, m.entry)) {
    answerCompacted(agent, out, from, m);
    return undefined;
  }
  if (m.entry >= Math.max(learner.committed, m.committed) + ACCEPT_WINDOW_ENTRIES) {
    out.ignore('beyond-window', 'ignoring an AcceptRequest too far beyond the commit index', {
      entry: m.entry,
    });
    return undefined;
  }
  const decree = decreeOf(m.request, m.value);
  if (!fitsLog(decree.value)) {
    out.ignore('value-too-large', 'ignoring an AcceptRequest whose value exceeds the size limit', {
      entry: m.entry,
    });
    return undefined;
  }
  const before = acceptanceAt(agent, m.entry);
  if (before?.round === m.round) {
    if (!sameDecree(before.decree, decree)) return 'other-value';
    // The first vote may have been lost.
    out.voteAgain(from, m);
    return undefined;
  }
  if (before === undefined && isFull(acceptor) && isDeferrable(agent, m.entry, decree)) {
    // Catch-up fetches the entry later (spec.md, "Limits").
    out.ignore(
      'too-far-behind',
      'ignoring an AcceptRequest during catch-up: too many accepted entries in memory',
      {
        entry: m.entry,
      },
    );
    return undefined;
  }
  if (isKnownChosen(agent, m.entry) && !isChosen(agent, m.entry, decree)) {
    out.note('warn', 'chosen-otherwise', 'a deposed leader proposed a different value for a chosen entry', {
      entry: m.entry,
      round: m.round,
      from,
    });
    return undefined;
  }
  recordAcceptance(agent, out, m.entry, { round: m.round, owner: from, decree });
  out.vote(from, m);
  return undefined;
}

// Recording promises and acceptances.

/** Raises the promise and journals it. Returns the position of the record. */
export function recordPromise(
  agent: AcceptorContext,
  out: Outbox,
  { entry, round, generation = 0 }: Pick<Prepare, 'entry' | 'round' | 'generation'>,
  owner: AgentIndex,
): number {
  const { acceptor } = agent;
  assertInvariant(compareToPromise(acceptor.promised, round, owner) === 'above', 'a promise only rises', {
    round,
  });
  acceptor.promised = { round, owner };
  acceptor.fence = Math.max(acceptor.fence, generation);
  const record = { verdict: 'promised', round, owner, entry } as const;
  const at = out.persist(generation === 0 ? record : { ...record, generation });
  agent.journal.promised = at;
  return at;
}

/**
 * Journals an acceptance and stores it. If the current commit notification covers it, it is chosen
 * immediately.
 */
export function recordAcceptance(
  agent: AcceptorContext,
  out: Outbox,
  entry: Entry,
  acceptance: Acceptance,
): number {
  const { round, owner, decree } = acceptance;
  const record = { verdict: 'accepted', entry, round, owner, decree } as const;
  const at = out.persist(record);
  const { promised } = agent.acceptor;
  keepAcceptance(agent, entry, record);
  if (agent.acceptor.promised !== promised) agent.journal.promised = at;
  markIfNotified(agent, entry);
  return at;
}

/** Stores an acceptance and raises the promise to its round. Recovery also uses this to replay the record. */
export function keepAcceptance(agent: AcceptorContext, entry: Entry, acceptance: Acceptance): void {
  const { acceptor, learner } = agent;
  const comparison = compareToPromise(acceptor.promised, acceptance.round, acceptance.owner);
  assertInvariant(comparison === 'above' || comparison === 'held', 'nothing is accepted below a promise', {
    entry,
  });
  if (comparison === 'above') acceptor.promised = { round: acceptance.round, owner: acceptance.owner };
  acceptor.length = Math.max(acceptor.length, entry + 1);
  if (entry >= learner.retained) keep(acceptor, entry, acceptance);
}

// Reporting acceptances to a proposer.

/**
 * The value reported for an entry to a proposer in round `r`. Normally this is the acceptance. If the
 * acceptor knows a chosen decree that differs from its acceptance, or has no acceptance, it reports the
 * chosen decree at round `r` − 1. Returns undefined if that round does not exist.
 */
export function report(agent: AcceptorContext, entry: Entry, r: Round): RoundValue | undefined {
  const acceptance = acceptanceAt(agent, entry);
  const chosen = chosenDecree(agent, entry);
  if (chosen !== undefined && (acceptance === undefined || !sameDecree(acceptance.decree, chosen))) {
    return r > 0 ? roundValue(justBelow(r), chosen) : undefined;
  }
  return acceptance === undefined ? NOTHING : roundValue(acceptance.round, acceptance.decree);
}

/**
 * Sends the Promise for the requested entry first, in its own datagram, then one for each uncommitted entry
 * up to `length`, including holes.
 */
function sendPromises(
  agent: AcceptorContext,
  out: Outbox,
  to: AgentIndex,
  m: Prepare,
  first: RoundValue,
): void {
  const { acceptor, learner } = agent;
  const { length } = acceptor;
  const send = (entry: Entry, roundvalue: RoundValue, alone: boolean): void => {
    const { committed } = learner;
    const { request, round } = m;
    out.send(to, { type: MessageType.Promise, request, entry, round, roundvalue, length, committed }, alone);
  };
  send(m.entry, first, true);
  let bytes = 0;
  for (let e = Math.max(m.entry, learner.committed); e < length && bytes < MAX_PROMISE_BYTES; e++) {
    if (e === m.entry) continue;
    const reported = report(agent, entryOf(e), m.round);
    if (reported === undefined) return;
    send(entryOf(e), reported, false);
    bytes += promiseCost(reported.value);
  }
}

/**
 * The acceptance that a Nack reports, for diagnostics only. NOTHING if there is none or its value is large.
 */
export function acceptedRoundValue(agent: AcceptorContext, entry: Entry): RoundValue {
  const acceptance = acceptanceAt(agent, entry);
  if (acceptance === undefined || !fitsDatagram(acceptance.decree.value)) return NOTHING;
  return roundValue(acceptance.round, acceptance.decree);
}

function acceptanceAt(agent: AcceptorContext, entry: Entry): { round: Round; decree: Decree } | undefined {
  const { loaded } = agent;
  if (loaded?.entry === entry) return loaded.round === NO_ROUND ? undefined : loaded;
  return agent.acceptor.accepted.get(entry);
}

function roundValue(r: Round, decree: Decree): RoundValue {
  const { id, no, noset } = decree;
  return { round: r, value: textOf(decree.value), request: { id, no, noset } };
}

// Proposers that have missed a chosen value, a membership change or a compaction.

function isChosen(agent: AcceptorContext, entry: Entry, decree: Decree): boolean {
  const chosen = chosenDecree(agent, entry);
  return chosen !== undefined && sameDecree(chosen, decree);
}

/**
 * An acceptor that has promised in one generation of voters never promises in an earlier one. Only this fence
 * separates the new voters from the old ones, because rounds may have risen in both (spec.md, "Membership
 * changes").
 */
export function isFenced({ fence }: AcceptorState, { generation = 0 }: Pick<Prepare, 'generation'>): boolean {
  return generation < fence;
}

/**
 * Handles an AcceptRequest for a compacted entry, from a leader that lags. The acceptor cannot verify that
 * the proposal is the chosen decree, so it does not vote. It sends a Promise, which shows the leader how far
 * behind it is.
 */
function answerCompacted(agent: AcceptorContext, out: Outbox, from: AgentIndex, m: AcceptRequest): void {
  const { acceptor, learner } = agent;
  const { request, round } = m;
  if (compareToPromise(acceptor.promised, round, from) === 'above') recordPromise(agent, out, m, from);
  out.persistCommitted();
  const { length } = acceptor;
  const { committed } = learner;
  const roundvalue = report(agent, committed, round) ?? NOTHING;
  out.send(
    from,
    { type: MessageType.Promise, request, entry: committed, round, roundvalue, length, committed },
    true,
  );
}

// Flow control.

/**
 * Whether this acceptor's vote cannot be needed yet. Votes within the window may be needed, but a window of
 * large values would not fit in memory, so those are accepted one at a time, at the commit index.
 */
function isDeferrable({ learner }: AcceptorContext, entry: Entry, decree: Decree): boolean {
  const is_far = entry >= learner.committed + ACCEPT_WINDOW_ENTRIES;
  return is_far || (entry > learner.committed && !fitsDatagram(decree.value));
}
