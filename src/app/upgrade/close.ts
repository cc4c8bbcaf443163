/**
 * The steps of `state-machine.ts` that close the active version before it becomes unavailable (spec.md,
 * "Closing a version"). The log then ends at a snapshot, so any other version can continue from there without
 * comparing a response.
 *
 *     draining       waits for the running calls, admits no request, and responds to the pending ones
 *     rewinding      only if the application crashes or hangs: restarts it, and stops it before that entry
 *     saving         saves the final snapshot
 *     distributing   waits until a majority has fetched it
 *     closed         admits no request until a majority intends to stay again
 *
 * A close that cannot drain or save still reaches `closed`, so that no other node waits for it. The members
 * then fetch the newest snapshot that there is, and the digests of the later responses.
 */
import { isActiveVersion } from '../../core/types/app-version.js';
import type { Entry } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import {
  backToServing,
  transition,
  unchanged,
  type ClosePhase,
  type Transition,
  type UpgradeEffect,
  type UpgradeEvent,
  type UpgradeState,
  type View,
  type Voter,
} from './state.js';

/**
 * The least time without progress after which draining is abandoned. It fits into Docker's default of 10 s
 * for a stop, and so does the default request timeout.
 */
const DRAIN_STALL_MS = 4_500;

/** The same if the other nodes take no part, so that the votes on pending requests may never arrive. */
const UNAIDED_DRAIN_MS = 500;

/**
 * A request without a response counts as endless after the request timeout, within these bounds. A restart
 * discards the work on it, and its replay needs the remainder of the stop's time limit.
 */
const HANG_MS = { least: 10_000, most: 20_000 };

type Draining = ClosePhase & { readonly name: 'draining' };

/** The voters that are reachable and have not announced a stop. */
export function staying({ voters }: View): Voter[] {
  return voters.filter(({ is_here, is_stopping }) => is_here && !is_stopping);
}

export function hasQuorum({ voters }: View): boolean {
  return voters.filter(({ is_here }) => is_here).length >= quorumSize(voters.length);
}

/** Whether the announced stops will end the service. */
export function isServiceEnding(view: View): boolean {
  const is_announced = view.voters.some(({ is_here, is_stopping }) => is_here && is_stopping);
  return is_announced && staying(view).length < view.needed_voters;
}

/** Whether this node's process is no longer needed, because another leader has one or the version has changed. */
export function isSuperseded({ voters, leader, self, active, app }: View): boolean {
  const other = voters.find(({ index }) => index === leader && index !== self);
  const has_successor = other?.has_process === true && isActiveVersion(active, other.version);
  return has_successor || !isActiveVersion(active, app.version);
}

export function beginClose(state: UpgradeState, view: View, round: number): Transition {
  const progress = { at_ms: view.now_ms, applied: view.app.applied };
  const phase: Draining = { purpose: 'stop', name: 'draining', round, is_paused: false, progress };
  if (state.calls !== 'running') return transition(state, { phase });
  return transition(state, { phase, calls: 'draining' }, { type: 'drain-calls' });
}

export function stepClose(
  state: UpgradeState,
  phase: ClosePhase,
  event: UpgradeEvent,
  view: View,
): Transition {
  // A node that has only lost its term may still have the last process, and so continues.
  const is_relieved = view.round === undefined && (!view.closes || isSuperseded(view));
  const is_needless = state.stop === undefined && staying(view).length >= view.needed_voters;
  if (is_needless && (view.round !== undefined || is_relieved)) return backToServing(state);
  // A new term admits requests again.
  const is_reelected = view.round !== undefined && view.round !== phase.round;
  switch (phase.name) {
    case 'draining':
      return is_reelected || is_relieved ? backToServing(state) : drain(state, phase, view);
    case 'rewinding':
      return is_relieved ? backToServing(state) : rewind(state, phase, phase.limit, view);
    case 'saving':
      if (event.type === 'save-failed') return giveUp(state, phase, view, event.reason);
      return event.type === 'saved' ? distribute(state, phase, view) : unchanged(state);
    case 'distributing':
      return is_reelected ? backToServing(state) : awaitCopies(state, phase, phase.end, view);
    case 'closed':
      return is_reelected || isReopened(state, phase.end, view) ? backToServing(state) : unchanged(state);
  }
}

/** Whether this or another leader may have admitted requests since the close. */
function isReopened({ stop }: UpgradeState, end: Entry, view: View): boolean {
  // A failed leadership transfer makes the core admit requests again.
  if (view.round !== undefined) return !view.is_transferring && view.committed > end;
  return view.leader !== undefined && (stop !== undefined || isSuperseded(view));
}

function drain(state: UpgradeState, phase: Draining, view: View): Transition {
  const { now_ms, app } = view;
  const progress = { at_ms: now_ms, applied: app.applied };
  if (!phase.is_paused) {
    // The outcomes of the running calls must still be logged.
    if (state.calls !== 'drained' || view.is_transferring) return unchanged(state);
    const pause: UpgradeEffect = { type: 'pause', is_final: state.stop !== undefined };
    return transition(state, { phase: { ...phase, is_paused: true, progress } }, pause);
  }
  if (app.obstacle?.has_crashed === true) return beginRewinding(state, phase, app.obstacle.entry, view);
  const is_working = view.is_pausing || (view.closes && app.ability === 'busy' && app.saved < view.committed);
  if (is_working || app.applied !== phase.progress.applied) {
    const is_new = phase.progress.at_ms !== now_ms || phase.progress.applied !== app.applied;
    return is_new ? transition(state, { phase: { ...phase, progress } }) : unchanged(state);
  }
  return finishDraining(state, phase, view);
}

/** An application that has not failed may spend the whole request timeout on one request. */
function stallLimit_ms({ closes, app, request_timeout_ms }: View): number {
  if (!closes) return UNAIDED_DRAIN_MS;
  return app.ability === 'failed' ? DRAIN_STALL_MS : Math.max(DRAIN_STALL_MS, request_timeout_ms);
}

function finishDraining(state: UpgradeState, phase: Draining, view: View): Transition {
  const { now_ms, app, closes } = view;
  if (app.ability === 'unable') return distribute(state, phase, view);
  // A `save` would wait behind the entry or the read that the application is executing.
  if (app.obstacle !== undefined && (app.obstacle.entry < view.committed || app.ability === 'failed')) {
    const hang_ms = Math.min(HANG_MS.most, Math.max(HANG_MS.least, view.request_timeout_ms));
    const is_endless = now_ms - phase.progress.at_ms >= hang_ms;
    return is_endless ? beginRewinding(state, phase, app.obstacle.entry, view) : unchanged(state);
  }
  const is_stalled = now_ms - phase.progress.at_ms >= stallLimit_ms(view);
  // Without a quorum or a term, the pending requests get no response from this node.
  const cannot_respond = !hasQuorum(view) || view.round === undefined;
  const is_drained = view.is_quiesced || cannot_respond || (is_stalled && !closes);
  if (is_drained && (app.ability === 'lacks-save' || app.saved >= view.committed)) {
    return distribute(state, phase, view);
  }
  if (is_drained && app.ability === 'can-save') {
    const { until_ms } = state.stop ?? {};
    const save: UpgradeEffect =
      until_ms === undefined ? { type: 'save' } : { type: 'save-final', until_ms, is_required: closes };
    return transition(state, { phase: { purpose: 'stop', name: 'saving', round: phase.round } }, save);
  }
  if (!is_stalled) return unchanged(state);
  if (app.ability === 'lacks-save' || !closes) return distribute(state, phase, view);
  return giveUp(state, phase, view, 'the application has not started, or has not completed its requests');
}

/** The entries from `limit` on have no response, so the next version may decide them. */
function beginRewinding(state: UpgradeState, { round }: ClosePhase, limit: Entry, view: View): Transition {
  const phase: ClosePhase = { purpose: 'stop', name: 'rewinding', round, limit };
  return view.app.saved >= limit ? distribute(state, phase, view) : transition(state, { phase });
}

function rewind(state: UpgradeState, phase: ClosePhase, limit: Entry, view: View): Transition {
  const { app } = view;
  if (app.is_stopped) {
    const saving: ClosePhase = { purpose: 'stop', name: 'saving', round: phase.round, limit };
    return transition(state, { phase: saving }, { type: 'save-before', entry: limit });
  }
  // The last process of this version was not restarted, and may still complete the entry.
  if (app.is_replaced) return beginClose(state, view, phase.round);
  return unchanged(state);
}

export function notSaved(reason: string): UpgradeEffect {
  const text = `cannot save a final snapshot before shutdown: ${reason}`;
  return { type: 'warn', code: 'state-not-saved', text };
}

function giveUp(state: UpgradeState, phase: ClosePhase, view: View, reason: string): Transition {
  return { ...distribute(state, phase, view), effects: [notSaved(reason)] };
}

function distribute(state: UpgradeState, { round, limit }: ClosePhase, { committed: end }: View): Transition {
  return transition(state, { phase: { purpose: 'stop', name: 'distributing', round, limit, end } });
}

/** Any majority that restarts includes one of the members that have a copy. */
function awaitCopies(state: UpgradeState, { round, limit }: ClosePhase, end: Entry, view: View): Transition {
  const { copies, is_awaited } = countCopies(view, end);
  if (view.closes && is_awaited && copies < quorumSize(view.voters.length)) return unchanged(state);
  return transition(state, { phase: { purpose: 'stop', name: 'closed', round, limit, end } });
}

/** Counts the voters that have this node's snapshot for the log up to `end`, and whether more may follow. */
export function countCopies(
  view: View,
  end: Entry,
): { readonly copies: number; readonly is_awaited: boolean } {
  const others = view.voters.filter(({ index }) => index !== view.self);
  const hasFetched = ({ close }: Voter): boolean => close?.closed === end;
  return {
    copies: 1 + others.filter((voter) => hasFetched(voter) && voter.saved >= view.app.saved).length,
    is_awaited: others.some((voter) => voter.is_here && voter.close !== undefined && !hasFetched(voter)),
  };
}

/** Fetches the result of another node's close. Returns undefined if there is nothing to do. */
export function followClose(state: UpgradeState, event: UpgradeEvent, view: View): Transition | undefined {
  const { copy } = state;
  if (event.type === 'fetched' && copy?.end === event.end) {
    return transition(state, { copy: { end: event.end, is_over: true } });
  }
  if (!view.closes || copy?.is_over === false) return undefined;
  for (const { index, is_here, close, saved } of view.voters) {
    const end = close?.is_closing === true && is_here && index !== view.self ? close.closed : undefined;
    // A snapshot beyond the commit index cannot be stored yet.
    if (end === undefined || end <= (copy?.end ?? -1) || end > view.committed) continue;
    return transition(state, { copy: { end, is_over: false } }, { type: 'fetch', from: index, saved, end });
  }
  return undefined;
}
