import { expect } from 'chai';
import { internalKindOf } from '../../../src/app/calls/internal-address.js';

/** These addresses are only parsed. The tests neither resolve them nor connect to them. */
const KINDS: Readonly<Record<string, string>> = {
  loopback:
    '127.0.0.1 127.255.255.255 0.0.0.0 0.1.2.3 ::1 :: ::ffff:127.0.0.1 ::ffff:7f00:1 64:ff9b::7f00:1 2002:7f00:1::',
  metadata:
    '169.254.169.254 168.63.129.16 100.100.100.200 fd00:ec2::254 ::ffff:169.254.169.254 64:ff9b::a9fe:a9fe 2002:a9fe:a9fe::1',
  'link-local': '169.254.0.1 169.254.255.255 fe80::1 fe80::1%eth0 febf:ffff::1',
  private:
    '10.0.0.0 10.255.255.255 172.16.0.1 172.31.255.255 192.168.0.1 100.64.0.1 100.127.255.255 fc00::1 fdff::1 fec0::1 ::ffff:a00:1',
  reserved:
    '192.0.2.1 198.19.255.255 203.0.113.9 224.0.0.1 255.255.255.255 ff02::1 2001:db8::1 2001::1 100::1 64:ff9b:1::1 ::7f00:1 4000::1',
  'no address': 'example.com 127.1 0x7f000001 1.2.3 1.2.3.4.5',
};

const PUBLIC =
  '1.1.1.1 9.255.255.255 11.0.0.0 100.63.255.255 100.128.0.0 126.255.255.255 128.0.0.0 168.63.129.17 169.253.255.255 ' +
  '169.255.0.0 172.15.255.255 172.32.0.0 192.167.255.255 192.169.0.0 223.255.255.255 2606:4700::1111 2a00::1 ' +
  '::ffff:1.1.1.1 64:ff9b::101:101 2002:101:101::1';

describe('classification of resolved addresses', () => {
  for (const [kind, addresses] of Object.entries(KINDS)) {
    it(`recognizes ${kind} in every notation`, () => {
      const expected = kind === 'no address' ? 'reserved' : kind;
      for (const address of addresses.split(' ')) expect(internalKindOf(address), address).to.equal(expected);
    });
  }

  it('treats the addresses adjacent to the internal ranges as public', () => {
    for (const address of PUBLIC.split(' ')) expect(internalKindOf(address), address).to.equal(undefined);
  });
});
