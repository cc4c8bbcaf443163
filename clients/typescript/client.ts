import type { Connection } from './connection.js';
import { credentialsFrom, type ClientFile } from './credentials.js';
import {
  certaintyAfter,
  certaintyOf,
  DefiniteError,
  parseErrorText,
  requestError,
  type Asked,
} from './errors.js';
import type { Certainty, UnknownOutcomeError } from './errors.js';
import { LeaderFinder, SESSION_OVER } from './leader-finder.js';
import { readRedirect, UNREACHABLE, type HandshakeResult } from './handshake.js';
import { isLoggable, isPong, PING, MAX_VALUE_COST, valueCost } from './messages.js';
import { formatServer, MessageType, parseServers, type Received, type ServerAddress } from './messages.js';
import { ClusterInfo } from './cluster-info.js';
import { FollowerReads } from './follower-reads.js';
import type { ClientOptions, ReadOptions, RequestOptions, Session, WatchOptions } from './options.js';
import { Caller, isKeyId, Pending, type Answer } from './pending.js';
import { Throttle } from './throttle.js';
import { Timer } from './timer.js';
import { FailureDetector } from './failure-detector.js';
import { isText, notText } from './value-type.js';
import { Watches, type WatchEvent } from './watch.js';

export type { ClientOptions, ReadOptions, RequestOptions, Session, WatchOptions } from './options.js';
export type { Answer } from './pending.js';

const DEFAULT_TIMEOUT_MS = 10_000;
/**
 * A live node completes the handshake immediately or waits for an election, whose result another node may
 * learn first.
 */
const DEFAULT_GREETING_MS = 2000;
/** Several times the duration of an election. */
const DEFAULT_SILENCE_MS = 3000;
const DEFAULT_MAX_IN_FLIGHT = 64;
/** Many round trips, and half the time that a cluster needs to detect a leader failure. */
const DEFAULT_BESIDE_MS = 200;
/**
 * Maximum distance of a new request number from the oldest unanswered one. Nodes retain the last 256 of a
 * session.
 */
const NUMBER_WINDOW = 128;

const QUEUED = { code: 'overloaded', text: 'the request was queued behind earlier requests' };

/** Errors after which the request is retried on the same connection after a delay. */
const ASK_AGAIN = new Set(['overloaded', 'too-many-requests', 'timeout', 'app-left']);
/** Errors that concern the node rather than the request. The request is retried on another node. */
const GO_ELSEWHERE = new Set(['no-leader', 'leadership-lost', 'stopping', 'not-connected']);

/**
 * A client of a cluster (clients/README.md). It finds the leader, keeps one session across reconnections, and
 * retries with the same request number until the timeout, so that each request is executed at most once.
 */
export class Client {
  readonly #options: ClientOptions;
  readonly #servers: readonly ServerAddress[];
  readonly #timeout_ms: number;
  readonly #max_in_flight: number;
  readonly #throttle = new Throttle();
  /** Timeouts for unresponsive nodes. */
  readonly #limits: { readonly beside_ms: number; readonly greeting_ms: number; readonly silence_ms: number };
  readonly #credentials: ClientFile | undefined;
  /** Pins the client to one cluster, even if another cluster later listens at the configured addresses. */
  readonly #clusterInfo = new ClusterInfo();
  readonly #finder: LeaderFinder;
  readonly #followerReads: FollowerReads;
  readonly #watches: Watches;
  #session: { id: number; no: number } | undefined;
  /** The session has ended. No new request is sent in it, but requests in flight may still complete. */
  #retiring = false;
  #connection: Connection | undefined;
  /** Detects a server that stops responding on the current connection. */
  #detector: FailureDetector | undefined;
  /** The number of requests submitted so far. */
  #enqueued = 0;
  /** Requests that have no number yet. */
  readonly #waiting: Pending[] = [];
  /** Requests by `Pending.slot`. */
  readonly #numbered = new Map<number, Pending>();
  /** Helper clients, each of which resolves an unknown outcome in an earlier session. */
  readonly #others = new Set<Client>();
  #closed = false;

  /**
   * Throws RangeError if a server address or the client file is invalid. The first request opens the
   * connection.
   */
  constructor(options: ClientOptions) {
    this.#options = options;
    this.#servers = parseServers(options.servers);
    this.#session = options.session && { ...options.session };
    this.#clusterInfo.cluster = options.cluster;
    this.#timeout_ms = options.timeout_ms ?? DEFAULT_TIMEOUT_MS;
    this.#max_in_flight = options.max_in_flight ?? DEFAULT_MAX_IN_FLIGHT;
    this.#limits = {
      beside_ms: options.beside_ms ?? DEFAULT_BESIDE_MS,
      greeting_ms: options.greeting_ms ?? DEFAULT_GREETING_MS,
      silence_ms: options.silence_ms ?? DEFAULT_SILENCE_MS,
    };
    this.#credentials = credentialsFrom(options.credentials);
    const { lookup, connectLocally } = options;
    const access = { lookup, connectLocally, credentials: this.#credentials, clusterInfo: this.#clusterInfo };
    const way = { ...this.#limits, servers: this.#servers, access };
    this.#followerReads = new FollowerReads(way);
    this.#watches = new Watches(way);
    this.#finder = new LeaderFinder(way, {
      session: () => this.#session?.id ?? 0,
      isWaiting: () => this.#numbered.size + this.#waiting.length > 0,
      onFound: (result, asked) => this.#adopt(result, asked),
      onBarred: (code, text) => {
        this.#rejectAll(code, text);
        this.#settled();
      },
      onSessionOver: (code, text) => this.#loseSession(code, text),
    });
  }

  /** The current session, which another client can resume. Undefined before the first connection. */
  get session(): Session | undefined {
    return this.#session && { ...this.#session };
  }

  /**
   * The reason why the client has no connection, as a timeout error would report it. Undefined while it is
   * connected and before the first attempt has failed.
   */
  get trouble(): string | undefined {
    const reason = this.#connection === undefined ? this.#finder.reason : undefined;
    return reason && `${reason.code}: ${reason.text}`;
  }

  /**
   * Appends `value` to the log and resolves with the application's response. Concurrent requests are numbered
   * and, unless a failure occurs, executed in call order. Rejects with DefiniteError, UnknownOutcomeError or
   * ExecutedError.
   */
  request(value: string, options: RequestOptions = {}): Promise<Answer> {
    if (!isText(value)) return Promise.reject(notText(value));
    return this.#requestOf(value, false, options);
  }

  /**
   * Like `request`, for a value that changes no state. If the application handles reads, the value is not
   * logged and waits for no disk write. The read is still linearizable: it reflects every request that
   * completed before it. Reads can overtake requests in flight. A read is retried until its timeout and never
   * has an unknown outcome.
   */
  read(value: string, options: ReadOptions = {}): Promise<Answer> {
    if (!isText(value)) return Promise.reject(notText(value));
    // Read-only credentials cannot open a session.
    if (this.#credentials?.readsOnly === true && isLoggable(value)) {
      return this.#followerReads.readAlone(value, { timeout_ms: this.#timeout_ms, ...options });
    }
    const ask = (asked: RequestOptions): Promise<Answer> => this.#requestOf(value, true, asked);
    const isFollowerRead = options.anywhere === true || options.age_ms !== undefined;
    if (!isFollowerRead || this.#closed || !isLoggable(value)) return ask(options);
    return this.#followerReads.read(value, { timeout_ms: this.#timeout_ms, ...options }, ask);
  }

  #requestOf(value: string, read: boolean, options: RequestOptions): Promise<Answer> {
    if (!isLoggable(value)) {
      const text = `the value has size ${valueCost(value)}, which exceeds the limit of ${MAX_VALUE_COST}`;
      return Promise.reject(new DefiniteError('value-too-large', text, { id: 0, no: 0, value }));
    }
    return this.#enqueue(new Pending(value, undefined, read), options);
  }

  /**
   * Watches a read and yields each new response until the caller leaves the loop. Any node can serve a watch.
   * A slow consumer skips to the latest response. Rejects with DefiniteError if the first response does not
   * arrive in time.
   */
  watch(value: string, options: WatchOptions = {}): AsyncGenerator<WatchEvent, void> {
    if (!isText(value)) throw notText(value);
    return this.#watches.watch(value, { timeout_ms: this.#timeout_ms, ...options });
  }

  /**
   * Returns the value chosen at a log entry, without changing anything. After `not-known-chosen`, the entry
   * may still be filled later.
   */
  query(entry: number, options: RequestOptions = {}): Promise<Answer> {
    return this.#enqueue(new Pending('', entry), options);
  }

  /**
   * Resolves an unknown outcome by retrying the request with its original id and number. If it was executed,
   * the original response is returned. Otherwise it is executed now. Rejects like `request`.
   */
  outcome(error: UnknownOutcomeError, options: RequestOptions = {}): Promise<Answer> {
    return this.askAgain(error.asked, options);
  }

  /**
   * Like `outcome`, for an id and number that the caller has stored. The value must be the original one. It also
   * sends a keyed request (spec.md, "Keyed requests"), for which a definite error applies only to this call.
   */
  async askAgain(asked: Asked, options: RequestOptions = {}): Promise<Answer> {
    if (this.#closed) throw requestError('unknown', 'closed', 'the client was closed', asked);
    if (asked.entry !== undefined) return this.query(asked.entry, options);
    // A stored request may omit an empty value.
    if (!isText((asked as Partial<Asked>).value ?? '')) throw notText(asked.value);
    if (this.#isKey(asked.id)) return this.#enqueue(keyedRequest(asked), options);
    if (this.#session?.id !== asked.id) return this.#askInItsSession(asked, options);
    const known = this.#numbered.get(asked.no);
    if (known !== undefined) return this.#join(known, options);
    const pending = new Pending(asked.value, undefined);
    pending.doubt = true;
    this.#number(pending, asked.no);
    return this.#start(pending, options);
  }

  /**
   * Closes the client. Pending requests fail with an unknown outcome if they were sent, and definitely
   * otherwise. Until then, an open connection keeps Node.js running.
   */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const other of this.#others) other.close();
    this.#finder.stop();
    this.#followerReads.close();
    this.#watches.close();
    this.#disconnect();
    this.#rejectAll('closed', 'the client was closed');
  }

  #isKey(id: number): boolean {
    return id !== this.#session?.id && isKeyId(id);
  }

  #rejectAll(code: string, text: string): void {
    for (const pending of [...this.#numbered.values(), ...this.#waiting]) {
      this.#reject(pending, pending.doubt ? 'unknown' : 'definite', code, text);
    }
  }

  async #askInItsSession(asked: Asked, options: RequestOptions): Promise<Answer> {
    const other = new Client({
      ...this.#options,
      servers: this.#servers.map(formatServer),
      session: { id: asked.id, no: asked.no + 1 },
      cluster: this.#clusterInfo.cluster,
    });
    other.#clusterInfo.members = this.#clusterInfo.members;
    this.#others.add(other);
    try {
      return await other.askAgain(asked, options);
    } finally {
      this.#others.delete(other);
      other.close();
    }
  }

  #enqueue(pending: Pending, options: RequestOptions): Promise<Answer> {
    if (this.#closed) {
      return Promise.reject(new DefiniteError('closed', 'the client was closed', pending.asked));
    }
    pending.order = ++this.#enqueued;
    pending.timeout_ms = options.timeout_ms ?? this.#timeout_ms;
    pending.deadline_ms = performance.now() + pending.timeout_ms;
    this.#waiting.push(pending);
    return this.#start(pending, options);
  }

  #start(pending: Pending, options: RequestOptions): Promise<Answer> {
    const answer = this.#join(pending, options);
    this.#pump();
    return answer;
  }

  /** Attaches a caller, with its own timeout, to a request. */
  #join(pending: Pending, options: RequestOptions): Promise<Answer> {
    const timeout_ms = options.timeout_ms ?? this.#timeout_ms;
    const caller = new Caller();
    pending.callers.add(caller);
    caller.timer = new Timer(timeout_ms, () => this.#expire(pending, caller, timeout_ms));
    if (options.signal !== undefined) caller.listen(options.signal, () => this.#cancel(pending, caller));
    return caller.promise;
  }

  /** Sends all requests that are ready, connecting first if necessary. */
  #pump(): void {
    if (this.#closed) return;
    // A node drops the queued requests of a closed connection.
    if (this.#throttle.hasAbandonedBacklog) this.#disconnect();
    const connection = this.#connection;
    if (connection === undefined) {
      if (this.#numbered.size + this.#waiting.length > 0) this.#finder.start();
      return;
    }
    this.#sendInOrder(connection);
    if (this.#waiting.length === 0) this.#throttle.queueEmptied();
    this.#watch();
  }

  /** Sends retries and then new requests. None overtakes a request that waits for its backoff. */
  #sendInOrder(connection: Connection): void {
    for (const pending of this.#numbered.values()) {
      if (pending.isBackingOff) return;
      if (!pending.inFlight) this.#send(pending, connection);
    }
    for (let pending = this.#waiting[0]; pending !== undefined; pending = this.#waiting[0]) {
      if (this.#throttle.shouldShed(pending.timeout_ms, pending.deadline_ms)) {
        this.#reject(pending, 'definite', QUEUED.code, QUEUED.text);
        continue;
      }
      if (this.#session === undefined || !this.#mayNumber()) return;
      // The responses to two requests with one key could not be told apart.
      if (pending.key !== undefined && this.#numbered.has(pending.slot)) return;
      this.#waiting.shift();
      this.#number(pending, this.#session.no);
      this.#send(pending, connection);
    }
  }

  #mayNumber(): boolean {
    if (this.#retiring || this.#session === undefined || this.#numbered.size >= this.#max_in_flight) {
      return false;
    }
    if (this.#throttle.isFull(this.#numbered.size)) return false;
    // The map is ordered by request number, except for retries of earlier requests.
    const oldest = first(this.#numbered, (pending) => !pending.isOld)?.no ?? this.#session.no;
    if (this.#session.no >= oldest + NUMBER_WINDOW) return false;
    // Only one large request may be in flight, because a ping would be queued behind a second one.
    return this.#waiting[0]?.isLong !== true || first(this.#numbered, ({ isLong }) => isLong) === undefined;
  }

  #number(pending: Pending, no: number): void {
    if (this.#session === undefined) return;
    const { key } = pending;
    pending.id = key?.id ?? this.#session.id;
    pending.no = key?.no ?? no;
    pending.isOld = key !== undefined || no < this.#session.no;
    if (key === undefined) this.#session.no = Math.max(this.#session.no, no + 1);
    this.#numbered.set(pending.slot, pending);
  }

  #send(pending: Pending, connection: Connection): void {
    pending.sent();
    const { id, no, value, entry, read } = pending;
    const request = entry === undefined ? { id, no, value } : { id, no, noset: true, entry };
    connection.send({ type: MessageType.ClientRequest, request, read });
  }

  /** Runs the failure detector while requests are in flight. The node may be suspended or partitioned. */
  #watch(): void {
    const isBusy = first(this.#numbered, (pending) => pending.inFlight) !== undefined;
    this.#throttle.setBusy(isBusy);
    if (isBusy) this.#detector?.begin();
    else this.#detector?.end();
  }

  #adopt(result: Extract<HandshakeResult, { kind: 'connected' }>, asked: number): void {
    const { connection, id, no } = result;
    // Any previous connection has been unresponsive for too long.
    this.#disconnect();
    if (asked > 0 && id !== asked) {
      this.#loseSession('session-lost', `the node assigned session ${id} instead of ${asked}`);
    }
    this.#session = { id, no: Math.max(no, this.#session?.no ?? 1) };
    this.#connection = connection;
    this.#detector = new FailureDetector(this.#limits, {
      ask: () => connection.send(PING),
      doubt: () => this.#finder.start(connection.server),
      trust: () => this.#finder.stop(),
      giveUp: () => this.#lost(UNREACHABLE, `no response for ${this.#limits.silence_ms} ms`),
    });
    connection.handOver(
      (message) => this.#take(message),
      (reason) => this.#lost(UNREACHABLE, reason),
    );
    this.#pump();
  }

  #take(message: Received): void {
    if (isPong(message)) return this.#detector?.record('pong');
    this.#detector?.record('answers');
    switch (message.type) {
      case MessageType.ClientResponse:
        return this.#answered(message);
      case MessageType.Error:
        return this.#refused(message);
      case MessageType.ClientRedirect:
        return this.#redirected(message);
      default:
        return;
    }
  }

  #answered(message: Received): void {
    const pending = this.#find(message);
    this.#throttle.responded(pending === undefined);
    if (pending === undefined) return;
    this.#finder.succeeded();
    this.#forget(pending);
    const answer = { value: message.value, entry: message.entry, id: pending.id, no: pending.no };
    for (const caller of pending.callers) caller.resolve(answer);
    this.#settled();
  }

  /**
   * Finds the request that a message refers to. A query response may carry the number of the request that it
   * found.
   */
  #find(message: Received): Pending | undefined {
    const pending = this.#numberedAs(message);
    if (pending?.inFlight && (pending.entry === undefined) === !message.noset) return pending;
    return message.noset || this.#isForeign(message) ? this.#findQuery(message) : undefined;
  }

  #isForeign({ id }: Received): boolean {
    return id > 0 && id !== this.#session?.id && !isKeyId(id);
  }

  #numberedAs(message: Received): Pending | undefined {
    if (this.#isForeign(message)) return undefined;
    return this.#numbered.get(this.#isKey(message.id) ? -message.no : message.no);
  }

  #findQuery(message: Received): Pending | undefined {
    return first(this.#numbered, (pending) => pending.inFlight && pending.entry === message.entry);
  }

  #redirected(message: Received): void {
    const target = readRedirect(message);
    if (target.kind === 'redirected') this.#finder.prefer(target.leader);
    this.#lost(UNREACHABLE, 'the node is no longer the leader');
  }

  #refused(message: Received): void {
    const { code, text } = parseErrorText(message.error);
    const pending = message.no > 0 ? this.#numberedAs(message) : this.#onlyOneInFlight(code);
    if (pending === undefined || this.#isForeign(message)) {
      if (message.no === 0) this.#connectionRefused(code, text);
      return;
    }
    const wasSentOnce = !pending.doubt;
    pending.refused(certaintyOf(code), code, text);
    if (GO_ELSEWHERE.has(code)) return this.#lost(code, text);
    if (ASK_AGAIN.has(code)) return this.#askAgainLater(pending);
    if (SESSION_OVER.has(code)) this.#retiring = true;
    // An expired session executes nothing, so a request that was sent only once can move to the next session.
    const isOver = SESSION_OVER.has(code) && (pending.read || (wasSentOnce && code !== 'session-taken-over'));
    if (isOver) this.#takeBack(pending);
    else this.#reject(pending, certaintyAfter(pending.doubt, code), code, text);
    this.#settled();
  }

  /** The error for a malformed request has no number, but is unambiguous if only one request is in flight. */
  #onlyOneInFlight(code: string): Pending | undefined {
    if (code !== 'malformed' && code !== 'line-too-long' && code !== 'value-too-large') return undefined;
    const inFlight = [...this.#numbered.values()].filter((pending) => pending.inFlight);
    return inFlight.length === 1 ? inFlight[0] : undefined;
  }

  #connectionRefused(code: string, text: string): void {
    // If one node is known under two addresses, this client's own later handshake may have taken the session
    // over.
    const isLost = SESSION_OVER.has(code) && !(code === 'session-taken-over' && this.#finder.hasRivals);
    if (this.#connection !== undefined) this.#finder.note(this.#connection.server, code, text);
    this.#disconnect();
    if (isLost) this.#loseSession(code, text);
    this.#pump();
  }

  #askAgainLater(pending: Pending): void {
    pending.retry(() => {
      this.#pump();
    });
    this.#watch();
  }

  /** Drops the connection. Its requests are retried on another node. */
  #lost(code: string, text: string): void {
    if (this.#connection !== undefined) this.#finder.note(this.#connection.server, code, text);
    this.#disconnect();
    this.#pump();
  }

  #disconnect(): void {
    this.#detector?.end();
    this.#detector = undefined;
    this.#connection?.drop();
    this.#connection = undefined;
    this.#throttle.disconnected();
    for (const pending of this.#numbered.values()) pending.disconnected();
  }

  /**
   * Fails the requests that may have been executed in the lost session. The others move to the next session.
   */
  #loseSession(code: string, text: string): void {
    this.#session = undefined;
    this.#retiring = false;
    const unsent: Pending[] = [];
    for (const pending of [...this.#numbered.values()]) {
      const is_lost = pending.doubt && pending.entry === undefined && pending.key === undefined;
      if (is_lost) this.#reject(pending, 'unknown', code, text);
      else unsent.push(pending);
    }
    this.#numbered.clear();
    for (const pending of unsent) pending.renumbered();
    this.#waiting.unshift(...unsent);
  }

  /** Requeues a request for the next session, ahead of all requests that were submitted after it. */
  #takeBack(pending: Pending): void {
    this.#numbered.delete(pending.slot);
    pending.renumbered();
    const place = this.#waiting.findIndex(({ order }) => order > pending.order);
    this.#waiting.splice(place < 0 ? this.#waiting.length : place, 0, pending);
  }

  #settled(): void {
    if (this.#retiring && this.#numbered.size === 0) {
      this.#disconnect();
      this.#session = undefined;
      this.#retiring = false;
    }
    this.#pump();
  }

  #forget(pending: Pending): void {
    pending.stopTimers();
    if (this.#numbered.get(pending.slot) === pending) this.#numbered.delete(pending.slot);
    const place = pending.no === 0 ? this.#waiting.indexOf(pending) : -1;
    if (place >= 0) this.#waiting.splice(place, 1);
  }

  #reject(pending: Pending, certainty: Certainty, code: string, text: string): void {
    this.#forget(pending);
    for (const caller of pending.callers) caller.reject(pending.error(certainty, code, text));
  }

  /** Fails one caller of a request. When no caller remains, the request is discarded and frees its slot. */
  #dismiss(pending: Pending, caller: Caller, certainty: Certainty, code: string, text: string): void {
    caller.rest();
    caller.reject(pending.error(certainty, code, text));
    pending.callers.delete(caller);
    if (pending.callers.size > 0) return;
    // Its late response would be taken for that of the next request with this key, whose value may differ.
    if (pending.key !== undefined && pending.inFlight) this.#disconnect();
    this.#forget(pending);
    this.#settled();
  }

  #cancel(pending: Pending, caller: Caller): void {
    const certainty = pending.doubt || pending.inFlight ? 'unknown' : 'definite';
    this.#dismiss(pending, caller, certainty, 'cancelled', 'the request was cancelled');
  }

  #expire(pending: Pending, caller: Caller, timeout_ms: number): void {
    // Without a connection, the queue shows an outage and not an overload.
    const queued = this.#connection === undefined ? 0 : this.#waiting.length;
    this.#throttle.timedOut(timeout_ms, pending.inFlight, queued);
    if (pending.doubt || pending.inFlight) {
      const why = this.trouble === undefined ? '' : `; ${this.trouble}`;
      this.#dismiss(pending, caller, 'unknown', 'timeout', `no response within ${timeout_ms} ms${why}`);
    } else {
      const { code, text } = this.#whyUnsent(pending);
      this.#dismiss(pending, caller, 'definite', code, `${text} (timed out after ${timeout_ms} ms)`);
    }
  }

  #whyUnsent(pending: Pending): { code: string; text: string } {
    if (pending.refusal !== undefined) return pending.refusal;
    if (this.#connection !== undefined) return QUEUED;
    return this.#finder.reason ?? { code: UNREACHABLE, text: 'no server responded' };
  }
}

function keyedRequest({ id, no, value }: Asked): Pending {
  const pending = new Pending(value, undefined);
  pending.key = { id, no };
  return pending;
}

function first(requests: Map<number, Pending>, test: (pending: Pending) => boolean): Pending | undefined {
  for (const pending of requests.values()) if (test(pending)) return pending;
  return undefined;
}
