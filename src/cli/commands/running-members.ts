import { lookup } from 'node:dns/promises';
import { formatAddress, readAddress, sameAddress, type Address } from '../../core/types/address.js';
import type { Membership } from '../../core/types/membership.js';
import type { Credentials } from '../../keys/credentials.js';
import type { MemberList, MemberStatus } from '../../cluster/members/member-list.js';
import { requestMembers } from './members-request.js';

/**
 * A running node responds within milliseconds. Addresses are probed concurrently, and lost machines often
 * drop packets silently.
 */
const PROBE_TIMEOUT_MS = 2_000;

/**
 * Finds the running nodes that count `listen` as a member of their cluster. A new cluster at that address
 * would split the clients that use the old member list between two clusters. If `listen` is not in one of the
 * memberships, no node is contacted. With `is_any`, finds every member that is still running, including one
 * at `listen`.
 */
export async function runningMembers(
  listen: Address,
  memberships: readonly Membership[],
  credentials: Credentials | undefined,
  is_any = false,
): Promise<Address[]> {
  const members = memberships.flatMap((one) => one.members).filter(({ role }) => role !== 'gone');
  const addresses = [...new Map(members.map(({ address }) => [formatAddress(address), address])).values()];
  const is_own = await Promise.all(addresses.map((address) => sameEndpoint(address, listen)));
  if (!is_any && !is_own.includes(true)) return [];
  const others = addresses.filter((_, i) => is_any || is_own[i] !== true);
  const isSought = async ({ id, address: text }: MemberStatus): Promise<boolean> => {
    const address = readAddress(text);
    if (address === undefined) return false;
    if (is_any && members.some((member) => member.id === id && sameAddress(member.address, address))) {
      return true;
    }
    return sameEndpoint(address, listen);
  };
  const conflicts = await Promise.all(others.map((node) => mayList(node, isSought, credentials)));
  return others.filter((_, i) => conflicts[i] === true);
}

/** A node that responds but withholds its member list counts as a conflict. */
async function mayList(
  node: Address,
  isSought: (member: MemberStatus) => Promise<boolean>,
  credentials: Credentials | undefined,
): Promise<boolean> {
  const response = await requestMembers(node, 'list', PROBE_TIMEOUT_MS, credentials);
  if (response.ok) {
    const { members } = JSON.parse(response.value) as MemberList;
    return (await Promise.all(members.map(isSought))).includes(true);
  }
  if (response.is_refused === true) return true;
  // The TLS handshake fails at a node with another key or none, but every node responds to plain text.
  return credentials !== undefined && mayList(node, isSought, undefined);
}

/** Compares two addresses, of which either may be a host name. */
async function sameEndpoint(a: Address, b: Address): Promise<boolean> {
  if (a.port !== b.port) return false;
  if (sameAddress(a, b)) return true;
  const [first, second] = await Promise.all([resolveHost(a), resolveHost(b)]);
  return first.some((address) => second.includes(address));
}

async function resolveHost({ address }: Address): Promise<string[]> {
  const found = await lookup(address, { all: true }).catch(() => []);
  return found.map((one) => one.address);
}
