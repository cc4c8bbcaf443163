/**
 * A node's view of the managed program (`--keep`), for `/status`, `/readyz` and the event log.
 *
 * Each member sends a short `ReplicationReport` in its greetings, and has a detailed `ProgramReport` of its
 * own. `keptStatus` combines the local report with those of the members. The primary is the reachable member
 * that reports running the program in the latest epoch, because a former primary may still report an earlier
 * one.
 */
import { formatAddress, type Address } from '../../core/types/address.js';
import type { Durations } from '../../common/durations.js';
import type { Role } from '../../core/types/membership.js';
import type { Greeting } from '../../core/types/message.js';
import type { Condition } from '../conditions/condition.js';
import type { PortMapping } from './port-mappings.js';
import { phaseOf } from './program-phase.js';
import type { Failover } from './failover-history.js';

/** A member's report on the managed program, sent in its greeting. */
export type ReplicationReport = NonNullable<Greeting['keeps']>;

/** A member that takes part in replicating the program. */
export interface ReplicationMember extends ReplicationReport {
  /** The member ID, from 1. */
  readonly node: number;
  readonly address: Address;
  readonly role: Role;
  /** Whether the member is reachable. */
  readonly is_present: boolean;
  /** 0 for this node itself. */
  readonly idle_ms: number;
  /** The number of entries that the member lacked at its last progress report. */
  readonly behind: number;
  /** Whether it reports the pace `slow`. */
  readonly is_slow?: boolean;
}

/**
 * Orders the candidates for the primary, lowest first. A node on which the program might not work comes even
 * after one that the user has marked as the last resort, because a slow service is better than none.
 */
export function rankOf({ problem, is_last_resort }: ReplicationReport): number {
  return (problem === undefined ? 0 : 2) + (is_last_resort === true ? 1 : 0);
}

/** Whether the program has failed on the member, or is expected to. That outlasts `is_failing`. */
export function hasFailure(report: ReplicationReport | undefined): boolean {
  return report?.problem !== undefined && report.is_warning !== true;
}

/** This node's contact with a voter, which may be a witness or this node itself. */
export interface VoterContact {
  readonly node: number;
  /** Undefined if it has no managed program. */
  readonly report: ReplicationReport | undefined;
  /** The time since its last message; undefined until it has sent a greeting. */
  readonly idle_ms: number | undefined;
  /** Whether its votes are ignored. */
  readonly is_rejected: boolean;
  /** Whether it lacks working links to a majority. In a pair: whether this node cannot connect to it. */
  readonly is_isolated: boolean;
  /** Its pace, which is neither of these if it is `moderate` or unknown. */
  readonly is_slow: boolean;
  readonly is_fast: boolean;
  /** Whether it is another node, and reports that a request has been waiting there for `DELAYED_MS`. */
  readonly is_delayed: boolean;
  /** How long its journal's flushes take now; 0 for a fast disk. This is known seconds before `is_slow`. */
  readonly flush_ms: number;
  /** The voters from which it receives nothing, by its own report. */
  readonly silent_peers: readonly number[];
}

/**
 * The state of the program on the primary (docs/reference/programs.md). `listening` replaces
 * `healthy` if there is no health check.
 */
export type ProgramCondition =
  | 'pre-start'
  | 'starting'
  | 'listening'
  | 'healthy'
  | 'failing'
  | 'unhealthy'
  | 'paused'
  | 'stopping'
  | 'failed';

/** This node's status and statistics for the managed program. */
export interface ProgramReport {
  /** The program's command and database, as specified by the user. */
  readonly program: string;
  readonly file: string;
  /** The link to the program. Like `connections`, it is absent in older releases. */
  readonly url?: string | undefined;
  /** The address in `url`, if that is a proxy port whose mode is not `http`. */
  readonly tcp_address?: string | undefined;
  /** The listen address of the first `--front`. */
  readonly proxy_address?: string | undefined;
  /** The number of clients that are connected to this node's proxy. */
  readonly connections?: number | undefined;
  readonly proxy?: ProxyTotals | undefined;
  /** The `--front` flags and, if a directory is replicated, the `--keep-ignore` patterns. */
  readonly fronts?: readonly (PortMapping & { readonly mode: string; readonly retry?: string | undefined })[];
  readonly patterns?: readonly string[] | undefined;
  /** The grace period of a stalled primary. */
  readonly grace_ms?: number | undefined;
  /** The size of the local replica. */
  readonly bytes: number;
  /** The epoch of the local replica; 0 if the program has never run. */
  readonly epoch: number;
  /** How often this node has started the program. */
  readonly starts: number;
  /** How often this node has killed the program for `paxosd drill`. */
  readonly drill_crashes?: number | undefined;
  /** One line per unreplicated file; empty if the program does not run here. */
  readonly unkept: readonly string[];
  /** The files that those lines name. Absent if there are none. */
  readonly unreplicated?: UnreplicatedPaths | undefined;
  /** Absent if the program listens only on loopback addresses. */
  readonly exposed?: Exposure | undefined;
  /** The time that output was buffered on this node: for all of it, and for the recent responses. */
  readonly held_back: Durations;
  readonly lately: HeldBack | null;
  /**
   * The whole time of those responses, including the program's. Absent if there are none.
   */
  readonly response_time?: HeldBack | undefined;
  readonly traffic?: { history(): TrafficHistory };
  /** Why the program cannot run here or last exited; undefined if no reason is known. */
  readonly problem: string | undefined;
  /** Why this node is not ready, apart from a missing primary; undefined if nothing is known. */
  readonly not_ready?: string | undefined;
  /** A full or broken volume of this node. Absent otherwise. */
  readonly volume_problem?: string | undefined;
  /**
   * The last write to a database that only verification has found, since this node started. Absent otherwise.
   */
  readonly missed_write?: string | undefined;
  /** There is no primary, and the proxy holds HTTP requests for the next one. Absent otherwise. */
  readonly holds_requests?: true | undefined;
  /** The member ID of a primary that has stalled and is within its grace period. Absent otherwise. */
  readonly awaited_primary?: number | undefined;
  /**
   * One line for each replaced file that another process still has open on this node. Absent if there are
   * none.
   */
  readonly in_use?: readonly string[] | undefined;
  /** Absent unless a directory is replicated. */
  readonly directory?: DirectoryReport | undefined;
  /** Absent unless this node is copying all the data. */
  readonly copy?: CopyProgress | undefined;
}

/** Examples of the files that were written outside the replicated paths. */
export interface UnreplicatedPaths {
  readonly databases: readonly string[];
  readonly files: readonly string[];
}

/** The ways to the program that bypass the proxy. */
export interface Exposure {
  /** The addresses on which the program accepts connections from other machines. */
  readonly addresses: readonly string[];
  /** Examples of the remote hosts that have recently connected to those. */
  readonly clients: readonly string[];
}

/** The procedure to which messages about such files refer. */
export const IMPORT_GUIDE = '"Importing unreplicated data" in docs/guides/troubleshoot.md';

/**
 * The responses to clients and their delay, by second and oldest first; null while the program did not run
 * here.
 */
export type TrafficHistory = Readonly<Record<'answers' | 'median_ms' | 'p99_ms', readonly (number | null)[]>>;

/**
 * `adoption`: from the first primary's files into the log. `checkout`: from a replica's store into its files.
 */
export interface CopyProgress {
  readonly kind: 'adoption' | 'checkout';
  readonly done_bytes: number;
  readonly total_bytes: number;
  readonly remaining_ms?: number | undefined;
}

export interface DirectoryReport {
  readonly path: string;
  /** The number of files, directories and links. */
  readonly files: number;
  /** The inotify watches that this node uses, and the limit for its user; null if that is unknown. */
  readonly watches: number;
  readonly max_watches: number | null;
  /** On the primary: the files that are most expensive to compare, each with a remedy. */
  readonly costly: readonly string[];
  /** The directories with files that this node has moved aside. */
  readonly set_aside: readonly string[];
  /** The directories with files that a rollback has removed. */
  readonly discarded?: readonly string[];
}

/** The counters of this node's proxy that are exported as metrics. */
export type ProxyTotals = Readonly<
  Record<'waiting' | 'requests_total' | 'retried_total' | 'failed_total' | 'refused_total', number>
>;

export interface HeldBack {
  readonly p50_ms: number;
  readonly p99_ms: number;
}

/** The `kept` section of `/status`: the managed program as seen by one node. */
export interface KeptStatus extends Omit<
  ProgramReport,
  | 'held_back'
  | 'lately'
  | 'problem'
  | 'not_ready'
  | 'proxy'
  | 'proxy_address'
  | 'drill_crashes'
  | 'fronts'
  | 'patterns'
  | 'traffic'
  | 'grace_ms'
> {
  /** The address of the primary; null if this node knows of none. */
  readonly runs_on: string | null;
  /**
   * How long the program has run there; null if there is no primary or this node did not observe the start.
   */
  readonly since_ms: number | null;
  /** The address of the primary, even while the program does not run there; absent if unknown. */
  readonly primary?: string | undefined;
  /** The program's main process on the primary, and its `ProgramCondition`; absent if unknown. */
  readonly pid?: number | undefined;
  readonly health?: string | undefined;
  /** The latest failovers, oldest first. Absent if this node knows of none. */
  readonly failovers?: readonly Failover[] | undefined;
  /** The proxy addresses of this node. */
  readonly ports: readonly string[];
  /**
   * The buffering time of responses in the last minutes; null if there were none or this is not the primary.
   */
  readonly held_back: HeldBack | null;
  /** Why the program is unavailable; null if it is available or no reason is known. */
  readonly problem: string | null;
}

/** Describes a start of the program on a new primary. */
export interface ProgramMoved {
  /** The previous primary; null if unknown. */
  readonly from: number | null;
  /** The time since the last contact with that member; null if it had stopped the program itself. */
  readonly after_ms: number | null;
}

export interface ProgramWatchOptions {
  /** This node's member ID. */
  readonly self: number;
  readonly now_ms: () => number;
  /** Called when the program starts running on this node. */
  readonly onRuns: (moved: ProgramMoved) => void;
}

interface Place {
  readonly member: number;
  readonly epoch: number;
  readonly session: number;
  /** When the member last reported that it runs the program. */
  last_seen_ms: number;
  /** Undefined if this node did not observe the start. */
  readonly since_ms: number | undefined;
}

/** Tracks which member runs the program. */
export class ProgramWatch {
  readonly #options: ProgramWatchOptions;
  /** The epoch in which each member last reported running the program, or 0. */
  #reported_epochs: ReadonlyMap<number, number> = new Map();
  #last: Place | undefined;

  constructor(options: ProgramWatchOptions) {
    this.#options = options;
  }

  /** Records any change of the primary. Call it frequently. */
  poll(members: readonly ReplicationMember[]): void {
    const { self, now_ms, onRuns } = this.#options;
    const now = now_ms();
    const primary = primaryAmong(members);
    if (primary !== undefined) {
      const { node: member, runs: epoch, session, idle_ms } = primary;
      const before = this.#last;
      const last_seen_ms = now - idle_ms;
      const is_new = this.#reported_epochs.get(member) !== epoch;
      if (is_new || before?.member !== member) {
        const since_ms = member === self || this.#reported_epochs.has(member) ? now : undefined;
        this.#last = { member, epoch, session, last_seen_ms, since_ms };
        if (member === self) onRuns(movedFrom(before, members, self, now));
      } else before.last_seen_ms = last_seen_ms;
    }
    // A paused primary may report no epoch, but its program has not restarted.
    const epochOf = (member: ReplicationMember): number =>
      phaseOf(member) === 'paused' ? (this.#reported_epochs.get(member.node) ?? member.runs) : member.runs;
    this.#reported_epochs = new Map(members.map((member) => [member.node, epochOf(member)]));
  }

  /** Returns how long the program has run on `member`; null if the start was not observed. */
  since_ms(member: number): number | null {
    const place = this.#last;
    if (place?.member !== member || place.since_ms === undefined) return null;
    return Math.round(this.#options.now_ms() - place.since_ms);
  }
}

/** Returns the reachable member that runs the latest epoch. An unreachable one may have a stale report. */
export function primaryAmong(members: readonly ReplicationMember[]): ReplicationMember | undefined {
  return latestPrimary(members.filter(({ is_present }) => is_present));
}

/** Returns the member that reports running the program in the latest epoch, if any does. */
export function latestPrimary(members: readonly ReplicationMember[]): ReplicationMember | undefined {
  return members.reduce<ReplicationMember | undefined>(
    (best, one) => (one.runs > (best?.runs ?? 0) ? one : best),
    undefined,
  );
}

function movedFrom(
  before: Place | undefined,
  members: readonly ReplicationMember[],
  self: number,
  now_ms: number,
): ProgramMoved {
  if (before === undefined) return { from: null, after_ms: null };
  const there = members.find(({ node }) => node === before.member);
  // A different session means that the node has restarted and has not run the program since.
  const is_same_session = there?.session === before.session;
  // A primary whose last report is a pause has not stopped its program in an orderly way.
  if (is_same_session && phaseOf(there) === 'paused') {
    return { from: before.member, after_ms: Math.round(there.idle_ms) };
  }
  const is_over = (is_same_session && there.runs === 0) || before.member === self;
  return { from: before.member, after_ms: is_over ? null : Math.round(now_ms - before.last_seen_ms) };
}

export function keptStatus(
  report: ProgramReport,
  members: readonly ReplicationMember[],
  self: number,
  since_ms: (member: number) => number | null,
): KeptStatus {
  const primary = primaryAmong(members);
  const { program, file, bytes, epoch, starts } = report;
  const fronts = members.find(({ node }) => node === self)?.fronts ?? '';
  const { address, pid, health } =
    primary ?? members.find((one) => one.is_present && phaseOf(one) !== 'replica') ?? {};
  return {
    program,
    file,
    primary: address && formatAddress(address),
    pid,
    health,
    url: report.url,
    tcp_address: report.tcp_address,
    connections: report.connections,
    bytes,
    epoch,
    starts,
    ...(report.in_use && { in_use: report.in_use }),
    ...(report.directory && { directory: report.directory }),
    ...(report.copy && { copy: report.copy }),
    ...(report.volume_problem !== undefined && { volume_problem: report.volume_problem }),
    ...(report.missed_write !== undefined && { missed_write: report.missed_write }),
    ...(report.awaited_primary !== undefined && { awaited_primary: report.awaited_primary }),
    ...(report.holds_requests && { holds_requests: true }),
    ...(primary?.node === self ? primaryFields(report) : { unkept: [], held_back: null }),
    runs_on: primary === undefined ? null : formatAddress(primary.address),
    since_ms: primary === undefined ? null : since_ms(primary.node),
    ports: fronts === '' ? [] : fronts.split(','),
    problem: statusProblem(report, primary) ?? null,
  };
}

/** These describe the local run of the program, so only the primary reports them. */
export const PRIMARY_FIELDS = ['held_back', 'response_time', 'unkept', 'unreplicated', 'exposed'] as const;
export type PrimaryFields = Pick<KeptStatus, (typeof PRIMARY_FIELDS)[number]>;

function primaryFields(report: ProgramReport): PrimaryFields {
  const { unreplicated, exposed, lately, response_time } = report;
  return {
    unkept: report.unkept,
    held_back: lately,
    ...(unreplicated && { unreplicated }),
    ...(exposed && { exposed }),
    ...(response_time && { response_time }),
  };
}

/** `problem` explains why the program is not running, so it applies only while there is no primary. */
function statusProblem(
  { problem, not_ready }: ProgramReport,
  primary: ReplicationMember | undefined,
): string | undefined {
  if (primary === undefined) return problem ?? not_ready;
  return not_ready ?? primaryProblem(primary);
}

/**
 * Returns why the program's clients cannot be served; undefined if they can or there is no managed program.
 */
export function whyNotServed(
  kept: Pick<KeptStatus, 'runs_on' | 'problem'> | undefined,
): Condition | undefined {
  if (kept === undefined) return undefined;
  const { runs_on, problem } = kept;
  if (runs_on !== null) return problem === null ? undefined : { code: 'program-blocked', text: problem };
  const text = 'the program is not running';
  return problem === null
    ? { code: 'program-stopped', text }
    : { code: 'program-failed', text: `${text}: ${problem}` };
}

/** Describes the program on the primary, as in `healthy, pid 4711`. */
export function conditionText({ health, pid }: Pick<KeptStatus, 'health' | 'pid'>): string {
  return [health ?? 'running', ...(pid === undefined ? [] : [`pid ${pid}`])].join(', ');
}

function primaryProblem({ node, problem }: ReplicationMember): string | undefined {
  return problem && `on the primary, member ${node}: ${problem}`;
}
