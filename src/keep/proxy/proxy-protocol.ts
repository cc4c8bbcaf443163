/**
 * HAProxy's PROXY protocol, in which a header at the start of a connection carries the client's address. The
 * proxy writes it to the program (`--front-mode proxy-v1` or `proxy-v2`), and reads it from a load balancer
 * (`--front-accept-proxy`). Reading is bounded in size and time, and consumes no byte after the header. The
 * caller must check that the sender is trusted.
 */
import { isIP, isIPv4, SocketAddress, type Socket } from 'node:net';
import { addressBytes } from '../../common/address-bytes.js';
import { plainHost } from '../../net/common/hosts.js';

/** The two ends of a client's connection: the client, and the address to which it connected. */
export interface Endpoints {
  readonly address: string;
  readonly port: number;
  readonly local_address: string;
  readonly local_port: number;
}

const V1_PREFIX = Buffer.from('PROXY ');
const V1_MAX_BYTES = 107;
const V2_SIGNATURE = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');
const V2_FIXED_BYTES = 16;
const V2 = { local: 0x20, proxy: 0x21, tcp4: 0x11, tcp6: 0x21 } as const;

/** A load balancer sends the header at once. The size leaves room for extensions, which are ignored. */
const HEADER_TIMEOUT_MS = 5_000;
const V2_MAX_BYTES = 16 * 1024;

/** Returns undefined if the client has already disconnected. */
export function endpointsOf(socket: Socket): Endpoints | undefined {
  const { remoteAddress, remotePort = 0, localAddress, localPort = 0 } = socket;
  if (remoteAddress === undefined || localAddress === undefined) return undefined;
  return {
    address: canonical(remoteAddress),
    port: remotePort,
    local_address: canonical(localAddress),
    local_port: localPort,
  };
}

/** Removes the IPv4-mapped prefix and the zone. */
function canonical(address: string): string {
  return plainHost(address.split('%')[0] ?? '');
}

/** Returns the header of HAProxy's PROXY protocol that announces this client. */
export function formatProxyHeader(version: 1 | 2, client: Endpoints): Buffer {
  const is_v4 = isIPv4(client.address) && isIPv4(client.local_address);
  const hosts = [client.address, client.local_address]
    .map(canonical)
    .map((host) => (!is_v4 && isIPv4(host) ? `::ffff:${host}` : host));
  if (version === 1) {
    return Buffer.from(
      `PROXY TCP${is_v4 ? 4 : 6} ${hosts.join(' ')} ${client.port} ${client.local_port}\r\n`,
    );
  }
  const ports = Buffer.alloc(4);
  ports.writeUInt16BE(client.port);
  ports.writeUInt16BE(client.local_port, 2);
  const body = Buffer.concat([...hosts.map(addressBytes), ports]);
  return Buffer.concat([
    V2_SIGNATURE,
    Buffer.from([V2.proxy, is_v4 ? V2.tcp4 : V2.tcp6, 0, body.length]),
    body,
  ]);
}

interface ProxyHeader {
  readonly length: number;
  /** Undefined for the load balancer's own connections, such as health checks. */
  readonly client: Endpoints | undefined;
}

type ParsedHeader = ProxyHeader | 'incomplete' | 'invalid';

/** Parses a header of either version at the beginning of `bytes`. */
export function parseProxyHeader(bytes: Buffer): ParsedHeader {
  const startsWith = (prefix: Buffer): boolean =>
    bytes.subarray(0, prefix.length).equals(prefix.subarray(0, bytes.length));
  if (startsWith(V1_PREFIX)) return parseV1(bytes);
  return startsWith(V2_SIGNATURE) ? parseV2(bytes) : 'invalid';
}

function parseV1(bytes: Buffer): ParsedHeader {
  const end = bytes.subarray(0, V1_MAX_BYTES).indexOf('\r\n');
  if (end < 0) return bytes.length < V1_MAX_BYTES ? 'incomplete' : 'invalid';
  const [, family, address = '', local = '', ...ports] = bytes.toString('latin1', 0, end).split(' ');
  if (family === 'UNKNOWN') return { length: end + 2, client: undefined };
  const is_valid =
    [address, local].every((host) => isIP(host) !== 0 && family === `TCP${isIP(host)}`) &&
    ports.length === 2 &&
    ports.every((port) => /^\d{1,5}$/.test(port) && Number(port) <= 0xffff);
  if (!is_valid) return 'invalid';
  const [port = 0, local_port = 0] = ports.map(Number);
  const client = { address: canonical(address), port, local_address: canonical(local), local_port };
  return { length: end + 2, client };
}

function parseV2(bytes: Buffer): ParsedHeader {
  if (bytes.length < V2_FIXED_BYTES) return 'incomplete';
  const command = bytes[12];
  const family = bytes[13];
  const length = V2_FIXED_BYTES + bytes.readUInt16BE(14);
  if ((command !== V2.local && command !== V2.proxy) || length > V2_MAX_BYTES) return 'invalid';
  if (bytes.length < length) return 'incomplete';
  if (command === V2.local || (family !== V2.tcp4 && family !== V2.tcp6)) {
    return { length, client: undefined };
  }
  const size = family === V2.tcp4 ? 4 : 16;
  const body = bytes.subarray(V2_FIXED_BYTES, length);
  if (body.length < 2 * size + 4) return 'invalid';
  const client = {
    address: formatHost(body.subarray(0, size)),
    port: body.readUInt16BE(2 * size),
    local_address: formatHost(body.subarray(size, 2 * size)),
    local_port: body.readUInt16BE(2 * size + 2),
  };
  return { length, client };
}

function formatHost(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join('.');
  const address = bytes.toString('hex').replaceAll(/.{4}(?=.)/g, '$&:');
  return canonical(new SocketAddress({ address, family: 'ipv6' }).address);
}

/**
 * Reads the header from a socket, which is then paused with the rest of its input. `onDone` receives `closed`
 * if the connection ends without any data, as after a port check.
 */
export function readProxyHeader(
  socket: Socket,
  onDone: (header: ProxyHeader | 'invalid' | 'closed') => void,
): void {
  let bytes = Buffer.alloc(0);
  const finish = (header: ProxyHeader | 'invalid' | 'closed'): void => {
    clearTimeout(timer);
    socket.off('data', onData).off('end', onEnd).off('close', onEnd).pause();
    if (typeof header !== 'string' && header.length < bytes.length) {
      socket.unshift(bytes.subarray(header.length));
    }
    onDone(header);
  };
  const onData = (chunk: Buffer): void => {
    bytes = Buffer.concat([bytes, chunk]);
    const header = parseProxyHeader(bytes);
    if (header !== 'incomplete') finish(header);
  };
  const onEnd = (): void => finish(bytes.length === 0 ? 'closed' : 'invalid');
  const timer = setTimeout(finish, HEADER_TIMEOUT_MS, 'invalid');
  socket.on('data', onData).on('end', onEnd).on('close', onEnd).resume();
}
