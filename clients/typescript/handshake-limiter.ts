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
let in_progress = 0;

/** Calls `connect` when a handshake slot is free, in FIFO order. */
export function withHandshakeSlot(connect: () => void): void {
  waiting.push(connect);
  admitWaiting();
}

/** Counts the handshake of a new connection against the limit. */
export function countHandshake(socket: EventEmitter): void {
  in_progress++;
  const end = (): void => {
    clearTimeout(timer);
    socket.off('secureConnect', end).off('close', end);
    in_progress--;
    admitWaiting();
  };
  const timer = setTimeout(end, COUNTED_MS);
  socket.on('secureConnect', end).on('close', end);
}

function admitWaiting(): void {
  while (in_progress < MAX_HANDSHAKES) {
    const connect = waiting.shift();
    if (connect === undefined) return;
    connect();
  }
}
