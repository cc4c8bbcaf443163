import type { Decree } from '../types/decree.js';
import type { ClientId, ConnectionId } from '../types/ids.js';
import type { ClientConnectRequest, ClientRequest } from '../types/message.js';
import type { Numbers } from '../collections/sessions.js';
import type { ResponsesState } from './responses-state.js';
import { newReads, type ReadsState } from './reads-state.js';

/** Per-client state. Safety does not depend on it, and it is lost on restart. */
export interface ClientsState {
  readonly connections: Map<ConnectionId, Connection>;
  /** The connection to which each session is bound. */
  readonly bound: Map<ClientId, ConnectionId>;
  /** The connections whose `waiting` list is not empty. */
  readonly waiting_connections: Set<Connection>;
  /**
   * Requests proposed in this term and not yet applied. A bound session keeps its empty map for its next
   * requests.
   */
  readonly proposed: Map<ClientId, Numbers>;
  /** Requests that wait for capacity to be proposed. Those of one connection are in order. */
  readonly queue: Queued[];
  /** System entries that wait to be proposed, ahead of `queue`. */
  readonly system_entries: Decree[];
  readonly answers: ResponsesState;
  readonly reads: ReadsState;
  /** State of the large-value transport. */
  readonly transport: LargeTransportState;
  /** Whether `enable-keys` was emitted in this term and has not been refused. */
  has_requested_keys?: boolean;
  /** The reason of a `keys-refused` event. Set only while that is handled, because it may be outdated afterwards. */
  keys_refusal?: string | undefined;
  /** Whether requests wait only briefly for the application (`fair-queue.ts`). It lasts until the queues are empty. */
  is_overloaded?: boolean;
  /** The consecutive ticks at which more connections were queued than the application's window has places. */
  contended_ticks?: number;
  /** Whether the `requests` timer is running. */
  ticking: boolean;
}

export interface LargeTransportState {
  /** Whether `open-transport` was emitted in this term and has no result yet. */
  requested: boolean;
  /** The result. Set only while the `transport` event is handled, because it may be outdated afterwards. */
  result: { readonly refusal: string | undefined } | undefined;
}

export interface Connection {
  readonly name: ConnectionId;
  /** The bound session; 0 for none. */
  session: ClientId;
  /** Whether the client wants to be notified of membership changes. */
  watches_members: boolean;
  /** Whether the client was redirected. All its further requests are then redirected too. */
  redirected: boolean;
  /** Messages that wait for a leader, or for the leader to catch up, in order. */
  readonly waiting: Waiting[];
  /** Number of requests without a response. */
  outstanding: number;
  /** The client has closed its sending side. The connection closes after the last response. */
  ended: boolean;
}

interface Waiting {
  readonly message: ClientConnectRequest | ClientRequest;
  ticks: number;
}

export interface Queued {
  readonly connection: ConnectionId;
  readonly decree: Decree;
  ticks: number;
}

export function newClients(answers: ResponsesState, first_read_index_request = 0): ClientsState {
  return {
    connections: new Map(),
    bound: new Map(),
    waiting_connections: new Set(),
    proposed: new Map(),
    queue: [],
    system_entries: [],
    answers,
    reads: newReads(first_read_index_request),
    transport: { requested: false, result: undefined },
    ticking: false,
  };
}
