import { createSocket, type Socket } from 'node:dgram';
import { isIP, isIPv6 } from 'node:net';
import type { Address } from '../../core/types/address.js';
import type { Log } from '../../common/logging.js';

/** Asked of the system for each direction: a burst of a few dozen full datagrams. It may give less. */
const SOCKET_BUFFER_BYTES = 4 * 1024 * 1024;

/**
 * What the system keeps, at the cost of the socket's buffer, for each neighbour whose hardware address it looks for (Linux:
 * `unres_qlen_bytes`). A buffer that holds it for all peers at once can't be filled by those that are off.
 */
const NEIGHBOUR_BYTES = 212_992;

/** One that is to be bound there. Whoever has a name has been looked up before. */
export function newUdpSocket({ address }: Address): Socket {
  return createSocket({
    type: isIPv6(address) ? 'udp6' : 'udp4',
    lookup: (host, _options, callback) => callback(null, host, isIP(host)),
  });
}

export function enlargeBuffers(socket: Socket): void {
  try {
    socket.setRecvBufferSize(SOCKET_BUFFER_BYTES);
    socket.setSendBufferSize(SOCKET_BUFFER_BYTES);
  } catch {
    // The system's default serves too: what a burst loses is retransmitted.
  }
}

/** The system counts what it keeps beside each datagram, too, and doubles what it was asked for on that account. */
export function checkSendBuffer(socket: Socket, members: number, log: Log): void {
  const bytes = socket.getSendBufferSize();
  // What all may hold that can be off while the others go on, and as much for those.
  const enough_bytes = Math.ceil(members / 2) * NEIGHBOUR_BYTES;
  if (bytes >= enough_bytes) return;
  log(
    'warn',
    'small-send-buffer',
    `the system gives ${bytes} bytes for what waits to be sent, where a cluster of ${members} should have ` +
      `${enough_bytes}, lest machines that are off hold up the others: sysctl -w net.core.wmem_max=${enough_bytes / 2}`,
    { bytes, enough_bytes },
  );
}
