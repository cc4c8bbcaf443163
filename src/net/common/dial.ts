import { connect, type Socket, type TcpNetConnectOpts } from 'node:net';
import { describeError } from '../../common/errors.js';
import type { Address } from '../../core/types/address.js';
import type { Credentials } from '../../keys/credentials.js';

/**
 * Connects to a node as a client, over TLS if credentials are given. `onceConnected` fires after the node's
 * certificate is verified.
 */
export function dial(
  { address, port }: Address,
  credentials: Credentials | undefined,
  options: Partial<TcpNetConnectOpts> = {},
): Socket {
  const all = { ...options, host: address, port: Number(port) };
  return credentials?.connect(all) ?? connect(all);
}

/** Describes a connection failure, including each attempt for a name with several addresses. */
export function reasonOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message;
  return error.errors.map(describeError).join(', ');
}

/** Returns the authentication fields for a connection's first message. */
export function tokenOf(credentials: Credentials | undefined): { readonly token?: string } {
  return credentials === undefined ? {} : { token: credentials.token };
}

/** Appends a hint about `--as` to an authentication error if no credentials were given. */
export function advise(refusal: string, credentials: Credentials | undefined): string {
  if (credentials !== undefined || !/^not-allowed:.*\b(token|TLS)\b/s.test(refusal)) return refusal;
  return `${refusal}; specify a credentials file: --as FILE`;
}
