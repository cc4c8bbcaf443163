/**
 * Connects a node's application to the log, to the other members and to the driver. A real node and the
 * simulator both create this class, and differ only in the `AppEnvironment` and in the application's process.
 *
 *     Versions            upgrades and orderly stops
 *     Audits              compares the application's state with those of the other members, and repairs it
 *     Comparison          compares a follower's responses with those of the leader
 *     ResponseRecorder    records the digests of the leader's responses
 *     ReadGuard           holds back the reads of a node that returns to the active version
 *     Scheduler           the cluster time, alarms and outbound calls
 *     Skips               implements `paxosd skip`
 *
 * The node calls `attach` and `start`, and then reports the driver's results with `lead`, `follow`, `wake`,
 * `handled` and their like.
 *
 * Invariant: no component calls the node before `attach`, so the node's callbacks may refer to this object.
 */
import { peerAddress } from '../cluster/endpoint/listening.js';
import type { AppReport } from '../cluster/members/peer-state.js';
import type { Time } from '../common/time.js';
import { isBehind, target } from '../core/liveness/catchup.js';
import { runsActiveVersion } from '../core/state/versions.js';
import type { AgentIndex, Entry } from '../core/types/ids.js';
import { textOf } from '../core/types/value.js';
import type { ApplicationMetadata } from '../journal/application-metadata.js';
import type { Journal } from '../journal/journal.js';
import type { hasAnswered, queryDigests, queryResponse } from '../net/agents/queries.js';
import type { LocalEndpoint } from '../net/common/hosts.js';
import { Audits } from './audit/audits.js';
import type { FileInspector } from './audit/parts.js';
import type { CallsOptions } from './calls/calls.js';
import { logSource } from './log-source.js';
import { lacksApplication, replacementCondition } from './runtime/app-summary.js';
import { ChildApplication } from './runtime/child-application.js';
import type { Dispatcher } from './runtime/dispatcher.js';
import { Comparison } from './runtime/divergence/comparison.js';
import { ResponseRecorder } from './runtime/divergence/response-recorder.js';
import type { Divergence } from './runtime/divergence/standby.js';
import { Scheduler, type SchedulerOptions } from './scheduler.js';
import type { AppSource } from './stream/app-stream.js';
import type { NodeSnapshots } from '../cluster/snapshots/node-snapshots.js';
import { Differences } from './upgrade/differences.js';
import { ReadGuard } from './upgrade/read-guard.js';
import { Skips } from './upgrade/skips.js';
import type { UnansweredIndex } from './upgrade/unanswered-index.js';
import { Versions, type VersionsOptions } from './upgrade/versions.js';
import { knownLeader } from '../core/liveness/election.js';
import type { SnapshotOffer } from './runtime/resume.js';
import { savedStates } from './upgrade/standby-reloader.js';

/** The state that the node has recovered from its data directory. */
export interface RecoveredApp extends SchedulerOptions {
  readonly journal: Pick<Journal, 'read' | 'readRange' | 'readInto'>;
  readonly snapshots: NodeSnapshots;
  readonly unanswered_index: UnansweredIndex;
  readonly note: ApplicationMetadata;
}

/** The other components of the node. */
export interface AppNeighbours {
  readonly driver: Dispatcher;
  readonly peers: VersionsOptions['peers'];
  readonly handover: VersionsOptions['handover'];
  readonly hasTiebreaker: VersionsOptions['hasTiebreaker'];
}

/** The requests that a node sends to another over TCP. */
export interface PeerQueries {
  readonly queryDigests: typeof queryDigests;
  readonly queryResponse: typeof queryResponse;
  readonly hasAnswered: typeof hasAnswered;
}

/** Everything that the simulator replaces. */
export interface AppEnvironment {
  readonly time: Time;
  readonly randomHex: (bytes: number) => string;
  /** This node's resolved listen address. */
  readonly here: LocalEndpoint;
  readonly queries: PeerQueries;
  readonly inspector: FileInspector;
  /** Makes one attempt of an outbound call. If undefined, `Calls` starts the command or requests the URL. */
  readonly runCall: CallsOptions['run'];
  readonly watchProgress: VersionsOptions['watchProgress'];
}

export class AppComponents {
  readonly #recovered: RecoveredApp;
  readonly #neighbours: AppNeighbours;
  readonly #environment: AppEnvironment;
  readonly #recorder: ResponseRecorder;
  readonly scheduler: Scheduler;
  readonly read_guard: ReadGuard;
  readonly comparison: Comparison;
  readonly versions: Versions;
  readonly skips: Skips;
  /** Undefined unless the node starts a user's application. */
  readonly audits: Audits | undefined;

  constructor(recovered: RecoveredApp, neighbours: AppNeighbours, environment: AppEnvironment) {
    const { state, record } = recovered;
    const { driver, peers } = neighbours;
    const { time, randomHex, runCall } = environment;
    this.#recovered = recovered;
    this.#neighbours = neighbours;
    this.#environment = environment;
    this.scheduler = new Scheduler(recovered, {
      peers,
      time,
      randomHex,
      runCall,
      unansweredFrom: () => this.versions.unanswered_from,
      dispatch: (event) => driver.dispatch(event),
    });
    this.read_guard = new ReadGuard({ ...recovered, peers: () => peers });
    this.#recorder = new ResponseRecorder(state, record, time);
    this.comparison = this.#newComparison();
    this.versions = this.#newVersions();
    this.skips = this.#newSkips();
    this.audits = this.#newAudits();
  }

  #newAudits(): Audits | undefined {
    const { application, snapshots } = this.#recovered;
    if (!(application instanceof ChildApplication) || !application.consumer.has_versions) return undefined;
    const audits = new Audits({
      ...this.#recovered,
      ...this.#neighbours,
      ...this.#environment,
      application,
      isUpgrading: () => this.versions.is_busy,
      copy: (least, from) => snapshots.copy(least, from),
      recordResponses: () => this.#recorder.recordUpTo(Infinity),
      propose: (change) => this.versions.propose(change),
    });
    application.auditor = audits;
    snapshots.audits = audits;
    return audits;
  }

  /** Implements `paxosd rewrite`, for a new version or for a state in doubt. */
  rewrite(entry: Entry): ReturnType<Versions['rewrite']> {
    const is_active = runsActiveVersion(this.#recovered.state);
    return (is_active ? (this.audits ?? this.versions) : this.versions).rewrite(entry);
  }

  #newComparison(): Comparison {
    const { state, application, record, snapshots } = this.#recovered;
    const { time, here, queries } = this.#environment;
    const is_audited = application.consumer.has_versions && application.is_everywhere;
    return new Comparison({
      state,
      here,
      time,
      record,
      app: application,
      check: application.answers,
      query: queries.queryDigests,
      recorder: this.#recorder,
      verifies_entries: application.consumer.verifies_entries,
      newestSnapshotEntry: is_audited ? undefined : () => snapshots.newest,
    });
  }

  #newVersions(): Versions {
    const { state, application, snapshots, unanswered_index, note, log } = this.#recovered;
    const { time, randomHex, watchProgress } = this.#environment;
    return new Versions({
      ...this.#neighbours,
      ...time,
      state,
      application,
      snapshots,
      unanswered_index,
      log,
      randomHex,
      watchProgress,
      differences: new Differences(state.learner, note, log),
      read_guard: this.read_guard,
      pollTime: () => this.scheduler.time.poll(),
      explain: (entry) => this.#explain(entry),
      beforeBorrowing: async () => {
        if (application.is_everywhere) await note.keep({ has_borrowed: true });
      },
      fetchDigests: (member, end) => this.comparison.fetchDigests(member, end),
    });
  }

  async #explain(entry: Entry): Promise<Pick<Divergence, 'asked' | 'told'>> {
    const { state, journal } = this.#recovered;
    const { here, queries } = this.#environment;
    const { leader } = state.election;
    const peer = leader === undefined ? undefined : peerAddress(state, here, leader);
    const sent = peer && (await queries.queryResponse(here, peer, entry));
    return { asked: textOf((await journal.read(entry)).decree.value), told: sent };
  }

  #newSkips(): Skips {
    const { state, application, record, journal } = this.#recovered;
    const { driver, peers } = this.#neighbours;
    const { time, randomHex, here, queries } = this.#environment;
    return new Skips({
      ...time,
      state,
      application,
      peers,
      driver,
      randomHex,
      sent_responses: record,
      frontier: () => this.versions.unanswered_from,
      read: async (entry) => (await journal.read(entry)).decree,
      hasProcessed: async (member, entry) => {
        const peer = peerAddress(state, here, member);
        return peer && queries.hasAnswered(here, peer, entry);
      },
    });
  }

  /** Connects the application to the log. `openSnapshot` serves the peers that lack compacted entries. */
  attach(openSnapshot: AppSource['openSnapshot']): void {
    const { state, journal, application, snapshots } = this.#recovered;
    application.attach(
      {
        ...logSource(state, journal, openSnapshot),
        time: this.scheduler.time,
        firstIntact: () => snapshots.first_intact,
      },
      this.#neighbours.driver,
      () => (isBehind(state) ? target(state) : state.learner.committed),
      state.learner,
      {
        snapshotOffer: (isUsable) => this.#snapshotOffer(isUsable),
        ownSnapshots: () => snapshots.kept,
        awaitsName: () => this.versions.awaits_name,
        describeSkippable: (entry) => this.skips.describeSkippable(entry),
      },
    );
  }

  #snapshotOffer(isUsable: (state: Entry) => boolean): SnapshotOffer {
    const { state, snapshots } = this.#recovered;
    const { peers } = this.#neighbours;
    const isNew = (saved: Entry): boolean => saved >= state.learner.first && !snapshots.kept.includes(saved);
    const saved = savedStates(state, peers).map(({ entry }) => entry);
    if (saved.some((entry) => isNew(entry) && isUsable(entry))) return 'offered';
    const leader = knownLeader(state);
    const has_reported = leader === state.config.self || (leader !== undefined && peers.isConnected(leader));
    return has_reported ? 'none' : 'unknown';
  }

  /** Call once the core has started. */
  start(): void {
    const { application, note } = this.#recovered;
    if (note.needs_app === true) this.#neighbours.driver.dispatch({ type: 'app-required' });
    this.#neighbours.driver.dispatch({ type: 'app-version', version: application.version });
    application.start();
    this.comparison.start();
    this.versions.start();
    this.audits?.start();
  }

  /** Ends the application and the periodic work. Resolves when the recorded digests are durable. */
  async stop(): Promise<void> {
    // The application's exit ends a save that an audit waits for.
    const audits_stopped = this.audits?.stop();
    try {
      await this.#recovered.application.end();
    } finally {
      this.versions.stop();
      await audits_stopped;
      await this.comparison.stop();
    }
  }

  /** Call when this node becomes the leader. */
  lead(): void {
    this.#recovered.unanswered_index.lead();
    this.#recovered.application.lead();
  }

  /** Call when this node steps down. */
  follow(): void {
    this.#recovered.unanswered_index.follow();
    this.#recovered.application.follow();
  }

  /** Call when the commit index advances. */
  wake(): void {
    this.#recovered.application.wake();
    this.versions.committed();
  }

  /** Call after each batch of events, before the responses are sent. */
  handled(): void {
    this.#recovered.unanswered_index.handled();
    this.#recorder.soon();
    this.scheduler.poll();
    this.versions.handled();
    this.audits?.handled();
  }

  /** Call after each greeting from a member. */
  onGreeting(from: AgentIndex, report: AppReport): void {
    // The clock of a node whose votes do not count must not affect the cluster time.
    const is_refused = this.#neighbours.peers.peerState(from).refusal !== undefined;
    if (!is_refused) this.scheduler.time.onGreeting(from, report);
    if (!is_refused) this.versions.differences.merge(report.differences);
    this.versions.onGreeting(from);
    if (!is_refused) this.audits?.onGreeting(from);
    const { state, application } = this.#recovered;
    if (report.needs_app === true && !is_refused) application.recordPresence();
    // The greeting may show that no version will be named, so that the application need not wait.
    const is_unnamed = state.learner.active_version === undefined && application.version !== undefined;
    if (is_unnamed && !this.versions.awaits_name) application.wake();
  }

  /** The application's part of this node's greetings. */
  get report(): AppReport {
    const { state, application, note } = this.#recovered;
    const { config, learner, clients } = state;
    const needs_app =
      note.needs_app === true && config.echoes !== true && learner.active_version === undefined;
    const has_external_app = !application.is_child && clients.answers.app === 'attached';
    return {
      ...this.versions.app_report,
      ...this.scheduler.time.greeting,
      ...(needs_app && { needs_app }),
      ...(has_external_app && { has_external_app }),
      ...(this.audits && { audit: this.audits.report }),
    };
  }

  /**
   * Whether the application could serve clients if this node became the sole voter. The comparison of
   * responses needs a leader, so it cannot be a condition here.
   */
  get is_fit(): boolean {
    const { state, application } = this.#recovered;
    if (lacksApplication(state, application.summary)) return false;
    const is_standby = this.versions.app_report.standby !== undefined;
    return is_standby || replacementCondition(application, true) === undefined;
  }

  /** See `Calls.drain`. */
  drainCalls(onDrained: () => void): () => void {
    return this.scheduler.calls.drain(onDrained);
  }

  /** See `SuccessorScan.complete`. */
  scanSuccessors(): Promise<unknown> | undefined {
    return this.versions.successor_scan.complete();
  }

  /** See `Timekeeper.ahead_ms`. */
  clockAhead_ms(member: AgentIndex): number | undefined {
    return this.scheduler.time.ahead_ms(member);
  }
}
