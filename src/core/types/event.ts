import type { ConfigurationEntry } from './configuration.js';
import type { Decree } from './decree.js';
import type { AgentIndex, ConnectionId, Entry, Position, ReadTicket } from './ids.js';
import type { ClientConnectRequest, ClientRequest, PeerMessage } from './message.js';
import type { StoredEntry } from './record.js';
import type { Value } from './value.js';
import type { Snapshot } from './snapshot.js';

/**
 * The timers of an agent.
 * `leader`: no sign of life from the leader. `election`: the random wait before standing. `try`: a candidate's time.
 * `prepare` and `accept`: retransmission. `heartbeat`: the leader's beat. `progress`: the leader looks at itself.
 * `catch-up`: what is missing is fetched. `requests`: requests grow old. `probe`: retransmission of a leader's probe.
 * `hand-over`: a successor has had its time, or those that wait for it have.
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

/** Found outside of the protocol: too few others are heard, or this agent may not take part. */
export interface NotReadyReason {
  /** For people: what is in the way, and where. */
  readonly text: string;
  /** Whether the agent may not stand either. */
  readonly bars: boolean;
}

/** All that can happen to an agent. Everything outside the core reaches it as one of these. */
export type Event =
  /** The driver is ready: recovery is over, sockets are bound. */
  | { readonly type: 'start' }
  /** A validated datagram from a configured peer. */
  | { readonly type: 'message'; readonly from: AgentIndex; readonly message: PeerMessage }
  /** Every record up to `position` is on the disk. */
  | { readonly type: 'durable'; readonly position: Position }
  | { readonly type: 'timer'; readonly timer: TimerName }
  /** Chosen entries from `entry` on, streamed by a peer in answer to a `fetch`: what arrived together. */
  | {
      readonly type: 'fetched';
      readonly peer: AgentIndex;
      readonly entry: Entry;
      readonly decrees: readonly Decree[];
    }
  /** The stream that a `fetch` opened is over: done, refused or broken. */
  | { readonly type: 'fetch-ended'; readonly peer: AgentIndex; readonly reason: string }
  /** That stream begins with a snapshot: the peer has compacted what is missing here. */
  | { readonly type: 'snapshot-offered'; readonly peer: AgentIndex }
  /** A snapshot has come, and is durable: it takes the place of the entries before it. */
  | { readonly type: 'installed'; readonly snapshot: Snapshot }
  /** The cluster is to agree on this about itself, and all members know how: a leader logs it, if nobody has. */
  | { readonly type: 'configure'; readonly configuration: ConfigurationEntry }
  /** The node wants to have this logged on behalf of its application, if it leads: the time, or what the application says to itself. */
  | { readonly type: 'say'; readonly decree: Decree }
  /** Large values can be carried from here to a majority; or they are refused, and why. Said when it was asked for. */
  | { readonly type: 'way'; readonly refusal: string | undefined }
  /** A snapshot is made of what is committed now: the journal has to know as much first. */
  | { readonly type: 'saving' }
  /** A snapshot of this agent is durable, and what lies below `first` is to leave the journal. */
  | { readonly type: 'compacted'; readonly first: Entry }
  /** A client said something. The first event of a connection makes it known. */
  | {
      readonly type: 'client';
      readonly connection: ConnectionId;
      readonly message: ClientConnectRequest | ClientRequest;
      /** Of a read that may be answered by an older state: that before this entry is young enough. */
      readonly fresh?: Entry;
    }
  /** The client has closed its sending side; it still reads. */
  | { readonly type: 'client-ended'; readonly connection: ConnectionId }
  /** The connection is gone. */
  | { readonly type: 'client-closed'; readonly connection: ConnectionId }
  /**
   * An application is there, and will answer for every entry from `first` on; with `reads`, reads off the log, too. `state`: it has
   * begun with the state to which the entries below this one have led; absent: with that of `first`.
   */
  | {
      readonly type: 'app-attached';
      readonly first: Entry;
      readonly reads?: boolean;
      readonly version?: string | undefined;
      readonly state?: Entry;
    }
  /** The application reads or writes its state, and may answer nothing meanwhile; or is done with that. */
  | { readonly type: 'app-busy'; readonly busy: boolean }
  /** Answers that an application has given whose state the next one begins with. */
  | { readonly type: 'recalled'; readonly answers: Snapshot['answers'] }
  /** The application left; with `expected`, it is being restarted, and answers are still to come. */
  | { readonly type: 'app-detached'; readonly expected: boolean }
  /**
   * The application's answer for an entry that it was sent, in order; undefined: too large to be passed on. `wishes`: a digest of what it
   * wishes; absent: nothing.
   */
  | {
      readonly type: 'app-response';
      readonly entry: Entry;
      readonly value: Value | undefined;
      readonly wishes?: number;
    }
  /** The application's answer to a read that it was asked; undefined: too large to be passed on. */
  | { readonly type: 'read-answered'; readonly ticket: ReadTicket; readonly value: Value | undefined }
  /** A peer has more of the log than this agent, which wouldn't hear of it otherwise: all that is chosen below `committed`. */
  | { readonly type: 'outdated'; readonly peer: AgentIndex; readonly committed?: Entry }
  /**
   * Of the members as they run now, these are of a release that knows neither snapshots nor large values, as far as can be
   * told: they have gone back to it, or are yet to be updated.
   */
  | { readonly type: 'older'; readonly members: readonly AgentIndex[] }
  /** The application here has failed, and those of others may not have: a leader gives way. */
  | { readonly type: 'app-failed'; readonly reason: string }
  /**
   * Another agent is to lead in this one's place. It ends with the effect `handed-over`. Without a successor the leader
   * finishes what it has taken up, says so by the effect `finished`, and waits to be told which successor to call, or to
   * lead on.
   */
  | { readonly type: 'hand-over'; readonly successor?: AgentIndex }
  | { readonly type: 'lead-on' }
  /** The node runs this version of its application from now on. */
  | { readonly type: 'app-version'; readonly version: string | undefined }
  /** Something is in the way of every request, or (undefined) no longer is. */
  | { readonly type: 'obstacle'; readonly obstacle: NotReadyReason | undefined }
  /**
   * Events that came at once, in order; for messages of an agent, in one datagram. The work that follows any event is
   * done once, after the last.
   */
  | { readonly type: 'several'; readonly events: readonly Event[] }
  /** An answer to `load`: the entry is put where the handlers look, and `retry` is handled now. */
  | { readonly type: 'loaded'; readonly stored: StoredEntry; readonly retry: Event };
