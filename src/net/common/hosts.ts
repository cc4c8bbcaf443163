import { connect, isIP, isIPv6, type Socket, type TcpSocketConnectOpts } from 'node:net';
import { TLSSocket } from 'node:tls';
import { formatAddress, isDotted, type Address } from '../../core/types/address.js';
import type { AgentIndex } from '../../core/types/ids.js';

/** How a socket for IPv6 shows IPv4 addresses, and wants them. */
const MAPPED = '::ffff:';

/** An address as people write it, whatever kind of socket has shown it. */
export function plainHost(shown: string): string {
  const rest = shown.startsWith(MAPPED) ? shown.slice(MAPPED.length) : shown;
  return isIP(rest) === 0 ? shown : rest;
}

/** The same address as a socket at `here` wants it. */
export function hostFor(here: Address, host: string): string {
  return isIPv6(here.address) && !isIPv6(host) ? MAPPED + host : host;
}

/** Whether this is no name, which would have to be looked up. */
export function isNumeric({ address }: Address): boolean {
  return isIP(address) !== 0;
}

/** Whether whoever listens there listens on all interfaces. */
export function isWildcard({ address }: Address): boolean {
  return address === '::' || address === '0.0.0.0';
}

/** Whether it is reached from its own machine only. */
export function isLoopback({ address }: Address): boolean {
  return address.startsWith('127.') || address === '::1' || address === 'localhost';
}

/**
 * Whether this counts on one network only, and names none: a machine that has several can neither listen nor connect there. Some
 * systems answer it first when they are asked for the machine's own name.
 */
export function isLinkLocal(host: string): boolean {
  return /^fe[89ab][\da-f]:/i.test(host);
}

/** Where a node is, by number, and how it shows to others that it is one, if that is asked. */
export interface LocalEndpoint extends Address {
  /** Goes on with a connection to an agent, which then begins with a proof on both sides. */
  readonly prove?: ((socket: Socket, peer: Address) => Socket) | undefined;
  /** Where another agent was found last, by number: its name may lead elsewhere by now, or to somebody else. */
  readonly find?: (agent: AgentIndex) => Address | undefined;
}

/** A connection to another agent. */
export function connectTo(
  here: LocalEndpoint,
  peer: Address,
  options: Partial<TcpSocketConnectOpts> = {},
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

/** Calls back when something can be said to the agent at the other end. */
export function onceConnected(socket: Socket, call: () => void): void {
  socket.once(socket instanceof TLSSocket ? 'secureConnect' : 'connect', call);
}

/** How a node at `here` connects to another one: from its own address, by which it is known there. */
export function connectFrom(here: Address): { readonly localAddress?: string } {
  return isNumeric(here) && !isWildcard(here) ? { localAddress: here.address } : {};
}

/** What can stand as sender in what is said from there; undefined: nothing. */
export function signatureOf(here: Address): Address | undefined {
  return isDotted(here) ? here : undefined;
}

/** Who is at the other end, as people write it. */
export function remoteOf({ remoteAddress = '?', remotePort = 0 }: Socket): string {
  return formatAddress({ address: plainHost(remoteAddress), port: String(remotePort) });
}

/**
 * Who comes over the loopback is on this machine, and so is who has the very address that was connected to: the system
 * lets no packet in that claims to be from itself, and an answer to one would never leave.
 */
export function isLocal({ remoteAddress = '', localAddress }: Socket): boolean {
  return plainHost(remoteAddress).startsWith('127.') || remoteAddress === localAddress;
}
