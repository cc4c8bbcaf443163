import type { RequestListener } from 'node:http';
import type { Socket } from 'node:net';

/** Each waiting request occupies memory. A client that sends more ahead of its responses is disconnected. */
export const MAX_PIPELINED = 128;

/**
 * Returns a listener that serves a connection's requests one at a time. Node.js emits pipelined requests as it
 * parses them, so a read could otherwise overtake the write before it. A request whose connection closes while
 * it waits is never served.
 */
export function inOrder(serve: RequestListener): RequestListener {
  const waiting = new WeakMap<Socket, number>();
  return (request, response) => {
    if (response.socket !== null) return serve(request, response);
    const { socket } = request;
    const count = (waiting.get(socket) ?? 0) + 1;
    waiting.set(socket, count);
    if (count > MAX_PIPELINED) socket.destroy();
    // Node.js assigns the socket when the previous response is complete.
    response.once('socket', () => {
      waiting.set(socket, (waiting.get(socket) ?? 0) - 1);
      if (!socket.destroyed) process.nextTick(serve, request, response);
    });
  };
}
