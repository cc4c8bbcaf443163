import type { EventEmitter } from 'node:events';

/**
 * Limit on concurrent TLS handshakes in this process. Each costs milliseconds of CPU on both sides. If all
 * clients reconnected simultaneously after a leader failure, the delay would trigger needless hedged
 * attempts.
 */
export const MAX_HANDSHAKES = 32;

/** A handshake that takes longer is waiting for the peer and no longer counts against the limit. */
const COUNTED_MS = 100;

const waiting: (() => void)[] = [];
let under_way = 0;

/** Calls `connect` when a handshake slot is free, in FIFO order. */
export function inTurn(connect: () => void): void {
  waiting.push(connect);
  goOn();
}

/** Counts the handshake of a new connection against the limit. */
export function countHandshake(socket: EventEmitter): void {
  under_way++;
  const end = (): void => {
    clearTimeout(timer);
    socket.off('secureConnect', end).off('close', end);
    under_way--;
    goOn();
  };
  const timer = setTimeout(end, COUNTED_MS);
  socket.on('secureConnect', end).on('close', end);
}

function goOn(): void {
  while (under_way < MAX_HANDSHAKES) {
    const connect = waiting.shift();
    if (connect === undefined) return;
    connect();
  }
}
