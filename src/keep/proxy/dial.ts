/**
 * The socket options of the proxy, and short connection attempts that test whether a port has a listener. An
 * attempt always ends within its timeout, and a failed one leaves no socket open.
 */
import { connect, type Socket } from 'node:net';
import type { Address } from '../../core/types/address.js';

/** A machine that is off or partitioned does not respond to a connection attempt at all. */
export const DIAL_TIMEOUT_MS = 200;

/** The proxy terminates each connection, so it must detect dead clients in place of the program. */
const KEEP_ALIVE_MS = 30_000;

export const SOCKET_OPTIONS = {
  allowHalfOpen: true,
  noDelay: true,
  keepAlive: true,
  keepAliveInitialDelay: KEEP_ALIVE_MS,
} as const;

/** Resolves to undefined if the connection is refused or times out. */
export function dial({ address, port }: Address, timeout_ms = DIAL_TIMEOUT_MS): Promise<Socket | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host: address, port: Number(port), ...SOCKET_OPTIONS });
    const timer = setTimeout(() => end(undefined), timeout_ms);
    const end = (found: Socket | undefined): void => {
      clearTimeout(timer);
      if (found === undefined) socket.destroy();
      resolve(found);
    };
    socket.once('connect', () => end(socket));
    socket.once('error', () => end(undefined));
  });
}

export async function isListening(address: Address): Promise<boolean> {
  const socket = await dial(address);
  socket?.destroy();
  return socket !== undefined;
}
