import { servesReads } from '../../core/clients/reads.js';
import { lookUpRequest } from '../../core/collections/sessions.js';
import type { AgentState } from '../../core/state/state.js';
import { sameRequest, type Request } from '../../core/types/decree.js';
import { NO_CLIENT, type ConnectionId } from '../../core/types/ids.js';
import type { ClientRequest } from '../../core/types/message.js';

/**
 * Default for `--max-pending-bytes`: about 250,000 small alarms and calls. A full garbage collection and a fork each
 * stop the main thread for a time that grows with the heap, and with a million actions they can cause an election.
 */
export const MAX_PENDING_BYTES = 64 * 1024 * 1024;

/**
 * Returns the request if it would add a new entry to the log. Only such requests are refused while the
 * pending alarms and calls are at their limit. The refusal precedes the log, so it never affects a replay,
 * and no accepted alarm or call is dropped. Reads and retries of earlier requests proceed.
 */
export function asNewWrite(
  state: AgentState,
  connection: ConnectionId,
  { request, read }: ClientRequest,
): Request | undefined {
  if (request.noset || (read === true && servesReads(state))) return undefined;
  const { connections, proposed, queue } = state.clients;
  const known = connections.get(connection);
  const own = { ...request, id: request.id === NO_CLIENT ? (known?.session ?? NO_CLIENT) : request.id };
  // The core rejects a request without a session.
  if (own.id === NO_CLIENT) return undefined;
  const is_retry =
    lookUpRequest(state.learner.sessions, own.id, own.no).kind !== 'new' ||
    proposed.get(own.id)?.has(own.no) === true ||
    queue.some(({ decree }) => sameRequest(decree, own)) ||
    known?.waiting.some(({ message }) => message.request.no === own.no) === true;
  return is_retry ? undefined : own;
}
