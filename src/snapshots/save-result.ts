import type { PendingAction } from '../core/types/pending-action.js';

/** What a node learns when its application has saved a file. */
export interface SaveResult {
  /** The alarms and calls that were pending at the saved entry. */
  readonly open: readonly PendingAction[];
  /** The application's own digest of the saved state, if it supplies one (spec.md, "Audits"). */
  readonly digest?: string | undefined;
}
