/**
 * Supervises the `--app` program: starts it when needed, restarts it when it exits, and stops it when it is
 * no longer needed (spec.md, "Applications").
 *
 * Each start is an `AppRun`. After an unrequested exit, the next begins with a delay that doubles until a run
 * stays healthy. The application replays the log, so an entry that crashes it does so in every run. The next
 * run therefore receives the suspected entries one at a time, and after repeated crashes at the same one,
 * that entry is reported as the cause. `StepWatch` ends a run that hangs, which then counts as a crash.
 *
 * Invariants:
 *
 * - There is at most one run. The next begins only after the previous process has exited, because both may
 *   use the same files.
 * - A requested stop or restart is not counted as a failure.
 * - Restarts never end while the application is wanted, so a corrected program takes effect without a restart
 *   of the node.
 */
import type { AppRead } from '../../../core/types/effect.js';
import type { Entry, ReadTicket } from '../../../core/types/ids.js';
import type { HandlerFailures } from '../../stream/handler-failures.js';
import type { InvalidResponse } from '../../../core/types/invalid-response.js';
import type { SaveResult } from '../../../snapshots/save-result.js';
import { STOP_GRACE_MS } from '../../../process/supervised-process.js';
import type { CommandOptions } from '../../../process/app-command.js';
import {
  AppRun,
  type AppClientCallbacks,
  type AppRunEnd,
  type AppRunOptions,
  type AppTiming,
  type OpenAppListener,
} from './app-run.js';
import { describeWait, isStartStep, StepWatch, type Step, type Wait, type WaitTimes } from './step-watch.js';
import { APPLICATION, type Consumer } from '../../../options/consumer.js';
import { DEFAULT_START_TIMEOUT_MS } from '../../../options/options.js';
import { durationText } from '../../../core/types/duration.js';
import { SaveError } from '../../stream/app-files.js';
import type { LoadFile } from '../../../snapshots/load-file.js';
import { APP_HANG_MS, MAX_REASON_LENGTH } from '../../stream/registered-app.js';
import type { AppProblem } from '../../stream/app-problem.js';
import type { AppSource, Suspects } from '../../stream/app-stream.js';
import type { PendingActions } from '../../stream/pending-actions.js';
import { limitedLog, printable, type Log } from '../../../common/logging.js';
import type { After } from '../../../common/platform.js';
import type { Value } from '../../../core/types/value.js';

/**
 * Initial restart delay: short compared with a failover, yet long enough that a crash loop does not saturate
 * the machine.
 */
export const RESTART_MIN_MS = 100;

/** Maximum restart delay, so that a fixed program is picked up quickly. */
export const RESTART_MAX_MS = 5000;

/** A run that stays connected this long counts as healthy and resets the restart delay. */
export const APP_STEADY_MS = 10_000;

/**
 * Restart delay while the program files are being replaced. Most copies finish within it, and the check is
 * repeated.
 */
const COPY_PAUSE_MS = 500;

/**
 * How long requests wait for the scan of the program files after the process has connected. The wait only avoids an
 * outage after a replacement of those files, so it must not become an outage itself.
 */
export const CONFIRMATION_TIMEOUT_MS = 1000;

/** A run that has lasted this long shows that the earlier timeouts were hangs, and not slow steps. */
const STEP_TIMEOUT_RESET_MS = 3_600_000;

/** Consecutive failures of `save` after which they are a problem of the cluster. */
const SAVE_FAILURE_THRESHOLD = 2;

/** Consecutive crashes at one entry after which that entry is reported as the cause. */
export const CRASH_LOOP_THRESHOLD = 3;

export interface AppProcessTiming extends AppTiming {
  /** The initial timeout of `StepWatch`. */
  readonly step_timeout_ms: number;
  readonly restart_min_ms: number;
  readonly restart_max_ms: number;
  readonly steady_ms: number;
  readonly copy_pause_ms: number;
}

export const DEFAULT_APP_TIMING: AppProcessTiming = {
  step_timeout_ms: DEFAULT_START_TIMEOUT_MS,
  grace_ms: STOP_GRACE_MS,
  hang_ms: APP_HANG_MS,
  restart_min_ms: RESTART_MIN_MS,
  restart_max_ms: RESTART_MAX_MS,
  steady_ms: APP_STEADY_MS,
  copy_pause_ms: COPY_PAUSE_MS,
};

export interface AppProcessCallbacks extends AppClientCallbacks {
  /**
   * The application has connected and responds to every entry from `first`. `reads`: it supports reads.
   * `later`: it requests the cluster time.
   */
  onAttached(first: Entry, reads: boolean, later?: boolean): void;
  /** See the event `app-confirmed`. Called only for changes. */
  onConfirmed?(is_confirmed: boolean): void;
  /** The application disconnected. `expected`: it is being restarted, so responses will resume. */
  onDetached(expected: boolean): void;
  /**
   * Delivers responses in entry order. `actions_digest` is the digest of the scheduled actions; 0 if there
   * are none.
   */
  onAnswer(entry: Entry, answer: Value, actions_digest: number): void;
  /** The entry was executed, but its response is too large to forward. */
  onAnswerTooLarge(entry: Entry): void;
  /** The application sent an invalid message while a response was due. */
  onInvalidResponse?(invalid: InvalidResponse): void;
  /** The application failed to load this snapshot. */
  onLoadFailed?(state: LoadFile): void;
  /** The application has exited because its state is damaged. */
  onDamaged?(): void;
  /** The application started or finished loading or saving a snapshot. */
  onBusy?(busy: boolean): void;
  /** `answer` is undefined if it is too large to forward. */
  onReadAnswered(ticket: ReadTicket, answer: Value | undefined): void;
  /** A run is over, whether or not its process has connected. */
  onRunOver?(): void;
  /** Reports a problem that has already been logged, subject to rate limiting. */
  onProblem(problem: AppProblem): void;
}

/** One start of the program. */
export type ProgramRun = Pick<
  AppRun,
  'pid' | 'app' | 'pending_actions' | 'wake' | 'save' | 'read' | 'end' | 'wait' | 'watchActivity' | 'abort'
>;

/** The system services that supervision needs. */
export interface ProcessHost {
  readonly startRun: (options: AppRunOptions) => ProgramRun;
  readonly after: After;
  readonly now_ms: () => number;
}

const SYSTEM: ProcessHost = {
  startRun: (options) => new AppRun(options),
  after: (ms, done) => {
    const timer = setTimeout(done, ms);
    return () => clearTimeout(timer);
  },
  now_ms: () => performance.now(),
};

export interface AppProcessOptions {
  readonly command: CommandOptions;
  readonly directory?: AppRunOptions['directory'];
  /** Replaces the default listener. */
  readonly openListener?: OpenAppListener;
  readonly source: AppSource;
  /** Chooses the snapshot to load, if the application supports snapshots. Called for each run. */
  readonly chooseState?: AppRunOptions['chooseState'];
  readonly admitFiles?: AppRunOptions['admitFiles'];
  readonly resume?: AppRunOptions['resume'];
  readonly beforeStart?: AppRunOptions['beforeStart'];
  /** Detects changes of the program files during startup. */
  readonly watch?: AppRunOptions['watch'];
  /** Delays the start of an application that has requested the log. */
  readonly admit?: AppRunOptions['admit'];
  /** Whether another version is active, so that a crash affects no client. */
  readonly isStandby?: () => boolean;
  /** Determines how messages name the process, and their advice. The default is `APPLICATION`. */
  readonly consumer?: Consumer;
  readonly callbacks: AppProcessCallbacks;
  readonly log: Log;
  readonly timing?: Partial<AppProcessTiming>;
}

/**
 * The state of the application process.
 * - `stopped`: not needed, or shutting down.
 * - `starting`: running, but has not requested the log yet.
 * - `connected`: executing entries.
 * - `restarting`: exited and waiting for the restart delay.
 * - `failing`: crashed repeatedly at the same entry. It is still restarted, and this state lasts until it
 *   gets past that entry.
 */
export type AppProcessState = 'stopped' | 'starting' | 'connected' | 'restarting' | 'failing';

export interface AppStatus {
  readonly state: AppProcessState;
  readonly command: string;
  readonly pid: number | undefined;
  /** Number of restarts after an unrequested exit. */
  readonly restarts: number;
  /** The first entry that has not been sent to it; undefined while it is not connected. */
  readonly next: Entry | undefined;
  /** All entries below this one have a response or need none; undefined while it is not connected. */
  readonly done: Entry | undefined;
  /** Number of outstanding responses. */
  readonly unanswered: number;
  /** Whether it supports saving and loading snapshots. */
  readonly saves: boolean;
  /** The snapshot operation that currently prevents it from responding. */
  readonly busy: 'loading' | 'saving' | undefined;
  /** The entry at which it crashes, in state `failing`. */
  readonly failing_entry: Entry | undefined;
  /** The entry whose response is overdue. */
  readonly hanging_entry: Entry | undefined;
  /** The step that makes no progress, or has exceeded the timeout. */
  readonly stalled_step?: Step;
  /**
   * How it last exited, completing "the application …". Empty if it never exited, or was only restarted on
   * purpose after a healthy run.
   */
  readonly last_end: string;
  /** Set if the previous run ended by itself. */
  readonly has_failed?: true;
  /** Absent until a handler of the current run has failed. */
  readonly handler_failures?: HandlerFailures;
}

export class AppProcess {
  readonly #options: AppProcessOptions;
  readonly #consumer: Consumer;
  readonly #timing: AppProcessTiming;
  readonly #log: Log;
  readonly #host: ProcessHost;
  #run: ProgramRun | undefined;
  #step_watch: StepWatch | undefined;
  /** Number of runs that `StepWatch` has ended. Each doubles its timeout. */
  #timeouts = 0;
  #wanted = false;
  #is_confirmed = false;
  #cancelConfirmation: (() => void) | undefined;
  #cancelRestart: (() => void) | undefined;
  #restarts = 0;
  /** Number of exits since the last healthy run. */
  #failedRuns = 0;
  #crashEntry: Entry | undefined;
  #crashes = 0;
  #suspects: Suspects | undefined;
  /** How each save since the last successful one has failed; at most `SAVE_FAILURE_THRESHOLD` are retained. */
  #save_failures: readonly string[] = [];
  #is_saving = false;
  #lastEnd = '';
  #stopListeners: (() => void)[] = [];

  constructor(options: AppProcessOptions, host = SYSTEM) {
    this.#host = host;
    this.#options = options;
    this.#consumer = options.consumer ?? APPLICATION;
    this.#timing = { ...DEFAULT_APP_TIMING, ...options.timing };
    this.#log = limitedLog(options.log, host.now_ms);
  }

  get status(): AppStatus {
    const app = this.#run?.app;
    const stalled = this.#step_watch?.stalled ?? (app?.hanging === undefined ? undefined : app.wait);
    return {
      state: this.#state(),
      command: this.#options.command.command,
      pid: this.#run?.pid,
      restarts: this.#restarts,
      next: app?.next,
      done: app?.done,
      unanswered: app?.unanswered ?? 0,
      saves: app?.saves !== undefined,
      busy: app?.saves?.busy,
      failing_entry: this.#failing_entry,
      hanging_entry: app?.hanging,
      ...(stalled && { stalled_step: stalled.step }),
      last_end: this.#lastEnd,
      ...(this.#failedRuns > 0 && { has_failed: true }),
      ...(app?.failures && { handler_failures: app.failures }),
    };
  }

  /** The application's pending alarms and calls; undefined if it is not connected. */
  get pending_actions(): PendingActions | undefined {
    return this.#run?.pending_actions;
  }

  /** The last invalid response of the current run, if any. */
  get invalid_response(): InvalidResponse | undefined {
    return this.#run?.app?.invalid;
  }

  /** Starts the application, after any previous run has ended, and keeps it running until `stop`. */
  start(): void {
    if (this.#wanted) return;
    this.#wanted = true;
    this.#failedRuns = 0;
    if (this.#run === undefined) this.#begin();
  }

  /** Skips the remaining restart delay. */
  skipRestartDelay(): void {
    if (!this.#wanted || this.#run !== undefined) return;
    this.#cancelRestart?.();
    this.#failedRuns = 0;
    this.#restart();
  }

  /**
   * Detaches the application immediately, asks it to exit and kills it after a grace period. Resolves when
   * the process has exited, even if `start` was called again in the meantime. With `exit_ms`, it first has
   * that time to exit by itself.
   */
  stop(exit_ms = 0): Promise<void> {
    this.#wanted = false;
    this.#cancelRestart?.();
    this.#setConfirmed(false);
    if (this.#run === undefined) return Promise.resolve();
    const stopped = new Promise<void>((resolve) => this.#stopListeners.push(resolve));
    this.#run.end(exit_ms);
    return stopped;
  }

  /**
   * Saves the state after all entries below `entry`. Resolves to the alarms and calls pending at that point;
   * rejects on failure.
   */
  save(entry: Entry, file: string): Promise<SaveResult> {
    const saved = this.#run?.save(entry, file);
    this.#is_saving = saved !== undefined;
    saved?.then(
      () => {
        this.#is_saving = false;
        this.#save_failures = [];
      },
      (error: unknown) => {
        // Otherwise the application has disconnected, and `#onOver` follows.
        if (!(error instanceof SaveError)) return;
        this.#is_saving = false;
        this.#onSaveFailed(`reported: ${printable(error.reason, MAX_REASON_LENGTH)}`);
      },
    );
    return saved ?? Promise.reject(new Error(`${this.#consumer.subject} is not running`));
  }

  #onSaveFailed(failure: string): void {
    this.#save_failures = [...this.#save_failures, failure].slice(-SAVE_FAILURE_THRESHOLD);
  }

  /** The last of repeated failures of `save`, completing "the application …". */
  get save_failure(): string | undefined {
    return this.#save_failures[SAVE_FAILURE_THRESHOLD - 1];
  }

  /** Restarts the application if it is needed, so that it loads another snapshot. */
  restart(): void {
    if (!this.#wanted) return;
    void this.stop();
    this.start();
  }

  /** Call when the commit index advances. */
  wake(): void {
    this.#run?.wake();
  }

  /**
   * Sends the reads once the application has been sent all entries below `index`. Drops them if it is not
   * connected.
   */
  read(index: Entry, reads: readonly AppRead[]): void {
    this.#run?.read(index, reads);
  }

  /** The entry at which the application last crashed, until it gets past that entry or the entry is skipped. */
  get crashed_at(): Entry | undefined {
    const is_past = this.#crashEntry !== undefined && (this.#run?.app?.done ?? 0) > this.#crashEntry;
    return is_past ? undefined : this.#crashEntry;
  }

  get #failing_entry(): Entry | undefined {
    return this.#crashes >= CRASH_LOOP_THRESHOLD ? this.crashed_at : undefined;
  }

  #state(): AppProcessState {
    if (!this.#wanted) return 'stopped';
    if (this.#failing_entry !== undefined) return 'failing';
    if (this.#run === undefined) return 'restarting';
    return this.#run.app === undefined ? 'starting' : 'connected';
  }

  #begin(): void {
    const { callbacks, chooseState, beforeStart, command, openListener, source, watch, log } = this.#options;
    const run = this.#host.startRun({
      subject: this.#consumer.subject,
      command,
      directory: this.#options.directory,
      openListener,
      source,
      chooseState,
      admitFiles: this.#options.admitFiles,
      resume: this.#options.resume,
      beforeStart,
      suspects: this.#suspects,
      watch,
      admit: this.#options.admit,
      timing: this.#timing,
      log,
      callbacks: {
        onAttached: (first, reads, later) => {
          log(
            'info',
            'app-attached',
            `${this.#consumer.subject} connected and requested the log from entry ${first}`,
          );
          this.#limitConfirmation();
          callbacks.onAttached(first, reads, later);
        },
        onDetached: () => {
          this.#endConfirmation();
          callbacks.onDetached(this.#wanted);
        },
        onAnswer: (entry, answer, actions_digest) => {
          this.#onExecuted(entry);
          callbacks.onAnswer(entry, answer, actions_digest);
        },
        onAnswerTooLarge: (entry) => {
          this.#onExecuted(entry);
          callbacks.onAnswerTooLarge(entry);
        },
        onInvalidResponse: (invalid) => callbacks.onInvalidResponse?.(invalid),
        onLoadFailed: (state) => callbacks.onLoadFailed?.(state),
        onBusy: (busy) => callbacks.onBusy?.(busy),
        onReadAnswered: (ticket, answer) => callbacks.onReadAnswered(ticket, answer),
        onProblem: (problem) => this.#report(problem),
        onClientMessage: (connection, message) => callbacks.onClientMessage(connection, message),
        onClientEnded: (connection) => callbacks.onClientEnded(connection),
        onClientClosed: (connection) => callbacks.onClientClosed(connection),
        ...(callbacks.batch && { batch: callbacks.batch }),
      },
      onConfirmed: () => this.#setConfirmed(true),
      onOver: (end) => this.#onOver(end),
    });
    this.#run = run;
    this.#step_watch = new StepWatch({
      run,
      timeout_ms: this.#step_timeout_ms,
      after: this.#host.after,
      onReport: (wait, times) => this.#onStalled(wait, times),
      onRestart: (wait, times) => this.#onTimeout(wait, times),
    });
  }

  #limitConfirmation(): void {
    if (this.#is_confirmed) return;
    this.#cancelConfirmation ??= this.#host.after(CONFIRMATION_TIMEOUT_MS, () => this.#setConfirmed(true));
  }

  #endConfirmation(): void {
    this.#cancelConfirmation?.();
    this.#cancelConfirmation = undefined;
  }

  #setConfirmed(is_confirmed: boolean): void {
    this.#endConfirmation();
    if (is_confirmed === this.#is_confirmed) return;
    this.#is_confirmed = is_confirmed;
    this.#options.callbacks.onConfirmed?.(is_confirmed);
  }

  get #step_timeout_ms(): number {
    return this.#timing.step_timeout_ms * 2 ** this.#timeouts;
  }

  #onStalled(wait: Wait, { total_ms }: WaitTimes): void {
    // `RegisteredApp` has reported these.
    if (wait.step === 'entry' || wait.step === 'read' || wait.step === 'commit') return;
    const outlook =
      wait.step === 'exit'
        ? 'it cannot be started again until it does. Check its disks and file systems'
        : `it is restarted once it has been idle for ${durationText(this.#step_timeout_ms)} (--start-timeout-ms)`;
    const text = `${this.#consumer.subject} ${describeWait(wait)} after ${durationText(total_ms)}; ${outlook}`;
    this.#report({ kind: isStartStep(wait) ? 'never-connected' : 'stalled', text });
  }

  #onTimeout(wait: Wait, { total_ms }: WaitTimes): void {
    const cause = `${describeWait(wait)} within ${durationText(total_ms)}`;
    const is_adjustable = wait.step !== 'reconnect';
    const advice = is_adjustable ? '. If it needs more time, raise --start-timeout-ms' : '';
    const text = `${this.#consumer.subject} ${cause}; terminating it${advice}`;
    if (is_adjustable) this.#timeouts++;
    this.#run?.abort(cause);
    this.#report({ kind: isStartStep(wait) ? 'never-connected' : 'stalled', text });
  }

  /** Resets the crash count once the application gets past the entry at which it crashed. */
  #onExecuted(entry: Entry): void {
    if (this.#crashEntry !== undefined && entry >= this.#crashEntry) this.#resetCrashes();
  }

  #resetCrashes(): void {
    this.#crashEntry = undefined;
    this.#crashes = 0;
  }

  #onOver(end: AppRunEnd): void {
    this.#run = undefined;
    this.#step_watch?.stop();
    this.#step_watch = undefined;
    this.#options.callbacks.onRunOver?.();
    // `end.step` names an earlier entry if the response to that was still in the application's buffer.
    const was_saving = this.#is_saving;
    this.#is_saving = false;
    if ((end.connected_ms ?? 0) >= STEP_TIMEOUT_RESET_MS) this.#timeouts = Math.min(1, this.#timeouts);
    if (end.is_damaged) {
      const text = `${this.#consumer.subject} reports that its state is damaged; rebuilding it from a snapshot and the log`;
      this.#log('warn', 'app-damaged', text);
      this.#options.callbacks.onDamaged?.();
    }
    const listeners = this.#stopListeners;
    this.#stopListeners = [];
    if (listeners.length > 0) {
      // A requested restart is not a failure. Keep the previous exit reason, which still explains the
      // downtime, unless this run was healthy.
      if (!this.#wanted) this.#lastEnd = end.reason;
      else if ((end.connected_ms ?? 0) >= this.#timing.steady_ms) this.#lastEnd = '';
      this.#options.log('info', 'app-stopped', `${this.#consumer.subject} was stopped: it ${end.reason}`);
      if (this.#wanted) this.#begin();
      for (const listener of listeners) listener();
      return;
    }
    this.#lastEnd = end.reason;
    if (end.was_copied) {
      this.#options.log('info', 'app-copied', `${this.#consumer.subject} ${end.reason}; restarting it`);
      this.#cancelRestart = this.#host.after(this.#timing.copy_pause_ms, () => this.#begin());
      return;
    }
    if (was_saving) this.#onSaveFailed(end.reason);
    this.#suspects = end.suspects ?? this.#suspects;
    const delay_ms = this.#nextDelay(end);
    // Set before any report, whose handler may call `stop` and must then find the timer to cancel.
    this.#cancelRestart = this.#host.after(delay_ms, () => this.#restart());
    this.#countCrash(end);
    const where = end.entry === undefined ? '' : ` while processing entry ${end.entry}`;
    const text = `${this.#consumer.subject} ${end.reason}${where}; restarting it in ${delay_ms} ms`;
    this.#report({ kind: 'exited', text, ...(end.entry === undefined ? {} : { entry: end.entry }) });
  }

  #restart(): void {
    this.#restarts++;
    this.#begin();
  }

  /** Returns the restart delay, which doubles with each exit and is reset by a healthy run. */
  #nextDelay({ connected_ms = 0 }: AppRunEnd): number {
    const { restart_min_ms, restart_max_ms, steady_ms } = this.#timing;
    if (connected_ms >= steady_ms) this.#failedRuns = 0;
    const delay_ms = Math.min(restart_max_ms, restart_min_ms * 2 ** this.#failedRuns);
    this.#failedRuns++;
    return delay_ms;
  }

  #countCrash({ step, entry, connected_ms }: AppRunEnd): void {
    // A run that never connected, or ended in a save, a commit or a read, implicates no entry. A run with no outstanding
    // response has got past all of them.
    if (connected_ms === undefined || step === 'save' || step === 'commit' || step === 'read') return;
    if (entry === undefined) {
      this.#resetCrashes();
      return;
    }
    this.#crashes = entry === this.#crashEntry ? this.#crashes + 1 : 1;
    this.#crashEntry = entry;
    if (this.#crashes < CRASH_LOOP_THRESHOLD) return;
    const {
      crash_advice = 'Wait for the snapshot before that entry, if the application takes snapshots. ' +
        'Then restart all nodes with a version that handles that entry, or follow the advice in "paxosd status"',
    } = this.#consumer;
    const advice =
      this.#options.isStandby?.() === true
        ? 'cannot become the active version. Fix its handling of that request'
        : `cannot serve clients. ${crash_advice}`;
    const text = `${this.#consumer.subject} has crashed ${this.#crashes} times at entry ${entry} and ${advice}`;
    this.#report({ kind: 'failing', text, entry });
  }

  #report(problem: AppProblem): void {
    const { kind, text, entry } = problem;
    this.#log('warn', `app-${kind}`, text, entry === undefined ? {} : { entry });
    this.#options.callbacks.onProblem(problem);
  }
}
