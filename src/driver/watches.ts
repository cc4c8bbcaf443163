import { createHash } from 'node:crypto';
import { connectResponse } from '../core/clients/clients.js';
import { servesReads } from '../core/clients/reads.js';
import { knownLeader } from '../core/liveness/election.js';
import type { Request } from '../core/types/decree.js';
import type { ClientReply } from '../core/types/effect.js';
import { errorText, type ErrorCode } from '../core/types/errors.js';
import {
  connectionId,
  entry as entryOf,
  NO_CLIENT,
  requestNumber,
  type AgentIndex,
  type ConnectionId,
  type Entry,
} from '../core/types/ids.js';
import { hasLoneSurrogate, LONE_SURROGATE_TEXT, textOf, type Value } from '../core/types/value.js';
import { addressAt } from '../core/types/membership.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../core/types/message.js';
import type { Driver } from './driver.js';
import type { ClientPort, ReplyGate } from './ports.js';
import { WatchPoller, type WatchPollerOptions } from './watch-poller.js';

/** Watches per node. Each needs a client connection and a few hundred bytes. */
export const MAX_WATCHES = 4096;

/** Total length of the watched values of a node, each of which may be as large as a request. */
export const MAX_WATCHED_BYTES = 32 * 1024 * 1024;

/** The share of a node's connections that may hold watches. The rest remain for requests. */
export const WATCH_SHARE = 3 / 4;

/**
 * Output per turn of the event loop. The rest waits for later turns, so that a change with many watchers does
 * not delay heartbeats. Each response also counts `RESPONSE_COST_BYTES` for its system call.
 */
const SLICE_BYTES = 512 * 1024;
const RESPONSE_COST_BYTES = 4096;

/**
 * A node that cannot serve reads for this long ends its watches, so that clients try another node. Elections
 * take less time.
 */
export const WATCH_UNAVAILABLE_TIMEOUT_MS = 5000;

/** The part of a client connection that a watch needs. */
export interface WatchPort extends ClientPort {
  /** False while the connection applies backpressure. */
  readonly writable: boolean;
  /** Calls `listener` once the connection is writable again; never if it closes first. */
  onDrain(listener: () => void): void;
}

export interface WatchesOptions extends Omit<WatchPollerOptions, 'onAnswer' | 'onTimeout'> {
  /** The node's limit on connections of all kinds. */
  readonly max_connections?: number;
  readonly driver: Pick<Driver, 'dispatchClient' | 'clientEnded' | 'clientClosed'>;
  readonly replies?: ReplyGate | undefined;
  /** A watch was rejected or ended by this node; for metrics. */
  onNote(code: ErrorCode): void;
}

interface Watcher {
  readonly port: WatchPort;
  readonly request: Request;
  readonly value: string;
  /** The read index that its responses must have reached; undefined until the leader has confirmed one. */
  least: Entry | undefined;
  /** Digest of the last response sent, since the response itself may be long. */
  last_digest: string | undefined;
  /** Whether it is waiting for its connection to drain. */
  is_full: boolean;
}

/** A response of the application, shared by all watchers of its value. */
interface Update {
  readonly text: string;
  readonly digest: string;
  readonly entry: Entry;
}

interface UnconfirmedWatch {
  readonly watcher: Watcher;
  /** The log length on which the last response that the client has seen was based. */
  readonly seen: Entry;
}

/**
 * Watches: reads that get a new response whenever the result changes (spec.md, "Watches"). The first response
 * needs a read index from the leader, like any read. After that the node polls its own application, whose
 * state never moves backwards. So a client never sees an older state than it has seen before, on whichever
 * node it resumes.
 */
export class Watches {
  readonly #options: WatchesOptions;
  readonly #poller: WatchPoller;
  /** By connection, then by request number. */
  readonly #connections = new Map<ConnectionId, Map<number, Watcher>>();
  /** By value. Watchers of the same value share one read. */
  readonly #watchers = new Map<string, Set<Watcher>>();
  /** Half-closed connections. */
  readonly #ended = new Set<ConnectionId>();
  /** The newest unsent response of each watcher, longest wait first. */
  readonly #unsent = new Map<Watcher, Update>();
  /** Output since the last pause, and the pause that follows a full slice. */
  #slice_bytes = 0;
  #cancelPause: (() => void) | undefined;
  #size = 0;
  #watched_bytes = 0;
  /** New watches that wait for the next confirmation, and those whose confirmation is in flight. */
  #new: UnconfirmedWatch[] = [];
  #confirming: UnconfirmedWatch[] = [];
  /** An internal client that obtains their read index. No real connection has this id. */
  readonly #internal_client: ClientPort = {
    id: connectionId(0),
    send: (reply) => this.#onConfirmed(reply),
    refuse: () => undefined,
    close: () => undefined,
  };
  #requests = 0;
  /** Whether a watch has been confirmed since the last `#suspend`. */
  #has_confirmed = false;
  /** Set while this node cannot serve reads. */
  #cancelTimeout: (() => void) | undefined;

  constructor(options: WatchesOptions) {
    this.#options = options;
    this.#poller = new WatchPoller({
      ...options,
      onAnswer: (value, answer, entry) => this.#onAnswer(value, answer, entry),
      onTimeout: (value) => this.#onTimeout(value),
    });
  }

  get size(): number {
    return this.#size;
  }

  /** Whether the connection has a watch, which exempts it from the idle timeout. */
  has(id: ConnectionId): boolean {
    return this.#connections.has(id);
  }

  /** Admits or rejects a watch request. Returns false if the core should handle the message instead. */
  take(port: WatchPort, message: ClientRequest | ClientConnectRequest): boolean {
    if (message.type !== MessageType.ClientRequest || message.watch !== true) return false;
    const { state } = this.#options;
    const { request, entry } = message;
    if (message.read !== true || request.noset || request.id !== NO_CLIENT) return false;
    const earlier = this.#connections.get(port.id)?.get(request.no);
    if (earlier !== undefined) this.#remove(earlier);
    const can_answer = servesReads(state);
    // The core redirects the client to the leader.
    if (!can_answer && state.proposer.term === undefined) return false;
    const value = textOf(message.value);
    const watcher = { port, request, value, least: undefined, last_digest: undefined, is_full: false };
    const limit = this.#reachedLimit(watcher);
    if (!can_answer) this.#end(watcher, ...noApplicationError(state.clients.answers.app === 'expected'));
    else if (hasLoneSurrogate(value)) this.#end(watcher, 'malformed', LONE_SURROGATE_TEXT);
    else if (limit === undefined) {
      if (!this.has(port.id)) this.#notifyMembers(port);
      this.#add(watcher, entry);
    } else {
      this.#end(watcher, 'overloaded', `${limit} on this node; use another node`);
      // A connection that was opened for this watch must not occupy a slot that requests need.
      if (!this.has(port.id) && !state.clients.connections.has(port.id)) port.close();
    }
    return true;
  }

  /** Describes the limit that a new watch would exceed, if any. */
  #reachedLimit({ port, value }: Watcher): string | undefined {
    const max_connections = Math.floor(WATCH_SHARE * (this.#options.max_connections ?? Infinity));
    if (this.#size >= MAX_WATCHES) return `${MAX_WATCHES} watches are already open`;
    if (!this.has(port.id) && this.#connections.size >= Math.max(1, max_connections)) {
      return `${this.#connections.size} connections, three quarters of --max-connections, already have watches`;
    }
    if (this.#watched_bytes + value.length > MAX_WATCHED_BYTES) {
      return `the watched values would exceed ${MAX_WATCHED_BYTES} bytes`;
    }
    return undefined;
  }

  /**
   * Sends the current member addresses to the watchers, which have no session through which to receive them.
   */
  notifyMembers(): void {
    for (const watchers of this.#connections.values()) {
      for (const { port } of [...watchers.values()].slice(0, 1)) this.#notifyMembers(port);
    }
  }

  #notifyMembers(port: WatchPort): void {
    const update = connectResponse(this.#options.state, NO_CLIENT);
    if (update.members !== undefined) port.send(update);
  }

  /** Removes the watches of a closed connection. */
  closed(id: ConnectionId): void {
    this.#ended.delete(id);
    for (const watcher of [...(this.#connections.get(id)?.values() ?? [])]) this.#remove(watcher);
  }

  /**
   * Marks a connection as half-closed. Returns whether it has watches, which are then served until they end.
   */
  ended(id: ConnectionId): boolean {
    const is_served = this.has(id);
    if (is_served) this.#ended.add(id);
    return is_served;
  }

  /**
   * Called after each batch of events. Polls for changes, and ends the watches if this node can no longer
   * serve them.
   */
  poll(): void {
    if (this.#size === 0) return;
    const { state, after } = this.#options;
    const leader = knownLeader(state);
    const can_answer = servesReads(state);
    if (!can_answer) this.#suspend();
    if (!can_answer && leader !== undefined && leader !== state.config.self) return this.#redirectAll(leader);
    if (can_answer && leader !== undefined && state.not_ready === undefined) {
      this.#cancelTimeout?.();
      this.#cancelTimeout = undefined;
    } else this.#cancelTimeout ??= after(WATCH_UNAVAILABLE_TIMEOUT_MS, () => this.#expire());
    if (can_answer) this.#confirm();
    this.#poller.proceed();
  }

  /**
   * The next application may execute entries that a pending version change or skip decides differently. A new
   * read index covers that change.
   */
  #suspend(): void {
    this.#poller.restart();
    if (!this.#has_confirmed) return;
    this.#has_confirmed = false;
    for (const watcher of this.#all().filter(({ least }) => least !== undefined)) {
      watcher.least = undefined;
      this.#new.push({ watcher, seen: entryOf(0) });
    }
  }

  /** Ends all watches at shutdown. */
  stop(): void {
    this.#endAll('stopping', 'this node is stopping; resume the watch on another node');
    this.#cancelTimeout?.();
    this.#cancelPause?.();
    this.#poller.stop();
  }

  /* --- confirmation ------------------------------------------------------------------------------------- */

  #add(watcher: Watcher, seen: Entry): void {
    const { port, request, value } = watcher;
    const same = this.#watchers.get(value) ?? new Set();
    this.#watchers.set(value, same.add(watcher));
    const others = this.#connections.get(port.id) ?? new Map<number, Watcher>();
    this.#connections.set(port.id, others.set(request.no, watcher));
    this.#size++;
    this.#watched_bytes += value.length;
    this.#new.push({ watcher, seen });
    this.#confirm();
  }

  /** Obtains a read index by sending an ordinary read. Watches that arrive meanwhile share the next one. */
  #confirm(): void {
    if (this.#confirming.length > 0) return;
    this.#confirming = this.#new.filter(({ watcher }) => this.#isOpen(watcher));
    this.#new = [];
    const [first] = this.#confirming;
    if (first === undefined) return;
    const request = { id: NO_CLIENT, no: requestNumber(++this.#requests), noset: false };
    const { value } = first.watcher;
    const type = MessageType.ClientRequest;
    const message = { type, request, entry: entryOf(0), value, read: true };
    this.#options.driver.dispatchClient(this.#internal_client, {
      type: 'client',
      connection: this.#internal_client.id,
      message,
    });
  }

  /**
   * Further work is left to `poll`, because the driver is still handling the event that produced this reply.
   */
  #onConfirmed(reply: ClientReply): void {
    const confirmed = this.#confirming;
    this.#confirming = [];
    if (reply.type === MessageType.ClientResponse) {
      for (const { watcher, seen } of confirmed) {
        if (!this.#isOpen(watcher)) continue;
        if (seen > reply.entry) {
          this.#end(watcher, 'not-known-chosen', describeForeignEntry(seen, reply.entry));
        } else {
          watcher.least = reply.entry;
          this.#has_confirmed = true;
          this.#poller.want(watcher.value);
        }
      }
    } else if (reply.type === MessageType.Error && reply.error.startsWith('answer-too-large')) {
      // The error applies only to the watcher whose value was read.
      const [first, ...others] = confirmed;
      if (first !== undefined && this.#isOpen(first.watcher)) this.#pass(first.watcher, reply);
      this.#new.unshift(...others);
    } else {
      this.#options.driver.clientClosed(this.#internal_client);
      for (const { watcher } of confirmed) if (this.#isOpen(watcher)) this.#pass(watcher, reply);
    }
  }

  /* --- responses ---------------------------------------------------------------------------------------- */

  #onAnswer(value: string, answer: Value | undefined, entry: Entry): void {
    const { replies } = this.#options;
    if (replies === undefined) return this.#publish(value, answer, entry);
    replies.defer(answer?.length ?? 0, (may_send) => {
      if (may_send) return this.#publish(value, answer, entry);
      for (const watcher of [...(this.#watchers.get(value) ?? [])]) {
        this.#end(watcher, 'timeout', 'the backup has not received the latest writes; resume the watch');
      }
    });
  }

  #publish(value: string, answer: Value | undefined, entry: Entry): void {
    const text = answer && textOf(answer);
    const update =
      text === undefined
        ? undefined
        : { text, entry, digest: createHash('sha256').update(text).digest('base64') };
    for (const watcher of [...(this.#watchers.get(value) ?? [])]) {
      if (watcher.least === undefined || entry < watcher.least) continue;
      if (update === undefined) {
        this.#end(watcher, 'answer-too-large', "the application's response is too large to send");
      } else if (watcher.last_digest === update.digest) this.#unsent.delete(watcher);
      else this.#unsent.set(watcher, update);
    }
    this.#sendSlice();
  }

  /** Sends waiting responses until the slice is full, and then pauses for one turn of the event loop. */
  #sendSlice(): void {
    for (const [watcher, update] of this.#unsent) {
      if (this.#slice_bytes >= SLICE_BYTES) break;
      this.#unsent.delete(watcher);
      if (watcher.port.writable) this.#send(watcher, update);
      else this.#awaitDrain(watcher);
    }
    if (this.#unsent.size === 0) return;
    this.#cancelPause ??= this.#options.after(0, () => {
      this.#cancelPause = undefined;
      this.#slice_bytes = 0;
      this.#sendSlice();
    });
  }

  #send(watcher: Watcher, { text, digest, entry }: Update): void {
    const { port, request } = watcher;
    watcher.last_digest = digest;
    this.#slice_bytes += RESPONSE_COST_BYTES + text.length;
    port.send({ type: MessageType.ClientResponse, request, entry, value: text, read: true, watch: true });
  }

  /** A slow client misses intermediate responses. Its read is repeated once the connection drains. */
  #awaitDrain(watcher: Watcher): void {
    if (watcher.is_full) return;
    watcher.is_full = true;
    watcher.port.onDrain(() => {
      watcher.is_full = false;
      if (!this.#isOpen(watcher)) return;
      this.#poller.want(watcher.value);
      this.#poller.proceed();
    });
  }

  /* --- ending a watch ----------------------------------------------------------------------------------- */

  #onTimeout(value: string): void {
    const text =
      `no response from the application within ${this.#options.state.config.request_timeout_ms} ms; ` +
      'resume the watch on another node';
    for (const watcher of [...(this.#watchers.get(value) ?? [])]) this.#end(watcher, 'timeout', text);
  }

  /** Redirects all watchers to the leader, because the local application does not serve reads. */
  #redirectAll(leader: AgentIndex): void {
    const address = addressAt(this.#options.state.learner.membership, leader);
    if (address === undefined) return;
    const { address: leaderaddress, port: leaderport } = address;
    for (const watcher of this.#all()) {
      this.#pass(watcher, { type: MessageType.ClientRedirect, leaderaddress, leaderport });
    }
  }

  #expire(): void {
    this.#cancelTimeout = undefined;
    const { state } = this.#options;
    if (knownLeader(state) !== undefined && state.not_ready === undefined) {
      this.#endAll(
        'app-left',
        `no application on this node has served reads for ${WATCH_UNAVAILABLE_TIMEOUT_MS} ms`,
      );
    } else {
      this.#endAll(
        'no-leader',
        `no contact with a leader for ${WATCH_UNAVAILABLE_TIMEOUT_MS} ms; resume the watch on another node`,
      );
    }
  }

  #endAll(code: ErrorCode, text: string): void {
    for (const watcher of this.#all()) this.#end(watcher, code, text);
  }

  #end(watcher: Watcher, code: ErrorCode, text: string): void {
    const { request } = watcher;
    this.#options.onNote(code);
    this.#pass(watcher, {
      type: MessageType.Error,
      error: errorText(code, text),
      request,
      entry: entryOf(0),
    });
  }

  /** Ends a watch with this reply. An error is rewritten to carry the watcher's request. */
  #pass(watcher: Watcher, reply: ClientReply): void {
    const { port, request } = watcher;
    this.#remove(watcher);
    port.send(reply.type === MessageType.Error ? { ...reply, request } : reply);
    if (!this.has(port.id) && this.#ended.delete(port.id)) this.#options.driver.clientEnded(port);
  }

  #remove(watcher: Watcher): void {
    if (!this.#isOpen(watcher)) return;
    const { port, request, value } = watcher;
    const same = this.#watchers.get(value);
    same?.delete(watcher);
    if (same?.size === 0) {
      this.#watchers.delete(value);
      this.#poller.drop(value);
    }
    const others = this.#connections.get(port.id);
    others?.delete(request.no);
    if (others?.size === 0) this.#connections.delete(port.id);
    this.#unsent.delete(watcher);
    this.#size--;
    this.#watched_bytes -= value.length;
  }

  #isOpen(watcher: Watcher): boolean {
    return this.#watchers.get(watcher.value)?.has(watcher) === true;
  }

  #all(): Watcher[] {
    return [...this.#watchers.values()].flatMap((same) => [...same]);
  }
}

/** The leader knows every entry that a client of this cluster can have seen. */
function describeForeignEntry(seen: Entry, known: Entry): string {
  return (
    `the client has seen a response based on ${seen} entries, but this log has ${known}: it came from another cluster, or this one ` +
    'has been restored since; start the watch without `entry`'
  );
}

/** The error for a watch on a leader that has no application to serve reads. */
function noApplicationError(is_coming: boolean): [ErrorCode, string] {
  return is_coming
    ? ['app-left', 'the application on this node is starting; retry']
    : ['not-connected', 'cannot watch: no application on this node serves reads'];
}
