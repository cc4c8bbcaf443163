import { entry as entryOf } from '../types/ids.js';
import {
  isActiveVersion,
  respectsSkips,
  mayBegin,
  type ActiveVersion,
  type Skip,
} from '../types/app-version.js';
import type { Event } from '../types/event.js';
import type { Outbox } from '../state/outbox.js';
import type { LearnerState } from '../state/learner-state.js';
import type { AgentState } from '../state/state.js';
import { runsActiveVersion, knowsVersion } from '../state/versions.js';
import { isBehind } from '../liveness/catchup.js';
import {
  hasExecuted,
  onAppAttached,
  onAppDetached,
  onAppResponse,
  onSkipped,
  restoreResponses,
} from './responses.js';
import * as reads from './reads.js';

/** Handles attaching and detaching of the application, and version changes (spec.md, "Applications"). */

type Attached = Event & { readonly type: 'app-attached' };

/** Events from the application, or from the node on its behalf. */
type AppEvent = Event & {
  readonly type:
    | ('app-attached' | 'app-version' | 'app-confirmed' | 'app-busy' | 'app-detached' | 'app-response')
    | ('app-doubted' | 'app-required' | 'app-window' | 'app-invalid' | 'recalled' | 'read-answered');
};

export function handle(agent: AgentState, out: Outbox, event: AppEvent): void {
  switch (event.type) {
    case 'app-attached':
      return onAttached(agent, out, event);
    case 'app-version':
      return onVersion(agent, out, event.version);
    case 'app-confirmed':
      agent.clients.answers.is_confirmed = event.is_confirmed;
      return;
    case 'app-doubted':
      agent.clients.answers.is_doubted = event.is_doubted;
      if (event.from !== undefined) agent.clients.answers.cache.cut(event.from);
      return;
    case 'app-required':
      agent.clients.answers.is_required = true;
      return;
    case 'app-busy':
      agent.clients.answers.busy = event.busy;
      return;
    case 'app-window':
      agent.clients.answers.window = event.window;
      return;
    case 'app-invalid':
      agent.clients.answers.invalid = { entry: event.entry, reason: event.reason };
      return;
    case 'recalled':
      return restoreResponses(agent, event.answers);
    case 'app-detached':
      onAppDetached(agent, out, event.expected);
      if (!event.expected) reads.onReaderGone(agent, out);
      return;
    case 'app-response':
      return onAppResponse(agent, out, event);
    case 'read-answered':
      return reads.onReadAnswered(agent, out, event.ticket, event.value);
  }
}

function onVersion(agent: AgentState, out: Outbox, version: string | undefined): void {
  agent.clients.answers.version = version;
  if (!runsActiveVersion(agent)) detachApplication(agent, out);
}

/**
 * Attaches an application only if it runs the active version and started from a state that is valid for that
 * version.
 */
function onAttached(agent: AgentState, out: Outbox, event: Attached): void {
  const { active_version, skips } = agent.learner;
  if (active_version !== undefined && !mayServe(active_version, event)) {
    return out.ignore('waiting-version', 'ignoring an application that does not run the active version');
  }
  if (!respectsSkips(skips, event.state ?? event.first)) {
    return out.ignore('skipped-entry', 'ignoring an application whose state includes a skipped entry');
  }
  onAppAttached(agent, out, event.first);
  reads.onReaderAttached(agent, out, event.reads === true, event.reads_suspended === true);
}

function mayServe(active_version: ActiveVersion, { first, version, state = first }: Attached): boolean {
  return isActiveVersion(active_version, version) && mayBegin(active_version, state);
}

/**
 * Whether this node knows the active version. Until it has applied the entries that it is missing, one of
 * them may activate another version, so local responses may differ from those that clients received.
 */
export function hasReadVersion(agent: AgentState): boolean {
  const { learner, proposer } = agent;
  if (learner.active_version !== undefined) return true;
  return proposer.term === undefined ? !isBehind(agent) : knowsVersion(agent);
}

/** Reacts to version changes and skips that were applied since `before`. */
export function onLogged(
  agent: AgentState,
  out: Outbox,
  before: Pick<LearnerState, 'active_version' | 'skips'>,
): void {
  const { active_version } = agent.learner;
  if (active_version !== undefined && active_version.at !== before.active_version?.at) {
    onVersionNamed(agent, out, active_version);
  }
  onSkips(agent, out, before.skips);
}

/** The log activated another version. Detaches the local application unless it runs that version. */
function onVersionNamed(agent: AgentState, out: Outbox, { from, void_from }: ActiveVersion): void {
  const { answers } = agent.clients;
  if (void_from !== undefined) answers.cache.cut(void_from);
  if (runsActiveVersion(agent)) return;
  // Peers use this cache to learn which responses clients received. From `from` on, the local responses are
  // not those.
  answers.cache.cut(from ?? entryOf(0));
  detachApplication(agent, out);
}

/** Stops using the local application, if any, for responses and reads. */
function detachApplication(agent: AgentState, out: Outbox): void {
  const { answers } = agent.clients;
  if (answers.app === 'attached') onAppDetached(agent, out, true);
  answers.answered = entryOf(0);
  reads.dropReads(agent, out);
}

/**
 * Handles the skips added since `before`. An application that has executed a skipped entry is detached and
 * must restart.
 */
function onSkips(agent: AgentState, out: Outbox, before: readonly Skip[]): void {
  const { answers } = agent.clients;
  for (const { entry } of agent.learner.skips.slice(before.length)) {
    const is_past = answers.app === 'attached' && hasExecuted(agent, entry);
    onSkipped(agent, out, entry);
    if (is_past) detachApplication(agent, out);
  }
}
