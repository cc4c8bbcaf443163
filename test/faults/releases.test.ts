import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect } from 'chai';
import type * as library from '../../src/index.js';
import { useClusters } from '../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../support/cluster.js';
import { eventually, PAXOSD } from '../support/process.js';
import { needsPython } from '../support/python.js';
import { describeWithReleases, releasedScript, type Release } from '../support/releases.js';
import {
  addMember,
  addVoter,
  backUp,
  expectFaultTolerance,
  expectKeys,
  membersAt,
  put,
  rebuildAt,
  succeed,
} from '../support/restoring.js';
import { Notes, primaryAmong } from './releases/notes.js';
import { FAULTS_TIMEOUT_MS, itIfEvery } from './support/mode.js';

/** Small segments and incompressible notes make the nodes take snapshots and compact their logs during a test. */
const SEGMENT_BYTES = 128 * 1024;
const NOTE_BYTES = 50_000;

async function upgrade(node: TestNode, ...flags: readonly string[]): Promise<void> {
  await node.process.end('SIGTERM');
  node.script = PAXOSD;
  await node.start(...flags);
}

async function nodeOf(all: Cluster, release: Release): Promise<TestNode> {
  const node = await all.another();
  node.script = await releasedScript(release);
  return node;
}

/** Three nodes whose data directories this release has initialized. */
async function initialized(all: Cluster, release: Release): Promise<[TestNode, TestNode, TestNode]> {
  const nodes: [TestNode, TestNode, TestNode] = [
    await nodeOf(all, release),
    await nodeOf(all, release),
    await nodeOf(all, release),
  ];
  const entry = pathToFileURL(join(nodes[0].script, '../../index.js'));
  const { initialise } = (await import(entry.href)) as typeof library;
  const agents = nodes.map(({ address, port }) => ({ address, port }));
  for (const { address, port, directory } of nodes)
    await initialise(directory, { self: { address, port }, agents, segment_bytes: SEGMENT_BYTES });
  return nodes;
}

/** A single node that this release has restored from its own backup, with the key `original`. */
async function restoredBy(all: Cluster, release: Release): Promise<TestNode> {
  const source = await nodeOf(all, release);
  await succeed(source, 'init', '--listen', source.name, '--data-dir', source.directory);
  await source.start();
  await put(all, [source], 'original');
  const backup = await backUp(all, source);
  await source.kill();
  return rebuildAt(await nodeOf(all, release), 'restore', backup);
}

/** Adds a member of release 0.3.0, which the leader promotes but which never votes. */
async function addStuckVoter(all: Cluster, leader: TestNode): Promise<TestNode> {
  const node = await addMember(leader, await nodeOf(all, '0.3.0'));
  await succeed(leader, 'members', '--wait', leader.name);
  await put(all, [leader], 'stuck');
  await all.settled([leader, node]);
  expect((await membersAt(node)).members.map(({ role }) => role)).to.deep.equal(['voter', 'joining']);
  return node;
}

describeWithReleases('faults: clusters restored by earlier releases (needs the Git history)', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itIfEvery(
    'report a voter of 0.3.0 that cannot vote, and elect a leader again once it is upgraded',
    async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp' });
      const first = await restoredBy(all, '0.3.0');
      const second = await addStuckVoter(all, first);
      await upgrade(first);
      const list = await eventually('the report of the fault', async () => {
        const found = await membersAt(first);
        return found.members[1]?.refusal === undefined ? undefined : found;
      });
      expect(list).to.include({ leader: null, answering: 1, may_fail: -1 });
      expect(list.members[1]?.refusal).to.include('upgrade it');
      await upgrade(second);
      await expectKeys(all, [first, second], 'original', 'stuck');
      expect(await membersAt(first)).to.include({ answering: 2, change: null });
    },
  );

  for (const release of ['0.2.0', '0.3.0'] as const) {
    itIfEvery(`grow after an upgrade from ${release} with a voter that could not vote`, async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp' });
      const first = await restoredBy(all, release);
      const second = await addStuckVoter(all, first);
      await upgrade(second);
      await expectKeys(all, [first, second], 'original', 'stuck');
      await upgrade(first);
      await all.leader([first, second]);
      await expectFaultTolerance(all, [first, second, await addVoter(all, first)], 'original', 'stuck');
    });
  }

  itIfEvery('keep their voters in an upgrade from 0.2.0', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp' });
    const first = await restoredBy(all, '0.2.0');
    const nodes = [first, await addVoter(all, first), await addVoter(all, first)] as const;
    for (const node of nodes) {
      await upgrade(node);
      await expectKeys(all, nodes, 'original');
      await eventually('three voters', async () => (await membersAt(node)).answering === 3 || undefined);
    }
    await expectFaultTolerance(all, nodes, 'original');
  });

  itIfEvery('do not promote a member of 0.3.0 until it is upgraded', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp' });
    const first = await restoredBy(all, '0.3.0');
    await upgrade(first);
    await all.leader([first]);
    const second = await addMember(first, await nodeOf(all, '0.3.0'));
    await eventually(
      'the reason',
      async () => (await membersAt(first)).waits_for?.includes('0.3.0') || undefined,
    );
    await upgrade(second);
    expect(await succeed(first, 'members', '--wait', first.name)).to.include('2 of 2 voters');
  });
});

describeWithReleases('faults: a rolling upgrade from 0.3.0 (needs the Git history)', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itIfEvery('preserves the state of an application under leaders of both releases', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-on', 'all'] });
    const nodes = await initialized(all, '0.3.0');
    await all.start();
    const keys: string[] = [];
    for (const upgraded of nodes) {
      await upgrade(upgraded);
      for (const leader of nodes) {
        await eventually('a leadership transfer', async () => {
          await all.command('transfer-leader', leader.name, '--ask', leader.name);
          return (await all.leader()) === leader || undefined;
        });
        keys.push(`key ${keys.length}`);
        await put(all, nodes, keys.at(-1)!);
        await expectKeys(all, nodes, ...keys);
      }
    }
    await expectFaultTolerance(all, nodes, ...keys);
  });

  describe('with a replicated SQLite database', () => {
    needsPython();

    it('preserves all writes through failovers between the releases in both directions', async () => {
      const all = await cluster({
        nodes: 0,
        flags: ['--snapshot-log-bytes', '100000', ...STABLE_PRIMARY_FLAGS],
        segment_bytes: SEGMENT_BYTES,
      });
      const nodes = await initialized(all, '0.3.0');
      const programs = new Map<TestNode, Notes>();
      for (const node of nodes) programs.set(node, await Notes.install(`${node.directory}-program`));
      const flagsOf = (node: TestNode): readonly string[] => programs.get(node)!.flags;
      const written: string[] = [];
      const writeThroughAll = async (): Promise<void> => {
        for (const node of all.running) {
          await primaryAmong(all.running, node);
          expect(await programs.get(node)!.read()).to.deep.equal(written);
          written.push(randomBytes(NOTE_BYTES).toString('hex'));
          await programs.get(node)!.write(written.at(-1)!);
        }
      };
      /** Kills the primary `from`; both other nodes run the other release. */
      const failOver = async (from: TestNode): Promise<void> => {
        await eventually('a switchover', async () => {
          if ((await primaryAmong(nodes, from)) === from) return true;
          await all.command('move-program', from.name, '--ask', from.name);
          return undefined;
        });
        await writeThroughAll();
        await from.kill();
        await writeThroughAll();
        await from.start(...flagsOf(from));
      };
      await Promise.all(nodes.map((node) => node.start(...flagsOf(node))));
      await writeThroughAll();
      const [first, second, last] = nodes;
      await upgrade(first, ...flagsOf(first));
      await failOver(first);
      await primaryAmong(nodes, first);
      await upgrade(second, ...flagsOf(second));
      await failOver(last);
      expect((await last.status())?.snapshots?.log_from, 'compaction at the old release').to.be.above(0);
      await upgrade(last, ...flagsOf(last));
      await writeThroughAll();
      // The replica's program has another path in each release, which must not count as another application version.
      const { deciding, members } = await membersAt(last);
      for (const { version, standby } of members)
        expect({ version, standby }).to.deep.equal({ version: deciding, standby: undefined });
    });
  });
});
