/**
 * The consumer of a node's log (spec.md, "Applications"). `newApplication` chooses one of two kinds:
 *
 *     ChildApplication       a process that the node starts: the user's `--app`, or the replica of `--keep`
 *     ExternalApplication    a client that registers on the node's port, if there is one
 *
 * This class has what both need: the application's version, its position in the log, and the streams of the
 * other readers, such as peers that catch up. The abstract members are the interface that the rest of the
 * node uses.
 *
 * Invariants:
 *
 * - The application receives only chosen entries, so a change of leader never has to undo anything.
 * - It receives none until the log names a version, unless no name can be expected (`awaitsName`). A response
 *   could otherwise come from a version that another one later replaces without any comparison.
 */
import type { Condition } from '../../cluster/conditions/condition.js';
import type { AppPlace } from '../../options/options.js';
import type { SavedFile } from '../../cluster/snapshots/snapshot-scheduler.js';
import type { SnapshotSelector } from '../../cluster/snapshots/snapshot-selector.js';
import type { LearnerState } from '../../core/state/learner-state.js';
import type { AppRead } from '../../core/types/effect.js';
import { entry, type Entry } from '../../core/types/ids.js';
import type { InvalidResponse } from '../../core/types/invalid-response.js';
import type { AppResponse, ClientApp, Greeting } from '../../core/types/message.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import { describeError } from '../../common/errors.js';
import type { After } from '../../common/platform.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { ClientConnection, ClientRefusal } from '../../net/clients/client-connection.js';
import { LogReaders } from '../stream/app-readers.js';
import type { AppSource } from '../stream/app-stream.js';
import type { TimeSource } from '../stream/log-time.js';
import type { PendingActions } from '../stream/pending-actions.js';
import { UNCHECKED_FILES, type AppSummary } from './app-summary.js';
import type { CheckpointStore } from './checkpoint-store.js';
import { newPace, readerCallbacks, type Dispatcher } from './dispatcher.js';
import { ResponseCheck, type Difference } from './divergence/response-check.js';
import { NO_SENT_RESPONSES, type SentResponses } from './divergence/sent-responses.js';
import { Standby } from './divergence/standby.js';
import type { AppExchange } from './runner/app-exchange.js';
import type { AppProcess, AppProcessOptions } from './runner/app-process.js';
import { AppProgram, type AppProgramOptions } from './runner/app-program.js';
import type { AppVersion } from './runner/app-version.js';
import type { SharedFileGuard, SharedFileGuardOptions } from './shared-files.js';
import type { CheckedApp, SnapshotChecker, SnapshotFault } from './snapshot-check.js';
import { versionName } from './version-name.js';
import { APPLICATION, type Consumer } from '../../options/consumer.js';
import type { SnapshotOffer } from './resume.js';
import { assertInvariant } from '../../core/state/invariants.js';

/** Runs the `--app` program. */
export type AppRunner = Pick<
  AppProcess,
  'status' | 'start' | 'stop' | 'skipRestartDelay' | 'restart' | 'save' | 'wake' | 'read'
> &
  Partial<Pick<AppProcess, 'pending_actions' | 'invalid_response' | 'save_failure' | 'crashed_at'>>;

export interface ApplicationOptions extends AppProgramOptions {
  /** Which nodes run the application. */
  readonly place: AppPlace;
  /** Whether to check the owner of the process that connects as the application. */
  readonly is_guarded?: boolean;
  /** A user who may own that process, in addition to the node's own. */
  readonly user?: string | undefined;
  /** The private directory of a child process. */
  readonly directory?: AppProcessOptions['directory'];
  /** How long a response may be outstanding before the application counts as hung: the request timeout. */
  readonly hang_ms: number;
  /** How long any step of a child process may make no progress: the start timeout. */
  readonly step_timeout_ms?: number | undefined;
  /** The snapshots from which it can start. */
  readonly states?: Pick<SnapshotSelector, 'choose' | 'failed' | 'damaged'>;
  /** The checkpoints from which it can resume. Without them, an application that presents a token is refused. */
  readonly checkpoints?: Pick<CheckpointStore, 'read' | 'write' | 'discard'> | undefined;
  /** The responses that clients received, which the application must reproduce. */
  readonly sent_responses?: SentResponses & { cut(entry: Entry): void };
  /** Application metadata that persists across restarts of the node. */
  readonly note?: Pick<
    ApplicationMetadata,
    'files' | 'is_unchecked' | 'used_by' | 'files_stamp' | 'markFiles' | 'dependencies' | 'needs_app' | 'keep'
  >;
  /** Exchanges snapshot files with an application that runs as another user. */
  readonly exchange?: Pick<AppExchange, 'receive' | 'removeCopy' | 'close'> | undefined;
  /** Set if the application may share files with that of another node, which runs only while it leads. */
  readonly findSharedFile?: SharedFileGuardOptions['find'] | undefined;
  /** Creates the check for unfinished snapshots. Without it, every snapshot is accepted. */
  readonly newSnapshotCheck?: ((app: CheckedApp) => SnapshotChecker) | undefined;
  /** Replacements for the process runner and the timers, for the simulator. */
  readonly run?: (options: AppProcessOptions) => AppRunner;
  readonly after?: After;
  readonly now_ms?: () => number;
}

/** The active version and the skipped entries, according to the log. */
export type LoggedAppState = Pick<LearnerState, 'active_version' | 'skips'>;

/** What the application needs to know about the other members. */
export interface ClusterView {
  /** Whether a member has a snapshot that satisfies `isUsable`, and that this node lacks. */
  readonly snapshotOffer: (isUsable: (state: Entry) => boolean) => SnapshotOffer;
  /** The entries of this node's snapshots. */
  readonly ownSnapshots: () => readonly Entry[];
  /** See `Versions.awaits_name`. */
  readonly awaitsName: () => boolean;
  /** See `Skips.describeSkippable`. Without it, no skip is suggested. */
  readonly describeSkippable?: (entry: Entry) => string | undefined;
}

/** The view of a node that has no peers. */
const ALONE: ClusterView = { snapshotOffer: () => 'none', ownSnapshots: () => [], awaitsName: () => false };

export abstract class Application {
  protected readonly options: ApplicationOptions;
  readonly consumer: Consumer;
  protected readonly program: AppProgram;
  /** Checks the application's responses against those that clients received. */
  readonly answers: ResponseCheck;
  /** Compares its responses while another version is active. */
  readonly standby: Standby;
  /** Stops a standby that would overwrite the files of the active version. */
  readonly shared_files?: SharedFileGuard | undefined;
  protected driver: Dispatcher | undefined;
  protected readers: LogReaders | undefined;
  protected logged: LoggedAppState = { active_version: undefined, skips: [] };
  protected cluster = ALONE;
  protected leads = false;
  /** The length of the log when the application connected. */
  protected replay_end = entry(0);
  /** The first entry that it requested. Its own state covers the earlier ones. */
  protected first = entry(0);
  #wants_time: boolean | undefined;
  /** Number of application runs that have requested the log. */
  #runs = 0;
  /** Returns the highest known commit index. */
  #known = (): Entry => entry(0);
  #time: TimeSource | undefined;
  /** Whether it has been offered entries although the log names no version. */
  #runs_unnamed = false;
  /** Whether the write of `recordPresence` is in progress. */
  #is_recording = false;
  /** Whether the last external application was refused for its files. */
  protected has_refused_files = false;
  /** The name under which the program runs; see `versionName`. */
  #version: string | undefined;
  /** The local version, if it was active until a cutover. */
  replaced_version: string | undefined;
  /** The features that the application declared when it last connected. */
  features: Pick<Greeting, 'lacks_save' | 'serves_reads'> = {};

  constructor(options: ApplicationOptions) {
    const { sent_responses = NO_SENT_RESPONSES } = options;
    this.options = options;
    this.consumer = options.consumer ?? APPLICATION;
    this.answers = new ResponseCheck(sent_responses);
    this.standby = new Standby(sent_responses);
    this.program = new AppProgram(options, () => this.onProgramChanged());
    this.#version = options.version;
  }

  /** Rejects with an OptionError if the command cannot be run. Call before the node joins the cluster. */
  async check(): Promise<void> {
    await this.program.check();
    const { note } = this.options;
    const { dependencies } = this.program.versions;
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
    const { version, dependencies } = this.program.versions;
    const is_unchanged = dependencies?.digest === this.options.note?.dependencies;
    return versionName({
      version,
      alias: is_unchanged ? dependencies?.version_without : undefined,
      active: this.logged.active_version?.version,
    });
  }

  /** Applies a change of the program or of the active version. Returns whether the local version has changed. */
  protected updateVersion(): boolean {
    const version = this.#version_name;
    if (version === this.#version) return false;
    this.#version = version;
    this.standby.forget();
    this.answers.reset();
    this.driver?.dispatch({ type: 'app-version', version });
    return true;
  }

  /** Whether `version` is confirmed for the running process. */
  get is_version_confirmed(): boolean {
    return this.program.versions.is_confirmed;
  }

  /** See `VersionWatch.latest_file`. */
  get latest_file(): AppVersion['latest_file'] {
    return this.program.versions.latest_file;
  }

  /**
   * Connects the application to the log and the driver. `known` returns the highest known commit index, and
   * `logged` is the application state in the log.
   */
  attach(
    source: AppSource,
    driver: Dispatcher,
    known: () => Entry,
    logged: LoggedAppState = this.logged,
    cluster = ALONE,
  ): void {
    const { hang_ms, log } = this.options;
    this.#known = known;
    this.driver = driver;
    this.#time = source.time;
    this.logged = logged;
    this.cluster = cluster;
    this.#version = this.#version_name;
    const onAttached = (first: Entry, reads: boolean, later: boolean): void => {
      this.features = reads ? { serves_reads: true } : {};
      this.recordPresence();
      this.beginRun(first, later);
      driver.dispatch({ type: 'app-attached', first, reads });
    };
    const mayReceive = (): boolean => this.is_named_or_exempt && !this.#is_recording;
    this.readers = new LogReaders({
      source,
      app_source: { ...source, committed: () => (mayReceive() ? source.committed() : entry(0)) },
      mayRegister: () => !this.is_child,
      whyRefused: (first) => this.#whyRefused(first),
      callbacks: { ...readerCallbacks(driver, log), onAttached },
      newPace: () => newPace(driver),
      hang_ms,
    });
  }

  /**
   * After a restore, an external application must begin at entry 0 once, because the node cannot replace its database.
   * It is refused instead of kept waiting, so that its successor can register.
   */
  #whyRefused(first: Entry): string | undefined {
    const { note, log } = this.options;
    if (note?.is_unchecked !== true) return undefined;
    this.recordPresence();
    this.has_refused_files = first > 0;
    if (first > 0) return UNCHECKED_FILES.text;
    note.keep({ is_unchecked: undefined }).catch((error: unknown) => {
      log(
        'warn',
        'app-state-file',
        `cannot record that the application's database is new: ${describeError(error)}`,
      );
    });
    return undefined;
  }

  /**
   * Records that the cluster has an application. An external one receives no entry until that is durable, so the
   * node cannot forget it after a client has seen one of its responses.
   */
  recordPresence(): void {
    const { note, log } = this.options;
    if (note === undefined || note.needs_app === true) return;
    this.#is_recording = true;
    this.driver?.dispatch({ type: 'app-required' });
    void note
      .keep({ needs_app: true })
      .catch((error: unknown) => {
        log(
          'warn',
          'app-state-file',
          `cannot record that the cluster has an application: ${describeError(error)}`,
        );
      })
      .finally(() => {
        this.#is_recording = false;
        this.readers?.wake();
      });
  }

  /** Whether the application may receive entries, as far as the name of its version is concerned. */
  protected get is_named_or_exempt(): boolean {
    if (this.logged.active_version !== undefined) return true;
    const is_exempt = !this.cluster.awaitsName();
    this.#runs_unnamed ||= is_exempt;
    return is_exempt;
  }

  /** See `LocalApp.is_held_for_name`. */
  get is_held_for_name(): boolean {
    return false;
  }

  /** Call with each response to an entry. */
  protected assertNamed(answered: Entry): void {
    const is_named = this.logged.active_version !== undefined || this.#runs_unnamed;
    assertInvariant(is_named, 'the log names a version before the application responds', { entry: answered });
  }

  /**
   * The index that a read must wait for. An application may have loaded a state of the unnamed log, so the read
   * then waits for a further entry, which it receives only together with the name.
   */
  protected readIndex(index: Entry): Entry {
    if (this.is_named_or_exempt) return index;
    const known = this.#known();
    return known === 0 ? index : entry(Math.max(index, known + 1));
  }

  /** Call when an application has requested the log from entry `first`. */
  protected beginRun(first: Entry, wants_time: boolean): void {
    this.#wants_time = wants_time;
    this.#runs++;
    this.replay_end = this.#known();
    this.first = first;
  }

  /**
   * Whether the application requested the cluster time when it last connected; undefined before the first
   * connection.
   */
  get wants_time(): boolean | undefined {
    return this.#wants_time;
  }

  /** Set if the application needs the cluster time, and the log has none yet. */
  protected get time_condition(): Condition | undefined {
    const text = this.#wants_time === true ? this.#time?.problem : undefined;
    return text === undefined ? undefined : { code: 'no-time', text };
  }

  /**
   * The application has processed all entries below this one; undefined if it is not connected or is still
   * replaying the log.
   */
  get done(): Entry | undefined {
    const done = this.processed;
    const { void_from, at } = this.logged.active_version ?? {};
    // After `paxosd rewrite`, wait for the rewrite entry, which determines the calls that must not be made
    // again.
    const known = Math.max(this.replay_end, void_from === undefined || at === undefined ? 0 : at + 1);
    return done === undefined || done < known ? undefined : done;
  }

  /**
   * Set if the application is known to differ from the responses that clients received: `from` is the first
   * such entry, and the entries below `replay_to` were in the log when this run began.
   */
  get divergence(): { readonly from: Entry; readonly replay_to: Entry } | undefined {
    const { difference } = this.answers;
    return difference && { from: difference.entry, replay_to: this.replay_end };
  }

  /** The length of the log when the application connected. */
  get replay_to(): Entry {
    return this.replay_end;
  }

  get runs(): number {
    return this.#runs;
  }

  /** Whether followers run the application too. */
  get is_everywhere(): boolean {
    return this.options.place === 'all';
  }

  /**
   * The first entry processed by the standby for which the response that clients received is unknown here, if
   * any.
   */
  get unknown(): Entry | undefined {
    return this.standby.unknown;
  }

  /** Call when this node becomes leader. Clients now wait for the application's responses. */
  lead(): void {
    this.leads = true;
  }

  /** Call when this node steps down. */
  follow(): void {
    this.leads = false;
  }

  /** Call when the commit index advances. */
  wake(): void {
    this.readers?.wake();
  }

  reads(connection: ClientConnection): boolean {
    return this.readers?.reads(connection.id) === true;
  }

  handle(connection: ClientConnection, message: ClientApp | AppResponse): void {
    this.readers?.handle(connection, message);
  }

  ended(connection: ClientConnection): void {
    this.readers?.ended(connection.id);
  }

  /** Reports a rejected message, which is logged if it came from the application. */
  refused(connection: ClientConnection, code: ClientRefusal, why: string): void {
    this.readers?.refused(connection.id, code, why);
  }

  /** Reports that a connection sent an empty message. */
  empty(connection: ClientConnection): void {
    this.readers?.empty(connection.id);
  }

  closed(connection: ClientConnection): void {
    this.readers?.closed(connection.id);
  }

  /** Call at the end of an orderly stop. Only a child commits on request. */
  commitLast(): Promise<void> {
    return Promise.resolve();
  }

  /** Closes all streams. Resolves when the application has exited. */
  end(): Promise<void> {
    this.readers?.stop();
    return Promise.resolve();
  }

  /** Whether the node starts the application. Otherwise one may connect on its own. */
  abstract readonly is_child: boolean;
  /** The application has processed all entries below this one; undefined if it is not connected. */
  protected abstract readonly processed: Entry | undefined;
  /** The pending alarms and calls of the active application; undefined if none is connected. */
  abstract readonly pending_actions: PendingActions | undefined;
  /** Why the application could not serve a request now; undefined if it could or if there is none. */
  abstract readonly condition: Condition | undefined;
  /** The last invalid response of the connected application, if any. */
  abstract readonly invalid_response: InvalidResponse | undefined;
  abstract readonly summary: AppSummary;
  /** Sends reads to the application once it has received all entries below `index`. */
  abstract read(index: Entry, reads: readonly AppRead[]): void;
  /** Called before a different version of the program runs. */
  protected abstract onProgramChanged(): void;

  /* --- Snapshots and versions, which only a child supports. `ChildApplication` describes each member. ------ */

  abstract readonly is_standby: boolean;
  abstract readonly has_process: boolean;
  abstract readonly has_started: boolean;
  abstract readonly applied: Entry | undefined;
  abstract readonly is_loading: boolean;
  abstract readonly can_save: boolean;
  abstract readonly save_failure: string | undefined;
  abstract readonly snapshot_fault: SnapshotFault | undefined;
  abstract readonly divergence_condition: Condition | undefined;
  abstract readonly unsaved_crash: Entry | undefined;
  abstract readonly unsaved_obstacle: { readonly entry: Entry; readonly has_crashed: boolean } | undefined;
  abstract readonly is_replaced: boolean;
  abstract readonly is_stopped: boolean;
  abstract readonly is_fresh: boolean;
  abstract readonly lacks_state: boolean;
  abstract readonly start_condition: Condition | undefined;
  abstract readonly has_unchecked_files: boolean;
  abstract start(): void;
  abstract poll(): void;
  abstract hold(): () => void;
  abstract retain(is_retained: boolean): void;
  abstract stopBefore(limit: Entry | undefined): void;
  abstract refresh(): void;
  abstract reload(): void;
  abstract discardState(): void;
  abstract differ(difference: Difference): void;
  abstract scanFiles(): Promise<boolean>;
  abstract beforeFinalSnapshot(): void;
  abstract save(
    entry: Entry,
    file: string,
    has_writes?: boolean,
    discards_empty?: boolean,
  ): Promise<SaveResult>;
  abstract onSaved(saved: SavedFile): void;
}
