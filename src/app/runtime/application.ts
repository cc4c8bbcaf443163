/**
 * Manages the consumers of a node's log: the application, and readers such as peers that catch up (spec.md,
 * "Applications").
 *
 * The application is usually a child process: the user's `--app`, or the replica process of `--keep`. Without
 * either, a client may register as the application on the node's port. A chosen entry takes this path:
 *
 *     wake           the commit index has advanced; a follower passes entries on in batches
 *     AppProcess     sends the entry to the process, and receives its response
 *     AppRole        compares the response with the one that clients received, if there was one
 *     the core       retains the response, and on the leader sends it to the client
 *
 * If the process exits, it is restarted, loads a snapshot and replays the log from there. If its version is
 * not the active one, it runs as a standby, whose responses are only compared (`../upgrade/versions.ts`).
 *
 * Invariants:
 *
 * - The application receives only chosen entries, so a change of leader never has to undo anything.
 * - The child process's response to an entry reaches the core only through `AppRole`, which withholds those
 *   of a standby and of a changed program.
 * - A standby or a diverged application saves no snapshot (`can_save`), because other nodes would load it.
 * - A crash of the application does not stop the node, which continues to vote.
 */
import type { LearnerState } from '../../core/state/learner-state.js';
import type { AppRead } from '../../core/types/effect.js';
import { entry, type Entry } from '../../core/types/ids.js';
import type { InvalidResponse } from '../../core/types/invalid-response.js';
import type { AppResponse, ClientApp, Greeting } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import type { CommandOptions } from '../../process/app-command.js';
import { AppProcess, type AppProcessCallbacks, type AppProcessOptions } from './runner/app-process.js';
import type { LoadFile } from '../../net/log/app-files.js';
import { LogReaders } from '../../net/log/app-readers.js';
import type { AppSource } from '../../net/log/app-stream.js';
import type { TimeSource } from '../../net/log/log-time.js';
import type { PendingActions } from '../../net/log/pending-actions.js';
import type { ClientConnection, ClientRefusal } from '../../net/clients/client-connection.js';
import { ResponseCheck, type Difference } from './divergence/response-check.js';
import { NO_SENT_RESPONSES, type SentResponses } from './divergence/sent-responses.js';
import { DivergenceHandler } from './divergence/divergence-handler.js';
import { AppFailures } from './app-failures.js';
import { AppProgram, type AppProgramOptions } from './runner/app-program.js';
import type { After } from '../../driver/ports.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { AppPlace } from '../../cluster/common/options.js';
import type { SnapshotSelector } from '../../cluster/snapshots/snapshot-selector.js';
import type { SavedFile } from '../../cluster/snapshots/snapshot-scheduler.js';
import type { AppVersion } from './runner/app-version.js';
import type { AppExchange } from './runner/app-exchange.js';
import { versionName } from './version-name.js';
import { AppRole } from './app-role.js';
import { answerEvent, clientCallbacks, newPace, readerCallbacks, type Dispatcher } from './dispatcher.js';
import { Standby } from './divergence/standby.js';
import {
  summaryOfConnection,
  summaryOfProcess,
  divergenceCondition,
  progressCondition,
  REPLICA_CRASH_ADVICE,
  type AppSummary,
} from './app-summary.js';
import { ApplyBatcher, REPLICA_BATCH_INTERVALS } from './apply-batcher.js';
import { ReadCache } from './read-cache.js';
import { SharedFileGuard, type SharedFileGuardOptions } from './shared-files.js';
import type { CheckedApp, SnapshotChecker, SnapshotFault } from './snapshot-check.js';
import { Latch } from '../../cluster/common/latch.js';
import { openOwnerCheckedListener } from './runner/owner-checked-listener.js';
import type { Condition } from '../../cluster/common/condition.js';

/** Runs the `--app` program. */
export type AppRunner = Pick<
  AppProcess,
  'status' | 'start' | 'stop' | 'skipRestartDelay' | 'restart' | 'save' | 'wake' | 'read'
> &
  Partial<Pick<AppProcess, 'pending_actions' | 'invalid_response'>>;

export interface ApplicationOptions extends AppProgramOptions {
  /** Which nodes run the application. */
  readonly place: AppPlace;
  /** Whether to check the owner of the process that connects as the application. */
  readonly is_guarded?: boolean;
  /** A user who may own that process, in addition to the node's own. */
  readonly user?: string | undefined;
  /** How long a response may be outstanding before the application counts as hung: the request timeout. */
  readonly hang_ms: number;
  /** The snapshots from which it can start. */
  readonly states?: Pick<SnapshotSelector, 'choose' | 'failed' | 'damaged'>;
  /** The responses that clients received, which the application must reproduce. */
  readonly sent_responses?: SentResponses & { cut(entry: Entry): void };
  /** Application metadata that persists across restarts of the node. */
  readonly note?: Pick<ApplicationMetadata, 'is_foreign' | 'dependencies' | 'keep'>;
  /** Exchanges snapshot files with an application that runs as another user. */
  readonly exchange?: Pick<AppExchange, 'receive' | 'removeCopy' | 'close'> | undefined;
  /** Set if the application may share files with that of another node, which runs only while it leads. */
  readonly findSharedFile?: SharedFileGuardOptions['find'] | undefined;
  /** Creates the check for unfinished snapshots. Without it, every snapshot is accepted. */
  readonly newSnapshotCheck?: ((app: CheckedApp) => SnapshotChecker) | undefined;
  /** Replacements for the process runner and the timers, for the simulator. */
  readonly run?: (options: AppProcessOptions) => AppRunner;
  readonly after?: After;
}

/** The active version and the skipped entries, according to the log. */
type LoggedAppState = Pick<LearnerState, 'active_version' | 'skips'>;

/**
 * The replica process always connects, but on a slow disk it may first flush its databases for a long time.
 */
const REPLICA_CONNECT_MS = 600_000;

/** An application that lags by more entries counts as replaying the log. */
const MAX_LACKING_ENTRIES = 4096;

/** Time for an application to exit by itself after its connection is closed. */
const EXIT_MS = 2000;

export class Application {
  readonly #options: ApplicationOptions;
  /** Checks the application's responses against those that clients received. */
  readonly answers: ResponseCheck;
  readonly #program: AppProgram;
  /** Compares its responses while another version is active. */
  readonly standby: Standby;
  /** Stops a standby that would overwrite the files of the active version. */
  readonly shared_files: SharedFileGuard | undefined;
  #divergence: DivergenceHandler | undefined;
  #role: AppRole | undefined;
  #process: AppRunner | undefined;
  #driver: Dispatcher | undefined;
  /** Holds back a prestarted process until its snapshot is chosen; see `refresh`. */
  #latch: Latch | undefined;
  #readers: LogReaders | undefined;
  #source: AppSource | undefined;
  /** Number of application runs that have requested the log. */
  #runs = 0;
  /** The length of the log when the application connected. */
  #replay_to = entry(0);
  /** The first entry that it requested. Its own state covers the earlier ones. */
  #first = entry(0);
  /** Returns the highest known commit index. */
  #known = (): Entry => entry(0);
  /** The end of the log, including entries that a new leader has inherited and not yet committed again. */
  #log_end = (): number => 0;
  /** The size of the snapshot from which it starts. */
  #state_bytes = 0;
  #lacks_state = false;
  /** Whether its next run must load a snapshot even if it has a state of its own. */
  #is_damaged = false;
  /** The entry of a snapshot that its next run loads only if there is no other way to start. */
  #doubted: Entry | undefined;
  #leads = false;
  #is_node_stopping = false;
  #is_retained = false;
  /** The result of the last scan by `mayRestart`. */
  #is_replaced = false;
  /** The application does not run while this has an element; see `hold`. */
  readonly #holds = new Set<object>();
  #wants_time: boolean | undefined;
  #time: TimeSource | undefined;
  #logged: LoggedAppState = { active_version: undefined, skips: [] };
  /** The name under which the program runs; see `versionName`. */
  #version: string | undefined;
  /** The active version whose responses this program did not reproduce, although it has the same name. */
  #diverged_from: string | undefined;
  /** The local version, if it was active until a cutover. */
  replaced_version: string | undefined;
  /** The features that the application declared when it last connected. */
  features: Pick<Greeting, 'lacks_save' | 'serves_reads'> = {};
  /** The application receives no entry from this one on; see `stopBefore`. */
  #limit: Entry | undefined;
  readonly #batcher: ApplyBatcher;
  readonly #snapshot_check: SnapshotChecker | undefined;
  readonly #failures = new AppFailures();
  /** The primary of a managed program repeats one read, its epoch check, for nearly every response. */
  readonly #reads = new ReadCache();

  constructor(options: ApplicationOptions) {
    this.#options = options;
    const { sent_responses = NO_SENT_RESPONSES } = options;
    this.answers = new ResponseCheck(sent_responses);
    this.standby = new Standby(sent_responses);
    this.#batcher = new ApplyBatcher(
      () => this.#source?.committed() ?? entry(0),
      () => this.#process?.wake(),
      options.after,
      options.is_replica === true ? REPLICA_BATCH_INTERVALS : 1,
    );
    this.#program = new AppProgram(options, () => {
      this.#diverged_from = undefined;
      if (this.#updateVersion()) this.#run();
    });
    this.#version = options.version;
    this.#snapshot_check = options.newSnapshotCheck?.(this);
    this.shared_files =
      options.findSharedFile &&
      new SharedFileGuard({
        standbyPid: () => (this.#role?.is_active === false ? this.pid : undefined),
        find: options.findSharedFile,
        hold: () => this.hold(),
        now_ms: () => performance.now(),
        log: options.log,
      });
  }

  /** Rejects with an OptionError if the command cannot be run. Call before the node joins the cluster. */
  async check(): Promise<void> {
    await this.#program.check();
    const { note } = this.#options;
    const { dependencies } = this.#program.versions;
    if (dependencies !== undefined && note?.dependencies === undefined) {
      await note?.keep({ dependencies: dependencies.digest });
    }
    this.#version = this.#version_name;
  }

  /**
   * The version that runs or would run on this node, available once `check` has resolved. Undefined if none
   * was given and none can be derived.
   */
  get version(): string | undefined {
    return this.#version;
  }

  get #version_name(): string | undefined {
    const { version, dependencies } = this.#program.versions;
    const is_unchanged = dependencies?.digest === this.#options.note?.dependencies;
    return versionName({
      version,
      alias: is_unchanged ? dependencies?.version_without : undefined,
      active: this.#logged.active_version?.version,
      diverged_from: this.#diverged_from,
    });
  }

  /** Applies a change of the program or of the active version. Returns whether the local role has changed. */
  #updateVersion(): boolean {
    const active = this.#logged.active_version?.version;
    if (this.answers.verdict === 'changed' && active !== undefined && !this.is_replica) {
      // An unnamed new version: it becomes a standby like any other.
      this.#diverged_from = active;
      if (this.#version !== undefined) this.answers.reset();
    }
    const version = this.#version_name;
    if (version === this.#version) return false;
    this.#version = version;
    this.standby.forget();
    this.#driver?.dispatch({ type: 'app-version', version });
    return this.#role?.poll() === true;
  }

  /** Whether `version` is confirmed for the running process. */
  get is_version_confirmed(): boolean {
    return this.#program.versions.is_confirmed;
  }

  /**
   * Connects the application to the log and the driver. `known` returns the highest known commit index, and
   * `logged` is the application state in the log.
   */
  attach(
    source: AppSource,
    driver: Dispatcher,
    known: () => Entry,
    logged: LoggedAppState = this.#logged,
    logEnd: () => number = known,
  ): void {
    const { hang_ms } = this.#options;
    this.#known = known;
    this.#log_end = logEnd;
    this.#driver = driver;
    this.#time = source.time;
    this.#logged = logged;
    this.#version = this.#version_name;
    const begin = (first: Entry): void => {
      this.#runs++;
      this.#replay_to = known();
      this.#first = first;
      if (this.#leads) this.#checkState();
    };
    const onAttached = (first: Entry, reads: boolean, later: boolean): void => {
      this.#wants_time = later;
      begin(first);
      driver.dispatch({ type: 'app-attached', first, reads });
    };
    const { command } = this.#program;
    this.#readers = new LogReaders({
      source,
      mayRegister: () => command === undefined,
      callbacks: { ...readerCallbacks(driver, this.#options.log), onAttached },
      newPace: () => newPace(driver),
      hang_ms,
    });
    if (command === undefined) return;
    this.#source = source;
    this.#role = this.#newRole(driver, logged);
    this.#process = this.#newProcess(command, source, driver, begin, this.#role);
  }

  #newRole(driver: Dispatcher, logged: LoggedAppState): AppRole {
    const { log } = this.#options;
    const version = (): string | undefined => this.version;
    const done = (): Entry | undefined => this.#process?.status.done;
    const reload = (): void => this.reload();
    const leads = (): boolean => this.#leads;
    const forget = (entry: Entry): void => this.#options.sent_responses?.cut(entry);
    const divergence = new DivergenceHandler({
      check: this.answers,
      driver,
      leads,
      version,
      done,
      reload,
      onChanged: () => {
        if (this.#updateVersion()) this.#run();
      },
      log,
    });
    this.#divergence = divergence;
    return new AppRole({
      version,
      divergence,
      standby: this.standby,
      driver,
      done,
      forget,
      reload,
      active_version: () => logged.active_version,
      skips: () => logged.skips,
      next: () => this.#process?.status.next,
    });
  }

  #newProcess(
    command: CommandOptions,
    source: AppSource,
    driver: Dispatcher,
    begin: (first: Entry) => void,
    role: AppRole,
  ): AppRunner {
    const { sent_responses = NO_SENT_RESPONSES, note, log, hang_ms } = this.#options;
    const { run = (options: AppProcessOptions) => new AppProcess(options) } = this.#options;
    return run({
      command,
      chooseState: () => this.#chooseState(driver, role),
      mustLoad: (first) =>
        this.#is_damaged || note?.is_foreign === true || !role.is_active || !role.mayBeginWith(first),
      source: {
        ...source,
        committed: () => {
          if (this.#is_withheld) return this.#first;
          // Followers expose entries in batches. Otherwise every response would fetch the few newly chosen
          // entries.
          const end = this.#leads ? source.committed() : this.#batcher.end;
          return this.#limit === undefined ? end : entry(Math.min(end, this.#limit));
        },
        // Also request the responses that no client can retrieve any more, so that they can be compared.
        // Without snapshots, the next version is compared with all of them, so missing digests are
        // recomputed.
        isRemembered: (at, decree) =>
          role.is_standby ||
          this.features.lacks_save === true ||
          source.isRemembered(at, decree) ||
          sent_responses.get(at) !== 0,
      },
      callbacks: this.#processCallbacks(driver, begin, role),
      watch: this.#program.versions,
      admit: () => this.shared_files?.admit(),
      isStandby: () => !role.is_active,
      crash_advice: this.is_replica ? REPLICA_CRASH_ADVICE : undefined,
      log,
      timing: { hang_ms, ...(this.is_replica && { connect_ms: REPLICA_CONNECT_MS }) },
      ...(this.#options.is_guarded && { openListener: openOwnerCheckedListener(this.#options.user) }),
    });
  }

  /** Chooses the snapshot for an application that has requested the log. */
  async #chooseState(driver: Dispatcher, role: AppRole): Promise<LoadFile | undefined> {
    const { note } = this.#options;
    await this.#latch?.passed();
    const state = await this.#selectSnapshot(role);
    // A standby's own files will reflect an inactive version. Loading a snapshot as the active version
    // rebuilds them.
    if (!role.is_active) await note?.keep({ is_foreign: true });
    else if (state !== undefined) await note?.keep({ is_foreign: false });
    this.#state_bytes = state?.bytes ?? 0;
    this.#lacks_state = state === undefined && (this.#source?.first() ?? 0) > 0;
    // The application will not repeat the responses to the entries in the snapshot.
    if (state !== undefined) driver.dispatch({ type: 'recalled', answers: state.answers });
    return state;
  }

  async #selectSnapshot(role: AppRole): ReturnType<SnapshotSelector['choose']> {
    const { states } = this.#options;
    const doubted = this.#doubted;
    if (doubted !== undefined) {
      const other = await states?.choose((at) => at !== doubted && role.mayBeginWith(at), role.is_active);
      const can_replay = this.#source?.first() === 0 && role.mayBeginWith(entry(0));
      if (other !== undefined || can_replay) return other;
    }
    return states?.choose(role.mayBeginWith, role.is_active);
  }

  #processCallbacks(driver: Dispatcher, begin: (first: Entry) => void, role: AppRole): AppProcessCallbacks {
    const { states, exchange } = this.#options;
    return {
      ...clientCallbacks(driver),
      onAttached: (first, reads, later = false) => {
        this.#wants_time = later;
        this.#lacks_state = false;
        this.#is_damaged = false;
        this.#doubted = undefined;
        this.#snapshot_check?.onAttached(first);
        const saves = this.#process?.status.saves === true;
        this.features = { ...(!saves && { lacks_save: true }), ...(reads && { serves_reads: true }) };
        begin(first);
        role.attached(first, reads);
      },
      onDetached: () => {
        this.#reads.clear();
        role.detached();
        // A child process is always restarted, whether it was stopped or crashed.
        driver.dispatch({ type: 'app-detached', expected: true });
      },
      onLoadFailed: (state) => {
        this.#snapshot_check?.onLoadFailed(state.entry);
        states?.failed(state);
      },
      onDamaged: () => {
        this.#is_damaged = true;
        states?.damaged();
      },
      onBusy: (busy) => {
        driver.dispatch({ type: 'app-busy', busy });
        if (!busy) void exchange?.removeCopy();
      },
      onAnswer: (entry, value, actions_digest) => {
        this.#failures.onProcessed(entry);
        if (role.passes(entry, value, actions_digest)) {
          driver.dispatchSoon(answerEvent(entry, value, actions_digest));
        }
      },
      onAnswerTooLarge: (entry) => {
        if (role.passes(entry, undefined)) {
          driver.dispatchSoon({ type: 'app-response', entry, value: undefined });
        }
      },
      onInvalidResponse: (invalid) => driver.dispatchSoon({ type: 'app-invalid', ...invalid }),
      onReadAnswered: (ticket, value) => {
        if (!this.answers.may_answer || role.is_standby) return;
        this.#reads.onResponse(ticket, value);
        driver.dispatchSoon({ type: 'read-answered', ticket, value });
      },
      onProblem: (problem) => {
        if (problem.kind === 'failing' && problem.entry !== undefined && !role.is_active) {
          this.standby.crashed(problem.entry);
        }
        if (this.#failures.isReason(problem, this.#leads, this.is_everywhere)) {
          driver.dispatch({ type: 'app-failed', reason: problem.text });
        }
      },
    };
  }

  /**
   * Whether the application requested the cluster time when it last connected; undefined before the first
   * connection.
   */
  get wants_time(): boolean | undefined {
    return this.#wants_time;
  }

  /** The pending alarms and calls of the active application; undefined if none is connected. */
  get pending_actions(): PendingActions | undefined {
    if (this.is_standby || !this.answers.may_answer) return undefined;
    return this.#process === undefined ? this.#readers?.pending_actions : this.#process.pending_actions;
  }

  /**
   * The application has processed all entries below this one; undefined if it is not connected or is still
   * replaying the log.
   */
  get done(): Entry | undefined {
    const done = this.#process === undefined ? this.#readers?.app?.done : this.#process.status.done;
    const { void_from, at } = this.#logged.active_version ?? {};
    // After `paxosd rewrite`, wait for the rewrite entry, which determines the calls that must not be made
    // again.
    const known = Math.max(this.#replay_to, void_from === undefined || at === undefined ? 0 : at + 1);
    return done === undefined || done < known ? undefined : done;
  }

  /**
   * Set if the application is known to differ from the responses that clients received: `from` is the first
   * such entry, and the entries below `replay_to` were in the log when this run began.
   */
  get divergence(): { readonly from: Entry; readonly replay_to: Entry } | undefined {
    const { difference } = this.answers;
    return difference && { from: difference.entry, replay_to: this.#replay_to };
  }

  /** The length of the log when the application connected. */
  get replay_to(): Entry {
    return this.#replay_to;
  }

  /** The entry that repeatedly crashes the active version, if that version can save its state. */
  get unsaved_crash(): Entry | undefined {
    const can_save = this.features.lacks_save !== true && this.answers.difference === undefined;
    const is_active = this.#role?.is_active === true && !this.is_replica;
    const { state, failing_entry } = this.#process?.status ?? {};
    return can_save && is_active && state !== 'stopped' ? failing_entry : undefined;
  }

  /** Restarts the application and withholds the entries from `limit` on. Undefined releases them. */
  stopBefore(limit: Entry | undefined): void {
    if (limit === this.#limit) return;
    this.#limit = limit;
    if (limit === undefined) this.#process?.wake();
    else this.reload();
  }

  /** Whether the application has executed exactly the entries below the limit of `stopBefore`. */
  get is_stopped(): boolean {
    const { next, done, busy, saves } = this.#process?.status ?? {};
    return saves === true && busy === undefined && !this.is_standby && next === this.#limit && done === next;
  }

  get runs(): number {
    return this.#runs;
  }

  /** Whether the local application is a standby because another version is active. */
  get is_standby(): boolean {
    return this.#role?.is_standby === true;
  }

  /**
   * Whether to withhold entries from a standby that has its own state and cannot load a snapshot, because
   * that state could not be repaired.
   */
  get #is_withheld(): boolean {
    return this.is_standby && this.#first > 0 && this.#process?.status.saves === false;
  }

  /** Whether it has replayed the log as it was when it connected. */
  get has_started(): boolean {
    const { done } = this.#process?.status ?? {};
    return done !== undefined && done >= this.#replay_to;
  }

  /** Whether followers run the application too. */
  get is_everywhere(): boolean {
    return this.#options.place === 'all';
  }

  get is_replica(): boolean {
    return this.#options.is_replica === true;
  }

  /** Set if the application is a changed program whose responses must not reach clients. */
  get divergence_condition(): Condition | undefined {
    const entry = this.#divergence?.changed_at;
    return entry === undefined ? undefined : divergenceCondition(this, entry);
  }

  /** Why the application could not serve a request now; undefined if it could or if there is none. */
  get condition(): Condition | undefined {
    const text = this.#wants_time === true ? this.#time?.problem : undefined;
    const no_time: Condition | undefined = text === undefined ? undefined : { code: 'no-time', text };
    const common = { replay_to: this.#replay_to, is_replica: this.is_replica };
    if (this.#process !== undefined) {
      const is_other = this.#role?.is_active === false;
      return (
        this.divergence_condition ??
        no_time ??
        progressCondition({ is_other, ...this.#process.status, ...common })
      );
    }
    const app = this.#readers?.app;
    if (app === undefined) return undefined;
    const { done, hanging: hanging_entry } = app;
    return no_time ?? progressCondition({ state: 'connected', done, hanging_entry, ...common });
  }

  /** The last invalid response of the connected application, if any. */
  get invalid_response(): InvalidResponse | undefined {
    return this.#process === undefined ? this.#readers?.app?.invalid : this.#process.invalid_response;
  }

  /**
   * The first entry processed by the standby for which the response that clients received is unknown here, if
   * any.
   */
  get unknown(): Entry | undefined {
    return this.standby.unknown;
  }

  /** Reports a response that differs from the leader's. */
  differ(difference: Difference): void {
    this.#divergence?.differ(difference);
  }

  get summary(): AppSummary {
    const { version, standby, condition } = this;
    const about = { version, standby: standby.run, replay_to: this.#replay_to, condition };
    if (this.#process === undefined) return summaryOfConnection(this.#readers?.app, about);
    const differs_at = this.answers.difference?.entry;
    return summaryOfProcess(this.#process.status, { differs_at, state_bytes: this.#state_bytes, ...about });
  }

  /** Call when the node joins the cluster. */
  start(): void {
    this.#run();
    this.#batcher.now();
  }

  /**
   * Starts or stops the process as needed. A standby version also runs on followers, so that it can be
   * compared.
   */
  #run(): void {
    const is_wanted =
      this.is_everywhere || this.#leads || this.#is_retained || this.#role?.is_active === false;
    if (is_wanted && this.#holds.size === 0) this.#process?.start();
    else void this.#process?.stop();
  }

  /** While set, the application keeps running if this node steps down. */
  retain(is_retained: boolean): void {
    if (is_retained === this.#is_retained) return;
    this.#is_retained = is_retained;
    if (!is_retained) this.#run();
  }

  /** Whether the node starts the application. Otherwise one may connect on its own. */
  get is_child(): boolean {
    return this.#program.command !== undefined;
  }

  /** See `VersionWatch.latest_file`. */
  get latest_file(): AppVersion['latest_file'] {
    return this.#program.versions.latest_file;
  }

  /** Calls `VersionWatch.rescan`, unless a process runs. */
  async scanFiles(): Promise<boolean> {
    return this.#process?.status.state === 'stopped' && this.#program.versions.rescan();
  }

  /** Stops the application until the returned function is called. */
  hold(): () => void {
    const hold = {};
    this.#holds.add(hold);
    this.#run();
    return () => {
      if (this.#holds.delete(hold)) this.#run();
    };
  }

  /** Call when the node shuts down and accepts no further request, before its final snapshot. */
  beforeFinalSnapshot(): void {
    this.#is_node_stopping = true;
  }

  /**
   * False if the program's files have been replaced and clients may still need the running version, which
   * could then not be started again.
   */
  async mayRestart(): Promise<boolean> {
    this.#is_replaced = await this.#program.versions.isReplaced();
    return this.#is_node_stopping || !this.#is_replaced;
  }

  /**
   * Closes the application's connection and lets it exit by itself, because a signal would discard its
   * buffered output. Resolves when it has exited. The next run avoids the snapshot of the entry `doubted`.
   */
  async restartWithoutSignal(doubted: Entry): Promise<void> {
    this.#doubted = doubted;
    const exited = this.#process?.stop(EXIT_MS);
    // The new files would replay the log, possibly under the old version's name.
    if (this.#is_replaced) this.#holds.add({});
    else this.#run();
    await exited;
  }

  /** The first process of the current run; undefined if there is none. */
  get pid(): number | undefined {
    return this.#process?.status.pid;
  }

  /** Call when this node becomes leader. Clients now wait for the application's responses. */
  lead(): void {
    this.#leads = true;
    this.#run();
    this.#process?.skipRestartDelay();
    this.#divergence?.reassess();
    this.#checkState();
    this.#batcher.now();
  }

  /**
   * Warns if the application's state is ahead of the log. With the state of an earlier cluster it would skip
   * new entries.
   */
  #checkState(): void {
    const logged = Math.max(this.#known(), this.#log_end());
    if (this.#first <= logged) return;
    const text =
      `the application's state covers ${this.#first} entries, but the log ` +
      `has only ${logged}; it receives no entries until the log reaches ` +
      'that length. If the state belongs to another cluster, remove it';
    this.#options.log('warn', 'app-state-file', text);
  }

  /**
   * Call when this node steps down. The application has seen only chosen entries, so there is nothing to
   * undo.
   */
  follow(): void {
    this.#leads = false;
    this.#divergence?.reassess();
    this.#batcher.now();
    this.#run();
  }

  /** Call when the commit index advances. */
  wake(): void {
    const active_here = this.#role?.was_active === true ? this.#version : undefined;
    if (this.#role?.poll() === true || this.answers.verdict === 'changed') {
      this.#updateVersion();
      this.replaced_version = active_here;
      this.#run();
    }
    if (this.#leads) this.#process?.wake();
    else this.#batcher.soon();
    this.#readers?.wake();
  }

  /** Whether the application supports snapshots and is close enough to the end of the log to save one now. */
  get can_save(): boolean {
    const { state, saves = false, busy, next } = this.#process?.status ?? {};
    const lacks = (this.#source?.committed() ?? 0) - (next ?? 0);
    const is_ready = state === 'connected' && busy === undefined && lacks < MAX_LACKING_ENTRIES;
    return is_ready && saves && this.#has_active_state;
  }

  /** Any other state must not be saved, because it would reach other nodes. */
  get #has_active_state(): boolean {
    return !this.is_standby && this.answers.difference === undefined;
  }

  /**
   * Saves the state after all entries below `entry`, which must be the commit index or the limit of
   * `stopBefore`. Resolves to the alarms and calls that are pending at that point. `has_writes`: those
   * entries include a client's request.
   */
  save(entry: Entry, file: string, has_writes = true): Promise<readonly PendingAction[]> {
    // The application may have restarted as another version since the caller checked `can_save`.
    if (!this.#has_active_state) {
      return Promise.reject(new Error('the application does not have the state of the active version'));
    }
    const request = (path: string): Promise<readonly PendingAction[]> => this.#requestSave(entry, path);
    const saves = (path: string): Promise<readonly PendingAction[]> =>
      this.#snapshot_check?.save({ entry, file: path, has_writes }, () => request(path)) ?? request(path);
    const { exchange } = this.#options;
    return exchange === undefined ? saves(file) : exchange.receive(file, saves);
  }

  /** Like `save` at the current end of the log, for a file that will not be used. */
  saveUnchecked(file: string): Promise<unknown> {
    return this.#requestSave(this.#limit ?? this.#source?.committed() ?? entry(0), file);
  }

  #requestSave(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    const saved = this.#process?.save(entry, file);
    this.#batcher.now();
    return saved ?? Promise.reject(new Error('this node runs no application'));
  }

  /** Call when the snapshot of the last `save` is complete. */
  onSaved(saved: SavedFile): void {
    this.#snapshot_check?.onSaved(saved);
  }

  /** Why the last snapshot was rejected or may be incomplete; undefined if nothing suggests that. */
  get snapshot_fault(): SnapshotFault | undefined {
    return this.#snapshot_check?.fault;
  }

  /**
   * Prestarts a process that waits until `reload` chooses its snapshot, so that its startup time does not
   * delay clients.
   */
  refresh(): void {
    if (this.#latch !== undefined) return;
    this.#latch = new Latch();
    this.#process?.restart();
  }

  /** Whether a prestarted process is connected and waiting. */
  get is_fresh(): boolean {
    return this.#latch?.is_awaited === true;
  }

  /**
   * Whether the application cannot start because the log is compacted and no usable snapshot is available.
   */
  get lacks_state(): boolean {
    return this.#lacks_state;
  }

  /**
   * Restarts the application from the best available snapshot, using the prestarted process if there is one.
   */
  reload(): void {
    const latch = this.#latch;
    this.#latch = undefined;
    if (latch?.is_awaited === true) return latch.open();
    latch?.open();
    this.#process?.restart();
  }

  /** Like `done` for a child process, but also while it replays the log. */
  get applied(): Entry | undefined {
    return this.#process?.status.done;
  }

  get is_loading(): boolean {
    return this.#process?.status.busy === 'loading';
  }

  /** Restarts the application from a snapshot, because its own state may be damaged. */
  discardState(): void {
    this.#is_damaged = true;
    if (this.#leads) {
      this.#driver?.dispatch({ type: 'app-failed', reason: "the application's state is damaged" });
    }
    this.reload();
  }

  /** Sends reads to the application once it has received all entries below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    if (this.#process === undefined) return this.#readers?.read(index, reads);
    if (this.#respondFromCache(index, reads)) return;
    this.#process.read(index, reads);
    if (!this.#leads) this.#batcher.want(index);
  }

  #respondFromCache(index: Entry, reads: readonly AppRead[]): boolean {
    const [read] = reads;
    // Watches evaluate their reads without the core.
    if (!this.is_replica || read === undefined || reads.length > 1 || 'answered' in read) return false;
    const value = this.answers.may_answer && !this.is_standby ? this.#reads.lookUp(index, read) : undefined;
    if (value !== undefined) this.#driver?.dispatch({ type: 'read-answered', ticket: read.ticket, value });
    return value !== undefined;
  }

  reads(connection: ClientConnection): boolean {
    return this.#readers?.reads(connection.id) === true;
  }

  handle(connection: ClientConnection, message: ClientApp | AppResponse): void {
    this.#readers?.handle(connection, message);
  }

  ended(connection: ClientConnection): void {
    this.#readers?.ended(connection.id);
  }

  /** Reports a rejected message, which is logged if it came from the application. */
  refused(connection: ClientConnection, code: ClientRefusal, why: string): void {
    this.#readers?.refused(connection.id, code, why);
  }

  /** Reports that a connection sent an empty message. */
  empty(connection: ClientConnection): void {
    this.#readers?.empty(connection.id);
  }

  closed(connection: ClientConnection): void {
    this.#readers?.closed(connection.id);
  }

  /** Closes all streams. Resolves when the process has exited. */
  async end(): Promise<void> {
    // This hold is never released, so that the release of another cannot start the process again.
    this.#holds.add({});
    this.#batcher.stop();
    this.#readers?.stop();
    await this.#process?.stop();
    await this.#options.exchange?.close();
  }
}
