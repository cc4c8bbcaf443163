import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { MAX_LARGE_VALUE_COST, MAX_VALUE_COST } from '../types/limits.js';
import type { Decree } from '../types/decree.js';
import { fitsDatagram, fitsLog } from '../types/value.js';
import { isKeyedRequest, lacksKeyTable } from './keyed-requests.js';
import { servesReads } from './reads.js';
import { lookUpRequest } from '../collections/sessions.js';
import type { Connection } from '../state/clients-state.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../types/message.js';

/**
 * Admission of large values (spec.md, "Large values"). Before one is proposed, all members must support them,
 * the log must record that, and a majority must be reachable over TCP. Otherwise it would block the responses
 * to all later entries. So only requests with large values wait for the transport.
 */
type ClientContext = Pick<AgentState, 'acceptor' | 'clients' | 'learner' | 'proposer'>;

/**
 * Whether the request must wait for the large-value transport. If so, asks the driver to open it, unless that
 * is already in progress.
 */
export function awaitsTransport(
  agent: ClientContext,
  out: Outbox,
  { session }: Connection,
  message: ClientConnectRequest | ClientRequest,
): boolean {
  const { transport } = agent.clients;
  if (agent.proposer.term === undefined || transport.result !== undefined || !isLargeRequest(message)) {
    return false;
  }
  // A read is not sent to other agents.
  if (message.read === true && servesReads(agent)) return false;
  // Neither is a duplicate: it gets the original response, possibly after its entry is loaded.
  const id = isKeyedRequest(message) ? message.request.id : session;
  if (lookUpRequest(agent.learner.sessions, id, message.request.no).kind !== 'new') return false;
  // Nor is a keyed request that is about to be refused.
  if (lacksKeyTable(agent, message)) return false;
  if (!transport.requested) out.push({ type: 'open-transport' });
  transport.requested = true;
  return true;
}

function isLargeRequest(message: ClientConnectRequest | ClientRequest): message is ClientRequest {
  if (message.type !== MessageType.ClientRequest) return false;
  return !message.request.noset && !fitsDatagram(message.value);
}

/** The reason for rejecting a value as too large; undefined if it is admitted. */
export function whyTooLarge(
  { clients }: ClientContext,
  message: ClientRequest,
  decree: Decree,
): string | undefined {
  if (!fitsLog(decree.value)) {
    return `the value exceeds the limit of ${MAX_LARGE_VALUE_COST} bytes as escaped JSON`;
  }
  const refusal = clients.transport.result?.refusal;
  if (refusal === undefined || !isLargeRequest(message)) return undefined;
  return `the value exceeds the current limit of ${MAX_VALUE_COST} bytes as escaped JSON: ${refusal}`;
}
