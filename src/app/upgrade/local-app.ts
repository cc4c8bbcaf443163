/** Describes the local application to `state-machine.ts`. */
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import { isMarkedSkipped } from '../../core/safety/learner.js';
import type { AgentState } from '../../core/state/state.js';
import { runsActiveVersion } from '../../core/state/versions.js';
import { mayBegin, respectsSkips } from '../../core/types/app-version.js';
import type { Application } from '../runtime/application.js';
import type { Crash, LocalApp, SaveAbility } from './state.js';

/** A snapshot up to this size is saved within milliseconds. */
export const SMALL_STATE_BYTES = 4 * 1024 * 1024;

export type InspectedApp = Pick<
  Application,
  | 'version'
  | 'is_version_confirmed'
  | 'is_standby'
  | 'summary'
  | 'features'
  | 'applied'
  | 'wants_time'
  | 'unsaved_crash'
  | 'unsaved_obstacle'
  | 'is_replaced'
  | 'is_stopped'
>;

export type InspectedSnapshots = Pick<NodeSnapshots, 'newest' | 'state_bytes' | 'can_save'>;

export function localAppOf(
  state: AgentState,
  application: InspectedApp,
  snapshots: InspectedSnapshots,
): Omit<LocalApp, 'may_activate'> {
  return {
    version: application.version,
    is_confirmed: application.is_version_confirmed,
    ability: abilityOf(state, application, snapshots),
    saves: 'saves' in application.summary && application.summary.saves,
    applied: application.applied,
    lacks_time: application.wants_time === true && state.learner.time === undefined,
    saved: snapshots.newest,
    is_small: snapshots.state_bytes <= SMALL_STATE_BYTES,
    crash: crashOf(state, application, snapshots),
    obstacle: obstacleOf(state, application),
    is_stopped: application.is_stopped,
    is_replaced: application.is_replaced,
  };
}

function abilityOf(state: AgentState, application: InspectedApp, snapshots: InspectedSnapshots): SaveAbility {
  const { summary, features, is_standby } = application;
  if (!('saves' in summary) || is_standby || !runsActiveVersion(state)) return 'unable';
  if (summary.state === 'stopped' || summary.state === 'failing') return 'unable';
  if (summary.hanging_entry !== null) return 'failed';
  // Snapshots need a configuration entry, and a diverged state must not reach other nodes.
  const may_save = state.learner.configuration !== undefined && summary.differs_at === undefined;
  if (!may_save || features.lacks_save === true) return 'lacks-save';
  if (snapshots.can_save) return 'can-save';
  return summary.state !== 'connected' && summary.has_failed === true ? 'failed' : 'busy';
}

/** The entry that crashes the active version, if a snapshot just before it would be new. */
function crashOf(
  { learner }: AgentState,
  { unsaved_crash: entry }: InspectedApp,
  snapshots: InspectedSnapshots,
): Crash | undefined {
  const { active_version, skips } = learner;
  if (entry === undefined || active_version === undefined || !mayBegin(active_version, entry)) {
    return undefined;
  }
  if (entry <= snapshots.newest || isMarkedSkipped(learner, entry)) return undefined;
  return { entry, is_within_skip: !respectsSkips(skips, entry) };
}

/** The application's obstacle, if the active version could start from a snapshot just before it. */
function obstacleOf({ learner }: AgentState, { unsaved_obstacle }: InspectedApp): LocalApp['obstacle'] {
  const { active_version, skips } = learner;
  if (unsaved_obstacle === undefined || active_version === undefined) return undefined;
  const { entry } = unsaved_obstacle;
  return mayBegin(active_version, entry) && respectsSkips(skips, entry) ? unsaved_obstacle : undefined;
}
