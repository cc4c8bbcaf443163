import { connect, isIP, isIPv6, type Socket, type TcpNetConnectOpts } from 'node:net';
import { networkInterfaces } from 'node:os';
import { TLSSocket } from 'node:tls';
import { formatAddress, isDotted, type Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';

/** Prefix of an IPv4-mapped IPv6 address. */
const MAPPED = '::ffff:';

/** Removes the prefix from an IPv4-mapped address. */
export function plainHost(shown: string): string {
  const rest = shown.startsWith(MAPPED) ? shown.slice(MAPPED.length) : shown;
  return isIP(rest) === 0 ? shown : rest;
}

/** Maps an IPv4 address to IPv6 if the socket at `here` requires it. */
export function hostFor(here: Address, host: string): string {
  return isIPv6(here.address) && !isIPv6(host) ? MAPPED + host : host;
}

/** Whether this is an IP address rather than a host name. */
export function isNumeric({ address }: Address): boolean {
  return isIP(address) !== 0;
}

/** Whether binding this address listens on all interfaces. */
export function isWildcard({ address }: Address): boolean {
  return address === '::' || address === '0.0.0.0';
}

/** Whether the address is reachable only from the same machine. */
export function isLoopback({ address }: Address): boolean {
  return address.startsWith('127.') || address === '::1' || address === 'localhost';
}

/**
 * Whether this is an IPv6 link-local address, which is unusable without a zone id. Some systems return one
 * first when resolving their own host name.
 */
export function isLinkLocal(host: string): boolean {
  return /^fe[89ab][\da-f]:/i.test(host);
}

/** A node's numeric address, and its means of authenticating to and locating other agents. */
export interface LocalEndpoint extends Address {
  /** Starts mutual authentication on an outgoing connection to an agent. */
  readonly prove?: ((socket: Socket, peer: Address) => Socket) | undefined;
  /** Returns an agent's last known numeric address. Its host name may now resolve elsewhere. */
  readonly find?: (agent: AgentIndex) => Address | undefined;
}

/** Opens a TCP connection to another agent, authenticated if `here.prove` is set. */
export function connectTo(
  here: LocalEndpoint,
  peer: Address,
  options: Partial<TcpNetConnectOpts> = {},
): Socket {
  const socket = connect({
    host: peer.address,
    port: Number(peer.port),
    noDelay: true,
    ...connectFrom(here),
    ...options,
  });
  return here.prove?.(socket, peer) ?? socket;
}

/** Calls back when the connection, including any TLS handshake, is established. */
export function onceConnected(socket: Socket, call: () => void): void {
  socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', call);
}

/** Returns options that bind the source address to `here`, by which peers identify this node. */
export function connectFrom(here: Address): { readonly localAddress?: string } {
  return isNumeric(here) && !isWildcard(here) ? { localAddress: here.address } : {};
}

/** Returns the address for a message's sender fields, or undefined if it cannot be used there. */
export function signatureOf(here: Address): Address | undefined {
  return isDotted(here) ? here : undefined;
}

/** Formats the remote address and port. */
export function remoteOf({ remoteAddress = '?', remotePort = 0 }: Socket): string {
  return formatAddress({ address: plainHost(remoteAddress), port: String(remotePort) });
}

/**
 * Whether the connection comes from loopback or from the address that it was made to. The latter cannot be
 * spoofed: the kernel drops external packets with a local source address and would route replies locally.
 */
export function isLocal({ remoteAddress = '', localAddress }: Socket): boolean {
  return plainHost(remoteAddress).startsWith('127.') || remoteAddress === localAddress;
}

/** Whether a socket that is bound to `bound` receives the datagrams sent to `target`. */
export function receivesAt(bound: Address, target: Address): boolean {
  if (bound.port !== target.port) return false;
  if (!isWildcard(bound)) return bound.address === target.address;
  const own = Object.values(networkInterfaces()).flatMap((addresses = []) => addresses);
  return isLoopback(target) || own.some(({ address }) => address === target.address);
}
