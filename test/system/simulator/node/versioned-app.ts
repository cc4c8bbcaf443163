import type { Log } from '../../../../src/common/logging.js';
import type { AppRead } from '../../../../src/core/types/effect.js';
import type { SaveResult } from '../../../../src/snapshots/save-result.js';
import { entry as entryOf, type Entry } from '../../../../src/core/types/ids.js';
import { ResponseDigests } from '../../../../src/journal/response-digests.js';
import { ApplicationMetadata } from '../../../../src/journal/application-metadata.js';
import type { Journal } from '../../../../src/journal/journal.js';
import type { Storage } from '../../../../src/journal/storage.js';
import type { Application } from '../../../../src/app/runtime/application.js';
import { ChildApplication } from '../../../../src/app/runtime/child-application.js';
import { sentDigests } from '../../../../src/app/runtime/divergence/digests.js';
import { UnansweredIndex } from '../../../../src/app/upgrade/unanswered-index.js';
import type { AppReport } from '../../../../src/cluster/members/peer-state.js';
import type { NodeSnapshots } from '../../../../src/cluster/snapshots/node-snapshots.js';
import type { AgentState } from '../../../../src/core/state/state.js';
import { DIRECTORY } from '../world/disk.js';
import { versionName } from '../world/plan.js';
import { AppProcess as Supervisor } from '../../../../src/app/runtime/runner/app-process.js';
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
import { AppComponents, type AppEnvironment, type RecoveredApp } from '../../../../src/app/components.js';
import type { Versions } from '../../../../src/app/upgrade/versions.js';
import type { Time } from '../../../../src/common/time.js';
import { textOf } from '../../../../src/core/types/value.js';
import { CheckpointStore } from '../../../../src/app/runtime/checkpoint-store.js';
import { TokenDatabase } from './token-database.js';
import { simulatedQueries } from './queries.js';

/** The interval of a real node's monitor. */
const BACKLOG_SAMPLE_MS = 1_000;

/** The default duration of a call. */
const CALL_MS = 5;

/** The response metadata that a node keeps across restarts. */
export interface StoredResponses {
  readonly record: ResponseDigests;
  readonly note: ApplicationMetadata;
  readonly unanswered_index: UnansweredIndex;
  readonly storage: Storage;
}

/** Reads the metadata before the journal, like a real node. */
export async function openResponses(storage: Storage, state: AgentState, log: Log): Promise<StoredResponses> {
  const note = await ApplicationMetadata.open(storage, DIRECTORY);
  const unanswered_index = new UnansweredIndex(state, note.silent_from, note.voters);
  // `silent_from` is valid only while the node is down.
  await note.keep({ silent_from: undefined, voters: undefined });
  return { record: await ResponseDigests.open(storage, DIRECTORY, log), note, unanswered_index, storage };
}

interface VersionedAppDeps {
  readonly core: Core;
  readonly records: Records;
  readonly journal: Journal;
  readonly stored: StoredResponses;
  readonly snapshots: NodeSnapshots;
  readonly members: ClusterMembers;
  readonly time: Time;
  readonly clock: Clock;
  readonly randomHex: () => string;
  readonly log: Log;
}

/**
 * An application whose version changes. It runs the node's `AppComponents`; only the program and the
 * environment are simulated.
 */
export class VersionedApp implements NodeApp, ChangingApp {
  readonly #application: Application;
  readonly components: AppComponents;
  /** The latest start of the program. */
  #run: AppRun | undefined;
  readonly #backlog_watch = new BacklogWatch();
  /** The last warning that a snapshot was not saved, which the operator reads. */
  unsaved_warning: string | undefined;

  constructor(
    private readonly process: Process,
    private readonly deps: VersionedAppDeps,
  ) {
    this.#application = this.#newApplication();
    this.components = this.#newComponents();
  }

  #newApplication(): Application {
    const { process } = this;
    const { core, records, stored, snapshots, log } = this.deps;
    const { after, now_ms } = this.deps.time;
    const { machine, world } = process;
    const { is_named = false, leaves_file_open = false } = world.plan.versions ?? {};
    const given = machine.given_version ?? (is_named ? machine.app_version : undefined);
    const run_deps = { core, records, after, counts: () => this.#counts };
    return new ChildApplication({
      hang_ms: core.state.config.request_timeout_ms,
      states: snapshots.states,
      sent_responses: stored.record,
      note: stored.note,
      checkpoints: machine.database instanceof TokenDatabase ? this.#newCheckpoints() : undefined,
      log,
      after,
      now_ms,
      command: 'simulated',
      version: given === undefined ? undefined : versionName(given),
      files: { find: () => this.#findVersion() },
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

  #newCheckpoints(): CheckpointStore {
    const { stored, randomHex, log } = this.deps;
    return new CheckpointStore({
      storage: stored.storage,
      directory: DIRECTORY,
      randomHex: (bytes) => (randomHex() + randomHex()).padStart(2 * bytes, '0'),
      log,
    });
  }

  #findVersion(): Promise<{ readonly version: string }> {
    const { knows_version, app_version } = this.process.machine;
    return knows_version
      ? Promise.resolve({ version: versionName(app_version) })
      : Promise.reject(new Error('the files cannot be read'));
  }

  /** Whether the program's responses and state must match the log. */
  get #counts(): boolean {
    const { database } = this.process.machine;
    if (database instanceof TokenDatabase && database.is_corrupt) return false;
    // A node accepts any version until it has applied the entry that names one.
    const is_named = this.process.world.checker.model.responses.version !== undefined;
    if (is_named && this.deps.core.state.learner.active_version === undefined) return false;
    return !this.#application.is_standby && this.#application.answers.difference === undefined;
  }

  #newComponents(): AppComponents {
    const { core, stored, snapshots, journal, members, clock, log } = this.deps;
    const target = { name: CALL_NAME, is_once: false, file: '', args: [], env: {} };
    const recovered: RecoveredApp = {
      ...stored,
      snapshots,
      journal,
      clock,
      state: core.state,
      application: this.#application,
      programs: new Map([[CALL_NAME, target]]),
      options: {},
      identity: {},
      earlier: entryOf(0),
      log: (level, code, text, fields) => {
        if (code === 'state-not-saved') this.unsaved_warning = text;
        log(level, code, text, fields);
        const { world, machine } = this.process;
        world.enter(() => world.states.onLog(machine.index, code));
      },
    };
    const { peers, handover } = members;
    const neighbours = {
      driver: core.driver,
      peers,
      handover,
      hasTiebreaker: members.components.hasTiebreaker,
    };
    return new AppComponents(recovered, neighbours, this.#environment);
  }

  get #environment(): AppEnvironment {
    const { time, randomHex } = this.deps;
    const { world, machine } = this.process;
    const { call_ms = CALL_MS } = world.plan.versions ?? {};
    return {
      time,
      randomHex,
      here: machine.place,
      queries: simulatedQueries(this.process, time.after),
      inspector: world.states.inspectorOf(machine, time.after),
      runCall: (_target, { key, onOver }) => {
        world.checker.calls.onMade(Number(key.split('.').at(-2)));
        world.counters.add('calls made');
        const outcome = { outcome: 'done', answer: '', reason: '', has_started: true } as const;
        return { end: time.after(call_ms, () => onOver(outcome)) };
      },
      watchProgress: () => () => this.program?.is_idle === false,
    };
  }

  /** The name of the version that the node reports. */
  get version(): string | undefined {
    return this.#application.version;
  }

  /** The response digests reported to peers. */
  digests(first: Entry, count: number): string {
    const { core, stored } = this.deps;
    return sentDigests(core.state, first, count, stored.record);
  }

  /** The cached response to an entry, as reported to peers. */
  responseTo(entry: Entry): string | undefined {
    const response = this.deps.core.state.clients.answers.cache.get(entry);
    return response === undefined ? undefined : textOf(response);
  }

  /** Whether the application has responded to this entry or a later one, as reported to peers. */
  hasResponded(entry: Entry): boolean {
    return this.digests(entry, 1) !== '' || this.responseTo(entry) !== undefined;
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
    return this.components.versions;
  }

  /** Called once the journal is open. */
  async attach(): Promise<void> {
    await this.#application.check();
    // `Connections` serves the peers.
    this.components.attach(undefined);
  }

  begin(): void {
    this.components.start();
    this.#sampleBacklog();
    this.#planCorruption();
  }

  #planCorruption(): void {
    const { world, machine } = this.process;
    const { database } = machine;
    const { node, at_ms = 0, is_noticed = false } = world.plan.versions?.tokens?.corruption ?? {};
    const delay_ms = at_ms - world.schedule.now_ms;
    if (node !== machine.index || delay_ms < 0 || !(database instanceof TokenDatabase)) return;
    this.deps.time.after(delay_ms, () => {
      world.counters.add('fault: database corrupted');
      database.corrupt();
      if (is_noticed) this.#run?.exitDamaged();
    });
  }

  #sampleBacklog(): void {
    const { core, time } = this.deps;
    this.#backlog_watch.add(sampleBacklog(core.state, this.#application));
    time.atNextTick(BACKLOG_SAMPLE_MS, () => this.#sampleBacklog());
  }

  lead(): void {
    this.components.lead();
  }

  follow(): void {
    this.components.follow();
  }

  wake(): void {
    this.components.wake();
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

  save(entry: Entry, file: string): Promise<SaveResult> {
    return this.#application.save(entry, file);
  }

  get report(): AppReport {
    const { world, machine } = this.process;
    world.checker.onUnansweredReport(machine.index, this.deps.stored.unanswered_index.from);
    return this.components.report;
  }

  get condition_inputs(): ConditionInputs {
    return {
      app: this.#application,
      is_compared: this.components.comparison.is_over,
      version: this.versions.condition,
      is_app_lagging: this.#backlog_watch.is_lagging,
    };
  }

  /** Performs the part of an orderly stop during which the node still votes. */
  leave(request: StopRequest): Promise<void> {
    const { core, members } = this.deps;
    const parts = { application: this.#application, versions: this.versions, makes_calls: false };
    return leave(
      { ...parts, tiebreaker: members.tiebreaker, state: core.state, hasEnded: () => this.process.dead },
      request,
    );
  }

  /** Stops responding. The metadata for the next incarnation is durable when this resolves. */
  async close(): Promise<void> {
    const { note, unanswered_index } = this.deps.stored;
    this.components.scheduler.stop();
    await this.components.stop();
    await note.keep(unanswered_index.stored);
  }

  kill(): void {
    this.program?.kill();
  }
}
