import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6, SocketAddress } from 'node:net';
import { hasCode } from '../../common/errors.js';

/** These errors are a property of the address. Any other, such as `EMFILE`, is a failure of the check. */
const UNUSABLE = ['EADDRNOTAVAIL', 'EAFNOSUPPORT', 'ENETUNREACH', 'EHOSTUNREACH', 'EINVAL', 'EACCES'];

/**
 * Returns the source address of packets to `host` from a socket that is bound to `from`, or undefined if
 * there is no route. Connecting a UDP socket selects a route without sending a packet.
 */
export async function sourceAddress(host: string, from?: string): Promise<string | undefined> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    await once(socket.bind(0, from), 'listening');
    socket.connect(1, host);
    await once(socket, 'connect');
    return socket.address().address;
  } catch (error) {
    if (UNUSABLE.some((code) => hasCode(error, code))) return undefined;
    throw error;
  } finally {
    socket.close();
  }
}

/**
 * Whether this machine has the IP address `host`. Rejects if the check fails. `os.networkInterfaces` omits
 * links without a carrier, and a bind alone proves nothing under `ip_nonlocal_bind`, which load balancers
 * often need.
 */
export async function hasAddress(host: string): Promise<boolean> {
  if ((await sourceAddress(host, host)) === undefined) return false;
  if (!isIPv6(host)) return true;
  // IPv6 also routes from a foreign address, but selects the destination as the source only if it is local.
  return (await sourceAddress(host)) === new SocketAddress({ address: host, family: 'ipv6' }).address;
}
