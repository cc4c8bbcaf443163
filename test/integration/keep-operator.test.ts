import { expect } from 'chai';
import {
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { useClusters } from '../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../support/cluster.js';
import { FilesMachine, type Listing } from '../support/files-service.js';
import { eventually, PAXOSD, runToEnd } from '../support/process.js';
import { byRole, servingMachine, startAll, type Machines } from '../support/program-machine.js';
import { needsPython } from '../support/python.js';
import { describeWithReleases, releasedScript } from '../support/releases.js';
import { itUnless, lacksRoot } from '../support/skipping.js';
import { caughtUp } from '../backup/continuous/support.js';

const IGNORE_UPLOADS = ['--keep-ignore', 'uploads/'];

/** Starts three nodes and uploads a file. Returns the primary first. */
async function started(
  all: Cluster,
  acknowledged: Listing['uploads'],
  ...flags: string[]
): Promise<Machines<FilesMachine>> {
  const machines = await FilesMachine.on(all);
  await startAll(machines, ...flags);
  await machines[0].list();
  await machines[0].upload(acknowledged);
  for (const machine of machines) await machine.untilReady();
  return byRole(machines);
}

async function restart(machine: FilesMachine, ...flags: string[]): Promise<void> {
  await machine.node.process.end('SIGTERM');
  await machine.start(...flags);
  await machine.untilReady();
}

describe('integration: --keep DIR and its operator', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();
  const threeNodes = (): Promise<Cluster> => cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });

  it('replicates the files of a pattern that a rolling restart removes', async () => {
    const acknowledged = {};
    const [primary, ...replicas] = await started(await threeNodes(), acknowledged, ...IGNORE_UPLOADS);
    for (const machine of [...replicas, primary]) await restart(machine);
    expect((await primary.list()).uploads).to.deep.equal(acknowledged);
  });

  it('replicates them too if the former primary is the last to start after a shutdown', async () => {
    const acknowledged = {};
    const [primary, ...replicas] = await started(await threeNodes(), acknowledged, ...IGNORE_UPLOADS);
    for (const { node } of [...replicas, primary]) await node.process.end('SIGTERM');
    await startAll(replicas);
    await replicas[0].node.until('a leader', ({ leader }) => leader !== null);
    await primary.start();
    expect((await replicas[0].list()).uploads).to.deep.equal(acknowledged);
  });

  it('sets aside a file that is overwritten on a primary without a majority', async () => {
    const [primary, ...replicas] = await started(await threeNodes(), {});
    for (const { node } of replicas) await node.kill();
    const role = (): string => readFileSync(`${primary.path}.paxosd/role.held`, 'utf8');
    await eventually('the pause', () => role().includes('unconfirmed') || undefined);
    // The node reports the pause to its replica process before it records its role, but does not wait for it.
    await eventually('the end of the marker', () => {
      writeFileSync(join(primary.path, 'secret'), 'by hand');
      return readFileSync(`${primary.path}.paxosd/marker`, 'utf8').includes('is_limited') || undefined;
    });
    await primary.node.process.end('SIGTERM');
    await startAll([primary, ...replicas]);
    await primary.untilReady();
    expect(readFileSync(`${primary.path}.paxosd/before-1/secret`, 'utf8')).to.equal('by hand');
  });

  it('does not call its directory current if it has switched over at its shutdown', async () => {
    const [primary] = await started(await threeNodes(), {});
    await primary.node.process.end('SIGTERM');
    expect(primary.logged('keep-stopped')).to.include('may be outdated');
  });

  it('names the current directory after a shutdown, and starts a new cluster from another only with consent', async () => {
    const [primary, ...replicas] = await started(await threeNodes(), {});
    for (const { node } of [...replicas, primary]) await node.process.end('SIGTERM');
    expect(primary.logged('keep-stopped')).to.include(`The data in ${primary.path} is current`);
    for (const replica of replicas) {
      expect(replica.logged('keep-stopped')).to.include('may be outdated').and.include(primary.node.name);
    }

    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
    for (const suffix of ['', '.paxosd']) renameSync(replicas[0].path + suffix, machine.path + suffix);
    await machine.start();
    await eventually(
      'the reason',
      () => machine.logged('keep-waits').includes('another cluster') || undefined,
    );
    expect(machine.logged('keep-starts')).to.equal('');
    await restart(machine, '--keep-adopt');
    expect((await machine.list()).secret).to.equal(readFileSync(join(primary.path, 'secret'), 'utf8'));
  });

  it("starts a local cluster from a replica's directory only once its marker is deleted", async () => {
    const [primary, ...replicas] = await started(await threeNodes(), {});
    for (const { node } of [...replicas, primary]) await node.process.end('SIGTERM');

    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
    for (const suffix of ['', '.paxosd']) renameSync(replicas[0].path + suffix, machine.path + suffix);
    await machine.start('--keep-shared');
    const marker = await eventually(
      'the reason',
      () => /delete (\S+\.held)/.exec(machine.logged('keep-waits'))?.[1],
    );
    expect(machine.logged('keep-starts')).to.equal('');
    rmSync(join(machine.path, '..', marker));
    expect((await machine.list()).secret).to.equal(readFileSync(join(primary.path, 'secret'), 'utf8'));
  });
});

describeWithReleases('integration: the owners of files after an upgrade from 0.6.0', function () {
  needsPython();
  this.timeout(240_000);
  const cluster = useClusters();

  itUnless(lacksRoot())('are replicated and backed up', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const released = await releasedScript('0.6.0');
    for (const node of all.nodes) node.script = released;
    const store = join(all.directory, 'store');
    mkdirSync(store);
    const flags = ['--backup-to', store];
    const acknowledged = {};
    const [first, second, third] = await started(all, acknowledged, ...flags);
    for (const machine of [second, third]) {
      machine.node.script = PAXOSD;
      await restart(machine, ...flags);
    }
    await all.command('move-program', second.node.name);
    await eventually(
      'the switchover',
      async () => (await servingMachine([first, second])) === second || undefined,
    );
    chownSync(join(second.path, 'secret'), 1_000, 1_001);
    await second.upload(acknowledged);
    first.node.script = PAXOSD;
    await restart(first, ...flags);

    const ownerAt = (top: string): string => {
      const stats = statSync(join(top, 'secret'), { throwIfNoEntry: false });
      return `${stats?.uid}:${stats?.gid}`;
    };
    for (const { path } of [first, third]) {
      await eventually('the owner on a replica', () => ownerAt(path) === '1000:1001' || undefined);
    }
    expect((await first.list()).uploads).to.deep.equal(acknowledged);

    await caughtUp(await all.leader());
    const target = join(all.directory, 'restored');
    const restore = ['restore', store, '--directory', target];
    expect((await runToEnd([process.execPath, released, ...restore])).stderr).to.include(
      'needs a newer release',
    );
    expect(existsSync(target)).to.equal(false);
    expect(await all.command(...restore)).to.include({ code: 0 });
    expect(ownerAt(target)).to.equal('1000:1001');
  });
});
