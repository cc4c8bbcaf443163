import type { Request } from '../types/decree.js';
import { errorText, type ErrorCode } from '../types/errors.js';
import { entry as entryOf, NO_CLIENT, type ConnectionId, type Entry } from '../types/ids.js';
import { addressAt } from '../types/membership.js';
import { MAX_REQUESTS_PER_CLIENT } from '../types/limits.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../types/message.js';
import { fitsDatagram, textOf } from '../types/value.js';
import { knownLeader } from '../liveness/election.js';
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import type { Connection } from '../state/clients-state.js';

/** Ticks of the `requests` timer per request timeout. */
export const TICKS_PER_TIMEOUT = 10;

type Connected = Pick<AgentState, 'clients' | 'config' | 'not_ready'>;

export function connectionOf(agent: Connected, name: ConnectionId): Connection {
  const { connections } = agent.clients;
  const known = connections.get(name);
  if (known !== undefined) return known;
  const fresh = {
    name,
    session: NO_CLIENT,
    watches_members: false,
    redirected: false,
    waiting: [],
    outstanding: 0,
    ended: false,
  };
  connections.set(name, fresh);
  return fresh;
}

/** The number of requests that await a response on a connection, for the limit `MAX_REQUESTS_PER_CLIENT`. */
export function pendingRequests({ clients }: Pick<AgentState, 'clients'>, name: ConnectionId): number {
  const connection = clients.connections.get(name);
  // `waiting` also contains connect requests.
  return connection === undefined ? 0 : Math.max(connection.outstanding, connection.waiting.length);
}

/** Counts one request as completed. A half-closed connection is closed after its last response. */
export function settle(agent: Connected, out: Outbox, name: ConnectionId): void {
  const connection = agent.clients.connections.get(name);
  if (connection === undefined) return;
  connection.outstanding--;
  closeIfDone(out, connection);
}

/** Completes a request with an Error. */
export function fail(
  agent: Connected,
  out: Outbox,
  name: ConnectionId,
  request: Request,
  code: ErrorCode,
  text: string,
  entry: Entry = entryOf(0),
): void {
  if (!agent.clients.connections.has(name)) return;
  out.reply(name, { type: MessageType.Error, error: errorText(code, text), request, entry });
  settle(agent, out, name);
}

/**
 * Decodes the value of a request that may wait for long, because a raw value keeps its entire input buffer
 * alive. Large values stay raw: their buffer holds little else, and each of them has a short wait.
 */
function withoutChunk(message: ClientConnectRequest | ClientRequest): ClientConnectRequest | ClientRequest {
  if (message.type !== MessageType.ClientRequest || !fitsDatagram(message.value)) return message;
  return { ...message, value: textOf(message.value) };
}

/** Parks a message until a leader can handle it. Fails it immediately if the node is not ready. */
export function wait(
  agent: Connected,
  out: Outbox,
  connection: Connection,
  message: ClientConnectRequest | ClientRequest,
): void {
  const { not_ready } = agent;
  if (not_ready !== undefined) return refuse(agent, out, connection, message, 'no-leader', not_ready.text);
  if (connection.waiting.length >= MAX_REQUESTS_PER_CLIENT) {
    const text = `${MAX_REQUESTS_PER_CLIENT} messages on this connection are already waiting for a leader`;
    return refuse(agent, out, connection, message, 'too-many-requests', text);
  }
  connection.waiting.push({ message: withoutChunk(message), ticks: 0 });
  agent.clients.waiting_connections.add(connection);
  startTicking(agent, out);
}

/** Fails a waiting request or connect request with an Error. */
export function refuse(
  agent: Connected,
  out: Outbox,
  connection: Connection,
  message: ClientConnectRequest | ClientRequest,
  code: ErrorCode,
  text: string,
): void {
  if (message.type === MessageType.ClientConnectRequest) connection.outstanding++;
  fail(agent, out, connection.name, message.request, code, text);
}

/**
 * Whether clients must wait because they can be neither served nor redirected. A leader that is missing from
 * this node's membership has no known address.
 */
export function lacksLeader(agent: AgentState): boolean {
  const leader = knownLeader(agent);
  if (leader === undefined) return true;
  return agent.proposer.term === undefined && addressAt(agent.learner.membership, leader) === undefined;
}

/** Redirects a client to the leader, if one is known. */
export function redirect(agent: AgentState, out: Outbox, connection: Connection): void {
  const leader = knownLeader(agent);
  const address = leader === undefined ? undefined : addressAt(agent.learner.membership, leader);
  if (address === undefined) return;
  connection.redirected = true;
  unbind(agent, connection);
  const { address: leaderaddress, port: leaderport } = address;
  out.reply(connection.name, { type: MessageType.ClientRedirect, leaderaddress, leaderport });
  closeIfDone(out, connection);
}

export function startTicking(agent: Connected, out: Outbox): void {
  if (agent.clients.ticking) return;
  agent.clients.ticking = true;
  out.setTimer('requests', agent.config.request_timeout_ms / TICKS_PER_TIMEOUT);
}

export function unbind(agent: Connected, connection: Connection): void {
  const { bound, proposed } = agent.clients;
  const { session } = connection;
  if (bound.get(session) === connection.name) {
    bound.delete(session);
    if (proposed.get(session)?.size === 0) proposed.delete(session);
  }
  connection.session = NO_CLIENT;
}

export function onClientEnded(agent: Connected, out: Outbox, name: ConnectionId): void {
  const connection = connectionOf(agent, name);
  connection.ended = true;
  closeIfDone(out, connection);
}

export function closeIfDone(out: Outbox, connection: Connection): void {
  if (connection.ended && connection.outstanding <= 0 && connection.waiting.length === 0) {
    out.close(connection.name);
  }
}

export function onClientClosed(agent: Connected, name: ConnectionId): void {
  const connection = agent.clients.connections.get(name);
  if (connection === undefined) return;
  unbind(agent, connection);
  const { waiting_connections, reads, connections } = agent.clients;
  waiting_connections.delete(connection);
  reads.waiting = reads.waiting.filter((read) => read.connection !== name);
  connections.delete(name);
}
