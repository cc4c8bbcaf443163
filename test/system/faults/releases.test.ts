import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { caughtUp } from '../../backup/continuous/support.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../../support/cluster.js';
import { FilesMachine, progress, underLoad, type Listing } from '../../support/files-service.js';
import { eventually, PAXOSD } from '../../support/process.js';
import { byRole, primaryAmong } from '../../support/program-machine.js';
import { itWith } from '../../support/it-with.js';
import {
  describeWithReleases,
  initializeWithRelease,
  releasedScript,
  RELEASES,
  upgradeStopped,
  type Release,
} from '../../support/releases.js';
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
} from '../../support/restoring.js';
import { itSlowUnless, itUnless, lacksPrograms } from '../../support/skipping.js';
import { FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** Small segments make the nodes take snapshots and compact their logs during a test. */
const SEGMENT_BYTES = 128 * 1024;

const UPLOAD_PAUSE_MS = 200;

const LAST_RELEASE = Object.keys(RELEASES).at(-1) as Release;

async function upgrade(node: TestNode, ...flags: readonly string[]): Promise<void> {
  await node.process.end('SIGTERM');
  node.script = PAXOSD;
  await node.start(...flags);
}

async function switchOver(all: Cluster, to: TestNode): Promise<void> {
  await eventually('a switchover', async () => {
    if ((await primaryAmong(all.nodes, to)) === to) return true;
    await all.command('move-program', to.name, '--ask', to.name);
    return undefined;
  });
}

/** The replica's program has another path in each release, which must not count as another application version. */
async function expectOneVersion(node: TestNode): Promise<void> {
  const { deciding: active, members } = await membersAt(node);
  for (const { version, standby } of members) {
    expect({ version, standby }).to.deep.equal({ version: active, standby: undefined });
  }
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
  await initializeWithRelease(nodes, SEGMENT_BYTES);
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

  for (const release of ['0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '1.0.0'] as const) {
    itSlow(`take a one-off backup with ${release} that this release restores`, async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp' });
      const backup = await backUp(all, await restoredBy(all, release));
      await expectKeys(all, [await rebuildAt(await all.another(), 'restore', backup)], 'original');
    });
  }

  for (const release of ['0.2.0', '0.3.0'] as const) {
    itSlow(`grow after an upgrade from ${release} with a voter that could not vote`, async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp' });
      const first = await restoredBy(all, release);
      const second = await addStuckVoter(all, first);
      await upgradeStopped([first, second]);
      await Promise.all([first.start(), second.start()]);
      await expectKeys(all, [first, second], 'original', 'stuck');
      await expectFaultTolerance(all, [first, second, await addVoter(all, first)], 'original', 'stuck');
    });
  }

  itSlow('keep their voters in an upgrade from 0.2.0', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp' });
    const first = await restoredBy(all, '0.2.0');
    const nodes = [first, await addVoter(all, first), await addVoter(all, first)] as const;
    await upgradeStopped(nodes);
    await Promise.all(nodes.map((node) => node.start()));
    await expectKeys(all, nodes, 'original');
    await eventually('three voters', async () => (await membersAt(first)).answering === 3 || undefined);
    await expectFaultTolerance(all, nodes, 'original');
  });
});

/** Upgrades three nodes with `kvapp`, and lets each of them lead at every stage. */
async function upgradeApplication(all: Cluster, release: Release): Promise<void> {
  const nodes = await initialized(all, release);
  await all.start();
  const keys: string[] = [];
  for (const upgraded of nodes) {
    const { stdout } = await all.command('status', upgraded.http_port);
    expect(stdout).to.match(new RegExp(`^\\d +${upgraded.name} .* ${release}$`, 'm'));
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
}

/** Upgrades three nodes with `--keep` under load, and kills a primary of each release on the way. */
async function upgradeUnderLoad(all: Cluster): Promise<void> {
  await initialized(all, LAST_RELEASE);
  const machines = await FilesMachine.on(all);
  const flagsOf = (machine: FilesMachine): string[] => machine.flags(`${machine.path}/`);
  await Promise.all(machines.map((machine) => machine.node.start(...flagsOf(machine))));
  const { secret } = await machines[0].list();
  const acknowledged: Listing['uploads'] = {};
  const expectAcknowledged = async (machine: FilesMachine): Promise<void> => {
    await progress(acknowledged);
    const expected = { ...acknowledged };
    const listing = await machine.list();
    expect(listing.uploads).to.include.keys(Object.keys(expected));
    expect(listing).to.include({ secret });
    expect(listing.uploads).to.include(expected);
    expect(Object.values(listing.uploads), 'rows without a file').to.not.include(null);
  };
  const allReady = (): Promise<unknown> =>
    Promise.all(all.nodes.map((node) => primaryAmong(all.nodes, node)));
  const upgradeMachine = async (machine: FilesMachine): Promise<void> => {
    await allReady();
    await upgrade(machine.node, ...flagsOf(machine));
    await expectAcknowledged(machine);
  };
  const failOver = async (from: FilesMachine): Promise<void> => {
    await allReady();
    await switchOver(all, from.node);
    await expectAcknowledged(from);
    await from.node.kill();
    await expectAcknowledged((await byRole(machines))[0]);
    await from.node.start(...flagsOf(from));
  };
  const upgradeAll = async (): Promise<void> => {
    await progress(acknowledged);
    const [last, first, second] = await byRole(machines);
    await upgradeMachine(first);
    await failOver(first);
    await upgradeMachine(second);
    await failOver(last);
    await upgradeMachine(last);
    await switchOver(all, last.node);
    await expectAcknowledged(last);
  };
  await underLoad(machines, acknowledged, upgradeAll, UPLOAD_PAUSE_MS);
  await expectOneVersion(machines[0].node);
  for (const { path } of machines) expect(readdirSync(`${path}.paxosd`)).to.not.include('before-1');
}

describeWithReleases(`faults: a rolling upgrade from the last release, ${LAST_RELEASE}`, function () {
  // Each test restarts or replaces the primary several times, and each of these steps has its own timeout.
  this.timeout(3 * FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itWith('python3')(
    'preserves all acknowledged writes under load, with a failover at each stage',
    async () => {
      await upgradeUnderLoad(await cluster({ nodes: 0, flags: STABLE_PRIMARY_FLAGS }));
    },
  );

  it('preserves the state of an application under leaders of both releases', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-on', 'all'] });
    await upgradeApplication(all, LAST_RELEASE);
  });
});

describeWithReleases('faults: an upgrade from a release before 1.1.0', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  for (const release of ['0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '1.0.0'] as const) {
    const is_latest = release === '1.0.0';

    (is_latest ? it : itSlow)(`rejects a member of ${release}, and succeeds after a full stop`, async () => {
      const all = await cluster({ nodes: 0, app: 'kvapp' });
      const nodes = await initialized(all, release);
      const [first, ...others] = nodes;
      await all.start();
      await put(all, nodes, 'before');
      await upgrade(first);
      expect(JSON.stringify(await first.process.logged('member-refused')))
        .to.include('Upgrade all members to 1.1.0 first, or stop all of them')
        .and.include('upgrade-notes.md');
      await put(all, others, 'between');
      await upgradeStopped(nodes);
      await all.start();
      await expectKeys(all, nodes, 'before', 'between');
      await expectFaultTolerance(all, nodes, 'before', 'between');
    });

    if (release < '0.4.0') continue;
    (is_latest ? itUnless : itSlowUnless)(lacksPrograms('python3'))(
      `preserves the directory and the continuous backup of ${release}`,
      async () => {
        const all = await cluster({ nodes: 0, flags: ['--backup-to', 'store', ...STABLE_PRIMARY_FLAGS] });
        const nodes = await initialized(all, release);
        const machines = await FilesMachine.on(all);
        const start = (): Promise<unknown> =>
          Promise.all(machines.map((machine) => machine.node.start(...machine.flags(`${machine.path}/`))));
        const acknowledged: Listing['uploads'] = {};
        await start();
        await machines[0].upload(acknowledged);
        const { timeline } = await caughtUp(await all.leader());
        await upgradeStopped(nodes);
        await start();
        for (const machine of machines) {
          await switchOver(all, machine.node);
          await machine.upload(acknowledged);
          expect((await machine.list()).uploads).to.deep.equal(acknowledged);
        }
        const leader = await all.leader();
        expect(await caughtUp(leader)).to.include({ timeline });
        const target = join(all.directory, 'restored');
        await succeed(leader, 'restore', join(all.directory, 'store'), '--directory', target);
        for (const [name, digest] of Object.entries(acknowledged)) {
          const contents = readFileSync(join(target, 'uploads', name[0]!, name));
          expect(createHash('sha1').update(contents).digest('hex'), name).to.equal(digest);
        }
      },
    );
  }
});
