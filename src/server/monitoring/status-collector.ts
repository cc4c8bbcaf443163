/**
 * Builds the `ClusterView` behind `/cluster`, the status page and `paxosd status`.
 *
 * Detailed reports are too large for greetings, so they are fetched only when a client asks. The collector
 * queries all members in parallel over TCP, and combines their reports with this node's member list.
 *
 * Invariants:
 *
 * - The load on the cluster does not depend on the number of clients: they share one result for `CACHE_MS`,
 *   and each member has at most one open query.
 * - An unreachable member delays a view by at most `REPORT_TIMEOUT_MS`.
 * - A report is used only if it comes from the expected member, is recent, and that member is present. Only
 *   its events are displayed for longer.
 */
import type { Address } from '../../core/types/address.js';
import { agentOfId, idOfAgent, memberId, type AgentIndex } from '../../core/types/ids.js';
import type { AgentState } from '../../core/state/state.js';
import { keepsUp, type MemberList, type MemberStatus } from '../../cluster/members/member-list.js';
import { PRIMARY_FIELDS, type PrimaryFields } from '../../cluster/program/program-status.js';
import type { PeerState } from '../../cluster/members/peer-state.js';
import { auditView } from './audit/summary.js';
import { distantLeaderNote } from './distance.js';
import { alarmsText, NO_ALARMS } from '../../app/time/format.js';
import { versionLines } from '../../cluster/members/version-lines.js';
import type { ClusterView, KeptView, MemberView } from './cluster-view.js';
import type { Problem } from './problem.js';
import { backupText, backupView, type BackupView } from '../backup/status.js';
import { callsText } from '../../app/calls/format.js';
import { formatEvents } from './format-events.js';
import { clusterNameOf, readReport, type SelfReport } from './self-report.js';
import { Timeline } from './timeline.js';
import { problemsOf } from './problems.js';
import { notesOf } from './program/notes.js';
import { failoverText } from './program/failover-problems.js';

/** Requests within this time share one result, so many open pages cost no more than one. */
const CACHE_MS = 800;

/** An older report is ignored, except for its events. */
const STALE_MS = 5_000;

/** A healthy member responds within milliseconds. For slower ones, the previous report is used. */
const REPORT_TIMEOUT_MS = 400;

export interface StatusCollectorOptions {
  readonly state: AgentState;
  /** Returns this node's own view of the members. */
  readonly list: () => MemberList;
  readonly peerState: (peer: AgentIndex) => PeerState;
  /** The resolved addresses of the other members. */
  readonly routes: () => readonly { readonly index: AgentIndex; readonly address: Address }[];
  readonly self: () => SelfReport;
  /** Whether the cluster has a key. */
  readonly has_key: boolean;
  /** Requests a member's report. Calls `onAnswer` once, with undefined on failure. */
  readonly query: (peer: Address, onAnswer: (report: string | undefined) => void) => () => void;
  readonly now_ms: () => number;
}

interface Answer {
  readonly report: SelfReport;
  readonly at_ms: number;
}

interface Collection {
  readonly at_ms: number;
  readonly view: Promise<ClusterView>;
  text?: Promise<string>;
}

export class StatusCollector {
  readonly #options: StatusCollectorOptions;
  readonly #timeline = new Timeline();
  readonly #client_timeline = new Timeline();
  /** The last report of each member, by ID. */
  readonly #answers = new Map<number, Answer>();
  /** The cancel function of each open request. */
  readonly #pending = new Map<AgentIndex, () => void>();
  #has_stopped = false;
  #last: Collection | undefined;

  constructor(options: StatusCollectorOptions) {
    this.#options = options;
  }

  /** Returns the cluster view as JSON, cached for `CACHE_MS`. */
  collect(): Promise<string> {
    const collection = this.#collection();
    collection.text ??= collection.view.then((view) => JSON.stringify(view));
    return collection.text;
  }

  /**
   * Returns the problems of the same view. An unreachable member delays them by at most `REPORT_TIMEOUT_MS`.
   */
  async problems(): Promise<readonly Problem[]> {
    return (await this.#collection().view).troubles;
  }

  #collection(): Collection {
    const now_ms = this.#options.now_ms();
    if (this.#last === undefined || now_ms - this.#last.at_ms > CACHE_MS) {
      this.#last = { at_ms: now_ms, view: this.#gather() };
    }
    return this.#last;
  }

  stop(): void {
    this.#has_stopped = true;
    for (const end of this.#pending.values()) end();
    this.#pending.clear();
  }

  async #gather(): Promise<ClusterView> {
    const { self, routes, now_ms } = this.#options;
    if (!this.#has_stopped) await this.#queryAll(routes());
    this.#take(self());
    return this.#view(now_ms());
  }

  /** Resolves when all members have responded, or after `REPORT_TIMEOUT_MS`. */
  #queryAll(routes: readonly { readonly index: AgentIndex; readonly address: Address }[]): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, REPORT_TIMEOUT_MS);
      const done = (): void => {
        if (this.#pending.size > 0) return;
        clearTimeout(timer);
        resolve();
      };
      for (const { index, address } of routes) {
        if (this.#pending.has(index)) continue;
        const end = this.#options.query(address, (text) => {
          this.#pending.delete(index);
          const report = text === undefined ? undefined : readReport(text);
          if (report?.member === idOfAgent(index)) this.#take(report);
          done();
        });
        this.#pending.set(index, end);
      }
      done();
    });
  }

  #take(report: SelfReport): void {
    const at_ms = this.#options.now_ms();
    this.#answers.set(report.member, { report, at_ms });
    this.#timeline.add(report.member, report.seconds, at_ms);
    if (report.client_seconds) this.#client_timeline.add(report.member, report.client_seconds, at_ms);
  }

  #view(now_ms: number): ClusterView {
    const { state, list, peerState } = this.#options;
    const known = list();
    const { self, leader, answering, may_fail } = known;
    const { voters } = state.learner.membership;
    const isPresent = (id: number): boolean => id === self || peerState(agentOfId(memberId(id))).is_present;
    const reports = new Map(
      [...this.#answers]
        .filter(([id, { at_ms }]) => isPresent(id) && now_ms - at_ms < STALE_MS)
        .map(([id, { report }]) => [id, report] as const),
    );
    const events = [...this.#answers.values()].map(({ report, at_ms }) => ({
      member: report.member,
      events: report.events.map((event) => ({ ...event, ago_ms: event.ago_ms + now_ms - at_ms })),
    }));
    const backup = reports.get(self)?.backup;
    const backup_state = backupState(reports, known);
    const kept = keptView(reports, known, this.#options.has_key);
    return {
      asked: self,
      name: clusterNameOf(reports.get(self)),
      leader,
      voters: voters.length,
      answering,
      may_fail,
      members: known.members.map((member) => ({
        ...memberView(member, reports.get(member.id)),
        leads: member.id === leader,
      })),
      kept,
      plots: this.#timeline.plots(now_ms),
      ...(kept && { client_plots: this.#client_timeline.plots(now_ms) }),
      events: formatEvents(events),
      versions: versionLines(known),
      audit: auditView(known, reports),
      placement: kept ? undefined : distantLeaderNote(known, reports, this.#options.has_key),
      alarms: alarmsText(reports.get(leader ?? 0)?.alarms ?? NO_ALARMS, Date.now()),
      calls: callsText(reports.get(leader ?? 0)?.calls ?? []),
      ...(backup && { backup: backupText(backup, Date.now()) }),
      ...(backup_state && { backup_state }),
      troubles: problemsOf({
        list: known,
        reports,
        refusalOf: (id) => (id === self ? undefined : peerState(agentOfId(memberId(id))).refusal),
        leader_timeout_ms: state.config.leader_timeout_ms,
        has_key: this.#options.has_key,
        failovers: kept?.failovers ?? [],
      }),
    };
  }
}

function memberView(member: MemberStatus, report: SelfReport | undefined): Omit<MemberView, 'leads'> {
  const { id, address, role, demoted, witness, presence, state, behind, last_heard_ms_ago, release } = member;
  const keeps_up = keepsUp(member);
  const place = {
    id,
    address,
    role,
    demoted,
    witness,
    presence,
    exclusion: member.exclusion,
    state,
    behind,
    keeps_up,
    last_heard_ms_ago,
    release,
  };
  if (report === undefined) return { ...place, report: null };
  const { ready, journal_bytes, disk, flush_ms, uptime_ms } = report;
  const connections = report.kept?.connections ?? report.connections;
  return { ...place, report: { ready, connections, journal_bytes, disk, flush_ms, uptime_ms } };
}

/** The leader uploads, so its report is preferred. A witness has no backup settings of its own. */
function backupState(
  reports: ReadonlyMap<number, SelfReport>,
  { self, leader }: MemberList,
): BackupView | undefined {
  const own = reports.get(self)?.backup;
  const backup =
    reports.get(leader ?? self)?.backup ?? own ?? [...reports.values()].find((one) => one.backup)?.backup;
  if (backup === undefined) return undefined;
  const problems = [...backup.problems, ...(own?.problems ?? [])];
  return backupView({ ...backup, problems, placement: backup.placement ?? own?.placement }, Date.now());
}

/**
 * Combines the primary's statistics with the reporting node's own fields, such as its proxy ports. A witness
 * has none, and uses those of the leader.
 */
function keptView(
  reports: ReadonlyMap<number, SelfReport>,
  list: MemberList,
  has_key: boolean,
): KeptView | null {
  const { self, leader, members } = list;
  const own_status = reports.get(self)?.kept ?? reports.get(leader ?? self)?.kept;
  if (own_status === undefined || own_status === null) return null;
  const primary = members.find(({ id, address }) => reports.get(id)?.kept?.runs_on === address);
  const { runs_on, ...own } = own_status;
  const member = primary?.id ?? members.find(({ address }) => address === runs_on)?.id ?? null;
  const of_primary = reports.get(member ?? self)?.kept ?? own;
  const { since_ms, starts, epoch, bytes, connections, directory } = of_primary;
  const costly = directory?.costly ?? [];
  const failover = own.failovers?.at(-1);
  return {
    ...own,
    ...(Object.fromEntries(PRIMARY_FIELDS.map((name) => [name, of_primary[name]])) as PrimaryFields),
    since_ms,
    starts,
    epoch,
    bytes,
    member,
    connections,
    costly,
    ...(failover && { last_failover: failoverText(failover, Date.now()) }),
    ...notesOf({ list, reports, primary: member, has_key }),
  };
}
