/**
 * Admission of keyed requests (spec.md, "Keyed requests"). An earlier release would take their ids for sessions
 * and derive another state from the log. So none is proposed until the leader has applied the configuration
 * entry that enables them. The first one waits in its connection while the node logs that entry.
 */
import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { isKeyId, MessageType, type ClientConnectRequest, type ClientRequest } from '../types/message.js';

type KeyedContext = Pick<AgentState, 'clients' | 'learner' | 'proposer'>;

export function isKeyedRequest(message: ClientConnectRequest | ClientRequest): boolean {
  return message.type === MessageType.ClientRequest && isKeyId(message.request.id) && message.read !== true;
}

/** Whether this is a keyed request that the applied log does not allow yet. */
export function lacksKeyTable(
  { learner }: Pick<AgentState, 'learner'>,
  message: ClientConnectRequest | ClientRequest,
): boolean {
  return learner.sessions.keys === undefined && isKeyedRequest(message);
}

/** Whether the request must wait for that entry. If so, asks the driver to log it, once per attempt. */
export function awaitsKeyTable(
  agent: KeyedContext,
  out: Outbox,
  message: ClientConnectRequest | ClientRequest,
): boolean {
  const { clients, proposer } = agent;
  if (proposer.term === undefined || !lacksKeyTable(agent, message)) return false;
  if (clients.keys_refusal !== undefined) return false;
  if (clients.has_requested_keys !== true) out.push({ type: 'enable-keys' });
  clients.has_requested_keys = true;
  return true;
}
