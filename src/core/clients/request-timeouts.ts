import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { expireWaiters } from './responses.js';
import { expireUnproposed } from './clients.js';
import { startTicking } from './connections.js';
import { detectOverload } from './fair-queue.js';
import { expireReads } from './reads.js';

/**
 * Handles one tick of the `requests` timer: ages all pending client requests and fails those that have timed
 * out.
 */
export function expireRequests(agent: AgentState, out: Outbox): void {
  agent.clients.ticking = false;
  const unproposed = expireUnproposed(agent, out);
  const waiters = expireWaiters(agent, out);
  const open = expireReads(agent, out);
  detectOverload(agent.clients);
  if (unproposed || waiters || open) startTicking(agent, out);
}
