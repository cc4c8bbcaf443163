import { isIPv6 } from 'node:net';
import { formatAddress, sameAddress, type Address } from '../../core/types/address.js';
import type { AgentState } from '../../core/state/state.js';
import { addressAt } from '../../core/types/membership.js';
import type { AgentIndex } from '../../core/types/ids.js';
import type { Identity } from '../../journal/identity.js';
import { numericAddress } from '../../net/agents/peer-resolver.js';
import { isWildcard, isLoopback, isNumeric, type LocalEndpoint } from '../../net/common/hosts.js';
import { ListenError } from '../../net/common/listen-error.js';
import { errorCode } from '../../common/errors.js';
import type { AgentOptions } from './options.js';

/** Where others expect a node. */
export function advertisedAddress({ learner, config }: AgentState, { self }: Identity): Address {
  return addressAt(learner.membership, config.self) ?? self;
}

/** Where a client in this node looks for the leader: at this node first, which listens there, and at all members. */
export function clientServers(own: Address, { learner }: AgentState): string[] {
  const here = isWildcard(own) ? { address: '127.0.0.1', port: own.port } : own;
  return [...new Set([here, ...learner.membership.members.map(({ address }) => address)].map(formatAddress))];
}

/** Where another member is to be reached; undefined: it is none, or was found nowhere yet. */
export function peerAddress(
  { learner }: AgentState,
  here: LocalEndpoint,
  agent: AgentIndex,
): Address | undefined {
  return here.find === undefined ? addressAt(learner.membership, agent) : here.find(agent);
}

/** How likely it is that the others reach an address of this machine: not on the loopback, and as theirs are. */
function reachabilityScore({ agents, self }: Identity): (host: string) => number {
  const others = agents.filter((other) => isNumeric(other) && !sameAddress(other, self));
  const isLikeTheirs = (host: string): boolean =>
    others.every(({ address }) => isIPv6(address) === isIPv6(host));
  return (host) => (isLoopback({ address: host, port: '' }) ? 0 : 2) + Number(isLikeTheirs(host));
}

/** Where a node listens, by number: as it is told now, or was before. */
export async function resolveListenAddress(
  identity: Identity,
  { listen, lookup, log }: Pick<AgentOptions, 'listen' | 'lookup' | 'log'>,
): Promise<Address> {
  const wanted = listen ?? identity.listen ?? identity.self;
  try {
    const found = await numericAddress(wanted, lookup, reachabilityScore(identity));
    if (isLoopback(found) && !isLoopback(wanted))
      log?.(
        'warn',
        'own-name',
        `${wanted.address} is ${found.address} on this machine, where no other one reaches it: start the node with ` +
          `--listen 0.0.0.0:${wanted.port}`,
      );
    return found;
  } catch (error) {
    const code = error instanceof Error ? errorCode(error) : String(error);
    const text =
      `cannot listen on ${formatAddress(wanted)}: this machine knows no address of ${wanted.address} (${code}). ` +
      `Start it with --listen 0.0.0.0:${wanted.port} to listen on all its addresses, or name one of them there`;
    throw new ListenError(code, text, error);
  }
}
