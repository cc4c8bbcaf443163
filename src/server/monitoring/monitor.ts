import { statfs } from 'node:fs/promises';
import { isBehind } from '../../core/liveness/catchup.js';
import { agentOfId, idOfAgent, memberId, type AgentIndex } from '../../core/types/ids.js';
import { describeInvalidResponse } from '../../core/types/invalid-response.js';
import type { AgentState } from '../../core/state/state.js';
import { queryReport } from '../../net/agents/queries.js';
import type { Durations } from '../../common/durations.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import type { ProgramReport, ProgramMoved } from '../../cluster/program/program-status.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import type { Peers } from '../../cluster/members/peers.js';
import type { Application } from '../../app/runtime/application.js';
import { NO_ALARMS } from '../../app/time/format.js';
import type { AgentStatus } from './status.js';
import { EventLog, SLOW_FLUSH_SHARE } from './event-log.js';
import type { DiskSpace, SelfReport } from './self-report.js';
import { expose } from './exposition.js';
import { History } from './history.js';
import { metricsOf } from './metrics.js';
import { isDiskFull } from './problems.js';
import { BacklogWatch, sampleBacklog } from './backlog-watch.js';
import { Stopwatch } from './stopwatch.js';
import { UnitWatch } from './unit-watch.js';
import { StatusCollector } from './status-collector.js';
import type { Condition } from '../../cluster/conditions/condition.js';
import { atEveryTick } from '../../common/ticks.js';
import { sharedSettings, type SharedOptions } from './shared-settings.js';

const TICK_MS = 1_000;

/** The window over which the slowest flush is reported. */
const FLUSH_S = 60;

export interface MonitorOptions {
  readonly data_dir: string;
  readonly settings: SharedOptions;
  readonly now_ms: () => number;
  readonly state: AgentState;
  readonly status: () => AgentStatus;
  readonly whyNotReady: () => Condition | undefined;
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
  readonly peers: Pick<Peers, 'peerState' | 'routes' | 'majority_round_trip_ms' | 'wrong_sources'>;
  readonly list: () => MemberList;
  readonly application: Pick<
    Application,
    'invalid_response' | 'snapshot_fault' | 'save_failure' | 'done' | 'condition' | 'is_standby' | 'consumer'
  >;
  /** The managed program's statistics; undefined if there is none. */
  readonly kept: () => ProgramReport | undefined;
  /** Latency from an alarm's due time to its delivery to the local application. */
  readonly alarmDelay: () => Durations;
}

/**
 * Tracks a node's counters, recent events and free disk space, and serves them as its status report, the
 * cluster view and the metrics.
 */
export class Monitor {
  readonly stopwatch: Stopwatch;
  readonly #options: MonitorOptions;
  readonly #history = new History();
  readonly #backlog_watch = new BacklogWatch();
  readonly #unit_watch = new UnitWatch();
  readonly #event_log: EventLog;
  #waiting_metrics: ReturnType<typeof expose> | undefined;
  readonly #collector: StatusCollector;
  #stopTicks: (() => void) | undefined;
  #disk: DiskSpace | null = null;
  /** The last known leader. `#leads` is whether this node still leads. */
  #leader: AgentIndex | undefined;
  #leads = false;

  constructor(options: MonitorOptions) {
    const { state, here, peers, list, now_ms } = options;
    this.#options = options;
    this.stopwatch = new Stopwatch(now_ms);
    this.#event_log = new EventLog(now_ms);
    this.#collector = new StatusCollector({
      state,
      list,
      peerState: (peer) => peers.peerState(peer),
      routes: () => peers.routes,
      self: () => this.report,
      has_key: here.prove !== undefined,
      query: (peer, onAnswer) => queryReport(here, peer, onAnswer),
      now_ms,
    });
  }

  /** Call when the node joins the cluster. */
  start(): void {
    this.#event_log.note({ kind: 'started' });
    void this.#measureDisk();
    void this.#unit_watch.start();
    this.#stopTicks = atEveryTick(TICK_MS, () => this.#tick());
  }

  stop(): void {
    this.#stopTicks?.();
    this.#collector.stop();
  }

  /** Whether the volume of the data directory was full at the last tick. */
  get is_disk_full(): boolean {
    return isDiskFull(this.#disk);
  }

  /** See `BacklogWatch.is_lagging`. */
  get is_app_lagging(): boolean {
    return this.#backlog_watch.is_lagging;
  }

  /** Returns the cluster view as JSON. */
  readonly cluster = (): Promise<string> => this.#collector.collect();

  /**
   * Returns the metrics in the Prometheus text format. Requests that wait for the peers' reports together share one
   * result, because they would otherwise all be formatted in the same tick.
   */
  readonly metrics = (): ReturnType<typeof expose> => {
    this.#waiting_metrics ??= this.#collectMetrics();
    return this.#waiting_metrics;
  };

  async #collectMetrics(): ReturnType<typeof expose> {
    const problems = await this.#collector.problems().finally(() => {
      this.#waiting_metrics = undefined;
    });
    const { status, list, kept, alarmDelay } = this.#options;
    const flush_ms = this.#history.slowestFlush_ms(FLUSH_S);
    const { stopwatch } = this;
    const disk = this.#disk;
    const report = { status: status(), list: list(), kept: kept(), alarm_delay: alarmDelay() };
    return expose(metricsOf({ ...report, stopwatch, disk, flush_ms, problems }));
  }

  /**
   * Call when the known leader changes. A leader that starts a new term because the voters changed records no
   * event.
   */
  follow(leader: AgentIndex | undefined): void {
    if (leader === undefined) return;
    const { state, peers } = this.#options;
    const { self } = state.config;
    if (leader === self && !this.#leads) {
      const before = this.#leader;
      const after_ms = before === undefined ? undefined : peers.peerState(before).idle_ms;
      const from = before === undefined ? null : before + 1;
      this.#event_log.note({ kind: 'took-over', from, after_ms: after_ms ?? null });
    }
    this.#leads = leader === self;
    this.#leader = leader;
  }

  /** Records that this node stepped down. */
  steppedDown(reason: string): void {
    this.#leads = false;
    this.#event_log.note({ kind: 'gave-way', text: reason });
  }

  /** Records that this node became the primary of the managed program. */
  programRuns(moved: ProgramMoved): void {
    this.#event_log.note({ kind: 'program-runs', ...moved });
  }

  get report(): SelfReport {
    const status = this.#options.status();
    const { ready, reason, entries, uptime_ms, clients, journal, app, kept, alarms, calls } = status;
    const { code, suggestion } = this.#options.whyNotReady() ?? {};
    const program = this.#options.kept();
    const { majority_round_trip_ms, wrong_sources } = this.#options.peers;
    const { invalid_response, snapshot_fault, save_failure } = this.#options.application;
    return {
      member: idOfAgent(this.#options.state.config.self),
      ready,
      reason,
      reason_code: code,
      suggestion,
      committed: entries.chosen,
      uptime_ms,
      connections: clients.connections,
      journal_bytes: journal.bytes,
      disk: this.#disk,
      flush_ms: this.#history.slowestFlush_ms(FLUSH_S),
      differs_at: ('differs_at' in app ? app.differs_at : undefined) ?? null,
      ...(status.audit && { audit: status.audit }),
      invalid_response: invalid_response && describeInvalidResponse(invalid_response),
      failed_actions: 'restarts' in app ? app.handler_failures?.unreported : undefined,
      snapshot_fault,
      save_failure,
      backlog: this.#backlog_watch.backlog,
      unit: this.#unit_watch.unit,
      ...(this.#unit_watch.is_disabled && { is_unit_disabled: true }),
      kept: kept ?? null,
      alarms: alarms ?? NO_ALARMS,
      calls: calls?.open ?? [],
      ...(status.backup && { backup: status.backup }),
      settings: sharedSettings(this.#options.state.config, this.#options.settings, program),
      fronts: program?.fronts,
      proxy_address: program?.proxy_address,
      majority_round_trip_ms,
      ...(wrong_sources.length > 0 && { wrong_sources }),
      seconds: this.#history.seconds,
      client_seconds: program?.traffic?.history(),
      events: this.#event_log.events,
    };
  }

  #tick(): void {
    const { state, whyNotReady, peers } = this.#options;
    const { learner, config, proposer } = state;
    const isPresent = (peer: AgentIndex): boolean => peers.peerState(peer).is_present;
    const { membership, committed } = learner;
    this.#history.tick(this.stopwatch, isBehind(state) ? undefined : committed);
    this.stopwatch.tick();
    this.#backlog_watch.add(sampleBacklog(state, this.#options.application));
    const others = membership.voters.filter((voter) => voter !== config.self);
    this.#event_log.poll({
      reason: whyNotReady()?.text,
      others: proposer.term && new Map(others.map((peer) => [idOfAgent(peer), isPresent(peer)] as const)),
      idleOf: (member) => peers.peerState(agentOfId(memberId(member))).idle_ms,
      flush_ms: this.#history.slowestFlush_ms(1),
      slow_ms: config.leader_timeout_ms * SLOW_FLUSH_SHARE,
    });
    void this.#measureDisk();
    void this.#unit_watch.check();
  }

  async #measureDisk(): Promise<void> {
    try {
      const { bavail, blocks, bsize } = await statfs(this.#options.data_dir);
      this.#disk = { free_bytes: bavail * bsize, size_bytes: blocks * bsize };
    } catch {
      this.#disk = null;
    }
  }
}
