import type { Backlog } from './backlog-watch.js';
import type { Role } from '../../core/types/membership.js';
import type { AlarmsStatus } from '../../app/time/format.js';
import type { BackupStatus, BackupView } from '../backup/status.js';
import type { CallsSummary } from '../../app/calls/calls.js';
import type { KeptStatus, ProgramMoved } from '../../cluster/program/program-status.js';
import type { Presence } from '../../cluster/members/member-list.js';
import type { ConditionCode, Suggestion } from '../../cluster/conditions/condition.js';
import type { PortMapping } from '../../cluster/program/port-mappings.js';
import type { WrongSource } from '../../cluster/members/peers.js';

/** One node's view of the cluster, as shown on the status page at `/`. Times are in milliseconds. */
export interface ClusterView {
  /** The ID of the reporting member. */
  readonly asked: number;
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
  /** The responses of a managed program, and their wait for replication. Releases up to 0.5.0 omit it. */
  readonly client_plots?: Plots;
  /** Newest first. */
  readonly events: readonly EventView[];
  /**
   * Notes on differing application versions. They are separate from `troubles` because an upgrade is not a
   * problem.
   */
  readonly versions: readonly string[];
  /** Summary of the application's alarms; empty if there are none. */
  readonly alarms: string;
  /** Summary of the application's pending calls; empty if there are none. */
  readonly calls: string;
  /** Summary of the continuous backup; absent if there is none. */
  readonly backup?: string;
  /** The same as fields. Releases up to 0.5.0 omit it. */
  readonly backup_state?: BackupView;
  /** Current problems, most severe first. */
  readonly troubles: readonly Problem[];
}

export interface MemberView {
  readonly id: number;
  readonly address: string;
  readonly role: Role;
  /** As in `MemberStatus`. Releases up to 0.4.0 omit both. */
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
  /** Its lag in entries; null if it has not reported. */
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
export interface KeptView extends Omit<KeptStatus, 'runs_on'> {
  /** The ID of the primary; null if the program is not running. */
  readonly member: number | null;
  /** The primary's causes of slow responses, each with a remedy. Releases up to 0.5.0 omit it. */
  readonly costly?: readonly string[];
  /** The last failover in a sentence; absent if the reporting node knows of none. */
  readonly last_failover?: string;
  /** Advice if another member would be a much faster primary; absent otherwise. */
  readonly placement?: string;
  /** Names the voters that have not run the program, with the command to try it; absent if there are none. */
  readonly untried?: string;
  /** Names the nodes in HTTP mode that lack `--front-retry`; absent if there are none. */
  readonly default_retry?: string | undefined;
}

/** One value per second, oldest first; null if unknown or if there was nothing to measure. */
export interface Plots {
  readonly answers: readonly (number | null)[];
  readonly median_ms: readonly (number | null)[];
  readonly p99_ms: readonly (number | null)[];
}

export interface EventView {
  readonly ago_ms: number;
  readonly kind: NodeEvent['kind'];
  readonly text: string;
}

/** A problem, its remedy and an optional command for the operator. */
export interface Problem {
  /** The label in `paxosd_problems`, which `problemsOf` adds. Releases up to 0.5.0 omit it. */
  readonly code?: string;
  readonly text: string;
  readonly advice: string;
  readonly command?: string;
  /** The code of another listed problem with the same cause. The page and `paxosd status` show only that one. */
  readonly explained_by?: string;
}

/**
 * The status report that a node sends to the node that serves the status page (spec.md, "Cluster
 * administration").
 */
export interface SelfReport {
  readonly member: number;
  readonly ready: boolean;
  /** Why the node is not ready; null if it is. */
  readonly reason: string | null;
  /** The other fields of that `Condition`. */
  readonly reason_code?: ConditionCode | undefined;
  readonly suggestion?: Suggestion | undefined;
  readonly committed: number;
  readonly uptime_ms: number;
  readonly connections: number;
  readonly journal_bytes: number;
  /** Space on the file system of the data directory; null if unknown. */
  readonly disk: DiskSpace | null;
  /** Approximate duration of the slowest flush in the last minute. */
  readonly flush_ms: number;
  /** The first entry at which its application diverged; null if none is known. */
  readonly differs_at: number | null;
  /** Its application's last invalid response, completing "the application …"; absent up to 0.7.0. */
  readonly invalid_response?: string | undefined;
  /** A key of `SNAPSHOT_FAULTS`, if its application's last snapshot had a fault; absent up to 0.7.0. */
  readonly snapshot_fault?: string | undefined;
  /** The last of repeated failures of `save`, completing "the application …"; absent up to 0.8.0. */
  readonly save_failure?: string | undefined;
  /** Set if its application has not kept up for some time; absent up to 0.8.0. */
  readonly backlog?: Backlog | undefined;
  /** Whether the node is reachable from other machines without a key and without `--insecure`. */
  readonly is_open: boolean;
  /** The managed program; null if there is none. */
  readonly kept: KeptStatus | null;
  readonly alarms: AlarmsStatus;
  /** The application's pending calls. */
  readonly calls: readonly CallsSummary[];
  /** The continuous backup; absent if this node has none. */
  readonly backup?: BackupStatus | undefined;
  /** `sharedSettings`, and the `--front` flags if there are any. Releases up to 0.5.0 omit both. */
  readonly settings?: Readonly<Record<string, string>> | undefined;
  readonly fronts?: readonly PortMapping[] | undefined;
  /** The listen address of the first `--front`. Releases up to 0.7.0 omit it. */
  readonly proxy_address?: string | undefined;
  /** See `hasDefaultRetry`. Releases up to 0.7.0 omit it. */
  readonly has_default_retry?: true;
  /** The shortest recent round trip to a majority of the voters; absent if unknown, and up to 0.6.0. */
  readonly majority_round_trip_ms?: number | undefined;
  /**
   * The members whose datagrams this node drops, because they come from another address than the member's.
   */
  readonly wrong_sources?: readonly WrongSource[] | undefined;
  /** Per-second history as in `Plots`, plus the number of entries chosen in each second. */
  readonly seconds: Seconds;
  /** This node's part of `client_plots`. */
  readonly client_seconds?: Plots | undefined;
  readonly events: readonly (NodeEvent & { readonly ago_ms: number })[];
}

export interface DiskSpace {
  readonly free_bytes: number;
  readonly size_bytes: number;
}

export interface Seconds extends Plots {
  readonly chosen: readonly (number | null)[];
}

/** An event in a node's recent history. Members are identified by ID. */
export type NodeEvent =
  | { readonly kind: 'started' }
  /** The node became leader, `after_ms` after the last message from the previous leader. */
  | { readonly kind: 'took-over'; readonly from: number | null; readonly after_ms: number | null }
  /** The node became the primary of the managed program. The fields are as in `took-over`. */
  | ({ readonly kind: 'program-runs' } & ProgramMoved)
  | { readonly kind: 'gave-way'; readonly text: string }
  /** The leader has been unable to serve requests for several seconds; `serves` marks the recovery. */
  | { readonly kind: 'hindered'; readonly text: string }
  | { readonly kind: 'serves' }
  /** The leader lost (`silent`) or regained (`heard`) contact with a member. */
  | { readonly kind: 'silent'; readonly member: number }
  | { readonly kind: 'heard'; readonly member: number }
  /** The slowest flush, and the number of consecutive minutes with a slow flush if there were several. */
  | { readonly kind: 'slow-disk'; readonly flush_ms: number; readonly times?: number };
