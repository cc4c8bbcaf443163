import { expect } from 'chai';
import { parseLocation, type S3Location } from '../../../src/object-store/location.js';
import { openStore } from '../../../src/object-store/open-store.js';
import { S3Store } from '../../../src/object-store/s3-store.js';
import { isSafe, probeStore } from '../../../src/cluster/tiebreaker/store-probe.js';
import { caughtUp, succeed } from '../../backup/continuous/support.js';
import { checkOperations } from '../../backup/store-operations.js';
import { EVERY } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { MINIO, Minio, NO_RETRIES, S3_ENV } from '../../support/minio.js';
import { expectKeys, put } from '../../support/restoring.js';
import { SeaweedFs, WEED } from '../../support/seaweedfs.js';
import { describeUnless, lacks } from '../../support/skipping.js';

const SERVERS = [
  { name: 'MinIO', program: MINIO, start: () => Minio.start() },
  { name: 'SeaweedFS', program: WEED, start: () => SeaweedFs.start() },
];

for (const { name, program, start } of EVERY ? SERVERS : []) {
  const suite = describeUnless(lacks(name, program !== undefined));
  suite(`integration: the backup and the tiebreaker on ${name}`, function () {
    this.timeout(3 * TEST_TIMEOUT_MS);
    const cluster = useClusters();
    let server: Minio | SeaweedFs | undefined;
    before(async () => (server = await start()));
    after(() => server?.stop());

    it('stores, lists in pages and deletes objects', () =>
      checkOperations(
        new S3Store(parseLocation(server!.url('objects')) as S3Location, S3_ENV, NO_RETRIES, 2),
      ));

    it('rejects a wrong secret', async () => {
      const store = openStore(server!.url('denied'), { ...S3_ENV, PAXOSD_S3_SECRET_ACCESS_KEY: 'wrong' });
      expect(await store.list('').catch(String)).to.include('Check the access key ID');
    });

    it('passes the probe', async () => {
      expect(await probeStore(openStore(server!.url('probe'), S3_ENV), 'name', {})).to.satisfy(isSafe);
    });

    it('fails a pair over, and restores every acknowledged write after the loss of both nodes', async () => {
      const url = server!.url('pair');
      const all = await cluster({ nodes: 2, app: 'kvapp', starting: [], env: S3_ENV, default_times: true });
      await Promise.all(
        all.nodes.map((node) => node.start('--backup-to', url, '--backup-unencrypted', '--tiebreaker')),
      );
      await put(all, all.nodes, 'on two disks');
      await caughtUp(await all.leader());
      for (const node of all.nodes) await node.until('protection', ({ pair }) => pair?.state === 'protected');
      const { leader, follower } = await all.roles();
      await leader.kill();
      await put(all, [follower], 'alone');
      await follower.kill();
      const node = await all.another();
      await succeed('backup', '--check', url);
      await succeed('restore', url, '--listen', node.name, '--data-dir', node.directory);
      await node.start();
      await expectKeys(all, [node], 'on two disks', 'alone');
    });
  });
}
