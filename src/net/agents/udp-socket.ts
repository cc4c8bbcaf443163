import { createSocket, type Socket } from 'node:dgram';
import { isIP, isIPv6 } from 'node:net';
import type { Address } from '../../core/types/address.js';
import type { Log } from '../../common/logging.js';

/** Requested buffer size per direction: a few dozen full datagrams. The kernel may grant less. */
const SOCKET_BUFFER_BYTES = 4 * 1024 * 1024;

/**
 * Bytes that the kernel queues, charged to the socket buffer, for each neighbour whose hardware address is
 * unresolved (Linux: `unres_qlen_bytes`). With room for this per peer, offline peers cannot fill the buffer.
 */
const DEFAULT_BUFFER_BYTES = 212_992;

/** Creates a socket for the address's family. DNS is bypassed, because all addresses are already numeric. */
export function newUdpSocket({ address }: Address): Socket {
  return createSocket({
    type: isIPv6(address) ? 'udp6' : 'udp4',
    lookup: (host, _options, callback) => callback(null, host, isIP(host)),
  });
}

/**
 * Linux reduces a request above its limit. macOS refuses it, and its default send buffer is too small for the
 * largest datagram, so smaller sizes are tried too.
 */
export function enlargeBuffers(socket: Socket): void {
  for (let bytes = SOCKET_BUFFER_BYTES; bytes > DEFAULT_BUFFER_BYTES; bytes /= 2) {
    try {
      socket.setRecvBufferSize(bytes);
      socket.setSendBufferSize(bytes);
      return;
    } catch {
      // A smaller buffer also works, since lost datagrams are retransmitted.
    }
  }
}

/**
 * Warns if the send buffer is too small. The kernel doubles the requested size to account for its overhead.
 */
export function checkSendBuffer(socket: Socket, members: number, log: Log): void {
  const bytes = socket.getSendBufferSize();
  // NEIGHBOUR_BYTES for each member that may be offline (a minority), and once more for all online members.
  const enough_bytes = Math.ceil(members / 2) * DEFAULT_BUFFER_BYTES;
  if (bytes >= enough_bytes) return;
  log(
    'warn',
    'small-send-buffer',
    `the UDP send buffer has ${bytes} bytes, but a cluster of ${members} needs ` +
      `${enough_bytes} so that offline members cannot block the others; run: sysctl -w net.core.wmem_max=${enough_bytes / 2}`,
    { bytes, enough_bytes },
  );
}
