/**
 * One run of the application: a private listener, a process that is directed to connect to it, and the log
 * stream (spec.md, "Applications").
 *
 *     open the listener ──► start the process ──► it requests the log ──► it exits ──► close the listener
 *
 * Each run has its own listener, so a connection of an earlier process cannot be mistaken for the current
 * one.
 *
 * Invariants:
 *
 * - `onOver` is called exactly once, after the process has exited or failed to start, and the listener is
 *   closed.
 * - After an unrequested exit, the responses that are still in the socket are read first. Otherwise an entry
 *   that was executed could be blamed for the crash.
 * - `wait` names every step for which the node waits, so that `StepWatch` can limit it.
 * - After `end`, no response is passed on.
 */
import { describeError } from '../../../common/errors.js';
import type { Address } from '../../../core/types/address.js';
import type { AppRead } from '../../../core/types/effect.js';
import type { Entry } from '../../../core/types/ids.js';
import { MessageType } from '../../../core/types/message.js';
import type { SaveResult } from '../../../snapshots/save-result.js';
import { SupervisedProcess } from '../../../process/supervised-process.js';
import { AppPipes } from '../../../process/app-pipes.js';
import {
  checkCommand,
  childEnvironment,
  listenerFlags,
  type CheckedCommand,
  type CommandOptions,
} from '../../../process/app-command.js';
import { makeAppDirectory, type AppDirectory } from './app-directory.js';
import type { VersionWatch } from './version-watch.js';
import { LogReaders, type LogReadersOptions } from '../../stream/app-readers.js';
import type { Wait } from './step-watch.js';
import { watchActivity } from '../../../process/activity.js';
import type { ConnectedStep } from '../../stream/hang-watch.js';
import type { ReaderCallbacks } from '../../stream/registered-app.js';
import { refusal } from '../../stream/app-problem.js';
import type { LoadFile } from '../../../snapshots/load-file.js';
import type { AppSource, Suspects } from '../../stream/app-stream.js';
import type {
  ClientConnection,
  ClientMessage,
  ClientRefusal,
  ConnectionHandlers,
} from '../../../net/clients/client-connection.js';
import type { Batch } from '../../../net/common/batch.js';
import {
  APP_TYPES,
  DEFAULT_LISTENER_LIMITS,
  openClientListener,
} from '../../../net/clients/client-listener.js';
import { STATE_DAMAGED_EXIT_CODE } from '../../../common/exit-codes.js';
import type { Log } from '../../../common/logging.js';

/** How long to keep reading from an exited process, whose last responses may still be buffered. */
const EXIT_DRAIN_MS = 1000;

/**
 * How long the private listener waits for connections to close after the exit. Descendants of the process may
 * hold one.
 */
const LISTENER_GRACE_MS = 200;

/** Connection limit of one application: its own and a few log readers. */
const MAX_APP_CONNECTIONS = 16;

/** Limit on excess connections that are being sent a rejection, each of which holds a file descriptor. */
const MAX_REJECTED = 8;

/**
 * Line limit of the private listener. It is independent of `--max-line-bytes`: replay applies it again, so a
 * different limit would change the pending actions of existing logs.
 */
const MAX_APP_LINE_BYTES = DEFAULT_LISTENER_LIMITS.max_line_bytes;

/** An entry in the environment of every application that a node has started. */
export const APP_MARK = `PAXOS_MAX_LINE_BYTES=${MAX_APP_LINE_BYTES}`;

/** Suffixes of the reason for an exit. An entry is reported separately. */
const EXIT_CONTEXTS: Readonly<Record<ConnectedStep['step'], string>> = {
  load: ' while loading a snapshot',
  entry: '',
  read: ' while serving a read',
  save: ' while saving a snapshot',
  commit: ' while committing its database',
};

/** A private loopback listener for one process, implemented by `ClientListener`. */
export interface AppListener {
  readonly address: Address;
  /** Closes all connections and the port. */
  close(grace_ms?: number): Promise<void>;
}

/** Opens a listener on a free loopback port. A process that connects to it is treated as the application. */
export type OpenAppListener = (handlers: ConnectionHandlers, log: Log) => Promise<AppListener>;

/** The default listener, which accepts any local process that knows the port. */
export const openAppListener: OpenAppListener = (handlers, log) =>
  openClientListener({
    ...handlers,
    address: { address: '127.0.0.1', port: '0' },
    limits: {
      max_connections: MAX_APP_CONNECTIONS,
      max_strangers: MAX_REJECTED,
      max_line_bytes: MAX_APP_LINE_BYTES,
    },
    allowed: APP_TYPES,
    log,
  });

export interface AppTiming {
  readonly grace_ms: number;
  readonly hang_ms: number;
}

/**
 * Callbacks for ordinary client traffic on the private listener: everything but ClientApp and AppResponse.
 */
export interface AppClientCallbacks {
  onClientMessage(connection: ClientConnection, message: ClientMessage): void;
  onClientEnded(connection: ClientConnection): void;
  /** Called for every connection of the private listener, even one that sent no client message. */
  onClientClosed(connection: ClientConnection): void;
  readonly batch?: Batch;
}

/** How a run ended. */
export interface AppRunEnd {
  /** Completes a sentence that begins with "the application". */
  readonly reason: string;
  /** Whether it exited with STATE_DAMAGED_EXIT_CODE. No entry is then suspected. */
  readonly is_damaged: boolean;
  /** The step whose response was due at the disconnect, if any. */
  readonly step?: ConnectedStep['step'] | undefined;
  /** The entry of that step, if it was an entry. */
  readonly entry: Entry | undefined;
  /** That entry and all others that may have caused the exit. */
  readonly suspects: Suspects | undefined;
  /** Duration of its last connection; undefined if it never connected. */
  readonly connected_ms: number | undefined;
  /** Whether it was stopped because its program files changed during startup. */
  readonly was_copied: boolean;
}

/** Attributes an exit to the `step` that was due. `unanswered` are the entries that had no response. */
export function attributeExit(
  exit: string,
  step: ConnectedStep['step'] | undefined,
  unanswered: Suspects | undefined,
): Pick<AppRunEnd, 'reason' | 'step' | 'entry' | 'suspects'> {
  const context = step === undefined ? '' : EXIT_CONTEXTS[step];
  // The response to a save or a read may have been in a buffer, which is lost in a crash.
  const is_ambiguous = (step === 'save' || step === 'read') && unanswered !== undefined;
  return {
    reason: `${exit}${context}${is_ambiguous ? ` or processing entry ${unanswered.first}` : ''}`,
    step,
    entry: step === 'entry' ? unanswered?.first : undefined,
    suspects: step === 'load' ? undefined : unanswered,
  };
}

export interface AppRunOptions {
  /** See `Consumer.subject`. */
  readonly subject: string;
  readonly command: CommandOptions;
  /** Undefined for the replica of a managed program, which needs none. */
  readonly directory?: AppDirectory | undefined;
  /** Replaces the default listener. */
  readonly openListener?: OpenAppListener | undefined;
  readonly source: AppSource;
  /** Chooses the snapshot to load, if any. Called when an application that supports them requests the log. */
  readonly chooseState?: ((first: Entry) => Promise<LoadFile | undefined>) | undefined;
  readonly admitFiles?: LogReadersOptions['admitFiles'];
  /** Replaces `chooseState` for an application that presents a token. */
  readonly resume?: LogReadersOptions['resume'];
  /** Awaited after the scan of the program's files. If it rejects, the process is not started. */
  readonly beforeStart?: (() => Promise<void>) | undefined;
  /** The entries that may have crashed the previous run. */
  readonly suspects?: Suspects | undefined;
  /** Detects changes of the program files. */
  readonly watch?: Pick<VersionWatch, 'scan' | 'scanning' | 'wasCopied'> | undefined;
  /** Called when the application requests the log. If there is a result, it waits for that and asks again. */
  readonly admit?: (() => Promise<void> | undefined) | undefined;
  readonly timing: AppTiming;
  readonly log: Log;
  readonly callbacks: ReaderCallbacks & AppClientCallbacks;
  /** Called when the process has connected, and its files have not changed since its start. */
  readonly onConfirmed: () => void;
  /** Called exactly once, when the process has exited or failed to start and its listener is closed. */
  readonly onOver: (end: AppRunEnd) => void;
}

export class AppRun {
  readonly #options: AppRunOptions;
  readonly #readers: LogReaders;
  #listener: AppListener | undefined;
  #child: SupervisedProcess | undefined;
  #drainTimer: NodeJS.Timeout | undefined;
  #exitTimer: NodeJS.Timeout | undefined;
  #attached_ms: number | undefined;
  #connected_ms: number | undefined;
  #suspects: Suspects | undefined;
  /** How the process exited. */
  #gone: string | undefined;
  /** Why the node terminated it, if it did. */
  #cause: string | undefined;
  #last_step: ConnectedStep['step'] | undefined;
  #has_sent_message = false;
  /** Whether the node is choosing or verifying a snapshot, for which the application waits. */
  #is_choosing = false;
  #is_damaged = false;
  #was_copied = false;
  #is_aborted = false;
  #ending = false;
  #closing = false;

  constructor(options: AppRunOptions) {
    this.#options = options;
    const callbacks: ReaderCallbacks = {
      ...options.callbacks,
      onAttached: (first, reads, later) => this.#onAttached(first, reads, later),
      onDetached: (first_unanswered, next, step) => this.#onDetached(first_unanswered, next, step),
      onLoadFailed: (state) => {
        // An application that is stopped while loading has not failed to load.
        if (this.#ending && !this.#closing) return;
        options.callbacks.onLoadFailed?.(state);
      },
      onProblem: (problem) => {
        this.#cause ??= problem.cause;
        options.callbacks.onProblem(problem);
      },
    };
    const { chooseState, admitFiles, resume } = options;
    this.#readers = new LogReaders({
      source: options.source,
      mayRegister: () => !this.#ending,
      callbacks,
      subject: options.subject,
      hang_ms: options.timing.hang_ms,
      state: chooseState && ((first) => this.#choose(() => chooseState(first))),
      admitFiles: admitFiles && ((first) => this.#choose(() => admitFiles(first))),
      resume: resume && ((token, has_time) => this.#choose(() => resume(token, has_time))),
      // Wait for the version scan, because this may not be the active version.
      until: () => options.watch?.scanning ?? options.admit?.(),
      suspects: options.suspects,
    });
    void this.#begin();
  }

  get pid(): number | undefined {
    return this.#gone === undefined ? this.#child?.pid : undefined;
  }

  /** The registered application; undefined until it has requested the log. */
  get app(): LogReaders['app'] {
    return this.#readers.app;
  }

  get pending_actions(): LogReaders['pending_actions'] {
    return this.#readers.pending_actions;
  }

  /** See `WatchedRun.wait`. */
  get wait(): Wait | undefined {
    if (this.pid === undefined || this.#is_choosing) return undefined;
    if (this.#ending || this.#is_aborted) return { step: 'exit' };
    const { app } = this.#readers;
    if (app !== undefined) return app.wait;
    if (this.#attached_ms !== undefined) return { step: 'reconnect' };
    return { step: this.#has_sent_message ? 'register' : 'connect' };
  }

  watchActivity(): () => boolean {
    const { pid } = this;
    return pid === undefined ? () => false : watchActivity(pid);
  }

  /** Terminates the process, which counts as a crash. `cause` completes "the application …". */
  abort(cause: string): void {
    this.#cause = cause;
    this.#is_aborted = true;
    this.#child?.terminate(this.#options.timing.grace_ms);
  }

  /** Call when the commit index advances. */
  wake(): void {
    this.#readers.wake();
  }

  /**
   * Saves the state after all entries below `entry`. Resolves to the alarms and calls pending at that point;
   * rejects on failure.
   */
  save(entry: Entry, file: string): Promise<SaveResult> {
    return this.#readers.save(entry, file);
  }

  /** Sends the reads once the application has been sent all entries below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    this.#readers.read(index, reads);
  }

  /**
   * Detaches the application immediately, closes its connection and terminates the process, unless it exits
   * by itself within `exit_ms`. `onOver` follows.
   */
  end(exit_ms = 0): void {
    if (this.#ending) return;
    this.#ending = true;
    this.#readers.stop();
    const terminate = (): void => this.#child?.terminate(this.#options.timing.grace_ms);
    if (exit_ms === 0) terminate();
    else this.#exitTimer = setTimeout(terminate, exit_ms);
  }

  /** Never rejects. */
  async #begin(): Promise<void> {
    const { callbacks, command, openListener = openAppListener, watch, beforeStart, log } = this.#options;
    const { directory } = this.#options;
    let failure = 'could not be given a listening port';
    try {
      this.#listener = await openListener(this.#handlers(), log);
      await watch?.scan();
      failure = 'could not be started, because the data directory cannot be written';
      if (directory !== undefined && !this.#hasEnded()) await makeAppDirectory(directory);
      if (!this.#hasEnded()) await beforeStart?.();
      failure = 'could not be started';
      const [checked, pipes] = await Promise.all([checkCommand(command), AppPipes.open(log)]);
      if (checked.ok && !this.#hasEnded()) {
        this.#run(checked, this.#listener.address, pipes);
        return;
      }
      pipes.drop();
      if (checked.ok || this.#hasEnded()) {
        this.#onGone('was cancelled before it started');
        return;
      }
      callbacks.onProblem({ kind: 'not-started', text: checked.text });
      this.#onGone(`cannot be run: ${checked.text}`);
    } catch (error) {
      const text = `${failure}: ${describeError(error)}`;
      callbacks.onProblem({ kind: 'not-started', text: `${this.#options.subject} ${text}` });
      this.#onGone(text);
    }
  }

  #run({ file, args }: CheckedCommand & { ok: true }, listener: Address, pipes: AppPipes): void {
    const { command, directory, log } = this.#options;
    this.#child = new SupervisedProcess({
      file,
      args: [...args, ...listenerFlags(listener)],
      env: childEnvironment(command, listener, MAX_APP_LINE_BYTES, directory?.path),
      pipes,
      log,
    });
    void this.#child.exited.then(({ reason, code }) => {
      this.#is_damaged = code === STATE_DAMAGED_EXIT_CODE;
      this.#onGone(reason);
    });
    const { pid } = this.#child;
    if (pid !== undefined) log('info', 'app-started', `started ${command.command}`, { pid });
  }

  /** A method, because TypeScript keeps the narrowed type of a field across an await. */
  #hasEnded(): boolean {
    return this.#ending;
  }

  #handlers(): ConnectionHandlers {
    const { callbacks } = this.#options;
    return {
      onMessage: (connection, message) => {
        if (this.#ending) return;
        this.#has_sent_message = true;
        if (message.type === MessageType.ClientApp || message.type === MessageType.AppResponse) {
          this.#readers.handle(connection, message);
        } else {
          callbacks.onClientMessage(connection, message);
        }
      },
      onEnded: (connection) => {
        const is_app = this.#readers.app?.id === connection.id;
        this.#readers.ended(connection.id);
        callbacks.onClientEnded(connection);
        if (is_app) connection.close();
      },
      onClosed: (connection) => {
        this.#readers.closed(connection.id);
        callbacks.onClientClosed(connection);
      },
      onRefused: (code, connection, why = '') => this.#onRefused(code, connection, why),
      onEmpty: (connection) => this.#readers.empty(connection.id),
      // Disable the idle timeout: the application may be idle for as long as there are no entries.
      isBusy: () => true,
      ...(callbacks.batch && { batch: callbacks.batch }),
    };
  }

  /** Every connection to this listener belongs to the application, even before it has requested the log. */
  #onRefused(code: ClientRefusal, connection: ClientConnection | undefined, why: string): void {
    const { app } = this.#readers;
    if (app !== undefined && app.id === connection?.id) this.#readers.refused(app.id, code, why);
    else this.#options.callbacks.onProblem(refusal(code, why));
  }

  #onAttached(first: Entry, reads: boolean, later: boolean): void {
    // The process has loaded its program by now, so later changes affect only the next run.
    if (this.#attached_ms === undefined) void this.#recheckVersion();
    this.#attached_ms = performance.now();
    this.#suspects = undefined;
    this.#last_step = undefined;
    this.#options.callbacks.onAttached(first, reads, later);
  }

  /** Never rejects. */
  async #recheckVersion(): Promise<void> {
    const was_copied = (await this.#options.watch?.wasCopied()) ?? false;
    if (this.#ending) return;
    if (!was_copied) {
      this.#options.onConfirmed();
      return;
    }
    this.#was_copied = true;
    this.#cause = 'was modified during startup';
    this.end();
  }

  #onDetached(
    first_unanswered: Entry | undefined,
    next: Entry,
    step: ConnectedStep['step'] | undefined,
  ): void {
    // A requested stop is not the fault of any step.
    this.#last_step = this.#ending && !this.#closing ? undefined : step;
    this.#connected_ms = performance.now() - (this.#attached_ms ?? performance.now());
    this.#suspects = first_unanswered === undefined ? undefined : { first: first_unanswered, end: next };
    this.#options.callbacks.onDetached(first_unanswered, next);
    if (this.#gone !== undefined) void this.#close();
  }

  async #choose<Start>(choose: () => Promise<Start>): Promise<Start> {
    this.#is_choosing = true;
    try {
      return await choose();
    } finally {
      this.#is_choosing = false;
    }
  }

  #onGone(reason: string): void {
    this.#gone = reason;
    clearTimeout(this.#exitTimer);
    if (this.#readers.app === undefined) {
      void this.#close();
      return;
    }
    // Its last responses may still be in the socket buffer, ahead of the end of the connection.
    this.#drainTimer = setTimeout(() => void this.#close(), EXIT_DRAIN_MS);
  }

  /** Never rejects. */
  async #close(): Promise<void> {
    if (this.#closing) return;
    this.#closing = true;
    this.#ending = true;
    clearTimeout(this.#drainTimer);
    this.#readers.stop();
    try {
      await this.#listener?.close(LISTENER_GRACE_MS);
    } catch (error) {
      const text = `cannot close the application's listener: ${describeError(error)}`;
      this.#options.log('warn', 'app-listener', text);
    }
    const step = this.#is_damaged ? undefined : this.#last_step;
    this.#options.onOver({
      ...attributeExit(this.#gone ?? 'exited', step, this.#is_damaged ? undefined : this.#suspects),
      ...(this.#cause !== undefined && { reason: this.#cause }),
      is_damaged: this.#is_damaged,
      connected_ms: this.#connected_ms,
      was_copied: this.#was_copied,
    });
  }
}
