import type { AppRead } from '../types/effect.js';
import type { Value } from '../types/value.js';
import {
  entry as entryOf,
  type AgentIndex,
  type ConnectionId,
  type Entry,
  type ReadTicket,
  type Round,
} from '../types/ids.js';
import type { Voters } from '../types/quorum.js';

/** State of the reads that bypass the log, and of the checks that confirm them (spec.md, "Reads"). */
export interface ReadsState {
  /** Whether the attached application, or the last one, serves reads. */
  known: boolean;
  /** Whether it has a read handler but must not serve reads, because it has diverged. */
  is_suspended?: boolean;
  /** Reads that wait for the next leadership check or read index request, oldest first. */
  waiting: Read[];
  /** The latest leadership check in flight. */
  check: LeadershipCheck | undefined;
  /**
   * The checks in flight before `check`, oldest first, which only a distant quorum causes. The application has
   * responded to all their reads, and each has at least the votes of the next.
   */
  earlier_checks?: LeadershipCheck[];
  /** The voters that confirmed the last check, and its round. The next check goes only to them at first. */
  fast_quorum: { readonly round: Round; readonly votes: Voters } | undefined;
  /** The number of each follower's latest read index request, to be confirmed by the next check. */
  follower_requests: Map<AgentIndex, number>;
  /** The number of the last check that `requestOwnCheck` has requested and a majority has confirmed. */
  confirmed_check?: number;
  /** This follower's read index request in flight, and (`last_response`) the last response. */
  read_index_request: ReadIndexRequest | undefined;
  last_response: { readonly request_no: number; readonly index: Entry } | undefined;
  /** The first read index that a leader has sent. Earlier incarnations knew no chosen entry from there on. */
  first_index?: Entry;
  /** The number of the last read index request. */
  read_index_requests: number;
  /** Counters that give each check and each read of this incarnation a unique number. */
  checks: number;
  tickets: number;
  /** Confirmed reads that are pending in the application, or wait for it to restart. */
  readonly submitted: Map<ReadTicket, Read>;
  /** The highest confirmed read index. From there on, all of `submitted` may be served. */
  index: Entry;
}

export interface Read extends AppRead {
  readonly connection: ConnectionId;
  /** The read index, once confirmed. The response reflects every entry below it. */
  index: Entry;
  /** Set if it may be served from this index without a check, because its client accepts stale data. */
  fresh?: Entry;
  /** The application's response, if it arrived before the check completed. */
  response?: { readonly answer: Value | undefined } | undefined;
  ticks: number;
}

/**
 * A quorum check that this agent still leads. It covers the reads that had arrived when it was first sent.
 */
export interface LeadershipCheck {
  /** The number of the check, sent in the `entry` field. */
  readonly entry: Entry;
  /** I: every entry that any client had seen executed when the check was sent is below this. */
  readonly index: Entry;
  reads: ReadonlyMap<ReadTicket, Read>;
  /** Whether the reads were submitted to the application when the check was sent. */
  readonly isAhead: boolean;
  /** The followers' read index requests that had arrived when the check was sent. */
  readonly follower_requests: ReadonlyMap<AgentIndex, number>;
  /** The only voters that it has been sent to so far; undefined for all. */
  recipients: Voters | undefined;
  /** The voters that confirmed, after the check was sent, that this round is their highest promise. */
  votes: Voters;
  /** Set once its first timer has expired. New reads then no longer wait for it. */
  is_slow?: true;
}

/** A follower's request to its leader for the read index of these reads. */
export interface ReadIndexRequest {
  readonly no: number;
  reads: readonly Read[];
  /** Set if the node has requested it for itself. No read may use the response, not even a stale one. */
  readonly is_own?: true;
  /** Number of times it was sent. */
  sent: number;
}

export function newReads(first_read_index_request: number): ReadsState {
  return {
    known: false,
    waiting: [],
    check: undefined,
    fast_quorum: undefined,
    follower_requests: new Map(),
    read_index_request: undefined,
    last_response: undefined,
    read_index_requests: first_read_index_request,
    checks: 0,
    tickets: 0,
    submitted: new Map(),
    index: entryOf(0),
  };
}
