import { isIPv6 } from 'node:net';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import type { AgentState } from '../../core/state/state.js';
import { addressAt } from '../../core/types/membership.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Identity } from '../../journal/identity.js';
import { numericAddress, systemLookup } from '../../net/agents/peer-resolver.js';
import {
  isWildcard,
  isLinkLocal,
  isLoopback,
  isNumeric,
  type LocalEndpoint,
} from '../../net/common/hosts.js';
import { ListenError } from '../../net/common/listen-error.js';
import { errorCode } from '../../common/errors.js';
import type { AgentOptions } from '../../options/options.js';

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
 * Ranks local addresses by how likely peers are to reach them: non-loopback first, then the peers' address
 * family.
 */
function reachabilityScore({ agents, self }: Identity): (host: string) => number {
  const others = agents.filter((other) => isNumeric(other) && !sameAddress(other, self));
  const isSameKind = (host: string): boolean =>
    others.every(({ address }) => isIPv6(address) === isIPv6(host));
  return (host) => (isLoopback({ address: host, port: '' }) ? 0 : 2) + Number(isSameKind(host));
}

/** Returns `--listen` if given, otherwise the stored listen address. It may have a host name. */
export function configuredAddress(identity: Identity, listen: Address | undefined): Address {
  return listen ?? identity.listen ?? identity.self;
}

/** Whether other machines could use this address. */
function isPublished(host: string): boolean {
  return !isLinkLocal(host) && !isLoopback({ address: host, port: '' });
}

/** Resolves the configured listen address. */
export async function resolveListenAddress(
  identity: Identity,
  { listen, lookup, log }: Pick<AgentOptions, 'listen' | 'lookup' | 'log'>,
): Promise<Address> {
  const wanted = configuredAddress(identity, listen);
  try {
    const hosts = isNumeric(wanted) ? [] : await (lookup ?? systemLookup)(wanted.address);
    const found = await numericAddress(wanted, () => Promise.resolve(hosts), reachabilityScore(identity));
    const unused = hosts.find((host) => isPublished(host) && isIPv6(host) !== isIPv6(found.address));
    if (unused !== undefined) {
      log?.(
        'warn',
        'own-name',
        `${wanted.address} also resolves to ${unused}, but this node listens only on ${found.address}. If another ` +
          `machine lacks that IP version, start this node with --listen [::]:${wanted.port}`,
      );
    }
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
