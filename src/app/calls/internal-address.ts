import { BlockList, isIPv4, isIPv6 } from 'node:net';
import { addressBytes } from '../../common/address-bytes.js';

/** The category of a non-public address. `reserved` addresses have no legitimate hosts. */
export type InternalKind = 'loopback' | 'metadata' | 'link-local' | 'private' | 'reserved';

/** The first matching list determines the category. */
const LISTS: readonly (readonly [InternalKind, BlockList])[] = [
  // Operating systems route the unspecified address to the local machine.
  ['loopback', listOf('0.0.0.0/8', '127.0.0.0/8', '::/127')],
  // Cloud metadata services, which return secrets without authentication. One of these addresses is in a
  // public range.
  ['metadata', listOf('169.254.169.254/32', '168.63.129.16/32', '100.100.100.200/32', 'fd00:ec2::254/128')],
  ['link-local', listOf('169.254.0.0/16', 'fe80::/10')],
  [
    'private',
    listOf('10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', 'fc00::/7', 'fec0::/10'),
  ],
  [
    'reserved',
    listOf(
      ...[
        '192.0.0.0/24',
        '192.0.2.0/24',
        '192.88.99.0/24',
        '198.18.0.0/15',
        '198.51.100.0/24',
        '203.0.113.0/24',
      ],
      ...['224.0.0.0/4', '240.0.0.0/4', '2001::/23', '2001:db8::/32', '3fff::/20'],
    ),
  ],
];

/** The global unicast range of IPv6. */
const PUBLIC = listOf('2000::/3');

/** IPv6 ranges that embed an IPv4 address, and its byte offset. */
const EMBEDDED_IPV4: readonly (readonly [BlockList, number])[] = [
  [listOf('::ffff:0:0/96', '64:ff9b::/96'), 12],
  [listOf('2002::/16'), 2],
];

/**
 * Classifies a resolved address for SSRF protection; undefined if it is public. A third party may control the
 * host name and point it at this machine, its network or its cloud provider, where services often trust local
 * clients.
 */
export function internalKindOf(address: string): InternalKind | undefined {
  const [host = ''] = address.split('%');
  if (isIPv4(host)) return LISTS.find(([, list]) => list.check(host, 'ipv4'))?.[0];
  if (!isIPv6(host)) return 'reserved';
  const place = EMBEDDED_IPV4.find(([list]) => list.check(host, 'ipv6'))?.[1];
  if (place !== undefined) {
    return internalKindOf(
      addressBytes(host)
        .subarray(place, place + 4)
        .join('.'),
    );
  }
  const found = LISTS.find(([, list]) => list.check(host, 'ipv6'))?.[0];
  return found ?? (PUBLIC.check(host, 'ipv6') ? undefined : 'reserved');
}

function listOf(...subnets: readonly string[]): BlockList {
  const list = new BlockList();
  for (const subnet of subnets) {
    const [net = '', bits] = subnet.split('/');
    list.addSubnet(net, Number(bits), isIPv4(net) ? 'ipv4' : 'ipv6');
  }
  return list;
}
