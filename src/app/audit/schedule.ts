/** Decides when the leader begins an audit. */

/** A write to a small state is audited after this time. */
const WRITE_DELAY_MS = 10_000;

/** Routine audits of a large state take at most 2% of each node's time. */
const INTERVAL_PER_COST = 50;

/** Those of a small state may take 5%, so that a slow machine also finds an edit after about `WRITE_DELAY_MS`. */
const SMALL_INTERVAL_PER_COST = 20;

/** Requested audits take at most a fifth, and are at least `MIN_INTERVAL_MS` apart. */
const REQUESTED_INTERVAL_PER_COST = 5;
const MIN_INTERVAL_MS = 500;

/** A database can be edited or damaged without any write. */
const IDLE_INTERVAL_MS = 24 * 3_600_000;

/** Each difference causes a repair, so the intervals double while differences recur, up to this many times. */
export const MAX_DOUBLINGS = 8;

export interface AuditSituation {
  /** The time since the last audit ended, or since the node started. */
  readonly since_audit_ms: number;
  /** The time since the first entry that no audit covers; undefined if there is none. */
  readonly since_write_ms: number | undefined;
  /** The time that the slowest member needed for the last audit. */
  readonly cost_ms: number;
  /** See `SMALL_STATE_BYTES`. */
  readonly is_small: boolean;
  /** Whether the application's `save` delays requests, so that a failover might have to wait for it. */
  readonly is_slow: boolean;
  readonly doublings: number;
  /** The most urgent request of a member. */
  readonly wants: 'nothing' | 'audit' | 'snapshot';
}

export function isAuditDue(situation: AuditSituation): boolean {
  const { since_audit_ms, since_write_ms, cost_ms, is_small, is_slow, doublings, wants } = situation;
  const backoff = 2 ** doublings;
  const per_cost = is_small && !is_slow ? SMALL_INTERVAL_PER_COST : INTERVAL_PER_COST;
  const routine_ms = backoff * Math.max(WRITE_DELAY_MS, per_cost * cost_ms);
  const requested_ms = backoff * Math.max(MIN_INTERVAL_MS, REQUESTED_INTERVAL_PER_COST * cost_ms);
  // The growth of the log already spaces snapshots by their cost.
  if (wants === 'snapshot' && since_audit_ms >= (backoff - 1) * MIN_INTERVAL_MS) return true;
  if (wants === 'audit' && since_audit_ms >= (is_slow ? routine_ms : requested_ms)) return true;
  if (since_write_ms === undefined) return since_audit_ms >= IDLE_INTERVAL_MS;
  return since_write_ms >= WRITE_DELAY_MS && since_audit_ms >= routine_ms;
}
