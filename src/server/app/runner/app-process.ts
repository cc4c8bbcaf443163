import type { AppRead } from '../../../core/types/effect.js';
import type { Entry, ReadTicket } from '../../../core/types/ids.js';
import type { PendingAction } from '../../../core/types/pending-action.js';
import { STOP_GRACE_MS } from '../../../process/app-child.js';
import type { CommandOptions } from '../../../process/app-command.js';
import {
  APP_CONNECT_TIMEOUT_MS,
  AppRun,
  type AppClientCallbacks,
  type AppRunEnd,
  type AppRunOptions,
  type AppTiming,
  type OpenAppListener,
} from './app-run.js';
import type { LoadFile } from '../../../net/log/app-files.js';
import { APP_HANG_MS } from '../../../net/log/registered-app.js';
import type { AppProblem } from '../../../net/log/app-problem.js';
import type { AppSource, Suspects } from '../../../net/log/app-stream.js';
import type { PendingActions } from '../../../net/log/pending-actions.js';
import { limitedLog, type Log } from '../../../common/logging.js';
import type { Value } from '../../../core/types/value.js';

/** The first wait before a restart: short beside a failover, long enough that a crash loop leaves the machine usable. */
export const RESTART_MIN_MS = 100;

/** The longest wait before a restart: a repaired program is picked up soon enough. */
export const RESTART_MAX_MS = 5000;

/** An application connected for this long was well: the next restart waits as little as the first. */
export const APP_STEADY_MS = 10_000;

/** How long an application waits whose program is being copied: most are there by then, and it looks again. */
const COPY_PAUSE_MS = 500;

/** Deaths in a row at one entry after which it is named: one can be chance, two a coincidence. */
export const CRASH_LOOP_THRESHOLD = 3;

export interface AppProcessTiming extends AppTiming {
  readonly restart_min_ms: number;
  readonly restart_max_ms: number;
  readonly steady_ms: number;
  readonly copy_pause_ms: number;
}

export const DEFAULT_APP_TIMING: AppProcessTiming = {
  connect_ms: APP_CONNECT_TIMEOUT_MS,
  grace_ms: STOP_GRACE_MS,
  hang_ms: APP_HANG_MS,
  restart_min_ms: RESTART_MIN_MS,
  restart_max_ms: RESTART_MAX_MS,
  steady_ms: APP_STEADY_MS,
  copy_pause_ms: COPY_PAUSE_MS,
};

export interface AppProcessCallbacks extends AppClientCallbacks {
  /**
   * The application is there and will answer for every entry from `first` on; and reads, if it has said so. `later`: it wants to be told
   * the time.
   */
  onAttached(first: Entry, reads: boolean, later?: boolean): void;
  /** It left. `expected`: it is being restarted, and answers are still to come. */
  onDetached(expected: boolean): void;
  /** The answer for an entry, in order. `wishes`: a digest of what it wishes; 0: nothing. */
  onAnswer(entry: Entry, answer: Value, wishes: number): void;
  /** The entry was executed, and its answer can't be passed on. */
  onAnswerTooLarge(entry: Entry): void;
  /** It could not begin with this state. */
  onLoadFailed?(state: LoadFile): void;
  /** It reads or writes its state, or is done with that. */
  onBusy?(busy: boolean): void;
  /** The answer to a read; undefined if it can't be passed on. */
  onReadAnswered(ticket: ReadTicket, answer: Value | undefined): void;
  /** For counting; a line of the log has been written already, at a limited rate. */
  onTrouble(trouble: AppProblem): void;
}

export interface AppProcessOptions {
  readonly command: CommandOptions;
  /** A listener other than the usual one, for tests. */
  readonly openListener?: OpenAppListener;
  readonly source: AppSource;
  /** The state that it begins with, if it can load one; asked before each start. */
  readonly chooseState?: () => Promise<LoadFile | undefined>;
  /** Whether an application that has a state of its own, up to this entry, has to begin with another one. */
  readonly mustLoad?: AppRunOptions['mustLoad'];
  /** What tells whether its program changes while it starts. */
  readonly watch?: AppRunOptions['watch'];
  readonly callbacks: AppProcessCallbacks;
  readonly log: Log;
  readonly timing?: Partial<AppProcessTiming>;
}

/**
 * `stopped`: not wanted, or ending. `starting`: the process runs and has not asked for the log. `connected`: it
 * executes entries. `restarting`: it has ended and is started again soon. `failing`: it has died at the same entry
 * again and again; it is still restarted, and the state lasts until it has answered that entry.
 */
export type AppState = 'stopped' | 'starting' | 'connected' | 'restarting' | 'failing';

export interface AppStatus {
  readonly state: AppState;
  readonly command: string;
  readonly pid: number | undefined;
  /** How often it was started again after it had ended by itself. */
  readonly restarts: number;
  /** The first entry that it has not been sent; undefined while it isn't connected. */
  readonly next: Entry | undefined;
  /** Every entry below this has been answered, or isn't to be; undefined while it isn't connected. */
  readonly done: Entry | undefined;
  /** How many answers are awaited. */
  readonly unanswered: number;
  /** Whether it has said that it can write its state, and read it. */
  readonly saves: boolean;
  /** What keeps it from answering now. */
  readonly busy: 'loading' | 'saving' | undefined;
  /** The entry that kills it, in state `failing`. */
  readonly failing_entry: Entry | undefined;
  /** The entry whose answer is overdue. */
  readonly hanging_entry: Entry | undefined;
  /** How it ended last, as in "the application …"; empty if it never did, or if it has only begun anew since it was well. */
  readonly last_end: string;
}

/**
 * The `--app` program: started when wanted, restarted with a growing back-off whenever it ends, ended when it isn't
 * wanted any more (spec.md, "Applications"). Nothing that it does or fails to do reaches further than the callbacks.
 */
export class AppProcess {
  readonly #options: AppProcessOptions;
  readonly #timing: AppProcessTiming;
  readonly #log: Log;
  #run: AppRun | undefined;
  #wanted = false;
  #restartTimer: NodeJS.Timeout | undefined;
  #restarts = 0;
  /** Ends since it was last well. */
  #failedRuns = 0;
  #crashEntry: Entry | undefined;
  #crashes = 0;
  #suspects: Suspects | undefined;
  #lastEnd = '';
  #stopListeners: (() => void)[] = [];

  constructor(options: AppProcessOptions) {
    this.#options = options;
    this.#timing = { ...DEFAULT_APP_TIMING, ...options.timing };
    this.#log = limitedLog(options.log, () => performance.now());
  }

  get status(): AppStatus {
    const app = this.#run?.app;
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
      last_end: this.#lastEnd,
    };
  }

  /** What the application has wished and not heard of yet; undefined: none is there. */
  get wishes(): PendingActions | undefined {
    return this.#run?.wishes;
  }

  /** The application is wanted: it is started, once a previous run has ended, and kept running until `stop`. */
  start(): void {
    if (this.#wanted) return;
    this.#wanted = true;
    this.#failedRuns = 0;
    if (this.#run === undefined) this.#begin();
  }

  /** It is needed now: one that waits to be started again waits no longer. */
  hurry(): void {
    if (!this.#wanted || this.#run !== undefined) return;
    clearTimeout(this.#restartTimer);
    this.#failedRuns = 0;
    this.#restart();
  }

  /**
   * The application is not wanted any more: it is detached at once, told to end, and made to after a grace. Resolves
   * when its process is gone; also when `start` was called again meanwhile.
   */
  stop(): Promise<void> {
    this.#wanted = false;
    clearTimeout(this.#restartTimer);
    if (this.#run === undefined) return Promise.resolve();
    const stopped = new Promise<void>((resolve) => this.#stopListeners.push(resolve));
    this.#run.end();
    return stopped;
  }

  /**
   * Has it write its state after all entries below `entry`. Resolves to what it had wished by then and not heard of; rejects if nothing
   * comes of it.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    return this.#run?.save(entry, file) ?? Promise.reject(new Error('no application is there'));
  }

  /** If it is wanted, it is started anew, with another state: what it knows is older than the log. */
  restart(): void {
    if (!this.#wanted) return;
    void this.stop();
    this.start();
  }

  /** To be called when `committed` has grown. */
  wake(): void {
    this.#run?.wake();
  }

  /** To be asked when it has been sent every entry below `index`; not at all if it isn't connected. */
  read(index: Entry, reads: readonly AppRead[]): void {
    this.#run?.read(index, reads);
  }

  /** The entry that kills it, until it has got past that; it may be passed over meanwhile. */
  get #failing_entry(): Entry | undefined {
    const isPast = this.#crashEntry !== undefined && (this.#run?.app?.done ?? 0) > this.#crashEntry;
    return this.#crashes >= CRASH_LOOP_THRESHOLD && !isPast ? this.#crashEntry : undefined;
  }

  #state(): AppState {
    if (!this.#wanted) return 'stopped';
    if (this.#failing_entry !== undefined) return 'failing';
    if (this.#run === undefined) return 'restarting';
    return this.#run.app === undefined ? 'starting' : 'connected';
  }

  #begin(): void {
    const { callbacks, chooseState, mustLoad, command, openListener, source, watch, log } = this.#options;
    this.#run = new AppRun({
      command,
      openListener,
      source,
      chooseState,
      mustLoad,
      suspects: this.#suspects,
      watch,
      timing: this.#timing,
      log,
      callbacks: {
        onAttached: (first, reads, later) => {
          log(
            'info',
            'app-attached',
            `the application is connected and wants the log from entry ${first} on`,
          );
          callbacks.onAttached(first, reads, later);
        },
        onDetached: () => callbacks.onDetached(this.#wanted),
        onAnswer: (entry, answer, wishes) => {
          this.#onExecuted(entry);
          callbacks.onAnswer(entry, answer, wishes);
        },
        onAnswerTooLarge: (entry) => {
          this.#onExecuted(entry);
          callbacks.onAnswerTooLarge(entry);
        },
        onLoadFailed: (state) => callbacks.onLoadFailed?.(state),
        onBusy: (busy) => callbacks.onBusy?.(busy),
        onReadAnswered: (ticket, answer) => callbacks.onReadAnswered(ticket, answer),
        onTrouble: (trouble) => this.#report(trouble),
        onClientMessage: (connection, message) => callbacks.onClientMessage(connection, message),
        onClientEnded: (connection) => callbacks.onClientEnded(connection),
        onClientClosed: (connection) => callbacks.onClientClosed(connection),
        ...(callbacks.together && { together: callbacks.together }),
      },
      onOver: (end) => this.#onOver(end),
    });
  }

  /** It has got past what killed it. */
  #onExecuted(entry: Entry): void {
    if (this.#crashEntry !== undefined && entry >= this.#crashEntry) this.#resetCrashes();
  }

  #resetCrashes(): void {
    this.#crashEntry = undefined;
    this.#crashes = 0;
  }

  #onOver(end: AppRunEnd): void {
    this.#run = undefined;
    const listeners = this.#stopListeners;
    this.#stopListeners = [];
    if (listeners.length > 0) {
      // One that begins anew with another state hasn't failed. What it failed by before still says why it isn't there, unless it was well since.
      if (!this.#wanted) this.#lastEnd = end.reason;
      else if ((end.connected_ms ?? 0) >= this.#timing.steady_ms) this.#lastEnd = '';
      this.#options.log('info', 'app-stopped', `the application was stopped: it ${end.reason}`);
      if (this.#wanted) this.#begin();
      for (const listener of listeners) listener();
      return;
    }
    this.#lastEnd = end.reason;
    if (end.was_copied) {
      this.#options.log('info', 'app-copied', `the application ${end.reason}; it is started anew`);
      this.#restartTimer = setTimeout(() => this.#begin(), this.#timing.copy_pause_ms);
      return;
    }
    this.#suspects = end.suspects ?? this.#suspects;
    this.#countCrash(end);
    const delay_ms = this.#nextDelay(end);
    const where = end.entry === undefined ? '' : ` while entry ${end.entry} was unanswered`;
    const text = `the application ${end.reason}${where}; it is started again in ${delay_ms} ms`;
    this.#report({ kind: 'exited', text, ...(end.entry === undefined ? {} : { entry: end.entry }) });
    this.#restartTimer = setTimeout(() => this.#restart(), delay_ms);
  }

  #restart(): void {
    this.#restarts++;
    this.#begin();
  }

  /** The wait before the next start: doubled by each end, as little as ever after a time of being well. */
  #nextDelay({ connected_ms = 0 }: AppRunEnd): number {
    const { restart_min_ms, restart_max_ms, steady_ms } = this.#timing;
    if (connected_ms >= steady_ms) this.#failedRuns = 0;
    const delay_ms = Math.min(restart_max_ms, restart_min_ms * 2 ** this.#failedRuns);
    this.#failedRuns++;
    return delay_ms;
  }

  #countCrash({ entry, connected_ms }: AppRunEnd): void {
    // One that never connected says nothing about an entry; one that owed no answer has got past them all.
    if (connected_ms === undefined) return;
    if (entry === undefined) {
      this.#resetCrashes();
      return;
    }
    this.#crashes = entry === this.#crashEntry ? this.#crashes + 1 : 1;
    this.#crashEntry = entry;
    if (this.#crashes < CRASH_LOOP_THRESHOLD) return;
    const text =
      `the application has died ${this.#crashes} times with entry ${entry} unanswered, and answers nobody: mend what it does with that ` +
      `value, or have the entry passed over: paxosd skip ${entry}`;
    this.#report({ kind: 'failing', text, entry });
  }

  #report(trouble: AppProblem): void {
    const { kind, text, entry } = trouble;
    this.#log('warn', `app-${kind}`, text, entry === undefined ? {} : { entry });
    this.#options.callbacks.onTrouble(trouble);
  }
}
