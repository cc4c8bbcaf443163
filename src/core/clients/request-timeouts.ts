import type { Outbox } from '../state/outbox.js';
import type { AgentState } from '../state/state.js';
import { expireWaiters } from './responses.js';
import { expireUnproposed } from './clients.js';
import { startTicking } from './connections.js';
import { expireReads } from './reads.js';

/** A part of the request time-out is over: all that clients wait for grows older, and ends when its time is up. */
export function expireRequests(agent: AgentState, out: Outbox): void {
  agent.clients.ticking = false;
  const unproposed = expireUnproposed(agent, out);
  const waiters = expireWaiters(agent, out);
  const open = expireReads(agent, out);
  if (unproposed || waiters || open) startTicking(agent, out);
}
