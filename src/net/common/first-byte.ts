import type { Socket } from 'node:net';
import { SEALED } from '../../keys/seal.js';
import { isLinkProbe } from './link-probe.js';

/** The first byte of a TLS handshake (RFC 8446, 5.1). */
const TLS_HANDSHAKE = 0x16;

/** The protocol of a connection: agent authentication, client TLS, or plaintext. */
export type Caller = 'agent' | 'tls' | 'plain';

/**
 * Detects a connection's protocol from its first byte. Only an agent's marker byte is consumed. The callback
 * must attach its socket listeners synchronously. It is not called if the connection fails or stays idle;
 * `UnauthenticatedConnections` bounds that time.
 */
export function onFirstByte(socket: Socket, onDetected: (caller: Caller) => void): void {
  socket.once('readable', () => {
    const chunk = socket.read() as Buffer | null;
    // A port probe closed the connection without sending anything.
    if (chunk === null && socket.readableEnded) return void socket.destroy();
    // The end of the connection tells the sender of a probe that all of it has arrived.
    if (chunk !== null && isLinkProbe(chunk)) return void socket.once('end', () => socket.end()).resume();
    const is_agent = chunk?.[0] === SEALED;
    // Unshift in one piece, because the error for a foreign protocol depends on the following bytes.
    const left = is_agent ? chunk.subarray(1) : chunk;
    if (left !== null && left.length > 0) socket.unshift(left);
    if (is_agent) onDetected('agent');
    else onDetected(chunk?.[0] === TLS_HANDSHAKE ? 'tls' : 'plain');
  });
}
