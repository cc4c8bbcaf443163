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
import { textOf, type Value } from '../core/types/value.js';
import { addressAt } from '../core/types/membership.js';
import { mutants } from '../core/types/mutants.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../core/types/message.js';
import type { Driver } from './driver.js';
import type { ClientPort } from './ports.js';
import { WatchPoller, type WatchPollerOptions } from './watch-poller.js';

/** How many a node takes: each has a client's connection, and some hundred bytes. */
export const MAX_WATCHES = 4096;

/** A node that can't answer for so long ends its watches, as another one may. Elections are over by then. */
export const WATCH_UNAVAILABLE_TIMEOUT_MS = 5000;

/** A client's connection, as far as a watch needs it. */
export interface WatchPort extends ClientPort {
  /** Whether it takes what it is sent. */
  readonly writable: boolean;
  /** Calls back once it does so again; never if it closes before. */
  onDrain(listener: () => void): void;
}

export interface WatchesOptions extends Pick<WatchPollerOptions, 'state' | 'after' | 'clock' | 'ask'> {
  readonly driver: Pick<Driver, 'dispatchClient' | 'clientEnded' | 'clientClosed'>;
  /** A watch was refused, or ended by this node; for counting. */
  onNote(code: ErrorCode): void;
}

interface Watcher {
  readonly port: WatchPort;
  readonly request: Request;
  readonly value: string;
  /** Its answers rest on so much of the log at least; undefined: the leader has yet to say on how much. */
  least: Entry | undefined;
  /** A digest of the answer that it had last: the answer itself may be long. */
  had: string | undefined;
  /** Whether it takes no answers at the moment. */
  is_full: boolean;
}

interface UnconfirmedWatch {
  readonly watcher: Watcher;
  /** On how much of the log the last answer rested that its client has seen. */
  readonly seen: Entry;
}

/**
 * Reads that are answered again whenever their answer changes (spec.md, "Watches"). Before the first answer the leader is asked how
 * much of the log it must rest on, as for any read. From then on this node asks its own application, which never knows less than
 * before. So nobody sees an older state than one that he has seen, wherever he goes on.
 */
export class Watches {
  readonly #options: WatchesOptions;
  readonly #poller: WatchPoller;
  /** By connection, and by the number of the request. */
  readonly #connections = new Map<ConnectionId, Map<number, Watcher>>();
  /** Equal reads of many are one question to the application. */
  readonly #watchers = new Map<string, Set<Watcher>>();
  /** Connections whose clients send nothing more. */
  readonly #ended = new Set<ConnectionId>();
  #size = 0;
  /** New ones, on whose behalf the leader is asked next; and those on whose behalf it is being asked. */
  #new: UnconfirmedWatch[] = [];
  #confirming: UnconfirmedWatch[] = [];
  /** Asks on their behalf, as if it were a client. No connection has this name. */
  readonly #asker: ClientPort = {
    id: connectionId(0),
    send: (reply) => this.#onConfirmed(reply),
    refuse: () => undefined,
    close: () => undefined,
  };
  #questions = 0;
  /** Runs while this node can't answer. */
  #cancelTimeout: (() => void) | undefined;

  constructor(options: WatchesOptions) {
    this.#options = options;
    this.#poller = new WatchPoller({
      ...options,
      onAnswer: (value, answer, entry) => this.#publish(value, answer, entry),
      onTimeout: (value) => this.#onTimeout(value),
    });
  }

  get size(): number {
    return this.#size;
  }

  /** Whether somebody watches over this connection, and may be silent for as long as he likes. */
  has(id: ConnectionId): boolean {
    return this.#connections.has(id);
  }

  /** Takes a message, or refuses it, if it wants to watch. False: the core sees to it, as to any other. */
  take(port: WatchPort, message: ClientRequest | ClientConnectRequest): boolean {
    if (message.type !== MessageType.ClientRequest || message.watch !== true) return false;
    const { state } = this.#options;
    const { request, entry } = message;
    if (message.read !== true || request.noset || request.id !== NO_CLIENT) return false;
    const earlier = this.#connections.get(port.id)?.get(request.no);
    if (earlier !== undefined) this.#remove(earlier);
    const canAnswer = servesReads(state);
    // Its client is sent to the leader.
    if (!canAnswer && state.proposer.reign === undefined) return false;
    const value = textOf(message.value);
    const watcher = { port, request, value, least: undefined, had: undefined, is_full: false };
    if (!canAnswer) this.#end(watcher, ...noApplicationError(state.clients.answers.app === 'expected'));
    else if (this.#size >= MAX_WATCHES)
      this.#end(
        watcher,
        'overloaded',
        `${MAX_WATCHES} watches are already open on this node; use another node`,
      );
    else {
      if (!this.has(port.id)) this.#tellMembers(port);
      this.#add(watcher, entry);
    }
    return true;
  }

  /** Tells those who watch where the members are by now, as they have no session in which they would hear it. */
  tellMembers(): void {
    for (const watchers of this.#connections.values())
      for (const { port } of [...watchers.values()].slice(0, 1)) this.#tellMembers(port);
  }

  #tellMembers(port: WatchPort): void {
    const news = connectResponse(this.#options.state, NO_CLIENT);
    if (news.members !== undefined) port.send(news);
  }

  /** The connection is gone. */
  closed(id: ConnectionId): void {
    this.#ended.delete(id);
    for (const watcher of [...(this.#connections.get(id)?.values() ?? [])]) this.#remove(watcher);
  }

  /** Its client sends nothing more. Whether it still watches: then it is served until that ends. */
  ended(id: ConnectionId): boolean {
    const isServed = this.has(id);
    if (isServed) this.#ended.add(id);
    return isServed;
  }

  /** Events were handled: there may be something new, or this may be no node to watch at any more. */
  look(): void {
    if (this.#size === 0) return;
    const { state, after } = this.#options;
    const leader = knownLeader(state);
    const canAnswer = servesReads(state);
    if (!canAnswer) this.#poller.restart();
    if (!canAnswer && leader !== undefined && leader !== state.config.self) return this.#redirectAll(leader);
    if (canAnswer && leader !== undefined && state.obstacle === undefined) {
      this.#cancelTimeout?.();
      this.#cancelTimeout = undefined;
    } else this.#cancelTimeout ??= after(WATCH_UNAVAILABLE_TIMEOUT_MS, () => this.#expire());
    this.#confirm();
    this.#poller.proceed();
  }

  /** The node stops. */
  stop(): void {
    this.#endAll('stopping', 'this node is stopping; resume the watch on another node');
    this.#cancelTimeout?.();
    this.#poller.stop();
  }

  /* --- the first answer ------------------------------------------------------------------------------------------ */

  #add(watcher: Watcher, seen: Entry): void {
    const { port, request, value } = watcher;
    const same = this.#watchers.get(value) ?? new Set();
    this.#watchers.set(value, same.add(watcher));
    const others = this.#connections.get(port.id) ?? new Map<number, Watcher>();
    this.#connections.set(port.id, others.set(request.no, watcher));
    this.#size++;
    this.#new.push({ watcher, seen });
    if (mutants.watch_unconfirmed) {
      watcher.least = entryOf(0);
      this.#poller.want(value);
    }
    this.#confirm();
  }

  /** Has the leader asked, by a read as clients send it. All that come meanwhile share the next one. */
  #confirm(): void {
    if (this.#confirming.length > 0) return;
    this.#confirming = this.#new.filter(({ watcher }) => this.#isOpen(watcher));
    this.#new = [];
    const [first] = this.#confirming;
    if (first === undefined) return;
    const request = { id: NO_CLIENT, no: requestNumber(++this.#questions), noset: false };
    const { value } = first.watcher;
    const type = MessageType.ClientRequest;
    const message = { type, request, entry: entryOf(0), value, read: true };
    this.#options.driver.dispatchClient(this.#asker, { type: 'client', connection: this.#asker.id, message });
  }

  /** What follows from the reply is done in `look`: the driver is still about the event that it comes from. */
  #onConfirmed(reply: ClientReply): void {
    const confirmed = this.#confirming;
    this.#confirming = [];
    if (reply.type === MessageType.ClientResponse) {
      for (const { watcher, seen } of confirmed) {
        if (!this.#isOpen(watcher)) continue;
        if (seen > reply.entry)
          this.#end(watcher, 'not-known-chosen', describeForeignEntry(seen, reply.entry));
        else {
          watcher.least = reply.entry;
          this.#poller.want(watcher.value);
        }
      }
    } else if (reply.type === MessageType.Error && reply.error.startsWith('answer-too-large')) {
      // That concerns who wanted to know this.
      const [first, ...others] = confirmed;
      if (first !== undefined && this.#isOpen(first.watcher)) this.#pass(first.watcher, reply);
      this.#new.unshift(...others);
    } else {
      this.#options.driver.clientClosed(this.#asker);
      for (const { watcher } of confirmed) if (this.#isOpen(watcher)) this.#pass(watcher, reply);
    }
  }

  /* --- answers --------------------------------------------------------------------------------------------------- */

  #publish(value: string, answer: Value | undefined, entry: Entry): void {
    const text = answer && textOf(answer);
    const digest = text === undefined ? '' : createHash('sha256').update(text).digest('base64');
    for (const watcher of [...(this.#watchers.get(value) ?? [])]) {
      const { port, request, least, had } = watcher;
      if (least === undefined || entry < least || had === digest) continue;
      if (text === undefined)
        this.#end(watcher, 'answer-too-large', "the application's response is too large to send");
      else if (!port.writable) this.#awaitDrain(watcher);
      else {
        watcher.had = digest;
        port.send({ type: MessageType.ClientResponse, request, entry, value: text, read: true, watch: true });
      }
    }
  }

  /** Whoever doesn't take answers misses some: the application is asked for the newest when there is room again. */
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

  /* --- the end --------------------------------------------------------------------------------------------------- */

  #onTimeout(value: string): void {
    const text = `no response from the application within ${this.#options.state.config.request_timeout_ms} ms; resume the watch on another node`;
    for (const watcher of [...(this.#watchers.get(value) ?? [])]) this.#end(watcher, 'timeout', text);
  }

  /** The application here has gone, and another node's answers. */
  #redirectAll(leader: AgentIndex): void {
    const address = addressAt(this.#options.state.learner.membership, leader);
    if (address === undefined) return;
    const { address: leaderaddress, port: leaderport } = address;
    for (const watcher of this.#all())
      this.#pass(watcher, { type: MessageType.ClientRedirect, leaderaddress, leaderport });
  }

  #expire(): void {
    this.#cancelTimeout = undefined;
    const { state } = this.#options;
    if (knownLeader(state) !== undefined && state.obstacle === undefined) {
      this.#endAll(
        'app-left',
        `no application on this node has served reads for ${WATCH_UNAVAILABLE_TIMEOUT_MS} ms`,
      );
    } else
      this.#endAll(
        'no-leader',
        `no contact with a leader for ${WATCH_UNAVAILABLE_TIMEOUT_MS} ms; resume the watch on another node`,
      );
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

  /** Ends a watch with what was said to another, or to all. */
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
    this.#size--;
  }

  #isOpen(watcher: Watcher): boolean {
    return this.#watchers.get(watcher.value)?.has(watcher) === true;
  }

  #all(): Watcher[] {
    return [...this.#watchers.values()].flatMap((same) => [...same]);
  }
}

/** Whatever a client of this cluster has seen, its leader knows. */
function describeForeignEntry(seen: Entry, known: Entry): string {
  return (
    `the client has seen a response based on ${seen} entries, but this log has ${known}: it came from another cluster, or this one ` +
    'has been restored since; start the watch without `entry`'
  );
}

/** What is said where this node leads, and has no application to ask. */
function noApplicationError(isComing: boolean): [ErrorCode, string] {
  return isComing
    ? ['app-left', 'the application on this node is starting; retry']
    : ['not-connected', 'cannot watch: no application on this node serves reads'];
}
