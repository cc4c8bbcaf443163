import { isBehind } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { AgentState } from '../../core/state/state.js';
import type { AppSummary } from '../../app/runtime/app-summary.js';
import { NOT_RUNNING } from '../../cluster/members/program-status.js';
import { memberAt } from '../../core/types/membership.js';

/** The inputs of `whyNotReady` that are not part of the core's state. */
export interface ReadinessInputs {
  readonly app: AppSummary;
  /** Why requests wait because another version of the application is active; undefined if they do not. */
  readonly other_version: string | undefined;
  /** Why this node's application could not replace the leader's; undefined if it could. */
  readonly no_substitute: string | undefined;
  /** Why responses time out under `--backup-sync`, if they do. */
  readonly unsynced?: string | undefined;
  /** Whether the limit on client connections is reached. */
  readonly isFull: boolean;
  /** The reason why a peer is not ready, by its own report; empty if it is ready. */
  readonly obstacleOf: (peer: AgentIndex) => string;
}

const NO_LEADER = 'no leader is known';
const BEHIND = 'this node is catching up with the log';
const DEMOTED = 'this node is demoted, and is ready when it votes again';
const FULL = 'the limit on client connections is reached';

/** As on a restored node that was started without its former flags. */
export const NO_APPLICATION =
  'the cluster has an application, but this node runs none: start it with --app, or with --run, --keep and --front, like the others';

/** `whyUnfit` recognizes the beginning of this text. */
export const NO_SPACE =
  'the data volume is full, so this node exits when its journal grows. Free space on it';

/** These reasons reveal nothing that an unauthenticated client could use. */
const PUBLIC_REASONS: ReadonlySet<string> = new Set([NO_LEADER, BEHIND, DEMOTED, FULL, NOT_RUNNING]);

/** Returns the reason as a node with a key shows it to an unauthenticated client. */
export function forStrangers(reason: string): string {
  return PUBLIC_REASONS.has(reason) ? reason : 'the reason requires a token: "paxosd status --as FILE"';
}

/** Whether the log has an active application version, and this node has neither `--app` nor a connected application. */
export function lacksApplication({ config, learner }: AgentState, app: AppSummary): boolean {
  return (
    !config.has_app && config.is_witness !== true && learner.deciding !== undefined && app.state === 'none'
  );
}

/** Returns why a request to this node would not get a prompt response, or undefined if it would. */
export function whyNotReady(state: AgentState, inputs: ReadinessInputs): string | undefined {
  const leader = knownLeader(state);
  const isLeading = state.proposer.reign !== undefined;
  if (state.obstacle !== undefined && (isLeading || leader === undefined)) return state.obstacle.text;
  if (leader === undefined) return NO_LEADER;
  if (isBehind(state)) return BEHIND;
  // A rolling restart must not continue with the only voter.
  if (memberAt(state.learner.membership, state.config.self)?.demoted_ms !== undefined) return DEMOTED;
  if (inputs.isFull) return FULL;
  if (inputs.unsynced !== undefined) return inputs.unsynced;
  if (isLeading) {
    const { app, other_version } = inputs;
    if (other_version !== undefined) return other_version;
    if (!state.config.has_app && state.learner.deciding !== undefined) return NO_APPLICATION;
    return app.state === 'none' ? undefined : (app.obstacle ?? undefined);
  }
  const reason = inputs.obstacleOf(leader);
  if (reason !== '') return `the leader is not ready: ${reason}`;
  // This stops a rolling restart at the first bad node, while the others still serve.
  return state.obstacle?.text === NO_APPLICATION ? NO_APPLICATION : inputs.no_substitute;
}
