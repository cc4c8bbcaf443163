import type { Decree } from '../types/decree.js';
import type { ClientId, ConnectionId } from '../types/ids.js';
import type { ClientConnectRequest, ClientRequest } from '../types/message.js';
import type { Numbers } from '../collections/sessions.js';
import type { ResponsesState } from './responses-state.js';
import { newReads, type ReadsState } from './reads-state.js';

/** All that an agent keeps about its clients. None of it is needed for safety; a restart forgets it. */
export interface ClientsState {
  readonly connections: Map<ConnectionId, Connection>;
  /** The connection that speaks for a session. */
  readonly bound: Map<ClientId, ConnectionId>;
  /** The connections in whose `waiting` something waits. */
  readonly patient: Set<Connection>;
  /** Requests proposed in this reign and not yet folded. A connection keeps its place in it, for the next requests. */
  readonly proposed: Map<ClientId, Numbers>;
  /** Requests that wait for a place in flight, oldest first. */
  readonly queue: Queued[];
  /** What the node itself wants logged, ahead of the queue. */
  readonly said: Decree[];
  readonly answers: ResponsesState;
  readonly reads: ReadsState;
  /** What is known of the way that large values take. */
  readonly way: LargeTransportState;
  /** Whether the `requests` timer runs. */
  ticking: boolean;
}

export interface LargeTransportState {
  /** Whether the way was asked for in this reign, and nothing was said yet. */
  asked: boolean;
  /** Set while `way` is being handled: what it says holds for that moment only. */
  said: { readonly refusal: string | undefined } | undefined;
}

export interface Connection {
  readonly name: ConnectionId;
  /** The session it speaks for; 0 for none. */
  session: ClientId;
  /** Whether its client wants to hear when members have changed. */
  watches_members: boolean;
  /** Told to go elsewhere: from then on its requests are told nothing else. */
  redirected: boolean;
  /** What waits for a leader, or for one to catch up, in order. */
  readonly waiting: Waiting[];
  /** Requests without an answer. */
  outstanding: number;
  /** The client has closed its sending side; the connection closes with the last answer. */
  ended: boolean;
}

interface Waiting {
  readonly message: ClientConnectRequest | ClientRequest;
  ticks: number;
}

export interface Queued {
  readonly connection: ConnectionId;
  /** What it is to put into the log. */
  readonly decree: Decree;
  ticks: number;
}

export function newClients(answers: ResponsesState, first_question = 0): ClientsState {
  return {
    connections: new Map(),
    bound: new Map(),
    patient: new Set(),
    proposed: new Map(),
    queue: [],
    said: [],
    answers,
    reads: newReads(first_question),
    way: { asked: false, said: undefined },
    ticking: false,
  };
}
