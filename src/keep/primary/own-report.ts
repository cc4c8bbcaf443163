/**
 * Derives the parts of a node's report on which the other members base a failover: whether the program runs
 * here, and whether this node may be promoted. These are pure functions of the state machine's state and of
 * local findings.
 */
import type { ProgramCondition, ReplicationReport } from '../../cluster/program/program-status.js';
import { isFailing, isLeaving } from './state-machine.js';
import type { ProgramState } from './state.js';

/** What a node has found out about itself, apart from its `ProgramState`. */
export interface Findings {
  /** Whether the program accepts clients here. */
  readonly is_serving: boolean;
  /** Why the program must not run here. */
  readonly ineligible: string | undefined;
  /** Why it might not work here. Such a node is promoted only if no other is eligible. */
  readonly warning: string | undefined;
  /** Whether the program has failed here, or another process has its port or files. */
  readonly expects_failure: boolean;
  /**
   * Whether it has exceeded its start timeout, its replication has failed repeatedly, or it is too slow even
   * for a switchover.
   */
  readonly needs_failover: boolean;
  /**
   * Whether it is the primary, and has been isolated for the grace period. The leader may not check links
   * itself.
   */
  readonly is_cut_off: boolean;
  /** See `ProgramData.delays_promotion`. */
  readonly delays_promotion: boolean;
  /** `draining`: the node stops, but still waits for the requests in progress. */
  readonly lifecycle: 'running' | 'draining' | 'stopping';
}

export type EligibilityReport = Pick<ReplicationReport, 'is_failing' | 'problem' | 'is_warning'>;

export function eligibilityReport(state: ProgramState, findings: Findings): EligibilityReport {
  const { ineligible, warning, expects_failure } = findings;
  if (ineligible !== undefined) return { is_failing: true, problem: ineligible };
  const is_warning = warning !== undefined && !expects_failure;
  return {
    is_failing: declinesPromotion(state, findings),
    problem: warning,
    ...(is_warning && { is_warning }),
  };
}

/** Whether the leader should promote another member, although no condition makes this node ineligible. */
function declinesPromotion(state: ProgramState, findings: Findings): boolean {
  // During a switchover this node promotes its successor itself, after replicating the last commits.
  const is_shutting_down = findings.lifecycle === 'stopping' && !isLeaving(state);
  // A program that has recovered must not be moved because of its earlier failures.
  const is_failing = isFailing(state) && !findings.is_serving;
  return (
    findings.delays_promotion ||
    is_shutting_down ||
    is_failing ||
    findings.needs_failover ||
    findings.is_cut_off
  );
}

/** Returns undefined unless this node is the primary. `run` is the condition of the program's current run. */
export function programCondition(
  state: ProgramState,
  run: ProgramCondition | undefined,
): ProgramCondition | undefined {
  const { primary } = state;
  if (primary === undefined) return undefined;
  if (primary.is_paused) return 'paused';
  if (isLeaving(state)) return 'stopping';
  return primary.stage === 'resting' ? 'failed' : (run ?? 'starting');
}

/**
 * Returns the epoch in which clients can use the program on this node, or 0. With a quorum, a pause lasts
 * only until the next commit, so a slow primary stays routable. Without one, the node may have been replaced.
 */
export function servedEpoch(
  { primary, program }: ProgramState,
  is_serving: boolean,
  has_quorum: boolean,
): number {
  const is_available = program === 'running' || (program === 'paused' && has_quorum);
  return is_serving && is_available ? (primary?.epoch ?? 0) : 0;
}
