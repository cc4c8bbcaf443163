import { expect } from 'chai';
import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { taggedFor } from '../../../src/process/process-tags.js';
import { allProcesses, processInfo } from '../../../src/process/processes.js';
import { joinWords } from '../../../src/process/shell-words.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { eventually, isAlive, paxosd, runToEnd } from '../../support/process.js';
import { byRole, startAll, type Machines } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases, releasedScript, upgradeStopped } from '../../support/releases.js';
import { itUnless, lacksRoot } from '../../support/skipping.js';
import { useTempDirectory } from '../../support/temp-directory.js';
import { caughtUp } from '../../backup/continuous/support.js';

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
  const elsewhere = useTempDirectory();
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

  it('does not take a --keep-adopt that is left from the earlier cluster as consent', async () => {
    const [, replica] = await started(await threeNodes(), {});
    await restart(replica, '--keep-adopt');
    await replica.untilReady();
    await replica.node.process.end('SIGTERM');

    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
    for (const suffix of ['', '.paxosd']) renameSync(replica.path + suffix, machine.path + suffix);
    await machine.start('--keep-adopt');
    await eventually('the reason', () => machine.logged('keep-waits').includes('role.held') || undefined);
    expect(machine.logged('keep-starts')).to.equal('');
  });

  it('starts the program in the directory that has replaced its working directory', async () => {
    const all = await cluster({ nodes: 1, starting: [] });
    const [machine] = await FilesMachine.on(all);
    const { node, directory, port, proxy_port } = machine;
    const run = joinWords(machine.command.with(-1, 'files'));
    const flags = ['--run', run, '--keep', 'files/', '--front', `${proxy_port}=${port}`];
    const words = paxosd('start', '--data-dir', node.directory, ...flags);
    const started_node = all.run('node', words, {}, directory);
    await machine.list();
    renameSync(directory, `${directory}.old`);
    mkdirSync(directory);
    await eventually('a restart', () => started_node.log('keep-runs').length > 1 || undefined);
    const acknowledged = {};
    await machine.upload(acknowledged);
    const namesIn = (top: string): string => readdirSync(top, { recursive: true }).join();
    expect(namesIn(machine.path)).to.include(Object.keys(acknowledged)[0]);
  });

  it('is not ready, and is not promoted, while its --data-dir hides replicated files', async () => {
    const all = await cluster({ nodes: 2, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const [owner, other] = await FilesMachine.on(all);
    mkdirSync(join(owner.path, 'data'), { recursive: true });
    writeFileSync(join(owner.path, 'data/upload'), 'replicated');
    mkdirSync(other.path);
    renameSync(other.node.directory, join(other.path, 'data'));
    symlinkSync(join(other.path, 'data'), other.node.directory);
    await startAll([owner, other]);
    await eventually('the reason', () => other.logged('keep-ineligible').includes('--data-dir') || undefined);
    expect(await other.node.passes('/readyz')).to.equal(false);
    expect((await all.command('move-program', other.node.name, '--ask', owner.node.name)).code).to.equal(1);
  });

  it('refuses a --keep path above the one that it has replicated, until that is confirmed', async () => {
    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
    await machine.node.start(...machine.flags(`${machine.path}/`));
    await machine.list();
    await machine.upload({});
    await machine.node.process.end('SIGTERM');
    const flags = machine.flags(`${machine.directory}/`);
    expect((await machine.node.refusal(...flags)).text).to.include('--keep-renamed');
    await machine.node.start(...flags, '--keep-renamed');
  });

  it('reports a program that still writes to the path from which its directory was moved', async () => {
    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
    await machine.node.start(...machine.flags(`${machine.path}/`));
    await machine.list();
    await machine.upload({});
    await machine.node.process.end('SIGTERM');
    // The node's working directory, which is searched anyway, does not contain the new path.
    const moved = join(elsewhere(), 'files');
    for (const suffix of ['', '.paxosd']) renameSync(machine.path + suffix, moved + suffix);
    await machine.node.start(...machine.flags(`${moved}/`));
    await machine.list();
    await machine.upload({});
    await eventually('the warning', () => machine.logged('keep-not').includes(machine.path) || undefined);
  });

  it('waits for an earlier instance that has closed its port before the first copy', async () => {
    const all = await cluster({ nodes: 2, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const [owner, other] = await FilesMachine.on(all);
    mkdirSync(owner.path);
    writeFileSync(join(owner.path, 'state'), 'saved');
    const server = `const server = require('node:net').createServer().listen(${owner.port}, '127.0.0.1', () => console.log('open'));
      process.on('SIGTERM', () => server.close(() => console.log('closed')));
      setInterval(() => undefined, 1000);`;
    const old = all.run('earlier instance', [process.execPath, '-e', server]);
    await eventually('its port', () => old.stdout.includes('open') || undefined);
    await owner.start();
    old.signal('SIGTERM');
    await eventually('the closed port', () => old.stdout.includes('closed') || undefined);
    await other.start();
    await eventually('the wait', () => owner.logged('keep-waits').includes('is still running') || undefined);
    expect(owner.logged('keep-starts')).to.equal('');
    await old.end('SIGKILL');
    await owner.list();
  });

  it('starts although the replica process of its last run has survived, and is suspended', async () => {
    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
    await machine.start();
    await machine.list();
    const { node } = machine;
    const replica = Number(node.process.log('app-started')[0]!['pid']);
    node.process.signal('SIGSTOP');
    const guards = allProcesses().filter((pid) => {
      const { parent, command } = processInfo(pid) ?? {};
      return parent === node.process.pid && command === 'sh';
    });
    for (const pid of [...guards, ...taggedFor(machine.path)]) process.kill(pid, 'SIGKILL');
    process.kill(replica, 'SIGSTOP');
    process.kill(node.process.pid, 'SIGKILL');
    try {
      await node.process.over('its exit');
      await machine.start();
      await machine.untilReady();
      expect(isAlive(replica)).to.equal(false);
    } finally {
      if (isAlive(replica)) process.kill(replica, 'SIGKILL');
    }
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
    const machines = await started(all, acknowledged, ...flags);
    await upgradeStopped(all.nodes);
    await Promise.all(machines.map((machine) => machine.start(...flags)));
    const [primary, first, third] = await byRole(machines);
    await primary.upload(acknowledged);
    chownSync(join(primary.path, 'secret'), 1_000, 1_001);
    await primary.upload(acknowledged);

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
