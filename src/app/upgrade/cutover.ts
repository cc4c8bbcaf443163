/**
 * The steps of `state-machine.ts` that switch to a new version between two requests, on the leader (spec.md,
 * "Application versions").
 *
 * The new version must not replay the requests of the old one, to which it may respond differently. It starts
 * from the old version's state instead. If the leader runs the old version, the phases are:
 *
 *     trial          saves a snapshot, waits until a majority has loaded it and the running calls have
 *                    ended, and lets the members prestart a process. Clients are still served.
 *     draining       admits no request, and waits for the pending responses
 *     saving         saves the final snapshot
 *     distributing   waits until a majority has loaded it into the new version
 *     activating     logs the new version, and transfers leadership to a member that runs it
 *
 * If no member runs the old version, the leader begins at `distributing`, with the snapshot that its own
 * standby has loaded. The standbys must then have reproduced all later responses.
 *
 * Invariants:
 *
 * - Nothing changes until the entry of `activating` is chosen. If a phase fails, the old version resumes, and
 *   the cutover is retried with a backoff. The retry resumes from the snapshot that the members may still be
 *   fetching. If it fails too, that snapshot may be the cause, so the next attempt saves another.
 * - Clients wait only from `draining` on, under one deadline.
 */
import { isActiveVersion } from '../../core/types/app-version.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import {
  backToServing,
  transition,
  unchanged,
  type CutoverAttempt,
  type CutoverPhase,
  type Transition,
  type Trial,
  type UpgradeEffect,
  type UpgradeEvent,
  type UpgradeState,
  type View,
} from './state.js';
import { countWitnesses, keepsOwnState, type StandbyReport } from './version-step.js';

/** Maximum time that a cutover blocks clients. After that, the old version resumes. */
export const MAX_WAIT_MS = 3_000;

/**
 * The first limit for members to load the trial's snapshot and to prestart a process, counted from the last
 * chunk that this node has sent. Clients are served meanwhile, but blocked in the cutover for about as long as
 * the trial took. Also the longest backoff.
 */
const TRIAL_MS = 60_000;

/** The limit doubles after each failed attempt, up to about half an hour, so that a slow application can be upgraded. */
const MAX_TRIAL_DOUBLINGS = 5;

/** Bounds a trial whose save is slow, or whose snapshot a member fetches again and again. */
const MAX_TRIAL_MS = TRIAL_MS * 2 ** MAX_TRIAL_DOUBLINGS;

/** The cutover may take this many times as long as the trial. */
const TOLERANCE = 2;

/** Delay before a step that blocks no client is repeated. */
export const RETRY_MS = 500;

const TOO_FEW = 'too few members loaded the snapshot in time';
const NOT_SAVED = 'the snapshot was not saved in time';

type TrialPhase = CutoverPhase & { readonly name: 'trial' };

/** Begins a cutover to `version`, if it can succeed now. `round` is this leader's. */
export function beginCutover(state: UpgradeState, view: View, version: string, round: number): Transition {
  const { now_ms, active, app, unsupported } = view;
  if (now_ms < state.retry_at_ms) return unchanged(state);
  const common = { version, round, began_ms: now_ms, trial: { entry: entryOf(0), ms: 0 } };
  if (!isActiveVersion(active, app.version)) {
    return beginWithoutActive(state, view, { ...common, source: 'standby', until_ms: now_ms + MAX_WAIT_MS });
  }
  const standbys = standbysOf(view, version);
  const replayed = standbys.filter((one) => one.state === 0 && one.is_alike && !one.is_fresh);
  // An application that has only just started can soon save a snapshot. A replay could change its reads.
  const lacks_save = app.ability === 'lacks-save' || (app.ability === 'unable' && !view.closes);
  if (app.ability !== 'can-save' && !(lacks_save && isMajority(view, replayed.length))) {
    return unchanged(state);
  }
  if (unsupported !== undefined) return failCutover(state, view, version, unsupported);
  const source = app.ability === 'can-save' && standbys.every(({ loads }) => loads) ? 'snapshot' : 'log';
  const attempt: CutoverAttempt = { ...common, source, until_ms: now_ms + trialLimit_ms(state) };
  if (source === 'log') return drainCalls(state, attempt);
  const resumed = resumeTrial(state, attempt, view);
  if (resumed !== undefined) return resumed;
  const phase: TrialPhase = { purpose: 'cutover', name: 'trial', step: 'saving', attempt };
  return transition(state, { phase }, { type: 'save' });
}

function trialLimit_ms({ failure }: UpgradeState): number {
  return TRIAL_MS * 2 ** Math.min(failure?.count ?? 0, MAX_TRIAL_DOUBLINGS);
}

/**
 * Continues the trial of the failed attempt with the newest snapshot, which the standbys load in any case. The
 * backoff does not count towards the trial's duration, which limits the pause.
 */
function resumeTrial(state: UpgradeState, attempt: CutoverAttempt, view: View): Transition | undefined {
  const { failure, retry_at_ms } = state;
  const { saved } = view.app;
  if (failure?.trial === undefined || failure.version !== attempt.version) return undefined;
  if (saved < failure.trial.entry || view.now_ms > retry_at_ms + MAX_TRIAL_MS) return undefined;
  const began_ms = retry_at_ms - failure.trial.ms;
  const resumed = { ...attempt, began_ms, trial: { entry: saved, ms: 0 }, is_resumed: true };
  return transition(state, {
    phase: { purpose: 'cutover', name: 'trial', step: 'loading', attempt: resumed },
  });
}

/** The trial that a failure of `phase` leaves to the next attempt, with the time that it has needed so far. */
function resumableTrial(phase: CutoverPhase, { now_ms }: View): Trial | undefined {
  const { source, trial, began_ms, until_ms, is_resumed } = phase.attempt;
  if (source !== 'snapshot' || is_resumed === true) return undefined;
  if (phase.name === 'trial' && phase.step === 'saving') return undefined;
  if (phase.name === 'trial' && phase.step === 'loading') return { ...trial, ms: now_ms - began_ms };
  // The final snapshot has needed more than the whole pause, so the same limit would fail again.
  const is_too_slow = (phase.name === 'saving' || phase.name === 'distributing') && now_ms >= until_ms;
  return is_too_slow ? { ...trial, ms: pauseLimit_ms(trial) } : trial;
}

function pauseLimit_ms(trial: Trial): number {
  return Math.max(MAX_WAIT_MS, TOLERANCE * trial.ms);
}

/** A trial blocks no client that its end would release, so it continues while it makes progress. */
function deadline_ms(state: UpgradeState, phase: CutoverPhase, { chunk_ms }: View): number {
  const { source, began_ms, until_ms } = phase.attempt;
  if (phase.name !== 'trial' || source !== 'snapshot') return until_ms;
  // `StepWatch` ends a save that hangs.
  const progress_ms = phase.step === 'saving' ? Infinity : chunk_ms + trialLimit_ms(state);
  return Math.max(until_ms, Math.min(progress_ms, began_ms + MAX_TRIAL_MS));
}

function beginWithoutActive(state: UpgradeState, view: View, attempt: CutoverAttempt): Transition {
  const own = readyStandby(view);
  if (own === undefined) return unchanged(state);
  if (view.unsupported !== undefined) return failCutover(state, view, attempt.version, view.unsupported);
  if (keepsOwnState(own)) return activate(state, attempt, undefined, undefined);
  return transition(state, { phase: { purpose: 'cutover', name: 'distributing', attempt, from: own.state } });
}

/**
 * The report of the local standby, if that could execute the next request. A leadership transfer must end first,
 * because the core would discard the activation.
 */
function readyStandby({ voters, self, committed, app, is_transferring }: View): StandbyReport | undefined {
  const own = voters.find(({ index }) => index === self)?.standby;
  if (own === undefined || !app.may_activate || is_transferring) return undefined;
  return keepsOwnState(own) || own.agreed >= committed ? own : undefined;
}

export function stepCutover(
  state: UpgradeState,
  phase: CutoverPhase,
  event: UpgradeEvent,
  view: View,
): Transition {
  const { attempt } = phase;
  const fail = (reason: string): Transition =>
    failCutover(state, view, attempt.version, reason, resumableTrial(phase, view));
  if (phase.name === 'activating' && view.active?.version === attempt.version) {
    return finish(state, phase, view);
  }
  if (view.round !== attempt.round) return fail('this node is no longer the leader');
  if (event.type === 'save-failed') return fail(`the active version cannot save a snapshot: ${event.reason}`);
  const wait = (reason: string): Transition =>
    view.now_ms < deadline_ms(state, phase, view) ? unchanged(state) : fail(reason);
  switch (phase.name) {
    case 'trial':
      if (!isPending(view, attempt.version)) return fail('a majority no longer runs that version');
      return stepTrial(state, phase, event, view, wait);
    case 'draining':
      if (!view.is_quiesced) return wait('pending requests did not complete in time');
      if (attempt.source === 'log') return distribute(state, attempt, entryOf(0));
      return transition(
        state,
        { phase: { purpose: 'cutover', name: 'saving', attempt } },
        // The snapshot of a resumed trial may itself be a final one, which lacks the earlier responses.
        { type: 'save', ...(attempt.is_resumed !== true && { answers_from: attempt.trial.entry }) },
      );
    case 'saving':
      return event.type === 'saved' ? distribute(state, attempt, event.entry) : wait(NOT_SAVED);
    case 'distributing':
      return activateIfReady(state, attempt, phase.from, view) ?? wait(TOO_FEW);
    case 'activating':
      return wait('the version change was not committed in time');
  }
}

/**
 * The trial distributes most of the cached responses to a majority, measures how long loading a snapshot
 * takes, and exposes members that cannot load one.
 */
function stepTrial(
  state: UpgradeState,
  phase: TrialPhase,
  event: UpgradeEvent,
  view: View,
  wait: (reason: string) => Transition,
): Transition {
  const { attempt } = phase;
  const standbys = standbysOf(view, attempt.version);
  switch (phase.step) {
    case 'saving': {
      if (event.type !== 'saved') return wait(NOT_SAVED);
      const trial = { entry: event.entry, ms: 0 };
      const loading = { ...attempt, trial, until_ms: view.now_ms + trialLimit_ms(state) };
      return transition(state, { phase: { ...phase, step: 'loading', attempt: loading } });
    }
    case 'loading': {
      const { entry } = attempt.trial;
      if (!isMajority(view, standbys.filter((one) => one.state >= entry).length)) return wait(TOO_FEW);
      return drainCalls(state, { ...attempt, trial: { entry, ms: view.now_ms - attempt.began_ms } });
    }
    case 'calls':
      if (state.calls !== 'drained') return unchanged(state);
      if (attempt.source === 'log') return drainRequests(state, attempt, view);
      return transition(state, { phase: { ...phase, step: 'prestarting' } });
    case 'prestarting':
      return isMajority(view, standbys.filter(({ is_fresh }) => is_fresh).length)
        ? drainRequests(state, attempt, view)
        : wait('too few members started the new version in time');
  }
}

/** The cutover ends with a change of leader, which would interrupt running calls. */
function drainCalls(state: UpgradeState, attempt: CutoverAttempt): Transition {
  const phase: TrialPhase = { purpose: 'cutover', name: 'trial', step: 'calls', attempt };
  return transition(state, { phase, calls: 'draining' }, { type: 'drain-calls' });
}

function drainRequests(state: UpgradeState, attempt: CutoverAttempt, { now_ms }: View): Transition {
  const until_ms = now_ms + pauseLimit_ms(attempt.trial);
  const phase: CutoverPhase = { purpose: 'cutover', name: 'draining', attempt: { ...attempt, until_ms } };
  return transition(state, { phase }, { type: 'pause', is_final: false });
}

function distribute(state: UpgradeState, attempt: CutoverAttempt, from: Entry): Transition {
  return transition(state, { phase: { purpose: 'cutover', name: 'distributing', attempt, from } });
}

function activateIfReady(
  state: UpgradeState,
  attempt: CutoverAttempt,
  from: Entry,
  view: View,
): Transition | undefined {
  const ready = readyMembers(view, attempt.version, from);
  if (attempt.source !== 'standby') {
    return isMajority(view, ready.length) ? activate(state, attempt, from, ready[0]) : undefined;
  }
  const is_ready = readyStandby(view)?.state === from;
  const has_majority = isMajority(view, ready.length + countWitnesses(view.voters));
  return is_ready && has_majority ? activate(state, attempt, from, undefined) : undefined;
}

function activate(
  state: UpgradeState,
  attempt: CutoverAttempt,
  from: Entry | undefined,
  successor: AgentIndex | undefined,
): Transition {
  const change = { version: attempt.version, ...(from !== undefined && { from }) };
  const phase: CutoverPhase = { purpose: 'cutover', name: 'activating', attempt, from, successor };
  return transition(state, { phase }, { type: 'propose', change });
}

function finish(
  state: UpgradeState,
  { attempt, from, successor }: CutoverPhase & { readonly name: 'activating' },
  { now_ms }: View,
): Transition {
  const { version, began_ms } = attempt;
  const transfer: UpgradeEffect[] =
    successor === undefined ? [] : [{ type: 'transfer', to: successor, drains_calls: false }];
  const activated: UpgradeEffect = { type: 'activated', version, from, ms: Math.round(now_ms - began_ms) };
  return backToServing(state, ...transfer, activated);
}

function failCutover(
  state: UpgradeState,
  view: View,
  version: string,
  reason: string,
  trial?: Trial,
): Transition {
  const count = (state.failure?.count ?? 0) + 1;
  // The old version serves clients for longer than the next attempt may block them.
  const backoff_ms = Math.min(TRIAL_MS, MAX_WAIT_MS * 2 ** count);
  const retry_at_ms = view.now_ms + (isActiveVersion(view.active, view.app.version) ? backoff_ms : RETRY_MS);
  const text = `cutover to version ${version} of the application failed: ${reason}`;
  const failed = { ...state, failure: { version, reason, count, trial }, retry_at_ms };
  return backToServing(failed, { type: 'warn', code: 'version-waits', text });
}

/** Whether this node leads, and a majority runs `version` although it is not active. */
export function isPending(view: View, version: string): boolean {
  if (view.round === undefined || view.active?.version === version) return false;
  return isMajority(view, view.voters.filter((voter) => voter.is_here && voter.version === version).length);
}

function isMajority({ voters }: View, members: number): boolean {
  return members >= quorumSize(voters.length);
}

/** Returns the members that run `version`, started from the snapshot `from`, and have matched since. */
function readyMembers({ voters, committed }: View, version: string, from: Entry): AgentIndex[] {
  const ready = voters.filter(
    ({ is_here, standby, version: theirs }) =>
      is_here &&
      theirs === version &&
      standby?.is_fresh === false &&
      standby.is_blocked !== true &&
      standby.state === from &&
      (from === committed || standby.agreed >= committed),
  );
  return ready.map(({ index }) => index);
}

/** Returns the reports of the reachable members that run `version` and are not blocked. */
function standbysOf({ voters }: View, version: string): StandbyReport[] {
  return voters
    .filter((voter) => voter.is_here && voter.version === version)
    .flatMap(({ standby }) => (standby === undefined || standby.is_blocked === true ? [] : standby));
}
