import { connect, type LookupFunction, type Socket } from 'node:net';
import { CLIENT_VARIABLE, type ClientFile } from './credentials.js';
import { lookupOnce } from './lookup.js';
import type { ClusterInfo } from './cluster-info.js';
import type { ServerAddress } from './messages.js';
import type { ClientOptions } from './options.js';

/** Settings for connecting to nodes. */
export interface Access {
  /**
   * The cluster name is sent in the first message of each connection, so that nodes of other clusters refuse
   * it.
   */
  readonly clusterInfo?: ClusterInfo;
  readonly lookup?: LookupFunction | undefined;
  readonly connectLocally?: ClientOptions['connectLocally'];
  /** The credentials to present over TLS. If undefined, the connection is unauthenticated plain text. */
  readonly credentials?: ClientFile | undefined;
}

/** A connecting socket and the authentication token that its first message must carry. */
export interface Opened {
  readonly socket: Socket;
  readonly token: string | undefined;
}

/** Starts connecting to a node. The first message must carry the token, if there is one. */
export function openSocket(server: ServerAddress, access: Access): Opened {
  const { credentials, clusterInfo } = access;
  const local = access.connectLocally?.(server);
  if (local !== undefined) return { socket: local, token: credentials?.token };
  const look = access.lookup ?? lookupOnce;
  const lookup = clusterInfo?.noting(look, server) ?? look;
  if (credentials !== undefined) return credentials.connect(server, lookup);
  const socket = connect({ host: server.host, port: server.port, noDelay: true, lookup });
  return { socket, token: undefined };
}

/** Adds the remedy to an authentication error if the client has no credentials. */
export function advise(code: string, text: string, { credentials }: Access): string {
  if (code !== 'not-allowed' || credentials !== undefined || !/\b(token|TLS)\b/.test(text)) return text;
  return `${text}; specify a client file with "credentials", ${CLIENT_VARIABLE} or --as`;
}
