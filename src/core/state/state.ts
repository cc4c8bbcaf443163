import type { AcceptorState } from './acceptor-state.js';
import type { Address } from '../types/address.js';
import type { CatchupState } from './catchup-state.js';
import type { ClientsState } from './clients-state.js';
import type { ElectionState } from './election-state.js';
import type { AgentIndex, Position, Round } from '../types/ids.js';
import type { LearnerState } from './learner-state.js';
import type { Membership } from '../types/membership.js';
import type { ProposerState } from './proposer-state.js';
import type { StoredEntry } from '../types/record.js';
import type { NotReadyReason } from '../types/event.js';

/** An agent's configuration, constant for one incarnation. Times are in milliseconds. */
export interface AgentConfig {
  readonly self: AgentIndex;
  /** The founding members, in the order of `compareAddresses`. */
  readonly agents: readonly Address[];
  /** For an agent that was added later: the membership at that time. */
  readonly joined?: Membership;
  /** The name assigned when the cluster was rebuilt from another cluster's log; absent otherwise. */
  readonly cluster?: string | undefined;
  /** The cluster name reported to clients, if any. */
  readonly shown?: string;
  /**
   * The session ids that each term skips, below half of `CLIENT_IDS_PER_ROUND`. It is random, so that a client
   * of an earlier cluster at the same addresses is unlikely to have the id of a new session.
   */
  readonly skipped_ids?: number;
  /** Whether this node runs an application (`--app`) that produces the responses. */
  readonly has_app: boolean;
  /** Whether each value is its own response while no application is attached, even if there has been one. */
  readonly echoes?: boolean;
  /** Whether `has_app` refers to the user's application, for which the log can have version changes and skips. */
  readonly has_versions?: boolean;
  /**
   * Whether the application also runs on followers. Elections then prefer an agent whose application is
   * ready.
   */
  readonly app_follows?: boolean;
  /** A witness votes and stores the log, but never campaigns. */
  readonly is_witness?: boolean;
  /** Replaces `RETAINED_VALUE_LENGTH`. */
  readonly retained_length?: number;
  /**
   * Starting number for read index requests. It must differ between incarnations, because responses to an
   * earlier one may still arrive.
   */
  readonly first_read_index_request?: number;
  readonly heartbeat_ms: number;
  /**
   * A leader is presumed dead after this long without a message. Also the unit of the campaign and stall
   * timeouts.
   */
  readonly leader_timeout_ms: number;
  /** Upper bound of the random delay before the first campaign, with up to five voters. */
  readonly election_wait_ms: number;
  /** Failed campaigns double the delay up to this. */
  readonly max_election_wait_ms: number;
  /** Retransmission interval for Prepare and AcceptRequest. */
  readonly retransmit_ms: number;
  /** How long a learner waits for missing chosen entries before it fetches them. */
  readonly catch_up_ms: number;
  /** A request without a response fails with `timeout` after this long. */
  readonly request_timeout_ms: number;
}

/**
 * The 200 and 400 ms of the original specification, and the additions of spec.md, "Liveness" and "Clients".
 */
export const DEFAULT_TIMES = {
  heartbeat_ms: 200,
  leader_timeout_ms: 400,
  election_wait_ms: 200,
  max_election_wait_ms: 3200,
  retransmit_ms: 100,
  catch_up_ms: 50,
  request_timeout_ms: 5000,
} as const;

/**
 * The complete state of an agent. It is plain data, so it can be copied, compared and displayed. Recordings
 * serialize it by property name, so raise `RECORDING_FORMAT` in a release that renames one.
 */
export interface AgentState {
  readonly config: AgentConfig;
  readonly acceptor: AcceptorState;
  readonly learner: LearnerState;
  readonly proposer: ProposerState;
  readonly election: ElectionState;
  readonly catchup: CatchupState;
  readonly clients: ClientsState;
  readonly journal: JournalState;
  /** The highest round that this agent has seen. Its next campaign uses a higher one. */
  seen: Round;
  /** The entry read from the journal. Set only while a `loaded` event is handled. */
  loaded: StoredEntry | undefined;
  /** Why this agent cannot serve requests; undefined if no reason is known. */
  not_ready: NotReadyReason | undefined;
  /**
   * Members whose release supports neither snapshots nor large values; undefined until the node reports any.
   */
  older: readonly AgentIndex[] | undefined;
}

export interface JournalState {
  /** Records appended in this incarnation. */
  appended: Position;
  /** Records known to be on disk. Never above `appended`. */
  durable: Position;
  /**
   * Position of the record that contains the current promise; 0 if it was made in an earlier incarnation or
   * never.
   */
  promised: Position;
}
