/**
 * Serves the ClientApp requests of one port, each of which opens a stream of the log (spec.md,
 * "Applications"). The request determines the kind of stream:
 *
 *     application    executes the entries and responds to them; it may first load a snapshot
 *     reader         receives the same entries, but cannot respond
 *     raw            a peer or a backup, which receives every entry as it is stored
 *     snapshot       a peer whose entries are compacted here; a raw stream follows the snapshot
 *
 * Invariants:
 *
 * - At most one connection is the application, and only its responses are accepted. `#choosing` reserves that
 *   position while a snapshot is being selected, so that a second connection becomes a reader.
 * - A connection has at most one stream. Streams advance independently, so a slow reader delays no other.
 * - Every `onAttached` is followed by one `onDetached` before the next application registers.
 */
import { describeError } from '../../common/errors.js';
import type { AppRead } from '../../core/types/effect.js';
import type { ConnectionId, Entry } from '../../core/types/ids.js';
import { MessageType, type AppResponse, type ClientApp } from '../../core/types/message.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import type { LoadFile } from '../../snapshots/load-file.js';
import type { AppSource, Suspects } from './app-stream.js';
import type { ClientRefusal } from '../../net/clients/client-connection.js';
import type { Resumption } from './committer.js';
import { LogStream } from './log-stream.js';
import type { CatchUpThrottle } from '../../net/log/catch-up-throttle.js';
import type { PendingActions } from './pending-actions.js';
import { RegisteredApp, type AppStreamPosition, type ReaderCallbacks } from './registered-app.js';
import {
  NEWEST_SNAPSHOT,
  refusalOf,
  resumeOffset,
  SnapshotStream,
  type OpenSnapshot,
} from '../../net/log/snapshot-stream.js';
import type { ReaderConnection } from '../../net/log/stream-sink.js';
import { APPLICATION } from '../../options/consumer.js';

export interface LogReadersOptions {
  readonly source: AppSource;
  /** The log as the application sees it, if that differs from what the readers see. */
  readonly app_source?: AppSource;
  /** Whether a ClientApp connection may register as the application. Called only while none is registered. */
  readonly mayRegister: () => boolean;
  readonly callbacks: ReaderCallbacks;
  /** Creates the throttle for a log reader. The application is never throttled. */
  readonly newPace?: () => CatchUpThrottle;
  /** Names the registered process in a problem that a correct one can have too; see `Consumer.subject`. */
  readonly subject?: string;
  readonly hang_ms?: number;
  /**
   * Selects the snapshot for an application that can load one, given the entry that it requests. Without a
   * snapshot, it receives the log from there.
   */
  readonly state?: ((first: Entry) => Promise<LoadFile | undefined>) | undefined;
  /** Resolves when an application that cannot load snapshots may continue at an entry other than 0. */
  readonly admitFiles?: ((first: Entry) => Promise<void>) | undefined;
  /** Why an application that the node has not started must not continue at this entry, if that is the case. */
  readonly whyRefused?: ((first: Entry) => string | undefined) | undefined;
  /** Like `state`, for an application that presents the token in its database. */
  readonly resume?: ((token: string, has_time: boolean) => Promise<Resumption>) | undefined;
  /** Returns a promise that a new application must wait for, if any. */
  readonly until?: (() => Promise<void> | undefined) | undefined;
  /** The range in which the application last crashed. */
  readonly suspects?: Suspects | undefined;
}

/** The alarms and calls of the previous run are unknown without a snapshot or a checkpoint. */
const LATER_WITH_ENTRY =
  'an application that sets "later" cannot resume from an entry: implement save and load, or start at entry 0';

const INVALID_RESUME =
  'an application that sets "resume" must be started with --app, implement save and load, and request entry 0';

/** Without `state`, an application starts at the entry that it requests. */
type Start = Partial<Resumption>;

/** A reader receives the log, possibly after a snapshot. */
type Stream = LogStream | SnapshotStream;

interface Reader {
  readonly connection: ReaderConnection;
  stream: Stream;
  /** The snapshot with which the stream began. */
  readonly snapshot?: OpenSnapshot;
}

export class LogReaders {
  readonly #options: LogReadersOptions;
  readonly #readers = new Map<ConnectionId, Reader>();
  #app: RegisteredApp | undefined;
  /** The connection that is about to register, for example while its snapshot is being selected. */
  #choosing: ConnectionId | undefined;

  constructor(options: LogReadersOptions) {
    this.#options = options;
  }

  /** Number of streams, including the application's. */
  get size(): number {
    return this.#readers.size;
  }

  /** Whether the connection has a stream, which exempts it from the idle timeout. */
  reads(id: ConnectionId): boolean {
    return this.#readers.has(id);
  }

  /** Undefined while no application is registered. */
  get app(): AppStreamPosition | undefined {
    return this.#app?.state;
  }

  /** The application's pending alarms and calls; undefined while none is registered, or they are being indexed. */
  get pending_actions(): PendingActions | undefined {
    const actions = this.#app?.pending_actions;
    return actions?.is_loaded === true ? actions : undefined;
  }

  handle(connection: ReaderConnection, message: ClientApp | AppResponse): void {
    if (message.type === MessageType.ClientApp) this.#open(connection, message);
    else this.#answer(connection, message);
  }

  /** Sends new entries to every reader. Call when `committed` has advanced. */
  wake(): void {
    for (const { stream } of this.#readers.values()) if (stream instanceof LogStream) stream.wake();
  }

  /**
   * Requests a snapshot covering all entries below `entry`. Resolves with the actions pending at that point;
   * rejects if the snapshot is not written.
   */
  save(entry: Entry, file: string): Promise<SaveResult> {
    if (this.#app === undefined) return Promise.reject(new Error('no application is connected'));
    const saved = this.#app.files.save(entry, file);
    this.#wakeReader(this.#app.id);
    return saved;
  }

  #wakeReader(id: ConnectionId): void {
    const stream = this.#readers.get(id)?.stream;
    if (stream instanceof LogStream) stream.wake();
  }

  /**
   * Handles a half-close. An application can no longer respond, so it is detached and continues as a log
   * reader.
   */
  ended(id: ConnectionId): void {
    const reader = this.#readers.get(id);
    if (reader === undefined || this.#app?.id !== id || reader.stream instanceof SnapshotStream) return;
    const first = reader.stream.next;
    reader.stream.stop();
    reader.stream = this.#stream(reader.connection, first, { kind: 'reader' });
    this.#detach();
  }

  /** Forgets a closed connection. */
  closed(id: ConnectionId): void {
    if (this.#choosing === id) this.#choosing = undefined;
    const reader = this.#readers.get(id);
    if (reader === undefined) return;
    reader.stream.stop();
    reader.snapshot?.release?.();
    this.#readers.delete(id);
    if (this.#app?.id === id) this.#detach();
  }

  /** Reports rejected input if it came from the application. */
  refused(id: ConnectionId, code: ClientRefusal, why: string): void {
    if (this.#app?.id !== id) return;
    this.#app.refused(code, why);
    this.#wakeReader(id);
  }

  /** Handles an object without a type. */
  empty(id: ConnectionId): void {
    if (this.#app?.id === id) this.#app.empty();
  }

  /** Stops every stream and closes its connection. */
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
      const text =
        'this connection is already streaming the log; open another connection for a second stream';
      connection.refuse('not-allowed', text, message.request);
      return;
    }
    if (message.request.noset && (message.snapshot === NEWEST_SNAPSHOT || message.objects !== undefined)) {
      return this.#sendSnapshot(connection, message);
    }
    const is_reader = message.request.noset;
    const is_free = this.#app === undefined && this.#choosing === undefined;
    const may_answer = !is_reader && is_free && this.#options.mayRegister();
    const until = may_answer ? this.#options.until?.() : undefined;
    if (until !== undefined) return void this.#openAfter(until, connection, message);
    if (may_answer) this.#openApplication(connection, message);
    else this.#begin(connection, message, false);
  }

  #openApplication(connection: ReaderConnection, message: ClientApp): void {
    const { state, admitFiles, resume, whyRefused } = this.#options;
    const { entry: first, resume: token, saves = false, later = false } = message;
    const refusal = whyRefused?.(first);
    if (refusal !== undefined) this.#refuseStart(connection, message, refusal);
    else if (token !== undefined) {
      if (resume === undefined || !saves || first > 0) this.#refuseStart(connection, message, INVALID_RESUME);
      else void this.#choose(connection, message, () => resume(token, later));
    } else if (later && first > 0) this.#refuseStart(connection, message, LATER_WITH_ENTRY);
    else if (saves && state !== undefined) {
      void this.#choose(connection, message, async () => ({ state: await state(first) }));
    } else if (first > 0 && admitFiles !== undefined) {
      void this.#choose(connection, message, () => admitFiles(first).then(() => ({})));
    } else this.#begin(connection, message, true);
  }

  async #openAfter(until: Promise<void>, connection: ReaderConnection, message: ClientApp): Promise<void> {
    this.#choosing = connection.id;
    await until;
    if (this.#choosing !== connection.id) return;
    this.#choosing = undefined;
    this.#open(connection, message);
  }

  /** Starts an application whose initial state the node has to choose or to check. */
  async #choose(
    connection: ReaderConnection,
    message: ClientApp,
    choose: () => Promise<Start>,
  ): Promise<void> {
    this.#choosing = connection.id;
    try {
      const start = await choose();
      if (this.#choosing === connection.id) this.#begin(connection, message, true, start);
    } catch (error) {
      if (this.#choosing !== connection.id) return;
      const text = `could not be given its initial snapshot: ${describeError(error)}`;
      this.#options.callbacks.onProblem({
        kind: 'state-file',
        text: `${this.#subject} ${text}`,
        cause: text,
      });
      connection.close();
    } finally {
      if (this.#choosing === connection.id) this.#choosing = undefined;
    }
  }

  get #subject(): string {
    return this.#options.subject ?? APPLICATION.subject;
  }

  #begin(connection: ReaderConnection, message: ClientApp, may_answer: boolean, start: Start = {}): void {
    const { source } = this.#options;
    const first = message.entry;
    if (first < source.first() && start.state === undefined) {
      if (may_answer) this.#reportStateless(first);
      this.#openCompacted(connection, message);
    } else if (message.request.noset) {
      if (message.snapshot !== undefined && first < (source.firstIntact?.() ?? 0)) {
        this.#sendSnapshot(connection, message);
      } else this.#add(connection, this.#stream(connection, first, { kind: 'raw' }));
    } else if (!may_answer) {
      this.#add(connection, this.#stream(connection, first, { kind: 'reader' }));
    } else {
      this.#register(connection, message, start);
    }
  }

  #reportStateless(first: Entry): void {
    const text =
      `the application requested the log from entry ${first}, but the log starts at entry ${this.#options.source.first()}: ` +
      'it must support loading a snapshot';
    const cause = `has no snapshot to load, and the log starts at entry ${this.#options.source.first()}`;
    this.#options.callbacks.onProblem({ kind: 'state-file', text, cause });
  }

  /** Handles a request for compacted entries. A peer that supports snapshots receives one instead. */
  #openCompacted(connection: ReaderConnection, message: ClientApp): void {
    if (message.request.noset && message.snapshot !== undefined) this.#sendSnapshot(connection, message);
    else this.#refuse(connection, message);
  }

  /** Sends a snapshot to a peer, followed by the log unless only the snapshot was requested. */
  #sendSnapshot(connection: ReaderConnection, message: ClientApp): void {
    const { snapshot: wanted = '', offset = 0 } = message;
    const objects = message.objects === undefined ? undefined : { names: message.objects.split(','), offset };
    const onFailed = (reason: string): void => {
      if (objects === undefined) return this.#onReadFailed(connection, reason);
      // The peer requests objects from any node, so lacking one is not a failure of this node.
      connection.refuse('not-allowed', `cannot send the requested objects: ${reason}`, message.request);
      connection.close();
    };
    const send = (snapshot: OpenSnapshot): void => {
      const stream = new SnapshotStream({
        snapshot,
        sink: connection,
        offset: resumeOffset(message, snapshot),
        is_objects: objects !== undefined,
        is_raw: message.raw === true,
        pace: this.#options.newPace?.(),
        onSent: () => {
          const reader = this.#readers.get(connection.id);
          if (wanted === NEWEST_SNAPSHOT || objects !== undefined) connection.close();
          else if (reader !== undefined) {
            reader.stream = this.#stream(connection, snapshot.entry, { kind: 'raw' });
          }
        },
        onFailed,
      });
      this.#readers.set(connection.id, { connection, stream, snapshot });
    };
    const opening =
      this.#options.source.openSnapshot?.(wanted, message.entry, objects) ?? Promise.resolve(undefined);
    opening.then(
      (snapshot) => {
        const is_wanted = connection.writable && !this.#readers.has(connection.id);
        if (snapshot !== undefined && is_wanted) return send(snapshot);
        void snapshot?.close();
        snapshot?.release?.();
        this.#refuse(connection, message);
      },
      (error: unknown) => onFailed(describeError(error)),
    );
  }

  #refuseStart(connection: ReaderConnection, message: ClientApp, text: string): void {
    connection.refuse('not-allowed', text, message.request);
    this.#options.callbacks.onProblem({ kind: 'refused', text, cause: `was refused: ${text}` });
  }

  #refuse(connection: ReaderConnection, message: ClientApp): void {
    connection.send(refusalOf(message, this.#options.source.first()));
  }

  #add(connection: ReaderConnection, stream: Stream): void {
    this.#readers.set(connection.id, { connection, stream });
  }

  /** Queues read-only requests to be sent after all entries below `index`. */
  read(index: Entry, reads: readonly AppRead[]): void {
    if (this.#app === undefined) return;
    this.#app.reads.put(index, reads);
    this.#wakeReader(this.#app.id);
  }

  #register(connection: ReaderConnection, message: ClientApp, { state, committer }: Start): void {
    const { source, callbacks, hang_ms, suspects } = this.#options;
    const isStuck = (): boolean => {
      const stream = this.#readers.get(connection.id)?.stream;
      return stream instanceof LogStream && stream.stuck;
    };
    const about = { subject: this.#subject, source, callbacks, hang_ms, suspects, isStuck };
    const app = new RegisteredApp({ id: connection.id, message, state, committer, ...about });
    this.#app = app;
    if (state !== undefined && 'file' in state) connection.send(app.files.load(state));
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
    const { source, app_source = source, newPace } = this.#options;
    const pace = mode.kind === 'app' ? undefined : newPace?.();
    return new LogStream({
      source: mode.kind === 'app' ? app_source : source,
      sink: connection,
      first,
      mode,
      onFailed,
      ...(pace !== undefined && { pace }),
    });
  }

  #onReadFailed(connection: ReaderConnection, reason: string): void {
    const text = `cannot stream the log to ${connection.remote}: ${reason}`;
    this.#options.callbacks.onProblem({ kind: 'read-failed', text });
    connection.close();
    this.closed(connection.id);
  }

  #answer(connection: ReaderConnection, message: AppResponse): void {
    const app = this.#app;
    if (app?.id !== connection.id) {
      const text = 'only the registered application may send responses; this connection is not registered';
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
