import type { ConfigurationEntry } from './configuration.js';
import type { Decree } from './decree.js';
import type { AgentIndex, ConnectionId, Entry, Position, ReadTicket } from './ids.js';
import type { ClientConnectRequest, ClientRequest, PeerMessage } from './message.js';
import type { StoredEntry } from './record.js';
import type { Value } from './value.js';
import type { InvalidResponse } from './invalid-response.js';
import type { Snapshot } from './snapshot.js';

/**
 * The timers of an agent.
 * - `leader`: no message from the leader.
 * - `election`: the random delay before a campaign.
 * - `try`: the campaign timeout.
 * - `prepare`, `accept`: retransmission.
 * - `heartbeat`: the leader's heartbeat interval.
 * - `progress`: the leader's stall check.
 * - `catch-up`: the delay before missing entries are fetched.
 * - `requests`: request timeouts.
 * - `probe`: a leadership check or read index request is slow, or is retransmitted.
 * - `hand-over`: the leadership transfer timeout, on the leader and on the followers.
 */
export const TIMER_NAMES = [
  'leader',
  'election',
  'try',
  'prepare',
  'accept',
  'heartbeat',
  'progress',
  'catch-up',
  'requests',
  'probe',
  'hand-over',
] as const;
export type TimerName = (typeof TIMER_NAMES)[number];

/** The number of writes, and of reads, that may await the application's response at a time. */
export interface AppWindow {
  readonly writes: number;
  readonly reads: number;
}

/**
 * A condition detected outside the protocol: too few peers are reachable, or this agent may not take part.
 */
export interface NotReadyReason {
  /** Human-readable description of the cause. */
  readonly text: string;
  /** Whether the agent is also barred from campaigning. */
  readonly blocks_election: boolean;
}

/** An input to the core. Everything outside the core reaches it as one of these events. */
export type Event =
  /** The driver is ready: recovery is complete and the sockets are bound. */
  | { readonly type: 'start' }
  /** A validated datagram from a configured peer. */
  | { readonly type: 'message'; readonly from: AgentIndex; readonly message: PeerMessage }
  /** Every record up to `position` is on disk. */
  | { readonly type: 'durable'; readonly position: Position }
  /** With `is_in_transit`, a connection is still carrying the data for which the timer has waited. */
  | { readonly type: 'timer'; readonly timer: TimerName; readonly is_in_transit?: true }
  /** A batch of chosen entries from `entry` on, streamed by a peer in response to `fetch`. */
  | {
      readonly type: 'fetched';
      readonly peer: AgentIndex;
      readonly entry: Entry;
      readonly decrees: readonly Decree[];
    }
  /** The stream opened by `fetch` has finished, was refused or has failed. */
  | { readonly type: 'fetch-ended'; readonly peer: AgentIndex; readonly reason: string }
  /** The stream starts with a snapshot, because the peer has compacted the missing entries. */
  | { readonly type: 'snapshot-offered'; readonly peer: AgentIndex }
  /** A received snapshot is durable and replaces the entries before it. */
  | { readonly type: 'installed'; readonly snapshot: Snapshot }
  /**
   * Propose this configuration entry, which all members support, if this agent leads and it is not logged
   * yet.
   */
  | { readonly type: 'configure'; readonly configuration: ConfigurationEntry }
  /** This agent has won the tiebreaker's claim of this generation, and should continue alone. */
  | { readonly type: 'claim'; readonly generation: number }
  /** Propose this system entry (time, alarm or call) if this agent leads. */
  | { readonly type: 'system-entry'; readonly decree: Decree }
  /**
   * The result of `open-transport`: large values can reach a majority, or `refusal` explains why they are
   * rejected.
   */
  | { readonly type: 'large-value-transport'; readonly refusal: string | undefined }
  /** The response to `enable-keys` if the log cannot get the format of keyed requests now. */
  | { readonly type: 'keys-refused'; readonly reason: string }
  /** The node needs a leadership check without a read, to prove that its commit index is current. */
  | { readonly type: 'check-leadership' }
  /** A follower needs a read index without a read; see `ReadsState.first_index`. */
  | { readonly type: 'request-read-index' }
  /** A snapshot is being taken at the commit index, which must be journaled first. */
  | { readonly type: 'saving' }
  /** A local snapshot is durable, and the entries below `first` are about to be removed from the journal. */
  | { readonly type: 'compacted'; readonly first: Entry }
  /** A client message. The first event for a connection registers it. */
  | {
      readonly type: 'client';
      readonly connection: ConnectionId;
      readonly message: ClientConnectRequest | ClientRequest;
      /** For a read that tolerates staleness: the state before this entry is recent enough. */
      readonly fresh?: Entry;
    }
  /** The client has closed its sending side but still reads. */
  | { readonly type: 'client-ended'; readonly connection: ConnectionId }
  /** The connection is closed. */
  | { readonly type: 'client-closed'; readonly connection: ConnectionId }
  /**
   * An application has attached and responds to every entry from `first` on; with `reads`, it also serves
   * reads. It started from the state before entry `state`, which defaults to `first`.
   */
  | {
      readonly type: 'app-attached';
      readonly first: Entry;
      readonly reads?: boolean;
      /** Set instead of `reads` if it has a read handler that must not be used now. */
      readonly reads_suspended?: boolean;
      readonly version?: string | undefined;
      readonly state?: Entry;
    }
  /**
   * A process of the application has connected and runs the reported version, or else the node has stopped that
   * process. A crash changes nothing.
   */
  | { readonly type: 'app-confirmed'; readonly is_confirmed: boolean }
  /**
   * Whether the application's state may differ from the one that clients saw (spec.md, "Audits"). With `from`, its
   * response to that entry was wrong.
   */
  | { readonly type: 'app-doubted'; readonly is_doubted: boolean; readonly from?: Entry }
  /** An earlier incarnation or another member has had an application. */
  | { readonly type: 'app-required' }
  /** The application has started or finished loading or saving its state. It may not respond while busy. */
  | { readonly type: 'app-busy'; readonly busy: boolean }
  /** The application can execute this many requests in time. Until the first such event, there is no limit. */
  | { readonly type: 'app-window'; readonly window: AppWindow }
  /** The application sent an invalid message in place of a response. */
  | ({ readonly type: 'app-invalid' } & InvalidResponse)
  /** Cached responses from the snapshot that the next run of the application starts from. */
  | { readonly type: 'recalled'; readonly answers: Snapshot['answers'] }
  /** The application has detached. With `expected`, it is being restarted and responses will still arrive. */
  | { readonly type: 'app-detached'; readonly expected: boolean }
  /**
   * The application's response to an entry, in log order. `value` is undefined if it is too large to send.
   * `actions_digest` is a digest of the actions that it scheduled, if any.
   */
  | {
      readonly type: 'app-response';
      readonly entry: Entry;
      readonly value: Value | undefined;
      readonly actions_digest?: number;
    }
  /** The application's response to a read. `value` is undefined if it is too large to send. */
  | { readonly type: 'read-answered'; readonly ticket: ReadTicket; readonly value: Value | undefined }
  /** A peer has a longer log, up to `committed`, and this agent would not learn that through the protocol. */
  | { readonly type: 'outdated'; readonly peer: AgentIndex; readonly committed?: Entry }
  /**
   * These members appear to lack snapshots and large values (spec.md, "Basic members").
   */
  | { readonly type: 'older'; readonly members: readonly AgentIndex[] }
  /**
   * The local application has failed. A leader steps down, since the applications of other nodes may be
   * healthy.
   */
  | { readonly type: 'app-failed'; readonly reason: string }
  /**
   * Transfer leadership; ends with the effect `handed-over`. Without a successor, the leader finishes the
   * admitted requests, emits `finished`, and waits for a `hand-over` with a successor or for `lead-on`.
   */
  | { readonly type: 'hand-over'; readonly successor?: AgentIndex }
  | { readonly type: 'lead-on' }
  /** The node runs this application version from now on. */
  | { readonly type: 'app-version'; readonly version: string | undefined }
  /** The node cannot serve requests for this reason or, if undefined, can serve them again. */
  | { readonly type: 'not-ready'; readonly not_ready: NotReadyReason | undefined }
  /**
   * Events that arrived together, in order, such as the messages of one datagram. `afterEvent` runs once,
   * after the last.
   */
  | { readonly type: 'several'; readonly events: readonly Event[] }
  /** The result of `load`. `retry` is handled with the entry available in `AgentState.loaded`. */
  | { readonly type: 'loaded'; readonly stored: StoredEntry; readonly retry: Event };
