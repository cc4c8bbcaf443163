import { existsSync } from 'node:fs';
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'chai';
import { itSlow } from '../../support/depth.js';
import { TEST_TIMEOUT_MS, useClusters, useSharedCluster } from '../../support/cluster-hooks.js';
import type { Cluster, ClusterOptions, TestNode } from '../../support/cluster.js';
import { NotesMachine } from '../../support/notes-machine.js';
import { eventually } from '../../support/process.js';
import { primaryAmong } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import {
  addMember,
  addVoter,
  backUp,
  expectFaultTolerance,
  expectKeys,
  put,
  rebuildAt,
  succeed,
} from '../../support/restoring.js';

const SINGLE: ClusterOptions = { nodes: 1, app: 'kvapp' };

async function restored(all: Cluster, source: TestNode): Promise<TestNode> {
  const backup = await backUp(all, source);
  await Promise.all(all.running.map((node) => node.kill()));
  return rebuildAt(await all.another(), 'restore', backup);
}

async function expectGrowth(all: Cluster, node: TestNode, ...keys: string[]): Promise<void> {
  await expectFaultTolerance(all, [node, await addVoter(all, node), await addVoter(all, node)], ...keys);
}

/** Sets environment variables for the commands and clients of `body`. */
async function withEnvironment(env: Record<string, string>, body: () => Promise<void>): Promise<void> {
  const before = process.env;
  process.env = { ...before, ...env };
  try {
    await body();
  } finally {
    process.env = before;
  }
}

describe('integration: a rebuilt cluster grows to three voters, and survives a loss and a restart', function () {
  this.timeout(2 * TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('after restore', async () => {
    const all = await cluster(SINGLE);
    await put(all, all.nodes, 'original');
    await expectGrowth(all, await restored(all, all.nodes[0]!), 'original');
  });

  itSlow('after restore from a snapshot', async () => {
    const flags = ['--snapshot-log-bytes', '100000'];
    const all = await cluster({ ...SINGLE, flags, segment_bytes: 128 * 1024 });
    const source = all.nodes[0]!;
    await put(all, [source], 'original');
    const client = all.client();
    const filler = JSON.stringify({ op: 'put', key: 'filler', value: 'x'.repeat(1000) });
    await eventually('log compaction', async () => {
      await Promise.all(Array.from({ length: 50 }, () => client.request(filler)));
      return ((await source.status())?.snapshots?.log_from ?? 0) > 0 || undefined;
    });
    await expectGrowth(all, await restored(all, source), 'original');
  });

  itSlow('after restore from a restored cluster that had added a member', async () => {
    const all = await cluster(SINGLE);
    await put(all, all.nodes, 'original');
    const first = await restored(all, all.nodes[0]!);
    const added = await addVoter(all, first);
    await put(all, [first, added], 'restored once');
    await expectGrowth(all, await restored(all, added), 'original', 'restored once');
  });

  itSlow('after recover from a cluster that had added a member', async () => {
    const all = await cluster(SINGLE);
    const old = [all.nodes[0]!, await addVoter(all, all.nodes[0]!)];
    await put(all, old, 'original');
    await Promise.all(old.map((node) => node.kill()));
    const node = await rebuildAt(await all.another(), 'recover', ...old.map(({ directory }) => directory));
    await expectGrowth(all, node, 'original');
  });

  describe('with a replicated SQLite database', () => {
    needsPython();

    itSlow('after restore', async () => {
      const all = await cluster({ nodes: 1, starting: [] });
      const source = all.nodes[0]!;
      const nodes = [await all.another(), await all.another(), await all.another()] as const;
      const programs = new Map((await NotesMachine.on(all)).map((machine) => [machine.node, machine]));
      const start = (node: TestNode): Promise<void> => programs.get(node)!.start();
      const notesAt = async (node: TestNode): Promise<NotesMachine> => {
        await primaryAmong(all.running, node);
        return programs.get(node)!;
      };
      await start(source);
      await (await notesAt(source)).write('original');
      const backup = await backUp(all, source);
      await source.kill();
      const [first, ...others] = nodes;
      await succeed(first, 'restore', backup, '--listen', first.name, '--data-dir', first.directory);
      await start(first);
      await notesAt(first);
      for (const node of others) {
        await addMember(first, node, ...programs.get(node)!.flags());
        await succeed(first, 'members', '--wait', first.name);
      }
      await first.kill();
      await (await notesAt(others[0])).write('first voter lost');
      await Promise.all(others.map((node) => node.kill()));
      await Promise.all(nodes.map(start));
      expect(await (await notesAt(first)).read()).to.deep.equal(['original', 'first voter lost']);
    });
  });

  itSlow('after restore with a cluster key', async () => {
    const all = await cluster({ ...SINGLE, starting: [] });
    const source = all.nodes[0]!;
    const [key, client] = [join(all.directory, 'cluster.key'), join(all.directory, 'tests.client')];
    await succeed(source, 'key', 'new', key);
    const credentials = await succeed(source, 'key', 'client', 'tests', '--role', 'operate', '--key', key);
    await writeFile(client, credentials, { mode: 0o600 });
    await withEnvironment({ PAXOSD_KEY_FILE: key, PAXOSD_CLIENT: client }, async () => {
      await source.start();
      await put(all, [source], 'original');
      await expectGrowth(all, await restored(all, source), 'original');
    });
  });
});

describe('integration: recovery from a member that received a snapshot but did not install it', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  it('continues after that snapshot, and supersedes its membership', async () => {
    const all = await cluster({ nodes: 3, app: 'kvapp', flags: ['--snapshot-log-bytes', '4096'] });
    const { leader, follower } = await all.roles();
    await follower.kill();
    await put(all, [leader], 'in the snapshot');
    const { name } = await all.another();
    await succeed(leader, 'add', name, '--learner', '--ask', leader.name);
    await succeed(leader, 'remove', name, '--ask', leader.name);
    const { chosen } = (await leader.status())!.entries;
    await eventually('compaction', async () => {
      await put(all, [leader], 'x'.repeat(500));
      return ((await leader.status())?.snapshots?.log_from ?? 0) > chosen || undefined;
    });
    await Promise.all(all.running.map((node) => node.kill()));
    const [from, to] = [leader, follower].map(({ directory }) => join(directory, 'snapshots'));
    await cp(from!, to!, { recursive: true });

    const node = await all.another();
    const { stderr } = await all.command(
      'recover',
      follower.directory,
      '--listen',
      node.name,
      '--data-dir',
      node.directory,
    );
    const [, known = ''] = /--accept-loss (\d+)/.exec(stderr) ?? [];
    expect(Number(known)).to.be.above(chosen);
    await rebuildAt(node, 'recover', follower.directory, '--accept-loss', known);
    await expectKeys(all, [node], 'in the snapshot');
  });
});

describe('integration: rebuilding while the original cluster runs', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const shared = useSharedCluster(() => ({ nodes: 3 }));
  let backup: string;
  let lost: TestNode;
  const target = (name: string): string => join(shared().directory, name);

  before(async () => {
    const { leader, follower } = await shared().roles();
    await shared().client().request('before');
    backup = await backUp(shared(), leader);
    lost = follower;
    await lost.kill();
  });

  it('is refused at the address of a member', async () => {
    const place = ['--listen', lost.name, '--data-dir', target('refused')];
    const [, known = ''] =
      /--accept-loss (\d+)/.exec((await shared().command('recover', lost.directory, ...place)).stderr) ?? [];
    for (const words of [
      ['restore', backup],
      ['recover', lost.directory, '--accept-loss', known],
    ]) {
      const { code, stderr } = await shared().command(...words, ...place);
      expect(code, stderr).to.equal(1);
      for (const { name } of shared().running) expect(stderr).to.include(name);
      expect(stderr).to.include('--ignore-running-members');
      expect(existsSync(target('refused'))).to.equal(false);
    }
  });

  it('is allowed there with --ignore-running-members', async () => {
    const place = ['--listen', lost.name, '--data-dir', target('forced')];
    await succeed(lost, 'restore', backup, ...place, '--ignore-running-members');
  });

  it('is allowed at another address', async () => {
    const { name } = await shared().another();
    await succeed(lost, 'restore', backup, '--listen', name, '--data-dir', target('copy'));
  });

  itSlow('is allowed at the address of a member that was removed', async () => {
    await succeed(lost, 'remove', lost.name, '--ask', (await shared().leader()).name);
    await shared().settled();
    await succeed(lost, 'restore', backup, '--listen', lost.name, '--data-dir', target('reused'));
  });
});

describe('integration: rebuilding while the original cluster runs with a key', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow('is refused with that key, another key or none, until the original stops', async () => {
    const all = await cluster({ nodes: 2, starting: [] });
    const [running, lost] = all.nodes as [TestNode, TestNode];
    const [key, other] = [join(all.directory, 'cluster.key'), join(all.directory, 'other.key')];
    for (const file of [key, other]) await succeed(lost, 'key', 'new', file);
    await running.start('--key', key);
    const words = [
      'recover',
      lost.directory,
      '--accept-loss',
      '0',
      '--listen',
      lost.name,
      '--data-dir',
      join(all.directory, 'new'),
    ];
    for (const flags of [['--key', key], ['--key', other], []]) {
      const { code, stderr } = await all.command(...words, ...flags);
      expect(code).to.equal(1);
      expect(stderr).to.include(`still running at ${running.name}`);
    }
    await running.kill();
    await succeed(lost, ...words);
  });
});

describe('integration: the next steps after the restore of an application', function () {
  this.timeout(TEST_TIMEOUT_MS);
  const cluster = useClusters();

  async function restoreOutput(all: Cluster): Promise<string> {
    const backup = await backUp(all, await all.leader());
    const node = await all.another();
    return succeed(node, 'restore', backup, '--listen', node.name, '--data-dir', node.directory);
  }

  it("include moving the application's own database away, if the backup has no snapshot", async () => {
    expect(await restoreOutput(await cluster(SINGLE))).to.include('its own database, first move that away');
  });

  it('leave that database to the node if the application has saved its first snapshot', async () => {
    const all = await cluster(SINGLE);
    await put(all, all.nodes, 'original');
    await all.nodes[0]!.until('a snapshot', ({ snapshots }) => snapshots?.kept.length === 1);
    expect(await restoreOutput(all)).not.to.include('database');
  });
});
