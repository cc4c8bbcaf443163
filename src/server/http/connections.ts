import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';

/**
 * Limits the connections of an HTTP server. At the limit, a new connection evicts the one on which the server
 * has waited longest for the client to send a request or read a response. A health check therefore succeeds
 * however many connections are idle.
 */
export class HttpConnections {
  readonly #max: number;
  readonly #onLimitReached: () => void;
  /** Connections on which the server is waiting for the client, longest wait first. */
  readonly #waiting = new Set<Socket>();
  /** Connections with requests being processed, and the number of those requests. */
  readonly #busy = new Map<Socket, number>();

  constructor(max: number, onLimitReached: () => void) {
    this.#max = max;
    this.#onLimitReached = onLimitReached;
  }

  get size(): number {
    return this.#waiting.size + this.#busy.size;
  }

  /** Registers a new connection. */
  enter(socket: Socket): void {
    if (this.size >= this.#max) {
      this.#onLimitReached();
      const [longest = socket] = this.#waiting;
      this.#waiting.delete(longest);
      longest.destroy();
      if (longest === socket) return;
    }
    this.#waiting.add(socket);
    socket.once('close', () => {
      this.#waiting.delete(socket);
      this.#busy.delete(socket);
    });
  }

  /**
   * Registers a request. Its connection cannot be evicted from the end of the body until `answered` is
   * called.
   */
  serve(socket: Socket, request: IncomingMessage): { readonly answered: () => void } {
    let state: 'arriving' | 'served' | 'answered' = 'arriving';
    const begin = (): void => {
      if (state !== 'arriving' || socket.destroyed) return;
      state = 'served';
      this.#waiting.delete(socket);
      this.#busy.set(socket, (this.#busy.get(socket) ?? 0) + 1);
    };
    const answered = (): void => {
      const was_served = state === 'served';
      state = 'answered';
      const others = (this.#busy.get(socket) ?? 0) - 1;
      if (was_served && others > 0) this.#busy.set(socket, others);
      else if (was_served && this.#busy.delete(socket)) this.#waiting.add(socket);
    };
    const { headers } = request;
    const has_body = headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined;
    if (!has_body) begin();
    else {
      request.once('end', begin);
      // Activity moves the connection to the back of the eviction order.
      if (this.#waiting.delete(socket)) this.#waiting.add(socket);
    }
    return { answered };
  }
}
