/**
 * An application that runs as a child process: the user's `--app`, or the replica process of `--keep`
 * (spec.md, "Applications"). A chosen entry takes this path:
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
 * - The child process's response to an entry reaches the core only through `AppRole`, which withholds those
 *   of a standby and of a run that has diverged.
 * - A standby or an application in doubt saves no snapshot (`can_save`), because other nodes would load it.
 * - The application resumes from its own files only if `decideStart` accepts them.
 * - A start that does not resume from a checkpoint first deletes them all. A snapshot contains a token too, so a
 *   database that is partly loaded could otherwise pass for the one that the token describes.
 * - A crash of the application does not stop the node, which continues to vote.
 */
import type { Condition } from '../../cluster/conditions/condition.js';
import type { SavedFile } from '../../cluster/snapshots/snapshot-scheduler.js';
import type { AppRead } from '../../core/types/effect.js';
import { entry, type Entry } from '../../core/types/ids.js';
import type { InvalidResponse } from '../../core/types/invalid-response.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import { snapshotOrigin } from '../../core/types/app-version.js';
import type { LoadFile } from '../../snapshots/load-file.js';
import type { AppProblem } from '../stream/app-problem.js';
import type { AppSource } from '../stream/app-stream.js';
import type { PendingActions } from '../stream/pending-actions.js';
import type { CommandOptions } from '../../process/app-command.js';
import { AppFailures } from './app-failures.js';
import { AppRole } from './app-role.js';
import {
  summaryOfProcess,
  UNCHECKED_FILES,
  divergenceCondition,
  foreignFilesCondition,
  progressCondition,
  type AppSummary,
} from './app-summary.js';
import { Application, type ApplicationOptions, type AppRunner, type LoggedAppState } from './application.js';
import { ApplyBatcher } from './apply-batcher.js';
import type { Auditor } from './auditor.js';
import { answerEvent, clientCallbacks, type Dispatcher } from './dispatcher.js';
import { DivergenceHandler } from './divergence/divergence-handler.js';
import type { Difference } from './divergence/response-check.js';
import { NO_SENT_RESPONSES } from './divergence/sent-responses.js';
import { ReadCache } from './read-cache.js';
import { isAppDirectoryUsed } from './runner/app-directory.js';
import { AppProcess, type AppProcessCallbacks, type AppProcessOptions } from './runner/app-process.js';
import { openOwnerCheckedListener } from './runner/owner-checked-listener.js';
import { clearFilesStamp, recordStoppedFiles } from './runner/stopped-files.js';
import { SharedFileGuard } from './shared-files.js';
import type { SaveRequest, SnapshotChecker, SnapshotFault } from './snapshot-check.js';
import { StartingState } from './starting-state.js';
import { limitedLog } from '../../common/logging.js';
import { FileGuard, type FileUse } from './file-guard.js';
import { isCheckpointCurrent, type SnapshotOffer } from './resume.js';
import { describeError } from '../../common/errors.js';
import { afterTimeout } from '../../common/platform.js';
import { Committer, EMPTY_DATABASE, type Resumption, type StoredCheckpoint } from '../stream/committer.js';
import { assertInvariant } from '../../core/state/invariants.js';

/** An application that lags by more entries counts as replaying the log. */
const MAX_LACKING_ENTRIES = 4096;

/** Time for an application to exit by itself after its connection is closed. */
const EXIT_MS = 2000;

/** A stopping node waits this long for the last commit. Without it, the next start replays a few entries. */
const LAST_COMMIT_MS = 2000;

type Checkpoints = NonNullable<ApplicationOptions['checkpoints']>;
type StartingChoice = () => ReturnType<StartingState['choose']>;

/** The result of a save for an audit. */
export interface DraftResult extends SaveResult {
  /** The token that the file contains, if the application has one. */
  readonly token: string | undefined;
  /** How long the save has delayed the application's responses. */
  readonly pause_ms: number;
  /** How long it has taken, which is longer for a save in the background. */
  readonly save_ms: number;
}

export class ChildApplication extends Application {
  readonly is_child = true;
  override readonly shared_files: SharedFileGuard | undefined;
  /** Undefined for the replica of a managed program, which verifies its own files. */
  auditor: Auditor | undefined;
  /** The first entry that the current run has executed, if any. */
  first_executed: Entry | undefined;
  /** The last entry that any run has executed. */
  last_executed: Entry | undefined;
  readonly #starting_state: StartingState;
  /** The last entry whose crashes have caused a rebuild. */
  #rebuilt_for: Entry | undefined;
  /** The last save: the token that it contains, when it began, and its durations (`DraftResult`). */
  #saving = { token: undefined as string | undefined, began_ms: 0, pause_ms: 0, save_ms: 0 };
  /** Whether the last run has started from a snapshot. */
  #has_loaded = false;
  /** Undefined if the node records nothing about the application's files. */
  readonly #file_guard: FileGuard | undefined;
  #divergence: DivergenceHandler | undefined;
  #role: AppRole | undefined;
  #process: AppRunner | undefined;
  #source: AppSource | undefined;
  /** That of the latest run that has presented a token. */
  #committer: Committer | undefined;
  #is_node_stopping = false;
  #is_retained = false;
  /** The result of the last scan by `mayRestart`. */
  #is_replaced = false;
  /** The application does not run while this has an element; see `hold`. */
  readonly #holds = new Set<object>();
  /** The application receives no entry from this one on; see `stopBefore`. */
  #limit: Entry | undefined;
  readonly #batcher: ApplyBatcher;
  readonly #snapshot_check: SnapshotChecker | undefined;
  readonly #failures = new AppFailures();
  #elected_ms = 0;
  /** The primary of a managed program repeats one read, its epoch check, for nearly every response. */
  readonly #reads = new ReadCache();

  constructor(options: ApplicationOptions) {
    super(options);
    this.#batcher = new ApplyBatcher(
      () => this.#source?.committed() ?? entry(0),
      () => this.#process?.wake(),
      options.after,
      this.consumer.batch_intervals,
    );
    this.#starting_state = new StartingState({
      states: options.states,
      checkpoints: options.checkpoints,
      base: () => this.auditor?.base,
      role: () => {
        if (this.#role === undefined) throw new Error('the application is not attached to the log');
        return this.#role;
      },
      situation: () => ({
        files: this.#file_guard?.files ?? 'trusted',
        active_version: this.logged.active_version,
        log_start: this.#source?.first() ?? entry(0),
        committed: this.#source?.committed() ?? entry(0),
        is_named_or_exempt: this.is_named_or_exempt,
        offer: this.#offer,
        may_share_files: options.findSharedFile !== undefined,
        has_versions: this.consumer.has_versions,
      }),
    });
    this.#file_guard =
      options.note &&
      new FileGuard({
        note: options.note,
        isActive: () => this.#role?.is_active === true,
        version: () => (this.consumer.has_versions ? this.version : undefined),
        onStored: () => this.#process?.wake(),
        log: limitedLog(options.log, () => performance.now()),
      });
    this.#snapshot_check = options.newSnapshotCheck?.(this);
    this.shared_files =
      options.findSharedFile &&
      new SharedFileGuard({
        standbyPid: () => (this.#role?.is_active === false ? this.pid : undefined),
        find: options.findSharedFile,
        usesOwnDirectory: async () =>
          options.directory !== undefined && isAppDirectoryUsed(options.directory),
        hold: () => this.hold(),
        now_ms: () => performance.now(),
        log: options.log,
      });
  }

  protected onProgramChanged(): void {
    if (this.updateVersion() && this.#role?.poll() === true) this.#run();
    this.#guardFiles();
  }

  get #offer(): SnapshotOffer {
    return this.cluster.snapshotOffer((state) => this.#role?.mayBeginWith(state) === true);
  }

  /** Call after any change of the application's role or of its state, before it receives further entries. */
  #guardFiles(): void {
    this.#file_guard?.poll(this.#file_use);
  }

  get #file_use(): FileUse | undefined {
    if (this.is_standby) return 'standby';
    if (this.#role?.is_attached !== true) return undefined;
    return this.is_loading ? 'loading' : 'serving';
  }

  override attach(...parts: Parameters<Application['attach']>): void {
    super.attach(...parts);
    const [source, driver] = parts;
    const { command } = this.program;
    if (command === undefined) throw new Error('a child application needs a command');
    this.#source = source;
    this.#role = this.#newRole(driver, this.logged);
    this.#process = this.#newProcess(command, source, driver, this.#role);
  }

  #newRole(driver: Dispatcher, logged: LoggedAppState): AppRole {
    const { log } = this.options;
    const version = (): string | undefined => this.version;
    const done = (): Entry | undefined => this.#process?.status.done;
    const reload = (): void => this.reload();
    const forget = (entry: Entry): void => this.options.sent_responses?.cut(entry);
    const divergence = new DivergenceHandler({
      check: this.answers,
      driver,
      hasFinding: () => this.auditor?.has_finding === true,
      isCondemned: () => this.auditor?.is_condemned === true,
      version,
      done,
      reload,
      onDiverged: () => this.#onDiverged(driver),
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

  #onDiverged(driver: Dispatcher): void {
    this.#discardCheckpoints();
    this.auditor?.onDiverged();
    const reason = this.divergence_condition?.text;
    if (reason !== undefined) driver.dispatch({ type: 'app-failed', reason });
  }

  #newProcess(command: CommandOptions, source: AppSource, driver: Dispatcher, role: AppRole): AppRunner {
    const { sent_responses = NO_SENT_RESPONSES, checkpoints, log, hang_ms } = this.options;
    const { run = (options: AppProcessOptions) => new AppProcess(options) } = this.options;
    const step_timeout_ms = this.consumer.step_timeout_ms ?? this.options.step_timeout_ms;
    return run({
      command,
      directory: this.options.directory,
      chooseState: (first) => this.#startAt(first, driver),
      admitFiles: (first) =>
        this.#starting_state.admit(first, () => this.options.note?.is_unchecked === true),
      resume: checkpoints && ((token, has_time) => this.#resume(token, has_time, checkpoints, driver)),
      beforeStart: () => this.#beforeStart(),
      source: {
        ...source,
        committed: () => {
          if (this.#is_withheld) return this.first;
          // Followers expose entries in batches. Otherwise every response would fetch the few newly chosen
          // entries.
          const end = this.leads ? source.committed() : this.#batcher.end;
          return entry(Math.min(end, this.#limit ?? end, this.auditor?.limit ?? end));
        },
        // Also request the responses that no client can retrieve any more. They are compared with the digests
        // or replace missing ones, and only they distinguish a slow replay from a hang.
        isRemembered: (at, decree) =>
          this.consumer.serves_clients || source.isRemembered(at, decree) || sent_responses.get(at) !== 0,
      },
      callbacks: this.#processCallbacks(driver, role),
      watch: this.program.versions,
      admit: () => this.shared_files?.admit(),
      isStandby: () => !role.is_active,
      consumer: this.consumer,
      log,
      timing: { hang_ms, ...(step_timeout_ms !== undefined && { step_timeout_ms }) },
      ...(this.options.is_guarded && { openListener: openOwnerCheckedListener(this.options.user) }),
    });
  }

  async #beforeStart(): Promise<void> {
    const { note } = this.options;
    await this.#file_guard?.beforeStart(this.program.versions.scanning);
    if (note !== undefined) await clearFilesStamp(note);
  }

  /** Chooses the snapshot for an application that has requested the log from `first`. */
  async #startAt(first: Entry, driver: Dispatcher): Promise<LoadFile | undefined> {
    // It may change a database without changing the token that an earlier run has left there.
    if (this.options.checkpoints !== undefined) await this.options.checkpoints.discard();
    return this.#chooseState(() => this.#starting_state.choose(first), driver);
  }

  async #chooseState(choose: StartingChoice, driver: Dispatcher): Promise<LoadFile | undefined> {
    let state = await choose();
    // Another version may have been activated since the process started.
    if (this.#role?.is_active === false && this.options.note?.files !== 'foreign') {
      await this.#file_guard?.markForeign();
      state = await choose();
    }
    this.#has_loaded = state !== undefined;
    if (state === undefined) return undefined;
    // The application will not repeat the responses to the entries in the snapshot.
    driver.dispatch({ type: 'recalled', answers: state.answers });
    if (!this.consumer.has_versions) return state;
    return { ...state, origin: snapshotOrigin(this.logged.active_version, this.version, state.entry) };
  }

  /** Chooses the state for an application that has presented the token in its database. */
  async #resume(
    token: string,
    has_time: boolean,
    checkpoints: Checkpoints,
    driver: Dispatcher,
  ): Promise<Resumption> {
    if (token === EMPTY_DATABASE) {
      const hasSnapshot = (): boolean =>
        this.cluster.ownSnapshots().some((at) => this.#role?.mayBeginWith(at));
      const state = await this.#chooseState(() => this.#starting_state.chooseForEmpty(hasSnapshot), driver);
      return { state, committer: this.#newCommitter(checkpoints) };
    }
    const checkpoint = await checkpoints.read(token);
    // A divergence may be reported while the choice is pending.
    const resumable = (): Entry | undefined =>
      checkpoint?.has_time === has_time && !this.#is_doubted ? checkpoint.entry : undefined;
    const snapshot = await this.#chooseState(() => this.#starting_state.chooseAt(resumable), driver);
    if (snapshot !== undefined) return { state: snapshot, committer: this.#newCommitter(checkpoints) };
    assertInvariant(checkpoint !== undefined, 'an application resumes only from a checkpoint', {});
    driver.dispatch({ type: 'recalled', answers: checkpoint.answers });
    return { state: checkpoint, committer: this.#newCommitter(checkpoints, checkpoint) };
  }

  #newCommitter(checkpoints: Checkpoints, resumed?: StoredCheckpoint): Committer {
    const { now_ms = () => performance.now() } = this.options;
    const responses = this.#source?.responses ?? (() => []);
    const first = (): Entry => this.#source?.first() ?? entry(0);
    this.#committer = new Committer({
      resumed: resumed && { token: resumed.token, bytes: resumed.bytes },
      isUseful: (at) =>
        (this.#has_active_state || this.auditor?.is_conceding === true) &&
        isCheckpointCurrent(at, { log_start: first(), active_version: this.logged.active_version }),
      write: (prepared, complete) => checkpoints.write(responses, prepared, complete),
      wake: () => this.#process?.wake(),
      now_ms,
    });
    return this.#committer;
  }

  /** Call when the application's state has proved wrong. The next start repeats this, and fails if it does. */
  #discardCheckpoints(): void {
    this.options.checkpoints?.discard().catch((error: unknown) => {
      this.options.log('warn', 'app-state-file', `cannot delete the checkpoints: ${describeError(error)}`);
    });
  }

  #processCallbacks(driver: Dispatcher, role: AppRole): AppProcessCallbacks {
    const { states, exchange } = this.options;
    return {
      ...clientCallbacks(driver),
      onAttached: (first, reads, later = false) => {
        this.#starting_state.onAttached();
        const saves = this.#process?.status.saves === true;
        this.features = { ...(!saves && { lacks_save: true }), ...(reads && { serves_reads: true }) };
        this.beginRun(first, later);
        this.first_executed = undefined;
        this.auditor?.onAttached();
        role.attached(first, reads);
        this.#guardFiles();
      },
      onConfirmed: (is_confirmed) => driver.dispatch({ type: 'app-confirmed', is_confirmed }),
      onDetached: () => {
        this.#reads.clear();
        role.detached();
        // A child process is always restarted, whether it was stopped or crashed.
        driver.dispatch({ type: 'app-detached', expected: true });
      },
      onRunOver: () => this.#starting_state.cancel(),
      onLoadFailed: (state) => states?.failed(state),
      onDamaged: () => {
        this.#starting_state.markDamaged();
        this.#discardCheckpoints();
        states?.damaged();
      },
      onBusy: (busy) => {
        driver.dispatch({ type: 'app-busy', busy });
        this.#measureSave(busy);
        if (busy) return;
        void exchange?.removeCopy();
        this.#guardFiles();
      },
      onAnswer: (entry, value, actions_digest) => {
        this.assertNamed(entry);
        this.first_executed ??= entry;
        this.last_executed = entry;
        this.#failures.onProcessed(entry, this.replay_end);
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
        if (!this.#may_serve) return;
        this.#reads.onResponse(ticket, value);
        driver.dispatchSoon({ type: 'read-answered', ticket, value });
      },
      onProblem: (problem) => this.#onProblem(problem, driver, role),
    };
  }

  #onProblem(problem: AppProblem, driver: Dispatcher, role: AppRole): void {
    if (problem.kind === 'failing' && problem.entry !== undefined) {
      if (role.is_active) this.#rebuildIfExecuted(problem.entry);
      else this.standby.crashed(problem.entry);
    }
    // A step-down would only pass a close on to a node that has to repeat it.
    const may_step_down = this.leads && !(this.#is_retained && this.unsaved_obstacle !== undefined);
    const led_ms = may_step_down ? this.#now_ms - this.#elected_ms : undefined;
    if (this.#failures.isReason(problem, led_ms, this.is_everywhere)) {
      driver.dispatch({ type: 'app-failed', reason: problem.text });
    }
  }

  /** A crash at an entry that the same version has executed elsewhere points to damage of the local files. */
  #rebuildIfExecuted(crashed_at: Entry): void {
    const has_snapshot = this.cluster.ownSnapshots().some((at) => this.#role?.mayBeginWith(at));
    const is_resumed = this.first > 0 && !this.#has_loaded;
    if (!this.#wasExecuted(crashed_at) || !has_snapshot || !is_resumed) return;
    if (this.#rebuilt_for === crashed_at || !this.consumer.has_versions) return;
    this.#rebuilt_for = crashed_at;
    const text = `the application crashes at entry ${crashed_at}, which was executed before; rebuilding its state from a snapshot and the log`;
    this.options.log('warn', 'app-damaged', text);
    // Deferred, because the caller is still handling the exit.
    queueMicrotask(() => this.rebuild());
  }

  #wasExecuted(at: Entry): boolean {
    return (this.options.sent_responses?.get(at) ?? 0) !== 0;
  }

  get #now_ms(): number {
    return this.options.now_ms?.() ?? performance.now();
  }

  #measureSave(is_busy: boolean): void {
    const now_ms = this.#now_ms;
    if (is_busy) {
      this.#saving = { token: this.#committer?.token, began_ms: now_ms, pause_ms: Infinity, save_ms: 0 };
      return;
    }
    this.#saving.save_ms = now_ms - this.#saving.began_ms;
    this.#saving.pause_ms = Math.min(this.#saving.pause_ms, this.#saving.save_ms);
  }

  get pending_actions(): PendingActions | undefined {
    return this.#may_serve ? this.#process?.pending_actions : undefined;
  }

  /** Whether the results of the current run may have an effect outside the node. */
  get #may_serve(): boolean {
    return !this.is_standby && this.answers.may_answer && this.auditor?.has_finding !== true;
  }

  protected get processed(): Entry | undefined {
    return this.applied;
  }

  /** The entry that repeatedly crashes the active version, if that version can save its state. */
  get unsaved_crash(): Entry | undefined {
    const failing = this.#may_save_before_entry ? this.#process?.status.failing_entry : undefined;
    // Otherwise the local state may be the cause.
    return failing !== undefined && !this.#wasExecuted(failing) ? failing : undefined;
  }

  /**
   * The entry at which the active version last crashed, or else the first at which it may hang, if a restart
   * could save the state before it. That state must cover all responses, so the entry must have none.
   */
  get unsaved_obstacle(): { readonly entry: Entry; readonly has_crashed: boolean } | undefined {
    if (!this.#may_save_before_entry || this.#is_replaced) return undefined;
    const crashed_at = this.#process?.crashed_at;
    const answered = this.options.sent_responses?.end ?? 0;
    if (crashed_at !== undefined) {
      return answered > crashed_at ? undefined : { entry: crashed_at, has_crashed: true };
    }
    const { done, busy } = this.#process?.status ?? {};
    if (done === undefined || busy !== undefined) return undefined;
    // In a replay, the responses to the earlier entries may be in the buffer of an application that hangs.
    const replay_end = Math.min(answered, this.#source?.committed() ?? 0);
    return { entry: entry(Math.max(done, replay_end)), has_crashed: false };
  }

  get #may_save_before_entry(): boolean {
    const can_save = this.features.lacks_save !== true && !this.#is_doubted;
    const is_active = this.#role?.is_active === true && this.consumer.has_versions;
    return can_save && is_active && this.#process?.status.state !== 'stopped';
  }

  /** Whether the last scan has found other files than those of the running process. */
  get is_replaced(): boolean {
    return this.#is_replaced;
  }

  /** Withholds the entries from `limit` on, and restarts the application. Undefined releases them. */
  stopBefore(limit: Entry | undefined): void {
    if (limit === this.#limit) return;
    this.#limit = limit;
    if (limit === undefined) this.#process?.wake();
    else void this.#restartBefore(limit);
  }

  /** If the files were replaced, the running process is the last one of its version, and is left to finish. */
  async #restartBefore(limit: Entry): Promise<void> {
    this.#is_replaced = await this.program.versions.isReplaced();
    if (limit === this.#limit && !this.#is_replaced && !this.is_stopped) this.reload();
  }

  /** Whether the application has executed exactly the entries below the limit of `stopBefore`. */
  get is_stopped(): boolean {
    const { next, done, busy, saves } = this.#process?.status ?? {};
    return saves === true && busy === undefined && !this.is_standby && next === this.#limit && done === next;
  }

  /** Whether the local application is a standby because another version is active. */
  get is_standby(): boolean {
    return this.#role?.is_standby === true;
  }

  /** Whether the application must receive no further entry for now. */
  get #is_withheld(): boolean {
    if (!this.is_named_or_exempt || this.#file_guard?.holds_entries === true) return true;
    // The own state of a standby that cannot load a snapshot could not be repaired.
    return this.is_standby && this.first > 0 && this.#process?.status.saves === false;
  }

  /** See `LocalApp.is_held_for_name`. */
  override get is_held_for_name(): boolean {
    const { done, busy } = this.#process?.status ?? {};
    return done !== undefined && busy === undefined && !this.is_named_or_exempt;
  }

  /** Whether a process runs, and `version` is known to be its version. */
  get has_process(): boolean {
    const { state, pid, done } = this.#process?.status ?? {};
    const is_scanned = pid !== undefined && this.program.versions.scanning === undefined;
    return state !== 'stopped' && (is_scanned || done !== undefined);
  }

  /** Whether it has replayed the log as it was when it connected. */
  get has_started(): boolean {
    const { done } = this.#process?.status ?? {};
    return done !== undefined && done >= this.replay_end;
  }

  /** Set if the node must not lead, because no audit or rewrite could resolve a divergence. */
  get divergence_condition(): Condition | undefined {
    const { difference, is_final } = this.answers;
    if (this.auditor !== undefined || difference === undefined || !is_final) return undefined;
    return divergenceCondition(this, difference.entry);
  }

  get condition(): Condition | undefined {
    if (this.#process === undefined) return undefined;
    const is_other = this.#role?.is_active === false;
    const { replay_to, consumer } = this;
    const { status } = this.#process;
    const skippable =
      status.failing_entry === undefined ? undefined : this.cluster.describeSkippable?.(status.failing_entry);
    return (
      this.divergence_condition ??
      this.start_condition ??
      this.auditor?.condition ??
      this.time_condition ??
      progressCondition({ is_other, ...status, skippable, replay_to, consumer })
    );
  }

  /** Set while the application waits, because its own files must be replaced. */
  get start_condition(): Condition | undefined {
    if (this.#starting_state.is_refused) return UNCHECKED_FILES;
    return this.#starting_state.is_waiting ? foreignFilesCondition(this.consumer, this.#offer) : undefined;
  }

  /**
   * Whether the nodes may share files that no application of this new cluster has used yet. They may be left
   * from another cluster, and the other nodes would accept them once the log names a version.
   */
  get has_unchecked_files(): boolean {
    return this.shared_files !== undefined && this.options.note?.files === 'unknown';
  }

  get invalid_response(): InvalidResponse | undefined {
    return this.#process?.invalid_response;
  }

  /** Reports a response that differs from the leader's. */
  differ(difference: Difference): void {
    this.#divergence?.differ(difference);
  }

  get summary(): AppSummary {
    const { version, standby, replay_to, condition } = this;
    if (this.#process === undefined) return { state: 'none', ...(version !== undefined && { version }) };
    const differs_at = this.answers.difference?.entry ?? this.auditor?.differs_at;
    const state_bytes = this.#starting_state.bytes;
    const about = { differs_at, state_bytes, version, standby: standby.run, replay_to, condition };
    return summaryOfProcess(this.#process.status, about);
  }

  /** Call when the node joins the cluster. */
  start(): void {
    this.#run();
    this.#batcher.now();
  }

  /** Call periodically, because a waiting application depends on the other members and on the disk. */
  poll(): void {
    this.#starting_state.retry();
    this.#committer?.poll();
    this.#guardFiles();
    this.#divergence?.reassess();
  }

  /** Call when a property of `auditor` has changed. */
  reassess(): void {
    this.#divergence?.reassess();
    this.#process?.wake();
  }

  /** See `DivergenceHandler.uncache`. */
  uncacheResponses(from: Entry): void {
    this.#divergence?.uncache(from);
  }

  /**
   * Starts or stops the process as needed. A standby version also runs on followers, so that it can be
   * compared.
   */
  #run(): void {
    const is_wanted =
      this.is_everywhere || this.leads || this.#is_retained || this.#role?.is_active === false;
    if (is_wanted && this.#holds.size === 0) this.#process?.start();
    else void this.#process?.stop();
  }

  /** While set, the application keeps running if this node steps down. */
  retain(is_retained: boolean): void {
    if (is_retained === this.#is_retained) return;
    this.#is_retained = is_retained;
    if (!is_retained) this.#run();
  }

  /** Calls `VersionWatch.rescan`, unless a process runs. */
  async scanFiles(): Promise<boolean> {
    return this.#process?.status.state === 'stopped' && this.program.versions.rescan();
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
    this.#is_replaced = await this.program.versions.isReplaced();
    return this.#is_node_stopping || !this.#is_replaced;
  }

  /**
   * Closes the application's connection and lets it exit by itself, because a signal would discard its
   * buffered output. Resolves when it has exited. The next run avoids the snapshot of the entry `doubted`.
   */
  async restartWithoutSignal(doubted: Entry): Promise<void> {
    this.#starting_state.avoid(doubted);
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

  override lead(): void {
    super.lead();
    this.#elected_ms = this.#now_ms;
    this.#run();
    this.#process?.skipRestartDelay();
    this.#batcher.now();
  }

  override follow(): void {
    super.follow();
    this.#batcher.now();
    this.#run();
  }

  override wake(): void {
    const active_here = this.#role?.was_active === true ? this.version : undefined;
    if (this.#role?.poll() === true) {
      if (this.updateVersion()) this.#role.poll();
      this.replaced_version = active_here;
      this.#run();
      this.#guardFiles();
    }
    if (this.leads) this.#process?.wake();
    else this.#batcher.soon();
    super.wake();
  }

  /** Whether the application supports snapshots and is close enough to the end of the log to save one now. */
  get can_save(): boolean {
    const { state, saves = false, busy, next } = this.#process?.status ?? {};
    const lacks = (this.#source?.committed() ?? 0) - (next ?? 0);
    const is_ready = state === 'connected' && busy === undefined && lacks < MAX_LACKING_ENTRIES;
    return is_ready && saves && this.#has_active_state && this.is_named_or_exempt && !this.#follows_mark;
  }

  /**
   * Whether the leader may be saving the snapshot that replaces all states (`first-version.ts`). A second one of
   * the same entry could be mistaken for it.
   */
  get #follows_mark(): boolean {
    const { is_provisional, at = 0 } = this.logged.active_version ?? {};
    return is_provisional === true && !this.leads && this.#source?.committed() === at + 1;
  }

  /** Any other state must not be saved, because it would reach other nodes. */
  get #has_active_state(): boolean {
    return !this.is_standby && !this.#is_doubted;
  }

  get #is_doubted(): boolean {
    return this.answers.difference !== undefined || this.auditor?.has_finding === true;
  }

  /** Whether the active version is connected, and could save a draft for an audit. Its state may be in doubt. */
  get can_save_draft(): boolean {
    const { state, saves = false, busy } = this.#process?.status ?? {};
    const { active_version } = this.logged;
    const is_named = active_version !== undefined && active_version.is_provisional !== true;
    return state === 'connected' && saves && busy !== 'loading' && !this.is_standby && is_named;
  }

  /** The first entry that the application has not received; undefined if it is not connected. */
  get next(): Entry | undefined {
    return this.#process?.status.next;
  }

  /** The entry from which the current run has started. */
  get start_entry(): Entry {
    return this.first;
  }

  /** Saves the state before `entry` for an audit. The application must not have received that entry. */
  async saveDraft(entry: Entry, file: string): Promise<DraftResult> {
    const result = await this.#saveChecked({ entry, file, has_writes: true, discards_empty: true });
    const { token, pause_ms, save_ms } = this.#saving;
    return { ...result, token, pause_ms, save_ms };
  }

  /**
   * Saves the state after all entries below `entry`, which must be the commit index or the limit of
   * `stopBefore`. Resolves to the alarms and calls that are pending at that point. `has_writes`: those
   * entries include a client's request.
   */
  save(entry: Entry, file: string, has_writes = true, discards_empty = false): Promise<SaveResult> {
    // The application may have restarted as another version since the caller checked `can_save`.
    if (!this.#has_active_state) {
      return Promise.reject(new Error('the application does not have the state of the active version'));
    }
    return this.#saveChecked({ entry, file, has_writes, discards_empty });
  }

  #saveChecked({ file, ...request }: SaveRequest): Promise<SaveResult> {
    const send = (path: string): Promise<SaveResult> => this.#requestSave(request.entry, path);
    const saves = (path: string): Promise<SaveResult> =>
      this.#snapshot_check?.save({ ...request, file: path }, () => send(path)) ?? send(path);
    const { exchange } = this.options;
    return exchange === undefined ? saves(file) : exchange.receive(file, saves);
  }

  /** Like `save` at the current end of the log, for a file that will not be used. */
  saveUnchecked(file: string): Promise<unknown> {
    return this.#requestSave(this.#limit ?? this.#source?.committed() ?? entry(0), file);
  }

  #requestSave(entry: Entry, file: string): Promise<SaveResult> {
    const saved = this.#process?.save(entry, file);
    this.#batcher.now();
    return saved ?? Promise.reject(new Error('this node runs no application'));
  }

  /** Call when the snapshot of the last `save` is complete. */
  onSaved(saved: SavedFile): void {
    this.#snapshot_check?.onSaved(saved);
  }

  /** See `AppProcess.save_failure`. */
  get save_failure(): string | undefined {
    return this.#process?.save_failure;
  }

  /** Why the last snapshot was rejected as unfinished; undefined if it was not. */
  get snapshot_fault(): SnapshotFault | undefined {
    return this.#snapshot_check?.fault;
  }

  /**
   * Prestarts a process that waits until `reload` chooses its snapshot, so that its startup time does not
   * delay clients.
   */
  refresh(): void {
    if (this.#starting_state.defer()) this.#process?.restart();
  }

  /** Whether a prestarted process is connected and waiting. */
  get is_fresh(): boolean {
    return this.#starting_state.is_awaited;
  }

  /** See `StartingState.is_missing`. */
  get lacks_state(): boolean {
    return this.#starting_state.is_missing;
  }

  /**
   * Restarts the application from the best available snapshot, using the prestarted process if there is one.
   */
  reload(): void {
    if (!this.#starting_state.release()) this.#process?.restart();
  }

  /** Like `done`, but also while it replays the log. */
  get applied(): Entry | undefined {
    return this.#process?.status.done;
  }

  get is_loading(): boolean {
    return this.#process?.status.busy === 'loading';
  }

  /** Restarts the application from a snapshot, and keeps any later start from resuming its present state. */
  rebuild(): void {
    this.#starting_state.markDamaged();
    this.#discardCheckpoints();
    this.reload();
  }

  /** Restarts the application from a snapshot, because its own state may be damaged. */
  discardState(): void {
    this.#starting_state.markDamaged();
    if (this.leads) {
      this.driver?.dispatch({
        type: 'app-failed',
        reason: `the state of ${this.consumer.subject} is damaged`,
      });
    }
    this.reload();
  }

  read(index: Entry, reads: readonly AppRead[]): void {
    if (this.#respondFromCache(index, reads)) return;
    this.#process?.read(this.readIndex(index), reads);
    if (!this.leads) this.#batcher.want(index);
  }

  #respondFromCache(index: Entry, reads: readonly AppRead[]): boolean {
    const [read] = reads;
    if (!this.consumer.has_repeatable_reads) return false;
    // Watches evaluate their reads without the core.
    if (read === undefined || reads.length > 1 || 'answered' in read) return false;
    const value = this.#may_serve ? this.#reads.lookUp(index, read) : undefined;
    if (value !== undefined) this.driver?.dispatch({ type: 'read-answered', ticket: read.ticket, value });
    return value !== undefined;
  }

  /**
   * Has the application commit its database, after which it receives no further entry. Call while the core still
   * runs, because the checkpoint takes the last responses from its cache.
   */
  override async commitLast(): Promise<void> {
    const { after = afterTimeout } = this.options;
    const committer = this.#committer;
    if (committer === undefined) return;
    await new Promise<void>((resolve) => {
      const cancel = after(LAST_COMMIT_MS, resolve);
      void committer.finish().then(cancel).then(resolve);
    });
  }

  override async end(): Promise<void> {
    // This hold is never released, so that the release of another cannot start the process again.
    this.#holds.add({});
    this.#batcher.stop();
    await Promise.all([super.end(), this.#process?.stop()]);
    await this.options.exchange?.close();
    await this.#recordFiles();
  }

  /** Never rejects. */
  async #recordFiles(): Promise<void> {
    const { directory, note, log } = this.options;
    const is_replaceable = this.features.lacks_save !== true && this.cluster.ownSnapshots().length > 0;
    if (directory === undefined || note === undefined || !is_replaceable) return;
    await recordStoppedFiles(directory, note).catch((error: unknown) => {
      log(
        'warn',
        'app-state-file',
        `cannot record the state of the application's files: ${describeError(error)}`,
      );
    });
  }
}
