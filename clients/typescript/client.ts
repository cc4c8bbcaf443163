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
import { Finder, SESSION_OVER } from './finder.js';
import { readRedirect, UNREACHABLE, type Greeting } from './greeting.js';
import { isLoggable, isSignOfLife, LIFE_QUESTION, MAX_VALUE_COST, valueCost } from './messages.js';
import { formatServer, MessageType, parseServers, type Received, type ServerAddress } from './messages.js';
import { Met } from './met.js';
import { NearReads } from './near.js';
import type { ClientOptions, ReadOptions, RequestOptions, Session, WatchOptions } from './options.js';
import { Caller, Pending, type Answer } from './pending.js';
import { Timer } from './timer.js';
import { Vigil } from './vigil.js';
import { Watches, type News } from './watch.js';

export type { ClientOptions, ReadOptions, RequestOptions, Session, WatchOptions } from './options.js';
export type { Answer } from './pending.js';

const DEFAULT_TIMEOUT_MS = 10_000;
/** A living node greets at once, or waits for an election, which another node may see end earlier. */
const DEFAULT_GREETING_MS = 2000;
/** Several times what an election takes. */
const DEFAULT_SILENCE_MS = 3000;
const DEFAULT_MAX_IN_FLIGHT = 64;
/** Many times a round trip, and half of what a cluster takes to notice that its leader is gone. */
const DEFAULT_BESIDE_MS = 200;
/** A new number is at most so far above the oldest unanswered one: nodes remember a session's last 256. */
const NUMBER_WINDOW = 128;

/** Errors after which the same request is asked again on the same connection, a little later. */
const ASK_AGAIN = new Set(['overloaded', 'too-many-requests', 'timeout', 'app-left']);
/** Errors that tell of the node, not the request: another node is asked. */
const GO_ELSEWHERE = new Set(['no-leader', 'leadership-lost', 'stopping', 'not-connected']);

/**
 * A client of a cluster (clients/README.md). It finds the leader, keeps one session over reconnections, and asks again
 * with the same number until the request's time is up, so that each request is executed at most once.
 */
export class Client {
  readonly #options: ClientOptions;
  readonly #servers: readonly ServerAddress[];
  readonly #timeout_ms: number;
  readonly #max_in_flight: number;
  /** How long nodes may be silent. */
  readonly #limits: { readonly beside_ms: number; readonly greeting_ms: number; readonly silence_ms: number };
  readonly #credentials: ClientFile | undefined;
  /** It stays with one cluster, whatever stands at the addresses that it was given. */
  readonly #met = new Met();
  readonly #finder: Finder;
  readonly #near: NearReads;
  readonly #watches: Watches;
  #session: { id: number; no: number } | undefined;
  /** The session is over: nothing new is sent in it, and what is on its way may still be answered. */
  #retiring = false;
  #connection: Connection | undefined;
  /** Watches over the connection's requests. */
  #vigil: Vigil | undefined;
  /** How many requests were asked for. */
  #enqueued = 0;
  /** Requests that have no number yet. */
  readonly #waiting: Pending[] = [];
  /** Requests by their number. */
  readonly #numbered = new Map<number, Pending>();
  /** Each asks for an outcome in a session of its own. */
  readonly #others = new Set<Client>();
  #closed = false;

  /** Throws RangeError when a server's name or the client file can't be read. Connects when the first request is made. */
  constructor(options: ClientOptions) {
    this.#options = options;
    this.#servers = parseServers(options.servers);
    this.#session = options.session && { ...options.session };
    this.#met.cluster = options.cluster;
    this.#timeout_ms = options.timeout_ms ?? DEFAULT_TIMEOUT_MS;
    this.#max_in_flight = options.max_in_flight ?? DEFAULT_MAX_IN_FLIGHT;
    this.#limits = {
      beside_ms: options.beside_ms ?? DEFAULT_BESIDE_MS,
      greeting_ms: options.greeting_ms ?? DEFAULT_GREETING_MS,
      silence_ms: options.silence_ms ?? DEFAULT_SILENCE_MS,
    };
    this.#credentials = credentialsFrom(options.credentials);
    const access = { lookup: options.lookup, credentials: this.#credentials, met: this.#met };
    const way = { ...this.#limits, servers: this.#servers, access };
    this.#near = new NearReads(way);
    this.#watches = new Watches(way);
    this.#finder = new Finder(way, {
      session: () => this.#session?.id ?? 0,
      isWaiting: () => this.#numbered.size + this.#waiting.length > 0,
      onFound: (greeting, asked) => this.#adopt(greeting, asked),
      onBarred: (code, text) => {
        this.#rejectAll(code, text);
        this.#settled();
      },
      onSessionOver: (code, text) => this.#loseSession(code, text),
    });
  }

  /** The session as it stands, to go on with in another client; undefined before the first connection. */
  get session(): Session | undefined {
    return this.#session && { ...this.#session };
  }

  /**
   * Why no node serves this client at the moment, as its errors will say if that lasts; undefined while one does, and
   * before anybody was asked.
   */
  get trouble(): string | undefined {
    const reason = this.#connection === undefined ? this.#finder.reason : undefined;
    return reason && `${reason.code}: ${reason.text}`;
  }

  /**
   * Logs `value` and resolves with the application's answer. Any number of requests may be made at once; they are
   * numbered, and executed, in the order of the calls as long as nothing fails. Rejects with DefiniteError,
   * UnknownOutcomeError or ExecutedError.
   */
  request(value: string, options: RequestOptions = {}): Promise<Answer> {
    return this.#requestOf(value, false, options);
  }

  /**
   * As `request`, for a value that changes nothing. Where the application answers reads it isn't logged, and waits for
   * no disk, but is linearizable all the same: the answer knows of everything that anybody was answered before. Reads
   * overtake requests that are still on their way. It is asked again until its time is up, and never has an unknown outcome.
   */
  read(value: string, options: ReadOptions = {}): Promise<Answer> {
    // Who may only read is given no session.
    if (this.#credentials?.readsOnly === true && isLoggable(value))
      return this.#near.readAlone(value, { timeout_ms: this.#timeout_ms, ...options });
    const ask = (asked: RequestOptions): Promise<Answer> => this.#requestOf(value, true, asked);
    const isNear = options.anywhere === true || options.age_ms !== undefined;
    if (!isNear || this.#closed || !isLoggable(value)) return ask(options);
    return this.#near.read(value, { timeout_ms: this.#timeout_ms, ...options }, ask);
  }

  #requestOf(value: string, read: boolean, options: RequestOptions): Promise<Answer> {
    if (!isLoggable(value)) {
      const text = `it costs ${valueCost(value)}, and at most ${MAX_VALUE_COST} can be logged`;
      return Promise.reject(new DefiniteError('value-too-large', text, { id: 0, no: 0, value }));
    }
    return this.#enqueue(new Pending(value, undefined, read), options);
  }

  /**
   * Asks what changes nothing, and gives each new answer as soon as there is one, until the loop over them is left. Any node answers.
   * Whoever is slow misses answers, and gets the newest. Rejects with DefiniteError if no first answer comes in time.
   */
  watch(value: string, options: WatchOptions = {}): AsyncGenerator<News, void> {
    return this.#watches.watch(value, { timeout_ms: this.#timeout_ms, ...options });
  }

  /** The value chosen at an entry of the log. Changes nothing. `not-known-chosen`: the entry may be filled later. */
  query(entry: number, options: RequestOptions = {}): Promise<Answer> {
    return this.#enqueue(new Pending('', entry), options);
  }

  /**
   * Did it happen? Asks again with the id and number of a request whose outcome is unknown. If it had happened, its
   * first answer comes; if not, it happens now; in either case once. Rejects like `request`.
   */
  outcome(error: UnknownOutcomeError, options: RequestOptions = {}): Promise<Answer> {
    return this.askAgain(error.asked, options);
  }

  /** `outcome` for an id and number that were noted elsewhere, with the same value as then. */
  async askAgain(asked: Asked, options: RequestOptions = {}): Promise<Answer> {
    if (this.#closed) throw requestError('unknown', 'closed', 'the client was closed', asked);
    if (asked.entry !== undefined) return this.query(asked.entry, options);
    if (this.#session?.id !== asked.id) return this.#askInItsSession(asked, options);
    const known = this.#numbered.get(asked.no);
    if (known !== undefined) return this.#join(known, options);
    const pending = new Pending(asked.value, undefined);
    pending.doubt = true;
    this.#number(pending, asked.no);
    return this.#start(pending, options);
  }

  /** Ends the connection. What is unanswered is rejected: unknown if it was sent, definite if not. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const other of this.#others) other.close();
    this.#finder.stop();
    this.#near.close();
    this.#watches.close();
    this.#disconnect();
    this.#rejectAll('closed', 'the client was closed');
  }

  #rejectAll(code: string, text: string): void {
    for (const pending of [...this.#numbered.values(), ...this.#waiting])
      this.#reject(pending, pending.doubt ? 'unknown' : 'definite', code, text);
  }

  async #askInItsSession(asked: Asked, options: RequestOptions): Promise<Answer> {
    const other = new Client({
      ...this.#options,
      servers: this.#servers.map(formatServer),
      session: { id: asked.id, no: asked.no + 1 },
      cluster: this.#met.cluster,
    });
    other.#met.members = this.#met.members;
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
    this.#waiting.push(pending);
    return this.#start(pending, options);
  }

  #start(pending: Pending, options: RequestOptions): Promise<Answer> {
    const answer = this.#join(pending, options);
    this.#pump();
    return answer;
  }

  /** Has a caller wait for a request, for a time of its own. */
  #join(pending: Pending, options: RequestOptions): Promise<Answer> {
    const timeout_ms = options.timeout_ms ?? this.#timeout_ms;
    const caller = new Caller();
    pending.callers.add(caller);
    caller.timer = new Timer(timeout_ms, () => this.#expire(pending, caller, timeout_ms));
    if (options.signal !== undefined) caller.heed(options.signal, () => this.#cancel(pending, caller));
    return caller.promise;
  }

  /** Sends what may be sent, and connects if that is needed. */
  #pump(): void {
    if (this.#closed) return;
    const connection = this.#connection;
    if (connection === undefined) {
      if (this.#numbered.size + this.#waiting.length > 0) this.#finder.start();
      return;
    }
    for (const pending of this.#numbered.values()) if (pending.isReady) this.#send(pending, connection);
    while (this.#waiting.length > 0 && this.#mayNumber()) {
      const pending = this.#waiting.shift();
      if (pending === undefined || this.#session === undefined) break;
      this.#number(pending, this.#session.no);
      this.#send(pending, connection);
    }
    this.#watch();
  }

  #mayNumber(): boolean {
    if (this.#retiring || this.#session === undefined || this.#numbered.size >= this.#max_in_flight)
      return false;
    // Requests stand in the map in the order of their numbers, but for those asked again from before.
    const oldest = first(this.#numbered, (pending) => !pending.isOld)?.no ?? this.#session.no;
    if (this.#session.no >= oldest + NUMBER_WINDOW) return false;
    // A node's sign of life would have to wait behind a second one.
    return this.#waiting[0]?.isLong !== true || first(this.#numbered, ({ isLong }) => isLong) === undefined;
  }

  #number(pending: Pending, no: number): void {
    if (this.#session === undefined) return;
    pending.id = this.#session.id;
    pending.no = no;
    pending.isOld = no < this.#session.no;
    this.#session.no = Math.max(this.#session.no, no + 1);
    this.#numbered.set(no, pending);
  }

  #send(pending: Pending, connection: Connection): void {
    pending.sent();
    const { id, no, value, entry, read } = pending;
    const request = entry === undefined ? { id, no, value } : { id, no, noset: true, entry };
    connection.send({ type: MessageType.ClientRequest, request, read });
  }

  /** A node that is silent while requests wait is watched: it may be stopped, or cut off. */
  #watch(): void {
    if (first(this.#numbered, (pending) => pending.inFlight) === undefined) this.#vigil?.end();
    else this.#vigil?.begin();
  }

  #adopt(greeting: Extract<Greeting, { kind: 'connected' }>, asked: number): void {
    const { connection, id, no } = greeting;
    // Whoever was connected until now has been silent for too long.
    this.#disconnect();
    if (asked > 0 && id !== asked)
      this.#loseSession('session-lost', `a node gave session ${id} instead of ${asked}`);
    this.#session = { id, no: Math.max(no, this.#session?.no ?? 1) };
    this.#connection = connection;
    this.#vigil = new Vigil(this.#limits, {
      ask: () => connection.send(LIFE_QUESTION),
      doubt: () => this.#finder.start(connection.server),
      trust: () => this.#finder.stop(),
      giveUp: () => this.#lost(UNREACHABLE, `silent for ${this.#limits.silence_ms} ms`),
    });
    connection.handOver(
      (message) => this.#take(message),
      (reason) => this.#lost(UNREACHABLE, reason),
    );
    this.#pump();
  }

  #take(message: Received): void {
    if (isSignOfLife(message)) return this.#vigil?.hear('life');
    this.#vigil?.hear('answers');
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
    if (pending === undefined) return;
    this.#finder.succeeded();
    this.#forget(pending);
    const answer = { value: message.value, entry: message.entry, id: pending.id, no: pending.no };
    for (const caller of pending.callers) caller.resolve(answer);
    this.#settled();
  }

  /** The request that a message speaks of. A query's answer may carry the number of the request that it found. */
  #find(message: Received): Pending | undefined {
    if (message.id > 0 && message.id !== this.#session?.id) return this.#findQuery(message);
    const pending = this.#numbered.get(message.no);
    if (pending?.inFlight && (pending.entry === undefined) === !message.noset) return pending;
    return message.noset ? this.#findQuery(message) : undefined;
  }

  #findQuery(message: Received): Pending | undefined {
    return first(this.#numbered, (pending) => pending.inFlight && pending.entry === message.entry);
  }

  #redirected(message: Received): void {
    const target = readRedirect(message);
    if (target.kind === 'redirected') this.#finder.prefer(target.leader);
    this.#lost(UNREACHABLE, 'it no longer leads');
  }

  #refused(message: Received): void {
    const { code, text } = parseErrorText(message.error);
    const pending = message.no > 0 ? this.#numbered.get(message.no) : this.#onlyOneInFlight(code);
    if (pending === undefined || (message.id > 0 && message.id !== this.#session?.id)) {
      if (message.no === 0) this.#connectionRefused(code, text);
      return;
    }
    const wasSentOnce = !pending.doubt;
    pending.refused(certaintyOf(code), code, text);
    if (GO_ELSEWHERE.has(code)) return this.#lost(code, text);
    if (ASK_AGAIN.has(code)) return this.#askAgainLater(pending);
    if (SESSION_OVER.has(code)) this.#retiring = true;
    // A session that is forgotten executes nothing, so what was sent in it once, and refused, goes on in the next one.
    const isOver = SESSION_OVER.has(code) && (pending.read || (wasSentOnce && code !== 'session-taken-over'));
    if (isOver) this.#takeBack(pending);
    else this.#reject(pending, certaintyAfter(pending.doubt, code), code, text);
    this.#settled();
  }

  /** An unreadable request is refused without its number; alone on its way, it is known all the same. */
  #onlyOneInFlight(code: string): Pending | undefined {
    if (code !== 'malformed' && code !== 'line-too-long' && code !== 'value-too-large') return undefined;
    const inFlight = [...this.#numbered.values()].filter((pending) => pending.inFlight);
    return inFlight.length === 1 ? inFlight[0] : undefined;
  }

  #connectionRefused(code: string, text: string): void {
    // Asked under two names, one node has taken the session over for a later connection of this client.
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

  /** The connection is of no more use; its requests are asked again elsewhere. */
  #lost(code: string, text: string): void {
    if (this.#connection !== undefined) this.#finder.note(this.#connection.server, code, text);
    this.#disconnect();
    this.#pump();
  }

  #disconnect(): void {
    this.#vigil?.end();
    this.#vigil = undefined;
    this.#connection?.drop();
    this.#connection = undefined;
    for (const pending of this.#numbered.values()) pending.disconnected();
  }

  /** What was sent in the session can't be known any more; what was not gets a number of the next one. */
  #loseSession(code: string, text: string): void {
    this.#session = undefined;
    this.#retiring = false;
    const unsent: Pending[] = [];
    for (const pending of [...this.#numbered.values()]) {
      if (pending.doubt && pending.entry === undefined) this.#reject(pending, 'unknown', code, text);
      else unsent.push(pending);
    }
    this.#numbered.clear();
    for (const pending of unsent) pending.renumbered();
    this.#waiting.unshift(...unsent);
  }

  /** It goes on in the next session, before all that were asked after it. */
  #takeBack(pending: Pending): void {
    this.#numbered.delete(pending.no);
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
    if (this.#numbered.get(pending.no) === pending) this.#numbered.delete(pending.no);
    const place = pending.no === 0 ? this.#waiting.indexOf(pending) : -1;
    if (place >= 0) this.#waiting.splice(place, 1);
  }

  #reject(pending: Pending, certainty: Certainty, code: string, text: string): void {
    this.#forget(pending);
    for (const caller of pending.callers) caller.reject(pending.error(certainty, code, text));
  }

  /** One who waits for it gets no answer any more. After the last one its place is free for those that wait. */
  #dismiss(pending: Pending, caller: Caller, certainty: Certainty, code: string, text: string): void {
    caller.rest();
    caller.reject(pending.error(certainty, code, text));
    pending.callers.delete(caller);
    if (pending.callers.size > 0) return;
    this.#forget(pending);
    this.#settled();
  }

  #cancel(pending: Pending, caller: Caller): void {
    const certainty = pending.doubt || pending.inFlight ? 'unknown' : 'definite';
    this.#dismiss(pending, caller, certainty, 'cancelled', 'the caller gave it up');
  }

  #expire(pending: Pending, caller: Caller, timeout_ms: number): void {
    if (pending.doubt || pending.inFlight) {
      const why = this.trouble === undefined ? '' : `; ${this.trouble}`;
      this.#dismiss(pending, caller, 'unknown', 'timeout', `no answer within ${timeout_ms} ms${why}`);
    } else {
      const { code, text } = this.#whyUnsent(pending);
      this.#dismiss(pending, caller, 'definite', code, `${text} (given up after ${timeout_ms} ms)`);
    }
  }

  #whyUnsent(pending: Pending): { code: string; text: string } {
    if (pending.refusal !== undefined) return pending.refusal;
    if (this.#connection !== undefined)
      return { code: 'overloaded', text: 'earlier requests are unanswered' };
    return this.#finder.reason ?? { code: UNREACHABLE, text: 'no server has answered' };
  }
}

function first(requests: Map<number, Pending>, test: (pending: Pending) => boolean): Pending | undefined {
  for (const pending of requests.values()) if (test(pending)) return pending;
  return undefined;
}
