import type { Log } from '../../../../src/common/logging.js';
import type { AppRead } from '../../../../src/core/types/effect.js';
import type { PendingAction } from '../../../../src/core/types/pending-action.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../../../src/core/types/ids.js';
import { isBehind, target } from '../../../../src/core/liveness/catchup.js';
import { indexOfAddress } from '../../../../src/core/types/address.js';
import type { After } from '../../../../src/common/platform.js';
import { ResponseDigests } from '../../../../src/journal/response-digests.js';
import { ApplicationMetadata } from '../../../../src/journal/application-metadata.js';
import type { Journal } from '../../../../src/journal/journal.js';
import type { Storage } from '../../../../src/journal/storage.js';
import type { queryDigests } from '../../../../src/net/agents/queries.js';
import { ResponseRecorder } from '../../../../src/app/runtime/divergence/response-recorder.js';
import type { Application } from '../../../../src/app/runtime/application.js';
import { ChildApplication } from '../../../../src/app/runtime/child-application.js';
import { Comparison } from '../../../../src/app/runtime/divergence/comparison.js';
import { sentDigests } from '../../../../src/app/runtime/divergence/digests.js';
import { UnansweredIndex } from '../../../../src/app/upgrade/unanswered-index.js';
import { ReadGuard } from '../../../../src/app/upgrade/read-guard.js';
import { Skips } from '../../../../src/app/upgrade/skips.js';
import { Versions } from '../../../../src/app/upgrade/versions.js';
import { logSource } from '../../../../src/app/log-source.js';
import type { AppReport } from '../../../../src/cluster/members/peer-state.js';
import type { NodeSnapshots } from '../../../../src/cluster/snapshots/node-snapshots.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { DIRECTORY } from '../world/disk.js';
import type { Listener } from '../world/network.js';
import { versionName } from '../world/plan.js';
import { AppProcess as Supervisor } from '../../../../src/app/runtime/runner/app-process.js';
import { Scheduler } from '../../../../src/app/scheduler.js';
import type { Clock } from '../../../../src/driver/clock.js';
import { leave, type StopRequest } from '../../../../src/server/leave.js';
import { CALL_NAME, type AppProcess } from './app-process.js';
import { SnapshotTest } from './snapshot-test.js';
import { AppRun } from './app-run.js';
import type { ChangingApp, ClusterMembers } from './cluster-members.js';
import type { NodeApp } from './node-app.js';
import type { Core, Process } from './process.js';
import type { Records } from './records.js';
import { BacklogWatch, sampleBacklog } from '../../../../src/server/monitoring/backlog-watch.js';
import type { ConditionInputs } from '../../../../src/server/monitoring/conditions.js';

/** Interval at which responses are compared. */
const COMPARE_MS = 200;
const SEARCH_MS = 10;

/** The interval of a real node's monitor. */
const BACKLOG_SAMPLE_MS = 1_000;

/** The default duration of a call. */
const CALL_MS = 5;

/** The response metadata that a node keeps across restarts. */
export interface StoredResponses {
  readonly record: ResponseDigests;
  readonly note: ApplicationMetadata;
  readonly unanswered_index: UnansweredIndex;
}

/** Reads the metadata before the journal, like a real node. */
export async function openResponses(storage: Storage, state: AgentState, log: Log): Promise<StoredResponses> {
  const note = await ApplicationMetadata.open(storage, DIRECTORY);
  const unanswered_index = new UnansweredIndex(state, note.silent_from, note.voters);
  // `silent_from` is valid only while the node is down.
  await note.keep({ silent_from: undefined, voters: undefined });
  return { record: await ResponseDigests.open(storage, DIRECTORY, log), note, unanswered_index };
}

interface VersionedAppDeps {
  readonly core: Core;
  readonly records: Records;
  readonly journal: Journal;
  readonly stored: StoredResponses;
  readonly snapshots: NodeSnapshots;
  readonly members: ClusterMembers;
  readonly after: After;
  readonly clock: Clock;
  readonly now_ms: () => number;
  readonly randomHex: () => string;
  readonly log: Log;
}

/**
 * An application whose version changes. The real code selects the active version; only the program is
 * simulated.
 */
export class VersionedApp implements NodeApp, ChangingApp {
  readonly #application: Application;
  /** The latest start of the program. */
  #run: AppRun | undefined;
  readonly scheduler: Scheduler;
  readonly #versions: Versions;
  readonly read_guard: ReadGuard;
  readonly skips: Skips;
  readonly #comparison: Comparison;
  readonly #recorder: ResponseRecorder;
  readonly #backlog_watch = new BacklogWatch();
  #next_sample_ms = 0;
  /** The last warning that a snapshot was not saved, which the operator reads. */
  unsaved_warning: string | undefined;

  constructor(
    private readonly process: Process,
    private readonly deps: VersionedAppDeps,
  ) {
    const { core, stored, after } = deps;
    const { state } = core;
    this.#application = this.#newApplication();
    this.scheduler = this.#newScheduler();
    this.#recorder = new ResponseRecorder(state, stored.record, deps.now_ms, after);
    this.#comparison = this.#newComparison();
    this.read_guard = new ReadGuard({
      state,
      note: stored.note,
      peers: () => deps.members.peers,
      log: deps.log,
    });
    this.#versions = this.#newVersions();
    this.skips = this.#newSkips();
  }

  #newApplication(): Application {
    const { process } = this;
    const { core, records, stored, snapshots, after, now_ms, log } = this.deps;
    const { machine, world } = process;
    const { is_named = false, leaves_file_open = false } = world.plan.versions ?? {};
    const given = machine.given_version ?? (is_named ? machine.app_version : undefined);
    const run_deps = { core, records, after, counts: () => this.#counts };
    return new ChildApplication({
      hang_ms: core.state.config.request_timeout_ms,
      states: snapshots.states,
      sent_responses: stored.record,
      note: stored.note,
      log,
      after,
      command: 'simulated',
      version: given === undefined ? undefined : versionName(given),
      files: { find: () => Promise.resolve({ version: versionName(machine.app_version) }) },
      place: core.state.config.app_follows === true ? 'all' : 'leader',
      newSnapshotCheck: leaves_file_open ? (app) => new SnapshotTest(app) : undefined,
      run: (options) =>
        new Supervisor(options, {
          after,
          now_ms,
          startRun: (run_options) => (this.#run = new AppRun(process, run_deps, run_options)),
        }),
    });
  }

  /** Whether the program's responses and state must match the log. */
  get #counts(): boolean {
    // A node accepts any version until it has applied the entry that names one.
    const is_named = this.process.world.checker.model.responses.version !== undefined;
    if (is_named && this.deps.core.state.learner.active_version === undefined) return false;
    return !this.#application.is_standby && this.#application.answers.difference === undefined;
  }

  #newScheduler(): Scheduler {
    const { core, stored, members, clock, after, randomHex, log } = this.deps;
    const { world, machine } = this.process;
    const { call_ms = CALL_MS } = world.plan.versions ?? {};
    const target = { name: CALL_NAME, is_once: false, file: '', args: [], env: {} };
    const options = { options: {}, identity: {}, earlier: entryOf(0), record: stored.record, clock, log };
    return new Scheduler(
      {
        ...options,
        state: core.state,
        application: this.#application,
        programs: new Map([[CALL_NAME, target]]),
      },
      () => members.peers,
      () => this.#versions.unanswered_from,
      (event) => core.driver.dispatch(event),
      {
        after,
        randomHex,
        wall_ms: () => world.time_ms + (world.clocks.get(machine.index) ?? 0),
        run: (_target, { key, onOver }) => {
          world.checker.calls.onMade(Number(key.split('.').at(-2)));
          world.counters.add('calls made');
          return {
            end: after(call_ms, () => onOver({ outcome: 'done', answer: '', reason: '', has_started: true })),
          };
        },
      },
    );
  }

  /** The name of the version that the node reports. */
  get version(): string | undefined {
    return this.#application.version;
  }

  #newComparison(): Comparison {
    const { core, stored, snapshots } = this.deps;
    return new Comparison({
      state: core.state,
      here: this.process.machine.place,
      record: stored.record,
      recorder: this.#recorder,
      app: this.#application,
      check: this.#application.answers,
      query: this.#queryDigests,
      newestSnapshotEntry: () => snapshots.newest,
    });
  }

  #newVersions(): Versions {
    const { core, stored, snapshots, members, after, now_ms, randomHex, log } = this.deps;
    const { state, driver } = core;
    const { peers, handover } = members;
    return new Versions({
      state,
      driver,
      snapshots,
      peers,
      handover,
      after,
      now_ms,
      randomHex,
      log: (level, code, text, fields) => {
        if (code === 'state-not-saved') this.unsaved_warning = text;
        log(level, code, text, fields);
      },
      application: this.#application,
      unanswered_index: stored.unanswered_index,
      read_guard: this.read_guard,
      pollTime: () => this.scheduler.time.poll(),
      fetchDigests: (member, end) => this.#comparison.fetchDigests(member, end),
      explain: () => Promise.resolve({}),
    });
  }

  #newSkips(): Skips {
    const { core, stored, members, after, now_ms, randomHex } = this.deps;
    const { state, driver } = core;
    return new Skips({
      state,
      driver,
      application: this.#application,
      sent_responses: stored.record,
      after,
      now_ms,
      randomHex,
      peers: members.peers,
      hasProcessed: (member, entry) =>
        new Promise((resolve) => {
          this.#reach(member, (there) => resolve(there?.hasResponded(entry)));
        }),
    });
  }

  /** Queries another node over the simulated network. */
  readonly #queryDigests: typeof queryDigests = (_here, peer, { entry, digests }, onResponse) =>
    this.#reach(indexOfAddress(this.process.world.addresses, peer) ?? 0, (there) =>
      onResponse(there?.digests(entry, digests)),
    );

  /** `query` receives undefined if the node is unreachable. */
  #reach(there: number, query: (there: Listener | undefined) => void): () => void {
    const { world, machine } = this.process;
    const { network } = world;
    return this.deps.after(2 * network.delay_ms(), () => {
      const reaches = !network.isCut(machine.index, there) && !network.isCut(there, machine.index);
      query(reaches ? network.machines[there] : undefined);
    });
  }

  /** The response digests reported to peers. */
  digests(first: Entry, count: number): string {
    const { core, stored } = this.deps;
    return sentDigests(core.state, first, count, stored.record);
  }

  /** Whether the application has responded to this entry or a later one, as reported to peers. */
  hasResponded(entry: Entry): boolean {
    const { cache } = this.deps.core.state.clients.answers;
    return this.digests(entry, 1) !== '' || cache.get(entry) !== undefined;
  }

  /** The entry at which it crashes repeatedly, if any. */
  get failing_entry(): Entry | undefined {
    const { summary } = this.#application;
    const failing = 'failing_entry' in summary ? summary.failing_entry : null;
    return failing === null ? undefined : entryOf(failing);
  }

  get program(): AppProcess | undefined {
    return this.#run?.program;
  }

  get versions(): Versions {
    return this.#versions;
  }

  /** Called once the journal is open. */
  async attach(): Promise<void> {
    await this.#application.check();
    const { core, journal } = this.deps;
    const { state, driver } = core;
    const known = (): Entry => (isBehind(state) ? target(state) : state.learner.committed);
    this.#application.attach(
      { ...logSource(state, journal), time: this.scheduler.time },
      driver,
      known,
      state.learner,
    );
    driver.dispatch({ type: 'app-version', version: this.#application.version });
  }

  begin(): void {
    this.#application.start();
    this.#compareIn(COMPARE_MS);
    void this.deps.stored.record.prepare();
    this.#recorder.start();
    this.#versions.start();
  }

  /** Called after each batch of events, before responses are sent. */
  handled(): void {
    this.deps.stored.unanswered_index.handled();
    this.#recorder.soon();
    this.scheduler.poll();
  }

  #compareIn(ms: number): void {
    this.deps.after(ms, () => {
      this.#sampleBacklog();
      void this.#comparison.poll().then((is_more) => {
        const is_waited_for = is_more && !this.#comparison.is_over;
        this.process.world.enter(() => this.#compareIn(is_waited_for ? SEARCH_MS : COMPARE_MS));
      });
    });
  }

  /** This has no timer of its own, which would change the runs of the stored plans. */
  #sampleBacklog(): void {
    const { core, now_ms } = this.deps;
    if (now_ms() < this.#next_sample_ms) return;
    this.#next_sample_ms = now_ms() + BACKLOG_SAMPLE_MS;
    this.#backlog_watch.add(sampleBacklog(core.state, this.#application));
  }

  lead(): void {
    this.deps.stored.unanswered_index.lead();
    this.#application.lead();
  }

  follow(): void {
    this.deps.stored.unanswered_index.follow();
    this.#application.follow();
  }

  wake(): void {
    this.#application.wake();
    this.#versions.committed();
  }

  finished(): void {
    this.#versions.finished();
  }

  onGreeting(from: AgentIndex, report: AppReport): void {
    this.scheduler.time.onGreeting(from, report);
    this.#versions.onGreeting(from);
  }

  read(index: Entry, reads: readonly AppRead[]): void {
    this.#application.read(index, reads);
  }

  reload(): void {
    this.#application.reload();
  }

  get can_save(): boolean {
    return this.#application.can_save;
  }

  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    return this.#application.save(entry, file);
  }

  get peerState(): AppReport {
    const { world, machine } = this.process;
    world.checker.onUnansweredReport(machine.index, this.deps.stored.unanswered_index.from);
    return { ...this.#versions.app_report, ...this.scheduler.time.greeting };
  }

  get condition_inputs(): ConditionInputs {
    return {
      app: this.#application,
      is_compared: this.#comparison.is_over,
      version: this.#versions.condition,
      is_app_lagging: this.#backlog_watch.is_lagging,
    };
  }

  /** Performs the part of an orderly stop during which the node still votes. */
  leave(request: StopRequest): Promise<void> {
    const { core } = this.deps;
    const parts = { application: this.#application, versions: this.#versions, makes_calls: false };
    return leave({ ...parts, state: core.state, hasEnded: () => this.process.dead }, request);
  }

  /** Stops responding. The metadata for the next incarnation is durable when this resolves. */
  async close(): Promise<void> {
    const { note, unanswered_index } = this.deps.stored;
    this.scheduler.stop();
    await this.#application.end();
    this.#versions.stop();
    await this.#recorder.stop();
    await note.keep(unanswered_index.stored);
  }

  kill(): void {
    this.program?.kill();
  }
}
