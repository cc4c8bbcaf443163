import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { mkdir, readdir, rename, rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { backupOf, caughtUp, succeed } from '../../backup/continuous/support.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import type { TestNode } from '../../support/cluster.js';
import { gone } from '../../support/process.js';

const MIB = 2 ** 20;
const put = (key: string, value = 'v'): string => JSON.stringify({ op: 'put', key, value });

function uploaderOf({ process: { pid } }: TestNode): number {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim().split(' ');
  return Number(children.find((child) => readFileSync(`/proc/${child}/cmdline`).includes('continuous/main')));
}

describe('the limits of a continuous backup', function () {
  this.timeout(TEST_TIMEOUT_MS + 600_000);
  const clusters = useClusters();

  async function backedUp(nodes: number, ...flags: readonly string[]) {
    const cluster = await clusters({ nodes, starting: [], app: 'kvapp', default_times: true });
    const store = join(cluster.directory, 'store');
    const start = (node: TestNode, ...more: readonly string[]): Promise<void> =>
      node.start('--backup-to', store, '--backup-every', '100ms', ...flags, ...more);
    /** Makes the store fail. Resolves to a function that repairs it. */
    const fail = async (): Promise<() => Promise<void>> => {
      await rename(store, `${store}.away`);
      await writeFile(store, '');
      return () => rm(store).then(() => rename(`${store}.away`, store));
    };
    return { cluster, node: cluster.nodes[0]!, store, start, fail };
  }

  itSlow('retains 1 GiB of log for a failing store, then compacts and reports the gap', async () => {
    const { cluster, node, store, start, fail } = await backedUp(
      1,
      '--backup-async',
      '--snapshot-log-bytes',
      `${32 * MIB}`,
    );
    const { bavail, blocks, bsize } = await statfs(cluster.directory);
    expect((bavail - blocks / 10) * bsize, 'free bytes above a tenth of the disk').to.be.above(2048 * MIB);
    await start(node);
    const client = cluster.client();
    await client.request(put('before'));
    const { timeline, uploaded } = await caughtUp(node);
    const repair = await fail();
    const large = put('large', 'v'.repeat(MIB / 2));
    // The limit applies to the journal's size on disk, which exceeds that of the values.
    let journal_bytes = 0;
    for (let log_from = 0; log_from <= uploaded && journal_bytes <= 1200 * MIB;) {
      await client.request(large);
      const status = await node.status();
      journal_bytes = Math.max(journal_bytes, status?.journal.bytes ?? 0);
      log_from = status?.snapshots?.log_from ?? 0;
    }
    expect(journal_bytes).to.be.within(1020 * MIB, 1100 * MIB);
    await repair();
    await client.request(put('after'));
    await backupOf(node, 'a new timeline', (one) => one.timeline !== timeline);
    const problems = (await caughtUp(node)).problems.map(({ text }) => text);
    expect(problems.join()).to.include('has a gap').and.not.include('is failing: cannot put');
    expect(await succeed('backup', '--check', store, '--app', 'kvapp')).to.include('is restorable');
  });

  itSlow('replaces a hung uploader, and continues the timeline', async () => {
    const { cluster, node, start } = await backedUp(1, '--backup-async');
    await start(node);
    const { timeline } = await caughtUp(node);
    const hung = uploaderOf(node);
    process.kill(hung, 'SIGSTOP');
    const { entry } = await cluster.client().request(put('while it hangs'));
    expect((await node.status())?.backup?.lag_ms).to.be.above(0);
    await node.until('an upload', ({ backup }) => (backup?.uploaded ?? 0) > entry, 240_000);
    await gone(hung);
    expect(node.output).to.include('the uploader process sent no message for 120 s');
    expect(await caughtUp(node)).to.deep.include({ timeline, problems: [] });
  });

  itSlow('holds the watch updates of a sole voter, and resumes when the store does', async () => {
    const { cluster, node, start, fail } = await backedUp(1);
    await start(node);
    const client = cluster.client();
    await client.request(put('key', 'old'));
    const updates = cluster.client().watch(JSON.stringify({ op: 'get', key: 'key' }));
    expect(JSON.stringify((await updates.next()).value)).to.include('old');
    const repair = await fail();
    const seen: string[] = [];
    const update = updates.next().then(({ value }) => seen.push(JSON.stringify(value)));
    const write = client.request(put('key', 'new'));
    await node.until(
      'a blocked write',
      ({ reason }) => reason?.includes('the backup has not received') === true,
    );
    expect(seen).to.deep.equal([]);
    await repair();
    await Promise.all([write, update]);
    expect(seen[0]).to.include('new');
    await updates.return();
  });

  itSlow('reports a member with other flags, and a store that was emptied during a restart', async () => {
    const { cluster, node, store, start } = await backedUp(2, '--leader-timeout-ms', '2000');
    const other = cluster.nodes[1]!;
    await Promise.all([start(node), start(other, '--backup-async')]);
    for (const one of cluster.nodes) {
      const { problems } = await backupOf(one, 'a problem', (backup) => backup.timeline !== null);
      expect(problems.map(({ text }) => text).join()).to.include('for the backup');
    }
    for (const one of cluster.nodes) await one.process.end('SIGTERM');
    await rm(store, { recursive: true });
    await mkdir(store);
    await Promise.all(cluster.nodes.map((one) => start(one)));
    // An empty directory may be the mount point of the backup's disk.
    await backupOf(await cluster.leader(), 'the problem', ({ problems }) =>
      problems.some(({ text }) => text.includes(`is missing from ${store}`)),
    );
    expect(await readdir(store)).to.deep.equal([]);
  });
});
