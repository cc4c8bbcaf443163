import { createHash, randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { caughtUp } from '../../backup/continuous/support.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster, type TestNode } from '../../support/cluster.js';
import { FilesMachine, progress, underLoad, type Listing } from '../../support/files-service.js';
import { NotesMachine } from '../../support/notes-machine.js';
import { eventually, PAXOSD } from '../../support/process.js';
import { byRole, primaryAmong } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import {
  describeWithReleases,
  initializeWithRelease,
  releasedScript,
  RELEASES,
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
import { EVERY, FAULTS_TIMEOUT_MS, itSlow } from '../../support/depth.js';

/** Small segments and incompressible notes make the nodes take snapshots and compact their logs during a test. */
const SEGMENT_BYTES = 128 * 1024;
const NOTE_BYTES = 50_000;

/**
 * A primary of 0.4.0 can lose commits while its WAL file grows. This size is several times the 16 frames after
 * which `files_server.py` checkpoints, so the file never grows.
 */
const PREALLOCATED_WAL_BYTES = 512 * 1024;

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

  itSlow(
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
      await upgrade(second);
      await expectKeys(all, [first, second], 'original', 'stuck');
      await upgrade(first);
      await all.leader([first, second]);
      await expectFaultTolerance(all, [first, second, await addVoter(all, first)], 'original', 'stuck');
    });
  }

  itSlow('keep their voters in an upgrade from 0.2.0', async () => {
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

  itSlow('do not promote a member of 0.3.0 until it is upgraded', async () => {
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

describeWithReleases('faults: a rolling upgrade from 0.3.0 (needs the Git history)', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  itSlow('preserves the state of an application under leaders of both releases', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-on', 'all'] });
    await upgradeApplication(all, '0.3.0');
  });

  describe('with a replicated SQLite database', () => {
    needsPython();

    itSlow('preserves all writes through a failover during the upgrade and one after it', async () => {
      const all = await cluster({
        nodes: 0,
        flags: ['--snapshot-log-bytes', '100000', ...STABLE_PRIMARY_FLAGS],
        segment_bytes: SEGMENT_BYTES,
      });
      const nodes = await initialized(all, '0.3.0');
      const programs = new Map((await NotesMachine.on(all)).map((machine) => [machine.node, machine]));
      const flagsOf = (node: TestNode): readonly string[] => programs.get(node)!.flags();
      const written: string[] = [];
      const writeThroughAll = async (): Promise<void> => {
        for (const node of all.running) {
          await primaryAmong(all.running, node);
          expect(await programs.get(node)!.read()).to.deep.equal(written);
          written.push(randomBytes(NOTE_BYTES).toString('hex'));
          await programs.get(node)!.write(written.at(-1)!);
        }
      };
      const failOver = async (from: TestNode): Promise<void> => {
        await switchOver(all, from);
        await writeThroughAll();
        await from.kill();
        await writeThroughAll();
        await from.start(...flagsOf(from));
      };
      await Promise.all(nodes.map((node) => node.start(...flagsOf(node))));
      await writeThroughAll();
      const [first, second, last] = nodes;
      await upgrade(first, ...flagsOf(first));
      // An upgraded node cannot become the primary while a member runs 0.3.0.
      await failOver(second);
      expect(await primaryAmong(nodes, last)).to.equal(last);
      await upgrade(second, ...flagsOf(second));
      await writeThroughAll();
      await writeThroughAll();
      expect((await last.status())?.snapshots?.log_from, 'compaction at the old release').to.be.above(0);
      await upgrade(last, ...flagsOf(last));
      await failOver(first);
      await writeThroughAll();
      await expectOneVersion(last);
    });

    itSlow('resumes with all writes once a lost member of 0.3.0 is removed', async () => {
      const all = await cluster({ nodes: 0, flags: STABLE_PRIMARY_FLAGS });
      const nodes = await initialized(all, '0.3.0');
      const programs = new Map((await NotesMachine.on(all)).map((machine) => [machine.node, machine]));
      const [first, second, last] = nodes;
      await Promise.all(nodes.map((node) => node.start(...programs.get(node)!.flags())));
      await primaryAmong(nodes, first);
      for (const node of [first, second]) await upgrade(node, ...programs.get(node)!.flags());
      await primaryAmong(nodes, first);
      await programs.get(first)!.write('before');
      await last.kill();
      for (const node of [first, second]) {
        await node.until('no primary', ({ kept }) => kept?.runs_on === null);
      }
      const { code, stderr } = await all.command('remove', last.name, '--ask', first.name);
      expect(code, stderr).to.equal(0);
      await primaryAmong([first, second], first);
      expect(await programs.get(first)!.read()).to.deep.equal(['before']);
    });
  });
});

describeWithReleases('faults: a member that is lost in an upgrade from 0.4.0 with --keep FILE', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  const formatOf = (node: TestNode): number =>
    (JSON.parse(readFileSync(join(node.directory, 'identity.json'), 'utf8')) as { version: number }).version;

  /** Starts three nodes, writes a note, and upgrades a replica. */
  async function beginUpgrade() {
    const all = await cluster({ nodes: 0, flags: STABLE_PRIMARY_FLAGS });
    await initialized(all, '0.4.0');
    const machines = await NotesMachine.on(all);
    await Promise.all(machines.map((machine) => machine.node.start(...machine.flags())));
    const [primary, first, second] = await byRole(machines);
    await primary.write('before');
    await upgrade(first.node, ...first.flags());
    await primaryAmong(all.nodes, first.node);
    return { all, primary, first, second };
  }

  /** After their restarts, neither survivor has received a greeting from the lost member. */
  async function lose(lost: NotesMachine, survivors: readonly NotesMachine[]): Promise<void> {
    await lost.node.kill();
    for (const machine of survivors) await upgrade(machine.node, ...machine.flags());
  }

  itSlow('does not stop the service once the first upgraded node has been the leader', async () => {
    const { all, primary, first, second } = await beginUpgrade();
    await succeed(first.node, 'transfer-leader', first.node.name, '--ask', first.node.name);
    await eventually('format 4', () =>
      Promise.resolve(all.nodes.every((node) => formatOf(node) === 4) || undefined),
    );
    await primary.write('between');
    expect(await primaryAmong(all.nodes, first.node)).to.equal(primary.node);
    await lose(primary, [first, second]);
    await primaryAmong(all.running, first.node);
    await first.write('after');
    expect(await second.read()).to.deep.equal(['before', 'between', 'after']);
  });

  itSlow('stops the service until it is removed, if that step was omitted', async () => {
    const { all, primary, first, second } = await beginUpgrade();
    await first.node.kill();
    await lose(primary, [second, first]);
    await eventually('the reason', async () => {
      const { stdout } = await all.command('status', first.node.http_port);
      return stdout.includes('has not confirmed') || undefined;
    });
    await succeed(first.node, 'remove', primary.node.name, '--ask', first.node.name);
    await primaryAmong(all.running, first.node);
    expect(await first.read()).to.deep.equal(['before']);
  });
});

interface UpgradeOptions {
  readonly release?: Release;
  /** The `--keep` arguments, relative to the program's directory. */
  readonly keep?: readonly string[];
  readonly is_compacting?: boolean;
  /** Whether a primary of each release is killed while both other nodes run the other release. */
  readonly has_failovers?: boolean;
  /** The pause between the uploads of each client. */
  readonly pause_ms?: number;
}

/** Upgrades three nodes with `--keep` under load. Returns the acknowledged uploads. */
async function upgradeUnderLoad(
  all: Cluster,
  {
    release = '0.4.0',
    keep = ['.'],
    is_compacting = false,
    has_failovers = EVERY,
    pause_ms,
  }: UpgradeOptions = {},
): Promise<Listing['uploads']> {
  await initialized(all, release);
  const machines = await FilesMachine.on(all);
  const flagsOf = (machine: FilesMachine): string[] =>
    machine.flags(...keep.map((name) => join(machine.path, name)));
  const has_directory = keep[0] !== 'data.db';
  await Promise.all(machines.map((machine) => machine.node.start(...flagsOf(machine))));
  const { secret } = await machines[0].list();
  const acknowledged: Listing['uploads'] = {};
  const expectAcknowledged = async (machine: FilesMachine): Promise<void> => {
    await progress(acknowledged);
    const expected = { ...acknowledged };
    const listing = await machine.list();
    expect(listing.uploads).to.include.keys(Object.keys(expected));
    if (!has_directory) return;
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
    if (has_failovers) await failOver(first);
    await upgradeMachine(second);
    if (has_failovers) await failOver(last);
    if (is_compacting) {
      await last.node.until(
        'compaction at the old release',
        ({ snapshots }) => (snapshots?.log_from ?? 0) > 0,
      );
    }
    await upgradeMachine(last);
    await switchOver(all, last.node);
    await expectAcknowledged(last);
  };
  await underLoad(machines, acknowledged, upgradeAll, pause_ms);
  await expectOneVersion(machines[0].node);
  // Each node of 0.4.0 sets its outdated files aside once, at its upgrade.
  const unexpected = release === '0.4.0' ? 'before-2' : 'before-1';
  for (const { path } of has_directory ? machines : []) {
    expect(readdirSync(`${path}.paxosd`)).to.not.include(unexpected);
  }
  return acknowledged;
}

describeWithReleases(
  'faults: a rolling upgrade from 0.4.0 with --keep DIR (needs the Git history)',
  function () {
    // Each restart replays the log, which grows under the load. Each of these steps has its own timeout.
    this.timeout(3 * FAULTS_TIMEOUT_MS);
    needsPython();
    const cluster = useClusters();

    it('preserves all writes that were acknowledged during the upgrade', async () => {
      const env = { WAL_BYTES: `${PREALLOCATED_WAL_BYTES}` };
      await upgradeUnderLoad(await cluster({ nodes: 0, flags: STABLE_PRIMARY_FLAGS, env }));
    });

    itSlow(
      'continues the timeline of a continuous backup, with log compaction and a rollback journal',
      async () => {
        const flags = ['--backup-to', 'store', '--snapshot-log-bytes', '500000', ...STABLE_PRIMARY_FLAGS];
        const all = await cluster({ nodes: 0, flags });
        const acknowledged = await upgradeUnderLoad(all, { is_compacting: true });
        const leader = await all.leader();
        const { timeline } = await caughtUp(leader);
        // A leader uploads the rest of its log when it stops.
        await leader.process.end('SIGTERM');
        const [store, target] = [join(all.directory, 'store'), join(all.directory, 'restored')];
        const unreplicated = all.nodes.flatMap((node) => node.process.log('keep-not'));
        expect(JSON.stringify(unreplicated)).to.not.include(store);
        expect(readdirSync(store).filter((name) => name !== 'write-test')).to.deep.equal([timeline]);
        await succeed(leader, 'restore', store, '--directory', target);
        for (const [name, digest] of Object.entries(acknowledged)) {
          const contents = readFileSync(join(target, 'uploads', name[0]!, name));
          expect(createHash('sha1').update(contents).digest('hex'), name).to.equal(digest);
        }
      },
    );
  },
);

describeWithReleases('faults: a rolling upgrade from 0.5.0 (needs the Git history)', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  for (const keep of [['./'], ['./', 'data.db'], ['data.db']]) {
    itSlow(`preserves all acknowledged writes with --keep ${keep.join(' --keep ')}`, async () => {
      const all = await cluster({ nodes: 0, flags: STABLE_PRIMARY_FLAGS });
      await upgradeUnderLoad(all, { release: '0.5.0', keep, pause_ms: 200 });
    });
  }

  itSlow('preserves the state of an application under leaders of both releases', async () => {
    await upgradeApplication(await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-on', 'all'] }), '0.5.0');
  });
});

describeWithReleases(`faults: a rolling upgrade from the last release, ${LAST_RELEASE}`, function () {
  // Each test restarts or replaces the primary several times, and each of these steps has its own timeout.
  this.timeout(3 * FAULTS_TIMEOUT_MS);
  const cluster = useClusters();

  for (const [declare, keep] of [
    [itUnless, './'],
    [itSlowUnless, 'data.db'],
  ] as const) {
    declare(lacksPrograms('python3'))(
      `preserves all acknowledged writes under load, with a failover at each stage (--keep ${keep})`,
      async () => {
        const all = await cluster({ nodes: 0, flags: STABLE_PRIMARY_FLAGS });
        await upgradeUnderLoad(all, {
          release: LAST_RELEASE,
          keep: [keep],
          has_failovers: true,
          pause_ms: 200,
        });
      },
    );
  }

  it('preserves the state of an application under leaders of both releases', async () => {
    const all = await cluster({ nodes: 0, app: 'kvapp', flags: ['--app-on', 'all'] });
    await upgradeApplication(all, LAST_RELEASE);
  });
});

describeWithReleases('faults: a rolling upgrade from 0.6.0 (needs the Git history)', function () {
  this.timeout(FAULTS_TIMEOUT_MS);
  needsPython();
  const cluster = useClusters();

  itSlow('preserves all acknowledged writes while only some nodes have a grace period', async () => {
    const all = await cluster({ nodes: 0, default_times: true });
    await upgradeUnderLoad(all, { release: '0.6.0', keep: ['./'], pause_ms: 200 });
  });
});
