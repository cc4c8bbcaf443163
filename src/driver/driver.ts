/**
 * Runs the core: passes each event to `step`, and executes the effects that it returns. All I/O and timers go
 * through `Ports` and the journal, so a real node and the simulator use this same class.
 *
 * A follower's vote is the normal case:
 *
 * 1. `receive` passes an AcceptRequest to the core, which returns a journal record and the vote.
 * 2. The record is appended, and `DurabilityGate` withholds the vote.
 * 3. The journal flushes its group and calls `durable`, which releases the vote.
 *
 * Events that arrive together form a batch. The node's other components are notified once, at its end
 * (`#followUp`).
 *
 * Invariants:
 *
 * - Steps never nest. An event that an effect or a callback causes waits until the current step is complete.
 * - No message is sent before the record on which it depends is durable.
 * - After `stop` or an error, the core receives no further event.
 */
import type { Log } from '../common/logging.js';
import { isQuiesced } from '../core/handover.js';
import { formatAddress } from '../core/types/address.js';
import { step as stepOf } from '../core/agent.js';
import { connectResponse } from '../core/clients/clients.js';
import { pendingRequests } from '../core/clients/connections.js';
import { queuedForApp } from '../core/state/app-window.js';
import { MAX_REQUESTS_PER_CLIENT } from '../core/types/limits.js';
import { openReads } from '../core/clients/reads.js';
import { NO_OP, type Decree } from '../core/types/decree.js';
import { errorText } from '../core/types/errors.js';
import { wantsWriting } from '../core/types/durability.js';
import type { AppRead, ClientReply, Effect } from '../core/types/effect.js';
import type { Event, TimerName } from '../core/types/event.js';
import {
  entry as entryOf,
  NO_ROUND,
  type AgentIndex,
  type ConnectionId,
  type Entry,
  type Position,
} from '../core/types/ids.js';
import { addressAt } from '../core/types/membership.js';
import { MessageType, type Heartbeat, type PeerMessage } from '../core/types/message.js';
import type { AgentState } from '../core/state/state.js';
import type { Snapshot } from '../core/types/snapshot.js';
import type { Journal } from '../journal/journal.js';
import { AppCapacity } from './app-capacity.js';
import { AttachmentGate, type AttachmentGateOptions } from './attachment-gate.js';
import { Staleness, type ReadIndexGuard } from './staleness.js';
import { BatchTimers, MAX_BATCH_DELAY_MS } from './batching.js';
import { DownloadAllowance } from './download-allowance.js';
import { DurabilityGate } from './durability-gate.js';
import { installSnapshot } from './install-snapshot.js';
import { LeaderProbe } from './leader-probe.js';
import type {
  Attachments,
  ClientPort,
  LogFetch,
  Ports,
  SnapshotReceiver,
  SnapshotPart,
  ReplyGate,
} from './ports.js';
import { ProposalDeferral } from './proposal-deferral.js';
import { RetransmissionInterval } from './retransmission-interval.js';
import { Timers } from './timers.js';
import { cloggedVoters, isInTransit } from './transit.js';
import { traceEffect, traceEvent } from './trace.js';
import { FlushAllowance } from './flush-allowance.js';

/** Fetched entries passed to the core in one step: about a millisecond of work. */
export const MAX_FETCHED_PER_STEP = 256;

/** A catch-up stream is replaced after it has carried only committed entries for this long. */
const MAX_OUTDATED_FETCH_MS = 1_000;

/** Events merged into one step: enough to amortize the work that follows each step. */
export const MAX_EVENTS_PER_STEP = 64;

/** A catch-up stream is paused when this many records are not flushed: a few groups' worth. */
export const MAX_UNFLUSHED_RECORDS = 8192;

/**
 * Bytes of records that may wait for a stalled or slow disk; a healthy disk writes them in seconds. Beyond
 * this the node pauses catch-up streams, stops reading client requests and drops peer messages that need the
 * disk. Dropping is safe because UDP may lose any message: peers retransmit, or the node catches up once the
 * disk recovers. Without this limit, memory would fill at the speed of the cluster.
 */
export const MAX_WAITING_BYTES = 32 * 1024 * 1024;

/**
 * While this many requests wait for the application, each connection may have only a few. Otherwise a few long
 * pipelines would reach the node's limit on open requests, and no other connection would be read.
 */
const CROWDED_QUEUE = 1024;
const MAX_REQUESTS_IF_CROWDED = 8;

type FetchWait = 'disk' | 'snapshot' | 'attachment';

/** Notifications from the driver to the node. The core does not know about them. */
export interface DriverCallbacks {
  onTermStart(): void;
  onStepDown(reason: string): void;
  onFollow(leader: AgentIndex | undefined): void;
  /** A leader that paused new proposals has responded to all admitted requests. */
  onFinished(): void;
  /** A `hand-over` has ended. `leader` is the current leader, possibly still this agent. */
  onHandedOver(leader: AgentIndex | undefined): void;
  onCommitted(committed: Entry): void;
  /**
   * These reads are confirmed. The application serves them once it has received every entry below `index`.
   */
  onRead(index: Entry, reads: readonly AppRead[]): void;
  /** A bug or a disk failure occurred. Nothing may be sent any more. */
  onFatal(error: Error): void;
  /**
   * The leader needs the large-value transport. The node dispatches `large-value-transport` with the result.
   */
  onOpenTransport(): void;
  /** The leader needs the format of keyed requests. The node logs it, or dispatches `keys-refused`. */
  onEnableKeys(): void;
  /** A peer's snapshot has replaced the start of the log. */
  onInstalled(snapshot: Snapshot): void;
  /** The members or their addresses have changed. */
  onMembers(): void;
  /** This node was removed, and the cluster no longer needs it. */
  onRemoved(): void;
  /** A batch of events was handled, which may have completed requests. */
  onHandled(): void;
  /** Input was ignored or rejected; for metrics. */
  onNote(code: string): void;
}

/** Observes client requests and replies, for counters and latencies. */
export interface RequestObserver {
  onRequest(connection: ConnectionId, message: (Event & { type: 'client' })['message']): void;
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
  readonly attachments?: Attachments | undefined;
  /** When the oldest connection began on which another node may be downloading attachments from this one. */
  readonly downloadingSince_ms?: () => number | undefined;
  readonly hasRoomFor?: AttachmentGateOptions['hasRoomFor'];
  /** The properties of the log's consumer that concern the driver. The default is the user's application. */
  readonly consumer?: { readonly has_attachments: boolean; readonly serves_clients: boolean };
  readonly watch?: RequestObserver;
  readonly replies?: ReplyGate | undefined;
  readonly read_guard?: ReadIndexGuard | undefined;
  /** Returns a system entry to propose ahead of a client message, if any. */
  readonly ahead?: (message: (Event & { type: 'client' })['message']) => Decree | undefined;
  /** Replaces the core's `step`, to record or check the steps. */
  readonly step?: ((event: Event) => Iterable<Effect>) | undefined;
  readonly log: Log;
  /** A rate-limited log for lines that may repeat, such as failed catch-up from an unreachable peer. */
  readonly limited_log: Log;
  readonly log_debug: boolean;
}

/**
 * The only executor of effects (docs/design/architecture.md). It runs each event to completion before
 * the next. Events dispatched by a handler are queued.
 */
export class Driver {
  readonly #options: DriverOptions;
  readonly #gate: DurabilityGate;
  readonly #deferral: ProposalDeferral;
  readonly #attachments: AttachmentGate | undefined;
  readonly #timers: Timers;
  readonly #retransmission: RetransmissionInterval;
  readonly #staleness: Staleness;
  readonly #step: (event: Event) => Iterable<Effect>;
  readonly #connections = new Map<ConnectionId, ClientPort>();
  readonly #events: Event[] = [];
  #running = false;
  /** Whether a batch is open (`batch`), which defers the follow-up work. */
  #in_batch = false;
  /** Events of the open batch that are not handled yet. */
  #several: Event[] = [];
  #committed: Entry | undefined;
  #stopped = false;
  #fetch: LogFetch | undefined;
  /** Why the catch-up stream is paused. */
  readonly #fetch_waits = new Set<FetchWait>();
  /** Fetched entries that are not handled yet. */
  #fetched: (Event & { type: 'fetched'; readonly decrees: Decree[] }) | undefined;
  /** Since when the catch-up stream has carried only entries below the commit index. */
  #fetch_outdated_ms: number | undefined;
  readonly #batch_timers: BatchTimers;
  readonly #probe: LeaderProbe;
  readonly #allowance = new FlushAllowance();
  readonly #download_allowance: DownloadAllowance;
  /** Absent for the replica of a program, whose primary limits its own writes. */
  readonly #capacity: AppCapacity | undefined;

  constructor(options: DriverOptions) {
    this.#options = options;
    const { state, ports, step = (event) => stepOf(state, event) } = options;
    const { after } = ports;
    const { now_ms } = ports.clock;
    this.#step = step;
    this.#deferral = new ProposalDeferral(state, ports);
    this.#gate = new DurabilityGate(
      ({ to, message, alone }) => this.#deferral.send(to, message, alone),
      now_ms,
    );
    this.#download_allowance = new DownloadAllowance(state.config.leader_timeout_ms, now_ms);
    this.#attachments =
      options.attachments &&
      new AttachmentGate({
        state,
        store: options.attachments,
        hasRoomFor: options.hasRoomFor,
        has_attachments: options.consumer?.has_attachments === true,
        receive: (from, message) => this.receive(from, message),
        onFailed: (text) => this.#stopped || options.limited_log('warn', 'attachment-unavailable', text),
        onDownload: () => this.#download_allowance.begin(),
      });
    this.#capacity = options.consumer?.serves_clients === false ? undefined : new AppCapacity(state, now_ms);
    this.#retransmission = new RetransmissionInterval(state, now_ms);
    this.#staleness = new Staleness(state.clients.reads, ports.clock);
    this.#batch_timers = new BatchTimers(after, () => this.#begin());
    const { heartbeat_ms, leader_timeout_ms } = state.config;
    this.#timers = new Timers({
      onTimer: (timer) => this.#onTimer(timer),
      drain: (done) => ports.drain(done),
      random: () => ports.random(),
      atNextTick: ports.atNextTick,
      heartbeat_ms,
      after,
      now_ms,
    });
    this.#probe = new LeaderProbe({
      heartbeat_ms,
      leader_timeout_ms,
      after,
      now_ms,
      query: (leader, onAnswer) => ports.queryPort(leader, onAnswer),
      onGone: (leader) => this.#onLeaderGone(leader),
    });
  }

  #onTimer(timer: TimerName): void {
    // The oldest proposal is about to be sent on the new connections.
    if (timer === 'progress' && this.#replaceCloggedConnections()) {
      return this.dispatch({ type: 'timer', timer, is_in_transit: true });
    }
    const extension_ms = this.#extension_ms(timer);
    if (extension_ms > 0) return this.#timers.set(timer, extension_ms, extension_ms);
    this.dispatch({ type: 'timer', timer, ...(this.#isInTransit(timer) && { is_in_transit: true }) });
  }

  /** The time by which to extend an expired timer, or 0 if it fires. */
  #extension_ms(timer: TimerName): number {
    const { state, ports } = this.#options;
    const { leader_timeout_ms } = state.config;
    if (timer === 'progress' && this.#attachments?.prolongsProgress() === true) return leader_timeout_ms;
    if (timer === 'leader' && state.election.confirmed) return this.#download_allowance.extend();
    const flush_ms = (): number => ports.quorumFlush_ms?.() ?? 0;
    return this.#allowance.extend(timer, state.election, flush_ms, leader_timeout_ms);
  }

  /** Returns whether there were any. */
  #replaceCloggedConnections(): boolean {
    const { connections } = this.#options.ports;
    if (connections === undefined) return false;
    const voters = cloggedVoters(this.#options.state, connections);
    for (const voter of voters) connections.reconnect(voter);
    return voters.length > 0;
  }

  /** Whether this leader's oldest proposal, or an attachment, is still on its way to the voters. */
  get is_proposal_in_transit(): boolean {
    return this.#isInTransit('progress');
  }

  #isInTransit(timer: TimerName): boolean {
    const { state, ports, downloadingSince_ms } = this.#options;
    if (ports.connections !== undefined && isInTransit(timer, state, ports.connections)) return true;
    const connected_ms = timer === 'progress' ? downloadingSince_ms?.() : undefined;
    if (connected_ms === undefined) return false;
    return this.#attachments?.awaitsDownloads(connected_ms, ports.clock.now_ms()) === true;
  }

  /** The leader's process has exited, so the leader timeout expires early. */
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
    this.#download_allowance.waive();
    this.#timers.expire('leader');
  }

  /** Campaigns without waiting for the leader timeout and the election delay. */
  campaignNow(): void {
    this.#download_allowance.waive();
    this.#timers.expire('leader');
    this.#timers.expire('election');
  }

  /** Passes an event to the core and executes its effects. */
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
        this.#capacity?.observe(next);
        for (const effect of this.#step(next)) this.#execute(effect);
      }
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#running = false;
    }
    if (!this.#in_batch) this.#followUp();
  }

  /** Runs `handle` as a batch. The follow-up work runs once, after its last event. */
  batch(handle: () => void): void {
    if (this.#in_batch) return handle();
    this.#in_batch = true;
    this.#options.ports.clock.during(() => {
      try {
        handle();
      } finally {
        this.settle();
        this.#in_batch = false;
      }
    });
    this.#followUp();
  }

  /** Like `dispatch`, but within a batch the event may share a step with the following ones. */
  dispatchSoon(event: Event): void {
    if (!this.#in_batch) return this.dispatch(event);
    this.#several.push(event);
    if (this.#several.length >= MAX_EVENTS_PER_STEP) this.settle();
  }

  /** Handles the events collected so far, without ending the batch. */
  settle(): void {
    const events = this.#several;
    const [first] = events;
    if (first === undefined) return;
    this.#several = [];
    this.dispatch(events.length === 1 ? first : { type: 'several', events });
  }

  #followUp(): void {
    if (this.#stopped) return;
    const window = this.#capacity?.poll();
    if (window !== undefined) this.dispatch({ type: 'app-window', window });
    if (this.#hasStopped()) return;
    const { state, journal, callbacks, watch } = this.#options;
    watch?.handled(state);
    this.#attachments?.handled();
    if (this.#committed !== undefined) {
      const committed = this.#committed;
      this.#committed = undefined;
      callbacks.onCommitted(committed);
    }
    this.#gate.observe(state);
    this.#retransmission.observe();
    if (journal.held && !this.#hasStopped() && this.mayBegin()) journal.release();
    callbacks.onHandled();
  }

  /** A method, because the compiler assumes that a field is unchanged across a call. */
  #hasStopped(): boolean {
    return this.#stopped;
  }

  /**
   * Called by the journal before it starts a group. If this returns false, the driver releases the group
   * later.
   */
  mayBegin(): boolean {
    if (this.#stopped) return true;
    const wait_ms = this.#gate.wait_ms(this.#options.state);
    if (wait_ms > 0) this.#batch_timers.within(wait_ms);
    return wait_ms === 0;
  }

  /** The delay of the next group has expired. */
  #begin(): void {
    if (this.#options.journal.held) this.#options.journal.release();
    else this.writing();
  }

  /**
   * Approximate number of admitted requests without a response. Requests that wait for the same entry count
   * once, and every collected event counts.
   */
  get open_requests(): number {
    const { queue, answers, reads } = this.#options.state.clients;
    return queue.length + answers.waiters.size + openReads(reads) + this.#several.length;
  }

  /** Whether a connection has so many pending requests that its further input must wait. */
  isAtLimit(connection: ConnectionId): boolean {
    const { state } = this.#options;
    const limit =
      queuedForApp(state.clients) < CROWDED_QUEUE ? MAX_REQUESTS_PER_CLIENT : MAX_REQUESTS_IF_CROWDED;
    // Any of the collected events may be a request of this connection.
    if (pendingRequests(state, connection) + this.#several.length < limit) return false;
    this.settle();
    return pendingRequests(state, connection) >= limit;
  }

  /**
   * Whether this leader has paused proposals so that another application version can start from the current
   * state.
   */
  get is_paused(): boolean {
    return isQuiesced(this.#options.state);
  }

  /** Handles a peer message. Messages that need the disk are dropped while the disk is too far behind. */
  receive(from: AgentIndex, message: PeerMessage): void {
    if (wantsWriting(message) && this.disk_is_behind) return this.#options.callbacks.onNote('disk-behind');
    if (this.#attachments?.admits(from, message) === false) return;
    if (message.type === MessageType.Accepted) this.#deferral.onVote(from, message.entry);
    this.dispatchSoon({ type: 'message', from, message });
  }

  /**
   * Whether more than MAX_WAITING_BYTES wait for the disk. This can also happen on a leader: the followers
   * form a quorum without it, so its disk does not slow requests down.
   */
  get disk_is_behind(): boolean {
    return this.#options.journal.waiting_bytes > MAX_WAITING_BYTES;
  }

  /** Handles a client message and registers its connection for replies. */
  dispatchClient(connection: ClientPort, event: Event & { type: 'client' }): void {
    this.#connections.set(connection.id, connection);
    const { message } = event;
    this.#options.watch?.onRequest(connection.id, message);
    if (this.#attachments?.holds(connection.id, message) !== true) return this.#deliver(event);
    this.#attachments.enqueue(connection.id, {
      message,
      deliver: () => this.#deliver(event),
      refuse: (text) => {
        // The outcome is unknown, because an earlier copy of the request may have been executed.
        const error = errorText('timeout', text);
        const reply = { type: MessageType.Error, error, request: message.request, entry: entryOf(0) };
        if (!this.#stopped) this.#execute({ type: 'reply', connection: connection.id, message: reply });
      },
    });
  }

  #deliver(event: Event & { type: 'client' }): void {
    const { message } = event;
    const ahead = this.#options.ahead?.(message);
    if (ahead !== undefined) this.dispatchSoon({ type: 'system-entry', decree: ahead });
    const age_ms = message.type === MessageType.ClientRequest ? message.age_ms : undefined;
    const may_be_stale = age_ms !== undefined && this.#options.read_guard?.mayReuse() !== false;
    const fresh = may_be_stale ? this.#staleness.within(age_ms) : undefined;
    this.dispatchSoon(fresh === undefined ? event : { ...event, fresh });
  }

  clientEnded(connection: ClientPort): void {
    this.#connections.set(connection.id, connection);
    const deliver = (): void => this.dispatch({ type: 'client-ended', connection: connection.id });
    if (this.#attachments?.holds(connection.id) === true) {
      this.#attachments.enqueue(connection.id, { deliver });
    } else deliver();
  }

  clientClosed(connection: ClientPort): void {
    if (this.#connections.delete(connection.id)) {
      this.#attachments?.closed(connection.id);
      this.#options.watch?.closed(connection.id);
      this.dispatch({ type: 'client-closed', connection: connection.id });
    }
  }

  /**
   * The journal is durable up to `position`. Sends the messages that waited for it, then lets the core count
   * its own votes.
   */
  durable(position: Position): void {
    if (this.#stopped) return;
    const { ports } = this.#options;
    ports.clock.during(() => {
      this.#gate.open(position);
      // All messages that waited for this flush are queued now, so there is no reason to wait for the end of
      // the tick.
      ports.flush();
    });
    this.#resumeFetch('disk');
    this.dispatch({ type: 'durable', position });
  }

  /**
   * The journal starts writing a group, or is taking too long to start: sends the proposals of that group.
   */
  writing(): void {
    if (this.#stopped) return;
    this.#batch_timers.clear();
    const { ports } = this.#options;
    ports.clock.during(() => {
      if (this.#gate.batched > 0) this.#beginGroup();
      this.#gate.sendBatch();
      ports.flush();
    });
  }

  #beginGroup(): void {
    const { consumer } = this.#options;
    // The primary of a program may be on any voter, and must not wait for a deferred proposal.
    if (consumer?.serves_clients !== false) this.#deferral.beginGroup();
    this.#retransmission.onSent();
    if (this.#retransmission.is_idle && this.#timers.isRunning('accept')) this.#setAcceptTimer();
  }

  /** An idle leader's timer shares the wake-ups of its other periodic work. */
  #setAcceptTimer(): void {
    const interval_ms = this.#retransmission.next_ms();
    if (this.#retransmission.is_idle) this.#timers.set('accept', interval_ms, interval_ms);
    else this.#timers.setExactly('accept', interval_ms);
  }

  /** At shutdown, sends `stopping` to the clients that have pending requests. */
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

  /**
   * Sends the current member addresses to subscribed clients, because all the members that a client knows may
   * eventually be replaced.
   */
  notifyMembers(): void {
    const { state } = this.#options;
    const { bound, connections } = state.clients;
    for (const [id, name] of bound) {
      if (connections.get(name)?.watches_members === true) {
        this.#connections.get(name)?.send(connectResponse(state, id));
      }
    }
  }

  /** Stops handling events and sending messages. */
  stop(): void {
    this.#stopped = true;
    this.#timers.stop();
    this.#probe.stop();
    this.#deferral.stop();
    this.#batch_timers.clear();
    this.#fetch?.cancel();
    this.#events.length = 0;
  }

  #fail(error: unknown): void {
    this.stop();
    this.#options.callbacks.onFatal(error instanceof Error ? error : new Error(String(error)));
  }

  /** Without a message, closes the connection. */
  #reply(connection: ConnectionId, message: ClientReply | undefined): void {
    const port = this.#connections.get(connection);
    const { replies } = this.#options;
    if (port === undefined) return;
    if (replies !== undefined) replies.pass(port, message);
    else if (message === undefined) port.close();
    else port.send(message);
  }

  /** Whether this is a read index request for reads that must wait. A leader's response has the same field. */
  #isGuarded(to: AgentIndex, { question }: Heartbeat): boolean {
    const { state, read_guard } = this.#options;
    const request = state.clients.reads.read_index_request;
    const is_for_reads = request !== undefined && request.no === question && request.is_own !== true;
    return is_for_reads && read_guard?.mayRequest(to) === false;
  }

  #execute(effect: Effect): void {
    const { callbacks, journal, watch, log, limited_log, log_debug } = this.#options;
    if (log_debug) traceEffect(log, effect);
    switch (effect.type) {
      case 'persist':
        journal.append(effect.record);
        this.#options.attachments?.recorded(effect.record);
        return;
      case 'send':
        if (effect.message.type === MessageType.Heartbeat) {
          // The core retransmits a read index request that is dropped.
          if (this.#isGuarded(effect.to, effect.message)) return;
          this.#staleness.sending(effect.message);
        }
        this.#gate.pass(effect);
        if (this.#gate.isHeldUp(journal)) this.#batch_timers.within(MAX_BATCH_DELAY_MS);
        return;
      case 'reply':
        watch?.replied(effect.connection, effect.message);
        return this.#reply(effect.connection, effect.message);
      case 'close':
        return this.#reply(effect.connection, undefined);
      case 'set-timer':
        return this.#setTimer(effect);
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
      case 'open-transport':
        return callbacks.onOpenTransport();
      case 'enable-keys':
        return callbacks.onEnableKeys();
      case 'committed':
        this.#committed = effect.committed;
        return;
      case 'read':
        return callbacks.onRead(effect.index, effect.reads);
      case 'term-start':
        return callbacks.onTermStart();
      case 'step-down':
        return callbacks.onStepDown(effect.reason);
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

  #setTimer({ timer, min_ms, max_ms }: Effect & { type: 'set-timer' }): void {
    if (timer === 'accept') return this.#setAcceptTimer();
    if (timer === 'leader') {
      this.#probe.onMessage();
      this.#download_allowance.onSet();
    }
    this.#allowance.onSet(timer);
    this.#timers.set(timer, min_ms, max_ms);
  }

  /**
   * Reads an old entry from the journal and retries its event, as if the event had arrived slightly later.
   */
  #load(entry: Entry, retry: Event): void {
    const { journal, state } = this.#options;
    journal.read(entry).then(
      (stored) => this.dispatch({ type: 'loaded', stored, retry }),
      (error: unknown) => {
        // The entry was compacted meanwhile. Handlers check for that first and never read this placeholder.
        const nothing = { entry, round: NO_ROUND, decree: NO_OP };
        if (entry < state.learner.first) this.dispatch({ type: 'loaded', stored: nothing, retry });
        else this.#fail(error);
      },
    );
  }

  #startFetch(peer: AgentIndex, first: Entry): void {
    this.#fetch?.cancel();
    this.#fetched = undefined;
    this.#fetch_outdated_ms = undefined;
    this.#fetch_waits.clear();
    const wanted = this.#options.transfer.request(peer, first);
    const fetch = this.#options.ports.fetchLog(peer, {
      first,
      onEntry: (entry, decree) =>
        this.#attachments?.concerns(decree.value) === true
          ? this.#takeAttached(this.#attachments, peer, entry, decree)
          : this.#take(peer, entry, decree),
      ...(wanted && { snapshots: { ...wanted, onPart: (part) => this.#takePart(fetch, peer, part) } }),
      onEnded: (reason) => {
        this.#handleFetched();
        this.#fetch = undefined;
        this.dispatch({ type: 'fetch-ended', peer, reason });
      },
    });
    this.#fetch = fetch;
  }

  /**
   * Pauses the stream until this part is written or, after the last part, until the snapshot is installed.
   */
  #takePart(fetch: LogFetch, peer: AgentIndex, part: SnapshotPart): void {
    if (!this.#options.state.catchup.installs) this.dispatch({ type: 'snapshot-offered', peer });
    this.#pauseFetch('snapshot');
    this.#options.transfer.take(part).then(
      async (snapshot) => {
        if (snapshot !== undefined) await this.install(snapshot);
        if (this.#fetch === fetch) this.#resumeFetch('snapshot');
      },
      (error: unknown) => {
        if (this.#fetch === fetch) {
          this.#endFetch(peer, error instanceof Error ? error.message : String(error));
        }
      },
    );
  }

  #endFetch(peer: AgentIndex, reason: string): void {
    this.#fetch?.cancel();
    this.#fetch = undefined;
    this.dispatch({ type: 'fetch-ended', peer, reason });
  }

  /**
   * A1 for a fetched entry: pauses the stream until the attachment is durable. The entry then gets a step of
   * its own, so that A2 never has to consider `#fetched`.
   */
  #takeAttached(gate: AttachmentGate, peer: AgentIndex, entry: Entry, decree: Decree): void {
    const fetch = this.#fetch;
    // An earlier entry may raise the format, or end the stream.
    this.#handleFetched();
    if (this.#fetch !== fetch) return;
    const name = gate.missingFor(entry, decree.value);
    if (name === undefined) {
      this.#take(peer, entry, decree);
      this.#handleFetched();
      return this.#resumeFetch('attachment');
    }
    this.#pauseFetch('attachment');
    void gate.obtainFetched(name, peer).then((failure) => {
      if (this.#fetch !== fetch) return;
      if (failure === undefined) this.#takeAttached(gate, peer, entry, decree);
      else this.#endFetch(peer, failure);
    });
  }

  /** Installs a durable snapshot in place of the entries before it. */
  async install(snapshot: Snapshot): Promise<void> {
    const { state, journal, callbacks } = this.#options;
    try {
      await installSnapshot(snapshot, { state, journal, dispatch: (event) => this.dispatch(event) });
      callbacks.onInstalled(snapshot);
    } catch (error) {
      this.#fail(error);
    }
  }

  #pauseFetch(until: FetchWait): void {
    this.#fetch_waits.add(until);
    this.#fetch?.pause();
  }

  #resumeFetch(since: FetchWait): void {
    if (this.#fetch_waits.delete(since) && this.#fetch_waits.size === 0) this.#fetch?.resume();
  }

  /**
   * Collects the entries of one socket read into one event, so that the journal gets one commit record for
   * all of them.
   */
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
    const is_outdated = fetched.entry + fetched.decrees.length <= this.#options.state.learner.committed;
    this.dispatch(fetched);
    this.#holdFetch();
    this.#endRedundantFetch(fetched.peer);
    if (is_outdated) this.#endOutdatedFetch(fetched.peer);
    else this.#fetch_outdated_ms = undefined;
  }

  /**
   * Once a missing entry arrives, the commit index jumps over the accepted ones behind it. On a narrow link, the
   * stream could take minutes to get there, whereas a new one starts at the next missing entry.
   */
  #endOutdatedFetch(peer: AgentIndex): void {
    const now_ms = this.#options.ports.clock.now_ms();
    this.#fetch_outdated_ms ??= now_ms;
    if (this.#fetch !== undefined && now_ms - this.#fetch_outdated_ms >= MAX_OUTDATED_FETCH_MS) {
      this.#endFetch(peer, 'this node already has the entries that it carries');
    }
  }

  /** A stream that has overtaken the leader's connection would carry the same entries over the same link. */
  #endRedundantFetch(peer: AgentIndex): void {
    if (this.#fetch !== undefined && this.#fetch_waits.size === 0 && this.#isInTransit('catch-up')) {
      this.#endFetch(peer, 'the next entries are arriving from the leader');
    }
  }

  /** Pauses a stream that outruns the disk, to bound the unflushed records. */
  #holdFetch(): void {
    const { journal } = this.#options;
    const records = journal.appended - journal.durable;
    if (records >= MAX_UNFLUSHED_RECORDS || this.disk_is_behind) this.#pauseFetch('disk');
  }
}
