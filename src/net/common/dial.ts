import { connect, type Socket, type TcpNetConnectOpts } from 'node:net';
import type { Address } from '../../core/types/address.js';
import type { Credentials } from '../../keys/credentials.js';

/**
 * Connects to a node as a client of it: over TLS if there is something to show, and in plain text if not. `onceConnected` tells
 * when it has proved to be of the cluster.
 */
export function dial(
  { address, port }: Address,
  credentials: Credentials | undefined,
  options: Partial<TcpNetConnectOpts> = {},
): Socket {
  const all = { ...options, host: address, port: Number(port) };
  return credentials?.connect(all) ?? connect(all);
}

/** Why no connection came about: of a name with several addresses, what each of them has said. */
export function reasonOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message;
  return error.errors.map((one) => (one instanceof Error ? one.message : String(one))).join(', ');
}

/** What the first message of a connection says of who sends it. */
export function tokenOf(credentials: Credentials | undefined): { readonly token?: string } {
  return credentials === undefined ? {} : { token: credentials.token };
}

/** A node's refusal, and what it leaves open to those who have shown nothing. */
export function advise(refusal: string, credentials: Credentials | undefined): string {
  if (credentials !== undefined || !/^not-allowed:.*\b(token|TLS)\b/s.test(refusal)) return refusal;
  return `${refusal}; specify a credentials file: --as FILE`;
}
