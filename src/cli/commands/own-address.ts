import { lookup } from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import { sameAddress } from '../../core/types/address.js';
import { formatAddress, OptionError, type Address } from '../../index.js';
import type { ProxyPorts } from '../../keep/program-manager.js';
import { isLinkLocal, isLoopback, isWildcard } from '../../net/common/hosts.js';
import { requireReachable } from '../arguments/values.js';
import { hasAddress, sourceAddress } from '../../net/common/local-address.js';

export interface AddressFlags {
  readonly listen?: Address;
  readonly address?: Address;
  readonly join?: readonly Address[];
}

/** The addresses of a new node, and the entries of `--join` that refer to other nodes. */
export interface OwnAddress {
  readonly self: Address;
  readonly listen: Address;
  readonly others: readonly Address[];
}

/** The network facts that `ownAddress` depends on. */
export interface LocalNetwork {
  /** Resolves to no addresses for an unknown name. */
  readonly resolve: (host: string) => Promise<readonly string[]>;
  readonly hasAddress: (host: string) => Promise<boolean>;
  /** The source address of packets to `host`; undefined if there is no route. */
  readonly sourceFor: (host: string) => Promise<string | undefined>;
}

/**
 * Determines the advertised and the listen address of a new node. Without flags that name it, the address is
 * the entry of `--join` that belongs to this machine, or else the interface that leads to the cluster. All
 * machines can therefore share one configuration file. Resolves to a reason if the address cannot be
 * determined yet, and throws an OptionError if it is ambiguous.
 */
export async function ownAddress(flags: AddressFlags, network = SYSTEM): Promise<OwnAddress | string> {
  const { listen, address, join = [] } = flags;
  const entries = await Promise.all(
    join.map(async (at) => ({ at, hosts: await network.resolve(at.address) })),
  );
  const named = address ?? (listen === undefined || isWildcard(listen) ? undefined : listen);
  if (named !== undefined) {
    requireReachable(named, address === undefined ? '--listen' : '--address');
    const own_hosts = await network.resolve(named.address);
    const isSelf = ({ at, hosts }: (typeof entries)[number]): boolean =>
      sameAddress(at, named) || (at.port === named.port && hosts.some((host) => own_hosts.includes(host)));
    const others = entries.filter((entry) => !isSelf(entry)).map(({ at }) => at);
    return { self: named, listen: listen ?? named, others };
  }
  const all_hosts = entries.flatMap(({ hosts }) => hosts);
  const local_hosts = await localAmong(all_hosts, network);
  const local = entries
    .filter(
      ({ at, hosts }) =>
        hosts.some((host) => local_hosts.has(host)) && (listen === undefined || listen.port === at.port),
    )
    .map(({ at }) => at);
  const [self] = local;
  if (local.length > 1) {
    throw new OptionError(
      `--join: ${local.map(formatAddress).join(' and ')} are all on this machine; select this node's address with --listen`,
    );
  }
  if (self !== undefined) {
    return { self, listen: listen ?? listenAddress(self, entries), others: join.filter((at) => at !== self) };
  }
  // An unresolved name may be this machine's, which must then be advertised instead of an IP address.
  const unknown = entries.find(({ hosts }) => hosts.length === 0);
  if (unknown !== undefined) {
    return `cannot resolve ${unknown.at.address}, which may be this machine; if it is not, set --listen or --address`;
  }
  for (const { at, hosts } of entries) {
    for (const host of hosts) {
      const source = await network.sourceFor(host);
      if (source === undefined || isLinkLocal(source)) continue;
      const routed = { address: source, port: listen?.port ?? at.port };
      return { self: routed, listen: listen ?? routed, others: join };
    }
  }
  return `there is no route to ${join.map(formatAddress).join(', ')}`;
}

/**
 * Debian and Ubuntu map a machine's own name to 127.0.1.1, where the other machines cannot reach it. They
 * resolve the name to one of its real addresses, so the node listens on all.
 */
function listenAddress(
  self: Address,
  entries: readonly { at: Address; hosts: readonly string[] }[],
): Address {
  const own_hosts = entries.filter(({ at }) => at === self).flatMap(({ hosts }) => hosts);
  const others = entries.filter(({ at }) => at !== self);
  if (isLoopback(self) || !own_hosts.every(isLoopbackHost) || others.length === 0) return self;
  const has_ipv6 = others.some(({ hosts }) => hosts.some((host) => isIPv6(host)));
  return { address: has_ipv6 ? '::' : '0.0.0.0', port: self.port };
}

function isLoopbackHost(host: string): boolean {
  return isLoopback({ address: host, port: '' });
}

/**
 * All machines share one configuration, but a proxy on the program's own port needs a specific address.
 * The host of any `--join` entry therefore stands for this machine's address in `--front`.
 */
export async function withOwnFronts<Flags extends AddressFlags & { readonly front?: readonly ProxyPorts[] }>(
  flags: Flags,
  network = SYSTEM,
): Promise<Flags> {
  const { join = [], front } = flags;
  const localize = async (one: ProxyPorts): Promise<ProxyPorts> => {
    const { address, port } = one.listen;
    const names_member = !isLoopback(one.listen) && join.some((at) => at.address === address);
    if (!names_member || (await reachableAddressOf(address, network)) !== undefined) return one;
    return { ...one, listen: { address: (await memberHost(join, network)) ?? address, port } };
  };
  return front === undefined ? flags : { ...flags, front: await Promise.all(front.map(localize)) };
}

/** Returns an address of `name` that this machine has, and that others can reach. */
async function reachableAddressOf(name: string, network: LocalNetwork): Promise<string | undefined> {
  const hosts = (await network.resolve(name)).filter((host) => !isLoopbackHost(host) && !isLinkLocal(host));
  return [...(await localAmong(hosts, network))][0];
}

/** Returns this machine's address in `join`, or else that of the interface which leads to the members. */
async function memberHost(join: readonly Address[], network: LocalNetwork): Promise<string | undefined> {
  const listed = await Promise.all(join.map(({ address }) => reachableAddressOf(address, network)));
  const hosts = (await Promise.all(join.map(({ address }) => network.resolve(address)))).flat();
  const routed = await Promise.all(hosts.filter((host) => !isLoopbackHost(host)).map(network.sourceFor));
  return [...listed, ...routed].find((host) => host !== undefined && !isLinkLocal(host));
}

/** Whether `host`, a name or an IP address, refers to this machine. */
export async function isThisMachine(host: string, network = SYSTEM): Promise<boolean> {
  return (await localAmong(await network.resolve(host), network)).size > 0;
}

async function localAmong(hosts: readonly string[], network: LocalNetwork): Promise<Set<string>> {
  const local = new Set<string>();
  for (const host of hosts) {
    if (isLoopbackHost(host) || (await network.hasAddress(host))) local.add(host);
  }
  return local;
}

const SYSTEM: LocalNetwork = {
  resolve: async (host) => (await lookup(host, { all: true }).catch(() => [])).map(({ address }) => address),
  hasAddress,
  sourceFor: (host) => sourceAddress(host).catch(() => undefined),
};
