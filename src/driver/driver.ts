import { isQuiesced } from '../core/handover.js';
import { formatAddress } from '../core/types/address.js';
import { step as stepOf } from '../core/agent.js';
import { connectResponse } from '../core/clients/clients.js';
import { openReads } from '../core/clients/reads.js';
import { NO_OP, type Decree } from '../core/types/decree.js';
import { wantsWriting } from '../core/types/durability.js';
import type { AppRead, ClientReply, Effect } from '../core/types/effect.js';
import type { Event } from '../core/types/event.js';
import {
  NO_ROUND,
  type AgentIndex,
  type ConnectionId,
  type Entry,
  type Position,
} from '../core/types/ids.js';
import { addressAt } from '../core/types/membership.js';
import { MessageType, type PeerMessage } from '../core/types/message.js';
import type { AgentState } from '../core/state/state.js';
import type { Snapshot } from '../core/types/snapshot.js';
import type { Journal } from '../journal/journal.js';
import type { Log } from '../journal/log.js';
import { Staleness } from './staleness.js';
import { BatchTimers, MAX_BATCH_DELAY_MS } from './batching.js';
import { Gate } from './gate.js';
import { installSnapshot } from './install-snapshot.js';
import { LeaderProbe } from './leader-probe.js';
import type { ClientPort, LogFetch, Ports, SnapshotReceiver, SnapshotPart } from './ports.js';
import { Timers } from './timers.js';
import { traceEffect, traceEvent } from './trace.js';

/** The core gets this many entries of a stream of the log at once: a millisecond's work. */
export const MAX_FETCHED_PER_STEP = 256;

/** Events that are one step of the core at most: so many that what follows a step costs little beside them. */
export const MAX_EVENTS_PER_STEP = 64;

/** Records that may wait for the disk before a stream of the log is held up: a few groups' worth. */
export const MAX_UNFLUSHED_RECORDS = 8192;

/**
 * Bytes of records that may wait for a disk that hangs or can't keep up: a good disk writes them in seconds. Beyond this bound
 * the node pauses streams of the log, leaves clients' requests in their sockets, and drops messages of peers that need the
 * disk. UDP may lose any message: peers send it again, or the node fetches the entries once the disk is back. Without a bound a
 * node's memory would fill at the speed of the cluster.
 */
export const MAX_WAITING_BYTES = 32 * 1024 * 1024;

/** The driver tells these to the node around it. The core knows nothing of them. */
export interface DriverCallbacks {
  onReign(): void;
  onAbdicate(reason: string): void;
  onFollow(leader: AgentIndex | undefined): void;
  /** A leader that takes up nothing new has answered all that it had taken up. */
  onFinished(): void;
  /** A `hand-over` has ended. `leader` leads now, which may be this agent still. */
  onHandedOver(leader: AgentIndex | undefined): void;
  onCommitted(committed: Entry): void;
  /** Reads are confirmed: the application answers them when it has been given every entry below `index`. */
  onRead(index: Entry, reads: readonly AppRead[]): void;
  /** The program or the disk is at fault: nothing may leave any more. */
  onFatal(error: Error): void;
  /** A leader wants to send large values: the node hands in `way` when it can, or can't. */
  onOpenWay(): void;
  /** A snapshot of another node has taken the place of the log's beginning. */
  onInstalled(snapshot: Snapshot): void;
  /** The members have changed, or are found elsewhere. */
  onMembers(): void;
  /** The cluster has removed this node, and the others do without it. */
  onRemoved(): void;
  /** Events were handled: requests may have been answered. */
  onHandled(): void;
  /** Input was ignored or refused; for counting. */
  onNote(code: string): void;
}

/** Counts what clients ask and are told, and how long it takes. */
export interface RequestObserver {
  asked(connection: ConnectionId, message: (Event & { type: 'client' })['message']): void;
  replied(connection: ConnectionId, message: ClientReply): void;
  closed(connection: ConnectionId): void;
  handled(state: AgentState): void;
}

export interface DriverOptions {
  readonly state: AgentState;
  readonly journal: Pick<
    Journal,
    'append' | 'appended' | 'compact' | 'durable' | 'held' | 'read' | 'release' | 'waiting_bytes'
  >;
  readonly ports: Ports;
  readonly callbacks: DriverCallbacks;
  readonly transfer: SnapshotReceiver;
  readonly watch?: RequestObserver;
  /** What is to be logged ahead of what a client has said; undefined: nothing. */
  readonly ahead?: (message: (Event & { type: 'client' })['message']) => Decree | undefined;
  /** Takes the steps of the core, to note or to check them. */
  readonly step?: ((event: Event) => Iterable<Effect>) | undefined;
  readonly log: Log;
  /** For log lines that may come again and again, such as about a peer that is off and is asked for its log. */
  readonly limited_log: Log;
  readonly log_debug: boolean;
}

/**
 * The only executor of effects (docs/explanation/architecture.md). It handles one event after the other, each to its end. New events that a
 * handler causes wait their turn.
 */
export class Driver {
  readonly #options: DriverOptions;
  readonly #gate: Gate;
  readonly #timers: Timers;
  readonly #staleness: Staleness;
  readonly #step: (event: Event) => Iterable<Effect>;
  readonly #connections = new Map<ConnectionId, ClientPort>();
  readonly #events: Event[] = [];
  #running = false;
  /** Whether the driver handles more events before the work that follows them. */
  #together = false;
  /** Events that came at once and were not handled yet. */
  #several: Event[] = [];
  #committed: Entry | undefined;
  #stopped = false;
  #fetch: LogFetch | undefined;
  /** What the stream waits for. */
  readonly #fetch_waits = new Set<'disk' | 'snapshot'>();
  /** Entries that the stream has brought and that were not handled yet. */
  #fetched: (Event & { type: 'fetched'; readonly decrees: Decree[] }) | undefined;
  readonly #batch_timers: BatchTimers;
  readonly #probe: LeaderProbe;

  constructor(options: DriverOptions) {
    this.#options = options;
    const { state, ports, step = (event) => stepOf(state, event) } = options;
    const { after } = ports;
    const { now_ms } = ports.clock;
    this.#step = step;
    this.#gate = new Gate(({ to, message, alone }) => ports.send(to, message, alone), now_ms);
    this.#staleness = new Staleness(state.clients.reads, now_ms);
    this.#batch_timers = new BatchTimers(after, () => this.#begin());
    this.#timers = new Timers({
      onTimer: (timer) => this.dispatch({ type: 'timer', timer }),
      drain: (done) => ports.drain(done),
      random: () => ports.random(),
      after,
      now_ms,
    });
    const { heartbeat_ms, leader_timeout_ms } = state.config;
    this.#probe = new LeaderProbe({
      heartbeat_ms,
      leader_timeout_ms,
      after,
      now_ms,
      ask: (leader, onAnswer) => ports.askPort(leader, onAnswer),
      onGone: (leader) => this.#onLeaderGone(leader),
    });
  }

  /** The leader's process is gone, so its time is over early. */
  #onLeaderGone(leader: AgentIndex): void {
    const { state, log } = this.#options;
    const address = addressAt(state.learner.membership, leader);
    const name = address === undefined ? 'its address' : formatAddress(address);
    log(
      'info',
      'leader-gone',
      `the leader at ${name} refuses connections; not waiting for the leader timeout`,
      { leader },
    );
    this.#timers.expire('leader');
  }

  /** Messages that wait for the disk. */
  get held(): number {
    return this.#gate.waiting;
  }

  /** Hands an event to the core and carries out what it wants. */
  dispatch(event: Event): void {
    if (this.#several.length > 0) this.settle();
    if (this.#stopped) return;
    this.#events.push(event);
    if (this.#running) return;
    this.#running = true;
    const { log, log_debug } = this.#options;
    try {
      for (let next = this.#events.shift(); next !== undefined; next = this.#events.shift()) {
        if (log_debug) traceEvent(log, next);
        for (const effect of this.#step(next)) this.#execute(effect);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#running = false;
    }
    if (!this.#together) this.#followUp();
  }

  /** Handles events that came at once. The work that follows each event is done once, after the last. */
  together(handle: () => void): void {
    if (this.#together) return handle();
    this.#together = true;
    this.#options.ports.clock.during(() => {
      try {
        handle();
      } finally {
        this.settle();
        this.#together = false;
      }
    });
    this.#followUp();
  }

  /** Handles an event, perhaps together with those behind it: many of its kind come at once. */
  dispatchSoon(event: Event): void {
    if (!this.#together) return this.dispatch(event);
    this.#several.push(event);
    if (this.#several.length >= MAX_EVENTS_PER_STEP) this.settle();
  }

  /** Handles what has come so far, though more may come at once. */
  settle(): void {
    const events = this.#several;
    const [first] = events;
    if (first === undefined) return;
    this.#several = [];
    this.dispatch(events.length === 1 ? first : { type: 'several', events });
  }

  #followUp(): void {
    if (this.#stopped) return;
    const { state, journal, callbacks, watch } = this.#options;
    watch?.handled(state);
    if (this.#committed !== undefined) {
      const committed = this.#committed;
      this.#committed = undefined;
      callbacks.onCommitted(committed);
    }
    this.#gate.observe(state);
    if (journal.held && !this.#hasStopped() && this.mayBegin()) journal.release();
    callbacks.onHandled();
  }

  /** In a method, as the compiler takes a field for unchanged across a call. */
  #hasStopped(): boolean {
    return this.#stopped;
  }

  /** The journal asks this before it begins a group. If the answer is no, the driver releases the group later. */
  mayBegin(): boolean {
    if (this.#stopped) return true;
    const wait_ms = this.#gate.wait_ms(this.#options.state);
    if (wait_ms > 0) this.#batch_timers.within(wait_ms);
    return wait_ms === 0;
  }

  /** The next group has waited long enough. */
  #begin(): void {
    if (this.#options.journal.held) this.#options.journal.release();
    else this.writing();
  }

  /**
   * About how many requests were taken in and not answered. Several that wait for one entry count once, and every event that
   * waits counts.
   */
  get open_requests(): number {
    const { queue, answers, reads } = this.#options.state.clients;
    return queue.length + answers.waiters.size + openReads(reads) + this.#several.length;
  }

  /** Whether this leader takes up nothing new for now, as another version of the application is to begin with its state. */
  get is_resting(): boolean {
    return isQuiesced(this.#options.state);
  }

  /** Handles a message of a peer. The driver drops messages that need the disk while the disk is too far behind. */
  receive(from: AgentIndex, message: PeerMessage): void {
    if (wantsWriting(message) && this.disk_is_behind) return this.#options.callbacks.onNote('disk-behind');
    this.dispatchSoon({ type: 'message', from, message });
  }

  /**
   * Whether more waits for the disk than a bounded memory allows. A leader's disk may fall behind too: the others are a
   * quorum without it, so that requests are answered as fast as they come.
   */
  get disk_is_behind(): boolean {
    return this.#options.journal.waiting_bytes > MAX_WAITING_BYTES;
  }

  /** A client said something: from now on replies reach it. */
  dispatchClient(connection: ClientPort, event: Event & { type: 'client' }): void {
    this.#connections.set(connection.id, connection);
    const { message } = event;
    this.#options.watch?.asked(connection.id, message);
    const ahead = this.#options.ahead?.(message);
    if (ahead !== undefined) this.dispatchSoon({ type: 'say', decree: ahead });
    const age_ms = message.type === MessageType.ClientRequest ? message.age_ms : undefined;
    const fresh = age_ms === undefined ? undefined : this.#staleness.within(age_ms);
    this.dispatchSoon(fresh === undefined ? event : { ...event, fresh });
  }

  clientEnded(connection: ClientPort): void {
    this.#connections.set(connection.id, connection);
    this.dispatch({ type: 'client-ended', connection: connection.id });
  }

  clientClosed(connection: ClientPort): void {
    if (this.#connections.delete(connection.id)) {
      this.#options.watch?.closed(connection.id);
      this.dispatch({ type: 'client-closed', connection: connection.id });
    }
  }

  /** The journal has made everything up to `position` durable: first the messages that waited for it, then the votes. */
  durable(position: Position): void {
    if (this.#stopped) return;
    const { ports } = this.#options;
    ports.clock.during(() => {
      this.#gate.open(position);
      // All messages that waited for this flush are together now, so they needn't wait for the turn's end.
      ports.flush();
    });
    this.#resumeFetch('disk');
    this.dispatch({ type: 'durable', position });
  }

  /** The journal begins to write a group, or takes too long to begin: the proposals that wait for the group leave. */
  writing(): void {
    if (this.#stopped) return;
    this.#batch_timers.clear();
    const { ports } = this.#options;
    ports.clock.during(() => {
      this.#gate.sendBatch();
      ports.flush();
    });
  }

  /** Tells clients whose requests are still open that no answer will come from here. */
  failOpenRequests(): void {
    for (const [id, connection] of this.#connections) {
      const known = this.#options.state.clients.connections.get(id);
      if (known === undefined || known.outstanding + known.waiting.length === 0) continue;
      connection.refuse(
        'stopping',
        'this node is stopping; retry on another node with the same "id" and "no"',
      );
    }
  }

  /** Tells clients that want to hear it where the members are by now: all those that a client knows may be gone one day. */
  tellMembers(): void {
    const { state } = this.#options;
    const { bound, connections } = state.clients;
    for (const [id, name] of bound)
      if (connections.get(name)?.watches_members === true)
        this.#connections.get(name)?.send(connectResponse(state, id));
  }

  /** Nothing is handled or sent any more. */
  stop(): void {
    this.#stopped = true;
    this.#timers.stop();
    this.#probe.stop();
    this.#batch_timers.clear();
    this.#fetch?.cancel();
    this.#events.length = 0;
  }

  #fail(error: unknown): void {
    this.stop();
    this.#options.callbacks.onFatal(error instanceof Error ? error : new Error(String(error)));
  }

  #execute(effect: Effect): void {
    const { callbacks, journal, watch, log, limited_log, log_debug } = this.#options;
    if (log_debug) traceEffect(log, effect);
    switch (effect.type) {
      case 'persist':
        journal.append(effect.record);
        return;
      case 'send':
        if (effect.message.type === MessageType.Heartbeat) this.#staleness.sending(effect.message);
        this.#gate.pass(effect);
        if (this.#gate.isHeldUp(journal)) this.#batch_timers.within(MAX_BATCH_DELAY_MS);
        return;
      case 'reply':
        watch?.replied(effect.connection, effect.message);
        this.#connections.get(effect.connection)?.send(effect.message);
        return;
      case 'close':
        return this.#connections.get(effect.connection)?.close();
      case 'set-timer':
        if (effect.timer === 'leader') this.#probe.heard();
        return this.#timers.set(effect.timer, effect.min_ms, effect.max_ms);
      case 'clear-timer':
        return this.#timers.clear(effect.timer);
      case 'load':
        return this.#load(effect.entry, effect.retry);
      case 'fetch':
        return this.#startFetch(effect.peer, effect.first);
      case 'cancel-fetch':
        this.#fetch?.cancel();
        this.#fetch = undefined;
        this.#fetched = undefined;
        return;
      case 'open-way':
        return callbacks.onOpenWay();
      case 'committed':
        this.#committed = effect.committed;
        return;
      case 'read':
        return callbacks.onRead(effect.index, effect.reads);
      case 'reign':
        return callbacks.onReign();
      case 'abdicate':
        return callbacks.onAbdicate(effect.reason);
      case 'follow':
        this.#probe.follow(effect.leader === this.#options.state.config.self ? undefined : effect.leader);
        return callbacks.onFollow(effect.leader);
      case 'finished':
        return callbacks.onFinished();
      case 'handed-over':
        return callbacks.onHandedOver(effect.leader);
      case 'members':
        return callbacks.onMembers();
      case 'removed':
        return callbacks.onRemoved();
      case 'note':
        if (effect.level !== 'info') callbacks.onNote(effect.code);
        return (effect.level === 'info' ? limited_log : log)(
          effect.level,
          effect.code,
          effect.text,
          effect.details,
        );
    }
  }

  /** Reads an old entry back and has its event handled again, as if it had arrived a little later. */
  #load(entry: Entry, retry: Event): void {
    const { journal, state } = this.#options;
    journal.read(entry).then(
      (stored) => this.dispatch({ type: 'loaded', stored, retry }),
      (error: unknown) => {
        // The entry was compacted meanwhile. Handlers look at that first, and not at what stands here.
        const nothing = { entry, round: NO_ROUND, decree: NO_OP };
        if (entry < state.learner.first) this.dispatch({ type: 'loaded', stored: nothing, retry });
        else this.#fail(error);
      },
    );
  }

  #startFetch(peer: AgentIndex, first: Entry): void {
    this.#fetch?.cancel();
    this.#fetched = undefined;
    this.#fetch_waits.clear();
    const wanted = this.#options.transfer.ask(peer, first);
    const fetch = this.#options.ports.fetchLog(peer, {
      first,
      onEntry: (entry, decree) => this.#take(peer, entry, decree),
      ...(wanted && { snapshots: { ...wanted, onPart: (part) => this.#takePart(fetch, peer, part) } }),
      onEnded: (reason) => {
        this.#handleFetched();
        this.#fetch = undefined;
        this.dispatch({ type: 'fetch-ended', peer, reason });
      },
    });
    this.#fetch = fetch;
  }

  /** The stream waits until a part of a snapshot is written; after the last one, until the snapshot is in its place. */
  #takePart(fetch: LogFetch, peer: AgentIndex, part: SnapshotPart): void {
    if (!this.#options.state.catchup.installs) this.dispatch({ type: 'snapshot-offered', peer });
    this.#pauseFetch('snapshot');
    this.#options.transfer.take(part).then(
      async (snapshot) => {
        if (snapshot !== undefined) await this.install(snapshot);
        if (this.#fetch === fetch) this.#resumeFetch('snapshot');
      },
      (error: unknown) => {
        if (this.#fetch !== fetch) return;
        fetch.cancel();
        this.#fetch = undefined;
        const reason = error instanceof Error ? error.message : String(error);
        this.dispatch({ type: 'fetch-ended', peer, reason });
      },
    );
  }

  /** Puts a durable snapshot in the place of what lies before it. */
  async install(snapshot: Snapshot): Promise<void> {
    const { state, journal, callbacks } = this.#options;
    try {
      await installSnapshot(snapshot, { state, journal, dispatch: (event) => this.dispatch(event) });
      callbacks.onInstalled(snapshot);
    } catch (error) {
      this.#fail(error);
    }
  }

  #pauseFetch(until: 'disk' | 'snapshot'): void {
    this.#fetch_waits.add(until);
    this.#fetch?.pause();
  }

  #resumeFetch(since: 'disk' | 'snapshot'): void {
    if (this.#fetch_waits.delete(since) && this.#fetch_waits.size === 0) this.#fetch?.resume();
  }

  /** All entries of one read are one event, so the journal gets one new commit index for all of them. */
  #take(peer: AgentIndex, entry: Entry, decree: Decree): void {
    if (this.#fetched === undefined) {
      this.#fetched = { type: 'fetched', peer, entry, decrees: [] };
      this.#options.ports.soon(() => this.#handleFetched());
    }
    this.#fetched.decrees.push(decree);
    if (this.#fetched.decrees.length >= MAX_FETCHED_PER_STEP) this.#handleFetched();
  }

  #handleFetched(): void {
    const fetched = this.#fetched;
    if (fetched === undefined) return;
    this.#fetched = undefined;
    this.dispatch(fetched);
    this.#holdFetch();
  }

  /** A stream faster than the disk is held up, so that what waits to be flushed stays bounded. */
  #holdFetch(): void {
    const { journal } = this.#options;
    const records = journal.appended - journal.durable;
    if (records >= MAX_UNFLUSHED_RECORDS || this.disk_is_behind) this.#pauseFetch('disk');
  }
}
