import { DRAIN_TIMEOUT_MS } from '../app/calls/calls.js';
import { FINAL_SNAPSHOT_MS } from '../app/upgrade/final-snapshot.js';
import type { Application } from '../app/runtime/application.js';
import type { Versions } from '../app/upgrade/versions.js';
import type { Tiebreaker } from '../cluster/tiebreaker/tiebreaker.js';
import type { AgentState } from '../core/state/state.js';
import type { NodeBackup } from './backup/node-backup.js';

/** What has asked the node to stop: a signal or the embedding program, or a Done message. */
export type StopRequest = 'stop' | 'done';

/** The components that take part in an orderly stop. */
export interface LeavingNode {
  readonly state: AgentState;
  readonly application: Pick<Application, 'commitLast' | 'end'>;
  readonly versions: Pick<Versions, 'leave'>;
  /** Whether the node has call targets. */
  readonly makes_calls: boolean;
  readonly backup?: Pick<NodeBackup, 'beforeStop' | 'awaitTimeline'> | undefined;
  readonly tiebreaker?: Tiebreaker | undefined;
  /** Whether the node has failed in the meantime. */
  readonly hasEnded: () => boolean;
}

/**
 * Performs the part of an orderly stop during which the node still votes. Done waits only for what a new
 * application version needs, and not for calls, the backup or the tiebreaker.
 */
export async function leave(node: LeavingNode, request: StopRequest): Promise<void> {
  const { state, application, versions, makes_calls, backup, tiebreaker, hasEnded } = node;
  if (request === 'done') {
    await versions.leave({ limit_ms: FINAL_SNAPSHOT_MS, is_prompt: true });
    if (!hasEnded()) await application.commitLast();
    return;
  }
  backup?.beforeStop();
  const led = state.proposer.term !== undefined;
  await tiebreaker?.beginStop();
  await versions.leave({
    limit_ms: FINAL_SNAPSHOT_MS + (makes_calls ? DRAIN_TIMEOUT_MS : 0),
    is_prompt: false,
    beforeClose: backup && (() => backup.awaitTimeline()),
  });
  if (!hasEnded()) await tiebreaker?.awaitDemotion();
  if (!hasEnded()) await application.commitLast();
  // Keep the listener open while the application exits, so that late clients are redirected to the new
  // leader.
  if (led && !hasEnded()) await application.end();
}
