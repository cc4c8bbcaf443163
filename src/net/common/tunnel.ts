import type { Socket } from 'node:net';
import type { Address } from '../../core/types/address.js';
import { connectTo, type LocalEndpoint } from './hosts.js';

/** The first byte of a proxy tunnel (spec.md, "Proxy tunnels"). No JSON text starts with it. */
const TUNNEL = 0x02;

/** Detects a vanished primary while the tunnel is idle. */
const KEEP_ALIVE_MS = 30_000;

/**
 * Takes over the socket of a tunnel. Returns the function that closes the tunnel after its requests in
 * progress, or undefined if this node has no proxy.
 */
export type AcceptTunnel = (socket: Socket) => (() => void) | undefined;

/** Connects to another member's node port for a tunnel. The caller must wait for the first frame. */
export function dialTunnel(here: LocalEndpoint, peer: Address): Socket {
  const socket = connectTo(here, peer, { keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
  socket.on('error', () => undefined).write(Buffer.from([TUNNEL]));
  return socket;
}

/** Whether the first input of a connection asks for a tunnel. */
export function isTunnelRequest(chunk: Buffer): boolean {
  return chunk.length === 1 && chunk[0] === TUNNEL;
}
