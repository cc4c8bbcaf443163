import type { SnapshotOrigin } from '../core/types/app-version.js';
import type { Entry } from '../core/types/ids.js';
import type { PendingAction } from '../core/types/pending-action.js';

/** An application snapshot to load. */
export interface LoadFile {
  /** The snapshot covers all entries below this. */
  readonly entry: Entry;
  readonly file: string;
  /** Absent outside a cluster, as in a rehearsal. */
  readonly origin?: SnapshotOrigin;
  /** The logged time at the last covered entry; absent if none had been logged. */
  readonly time_ms?: number | undefined;
  /** Alarms and calls pending at the snapshot. */
  readonly open?: Iterable<PendingAction> | undefined;
}
