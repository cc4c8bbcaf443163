import type { Finding } from '../../journal/application-metadata.js';
import type { StateKind } from '../../snapshots/set-aside-states.js';

/**
 * Why a node's state is not being compared.
 * - `leader-only`: only the leader runs the application.
 * - `no-save`: the application does not support snapshots.
 * - `alone`: no second member can take part, as during an upgrade.
 * - `unable`: its application is not running, is a standby, fails to save, or lacks the disk space.
 * - `slow-save`: it leads, and its `save` would delay clients.
 * - `bytes`: the files differ, which proves nothing without a `digest`.
 */
export const UNCOMPARED_REASONS = [
  'leader-only',
  'no-save',
  'alone',
  'unable',
  'slow-save',
  'bytes',
] as const;

export type UncomparedReason = (typeof UNCOMPARED_REASONS)[number];

/** What audits have demonstrated about a node's state since the node started. */
export interface AuditStatus {
  /** The last audit at which it was equal to that of another node, and the time since then. */
  readonly equal: { readonly entry: number; readonly age_ms: number } | null;
  readonly uncompared: UncomparedReason | null;
  /** Set while its state or one of its responses differs. `detail` names the tables or the damage, if known. */
  readonly doubt: {
    readonly stage: Finding['stage'];
    readonly entry: number;
    readonly is_response: boolean;
    readonly detail: string;
  } | null;
  /** On the leader: the entry of a difference that may be an edit or a clock reading, so the operator must decide. */
  readonly undecided_at: number | null;
  /** On the leader: the entry of a difference that it cannot check, because the program's files have changed. */
  readonly postponed_at: number | null;
  /** The states that repairs have replaced, until the operator deletes their files. See `SetAsideState`. */
  readonly set_aside: readonly {
    readonly kind: StateKind;
    readonly from: number;
    readonly to: number;
    readonly path: string;
  }[];
  /** The number of wrong states that a rebuild has repaired. */
  readonly repairs: number;
}
