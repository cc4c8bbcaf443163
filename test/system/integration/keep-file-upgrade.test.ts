import { expect } from 'chai';
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { itSlow } from '../../support/depth.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import { FilesMachine, progress, underLoad } from '../../support/files-service.js';
import { eventually, PAXOSD } from '../../support/process.js';
import { byRole, type Machines } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { describeWithReleases, releasedScript } from '../../support/releases.js';

const databaseOf = ({ path }: FilesMachine): string => join(path, 'data.db');
const start = (machine: FilesMachine): Promise<void> =>
  machine.node.start(...machine.flags(databaseOf(machine)));
const isUpgraded = ({ node }: FilesMachine): boolean => node.script === PAXOSD;

async function upgrade(machine: FilesMachine): Promise<void> {
  await machine.node.process.end('SIGTERM');
  machine.node.script = PAXOSD;
  await start(machine);
  await machine.untilReady();
}

async function untilMayFail({ node }: FilesMachine, count: number): Promise<void> {
  await eventually(
    `may_fail to be ${count}`,
    async () => (await node.get('/cluster')).body['may_fail'] === count || undefined,
  );
}

describeWithReleases('integration: the rolling upgrade of --keep FILE from 0.4.0', function () {
  needsPython();
  this.timeout(300_000);
  const cluster = useClusters();

  /** Runs `during` under load on three nodes of 0.4.0, the primary first, and expects every acknowledged row. */
  async function upgrading(
    during: (machines: Machines<FilesMachine>, more: () => Promise<void>, all: Cluster) => Promise<void>,
  ): Promise<void> {
    const all = await cluster({
      nodes: 3,
      starting: [],
      flags: ['--snapshot-log-bytes', '65536', ...STABLE_PRIMARY_FLAGS],
    });
    const machines = await FilesMachine.on(all);
    const script = await releasedScript('0.4.0');
    for (const { node } of machines) node.script = script;
    await Promise.all(machines.map(start));
    const rows = {};
    await underLoad(machines, rows, async () => {
      await progress(rows);
      await during(await byRole(machines), () => progress(rows, 10), all);
      await progress(rows);
    });
    expect((await machines[0].list()).uploads).to.include.keys(Object.keys(rows));
  }

  /** Kills the primary and restarts it. Returns its successor. */
  async function failOver(
    machines: readonly FilesMachine[],
    more: () => Promise<void>,
  ): Promise<FilesMachine> {
    const [primary, ...replicas] = await byRole(machines);
    await untilMayFail(primary, 1);
    await primary.node.kill();
    const [next] = await byRole(replicas);
    await more();
    await start(primary);
    return next;
  }

  itSlow('keeps every acknowledged write, with a failover at each stage', () =>
    upgrading(async (machines, more) => {
      const [first, second, third] = machines;
      await upgrade(third);
      expect(await failOver(machines, more), 'the other member of 0.4.0').to.equal(second);
      await upgrade(first);
      expect(await failOver(machines, more)).to.satisfy(isUpgraded);
      await second.node.until(
        'its ineligibility',
        ({ reason }) => reason?.includes('cannot be the primary') === true,
      );
      expect(await failOver(machines, more)).to.satisfy(isUpgraded);
      await upgrade(second);
      await failOver(machines, more);
    }),
  );

  itSlow('never runs the program on a node of 0.4.0 that takes its missing path for a directory', () =>
    upgrading(async (machines, more, all) => {
      const [first, second, third] = machines;
      await upgrade(third);
      await eventually(
        'the switchover',
        async () =>
          (await all.command('move-program', third.node.name, '--ask', first.node.name)).code === 0 ||
          undefined,
      );
      await more();
      await second.node.until('its ineligibility', ({ reason }) => reason?.includes('ENAMETOOLONG') === true);
      expect(statSync(databaseOf(second)).isDirectory()).to.equal(true);
      await untilMayFail(third, 0);
      await third.node.kill();
      await eventually('a leader of 0.4.0', async () => (await second.node.status())?.leader ?? undefined);
      await start(third);
      await more();
      expect(second.logged('keep-starts')).to.equal('');
      for (const machine of [second, first]) await upgrade(machine);
      await eventually(
        'the copy',
        () => (existsSync(databaseOf(second)) && statSync(databaseOf(second)).isFile()) || undefined,
      );
      await failOver(machines, more);
    }),
  );
});
