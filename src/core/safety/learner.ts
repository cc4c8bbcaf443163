import { forget } from '../collections/acceptances.js';
import { configurationOf } from '../types/configuration.js';
import { changeMembers } from '../types/membership.js';
import { isNoOp, sameDecree, type Decree } from '../types/decree.js';
import { entry as entryOf, type Entry } from '../types/ids.js';
import { assertInvariant } from '../state/invariants.js';
import { RETAINED_ENTRIES, RETAINED_VALUE_LENGTH } from '../types/limits.js';
import { mutants } from '../types/mutants.js';
import { systemEntryOf } from '../types/system-entry.js';
import type { Outbox } from '../state/outbox.js';
import { outranks } from '../types/round.js';
import { applyRequest, type RequestLookup } from '../collections/sessions.js';
import type { AgentState } from '../state/state.js';
import type { LearnerState, Notice } from '../state/learner-state.js';

/** What became of an entry when it was folded. */
export interface Folded {
  readonly entry: Entry;
  readonly decree: Decree;
  /** `new`: executed here. `executed`: a duplicate of that entry. `forgotten`: skipped. `no-op`: nothing to do. */
  readonly verdict: RequestLookup | { readonly kind: 'no-op' };
}

type Learning = Pick<AgentState, 'learner' | 'acceptor' | 'loaded'>;

export function isCommitted(agent: Learning, entry: Entry): boolean {
  return entry < agent.learner.committed;
}

/** Whether an entry is known chosen, in memory or not. */
export function isKnownChosen(agent: Learning, entry: Entry): boolean {
  return isCommitted(agent, entry) || agent.learner.chosen.has(entry);
}

/** Whether nobody here can say any more what an entry holds: it was compacted, and is in snapshots only. */
export function isCompacted(agent: Learning, entry: Entry): boolean {
  return entry < agent.learner.first;
}

/** Whether an entry has to be loaded from the journal before anything can be said about it. */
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

/** Whether an entry counts as passed over since it ends the application. */
export function isPassedOver({ skips }: Pick<LearnerState, 'skips'>, entry: Entry): boolean {
  return skips.some((skip) => skip.entry === entry);
}

/** Takes a decree as chosen. Two different ones for an entry are the end of all safety: the agent stops. */
export function learnChosen(learner: LearnerState, entry: Entry, decree: Decree): void {
  if (entry < learner.retained) return;
  const known = learner.chosen.get(entry);
  assertInvariant(known === undefined || sameDecree(known, decree), 'one decree is chosen per entry', {
    entry,
  });
  if (known === undefined) learner.chosen.set(entry, decree);
}

/**
 * A notice arrived. It counts from the owner of its round only, and not below the promise; what was accepted at that
 * very round below its index is chosen (spec.md, "Learning and catch-up").
 */
export function onNotice(agent: Learning, out: Outbox, notice: Notice): void {
  const { promised } = agent.acceptor;
  if (outranks(promised.round, notice.round)) return;
  if (promised.round === notice.round && promised.owner !== notice.from) {
    out.ignore('foreign-notice', 'a notice came from an agent that does not own its round', {
      from: notice.from,
    });
    return;
  }
  const { learner } = agent;
  const before = learner.notice;
  if (before !== undefined && outranks(before.round, notice.round)) return;
  const goesOn = before?.round === notice.round && before.from === notice.from;
  if (goesOn && notice.committed <= before.committed) return;
  learner.notice = notice;
  markAccepted(agent, goesOn ? before.committed : learner.committed);
}

/** Marks what was accepted at the notice's round, from `first` up to its index. */
function markAccepted(agent: Learning, first: Entry): void {
  const { learner, acceptor } = agent;
  if (learner.notice === undefined) return;
  const start = Math.max(first, learner.committed);
  const end = Math.min(learner.notice.committed, acceptor.length);
  if (end - start > acceptor.accepted.size) {
    for (const entry of acceptor.accepted.keys())
      if (entry >= start && entry < end) markIfNoticed(agent, entry);
  } else {
    for (let entry = start; entry < end; entry++) markIfNoticed(agent, entryOf(entry));
  }
}

/** An acceptance is chosen if the notice of its very round, from its owner, covers its entry. */
export function markIfNoticed(agent: Learning, entry: Entry): void {
  const { learner, acceptor } = agent;
  const { notice } = learner;
  if (notice === undefined || entry >= notice.committed || entry < learner.retained) return;
  const acceptance = acceptor.accepted.get(entry);
  if (acceptance === undefined) return;
  const isOfNotice = acceptance.round === notice.round && acceptance.owner === notice.from;
  if (!isOfNotice && !mutants.notice_of_any_round) return;
  learnChosen(learner, entry, acceptance.decree);
}

/** Moves the commit index over everything chosen without a hole, folding each entry. */
export function advance(learner: LearnerState): Folded[] {
  const folded: Folded[] = [];
  for (;;) {
    const entry = learner.committed;
    const decree = learner.chosen.get(entry);
    if (decree === undefined) return folded;
    folded.push({ entry, decree, verdict: fold(learner, entry, decree) });
    learner.committed = entryOf(entry + 1);
    learner.retained_length += decree.value.length;
  }
}

function fold(learner: LearnerState, entry: Entry, decree: Decree): Folded['verdict'] {
  const verdict = isNoOp(decree)
    ? ({ kind: 'no-op' } as const)
    : applyRequest(learner.sessions, decree.id, decree.no, entry);
  if (verdict.kind !== 'new') {
    learner.skipped.add(entry);
    foldConfiguration(learner, entry, decree);
    foldTime(learner, decree);
  }
  return verdict;
}

/** The time never goes back, whatever was logged. */
function foldTime(learner: LearnerState, decree: Decree): void {
  const own = systemEntryOf(decree);
  if (own === undefined) return;
  const { time_ms, calls_from } = own;
  const begun = { began_ms: time_ms, now_ms: time_ms, ...(calls_from !== undefined && { calls_from }) };
  const time = learner.time ?? begun;
  learner.time = { ...time, now_ms: Math.max(time.now_ms, time_ms) };
}

/** What an entry says of the cluster itself counts if it is the next one of its kind; rivals of it count for nothing. */
function foldConfiguration(learner: LearnerState, entry: Entry, decree: Decree): void {
  const said = configurationOf(decree);
  const { membership, configured } = learner;
  if (said === undefined) return;
  const { no, list, app, skip, cluster, format } = said;
  const isRival = no === configured && mutants.last_change_counts;
  if (isRival || isNext(learner, no)) {
    // An agent that begins with later members knows them from elsewhere, and has yet to read all else.
    if (isRival || no > membership.no) {
      const changed = list === undefined ? { ...membership, no } : changeMembers(membership, list);
      if (changed === undefined) return;
      learner.membership = changed;
    }
    learner.configured = no;
    if (no >= membership.no) learner.is_membership_ahead = false;
    if (app !== undefined) learner.deciding = { ...app, at: entry };
    else if (mutants.members_forget_version) learner.deciding = undefined;
    if (skip !== undefined) passOver(learner, skip, entry);
  }
  if (no <= learner.membership.no) learner.configuration ??= { cluster, format };
}

/**
 * Whether a configuration entry takes effect (spec.md, "Membership changes"). A leader proposes number n only when its membership has
 * number n - 1, so the numbers in a log are consecutive, except that each rebuild assigns a number without an entry. Such a gap lies at
 * or below the number of the membership that a member of the rebuilt cluster starts with. Entries up to that number never change its
 * membership; above it, no number may be skipped.
 */
function isNext({ configured, membership }: LearnerState, no: number): boolean {
  return no > configured && no <= membership.no + 1;
}

/** The entry `at` says that nobody executes `skip`. That it was said once is enough: applications have gone on since. */
function passOver(learner: LearnerState, skip: Entry, at: Entry): void {
  if (skip >= at || isPassedOver(learner, skip)) return;
  learner.skips = [...learner.skips, { entry: skip, at }];
  if (skip >= learner.first) learner.skipped.add(skip);
}

/** Forgets chosen entries that lie far behind the commit index; the journal has them. */
export function evict(agent: Pick<AgentState, 'learner' | 'acceptor'>): void {
  const { learner, acceptor } = agent;
  while (
    learner.retained < learner.committed &&
    (learner.committed - learner.retained > RETAINED_ENTRIES ||
      learner.retained_length > RETAINED_VALUE_LENGTH)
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

/** The journal is to hold nothing below `first` any more: nothing is told of it from now on. */
export function compact(agent: Pick<AgentState, 'learner' | 'acceptor'>, first: Entry): void {
  const { learner } = agent;
  assertInvariant(first <= learner.committed, 'only what is committed is compacted', { first });
  if (first <= learner.first) return;
  while (learner.retained < first) evictFirst(agent);
  learner.first = first;
  learner.skipped.forgetBelow(first);
}
