/**
 * The learner: the part of an agent that tracks the chosen values and applies them (spec.md, "Learning and
 * catch-up"; introduced in docs/design/paxos.md). Its rules are:
 *
 * 1. `learnChosen`: an entry has one chosen value, which never changes.
 * 2. `markIfNotified`: only the leader counts votes, and it sends its commit index without the values. A
 *    follower may therefore take its accepted value as chosen only if it accepted it in that leader's round.
 *    A value from an earlier round may have been replaced, so catch-up fetches that entry.
 * 3. `advance`: entries can be chosen in any order, but are applied in log order. Every agent thus derives
 *    the same sessions, membership and time.
 */
import { forget } from '../collections/acceptances.js';
import { configurationOf, DIRECTORY_FORMAT } from '../types/configuration.js';
import { applyToHashes } from '../types/log-hashes.js';
import { changeMembers } from '../types/membership.js';
import { isNoOp, sameDecree, type Decree } from '../types/decree.js';
import { entry as entryOf, type Entry } from '../types/ids.js';
import { assertInvariant } from '../state/invariants.js';
import { RETAINED_ENTRIES, RETAINED_VALUE_LENGTH, WITNESS_RETAINED_VALUE_LENGTH } from '../types/limits.js';
import { systemEntryOf } from '../types/system-entry.js';
import type { Outbox } from '../state/outbox.js';
import { outranks } from '../types/round.js';
import { applyDecree, applyFormat, type RequestLookup } from '../collections/sessions.js';
import type { AgentState } from '../state/state.js';
import type { LearnerState, CommitNotification } from '../state/learner-state.js';
import { arm } from '../types/tiebreaker.js';

/** The result of applying an entry. */
export interface AppliedEntry {
  readonly entry: Entry;
  readonly decree: Decree;
  /**
   * `new`: executed at this entry. `executed`: a duplicate of an earlier entry. `forgotten`: skipped.
   * `no-op`: not a request.
   */
  readonly verdict: RequestLookup | { readonly kind: 'no-op' };
}

type Learning = Pick<AgentState, 'learner' | 'acceptor' | 'loaded'>;

// Learning chosen values.

/**
 * Records a chosen decree. A second, different decree for the same entry is a safety violation and stops the
 * agent.
 */
export function learnChosen(learner: LearnerState, entry: Entry, decree: Decree): void {
  if (entry < learner.retained) return;
  const known = learner.chosen.get(entry);
  assertInvariant(known === undefined || sameDecree(known, decree), 'one decree is chosen per entry', {
    entry,
  });
  if (known === undefined) learner.chosen.set(entry, decree);
}

/**
 * Handles a commit notification. It is valid only from the owner of its round, and not below the promised
 * round. Entries below its index that were accepted in exactly that round are chosen (spec.md, "Learning and
 * catch-up").
 */
export function onCommitNotification(agent: Learning, out: Outbox, notification: CommitNotification): void {
  const { promised } = agent.acceptor;
  if (outranks(promised.round, notification.round)) return;
  if (promised.round === notification.round && promised.owner !== notification.from) {
    out.ignore('foreign-notice', 'a notice came from an agent that does not own its round', {
      from: notification.from,
    });
    return;
  }
  const { learner } = agent;
  const before = learner.commit_notification;
  if (before !== undefined && outranks(before.round, notification.round)) return;
  const is_same_leader = before?.round === notification.round && before.from === notification.from;
  if (is_same_leader && notification.committed <= before.committed) return;
  learner.commit_notification = notification;
  markAccepted(agent, is_same_leader ? before.committed : learner.committed);
}

/**
 * Marks an accepted entry as chosen if the commit notification covers it and has the same round and owner.
 */
export function markIfNotified(agent: Learning, entry: Entry): void {
  const { learner, acceptor } = agent;
  const { commit_notification: notification } = learner;
  if (notification === undefined || entry >= notification.committed || entry < learner.retained) return;
  const acceptance = acceptor.accepted.get(entry);
  if (acceptance === undefined) return;
  const is_covered = acceptance.round === notification.round && acceptance.owner === notification.from;
  if (!is_covered) return;
  learnChosen(learner, entry, acceptance.decree);
}

/** Applies the commit notification to the accepted entries from `first` up to its index. */
function markAccepted(agent: Learning, first: Entry): void {
  const { learner, acceptor } = agent;
  if (learner.commit_notification === undefined) return;
  const start = Math.max(first, learner.committed);
  const end = Math.min(learner.commit_notification.committed, acceptor.length);
  if (end - start > acceptor.accepted.size) {
    for (const entry of acceptor.accepted.keys()) {
      if (entry >= start && entry < end) markIfNotified(agent, entry);
    }
  } else {
    for (let entry = start; entry < end; entry++) markIfNotified(agent, entryOf(entry));
  }
}

// Applying entries in log order.

/** Advances the commit index over consecutive chosen entries, and applies each. */
export function advance(learner: LearnerState): AppliedEntry[] {
  const applied: AppliedEntry[] = [];
  for (;;) {
    const entry = learner.committed;
    const decree = learner.chosen.get(entry);
    if (decree === undefined) return applied;
    applied.push({ entry, decree, verdict: applyEntry(learner, entry, decree) });
    learner.committed = entryOf(entry + 1);
    learner.retained_length += decree.value.length;
  }
}

function applyEntry(learner: LearnerState, entry: Entry, decree: Decree): AppliedEntry['verdict'] {
  const verdict = isNoOp(decree)
    ? ({ kind: 'no-op' } as const)
    : applyDecree(learner.sessions, decree, entry);
  if (verdict.kind !== 'new') {
    learner.skipped.add(entry);
    applyConfiguration(learner, entry, decree);
    applyTime(learner, decree);
  }
  applyToHashes(learner.log_hashes, entry, decree);
  return verdict;
}

/** The cluster time is monotonic, even if a later entry has an earlier time. */
function applyTime(learner: LearnerState, decree: Decree): void {
  const own = systemEntryOf(decree);
  if (own === undefined) return;
  const { time_ms, calls_from } = own;
  const started_time = {
    began_ms: time_ms,
    now_ms: time_ms,
    ...(calls_from !== undefined && { calls_from }),
  };
  const time = learner.time ?? started_time;
  learner.time = { ...time, now_ms: Math.max(time.now_ms, time_ms) };
}

/** Applies a configuration entry. Of several entries with the same number, only the first takes effect. */
function applyConfiguration(learner: LearnerState, entry: Entry, decree: Decree): void {
  const configuration = configurationOf(decree);
  const { membership } = learner;
  if (configuration === undefined) return;
  const { no, list, app, skip, tiebreaker, cluster, format } = configuration;
  if (isNext(learner, no)) {
    // An added member starts with a later membership, but still needs the other fields of earlier entries.
    if (no > membership.no) {
      const changed = list === undefined ? { ...membership, no } : changeMembers(membership, list);
      if (changed === undefined) return;
      const arms = tiebreaker !== undefined && list === undefined;
      learner.membership = arms ? { ...changed, tiebreaker: arm(tiebreaker, changed.voters) } : changed;
    }
    learner.configured = no;
    if (no >= membership.no) learner.is_membership_ahead = false;
    if (app !== undefined) learner.active_version = { ...app, at: entry };
    if (skip !== undefined) markSkipped(learner, skip, entry);
  }
  if (no > learner.membership.no) return;
  learner.configuration ??= { cluster, format };
  // Earlier releases retain the format of the first entry, so only formats that they cannot read replace it.
  if (format >= DIRECTORY_FORMAT && format > learner.configuration.format) {
    learner.configuration = { ...learner.configuration, format };
  }
  applyFormat(learner.sessions, format);
}

/**
 * Whether a configuration entry takes effect (spec.md, "Membership changes"). A leader proposes number n only
 * when its membership has number n - 1, so the numbers in a log are consecutive, except that each rebuild
 * assigns a number without an entry. Such a gap is at or below the number of the membership that a member of
 * the rebuilt cluster starts with. Entries up to that number never change its membership; above it, no number
 * may be skipped.
 */
function isNext(learner: LearnerState, no: number): boolean {
  const { configured, membership, is_rebuilt } = learner;
  if (is_rebuilt === true) return no > configured && no <= membership.no + 1;
  return no === configured + 1;
}

/**
 * Records that the entry `at` marks `skip` as skipped. This is permanent, because applications have continued
 * without it.
 */
function markSkipped(learner: LearnerState, skip: Entry, at: Entry): void {
  if (skip >= at || isMarkedSkipped(learner, skip)) return;
  learner.skips = [...learner.skips, { entry: skip, at }];
  if (skip >= learner.first) learner.skipped.add(skip);
}

// Queries.

export function isCommitted(agent: Learning, entry: Entry): boolean {
  return entry < agent.learner.committed;
}

/** Whether an entry is known to be chosen, even if it is no longer in memory. */
export function isKnownChosen(agent: Learning, entry: Entry): boolean {
  return isCommitted(agent, entry) || agent.learner.chosen.has(entry);
}

/** Whether an entry was compacted, so that its decree is no longer available. */
export function isCompacted(agent: Learning, entry: Entry): boolean {
  return entry < agent.learner.first;
}

/** Whether an entry's decree must first be loaded from the journal. */
export function mustBeLoaded(agent: Learning, entry: Entry): boolean {
  return entry < agent.learner.retained && !isCompacted(agent, entry) && agent.loaded?.entry !== entry;
}

/** The chosen decree at `entry`, if it is known and in memory or just loaded. */
export function chosenDecree(agent: Learning, entry: Entry): Decree | undefined {
  if (agent.loaded?.entry === entry) return agent.loaded.decree;
  return agent.learner.chosen.get(entry);
}

export function wasExecuted(learner: LearnerState, entry: Entry): boolean {
  return entry < learner.committed && !learner.skipped.has(entry);
}

/** Whether the log marks an entry as skipped because it crashes the application. */
export function isMarkedSkipped({ skips }: Pick<LearnerState, 'skips'>, entry: Entry): boolean {
  return skips.some((skip) => skip.entry === entry);
}

// Limiting memory and disk use.

/** Evicts entries far below the commit index from memory. They remain in the journal. */
export function evict(agent: Pick<AgentState, 'learner' | 'acceptor' | 'config'>): void {
  const { learner, acceptor, config } = agent;
  const max_length =
    config.is_witness === true
      ? WITNESS_RETAINED_VALUE_LENGTH
      : (config.retained_length ?? RETAINED_VALUE_LENGTH);
  while (
    learner.retained < learner.committed &&
    (learner.committed - learner.retained > RETAINED_ENTRIES || learner.retained_length > max_length)
  ) {
    evictFirst({ learner, acceptor });
  }
}

function evictFirst({ learner, acceptor }: Pick<AgentState, 'learner' | 'acceptor'>): void {
  const entry = learner.retained;
  const decree = learner.chosen.get(entry);
  if (decree !== undefined) learner.retained_length -= decree.value.length;
  learner.chosen.delete(entry);
  forget(acceptor, entry);
  learner.retained = entryOf(entry + 1);
}

/** Records that the journal is being compacted below `first`. The agent no longer serves those entries. */
export function compact(agent: Pick<AgentState, 'learner' | 'acceptor'>, first: Entry): void {
  const { learner } = agent;
  assertInvariant(first <= learner.committed, 'only what is committed is compacted', { first });
  if (first <= learner.first) return;
  while (learner.retained < first) evictFirst(agent);
  learner.first = first;
  learner.skipped.forgetBelow(first);
}
