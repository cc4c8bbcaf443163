import { MAX_READS_SUBMITTED } from '../types/limits.js';
import type { ClientsState } from './clients-state.js';

/**
 * The number of further writes that the leader may propose for its application (spec.md, "Overload").
 *
 * A write occupies the window until its client gets a response or a timeout. The window therefore opens again
 * even if the application never responds, and a stalled application is sent one window per request timeout.
 */
export function roomForWrites({ answers }: ClientsState): number {
  if (answers.window === undefined || answers.app === 'none') return Infinity;
  return Math.max(0, answers.window.writes - answers.waiters.size);
}

/** The number of further reads that may be passed to the application. */
export function roomForReads(clients: ClientsState): number {
  return Math.max(0, readWindow(clients) - clients.reads.submitted.size);
}

/** Whether the application is too slow for the usual number of pending reads. */
export function limitsReads(clients: ClientsState): boolean {
  return readWindow(clients) < MAX_READS_SUBMITTED;
}

/** Whether queued reads wait for the application, and not only for a leadership check. */
export function readsAwaitApp(clients: ClientsState): boolean {
  return limitsReads(clients) && clients.reads.submitted.size > 0;
}

function readWindow({ answers }: ClientsState): number {
  return Math.min(MAX_READS_SUBMITTED, answers.window?.reads ?? Infinity);
}

/** The number of requests that wait because the application has no capacity for them. */
export function queuedForApp(clients: ClientsState): number {
  const writes = roomForWrites(clients) === 0 ? clients.queue.length : 0;
  return writes + (readsAwaitApp(clients) ? clients.reads.waiting.length : 0);
}
