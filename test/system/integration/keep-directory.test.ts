import { expect } from 'chai';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { EVERY } from '../../support/depth.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { FilesMachine, progress, underLoad, type Listing } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { needsPython } from '../../support/python.js';
import { addMember, succeed } from '../../support/restoring.js';
import { STABLE_PRIMARY_FLAGS } from '../../support/cluster.js';
import { byRole, startAll } from '../../support/program-machine.js';

const MIB = 2 ** 20;
const SNAPSHOTS = ['--snapshot-log-bytes', `${MIB}`];

async function expectAll(machine: FilesMachine, acknowledged: Listing['uploads']): Promise<Listing> {
  const listing = await machine.list();
  expect(listing.uploads).to.include(acknowledged);
  expect(Object.values(listing.uploads), 'rows without a file').to.not.include(null);
  return listing;
}

function untilLogged(machine: FilesMachine, code: string, text: string): Promise<true> {
  return eventually(`"${text}" in the log`, () => machine.logged(code).includes(text) || undefined);
}

function flipBit(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes[offset]! ^= 1;
  writeFileSync(path, bytes, { flag: 'r+' });
}

describe('integration: --keep DIR', function () {
  needsPython();
  this.timeout(180_000);
  const cluster = useClusters();

  it('replicates what the program creates at its first start, through failovers under load', async () => {
    const all = await cluster({ nodes: 3, starting: [], flags: [...SNAPSHOTS, ...STABLE_PRIMARY_FLAGS] });
    const machines = await FilesMachine.on(all);
    await startAll(machines);
    const acknowledged = {};
    await eventually('the directory', async () => (await machines[0].node.status())?.kept?.directory);
    const { secret } = await machines[0].list();
    await machines[0].upload(acknowledged, 6 * MIB);
    await underLoad(machines, acknowledged, async () => {
      for (let kills = 0; kills < (EVERY ? 2 : 1); kills++) {
        await progress(acknowledged);
        const [primary] = await byRole(machines);
        await primary.node.kill();
        await progress(acknowledged);
        await primary.start();
      }
    });
    const [primary, replica] = await byRole(machines);
    expect(await expectAll(replica, acknowledged)).to.include({ secret });
    await eventually(
      'the files on a replica',
      () =>
        Object.keys(acknowledged).every((name) =>
          existsSync(join(replica.path, 'uploads', name[0]!, name)),
        ) || undefined,
    );
    expect((await primary.node.status())?.kept?.bytes).to.be.above(6 * MIB);
    const copyFrom = ({ path }: FilesMachine) => all.command('copy', join(path, 'data.db'), `${path}.copy`);
    expect(await copyFrom(primary)).to.include({ code: 0, stderr: '' });
    expect(await copyFrom(replica)).to.include({ code: 1 });
    for (const { path } of machines) expect(readdirSync(`${path}.paxosd`)).to.not.include('before-1');
  });

  it('replaces a snapshot after a large deletion, without further writes', async () => {
    const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [], flags: SNAPSHOTS }));
    await machine.start();
    await machine.list();
    const acknowledged = {};
    await machine.upload(acknowledged, 20 * MIB);
    const newestBytes = async (): Promise<number> =>
      (await machine.node.status())?.snapshots?.kept.at(-1)?.bytes ?? NaN;
    await eventually('a snapshot with the file', async () => {
      await machine.upload({}, MIB / 4);
      return (await newestBytes()) > 20 * MIB || undefined;
    });
    const [name = ''] = Object.keys(acknowledged);
    rmSync(join(machine.path, 'uploads', name[0]!, name));
    await eventually('a snapshot without it', async () => (await newestBytes()) < 20 * MIB || undefined, {
      timeout_ms: 120_000,
      poll_ms: 500,
    });
  });

  it('adopts a directory while its old process serves, and never guesses between two', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await FilesMachine.on(all);
    const [owner, other] = machines;
    const acknowledged = {};
    const old = all.run('old', owner.command);
    await eventually('the old process', () =>
      owner.upload(acknowledged, 5 * MIB, owner.port).then(
        () => true,
        () => undefined,
      ),
    );
    mkdirSync(other.path);
    writeFileSync(join(other.path, 'stranded'), 'upload');
    await startAll(machines);
    await untilLogged(owner, 'keep-waits', 'with --keep-adopt');
    await owner.node.process.end('SIGTERM');
    await owner.start('--keep-adopt');
    await untilLogged(owner, 'keep-waits', 'the files are copied, but');
    await owner.upload(acknowledged, 1_000, owner.port);
    await old.end('SIGTERM');
    await expectAll(other, acknowledged);
    await owner.node.kill();
    await expectAll(other, acknowledged);
    await untilLogged(other, 'keep-aside', 'before-1');
    expect(readFileSync(`${other.path}.paxosd/before-1/stranded`, 'utf8')).to.equal('upload');
  });

  it('grows from one node, repairs a damaged replica, and is restored from a backup', async () => {
    const all = await cluster({ nodes: 1, starting: [], flags: SNAPSHOTS });
    const machines = await FilesMachine.on(all, [all.nodes[0]!, await all.another(), await all.another()]);
    const [first, second, third] = machines;
    const acknowledged = {};
    await first.node.start(...first.flags(`${first.path}/`));
    for (let i = 0; i < 6; i++) await first.upload(acknowledged, MIB);
    await eventually('a snapshot', () => first.logged('snapshot') !== '' || undefined);
    await first.node.process.end('SIGTERM');
    await first.start();
    for (const { node, flags } of [second, third].map((one) => ({ node: one.node, flags: one.flags() }))) {
      await addMember(first.node, node, ...flags);
      await succeed(first.node, 'members', '--wait', first.node.name);
    }
    const store = join(second.node.directory, 'kept', 'store');
    const large = await eventually('the replica', () =>
      readdirSync(store).find((id) => statSync(join(store, id)).size === MIB),
    );
    await eventually('the directory', () => existsSync(join(second.path, 'secret')) || undefined);
    // The first scrub follows a start by ten seconds, and the next by ten minutes.
    await second.node.process.end('SIGTERM');
    await second.start();
    await second.node.process.logged('app-attached');
    flipBit(join(store, large), 1_000);
    await eventually('the repair', () => second.node.output.includes('its checksum is wrong') || undefined);
    await eventually(
      'a switchover',
      async () =>
        (await all.command('move-program', second.node.name, '--ask', first.node.name)).code === 0 ||
        undefined,
    );
    await expectAll(second, acknowledged);

    const backup = join(all.directory, 'backup');
    await succeed(second.node, 'backup', backup, '--ask', second.node.name);
    await succeed(second.node, 'backup', '--check', backup);
    const later = {};
    await second.upload(later);
    for (const { node } of machines) await node.kill();
    const node = await all.another();
    await succeed(node, 'restore', backup, '--listen', node.name, '--data-dir', node.directory);
    await node.start(...second.flags());
    expect((await second.list()).uploads).to.deep.equal(acknowledged);
    const [name = ''] = Object.keys(later);
    expect(
      existsSync(`${second.path}.paxosd/before-1/uploads/${name[0]}/${name}`),
      'newer than the backup',
    ).to.equal(true);
  });

  it('never promotes a damaged replica of a database', async () => {
    const all = await cluster({ nodes: 3, starting: [] });
    const machines = await FilesMachine.on(all);
    await Promise.all(machines.map((one) => one.start()));
    const acknowledged = {};
    await eventually('an upload', () =>
      machines[0].upload(acknowledged).then(
        () => true,
        () => undefined,
      ),
    );
    const [primary, ...replicas] = await byRole(machines);
    const [name = ''] = Object.keys(acknowledged);
    for (const { node } of replicas) {
      const store = join(node.directory, 'kept', 'store');
      const path = await eventually('the row', () =>
        readdirSync(store)
          .map((id) => join(store, id))
          .find((one) => readFileSync(one).includes(name)),
      );
      flipBit(path, readFileSync(path).lastIndexOf(name));
    }
    await primary.node.kill();
    expect((await replicas[0].list()).uploads).to.include.keys(name);
  });
});
