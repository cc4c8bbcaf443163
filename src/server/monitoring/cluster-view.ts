import type { Role } from '../../core/types/membership.js';
import type { AlarmsStatus } from '../time/format.js';
import type { CallsSummary } from '../calls/calls.js';
import type { KeptStatus, ProgramMoved } from '../members/kept-program.js';
import type { Presence } from '../members/member-list.js';

/** The whole cluster as one of its nodes sees it, for people: what the page at `/` shows. Times in milliseconds. */
export interface ClusterView {
  /** The member that was asked, by its id. */
  readonly asked: number;
  /** Null: none is known. */
  readonly leader: number | null;
  /** How many members vote, how many of them answer, and how many of these may fail; negative: so many are lacking. */
  readonly voters: number;
  readonly answering: number;
  readonly may_fail: number;
  readonly members: readonly MemberView[];
  /** The program that the cluster keeps; null: it keeps none. */
  readonly kept: KeptView | null;
  readonly plots: Plots;
  /** The latest first. */
  readonly events: readonly EventView[];
  /** What there is to say of versions of the application that differ: an upgrade is no trouble. */
  readonly versions: readonly string[];
  /** The alarms of the application in a few words; empty: there are none. */
  readonly alarms: string;
  /** The open calls of the application in a sentence; empty: there are none. */
  readonly calls: string;
  /** The worst first; empty: nothing is wrong. */
  readonly troubles: readonly Problem[];
}

export interface MemberView {
  readonly id: number;
  readonly address: string;
  readonly role: Role;
  /** What it does, for people. */
  readonly state: string;
  readonly presence: Presence;
  /** Whether it is as far as the others, for all that one can tell. */
  readonly keeps_up: boolean;
  readonly leads: boolean;
  /** Entries that it lacks; null: it hasn't said. */
  readonly behind: number | null;
  readonly last_heard_ms_ago: number | null;
  readonly release: string | null;
  /** The member's own report; null: it doesn't answer, or is of a release that can't say. */
  readonly report: Pick<
    SelfReport,
    'ready' | 'connections' | 'journal_bytes' | 'disk' | 'flush_ms' | 'uptime_ms'
  > | null;
}

/** Where a kept program runs, and how. */
export interface KeptView extends Omit<KeptStatus, 'runs_on'> {
  /** The member at which it runs; null: it runs nowhere. */
  readonly member: number | null;
}

/** One figure for each of the last seconds, the oldest first; null where nobody knows, or there was nothing to measure. */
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

/** What is wrong, what to do, and what to type for it. */
export interface Problem {
  readonly text: string;
  readonly advice: string;
  readonly command?: string;
}

/** What a node says of itself to another one that shows the cluster (spec.md, "Cluster administration"). */
export interface SelfReport {
  readonly member: number;
  readonly ready: boolean;
  /** Why a request that came to it now would not be answered; null: it would. */
  readonly reason: string | null;
  readonly committed: number;
  readonly uptime_ms: number;
  readonly connections: number;
  readonly journal_bytes: number;
  /** Where its data are; null: it can't tell. */
  readonly disk: DiskSpace | null;
  /** The slowest flush of the last minute, about. */
  readonly flush_ms: number;
  /** The first entry that its application has answered otherwise than clients were told; null: none is known. */
  readonly differs_at: number | null;
  /** Whether everybody who reaches the node may do everything, and no operator has allowed that. */
  readonly is_open: boolean;
  /** The program that the cluster keeps; null: the node keeps none. */
  readonly kept: KeptStatus | null;
  readonly alarms: AlarmsStatus;
  /** The calls that it makes for the application. */
  readonly calls: readonly CallsSummary[];
  /** As in Plots; `chosen`: by how many entries its log has grown. */
  readonly seconds: Seconds;
  readonly events: readonly (NodeEvent & { readonly ago_ms: number })[];
}

export interface DiskSpace {
  readonly free_bytes: number;
  readonly size_bytes: number;
}

export interface Seconds extends Plots {
  readonly chosen: readonly (number | null)[];
}

/** What a node remembers of the last minutes. Members are named by their ids. */
export type NodeEvent =
  | { readonly kind: 'started' }
  /** It leads. `after_ms`: since the leader before it was last heard. */
  | { readonly kind: 'took-over'; readonly from: number | null; readonly after_ms: number | null }
  /** The kept program runs there from now on; as with `took-over`. */
  | ({ readonly kind: 'program-runs' } & ProgramMoved)
  | { readonly kind: 'gave-way'; readonly text: string }
  /** No request would be answered through it, and that has lasted; or they would again. */
  | { readonly kind: 'hindered'; readonly text: string }
  | { readonly kind: 'serves' }
  /** As its leader sees another member. */
  | { readonly kind: 'silent'; readonly member: number }
  | { readonly kind: 'heard'; readonly member: number }
  /** The slowest write, and in how many minutes in a row there were such, if in several. */
  | { readonly kind: 'slow-disk'; readonly flush_ms: number; readonly times?: number };
