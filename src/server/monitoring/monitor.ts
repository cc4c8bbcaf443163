import { statfs } from 'node:fs/promises';
import { isBehind } from '../../core/liveness/catchup.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { AgentState } from '../../core/state/state.js';
import { queryReport } from '../../net/agents/queries.js';
import type { Durations } from '../../common/durations.js';
import type { LocalEndpoint } from '../../net/common/hosts.js';
import type { KeeperReport, ProgramMoved } from '../members/kept-program.js';
import type { MemberList } from '../members/member-list.js';
import type { Peers } from '../members/peers.js';
import { NO_ALARMS } from '../time/format.js';
import type { AgentStatus } from './status.js';
import { EventLog, SLOW_FLUSH_SHARE } from './event-log.js';
import type { DiskSpace, SelfReport } from './cluster-view.js';
import { expose } from './exposition.js';
import { History } from './history.js';
import { metricsOf } from './metrics.js';
import { Stopwatch } from './stopwatch.js';
import { StatusCollector } from './status-collector.js';

const TICK_MS = 1_000;

/** How often the file system is asked how much room it has, in ticks. */
const DISK_EVERY = 10;

/** Over so many seconds the slowest flush is told of. */
const FLUSH_S = 60;

export interface MonitorOptions {
  readonly data_dir: string;
  readonly now_ms: () => number;
  readonly state: AgentState;
  readonly status: () => AgentStatus;
  /** Where this node listens, and the other members as it finds them. */
  readonly here: LocalEndpoint;
  readonly peers: Pick<Peers, 'peerState' | 'routes'>;
  readonly list: () => MemberList;
  /** What the keeper of this node says; undefined: it keeps no program. */
  readonly kept: () => KeeperReport | undefined;
  /** From the time of each alarm until the application has heard it here. */
  readonly alarmDelay: () => Durations;
}

/**
 * How a node is, and was in the last minutes: what it counts, what has happened, and how much room its disk has. It shows that to
 * those who look at the node, at the whole cluster, or at its metrics.
 */
export class Monitor {
  readonly stopwatch: Stopwatch;
  readonly #options: MonitorOptions;
  readonly #history = new History();
  readonly #event_log: EventLog;
  readonly #collector: StatusCollector;
  #timer: NodeJS.Timeout | undefined;
  #ticks = 0;
  #disk: DiskSpace | null = null;
  /** The last leader that this node knew, and whether this node still leads. */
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
      ask: (peer, onAnswer) => queryReport(here, peer, onAnswer),
      now_ms,
    });
  }

  /** The node takes part from now on. */
  start(): void {
    this.#event_log.note({ kind: 'started' });
    void this.#measureDisk();
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#collector.stop();
  }

  /** The whole cluster, as JSON. */
  readonly cluster = (): Promise<string> => this.#collector.collect();

  /** Everything in figures, for Prometheus. */
  readonly metrics = (): ReturnType<typeof expose> => {
    const { status, list, kept, alarmDelay } = this.#options;
    const flush_ms = this.#history.slowestFlush_ms(FLUSH_S);
    const { stopwatch } = this;
    const disk = this.#disk;
    const said = { status: status(), list: list(), kept: kept(), alarm_delay: alarmDelay() };
    return expose(metricsOf({ ...said, stopwatch, disk, flush_ms }));
  };

  /** Another leader is known, or none. A reign that begins anew among other voters is none that others have to hear of. */
  follow(leader: AgentIndex | undefined): void {
    if (leader === undefined) return;
    const { state, peers } = this.#options;
    const { self } = state.config;
    if (leader === self && !this.#leads) {
      const before = this.#leader;
      const after_ms = before === undefined ? undefined : peers.peerState(before).heard_ms_ago;
      const from = before === undefined ? null : before + 1;
      this.#event_log.note({ kind: 'took-over', from, after_ms: after_ms ?? null });
    }
    this.#leads = leader === self;
    this.#leader = leader;
  }

  /** This node leads no longer. */
  giveWay(reason: string): void {
    this.#leads = false;
    this.#event_log.note({ kind: 'gave-way', text: reason });
  }

  /** The program that the cluster keeps runs at this node from now on. */
  programRuns(moved: ProgramMoved): void {
    this.#event_log.note({ kind: 'program-runs', ...moved });
  }

  get report(): SelfReport {
    const { ready, reason, entries, uptime_ms, clients, journal, app, security, kept, alarms, calls } =
      this.#options.status();
    return {
      member: this.#options.state.config.self + 1,
      ready,
      reason,
      committed: entries.chosen,
      uptime_ms,
      connections: clients.connections,
      journal_bytes: journal.bytes,
      disk: this.#disk,
      flush_ms: this.#history.slowestFlush_ms(FLUSH_S),
      differs_at: ('differs_at' in app ? app.differs_at : undefined) ?? null,
      is_open: security?.is_open ?? false,
      kept: kept ?? null,
      alarms: alarms ?? NO_ALARMS,
      calls: calls?.open ?? [],
      seconds: this.#history.seconds,
      events: this.#event_log.events,
    };
  }

  #tick(): void {
    const { state, status, peers } = this.#options;
    const { learner, config, proposer } = state;
    const isPresent = (peer: AgentIndex): boolean => peers.peerState(peer).is_present;
    const { membership, committed } = learner;
    this.#history.tick(this.stopwatch, isBehind(state) ? undefined : committed);
    this.stopwatch.tick();
    const others = membership.voters.filter((voter) => voter !== config.self);
    this.#event_log.poll({
      reason: status().reason ?? undefined,
      others: proposer.reign && new Map(others.map((peer) => [peer + 1, isPresent(peer)] as const)),
      flush_ms: this.#history.slowestFlush_ms(1),
      slow_ms: config.leader_timeout_ms * SLOW_FLUSH_SHARE,
    });
    if (++this.#ticks % DISK_EVERY === 0) void this.#measureDisk();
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
