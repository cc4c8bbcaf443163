import type { Socket } from 'node:net';
import { afterPolling } from './after-polling.js';

/** `silent`: the client timed out. `crowded`: newer connections displaced it. */
export type EvictionReason = 'silent' | 'crowded';

/**
 * Tracks connections that have not authenticated. They have their own limit, separate from the client slots;
 * when it is exceeded, the oldest is closed.
 */
export class UnauthenticatedConnections {
  /** In arrival order. */
  readonly #timers = new Map<Socket, NodeJS.Timeout>();
  readonly #max: number;
  readonly #onEvicted: (why: EvictionReason) => void;

  constructor(max: number, onPutOut: (why: EvictionReason) => void) {
    this.#max = max;
    this.#onEvicted = onPutOut;
  }

  get size(): number {
    return this.#timers.size;
  }

  /** Sets the timeout for a connection's next step. Resetting it does not change the eviction order. */
  setTimeout(socket: Socket, timeout_ms: number): void {
    const earlier = this.#timers.get(socket);
    clearTimeout(earlier);
    const timer = setTimeout(() => {
      afterPolling(() => {
        if (this.#timers.get(socket) === timer) this.#evict(socket, 'silent');
      });
    }, timeout_ms);
    this.#timers.set(socket, timer);
    if (earlier !== undefined) return;
    socket.once('close', () => this.know(socket));
    const [oldest] = this.#timers.keys();
    if (this.size > this.#max && oldest !== undefined) this.#evict(oldest, 'crowded');
  }

  /** Stops tracking a connection. */
  know(socket: Socket): void {
    clearTimeout(this.#timers.get(socket));
    this.#timers.delete(socket);
  }

  #evict(socket: Socket, why: EvictionReason): void {
    this.know(socket);
    socket.destroy();
    this.#onEvicted(why);
  }
}
