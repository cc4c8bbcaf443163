import { execFileSync, spawnSync } from 'node:child_process';
import { expect } from 'chai';
import { itWith } from '../../support/it-with.js';
import { lacks, skipIf } from '../../support/skipping.js';

/** The link has no carrier, because its other end stays down. */
const NETWORK = `
ip link set lo up
ip link add eth0 type veth peer name eth1
ip link set eth0 up
ip addr add 10.77.0.1/24 dev eth0
ip addr add 10.77.0.2/24 dev eth0
ip addr add fd77::2/64 dev eth0 nodad
for family in ipv4 ipv6; do echo 1 >/proc/sys/net/$family/ip_nonlocal_bind; done
exec "$@"`;

const SELECT = `
import { ownAddress } from './dist/src/cli/commands/own-address.js';
for (const hosts of [['10.77.0.3', '10.77.0.2'], ['fd77::3', 'fd77::2']]) {
  const { self, others } = await ownAddress({ join: hosts.map((address) => ({ address, port: '7001' })) });
  console.log(self.address, others.map(({ address }) => address).join());
}`;

describe("a new node's entry in --join", () => {
  itWith('unshare', 'ip')(
    'is found on a link without a carrier, also if any address can be bound',
    function () {
      const isolated = ['--net', 'sh', '-ec', NETWORK, 'sh'];
      skipIf(this, lacks('network namespaces', spawnSync('unshare', ['--net', 'true']).status === 0));
      const output = execFileSync('unshare', [
        ...isolated,
        process.execPath,
        '--input-type=module',
        '-e',
        SELECT,
      ]);
      expect(String(output)).to.equal('10.77.0.2 10.77.0.3\nfd77::2 fd77::3\n');
    },
  );
});
