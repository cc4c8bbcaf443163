/**
 * The steps of `state-machine.ts` that name the first version of the application (spec.md, "Naming the first
 * version").
 *
 * In a new cluster, no application receives an entry until the log names a version (`awaitsName`). The leader
 * names its own as soon as the log has a request, so the first response already comes from the active version.
 *
 * An earlier release could serve clients without a name, so that its nodes may have executed the log with
 * different versions. The name is then provisional, and the leader makes its own state the only one:
 *
 *     draining       waits for the running calls, admits no request, and responds to the pending ones
 *     marking        logs the provisional name again, so that no other node has a state at the next entry
 *     saving         saves a snapshot at that entry
 *     distributing   waits until a majority has fetched it
 *     activating     logs the version with that entry as `from`, which makes every application load it
 *
 * Invariant: if a phase fails, the leader serves requests again, and retries with a backoff.
 */
import type { PeerState } from '../../cluster/members/peer-state.js';
import { isActiveVersion, type VersionChange } from '../../core/types/app-version.js';
import type { Entry } from '../../core/types/ids.js';
import { quorumSize } from '../../core/types/quorum.js';
import { countCopies, isServiceEnding } from './close.js';
import {
  backToServing,
  transition,
  unchanged,
  type Transition,
  type UnifyingPhase,
  type UpgradeEvent,
  type UpgradeState,
  type View,
} from './state.js';

/** Clients wait during an attempt, so a failed one is repeated rarely. */
const RETRY_MS = 60_000;

export interface NamingInputs {
  /** The local version; undefined if it is unknown. */
  readonly version: string | undefined;
  /** The last report of the leader; undefined if this node leads, or no leader is reachable. */
  readonly leader: Pick<PeerState, 'version'> | undefined;
  /** Whether a reachable member cannot read the entry that would name a version. */
  readonly is_unsupported: boolean;
}

/**
 * Whether an application must wait while the log names no version. It does not if no name can be expected,
 * because such a cluster would otherwise never serve.
 */
export function awaitsName({ version, leader, is_unsupported }: NamingInputs): boolean {
  if (version === undefined || is_unsupported) return false;
  return leader === undefined || leader.version !== undefined;
}

/** The entry that this leader proposes now to name the first version, if any. */
export function firstName(view: View): VersionChange | undefined {
  const { active, round, knows_version, committed, app, voters, inherited } = view;
  const { version } = app;
  if (active !== undefined || round === undefined || !knows_version || version === undefined) {
    return undefined;
  }
  // The first request of a cluster gets entry 0.
  if (committed === 0 || !app.is_confirmed || !view.can_name) return undefined;
  if (!view.has_versions) {
    // Members of a managed program take the name as proof that all of them run a release that has one.
    const runners = voters.filter(({ is_witness }) => is_witness !== true);
    return runners.every((voter) => voter.is_here && voter.version === version) ? { version } : undefined;
  }
  const may_have_executed = inherited > 0 || (app.applied ?? 0) > 0;
  if (!may_have_executed || !view.closes) return { version };
  // Only a connected application has declared whether it can save. If it cannot, every start replays the log.
  if (app.applied === undefined) return undefined;
  return app.saves ? { version, is_provisional: true } : { version };
}

/** Begins to replace a provisional name, if that can succeed now. `round` is this leader's. */
export function beginUnifying(state: UpgradeState, view: View, round: number): Transition | undefined {
  const { active, app, voters, now_ms } = view;
  if (active?.is_provisional !== true || !isActiveVersion(active, app.version)) return undefined;
  const fetchers = voters.filter(({ is_here, close }) => is_here && close !== undefined);
  const is_possible = view.unsupported === undefined && fetchers.length >= quorumSize(voters.length);
  if (!is_possible || app.ability !== 'can-save' || view.is_transferring) return undefined;
  // The pause would block the first time entry, without which the application can neither respond nor save.
  if (app.lacks_time === true || now_ms < state.retry_at_ms) return undefined;
  const { version } = active;
  const phase: UnifyingPhase = { purpose: 'unify', name: 'draining', round, version, is_paused: false };
  return transition(state, { phase, calls: 'draining' }, { type: 'drain-calls' });
}

export function stepUnifying(
  state: UpgradeState,
  phase: UnifyingPhase,
  event: UpgradeEvent,
  view: View,
): Transition {
  const { purpose, round, version } = phase;
  const { active, committed } = view;
  const common = { purpose, round, version };
  if (active?.is_provisional !== true) return finish(state, phase);
  const is_interrupted = state.stop !== undefined || isServiceEnding(view) || view.is_transferring;
  if (view.round !== round || is_interrupted) return backToServing(state);
  switch (phase.name) {
    case 'draining':
      // An application that crashes at a request never drains, and the pause would block the skip of that entry.
      // Likewise, it would block the first time entry, which a restarted application may request.
      if (view.app.ability === 'unable' || view.app.lacks_time === true) return backToServing(state);
      if (state.calls !== 'drained') return unchanged(state);
      if (!phase.is_paused) {
        return transition(
          state,
          { phase: { ...phase, is_paused: true } },
          { type: 'pause', is_final: false },
        );
      }
      if (!view.is_quiesced) return unchanged(state);
      return transition(state, { phase: { ...common, name: 'marking', from: committed } });
    case 'marking':
      // The core ignores a proposal while it has another one open, so each poll repeats it.
      if (active.at < phase.from) return propose(state, { version, is_provisional: true });
      return transition(state, { phase: { ...common, name: 'saving' } }, { type: 'save' });
    case 'saving':
      if (event.type === 'save-failed') return fail(state, view, `cannot save a snapshot: ${event.reason}`);
      if (event.type !== 'saved') return unchanged(state);
      return transition(state, { phase: { ...common, name: 'distributing', end: event.entry } });
    case 'distributing':
      return awaitMajority(state, { ...common, name: 'activating', end: phase.end }, phase.end, view);
    case 'activating':
      return propose(state, { version, from: phase.end });
  }
}

function propose(state: UpgradeState, change: VersionChange): Transition {
  return transition(state, undefined, { type: 'propose', change });
}

/** No application can start without that snapshot afterwards, so it must survive the loss of this node. */
function awaitMajority(state: UpgradeState, next: UnifyingPhase, end: Entry, view: View): Transition {
  const { copies, is_awaited } = countCopies(view, end);
  if (copies >= quorumSize(view.voters.length)) return transition(state, { phase: next });
  return is_awaited ? unchanged(state) : fail(state, view, 'too few members fetched the snapshot');
}

function finish(state: UpgradeState, phase: UnifyingPhase): Transition {
  if (phase.name !== 'activating') return backToServing(state);
  return backToServing(state, { type: 'unified', from: phase.end });
}

function fail(state: UpgradeState, { now_ms }: View, reason: string): Transition {
  const text = `cannot give all members the state of the leader's application: ${reason}; retrying in a minute`;
  const failed = { ...state, retry_at_ms: now_ms + RETRY_MS };
  return backToServing(failed, { type: 'warn', code: 'version-waits', text });
}
