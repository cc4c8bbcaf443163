import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { MAX_LARGE_VALUE_COST, MAX_VALUE_COST } from '../types/limits.js';
import type { Decree } from '../types/decree.js';
import { fitsDatagram, fitsLog } from '../types/value.js';
import { servesReads } from './reads.js';
import { lookUpRequest } from '../collections/sessions.js';
import type { Connection } from '../state/clients-state.js';
import { MessageType, type ClientConnectRequest, type ClientRequest } from '../types/message.js';

/**
 * The way that large values take (spec.md, "Large values"). All members have to know it, the log has to say so, and a
 * majority has to be reached by TCP: if a large value were proposed before, nothing behind it could be answered until
 * then. So requests with large values wait, and all others go on.
 */
type ClientContext = Pick<AgentState, 'clients' | 'learner' | 'proposer'>;

/** Whether a request can't be proposed yet because its value is large. The way is asked for then, once in a reign. */
export function awaitsTransport(
  agent: ClientContext,
  out: Outbox,
  { session }: Connection,
  message: ClientConnectRequest | ClientRequest,
): boolean {
  const { way } = agent.clients;
  if (agent.proposer.reign === undefined || way.said !== undefined || !isLargeRequest(message)) return false;
  // A read goes to no other agent.
  if (message.read === true && servesReads(agent)) return false;
  // Nor does one that was executed: it is answered, perhaps as soon as its entry is read back.
  if (lookUpRequest(agent.learner.sessions, session, message.request.no).kind !== 'new') return false;
  if (!way.asked) out.push({ type: 'open-way' });
  way.asked = true;
  return true;
}

function isLargeRequest(message: ClientConnectRequest | ClientRequest): message is ClientRequest {
  if (message.type !== MessageType.ClientRequest) return false;
  return !message.request.noset && !fitsDatagram(message.value);
}

/** Why a value isn't taken; undefined: it is. */
export function whyTooLarge(
  { clients }: ClientContext,
  message: ClientRequest,
  decree: Decree,
): string | undefined {
  if (!fitsLog(decree.value))
    return `the value exceeds the limit of ${MAX_LARGE_VALUE_COST} bytes as escaped JSON`;
  const refusal = clients.way.said?.refusal;
  if (refusal === undefined || !isLargeRequest(message)) return undefined;
  return `the value exceeds the current limit of ${MAX_VALUE_COST} bytes as escaped JSON: ${refusal}`;
}
