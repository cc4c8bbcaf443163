/** The log of a pair contains both addresses and the bucket's URL, so it runs in its own network namespace. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { openStore } from '../../../../src/object-store/open-store.js';
import type { PairStatus } from '../../../../src/cluster/members/member-list.js';
import type { Rows } from '../../faults/support/rows.js';
import { LOOPBACK } from '../../../support/cluster-ports.js';
import { TestNode, type Cluster } from '../../../support/cluster.js';
import { Minio, S3_ENV } from '../../../support/minio.js';
import { expectKeys, put } from '../../../support/restoring.js';
import { extract } from './archives.js';

export const MINIO_PORT = 9000;

export const bucketUrl = (minio: Minio): string => minio.url('pair');

/** Adds two nodes with fixed addresses to `all`. Their data directories are `survivor` and `demoted`. */
export function pairIn(all: Cluster, minio: Minio): { survivor: TestNode; demoted: TestNode } {
  const nodeAt = (name: string, port: number): TestNode =>
    new TestNode({
      host: { address: LOOPBACK, within: [] },
      port,
      http_port: port + 1000,
      directory: join(all.directory, name),
      flags: ['--app', 'kvapp', '--app-version', 'v1', '--tiebreaker', bucketUrl(minio), '--readmit-ms', '1'],
      env: S3_ENV,
      cwd: all.directory,
    });
  const pair = { survivor: nodeAt('survivor', 7001), demoted: nodeAt('demoted', 7002) };
  all.nodes.push(pair.survivor, pair.demoted);
  return pair;
}

export async function untilPair(node: TestNode, state: PairStatus['state'], text = ''): Promise<void> {
  await node.until(`${state} ${text}`, ({ pair }) => pair?.state === state && pair.text.includes(text));
}

export const rows: Rows = {
  'respects the stored claim, readmits the demoted member, and fails over with the stored marker': async ({
    start,
  }) => {
    const { all } = await start({ nodes: 0 });
    extract('0.4.0-pair.tar.gz', all.directory);
    const objects = JSON.parse(readFileSync(join(all.directory, 'bucket.json'), 'utf8')) as Record<
      string,
      string
    >;
    const minio = await Minio.start(MINIO_PORT);
    try {
      const store = openStore(bucketUrl(minio), S3_ENV);
      for (const [key, text] of Object.entries(objects)) await store.put(key, Buffer.from(text));
      const { survivor, demoted } = pairIn(all, minio);
      await demoted.start();
      await untilPair(demoted, 'waiting', 'it has claimed the tiebreaker');

      await survivor.start();
      for (const node of all.nodes) await untilPair(node, 'protected');
      await put(all, all.nodes, 'new');
      await survivor.kill();
      await untilPair(demoted, 'alone');
      await expectKeys(all, [demoted], 'protected', 'alone', 'new');
      const markers = (keys: readonly string[]): string[] => keys.filter((key) => key.endsWith('/marker'));
      const keys = (await store.list('')).objects.map(({ key }) => key);
      expect(markers(keys))
        .to.have.length(1)
        .and.deep.equal(markers(Object.keys(objects)));
    } finally {
      await minio.stop();
    }
  },
};
