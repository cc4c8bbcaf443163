import type { Socket } from 'node:net';
import { afterPolling } from './after-polling.js';

/** Why a connection was closed: its client took too long, or others came. */
export type EvictionReason = 'silent' | 'crowded';

/**
 * Connections whose clients have not shown yet who they are. They take no known client's place: a limited number of them may stand
 * beside the known ones, and when one more comes, the one that has waited longest is closed.
 */
export class UnauthenticatedConnections {
  /** In the order in which they came. */
  readonly #timers = new Map<Socket, NodeJS.Timeout>();
  readonly #max: number;
  readonly #onPutOut: (why: EvictionReason) => void;

  constructor(max: number, onPutOut: (why: EvictionReason) => void) {
    this.#max = max;
    this.#onPutOut = onPutOut;
  }

  get size(): number {
    return this.#timers.size;
  }

  /** Gives a connection so long for the next step. A connection that gets time again keeps its place in the order. */
  give(socket: Socket, timeout_ms: number): void {
    const earlier = this.#timers.get(socket);
    clearTimeout(earlier);
    const timer = setTimeout(() => {
      afterPolling(() => {
        if (this.#timers.get(socket) === timer) this.#putOut(socket, 'silent');
      });
    }, timeout_ms);
    this.#timers.set(socket, timer);
    if (earlier !== undefined) return;
    socket.once('close', () => this.know(socket));
    const [oldest] = this.#timers.keys();
    if (this.size > this.#max && oldest !== undefined) this.#putOut(oldest, 'crowded');
  }

  /** The client of this connection is known now. */
  know(socket: Socket): void {
    clearTimeout(this.#timers.get(socket));
    this.#timers.delete(socket);
  }

  #putOut(socket: Socket, why: EvictionReason): void {
    this.know(socket);
    socket.destroy();
    this.#onPutOut(why);
  }
}
