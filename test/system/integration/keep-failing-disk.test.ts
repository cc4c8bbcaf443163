import { expect } from 'chai';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { itSlow } from '../../support/depth.js';
import { useClusters } from '../../support/cluster-hooks.js';
import { STABLE_PRIMARY_FLAGS, type Cluster } from '../../support/cluster.js';
import type { DiskFault } from '../../support/disk-fault-preload.js';
import { FilesMachine, type Listing } from '../../support/files-service.js';
import { eventually } from '../../support/process.js';
import { byRole } from '../../support/program-machine.js';
import { needsPython } from '../../support/python.js';
import { membersAt } from '../../support/restoring.js';

/** A node whose capture has failed repeatedly is the last choice for a minute. */
const RECOVERY = { timeout_ms: 100_000 };

const FAULTS = {
  'cuts fail': () => ({ type: 'cuts' }),
  'store is unwritable': ({ node }) => ({
    type: 'calls',
    calls: '^write',
    paths: `^${node.directory}/kept/store`,
  }),
  'files are unreadable': ({ path }) => ({ type: 'calls', calls: '^read$', paths: `^${path}/` }),
  'epoch file is unreadable': () => ({ type: 'calls', calls: '^read', paths: '/epoch.json$' }),
  'volume fails every call': ({ directory }) => ({
    type: 'calls',
    calls: '^(?!close)',
    paths: `^${directory}`,
  }),
} satisfies Record<string, (machine: FilesMachine) => DiskFault>;

const faultFile = ({ node }: FilesMachine): string => `${node.directory}.fault`;

async function start(machine: FilesMachine): Promise<void> {
  const preload = import.meta.resolve('../../support/disk-fault-preload.js');
  const prefix = ['env', `NODE_OPTIONS=--import=${preload}`, `DISK_FAULT_FILE=${faultFile(machine)}`];
  const flags = [...machine.flags(), '--keep-ignore', '*.log'];
  await machine.node.launchUnder(prefix, ...flags).logged('started');
}

async function upload(machine: FilesMachine, acknowledged: Listing['uploads']): Promise<void> {
  await eventually(
    'an upload',
    () =>
      machine.upload(acknowledged).then(
        () => true,
        () => undefined,
      ),
    RECOVERY,
  );
}

async function untilAllEligible({ node }: FilesMachine): Promise<void> {
  let states = '';
  const areEligible = async (): Promise<true | undefined> => {
    const { members, may_fail } = await membersAt(node);
    states = members.map(({ state }) => state).join('\n');
    return (may_fail === 1 && !states.includes('not eligible')) || undefined;
  };
  await eventually('three eligible nodes', areEligible, { ...RECOVERY, seen: () => states });
}

async function switchOver(all: Cluster, { node }: FilesMachine): Promise<void> {
  const move = async (): Promise<true | undefined> =>
    (await all.command('move-program', node.name, '--ask', node.name)).code === 0 || undefined;
  await eventually('the switchover', move, RECOVERY);
}

describe('integration: a failing disk under a replicated program', function () {
  needsPython();
  this.timeout(300_000);
  const cluster = useClusters();

  /** Starts three nodes. `broken` is the primary, which has no fault yet. */
  async function serving() {
    const all = await cluster({ nodes: 3, starting: [], flags: STABLE_PRIMARY_FLAGS });
    const machines = await FilesMachine.on(all);
    const acknowledged = {};
    await Promise.all(machines.map((machine) => start(machine)));
    await upload(machines[0], acknowledged);
    await untilAllEligible(machines[0]);
    const [broken, ...healthy] = await byRole(machines);
    return { all, broken, healthy, acknowledged };
  }

  for (const [declare, name] of [
    [it, 'cuts fail'],
    [itSlow, 'store is unwritable'],
    [itSlow, 'files are unreadable'],
    [it, 'volume fails every call'],
  ] as const) {
    declare(`avoids a primary whose ${name}, until the fault ends`, async () => {
      const { all, broken, healthy, acknowledged } = await serving();
      const [other] = healthy;
      const epoch = async (): Promise<number> => (await other.node.status())!.kept!.epoch;
      const first_epoch = await epoch();

      writeFileSync(faultFile(broken), JSON.stringify(FAULTS[name](broken)));
      for (let i = 0; i < 5; i++) await upload(other, acknowledged);
      await byRole(healthy);
      // The faulty node is not chosen at the next switchover either.
      expect(await all.command('move-program', '--ask', other.node.name)).to.include({ code: 0 });
      await upload(other, acknowledged);
      await byRole(healthy);
      expect((await epoch()) - first_epoch, 'promotions').to.be.at.most(4);
      expect(await broken.node.status(), 'the status of the faulty node').to.have.property('kept');
      expect(broken.node.process.log('uncaught')).to.deep.equal([]);

      rmSync(faultFile(broken));
      await untilAllEligible(broken);
      await switchOver(all, broken);
      await upload(broken, acknowledged);
      const { uploads } = await broken.list();
      expect(uploads).to.include(acknowledged);
    });
  }

  itSlow('avoids a node whose fault recurs, although the program has served there in between', async () => {
    const { all, broken, healthy, acknowledged } = await serving();
    for (let losses = 0; losses < 2; losses++) {
      await switchOver(all, broken);
      writeFileSync(faultFile(broken), JSON.stringify(FAULTS['cuts fail']()));
      writeFileSync(join(broken.path, 'change'), `${losses}`);
      await eventually('the failure', () => broken.node.process.log('keep-lost')[losses]);
      rmSync(faultFile(broken));
      await upload(healthy[0], acknowledged);
    }
    await byRole(healthy);
    await eventually('the reason', async () =>
      (await membersAt(broken.node)).members.find(({ state }) => state.includes('failed here repeatedly')),
    );
    expect((await healthy[0].list()).uploads).to.include(acknowledged);
  });

  it('does not promote a replica that cannot read its epoch', async () => {
    const { broken: primary, healthy, acknowledged } = await serving();
    const [unreadable, other] = healthy;
    writeFileSync(faultFile(unreadable), JSON.stringify(FAULTS['epoch file is unreadable']()));
    await unreadable.node.until('the reason', ({ reason }) => reason?.includes('EIO') === true);
    await primary.node.kill();
    await upload(other, acknowledged);
    rmSync(faultFile(unreadable));
    await unreadable.untilReady();
  });

  for (const name of ['cuts fail', 'store is unwritable'] as const) {
    itSlow(`resumes on a single node whose ${name} for a while`, async () => {
      const [machine] = await FilesMachine.on(await cluster({ nodes: 1, starting: [] }));
      const acknowledged = {};
      await start(machine);
      await upload(machine, acknowledged);
      writeFileSync(faultFile(machine), JSON.stringify(FAULTS[name](machine)));
      const uploading = upload(machine, acknowledged);
      await eventually(
        'repeated failures',
        () => machine.node.process.stderr.match(/^.*injected fault/gm)?.[2],
      );
      rmSync(faultFile(machine));
      await uploading;
      await upload(machine, acknowledged);
      expect((await machine.list()).uploads).to.include(acknowledged);
    });
  }
});
