import { BlockList, isIPv4, isIPv6 } from 'node:net';
import { addressBytes } from '../../keys/address-bytes.js';

/** What an address is for that isn't everybody's; `reserved`: nobody is to be found there. */
export type InternalKind = 'loopback' | 'metadata' | 'link-local' | 'private' | 'reserved';

/** The first list that has an address names it. */
const LISTS: readonly (readonly [InternalKind, BlockList])[] = [
  // Systems take "no address" for their own machine.
  ['loopback', listOf('0.0.0.0/8', '127.0.0.0/8', '::/127')],
  // There machines of a cloud get secrets without showing any. One of these addresses is of a public network.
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

/** Whatever is public in IPv6 begins so. */
const PUBLIC = listOf('2000::/3');

/** IPv6 addresses that lead to an IPv4 address, and where that stands in them, in bytes. */
const EMBEDDED_IPV4: readonly (readonly [BlockList, number])[] = [
  [listOf('::ffff:0:0/96', '64:ff9b::/96'), 12],
  [listOf('2002::/16'), 2],
];

/**
 * What speaks against calling an address that a name has led to: the name may be somebody else's, and the address one of this
 * machine, of its network or of its cloud, where much is open to neighbours. Undefined: it is a public one.
 */
export function internalKindOf(address: string): InternalKind | undefined {
  const [host = ''] = address.split('%');
  if (isIPv4(host)) return LISTS.find(([, list]) => list.check(host, 'ipv4'))?.[0];
  if (!isIPv6(host)) return 'reserved';
  const place = EMBEDDED_IPV4.find(([list]) => list.check(host, 'ipv6'))?.[1];
  if (place !== undefined)
    return internalKindOf(
      addressBytes(host)
        .subarray(place, place + 4)
        .join('.'),
    );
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
