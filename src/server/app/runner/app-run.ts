import type { Address } from '../../../core/types/address.js';
import type { AppRead } from '../../../core/types/effect.js';
import type { Entry } from '../../../core/types/ids.js';
import { MessageType } from '../../../core/types/message.js';
import type { PendingAction } from '../../../core/types/pending-action.js';
import { AppChild } from '../../../process/app-child.js';
import { AppPipes } from '../../../process/app-pipes.js';
import {
  checkCommand,
  childEnvironment,
  listenerFlags,
  type CheckedCommand,
  type CommandOptions,
} from '../../../process/app-command.js';
import type { VersionWatch } from './version-watch.js';
import { LogReaders } from '../../../net/log/app-readers.js';
import type { ReaderCallbacks } from '../../../net/log/registered-app.js';
import { refusal, type AppProblem } from '../../../net/log/app-problem.js';
import type { LoadFile } from '../../../net/log/app-files.js';
import type { AppSource, Suspects } from '../../../net/log/app-stream.js';
import type {
  ClientConnection,
  ClientMessage,
  ClientRefusal,
  ConnectionHandlers,
} from '../../../net/clients/client-connection.js';
import type { Batch } from '../../../net/common/batch.js';
import { APP_TYPES, openClientListener } from '../../../net/clients/client-listener.js';
import type { Log } from '../../../common/logging.js';

/** How long a new process may take until it asks for the log: interpreters and virtual machines start within it. */
export const APP_CONNECT_TIMEOUT_MS = 10_000;

/** How long the connection of a process that is gone is read on: its last answers have arrived already. */
const EXIT_DRAIN_MS = 1000;

/** How long the private listener waits for connections to close when the process is gone: descendants may hold one. */
const LISTENER_GRACE_MS = 200;

/** Connections of one application: its own, and room for a few that follow the log beside it. */
const MAX_APP_CONNECTIONS = 16;

/** Others on this machine that are told so at a time: each takes a descriptor until it has gone. */
const MAX_REJECTED = 8;

/** A listener on the loopback, made for one process alone; `ClientListener` is one. */
export interface AppListener {
  readonly address: Address;
  /** How many connections are open. */
  readonly connections: number;
  /** Ends every connection and frees the port. */
  close(grace_ms?: number): Promise<void>;
}

/** Opens a listener on a free port of the loopback; who connects there is the application. */
export type OpenAppListener = (handlers: ConnectionHandlers, log: Log) => Promise<AppListener>;

/** The usual one: whoever is on this machine and knows the port is heard. */
export const openAppListener: OpenAppListener = (handlers, log) =>
  openClientListener({
    ...handlers,
    address: { address: '127.0.0.1', port: '0' },
    limits: { max_connections: MAX_APP_CONNECTIONS, max_strangers: MAX_REJECTED },
    allowed: APP_TYPES,
    log,
  });

export interface AppTiming {
  readonly connect_ms: number;
  readonly grace_ms: number;
  readonly hang_ms: number;
}

/** What the private listener brings beside ClientApp and AppResponse; as of any client's connection. */
export interface AppClientCallbacks {
  onClientMessage(connection: ClientConnection, message: ClientMessage): void;
  onClientEnded(connection: ClientConnection): void;
  /** Told of every connection of the private listener, also of those that said nothing else. */
  onClientClosed(connection: ClientConnection): void;
  readonly together?: Batch;
}

/** How a life ended. */
export interface AppRunEnd {
  /** The rest of a sentence that begins with "the application". */
  readonly reason: string;
  /** The entry whose answer was due when the application left; undefined if none was. */
  readonly entry: Entry | undefined;
  /** That entry, and all others that may have been the cause. */
  readonly suspects: Suspects | undefined;
  /** How long it last was connected; undefined if it never was. */
  readonly connected_ms: number | undefined;
  /** Whether it was ended because its program changed while it started. */
  readonly was_copied: boolean;
}

export interface AppRunOptions {
  readonly command: CommandOptions;
  /** A listener other than the usual one, for tests and simulations. */
  readonly openListener?: OpenAppListener | undefined;
  readonly source: AppSource;
  /** The state that an application begins with which can load one: chosen when it asks for the log. */
  readonly chooseState?: (() => Promise<LoadFile | undefined>) | undefined;
  /** Whether an application that has a state of its own, up to this entry, has to begin with another one. */
  readonly mustLoad?: ((first: Entry) => boolean) | undefined;
  /** Where the life before has died. */
  readonly suspects?: Suspects | undefined;
  /** What tells whether its program changes meanwhile. */
  readonly watch?: Pick<VersionWatch, 'scan' | 'scanning' | 'wasCopied'> | undefined;
  readonly timing: AppTiming;
  readonly log: Log;
  readonly callbacks: ReaderCallbacks & AppClientCallbacks;
  /** The process is gone and its listener closed, or it never started. Called exactly once. */
  readonly onOver: (end: AppRunEnd) => void;
}

/**
 * One life of the application: a listener of its own, a process that is told to connect there, and the stream to it
 * (spec.md, "Applications"). It ends with the process, and the process ends with it.
 */
export class AppRun {
  readonly #options: AppRunOptions;
  readonly #readers: LogReaders;
  #listener: AppListener | undefined;
  #child: AppChild | undefined;
  #connectTimer: NodeJS.Timeout | undefined;
  #drainTimer: NodeJS.Timeout | undefined;
  #attached_ms: number | undefined;
  #connected_ms: number | undefined;
  #suspects: Suspects | undefined;
  /** Why the process is gone. */
  #gone: string | undefined;
  /** Why it was made to go. */
  #cause: string | undefined;
  /** That it was loading its state then, if it was. */
  #when = '';
  #was_copied = false;
  #ending = false;
  #closing = false;

  constructor(options: AppRunOptions) {
    this.#options = options;
    const callbacks: ReaderCallbacks = {
      ...options.callbacks,
      onAttached: (first, reads, later) => this.#onAttached(first, reads, later),
      onDetached: (firstUnanswered, next) => this.#onDetached(firstUnanswered, next),
      onLoadFailed: (state) => {
        // Who is told to end meanwhile has not failed.
        if (this.#ending && !this.#closing) return;
        this.#when = ' while it was loading its state';
        options.callbacks.onLoadFailed?.(state);
      },
      onTrouble: (trouble) => {
        this.#cause ??= trouble.cause;
        options.callbacks.onTrouble(trouble);
      },
    };
    this.#readers = new LogReaders({
      source: options.source,
      mayRegister: () => !this.#ending,
      callbacks,
      hang_ms: options.timing.hang_ms,
      state: options.chooseState,
      // It may be another version than the one that answers clients.
      until: () => options.watch?.scanning,
      mustLoad: options.mustLoad,
      suspects: options.suspects,
    });
    void this.#begin();
  }

  get pid(): number | undefined {
    return this.#gone === undefined ? this.#child?.pid : undefined;
  }

  /** The registered application; undefined until it has asked for the log. */
  get app(): LogReaders['app'] {
    return this.#readers.app;
  }

  get wishes(): LogReaders['wishes'] {
    return this.#readers.wishes;
  }

  /** To be called when `committed` has grown. */
  wake(): void {
    this.#readers.wake();
  }

  /**
   * Has the application write its state after all entries below `entry`. Resolves to what it had wished by then and not heard of;
   * rejects if nothing comes of it.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    return this.#readers.save(entry, file);
  }

  /** To be asked when it has been sent every entry below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    this.#readers.read(index, reads);
  }

  /** Detaches the application at once, closes its connection and makes the process end. `onOver` follows. */
  end(): void {
    if (this.#ending) return;
    this.#ending = true;
    clearTimeout(this.#connectTimer);
    this.#readers.stop();
    this.#child?.terminate();
  }

  /** Never rejects. */
  async #begin(): Promise<void> {
    const { callbacks, command, openListener = openAppListener, watch, log } = this.#options;
    try {
      this.#listener = await openListener(this.#handlers(), log);
      await watch?.scan();
      const [checked, pipes] = await Promise.all([checkCommand(command), AppPipes.open(log)]);
      if (checked.ok && !this.#hasEnded()) {
        this.#run(checked, this.#listener.address, pipes);
        return;
      }
      pipes.drop();
      if (checked.ok || this.#hasEnded()) {
        this.#onGone('was not wanted any more');
        return;
      }
      callbacks.onTrouble({ kind: 'not-started', text: checked.text });
      this.#onGone(`can't be run: ${checked.text}`);
    } catch (error) {
      const text = `could not be given a port of its own: ${error instanceof Error ? error.message : String(error)}`;
      callbacks.onTrouble({ kind: 'not-started', text: `the application ${text}` });
      this.#onGone(text);
    }
  }

  #run({ file, args }: CheckedCommand & { ok: true }, listener: Address, pipes: AppPipes): void {
    const { command, timing, log } = this.#options;
    this.#child = new AppChild({
      file,
      args: [...args, ...listenerFlags(listener)],
      env: childEnvironment(command, listener),
      grace_ms: timing.grace_ms,
      pipes,
      log,
      onGone: (reason) => this.#onGone(reason),
    });
    this.#awaitConnection();
    const { pid } = this.#child;
    if (pid !== undefined) log('info', 'app-started', `started ${command.command}`, { pid });
  }

  /** In a method, as the compiler takes a field for unchanged across an await. */
  #hasEnded(): boolean {
    return this.#ending;
  }

  #handlers(): ConnectionHandlers {
    const { callbacks } = this.#options;
    return {
      onMessage: (connection, message) => {
        if (this.#ending) return;
        if (message.type === MessageType.ClientApp || message.type === MessageType.AppResponse) {
          this.#readers.handle(connection, message);
        } else {
          callbacks.onClientMessage(connection, message);
        }
      },
      onEnded: (connection) => {
        const isApp = this.#readers.app?.id === connection.id;
        this.#readers.ended(connection.id);
        callbacks.onClientEnded(connection);
        if (isApp) connection.close();
      },
      onClosed: (connection) => {
        this.#readers.closed(connection.id);
        callbacks.onClientClosed(connection);
      },
      onRefused: (code, connection, why = '') => this.#onRefused(code, connection, why),
      onEmpty: (connection) => this.#readers.empty(connection.id),
      // Who connects here may be silent for as long as there is nothing to execute.
      isBusy: () => true,
      ...(callbacks.together && { together: callbacks.together }),
    };
  }

  /** Whoever connects here belongs to the application, whether it has asked for the log or not. */
  #onRefused(code: ClientRefusal, connection: ClientConnection | undefined, why: string): void {
    const { app } = this.#readers;
    if (app !== undefined && app.id === connection?.id) this.#readers.refused(app.id, code, why);
    else this.#options.callbacks.onTrouble(refusal(code, why));
  }

  #onAttached(first: Entry, reads: boolean, later: boolean): void {
    clearTimeout(this.#connectTimer);
    // It has read its program by now. What changes later is for the next process.
    if (this.#attached_ms === undefined) void this.#recheckVersion();
    this.#attached_ms = performance.now();
    this.#suspects = undefined;
    this.#options.callbacks.onAttached(first, reads, later);
  }

  /** Never rejects. */
  async #recheckVersion(): Promise<void> {
    const was_copied = (await this.#options.watch?.wasCopied()) ?? false;
    if (!was_copied || this.#ending) return;
    this.#was_copied = true;
    this.#cause = 'was changed while it started';
    this.end();
  }

  #onDetached(firstUnanswered: Entry | undefined, next: Entry): void {
    this.#connected_ms = performance.now() - (this.#attached_ms ?? performance.now());
    this.#suspects = firstUnanswered === undefined ? undefined : { first: firstUnanswered, end: next };
    this.#options.callbacks.onDetached(firstUnanswered, next);
    if (this.#gone !== undefined) void this.#close();
    else if (!this.#ending) this.#awaitConnection();
  }

  /** A process without a connection is of no use: it connects in time, again if need be, or is replaced. */
  #awaitConnection(): void {
    const { connect_ms } = this.#options.timing;
    clearTimeout(this.#connectTimer);
    this.#connectTimer = setTimeout(() => {
      const text = `the application has not connected and asked for the log for ${connect_ms} ms; it is ended`;
      this.#cause = `did not connect within ${connect_ms} ms`;
      this.#options.callbacks.onTrouble({ kind: 'never-connected', text } satisfies AppProblem);
      this.#child?.terminate();
    }, connect_ms);
  }

  #onGone(reason: string): void {
    this.#gone = reason;
    clearTimeout(this.#connectTimer);
    if (this.#readers.app === undefined) {
      void this.#close();
      return;
    }
    // Its last answers may still be on their way through the loopback; the end of the connection follows them.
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
      const text = `the application's listener did not close: ${error instanceof Error ? error.message : String(error)}`;
      this.#options.log('warn', 'app-listener', text);
    }
    // Whatever entry comes first behind a state is no reason why that can't be loaded.
    const suspects = this.#when === '' ? this.#suspects : undefined;
    this.#options.onOver({
      reason: this.#cause ?? `${this.#gone ?? 'ended'}${this.#when}`,
      entry: suspects?.first,
      suspects,
      connected_ms: this.#connected_ms,
      was_copied: this.#was_copied,
    });
  }
}
