/**
 * The load balancers that may report a client's address (`--front-trust`), in forwarding headers or a PROXY
 * header. No host is trusted unless it is listed, including localhost.
 */
import { BlockList, isIP } from 'node:net';

export interface Subnet {
  readonly address: string;
  readonly prefix: number;
}

/** Parses an address, or a network in CIDR notation. Returns undefined if the text is neither. */
export function parseSubnet(text: string): Subnet | undefined {
  const [, address = '', prefix] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  const bits = isIP(address) === 4 ? 32 : 128;
  if (isIP(address) === 0 || Number(prefix ?? bits) > bits) return undefined;
  return { address, prefix: Number(prefix ?? bits) };
}

export class TrustedHosts {
  readonly #list = new BlockList();
  readonly #is_empty: boolean;

  constructor(subnets: readonly Subnet[]) {
    this.#is_empty = subnets.length === 0;
    for (const { address, prefix } of subnets) this.#list.addSubnet(address, prefix, familyOf(address));
  }

  has(address: string): boolean {
    return !this.#is_empty && this.#list.check(address, familyOf(address));
  }
}

const PRIVATE_NETWORKS = [
  '127.0.0.0/8',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '::1',
  'fc00::/7',
];

/** Built on first use, because compiling the pattern for IPv6 addresses would delay every start. */
let private_hosts: TrustedHosts | undefined;

/** Whether an address is on this machine or in a private network, as that of a container's host is. */
export function isPrivateAddress(address: string): boolean {
  private_hosts ??= new TrustedHosts(PRIVATE_NETWORKS.flatMap((network) => parseSubnet(network) ?? []));
  return private_hosts.has(address);
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 4 ? 'ipv4' : 'ipv6';
}
