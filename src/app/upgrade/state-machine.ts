/**
 * Decides when the last process of the active application version may end. A new version needs that
 * process's state, and paxosd cannot start it again once its files are replaced. There are three occasions:
 *
 *     cutover    a majority runs another version                        `cutover.ts`
 *     stop       nodes stop, and no majority with a successor stays     `stop.ts`, `close.ts`
 *     crash      an entry crashes the active version repeatedly         `stepCrash`
 *
 * Each passes through `draining` and `saving`, so that a snapshot covers every response that clients have
 * received. `first-version.ts` names the version with which a cluster begins.
 *
 * `step` is a pure function of the state, an event and a view of the cluster. It makes at most one
 * transition, and `UpgradeRunner` repeats it until the state is stable. The tests explore it exhaustively.
 *
 * Invariants:
 *
 * - A stopping node exits only by the effect `exit`, which follows within the limit of its `stop` event, or
 *   within `MAX_OVERTIME_MS` after it while the final snapshot is in transit.
 * - The leader admits no request while it knows that fewer than a majority intend to stay.
 * - A step-down does not end a process that is saving or closing (`retainsProcess`).
 * - Time limits decide only when to give up. That can leave another version waiting for the operator, but
 *   never lets it change a response.
 */
import type { NextVersion } from '../../cluster/members/peer-state.js';
import { isActiveVersion } from '../../core/types/app-version.js';
import type { Entry } from '../../core/types/ids.js';
import { beginClose, followClose, isServiceEnding, isSuperseded, notSaved, stepClose } from './close.js';
import { beginCutover, isPending, stepCutover } from './cutover.js';
import {
  backToServing,
  transition,
  unchanged,
  type CloseReport,
  type CrashPhase,
  type Stop,
  type Transition,
  type UpgradeEffect,
  type UpgradeEvent,
  type UpgradeState,
  type View,
} from './state.js';
import { exit, EXITED, hasOvertime, stepStop, stopAfterClose } from './stop.js';
import { nextVersionStep } from './version-step.js';
import { beginUnifying, firstName, stepUnifying } from './first-version.js';

export function step(state: UpgradeState, event: UpgradeEvent, view: View): Transition {
  const { phase, stop } = state;
  if (phase.name === 'exited') return unchanged(state);
  if (event.type === 'stop') return beginStop(state, event, view);
  if (event.type === 'calls-drained') {
    return state.calls === 'draining' ? transition(state, { calls: 'drained' }) : unchanged(state);
  }
  if (stop !== undefined && view.now_ms >= stop.until_ms && !hasOvertime(state, stop, view)) {
    if (!['draining', 'rewinding', 'saving'].includes(phase.name)) return exit(state);
    return transition(state, { phase: EXITED }, notSaved('the time limit has passed'), { type: 'exit' });
  }
  const is_outcome = event.type === 'saved' || event.type === 'save-failed';
  const next = (is_outcome ? undefined : followClose(state, event, view)) ?? stepPhase(state, event, view);
  // This applies in every phase, because no pending request gets a response before it.
  const change = next.state === state ? firstName(view) : undefined;
  return change === undefined
    ? next
    : transition(state, undefined, ...next.effects, { type: 'propose', change });
}

function beginStop(
  state: UpgradeState,
  { limit_ms, is_prompt }: UpgradeEvent & { readonly type: 'stop' },
  { now_ms }: View,
): Transition {
  if (state.stop !== undefined) return unchanged(state);
  const stop: Stop = {
    began_ms: now_ms,
    until_ms: now_ms + limit_ms,
    is_prompt,
    expected_ms: now_ms,
    transferred_in: undefined,
    released_in: undefined,
    has_saved: false,
  };
  const calls = !is_prompt && state.calls !== 'drained' ? 'draining' : 'drained';
  if (state.calls !== 'running') return transition(state, { stop, calls });
  return transition(state, { stop, calls }, { type: 'drain-calls' });
}

function stepPhase(state: UpgradeState, event: UpgradeEvent, view: View): Transition {
  const { phase, stop } = state;
  switch (phase.purpose) {
    case 'none':
      return (
        beginCrash(state, view) ?? (stop === undefined ? serve(state, view) : stepStop(state, stop, view))
      );
    case 'cutover':
      // A close is shorter than the rest of a trial, and its snapshot serves the new version too.
      if (phase.name === 'trial' && (stop !== undefined || mustClose(view))) return backToServing(state);
      // Stopping followers keep voting only for a close. That continues with the cutover's pause and snapshot.
      if (phase.name !== 'activating' && view.round !== undefined && mustClose(view)) {
        return beginClose(state, view, view.round);
      }
      return stepCutover(state, phase, event, view);
    case 'stop': {
      const next =
        (phase.name === 'saving' || phase.limit !== undefined ? undefined : beginCrash(state, view)) ??
        stepClose(state, phase, event, view);
      const is_over = next.state === state && phase.name === 'closed' && stop !== undefined;
      return is_over ? stopAfterClose(state, stop, view) : next;
    }
    case 'unify':
      return stepUnifying(state, phase, event, view);
    case 'crash':
      return stepCrash(state, phase, event, view);
    case 'restart':
      if (event.type === 'save-failed') return backToServing(state, notSaved(event.reason));
      return event.type === 'saved' ? backToServing(state) : unchanged(state);
  }
}

function mustClose(view: View): boolean {
  return view.closes && isActiveVersion(view.active, view.app.version) && isServiceEnding(view);
}

/** The next step of a node that is not stopping. */
function serve(state: UpgradeState, view: View): Transition {
  const { round, active, self, voters } = view;
  if (state.failure !== undefined && !isPending(view, state.failure.version)) {
    return transition(state, { failure: undefined });
  }
  if (round === undefined) return unchanged(state);
  if (mustClose(view)) return beginClose(state, view, round);
  if (!view.knows_version || active === undefined) return unchanged(state);
  const next = nextVersionStep(active, self, voters);
  switch (next.kind) {
    case 'give-way':
      if (view.is_transferring) return unchanged(state);
      return transition(state, undefined, { type: 'transfer', to: next.to, drains_calls: true });
    case 'take-over':
      return beginCutover(state, view, next.version, round);
    case 'wait':
      return beginUnifying(state, view, round) ?? unchanged(state);
  }
}

function beginCrash(state: UpgradeState, { app: { crash } }: View): Transition | undefined {
  if (crash === undefined || crash.entry === state.crash_entry) return undefined;
  const { entry } = crash;
  if (crash.is_within_skip === true) {
    const warning = crashNotSaved(entry, 'it was logged before the skip of an earlier entry');
    return transition(state, { crash_entry: entry }, warning);
  }
  return transition(state, { phase: { purpose: 'crash', name: 'draining', entry } });
}

/** Without that snapshot, a version that responds differently to an earlier entry cannot become active. */
function crashNotSaved(entry: Entry, reason: string): UpgradeEffect {
  const text =
    `cannot save a snapshot before entry ${entry}, which crashes the application: ${reason}. Skip the entry ` +
    'before changing the version. If other nodes run another version already, return them to this one first';
  return { type: 'warn', code: 'state-not-saved', text };
}

/**
 * Restarts the active version, lets it execute the entries before the one that crashes it (`entryLimit`), and
 * saves that state. Another version can continue from there without reproducing any response.
 */
function stepCrash(state: UpgradeState, phase: CrashPhase, event: UpgradeEvent, view: View): Transition {
  const { entry } = phase;
  const { crash } = view.app;
  if (phase.name === 'draining') {
    if (crash?.entry !== entry || crash.is_within_skip === true) return backToServing(state);
    if (!view.app.is_stopped) return unchanged(state);
    return transition(state, { phase: { ...phase, name: 'saving' } }, { type: 'save-before', entry });
  }
  const attempted = { ...state, crash_entry: entry };
  if (event.type === 'saved') return backToServing(attempted);
  if (event.type !== 'save-failed') return unchanged(state);
  return backToServing(attempted, crashNotSaved(entry, event.reason));
}

/** The entry from which on the application receives none; undefined if it receives all. */
export function entryLimit({ phase }: UpgradeState): Entry | undefined {
  if (phase.purpose === 'stop') return phase.limit;
  return phase.purpose === 'crash' ? phase.entry : undefined;
}

/**
 * Whether the application keeps running even if this node does not lead. It must not run beside the same
 * version on another leader, because with leader-only placement the two may use the same files.
 */
export function retainsProcess({ phase }: UpgradeState, view: View): boolean {
  const may_save = view.app.ability !== 'failed' || view.app.obstacle !== undefined;
  const is_needed =
    phase.name === 'saving' || phase.name === 'rewinding' || (phase.purpose === 'stop' && may_save);
  return is_needed && !isSuperseded(view);
}

/** This node's part in a close, for its greetings. */
export function closeReport({ phase, copy }: UpgradeState): CloseReport {
  if (phase.purpose === 'crash') return { is_closing: true, closed: undefined };
  if (phase.purpose === 'stop') return { is_closing: true, closed: 'end' in phase ? phase.end : undefined };
  // The members fetch this snapshot like that of a close.
  if (phase.purpose === 'unify' && phase.name === 'distributing') {
    return { is_closing: true, closed: phase.end };
  }
  return { is_closing: false, closed: copy?.is_over === true ? copy.end : undefined };
}

/** The cutover that this leader announces in its greetings, so that the members prestart the new version. */
export function nextVersion({ phase }: UpgradeState): NextVersion | undefined {
  if (phase.purpose !== 'cutover' || phase.attempt.source !== 'snapshot') return undefined;
  if (phase.name === 'trial' && phase.step !== 'prestarting') return undefined;
  return { version: phase.attempt.version, state: 'from' in phase ? phase.from : undefined };
}
