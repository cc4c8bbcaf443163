import { expect } from 'chai';
import { join } from 'node:path';
import { initialise } from '../../../src/index.js';
import { TEST_TIMEOUT_MS, useSharedCluster } from '../../support/cluster-hooks.js';

describe('integration: data directories', function () {
  this.timeout(TEST_TIMEOUT_MS);

  describe('of a running node', () => {
    const cluster = useSharedCluster(() => ({ nodes: 1 }));

    it('row 14: a second process on the same data directory exits with the pid of the first', async () => {
      const node = cluster().nodes[0]!;
      const second = await cluster().command('start', '--data-dir', node.directory);
      expect(second.code).to.equal(1);
      expect(second.stderr).to.contain(`process ${node.process.pid}`).and.contain(node.directory);
      expect((await cluster().client().request('still there')).value).to.equal('still there');
    });

    it('row 14: a second node exits with the address if its port or HTTP port is in use', async () => {
      const node = cluster().nodes[0]!;
      const directory = join(cluster().directory, 'same-port');
      await initialise(directory, { self: node, agents: [node] });
      const second = await cluster().command('start', '--data-dir', directory);
      expect(second.code).to.equal(1);
      expect(second.stderr).to.contain(node.name);

      const other = join(cluster().directory, 'same-http');
      const self = { address: '127.0.0.2', port: node.port };
      await initialise(other, { self, agents: [self] });
      const http = `${node.address}:${node.http_port}`;
      const third = await cluster().command('start', '--data-dir', other, '--http', http);
      expect(third.code).to.be.above(0);
      expect(third.stderr).to.contain('--http').and.contain(http);
      expect((await cluster().client().request('still there')).value).to.equal('still there');
    });
  });
});
