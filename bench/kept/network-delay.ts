/**
 * Preloaded into a node to delay each datagram that it sends by BENCH_DELAY_MS, which needs no privilege.
 * Only values too large for a datagram use TCP, and are not delayed.
 */
import { Socket } from 'node:dgram';

const delay_ms = Number(process.env['BENCH_DELAY_MS']);
const prototype = Socket.prototype as unknown as { send: (this: Socket, ...words: unknown[]) => void };
const { send } = prototype;

prototype.send = function (bytes, ...rest) {
  const copy = Buffer.concat([bytes as Buffer | Buffer[]].flat());
  const due_ms = performance.now() + delay_ms;
  const attempt = (): void => {
    // A timer can expire up to a millisecond early.
    if (performance.now() < due_ms) return void setImmediate(attempt);
    try {
      send.call(this, copy, ...rest);
    } catch {
      // The node has closed the socket.
    }
  };
  setTimeout(attempt, delay_ms);
};
