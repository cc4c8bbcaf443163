import { isTooOld } from '../../../../src/common/oldest-release.js';
import { releaseDirectory, RELEASES, type Release } from '../../../support/releases.js';
import { Build, BUILD_UNDER_TEST } from '../harness/builds.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { programCommand } from '../harness/services.js';
import { awaitRecovery, checkInvariants } from '../invariants.js';
import { isInstalled, type Procedure } from './procedure.js';

export const INITIAL_MEMBERS = 3;

/** Creates the key and the machines. */
export async function createMachines(deployment: Deployment): Promise<Machine[]> {
  const { members } = deployment.model;
  if (deployment.options.has_key) {
    await deployment.succeed('key', 'new', deployment.key_file);
    await deployment.issueClientFile();
  }
  while (members.length < INITIAL_MEMBERS) members.push(await deployment.newMachine());
  return members;
}

/** Creates the machines with their data directories. */
export async function initialize(deployment: Deployment): Promise<Machine[]> {
  const members = await createMachines(deployment);
  await Promise.all(
    members.map((machine) => {
      const peers = members.filter((other) => other !== machine).map(({ address }) => address);
      return deployment.succeed('init', ...deployment.directoryFlags(machine), '--peers', peers.join());
    }),
  );
  return members;
}

/** Inserts a row without paxosd. */
export async function insertByHand(deployment: Deployment, machine: Machine, id: string): Promise<void> {
  deployment.trace(`insert ${id} into ${machine.database} by hand`);
  const { code, stderr } = await deployment.run(programCommand(machine.database, 'insert', id));
  if (code !== 0) throw new Error(`cannot insert into ${machine.database}: ${stderr}`);
}

/** Creates a database before the first start. The service must begin with its contents. */
export async function createDatabase(deployment: Deployment, machine: Machine): Promise<void> {
  const id = deployment.model.nextWriteId();
  await insertByHand(deployment, machine, id);
  deployment.model.acknowledged.add(id);
}

const install: Procedure = {
  name: 'install',
  weight: 4,
  precondition: (deployment) => !isInstalled(deployment),
  async run(deployment, random) {
    const members = await initialize(deployment);
    if (deployment.options.mode === 'keep' && random.chance(0.5)) {
      await createDatabase(deployment, random.pick(members));
    }
    await deployment.start(members);
  },
};

function installRelease(release: Release): Procedure {
  return {
    name: `install-${release}`,
    precondition(deployment) {
      const { has_releases, has_key, mode } = deployment.options;
      const is_supported = !(release === '0.1.0' && has_key) && !(release < '0.4.0' && mode === 'keep');
      return !isInstalled(deployment) && has_releases && is_supported;
    },
    async run(deployment, random) {
      deployment.installFrom(new Build(await releaseDirectory(release)));
      await install.run(deployment, random);
    },
  };
}

/** Upgrades the replicas first and the primary last. The invariants must also hold with mixed releases. */
const rollingUpgrade: Procedure = {
  name: 'rolling-upgrade',
  weight: 10,
  precondition: ({ build }) => build !== BUILD_UNDER_TEST && !isTooOld(build.release),
  async run(deployment, random) {
    const order = await deployment.replicas();
    order.push(deployment.model.members.find((machine) => !order.includes(machine))!);
    const checked = random.below(order.length - 1);
    for (const [i, machine] of order.entries()) {
      await deployment.stop([machine]);
      machine.build = BUILD_UNDER_TEST;
      await deployment.start([machine]);
      await (i === checked ? checkInvariants(deployment, random) : awaitRecovery(deployment));
    }
    deployment.build = BUILD_UNDER_TEST;
  },
};

const upgradeAfterStop: Procedure = {
  name: 'upgrade-after-stop',
  weight: 10,
  precondition: ({ build }) => isTooOld(build.release),
  async run(deployment) {
    const { members } = deployment.model;
    await deployment.stop(members);
    for (const machine of members) machine.build = BUILD_UNDER_TEST;
    deployment.build = BUILD_UNDER_TEST;
    await deployment.start(members);
  },
};

export const INSTALLATION: readonly Procedure[] = [
  install,
  ...(Object.keys(RELEASES) as Release[]).map(installRelease),
  rollingUpgrade,
  upgradeAfterStop,
];
