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

/** The application comes and goes, and another version of it takes over (spec.md, "Applications"). */

type Attached = Event & { readonly type: 'app-attached' };

/** All that the application, or the node for it, can say. */
type AppEvent = Event & {
  readonly type:
    | ('app-attached' | 'app-version' | 'app-busy' | 'app-detached' | 'app-response')
    | ('recalled' | 'read-answered');
};

export function handle(agent: AgentState, out: Outbox, event: AppEvent): void {
  switch (event.type) {
    case 'app-attached':
      return onAttached(agent, out, event);
    case 'app-version':
      agent.clients.answers.version = event.version;
      // One may be here that was taken for another.
      if (!runsActiveVersion(agent)) detachApplication(agent, out);
      return;
    case 'app-busy':
      agent.clients.answers.busy = event.busy;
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

/** An application is there. Its answers count if it is of the version that decides, and has begun with a state of that version. */
function onAttached(agent: AgentState, out: Outbox, event: Attached): void {
  const { deciding, skips } = agent.learner;
  if (deciding !== undefined && !mayServe(deciding, event))
    return out.ignore('waiting-version', 'ignoring an application that does not run the active version');
  if (!respectsSkips(skips, event.state ?? event.first))
    return out.ignore('skipped-entry', 'ignoring an application whose state includes a skipped entry');
  onAppAttached(agent, out, event.first);
  reads.onReaderAttached(agent, out, event.reads === true);
}

function mayServe(deciding: ActiveVersion, { first, version, state = first }: Attached): boolean {
  return isActiveVersion(deciding, version) && mayBegin(deciding, state);
}

/**
 * Whether what an application here has answered can be what clients were told. It isn't as long as the log may name another version, in an
 * entry that this node has yet to read.
 */
export function hasReadVersion(agent: AgentState): boolean {
  const { learner, proposer } = agent;
  if (learner.deciding !== undefined) return true;
  return proposer.reign === undefined ? !isBehind(agent) : knowsVersion(agent);
}

/** Perhaps the log says more of the application than `before`. */
export function onLogged(
  agent: AgentState,
  out: Outbox,
  before: Pick<LearnerState, 'deciding' | 'skips'>,
): void {
  const { deciding } = agent.learner;
  if (deciding !== undefined && deciding.at !== before.deciding?.at) onVersionNamed(agent, out, deciding);
  onSkips(agent, out, before.skips);
}

/** The log names another version than before. The application that is here answers nobody from now on, if it isn't of that one. */
function onVersionNamed(agent: AgentState, out: Outbox, { from, void_from }: ActiveVersion): void {
  const { answers } = agent.clients;
  if (void_from !== undefined) answers.given.cut(void_from);
  if (runsActiveVersion(agent)) return;
  // Others ask what clients were told: from there on that isn't what an application here has answered.
  answers.given.cut(from ?? entryOf(0));
  detachApplication(agent, out);
}

/** The application that may be here answers nobody any more. */
function detachApplication(agent: AgentState, out: Outbox): void {
  const { answers } = agent.clients;
  if (answers.app === 'attached') onAppDetached(agent, out, true);
  answers.answered = entryOf(0);
  reads.dropReads(agent, out);
}

/** Perhaps the log says of further entries than `before` that they are passed over. An application that has executed one begins anew. */
function onSkips(agent: AgentState, out: Outbox, before: readonly Skip[]): void {
  const { answers } = agent.clients;
  for (const { entry } of agent.learner.skips.slice(before.length)) {
    const isPast = answers.app === 'attached' && hasExecuted(agent, entry);
    onSkipped(agent, out, entry);
    if (isPast) detachApplication(agent, out);
  }
}
