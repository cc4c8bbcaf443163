import type { LearnerState } from '../../core/state/learner-state.js';
import { mayBegin, respectsSkips } from '../../core/types/app-version.js';
import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { StoredSnapshot } from '../../snapshots/snapshots.js';

/** What the snapshots of a node need to know about its audits (docs/design/audits.md). */
export interface SnapshotAudits {
  /** Whether two members can compare their states now. */
  readonly is_available: boolean;
  /** Whether this node would be one of them. */
  readonly takes_part: boolean;
  /** The snapshots up to this entry are verified. */
  readonly verified_to: Entry;
  /** Whether the application's state has differed or is contested, so that its unverified snapshots may be wrong too. */
  readonly is_suspect: boolean;
  /** Whether a rebuild is in progress, or may follow from another member's. */
  readonly may_rebuild: boolean;
  /** Resolves to the reason if a saved file is a damaged database. */
  damageOf(file: string): Promise<string | undefined>;
  /** Requests an audit, whose draft becomes a snapshot if `retains`. Resolves when it has ended or is overdue. */
  verify(retains: boolean): Promise<void>;
}

export const NO_AUDITS: SnapshotAudits = {
  is_available: false,
  takes_part: false,
  verified_to: entryOf(0),
  is_suspect: false,
  may_rebuild: false,
  damageOf: () => Promise.resolve(undefined),
  verify: () => Promise.resolve(),
};

type LogState = Pick<LearnerState, 'first' | 'active_version' | 'skips'>;

/** Whether the active version can start from the snapshot of this entry, and continue with the local log. */
export function isCurrent(entry: Entry, { first, active_version, skips }: LogState): boolean {
  if (entry < first || !respectsSkips(skips, entry)) return false;
  return active_version === undefined || mayBegin(active_version, entry);
}

/** The newest of `snapshots` that is verified and current. */
export function newestVerified(
  snapshots: readonly StoredSnapshot[],
  { verified_to }: Pick<SnapshotAudits, 'verified_to'>,
  learner: LogState,
): StoredSnapshot | undefined {
  return snapshots.findLast(({ entry }) => entry <= verified_to && isCurrent(entry, learner));
}
