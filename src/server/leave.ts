import type { Application } from '../app/runtime/application.js';
import type { Versions } from '../app/upgrade/versions.js';
import type { Handover } from '../cluster/members/handover.js';
import type { Tiebreaker } from '../cluster/tiebreaker/tiebreaker.js';
import type { AgentState } from '../core/state/state.js';
import type { NodeBackup } from './backup/node-backup.js';

/** What has asked the node to stop: a signal or the embedding program, or a Done message. */
export type StopRequest = 'stop' | 'done';

/** The components that take part in an orderly stop. */
export interface LeavingNode {
  readonly state: AgentState;
  readonly application: Pick<Application, 'end'>;
  readonly versions: Pick<Versions, 'beforeStop'>;
  readonly handover: Pick<Handover, 'beforeStop'>;
  readonly backup?: Pick<NodeBackup, 'beforeStop' | 'awaitTimeline'> | undefined;
  readonly tiebreaker?: Tiebreaker | undefined;
  /** Whether the node has failed in the meantime. */
  readonly hasEnded: () => boolean;
}

/** Performs the part of an orderly stop during which the node still votes. */
export async function leave(node: LeavingNode, request: StopRequest): Promise<void> {
  const { state, application, versions, handover, backup, tiebreaker, hasEnded } = node;
  if (request === 'done') return;
  backup?.beforeStop();
  const led = state.proposer.term !== undefined;
  await tiebreaker?.beginStop();
  await handover.beforeStop();
  if (!hasEnded()) await backup?.awaitTimeline();
  if (!hasEnded()) await versions.beforeStop(tiebreaker?.has_partner);
  if (!hasEnded()) await tiebreaker?.awaitDemotion();
  // Keep the listener open while the application exits, so that late clients are redirected to the new
  // leader.
  if (led && !hasEnded()) await application.end();
}
