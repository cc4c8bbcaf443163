/**
 * The order and the timeouts of requests that wait for the application (spec.md, "Overload"). Writes and reads
 * have separate queues with the same rules.
 *
 * Connections take turns, so that one with many requests does not starve the others. Only the oldest request
 * of each connection ages. A long pipeline is therefore slowed, and does not fail while it advances. If more
 * connections wait than the window has places, they mostly wait for each other, and all their requests age.
 */
import type { ConnectionId } from '../types/ids.js';
import { limitsReads, readsAwaitApp, roomForReads, roomForWrites } from '../state/app-window.js';
import type { ClientsState } from '../state/clients-state.js';
import type { Read } from '../state/reads-state.js';
import { TICKS_PER_TIMEOUT } from './connections.js';

/**
 * The wait during an overload. A long queue would then only add latency, and would outlast the overload.
 */
const OVERLOAD_TICKS = 2;

interface QueuedRequest {
  readonly connection: ConnectionId;
  ticks: number;
}

/** Reorders `queue` to the first request of each connection, then the second of each, and so on. */
export function interleave(queue: QueuedRequest[]): void {
  const counts = new Map<ConnectionId, number>();
  const turns: QueuedRequest[][] = [];
  for (const request of queue) {
    const turn = counts.get(request.connection) ?? 0;
    counts.set(request.connection, turn + 1);
    if (turn === turns.length) turns.push([]);
    turns[turn]?.push(request);
  }
  queue.splice(0, queue.length, ...turns.flat());
}

/** Removes and returns the queued reads for which the application has room. */
export function takeReads(clients: ClientsState): Read[] {
  const { waiting } = clients.reads;
  const room = roomForReads(clients);
  if (!limitsReads(clients)) return waiting.splice(0, room);
  if (room < waiting.length) interleave(waiting);
  const taken = waiting.splice(0, room);
  // Otherwise a read that has waited for long would be executed just after its timeout.
  for (const read of taken) read.ticks = 0;
  return taken;
}

function isContended(queue: readonly QueuedRequest[], window: number): boolean {
  return new Set(queue.map(({ connection }) => connection)).size > window;
}

/**
 * Begins or ends an overload; call at each tick. Clients that reconnect after a few seconds never time out in
 * the queue, so a queue that stays contended for a request timeout is an overload too.
 */
export function detectOverload(clients: ClientsState): void {
  const { queue, reads, answers, contended_ticks = 0 } = clients;
  if (answers.window === undefined) return;
  const is_contended =
    (roomForWrites(clients) === 0 && isContended(queue, answers.window.writes)) ||
    (readsAwaitApp(clients) && isContended(reads.waiting, answers.window.reads));
  clients.contended_ticks = is_contended ? contended_ticks + 1 : 0;
  if (clients.contended_ticks >= TICKS_PER_TIMEOUT) clients.is_overloaded = true;
  if (queue.length + reads.waiting.length === 0) clients.is_overloaded = false;
}

/**
 * Ages the queue, and removes and returns all requests of the connections whose oldest has waited too long, so
 * that none of them overtakes it. `window` is set if the queue waits for the application.
 */
export function expireQueue<Request extends QueuedRequest>(
  clients: Pick<ClientsState, 'is_overloaded'>,
  queue: Request[],
  window: number | undefined,
): Request[] {
  const is_app_full = window !== undefined;
  const max_ticks = is_app_full && clients.is_overloaded === true ? OVERLOAD_TICKS : TICKS_PER_TIMEOUT;
  const oldest = new Map<ConnectionId, Request>();
  for (const request of queue) if (!oldest.has(request.connection)) oldest.set(request.connection, request);
  const is_contended = is_app_full && isContended(queue, window);
  for (const request of is_contended ? queue : oldest.values()) request.ticks++;
  const isExpired = ({ connection }: Request): boolean => (oldest.get(connection)?.ticks ?? 0) > max_ticks;
  const expired = queue.filter(isExpired);
  if (expired.length === 0) return expired;
  queue.splice(0, queue.length, ...queue.filter((request) => !isExpired(request)));
  if (is_app_full) clients.is_overloaded = true;
  return expired;
}
