import { requestNumber, type ClientId, type RequestNumber } from '../types/ids.js';
import { greatestNumber } from '../collections/sessions.js';
import type { AgentState } from '../state/state.js';

/**
 * The first unused request number of a session, as far as the leader knows: above every number that is
 * executed, forgotten, in flight or queued (spec.md, "Sessions"). Capped at the largest safe integer.
 */
export function unusedNumber(agent: Pick<AgentState, 'learner' | 'clients'>, id: ClientId): RequestNumber {
  const { proposed, queue } = agent.clients;
  let greatest = Math.max(greatestNumber(agent.learner.sessions, id), proposed.get(id)?.keys().at(-1) ?? 0);
  for (const { decree } of queue) if (decree.id === id && decree.no > greatest) greatest = decree.no;
  return requestNumber(Math.min(greatest + 1, Number.MAX_SAFE_INTEGER));
}
