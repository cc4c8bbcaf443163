import type { Role } from '../../core/types/membership.js';
import type { BackupView } from '../backup/status.js';
import type { KeptStatus } from '../../cluster/program/program-status.js';
import type { Presence } from '../../cluster/members/member-list.js';
import type { NodeEvent } from './node-event.js';
import type { Problem } from './problem.js';
import type { ProgramNotes } from './program/notes.js';
import type { Plots, SelfReport } from './self-report.js';

/** One node's view of the cluster, as shown on the status page at `/`. Times are in milliseconds. */
export interface ClusterView {
  /** The ID of the reporting member. */
  readonly asked: number;
  /** The cluster's name for `paxosd setup`, if that member runs as `paxosd@NAME`. */
  readonly name?: string | undefined;
  /** Null if no leader is known. */
  readonly leader: number | null;
  /**
   * The number of voters, how many are reachable, and how many more may fail (negative if quorum is lost).
   */
  readonly voters: number;
  readonly answering: number;
  readonly may_fail: number;
  readonly members: readonly MemberView[];
  /** The managed program; null if there is none. */
  readonly kept: KeptView | null;
  /** The requests to the log. With a managed program they are paxosd's own. */
  readonly plots: Plots;
  /** The responses of a managed program, and their wait for replication. */
  readonly client_plots?: Plots;
  /** Newest first. */
  readonly events: readonly EventView[];
  /**
   * Notes on differing application versions. They are separate from `troubles` because an upgrade is not a
   * problem.
   */
  readonly versions: readonly string[];
  /** What audits have shown about the application's states; absent if no member takes part in them. */
  readonly audit?: AuditView | undefined;
  /** A note if another voter would be a much faster leader. With a managed program, `kept` has such a note. */
  readonly placement?: string | undefined;
  /** Summary of the application's alarms; empty if there are none. */
  readonly alarms: string;
  /** Summary of the application's pending calls; empty if there are none. */
  readonly calls: string;
  /** Summary of the continuous backup; absent if there is none. */
  readonly backup?: string;
  /** The same as fields. */
  readonly backup_state?: BackupView;
  /** Current problems, most severe first. */
  readonly troubles: readonly Problem[];
}

export interface AuditView {
  /** The latest entry at which states were equal, and the IDs of the members that report this; null if none does. */
  readonly equal: {
    readonly entry: number;
    readonly age_ms: number;
    readonly members: readonly number[];
  } | null;
  /** The same in sentences, with the other members and why they were not compared. */
  readonly text: string;
  /** The followers that were repaired. */
  readonly notes: readonly string[];
}

export interface MemberView {
  readonly id: number;
  readonly address: string;
  readonly role: Role;
  /** As in `MemberStatus`. */
  readonly demoted?: true | undefined;
  readonly witness?: true | undefined;
  /** A description of its activity, for display. */
  readonly state: string;
  readonly presence: Presence;
  /** Why the cluster continues without this running member: `isolated` or `too-slow`. */
  readonly exclusion?: string;
  /** Whether it is known to be caught up. */
  readonly keeps_up: boolean;
  readonly leads: boolean;
  /** Its lag in entries; null if that is unknown. */
  readonly behind: number | null;
  readonly last_heard_ms_ago: number | null;
  readonly release: string | null;
  /** The member's own report; null if it did not respond or its release has no reports. */
  readonly report: Pick<
    SelfReport,
    'ready' | 'connections' | 'journal_bytes' | 'disk' | 'flush_ms' | 'uptime_ms'
  > | null;
}

/** Location and state of the managed program. `connections` is the primary's count. */
export interface KeptView extends Omit<KeptStatus, 'runs_on'>, ProgramNotes {
  /** The ID of the primary; null if the program is not running. */
  readonly member: number | null;
  /** The primary's causes of slow responses, each with a remedy. */
  readonly costly?: readonly string[];
  /** The last failover in a sentence; absent if the reporting node knows of none. */
  readonly last_failover?: string;
}

export interface EventView {
  readonly ago_ms: number;
  readonly kind: NodeEvent['kind'];
  readonly text: string;
}
