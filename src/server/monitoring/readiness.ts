import { isBehind } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { AgentState } from '../../core/state/state.js';
import type { AppSummary } from '../app/app-summary.js';
import { NOT_RUNNING } from '../members/program-status.js';

/** Facts that decide whether a request would be answered, beside the protocol's state. */
export interface Circumstances {
  readonly app: AppSummary;
  /** Why nobody is answered as another version of the application decides; undefined: they are. */
  readonly other_version: string | undefined;
  /** Why that couldn't go on in the place of the leader's; undefined: it could. */
  readonly no_substitute: string | undefined;
  /** Whether clients are turned away, as all places are taken. */
  readonly isFull: boolean;
  /** What a peer says that is in the way there; empty: nothing. */
  readonly obstacleOf: (peer: AgentIndex) => string;
}

const NO_LEADER = 'no leader is known';
const BEHIND = 'entries that are chosen are still missing here';
const FULL = 'all places for clients are taken';

/** As a restored node that was started without the flags that it had before. */
const NO_APPLICATION =
  'an application has answered the requests in the log, and this node runs none: start it with --app, or with --run, --keep and --front, as before';

/** These name nobody, and nothing that a stranger could use. */
const OPEN_REASONS: ReadonlySet<string> = new Set([NO_LEADER, BEHIND, FULL, NOT_RUNNING]);

/** The reason as it is told to who has shown no token, where the node has a key. */
export function forStrangers(reason: string): string {
  return OPEN_REASONS.has(reason)
    ? reason
    : 'the reason is told to who shows a token: "paxosd status --as FILE"';
}

/** Why a request that comes to this node now would not be answered soon; undefined: it would. */
export function whyNotReady(state: AgentState, circumstances: Circumstances): string | undefined {
  const leader = knownLeader(state);
  const isLeading = state.proposer.reign !== undefined;
  if (state.obstacle !== undefined && (isLeading || leader === undefined)) return state.obstacle.text;
  if (leader === undefined) return NO_LEADER;
  if (isBehind(state)) return BEHIND;
  if (circumstances.isFull) return FULL;
  if (isLeading) {
    // It answers for everybody, and the application for it.
    const { app, other_version } = circumstances;
    if (other_version !== undefined) return other_version;
    if (!state.config.has_app && state.learner.deciding !== undefined) return NO_APPLICATION;
    return app.state === 'none' ? undefined : (app.obstacle ?? undefined);
  }
  const there = circumstances.obstacleOf(leader);
  if (there !== '') return `the leader can't answer: ${there}`;
  // An operator who replaces one machine after the other is to stop here, while others still answer.
  return circumstances.no_substitute;
}
