import type { LookupFunction } from 'node:net';
import { formatServer, serversIn, type Received, type ServerAddress } from './messages.js';

/** The cluster name and member addresses that a client has discovered, shared by all its connections. */
export class ClusterInfo {
  /** The cluster name. Undefined until a node has sent one. */
  cluster: string | undefined;
  /** The latest member addresses. The configured servers may all be replaced eventually. */
  members: readonly ServerAddress[] = [];
  /**
   * Alternate addresses of host names. They are tried like other servers, because the first address may
   * accept connections without responding.
   */
  readonly #others = new Map<string, readonly ServerAddress[]>();

  /** Records the leader's IP address from a redirect, for clients that cannot resolve its host name. */
  redirected({ leaderaddress: host, leaderhost, leaderport }: Received): void {
    const port = Number(leaderport);
    if (leaderhost !== '') this.#others.set(formatServer({ host, port }), [{ host: leaderhost, port }]);
  }

  /** Records the member addresses from a handshake, a membership notification or a response. */
  moved({ members }: Received): void {
    if (members !== '') this.members = serversIn(members);
  }

  /** Returns the given servers and the discovered members. */
  withMembers(servers: readonly ServerAddress[]): readonly ServerAddress[] {
    return together(servers, this.members);
  }

  /** Returns the given servers, the discovered members and their alternate addresses. */
  withAlternates(servers: readonly ServerAddress[]): readonly ServerAddress[] {
    return together(this.withMembers(servers), [...this.#others.values()].flat());
  }

  /** Wraps `lookup` to record the alternate addresses of a server's host name. */
  noting(lookup: LookupFunction, server: ServerAddress): LookupFunction {
    return (name, options, callback) =>
      lookup(name, { ...options, all: true }, (error, found, family) => {
        if (error !== null) return callback(error, found, family);
        const all = Array.isArray(found) ? found : [{ address: found, family: family ?? 0 }];
        const others = all.slice(1).map(({ address }) => ({ host: address, port: server.port }));
        if (others.length > 0) this.#others.set(formatServer(server), others);
        else this.#others.delete(formatServer(server));
        const [first] = all;
        if (options.all === true || first === undefined) callback(null, all);
        else callback(null, first.address, first.family);
      });
  }
}

function together(
  servers: readonly ServerAddress[],
  others: readonly ServerAddress[],
): readonly ServerAddress[] {
  if (others.length === 0) return servers;
  const all = new Map(servers.map((server) => [formatServer(server), server]));
  for (const other of others) {
    const name = formatServer(other);
    if (!all.has(name)) all.set(name, other);
  }
  return [...all.values()];
}
