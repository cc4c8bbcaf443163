import type { Condition } from '../../cluster/conditions/condition.js';
import type { Entry } from '../../core/types/ids.js';

/** What a child application needs to know about the audits of its state. `../audit/audits.ts` implements it. */
export interface Auditor {
  /** The application receives no entry from this one on. */
  readonly limit: Entry | undefined;
  /** Whether its state has differed or is being checked, and no audit has found it equal since. */
  readonly has_finding: boolean;
  /** Whether this node still runs a process whose state a repair is replacing. */
  readonly is_condemned: boolean;
  /** Whether a challenged leader has yet to set its state aside. Until then, a restart must resume that state. */
  readonly is_conceding: boolean;
  /** The entry at which its state or its response differs, if it must not serve clients for that reason. */
  readonly differs_at: Entry | undefined;
  /** The same for display. */
  readonly condition: Condition | undefined;
  /** The snapshot that it loads instead of the newest, which may contain the difference. */
  readonly base: Entry | undefined;
  /** Called when a new process has connected, before it executes an entry. */
  onAttached(): void;
  /** Called when a response has differed. */
  onDiverged(): void;
}
