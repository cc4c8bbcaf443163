import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';

import { openStore } from '../../../src/object-store/open-store.js';
import { WINDOW_ENTRIES } from '../../../src/core/types/log-hashes.js';
import { initialise } from '../../../src/journal/identity.js';
import { parseAddress } from '../../../src/index.js';
import { readBackupNote, writeBackupNote } from '../../../src/server/backup/note.js';
import type { AgentStatus } from '../../../src/server/monitoring/status.js';
import { backupOf, caughtUp, separator } from '../../backup/continuous/support.js';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../../support/cluster.js';
import { describeWithMinio, Minio, S3_ENV } from '../../support/minio.js';
import { eventually, runToEnd } from '../../support/process.js';
import {
  describeWithReleases,
  initializeWithRelease,
  releasedScript,
  upgradeStopped,
} from '../../support/releases.js';
import { addVoter, expectKeys, put, rebuildAt, succeed } from '../../support/restoring.js';

const storeOf = ({ directory }: Cluster): string => join(directory, 'store');
const flagsOf = (all: Cluster): string[] => ['--backup-to', storeOf(all), '--backup-every', '100ms'];

/** Starts a node on a new, empty machine with `--restore-if-empty`. */
async function startContainer(all: Cluster): Promise<TestNode> {
  const node = await all.another();
  await node.start(...flagsOf(all), '--restore-if-empty', '--listen', node.name);
  return node;
}

async function stop(node: TestNode): Promise<number | null> {
  node.process.signal('SIGTERM');
  return (await node.process.over('the last upload')).code;
}

describe('continuous backup across restores and stops', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();

  it('starts its first timeline during a stop, and continues it after a restore', async () => {
    const all = await clusters({ nodes: 1, app: 'kvapp', starting: [] });
    const first = all.nodes[0]!;
    // The node has used this directory before, so it does not create it.
    await writeBackupNote(first.directory, { url: storeOf(all) });
    await first.start(...flagsOf(all), '--backup-async');
    await put(all, [first], 'one');
    await backupOf(first, 'a problem', ({ problems }) =>
      problems.some(({ text }) => text.includes('is mounted')),
    );
    const stopped = stop(first);
    await first.process.logged('stop');
    await mkdir(storeOf(all));
    expect(await stopped).to.equal(0);

    const second = await startContainer(all);
    await put(all, [second], 'two');
    await caughtUp(second);
    await expectKeys(all, [second], 'one', 'two');
    expect(
      (await succeed(second, 'backup', '--list', storeOf(all))).match(/^Timeline|latest/gm),
    ).to.have.length(2);

    const third = await all.another();
    const { text } = await third.refusal(...flagsOf(all), '--restore-if-empty', '--listen', third.name);
    expect(text).to.include(`still running at ${second.name}`);
    const same = await third.refusal(...flagsOf(all), '--restore-if-empty', '--listen', second.name);
    expect(same.text).to.include(`still running at ${second.name}`);
    expect(existsSync(join(third.directory, 'identity.json'))).to.equal(false);

    // A restore was killed while it moved its files into place.
    await stop(second);
    const [self, part] = [parseAddress(third.name, 'the node'), `${basename(third.directory)}.part`];
    await initialise(join(third.directory, part), { self, agents: [self], segment_bytes: 4096 });
    await rename(join(third.directory, part, 'journal'), join(third.directory, 'journal'));
    await third.start(...flagsOf(all), '--restore-if-empty', '--listen', third.name);
    await expectKeys(all, [third], 'one', 'two');
  });

  it('creates no cluster if the store is missing or empty', async () => {
    const all = await clusters({ nodes: 0, app: 'kvapp' });
    const node = await all.another();
    const refusal = async (): Promise<string> =>
      (await node.refusal(...flagsOf(all), '--restore-if-empty', '--listen', node.name)).text;
    expect(await refusal()).to.include('there is no backup at');
    expect(existsSync(storeOf(all))).to.equal(false);
    await mkdir(storeOf(all));
    expect(await refusal()).to.include('there is no backup at');
    expect(existsSync(join(node.directory, 'identity.json'))).to.equal(false);
  });

  itSlow('exits with 1 if the directory is missing at its stop, and does not create it again', async () => {
    const all = await clusters({ nodes: 1, app: 'kvapp', starting: [], flags: STABLE_PRIMARY_FLAGS });
    const node = all.nodes[0]!;
    await node.start(...flagsOf(all), '--backup-async');
    await caughtUp(node);
    await rename(storeOf(all), join(all.directory, 'unmounted'));
    await put(all, [node], 'one');
    expect([await stop(node), node.process.log('backup-incomplete').length]).to.deep.equal([1, 1]);
    expect(existsSync(storeOf(all))).to.equal(false);
  });

  it('restores a cluster that has grown only on command', async () => {
    const all = await clusters({ nodes: 1, app: 'kvapp', starting: [], flags: STABLE_PRIMARY_FLAGS });
    const first = all.nodes[0]!;
    await first.start(...flagsOf(all), '--restore-if-empty');
    await put(all, [first], 'one');
    await stop(first);
    const second = await startContainer(all);
    const added = await addVoter(all, second);
    await put(all, [second], 'two');
    await caughtUp(second);
    await second.kill();
    await rm(second.directory, { recursive: true });
    const { text } = await second.refusal(...flagsOf(all), '--restore-if-empty', '--listen', second.name);
    expect(text).to.include(`still running at ${added.name}`);
    await added.kill();
    const unreachable = await second.refusal(...flagsOf(all), '--restore-if-empty', '--listen', second.name);
    expect(unreachable.text).to.include('has 2 members');
    await expectKeys(all, [await rebuildAt(await all.another(), 'restore', storeOf(all))], 'one', 'two');
  });
});

describe('continuous backup of a log that was compacted during an interruption', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();

  /** Compacts the log without the backup, and restarts with it. Returns the reported problems. */
  async function resumeAfterCompaction(all: Cluster, node: TestNode): Promise<string> {
    await node.start('--backup-off', '--snapshot-log-bytes', '16384');
    await eventually('a compaction', async () => {
      await writeMany(all);
      return ((await node.status())?.snapshots?.log_from ?? 0) > 2 * WINDOW_ENTRIES || undefined;
    });
    await stop(node);
    await node.start(...flagsOf(all));
    return (await caughtUp(node)).problems.map(({ text }) => text).join();
  }

  async function writeMany(all: Cluster): Promise<void> {
    const client = all.client();
    const request = JSON.stringify({ op: 'put', key: 'key', value: 'value' });
    await Promise.all(Array.from({ length: WINDOW_ENTRIES }, () => client.request(request)));
  }

  for (const is_rolled_back of [false, true]) {
    itSlow(`reports ${is_rolled_back ? 'a conflict after a rollback' : 'a gap'}`, async () => {
      const all = await clusters({ nodes: 1, app: 'kvapp', starting: [] });
      const [node, image] = [all.nodes[0]!, join(all.directory, 'image')];
      // With this interval, the writes are uploaded only when the node can no longer log a barrier.
      await node.start('--backup-to', storeOf(all), '--backup-async', '--backup-every', '1h');
      await backupOf(node, 'a timeline', ({ timeline }) => timeline !== null);
      await eventually('the note', async () => (await readBackupNote(node.directory)).timeline);
      if (is_rolled_back) await runToEnd(['cp', '-a', node.directory, image]);
      await writeMany(all);
      expect(await stop(node)).to.equal(0);
      if (is_rolled_back) {
        await rm(node.directory, { recursive: true });
        await rename(image, node.directory);
      }
      expect(await resumeAfterCompaction(all, node)).to.include(
        is_rolled_back ? 'needs --timeline' : 'has a gap',
      );
      expect((await all.command('backup', '--check', storeOf(all))).code).to.equal(is_rolled_back ? 1 : 0);
    });
  }
});

describe('continuous backup by a leader that has caught up from a snapshot', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();

  /** Returns a cluster whose leader lacks entries that the backup needs. The store is missing until `mount`. */
  async function withLaggingLeader() {
    const all = await clusters({ nodes: 3, app: 'kvapp', starting: [], flags: STABLE_PRIMARY_FLAGS });
    const flags = [...flagsOf(all), '--snapshot-log-bytes', '16384'];
    await Promise.all(all.nodes.map((node) => node.start(...flags)));
    const { leader, follower: lagging } = await all.roles();
    const others = all.nodes.filter((node) => node !== lagging);
    await put(all, all.nodes, 'first');
    await caughtUp(leader);
    await lagging.kill();
    const committed = await all.settled();
    const writeUntil = (what: string, test: (status: AgentStatus) => boolean): Promise<true> =>
      eventually(what, async () => {
        await put(all, others, 'x'.repeat(4000));
        const statuses = await Promise.all(others.map((node) => node.status()));
        return statuses.every((status) => test(status!)) || undefined;
      });
    await writeUntil('a compaction', ({ snapshots }) => snapshots!.log_from > committed);
    const { timeline } = await caughtUp(leader);

    // Without the store, the backup falls behind the snapshot that the lagging node will receive.
    const unmounted = join(all.directory, 'unmounted');
    await rename(storeOf(all), unmounted);
    const end = await all.settled();
    await writeUntil('a later snapshot', ({ snapshots }) =>
      snapshots!.kept.some(({ entry }) => entry > end + 4),
    );
    await lagging.start(...flags);
    await all.settled();
    await eventually('a leadership transfer', async () => {
      await all.command('transfer-leader', lagging.name, '--ask', lagging.name);
      return (await all.leader()) === lagging || undefined;
    });
    expect((await lagging.status())!.snapshots!.log_from).to.be.above(end);
    await put(all, all.nodes, 'last');
    return { all, former: leader, lagging, timeline, mount: () => rename(unmounted, storeOf(all)) };
  }

  async function expectRestored(all: Cluster): Promise<void> {
    await expectKeys(all, [await rebuildAt(await all.another(), 'restore', storeOf(all))], 'first', 'last');
  }

  it('continues its timeline with the log of another member', async () => {
    const { all, former, lagging, timeline, mount } = await withLaggingLeader();
    await former.kill();
    await mount();
    expect(await caughtUp(lagging)).to.include({ timeline });
    for (const node of all.running) await node.kill();
    await expectRestored(all);
  });

  it('has every write after all nodes were stopped at once', async () => {
    const { all, mount } = await withLaggingLeader();
    await mount();
    expect(await Promise.all(all.nodes.map(stop))).to.deep.equal([0, 0, 0]);
    await expectRestored(all);
  });
});

describe('continuous backup of a node whose disk is nearly full', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const clusters = useClusters();

  /** Makes the free space a twentieth of the disk. */
  const PRELOAD = `const fs = require('node:fs');
const { statfsSync } = fs;
fs.statfsSync = (path) => ({ ...statfsSync(path), blocks: 20 * statfsSync(path).bavail });
require('node:module').syncBuiltinESMExports();`;

  itSlow('uploads after a snapshot, although it retains no log for the backup', async () => {
    const all = await clusters({ nodes: 1, app: 'kvapp', starting: [] });
    const [node, preload] = [all.nodes[0]!, join(all.directory, 'preload.cjs')];
    await writeFile(preload, PRELOAD);
    const flags = [
      '--backup-to',
      storeOf(all),
      '--backup-async',
      '--backup-every',
      '1h',
      '--snapshot-log-bytes',
      '16384',
    ];
    node.launchUnder(['env', `NODE_OPTIONS=--require ${preload}`], ...flags);
    // The first maintenance run also uploads, and lacks the space to verify. The next one follows a minute later.
    const first = await backupOf(node, 'a failed verification', ({ problems }) => problems.length > 0);
    await put(all, [node], 'x'.repeat(20_000));
    await node.until('an upload', ({ backup }) => backup!.uploaded > first.uploaded, 30_000);
  });
});

describeWithMinio('continuous backup to a bucket that is emptied', function () {
  this.timeout(TEST_TIMEOUT_MS);
  let minio: Minio | undefined;
  const clusters = useClusters();
  after(() => minio?.stop());

  itSlow('is uploaded again before the node stops', async () => {
    minio = await Minio.start();
    const url = minio.url('emptied');
    const all = await clusters({ nodes: 1, app: 'kvapp', starting: [], env: S3_ENV });
    const first = all.nodes[0]!;
    await first.start('--backup-to', url, '--backup-unencrypted');
    await put(all, [first], 'one');
    await backupOf(first, 'a verification', ({ verified_at_ms }) => verified_at_ms !== null);
    const store = openStore(url, S3_ENV);
    for (const { key } of (await store.list('')).objects) await store.delete(key);
    await put(all, [first], 'two');
    expect(await stop(first)).to.equal(0);
    const second = await all.another();
    await second.start(
      '--backup-to',
      url,
      '--backup-unencrypted',
      '--restore-if-empty',
      '--listen',
      second.name,
    );
    await expectKeys(all, [second], 'one', 'two');
  });
});

for (const release of ['0.4.0', '0.5.0'] as const) {
  describeWithReleases(`continuous backup of release ${release} (needs the Git history)`, function () {
    this.timeout(2 * TEST_TIMEOUT_MS);
    const clusters = useClusters();

    itSlow('continues after an upgrade and after a restore, and keeps its earlier times', async () => {
      const all = await clusters({ nodes: 0, app: 'kvapp', flags: STABLE_PRIMARY_FLAGS });
      const old = await releasedScript(release);
      const nodes = [await all.another(), await all.another(), await all.another()];
      for (const node of nodes) node.script = old;
      await initializeWithRelease(nodes, 128 * 1024);
      await Promise.all(nodes.map((node) => node.start(...flagsOf(all))));
      const keys = ['old'];
      await put(all, nodes, 'old');
      const { timeline } = await caughtUp(await all.leader(nodes));
      const at = await separator();
      const writeThrough = async (leader: TestNode): Promise<void> => {
        await eventually('a leadership transfer', async () => {
          if ((await all.leader(nodes)) === leader) return true;
          await all.command('transfer-leader', leader.name, '--ask', leader.name);
          return undefined;
        });
        keys.push(`key-${keys.length}`);
        await put(all, nodes, keys.at(-1)!);
        expect(await caughtUp(leader)).to.include({ timeline });
      };
      await upgradeStopped(nodes);
      await Promise.all(nodes.map((node) => node.start(...flagsOf(all))));
      for (const node of nodes) await writeThrough(node);
      for (const node of nodes) await node.kill();
      const check = [process.execPath, old, 'backup', '--check', storeOf(all)];
      expect((await runToEnd(check)).code).to.equal(0);

      const container = await all.another();
      await succeed(
        container,
        'restore',
        storeOf(all),
        '--listen',
        container.name,
        '--data-dir',
        container.directory,
      );
      await container.start(...flagsOf(all));
      await put(all, [container], 'restored');
      expect(await caughtUp(container)).to.deep.include({ timeline, problems: [] });
      await expectKeys(all, [container], ...keys);
      const { stdout, stderr } = await runToEnd(check);
      expect(stdout + stderr).to.include(release === '0.4.0' ? 'needs a newer release' : 'is restorable');
      const past = await rebuildAt(await all.another(), 'restore', storeOf(all), '--at', at);
      await expectKeys(all, [past], 'old');
      const { value } = await all
        .client({ servers: past.name })
        .request(JSON.stringify({ op: 'get', key: 'key-1' }));
      expect(value).to.not.include('key-1');
    });
  });
}
