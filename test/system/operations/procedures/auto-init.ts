import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Violation } from '../../../support/violation.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { within } from '../harness/violation.js';
import { createDatabase, createMachines } from './installation.js';
import { isHealthy, isInstalled, pickSignal, type Procedure } from './procedure.js';

async function startAutomatically(deployment: Deployment, machines: readonly Machine[]): Promise<void> {
  const list = deployment.model.members.map(({ address }) => address).join();
  await Promise.all(
    machines.map((machine) =>
      deployment.start([machine], { '--auto-init': true, '--join': list, '--listen': machine.address }),
    ),
  );
}

/** Waits until each node has logged `message` or exited, and checks that none has created a cluster. */
async function expectNoCluster(machines: readonly Machine[], message: string): Promise<void> {
  await within('procedure', `an empty node does not log "${message}"`, () => {
    const founder = machines.find(({ data_dir }) => existsSync(join(data_dir, 'identity.json')));
    if (founder !== undefined) throw new Violation('lost-write', `${founder.name} has created a cluster`);
    return machines.every(({ process }) => !process.running || process.stderr.includes(message));
  });
}

/** The message of a node for which `absent` is the only problem. */
function waitsOnlyFor(absent: Machine): string {
  return `cluster: ${absent.address} is unreachable"`;
}

/** The machine with the program's data starts last, and another restarts while it waits. */
const installAutomatically: Procedure = {
  name: 'install-auto-init',
  weight: 2,
  precondition: (deployment) => !isInstalled(deployment),
  async run(deployment, random) {
    const members = await createMachines(deployment);
    const last = random.pick(members);
    const early = members.filter((machine) => machine !== last);
    if (deployment.options.mode === 'keep') await createDatabase(deployment, last);
    await startAutomatically(deployment, early);
    await expectNoCluster(early, waitsOnlyFor(last));
    await deployment.stop([random.pick(early)], pickSignal(random));
    await startAutomatically(deployment, members);
  },
};

/** All nodes but one start without their volumes, first while that one is unreachable. The volumes return later. */
const startWithoutVolumes: Procedure = {
  name: 'auto-init-without-volumes',
  precondition: isHealthy,
  async run(deployment, random) {
    const { members } = deployment.model;
    const survivor = random.pick(members);
    const empty = members.filter((machine) => machine !== survivor);
    const directories = empty.map(({ data_dir }) => data_dir);
    await deployment.stop(members, 'SIGKILL');
    for (const machine of empty) machine.data_dir = deployment.newPath('unmounted');
    await startAutomatically(deployment, empty);
    await expectNoCluster(empty, waitsOnlyFor(survivor));
    await startAutomatically(deployment, [survivor]);
    await expectNoCluster(empty, 'waiting to join');

    await deployment.stop(empty);
    for (const [i, machine] of empty.entries()) machine.data_dir = directories[i]!;
    await startAutomatically(deployment, empty);
  },
};

export const AUTO_INIT: readonly Procedure[] = [installAutomatically, startWithoutVolumes];
