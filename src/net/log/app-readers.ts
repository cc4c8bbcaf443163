import type { Request } from '../../core/types/decree.js';
import type { ErrorCode } from '../../core/types/errors.js';
import type { AppRead } from '../../core/types/effect.js';
import type { ConnectionId, Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type ClientApp } from '../../core/types/message.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import type { LoadFile } from './app-files.js';
import type { AppSource, Suspects } from './app-stream.js';
import type { ClientRefusal } from '../clients/client-connection.js';
import { LogStream, type StreamSink } from './log-stream.js';
import type { CatchUpThrottle } from './catch-up-throttle.js';
import type { PendingActions } from './pending-actions.js';
import { RegisteredApp, type AppState, type ReaderCallbacks } from './registered-app.js';
import { NEWEST_SNAPSHOT, refusalOf, SnapshotStream, type OpenSnapshot } from './snapshot-stream.js';

/** A connection on which the log can be streamed; `ClientConnection` is one. */
export interface ReaderConnection extends StreamSink {
  readonly id: ConnectionId;
  readonly remote: string;
  /** False: who is there may only follow the log. */
  readonly may_be_app?: boolean;
  /** Answers with an Error; the connection lives. */
  refuse(code: ErrorCode, text: string, request: Request): void;
  /** Closes after what waits has been sent. */
  close(): void;
}

export interface LogReadersOptions {
  readonly source: AppSource;
  /** Whether the next ClientApp connection may become the application; asked only while there is none. */
  readonly mayRegister: () => boolean;
  readonly callbacks: ReaderCallbacks;
  /** What holds back one of those that only read. The application goes as fast as it can. */
  readonly newPace?: () => CatchUpThrottle;
  readonly hang_ms?: number;
  /** Chooses the state that the application begins with if it can load one; undefined: it gets the log from the beginning. */
  readonly state?: (() => Promise<LoadFile | undefined>) | undefined;
  /** What an application has to wait for before it begins; undefined: nothing. */
  readonly until?: (() => Promise<void> | undefined) | undefined;
  /** Whether an application that has a state of its own, up to this entry, has to begin with such a one. */
  readonly mustLoad?: ((first: Entry) => boolean) | undefined;
  /** Where the application died last. */
  readonly suspects?: Suspects | undefined;
}

/** What a reader gets: the log, or before it a snapshot. */
type Stream = LogStream | SnapshotStream;

interface Reader {
  readonly connection: ReaderConnection;
  stream: Stream;
}

/**
 * All that read the log on one port: at most one registered application, which answers, and any number of log readers
 * and catching-up agents, which don't (spec.md, "Applications"). Each reads at its own pace.
 */
export class LogReaders {
  readonly #options: LogReadersOptions;
  readonly #readers = new Map<ConnectionId, Reader>();
  #app: RegisteredApp | undefined;
  /** The connection of an application that is about to begin, as when its state is being chosen. */
  #choosing: ConnectionId | undefined;

  constructor(options: LogReadersOptions) {
    this.#options = options;
  }

  /** How many connections read the log, the application included. */
  get size(): number {
    return this.#readers.size;
  }

  /** Whether this connection reads the log, and so may be silent for as long as it likes. */
  reads(id: ConnectionId): boolean {
    return this.#readers.has(id);
  }

  /** The registered application's state; undefined while there is none. */
  get app(): AppState | undefined {
    return this.#app?.state;
  }

  /** What the application has wished and not heard of yet; undefined: none is there. */
  get wishes(): PendingActions | undefined {
    return this.#app?.wishes;
  }

  /** A ClientApp or AppResponse that has arrived on `connection`. */
  handle(connection: ReaderConnection, message: ClientApp | AppResponse): void {
    if (message.type === MessageType.ClientApp) this.#open(connection, message);
    else this.#answer(connection, message);
  }

  /** Every reader is sent what it lacks. To be called when `committed` has grown. */
  wake(): void {
    for (const { stream } of this.#readers.values()) if (stream instanceof LogStream) stream.wake();
  }

  /**
   * Has the application write its state after all entries below `entry`. Resolves to what it had wished by then and not heard of;
   * rejects if nothing comes of it.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]> {
    if (this.#app === undefined) return Promise.reject(new Error('no application is there'));
    const saved = this.#app.files.save(entry, file);
    this.#wakeReader(this.#app.id);
    return saved;
  }

  #wakeReader(id: ConnectionId): void {
    const stream = this.#readers.get(id)?.stream;
    if (stream instanceof LogStream) stream.wake();
  }

  /**
   * The other side has closed its sending direction. It can't answer any more: an application leaves, and its
   * connection goes on as a log reader's, since it may still be reading.
   */
  ended(id: ConnectionId): void {
    const reader = this.#readers.get(id);
    if (reader === undefined || this.#app?.id !== id || reader.stream instanceof SnapshotStream) return;
    const first = reader.stream.next;
    reader.stream.stop();
    reader.stream = this.#stream(reader.connection, first, { kind: 'reader' });
    this.#detach();
  }

  /** The connection is gone. */
  closed(id: ConnectionId): void {
    if (this.#choosing === id) this.#choosing = undefined;
    const reader = this.#readers.get(id);
    if (reader === undefined) return;
    reader.stream.stop();
    this.#readers.delete(id);
    if (this.#app?.id === id) this.#detach();
  }

  /** Something that this connection sent was refused, for the reason `why`. The application's is reported. */
  refused(id: ConnectionId, code: ClientRefusal, why: string): void {
    if (this.#app?.id !== id) return;
    this.#app.refused(code, why);
    this.#wakeReader(id);
  }

  /** An object came on this connection that says nothing. */
  empty(id: ConnectionId): void {
    if (this.#app?.id === id) this.#app.empty();
  }

  /** Ends every stream and closes every reader's connection. */
  stop(): void {
    this.#choosing = undefined;
    for (const { stream, connection } of this.#readers.values()) {
      stream.stop();
      connection.close();
    }
    this.#readers.clear();
    if (this.#app !== undefined) this.#detach();
  }

  #open(connection: ReaderConnection, message: ClientApp): void {
    if (this.#readers.has(connection.id) || this.#choosing === connection.id) {
      const text = 'this connection streams the log already; open another one for another stream';
      connection.refuse('not-allowed', text, message.request);
      return;
    }
    if (message.request.noset && message.snapshot === NEWEST_SNAPSHOT)
      return this.#sendSnapshot(connection, message);
    const { source } = this.#options;
    const first = message.entry;
    const isReader = message.request.noset || connection.may_be_app === false;
    const isFree = this.#app === undefined && this.#choosing === undefined;
    const mayAnswer = !isReader && isFree && this.#options.mayRegister();
    const until = mayAnswer ? this.#options.until?.() : undefined;
    if (until !== undefined) return void this.#openAfter(until, connection, message);
    const lacksState = first === 0 || first < source.first() || this.#options.mustLoad?.(first) === true;
    if (mayAnswer && message.later === true && first > 0) return this.#refuseState(connection, message);
    const needsState = mayAnswer && message.saves === true && lacksState;
    if (needsState && this.#options.state !== undefined)
      void this.#choose(connection, message, this.#options.state);
    else this.#begin(connection, message, mayAnswer);
  }

  async #openAfter(until: Promise<void>, connection: ReaderConnection, message: ClientApp): Promise<void> {
    this.#choosing = connection.id;
    await until;
    if (this.#choosing !== connection.id) return;
    this.#choosing = undefined;
    this.#open(connection, message);
  }

  /** An application that has no state of its own, or one from before the log, begins with that of a snapshot. */
  async #choose(
    connection: ReaderConnection,
    message: ClientApp,
    choose: () => Promise<LoadFile | undefined>,
  ): Promise<void> {
    this.#choosing = connection.id;
    try {
      const state = await choose();
      if (this.#choosing === connection.id) this.#begin(connection, message, true, state);
    } catch (error) {
      if (this.#choosing !== connection.id) return;
      const text = `could not be given what it begins with: ${error instanceof Error ? error.message : String(error)}`;
      this.#options.callbacks.onTrouble({ kind: 'state-file', text: `the application ${text}`, cause: text });
      connection.close();
    } finally {
      if (this.#choosing === connection.id) this.#choosing = undefined;
    }
  }

  #begin(connection: ReaderConnection, message: ClientApp, mayAnswer: boolean, state?: LoadFile): void {
    const { source } = this.#options;
    const first = message.entry;
    if (first < source.first() && state === undefined) {
      if (mayAnswer) this.#reportStateless(first);
      this.#openCompacted(connection, message);
    } else if (message.request.noset) {
      this.#add(connection, this.#stream(connection, first, { kind: 'raw' }));
    } else if (!mayAnswer) {
      this.#add(connection, this.#stream(connection, first, { kind: 'reader' }));
    } else {
      this.#register(connection, message, state);
    }
  }

  #reportStateless(first: Entry): void {
    const text =
      `the application wants the log from entry ${first} on, which begins with ${this.#options.source.first()}: ` +
      'only one that can load its state can begin here';
    const cause = `has no state to begin with, and the log begins with entry ${this.#options.source.first()}`;
    this.#options.callbacks.onTrouble({ kind: 'state-file', text, cause });
  }

  /** What somebody wants isn't in the log any more: a peer gets a snapshot instead, if it can take one. */
  #openCompacted(connection: ReaderConnection, message: ClientApp): void {
    if (message.request.noset && message.snapshot !== undefined) this.#sendSnapshot(connection, message);
    else this.#refuse(connection, message);
  }

  /** A peer gets a snapshot, and then the log behind it, unless that is all that it wants. */
  #sendSnapshot(connection: ReaderConnection, message: ClientApp): void {
    const { snapshot: wanted = '', offset = 0 } = message;
    const send = (snapshot: OpenSnapshot): void => {
      const stream = new SnapshotStream({
        snapshot,
        sink: connection,
        offset: snapshot.name === wanted ? offset : 0,
        pace: this.#options.newPace?.(),
        onSent: () => {
          const reader = this.#readers.get(connection.id);
          if (wanted === NEWEST_SNAPSHOT) connection.close();
          else if (reader !== undefined)
            reader.stream = this.#stream(connection, snapshot.entry, { kind: 'raw' });
        },
        onFailed: (reason) => this.#onReadFailed(connection, reason),
      });
      this.#add(connection, stream);
    };
    const opening = this.#options.source.openSnapshot?.(wanted, message.entry) ?? Promise.resolve(undefined);
    opening.then(
      (snapshot) => {
        const isWanted = connection.writable && !this.#readers.has(connection.id);
        if (snapshot !== undefined && isWanted) return send(snapshot);
        void snapshot?.close();
        this.#refuse(connection, message);
      },
      (error: unknown) =>
        this.#onReadFailed(connection, error instanceof Error ? error.message : String(error)),
    );
  }

  /** What it has wished in an earlier life isn't known here any more. */
  #refuseState(connection: ReaderConnection, message: ClientApp): void {
    const text =
      'an application that says "later" can\'t name the entry that it begins with: have it save and load its state, or begin with ' +
      'entry 0';
    connection.refuse('not-allowed', text, message.request);
    this.#options.callbacks.onTrouble({ kind: 'refused', text, cause: `was refused: ${text}` });
  }

  #refuse(connection: ReaderConnection, message: ClientApp): void {
    connection.send(refusalOf(message, this.#options.source.first()));
  }

  #add(connection: ReaderConnection, stream: Stream): void {
    this.#readers.set(connection.id, { connection, stream });
  }

  /** The application is asked what changes nothing, when it has been sent every entry below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    if (this.#app === undefined) return;
    this.#app.reads.put(index, reads);
    this.#wakeReader(this.#app.id);
  }

  #register(connection: ReaderConnection, message: ClientApp, state: LoadFile | undefined): void {
    const { source, callbacks, hang_ms, suspects } = this.#options;
    const isStuck = (): boolean => {
      const stream = this.#readers.get(connection.id)?.stream;
      return stream instanceof LogStream && stream.stuck;
    };
    const about = { source, callbacks, hang_ms, suspects, isStuck };
    const app = new RegisteredApp({ id: connection.id, message, state, ...about });
    this.#app = app;
    if (state !== undefined) connection.send(app.files.load(state));
    callbacks.onAttached(app.first, message.reads === true, message.later === true);
    if (this.#app !== app) return;
    this.#add(connection, this.#stream(connection, app.first, app.mode));
  }

  #stream(
    connection: ReaderConnection,
    first: Entry,
    mode: ConstructorParameters<typeof LogStream>[0]['mode'],
  ): LogStream {
    const onFailed = (reason: string): void => this.#onReadFailed(connection, reason);
    const { source, newPace } = this.#options;
    const pace = mode.kind === 'app' ? undefined : newPace?.();
    return new LogStream({
      source,
      sink: connection,
      first,
      mode,
      onFailed,
      ...(pace !== undefined && { pace }),
    });
  }

  #onReadFailed(connection: ReaderConnection, reason: string): void {
    const text = `the log can't be streamed to ${connection.remote}: ${reason}`;
    this.#options.callbacks.onTrouble({ kind: 'read-failed', text });
    connection.close();
    this.closed(connection.id);
  }

  #answer(connection: ReaderConnection, message: AppResponse): void {
    const app = this.#app;
    if (app?.id !== connection.id) {
      const text = 'only the registered application answers; this connection is not it';
      connection.refuse('not-allowed', text, message.request);
      return;
    }
    if (app.answer(message)) this.#wakeReader(connection.id);
    else connection.close();
  }

  #detach(): void {
    const app = this.#app;
    this.#app = undefined;
    app?.end();
  }
}
