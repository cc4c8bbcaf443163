import { isIPv6 } from 'node:net';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import type { AgentState } from '../../core/state/state.js';
import { addressAt } from '../../core/types/membership.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Identity } from '../../journal/identity.js';
import { numericAddress, systemLookup, type Lookup } from '../../net/agents/peer-resolver.js';
import {
  isLinkLocal,
  isLoopback,
  isNumeric,
  isWildcard,
  type LocalEndpoint,
} from '../../net/common/hosts.js';
import { ListenError } from '../../net/common/listen-error.js';
import { errorCode } from '../../common/errors.js';
import type { AgentOptions } from './options.js';

/** Returns the address at which the other members expect this node. */
export function advertisedAddress({ learner, config }: AgentState, { self }: Identity): Address {
  return addressAt(learner.membership, config.self) ?? self;
}

/** Returns the servers for a client inside this node: the node's listen address first, then all members. */
export function clientServers(own: Address, { learner }: AgentState): string[] {
  const here = isWildcard(own) ? { address: '127.0.0.1', port: own.port } : own;
  return [...new Set([here, ...learner.membership.members.map(({ address }) => address)].map(formatAddress))];
}

/**
 * Returns the address of another member; undefined if it is not a member or its name has not been resolved
 * yet.
 */
export function peerAddress(
  { learner }: AgentState,
  here: LocalEndpoint,
  agent: AgentIndex,
): Address | undefined {
  return here.find === undefined ? addressAt(learner.membership, agent) : here.find(agent);
}

/**
 * Ranks the addresses of this node's name by how likely peers are to reach them: non-loopback first, then an address
 * family that all peers have. A node uses one family, and cannot communicate with a node that uses the other.
 */
async function reachabilityScore(
  hosts: readonly string[],
  peers: readonly Address[],
  lookup: Lookup,
): Promise<(host: string) => number> {
  const hostsOf = async (peer: Address): Promise<readonly string[]> => {
    const found = isNumeric(peer) ? [peer.address] : await lookup(peer.address).catch(() => []);
    return found.filter((host) => !isLinkLocal(host));
  };
  const has_choice = new Set(hosts.filter((host) => !isLinkLocal(host)).map(isIPv6)).size > 1;
  const resolved = has_choice ? await Promise.all(peers.map(hostsOf)) : [];
  const isCommon = (host: string): boolean =>
    resolved.every((found) => found.length === 0 || found.some((one) => isIPv6(one) === isIPv6(host)));
  return (host) => (isLoopback({ address: host, port: '' }) ? 0 : 2) + Number(isCommon(host));
}

/** Returns `--listen` if given, otherwise the stored listen address. It may have a host name. */
export function configuredAddress(identity: Identity, listen: Address | undefined): Address {
  return listen ?? identity.listen ?? identity.self;
}

/** Resolves the configured listen address. */
export async function resolveListenAddress(
  identity: Identity,
  { listen, join = [], lookup = systemLookup, log }: Pick<AgentOptions, 'listen' | 'join' | 'lookup' | 'log'>,
): Promise<Address> {
  const wanted = configuredAddress(identity, listen);
  if (isNumeric(wanted)) return wanted;
  // Unlike the current members, these are the same at every start, so a restarted node retains its family.
  const peers = [...identity.agents, ...join].filter((peer) => !sameAddress(peer, identity.self));
  try {
    const hosts = await lookup(wanted.address);
    const score = await reachabilityScore(hosts, peers, lookup);
    const found = await numericAddress(wanted, () => Promise.resolve(hosts), score);
    if (isLoopback(found) && !isLoopback(wanted)) {
      log?.(
        'warn',
        'own-name',
        `${wanted.address} resolves to the loopback address ${found.address}, which ` +
          `other machines cannot reach; start the node with --listen 0.0.0.0:${wanted.port}`,
      );
    }
    return found;
  } catch (error) {
    const code = error instanceof Error ? errorCode(error) : String(error);
    const text =
      `cannot listen on ${formatAddress(wanted)}: cannot resolve ` +
      `${wanted.address} (${code}). Start the node with --listen 0.0.0.0:${wanted.port} ` +
      'to listen on all addresses, or pass one local address';
    throw new ListenError(code, text, error);
  }
}
