/** Chooses a proxy port and a proxy mode for each port of the program. */
import { connect } from 'node:net';
import type { Address } from '../../index.js';
import { isLoopback } from '../../net/common/hosts.js';
import type { Listener, RunningProcess } from './running-process.js';

/** Makes the proxy's port recognizable, as 15432 for 5432. */
const PROXY_PORT_OFFSET = 10_000;

/** Linux assigns the ports from here on to outgoing connections. */
const FIRST_EPHEMERAL_PORT = 32_768;

const PROBE_TIMEOUT_MS = 5_000;

/** Without a Host header, which Redis would log as an attack. */
const PROBE = 'HEAD / HTTP/1.0\r\n\r\n';

/** The connection preface of HTTP/2, with an empty SETTINGS frame. A server of HTTP/1 rejects it. */
const HTTP2_PROBE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0';

/** Enough for a status code, and for the header of an HTTP/2 frame. */
const RESPONSE_BYTES = 'HTTP/1.1 200'.length;

/** The loopback address that reaches each bound address. The proxy connects to no other. */
const LOOPBACK_FOR: Readonly<Record<string, string>> = {
  '127.0.0.1': '127.0.0.1',
  '0.0.0.0': '127.0.0.1',
  '::1': '::1',
  '::': '::1',
};

export interface ProxiedPort {
  readonly port: number;
  readonly proxy_port: number;
  /** Undefined without `--probe`. */
  readonly is_http: boolean | undefined;
}

/** Returns the first port from `preferred` on that is not in `used`, and adds it. */
export function allocatePort(preferred: number, used: Set<number>): number {
  let port =
    preferred < FIRST_EPHEMERAL_PORT ? preferred : PROXY_PORT_OFFSET + (preferred % PROXY_PORT_OFFSET);
  while (used.has(port)) port++;
  used.add(port);
  return port;
}

/** Returns the addresses at which other machines can reach the program without the proxy. */
export function exposedAddresses({ listeners }: RunningProcess): Address[] {
  return listeners
    .map(({ host, port }) => ({ address: host, port: String(port) }))
    .filter((address) => !isLoopback(address));
}

export function proxiedPorts(
  { listeners }: RunningProcess,
  used: Set<number>,
  probes: boolean,
): Promise<ProxiedPort[]> {
  const reachable = new Map<number, string>();
  for (const { host, port } of listeners.toSorted((a, b) => a.port - b.port)) {
    const loopback = LOOPBACK_FOR[host];
    if (loopback !== undefined && !reachable.has(port)) reachable.set(port, loopback);
  }
  return Promise.all(
    [...reachable].map(async ([port, host]) => ({
      port,
      proxy_port: allocatePort(port + PROXY_PORT_OFFSET, used),
      is_http: probes ? await servesHttp({ host, port }) : undefined,
    })),
  );
}

/**
 * Whether the port serves HTTP/1 and nothing else that the probes can detect. TCP mode suits every protocol, so
 * any doubt yields false. Many TLS servers reject plain text with status 400. A server such as etcd also accepts
 * HTTP/2 on the same port, for gRPC, which HTTP mode would not forward.
 */
export async function servesHttp(listener: Listener): Promise<boolean> {
  if (!/^HTTP\/1\.[01] (?!400)\d{3}/.test(await responseTo(PROBE, listener))) return false;
  const is_settings_frame = (await responseTo(HTTP2_PROBE, listener)).startsWith('\x04\0\0\0\0\0', 3);
  return !is_settings_frame;
}

/** Resolves to the first bytes of the response, if there is one. */
function responseTo(request: string, listener: Listener): Promise<string> {
  return new Promise((resolve) => {
    let response = '';
    const socket = connect({ ...listener, signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk) => {
      response += chunk.toString('latin1');
      if (response.length >= RESPONSE_BYTES) socket.destroy();
    });
    socket.on('close', () => resolve(response));
    socket.write(request);
  });
}
