import { dirname, join } from 'node:path';
import { statePathOf } from '../../../../src/keep/fs/state-directory.js';
import { freePorts, LOOPBACK } from '../../../support/cluster-ports.js';
import { poll } from '../../../support/process.js';
import type { SeededRandom } from '../../../support/random.js';
import type { Deployment } from '../harness/deployment.js';
import { names, type Flags, type Machine } from '../harness/machine.js';
import { programCommand } from '../harness/services.js';
import { DETECTION_TIMEOUT_MS } from '../harness/timeouts.js';
import { within } from '../harness/violation.js';
import { awaitRecovery } from '../invariants.js';
import { insertByHand } from './installation.js';
import { addMember, startNewMember } from './membership.js';
import { isHealthy, isHealthySqlite, pickSignal, type Procedure } from './procedure.js';
import { switchoverCommand } from './restarts.js';
import { readDirectoryMarker, TICK_MS } from '../../../../src/keep/fs/directory-marker.js';

/** Tries to make the machine the primary, which exposes a latent mistake. paxosd may refuse. */
async function trySwitchover(deployment: Deployment, target: Machine): Promise<void> {
  const [via] = deployment.model.healthy;
  if (via === undefined || deployment.model.tolerance < 0) return;
  await awaitRecovery(deployment);
  await poll(async () => !target.running || target.isReady(), DETECTION_TIMEOUT_MS / 2);
  if (target.running) await deployment.attempt(...switchoverCommand(deployment, target, via));
}

/** One replica, or all of them, as when a deployment script has the mistake. */
async function someReplicas(deployment: Deployment, random: SeededRandom): Promise<Machine[]> {
  const replicas = await deployment.replicas();
  return random.chance(0.5) ? replicas : [random.pick(replicas)];
}

interface WrongFlags extends Pick<Procedure, 'name' | 'weight' | 'precondition'> {
  /** Whether paxosd can detect the mistake before a failover. Only then may it affect all replicas. */
  readonly is_detectable: boolean;
  overrides(machine: Machine, unused_port: number, deployment: Deployment): Flags;
}

async function applyOverrides(deployment: Deployment, machine: Machine, mistake: WrongFlags): Promise<void> {
  machine.overrides = mistake.overrides(machine, (await freePorts(1))[0]!, deployment);
  const flags = Object.entries(machine.overrides).map(
    ([flag, value]) => `${flag} ${String(value ?? '(omitted)')}`,
  );
  deployment.trace(`${machine.name} gets ${flags.join(', ')}`);
}

/** Restarts replicas with wrong flags. The correction restarts them with the right ones. */
function wrongFlags(mistake: WrongFlags): Procedure {
  return {
    ...mistake,
    async run(deployment, random) {
      const replicas = await someReplicas(deployment, random);
      const machines = mistake.is_detectable ? replicas : [random.pick(replicas)];
      await deployment.stop(machines);
      for (const machine of machines) await applyOverrides(deployment, machine, mistake);
      deployment.model.recordMistake(machines, async () => {
        await deployment.stop(machines);
        for (const machine of machines) {
          machine.overrides = {};
          // The data directory retains the last value of --listen.
          await deployment.start([machine], { '--listen': machine.address });
        }
      });
      await deployment.start(machines);
      if (random.chance(0.7)) await trySwitchover(deployment, machines[0]!);
    },
  };
}

/**
 * A replica's disk is replaced, and the new member gets the wrong flags at its first start, when its data directory
 * has no earlier flags to compare them with. The correction removes that member and adds another.
 */
function wrongFlagsOnNewMember(mistake: WrongFlags): Procedure {
  return {
    name: `${mistake.name}-on-new-member`,
    weight: 0.5,
    precondition: (deployment) => mistake.precondition(deployment),
    async run(deployment, random) {
      const { model } = deployment;
      const machine = random.pick(await deployment.replicas());
      const via = random.pick(model.members.filter((member) => member !== machine));
      await deployment.stop([machine], 'SIGKILL');
      machine.useNewDataDirectory();
      await deployment.request('replace', machine.address, machine.address, '--ask', via.address);
      await applyOverrides(deployment, machine, mistake);
      model.recordMistake([machine], async () => {
        await deployment.request('remove', machine.address, '--ask', via.address);
        await deployment.stop([machine]);
        // If the new member never joined, that only cancelled the replacement, and its predecessor remains.

        await deployment.attempt('remove', machine.address, '--ask', via.address);
        model.members = model.healthy;
        machine.overrides = {};
        machine.useNewDataDirectory();
        await addMember(deployment, machine, via);
      });
      await startNewMember(deployment, machine, via);
      await trySwitchover(deployment, machine);
    },
  };
}

/** Mistakes in the flags that name the service. */
const SERVICE_FLAG_MISTAKES: readonly WrongFlags[] = [
  {
    name: 'missing-service-flags',
    precondition: isHealthy,
    is_detectable: true,
    overrides: (machine, _, { options, service }) =>
      options.mode === 'app'
        ? { '--app': undefined, '--app-on': undefined }
        : Object.fromEntries(Object.keys(service.flags(machine)).map((flag) => [flag, undefined])),
  },
  {
    name: 'wrong-command-path',
    weight: 0.5,
    precondition: isHealthy,
    is_detectable: true,
    overrides: ({ directory }, _, { options }) => ({
      [options.mode === 'app' ? '--app' : '--run']: join(directory, 'no-such-program'),
    }),
  },
  {
    name: 'wrong-program-port',
    precondition: isHealthySqlite,
    is_detectable: false,
    overrides: ({ ports }, unused_port) => ({ '--front': `${LOOPBACK}:${ports.proxy}=${unused_port}` }),
  },
];

const NODE_FLAG_MISTAKES: readonly WrongFlags[] = [
  {
    name: 'missing-key-flag',
    weight: 0.5,
    precondition: (deployment) => isHealthy(deployment) && deployment.token !== undefined,
    is_detectable: true,
    overrides: () => ({ '--key': undefined }),
  },
  {
    name: 'wrong-listen-port',
    weight: 0.5,
    precondition: isHealthy,
    is_detectable: true,
    overrides: (_, unused_port) => ({ '--listen': `${LOOPBACK}:${unused_port}` }),
  },
];

/** The node sets a database aside that was written by hand, so the correction only has to run `cleanUp`. */
function recordEditedDatabase(
  deployment: Deployment,
  machine: Machine,
  cleanUp?: () => Promise<unknown>,
): void {
  deployment.model.recordMistake([machine], async () => {
    await cleanUp?.();
  });
}

/** An administrative command writes to the database path on a running replica. */
const editOnReplica: Procedure = {
  name: 'edit-on-replica',
  precondition: isHealthySqlite,
  async run(deployment, random) {
    const machine = random.pick(await deployment.replicas());
    const id = deployment.model.addUserFile(machine.database);
    await insertByHand(deployment, machine, id);
    recordEditedDatabase(deployment, machine);
    await trySwitchover(deployment, machine);
  },
};

/** The primary, or the whole cluster, is stopped, and the primary's database is written by hand. */
const editWhileStopped: Procedure = {
  name: 'edit-while-stopped',
  precondition: isHealthySqlite,
  async run(deployment, random) {
    const primary = await deployment.primary();
    const stopped = random.chance(0.5) ? [primary] : deployment.model.members;
    await deployment.stop(stopped, pickSignal(random));
    await poll(
      async () => (await primary.request('/', { port: primary.ports.program })).status === 0,
      DETECTION_TIMEOUT_MS,
    );
    // A change within seconds after a crash is documented to count as the program's own.
    const until_ms = readDirectoryMarker(statePathOf(dirname(primary.database)))?.periods.at(-1)?.[1] ?? 0;
    await within('procedure', 'the marker does not expire', () => Date.now() > until_ms + TICK_MS);
    await insertByHand(deployment, primary, deployment.model.addUserFile(primary.database));
    recordEditedDatabase(deployment, primary);
    await deployment.start(stopped);
    await trySwitchover(deployment, primary);
  },
};

/** The program is started by hand on a replica, takes a write, and occupies its port until the correction. */
const runByHand: Procedure = {
  name: 'run-program-by-hand',
  precondition: isHealthySqlite,
  async run(deployment, random) {
    const machine = random.pick(await deployment.replicas());
    deployment.trace(`run the program by hand on ${machine.name}`);
    const program = deployment.spawn(
      programCommand(machine.database, 'serve', String(machine.ports.program)),
    );
    await program.until('its port', () => program.stdout || undefined);
    const marker = deployment.model.addUserFile(machine.database);
    if (
      (await machine.request(`/${marker}`, { port: machine.ports.program, method: 'POST' })).status !== 200
    ) {
      throw new Error(`the program on ${machine.name} did not accept a write: ${program.stderr}`);
    }
    recordEditedDatabase(deployment, machine, () => program.end());
    if (random.chance(0.5)) await trySwitchover(deployment, machine);
  },
};

type VolumeName = 'node_volume' | 'program_volume';

function fill(deployment: Deployment, machines: readonly Machine[], volume: VolumeName): void {
  deployment.trace(`fill the ${volume} of ${names(machines)}`);
  deployment.model.recordMistake(machines, () => {
    for (const machine of machines) machine[volume].free();
    return Promise.resolve();
  });
  for (const machine of machines) machine[volume].fill();
}

function fullDisk(name: string, volume: VolumeName): Procedure {
  const isApplicable = volume === 'program_volume' ? isHealthySqlite : isHealthy;
  return {
    name,
    precondition: (deployment) => isApplicable(deployment) && deployment.options.can_mount,
    async run(deployment, random) {
      const machines = random.chance(0.4)
        ? [await deployment.primary()]
        : await someReplicas(deployment, random);
      fill(deployment, machines, volume);
      // A write that reaches a full disk may fail; the checks begin once paxosd has had time to react.
      await poll(async () => !(await machines[0]!.isReady()), DETECTION_TIMEOUT_MS);
    },
  };
}

/** Forces the case that `full-node-disk` reaches by chance: an attachment that no replica can store. */
const fullReplicaDisks: Procedure = {
  name: 'full-replica-disks',
  weight: 0,
  precondition: (deployment) => isHealthySqlite(deployment) && deployment.options.can_mount,
  async run(deployment) {
    const primary = await deployment.primary();
    const replicas = deployment.running.filter((machine) => machine !== primary);
    fill(deployment, replicas, 'node_volume');
    await within(
      'procedure',
      'large writes are acknowledged although no replica can store them',
      async () => !(await deployment.write(primary)),
    );
  },
};

/** Corrects the outstanding mistake. The cluster must then return to full health. */
export const correctMistake: Procedure = {
  name: 'correct-mistake',
  weight: 6,
  precondition: ({ model }) => model.mistake !== undefined,
  async run(deployment) {
    const { machines, correct } = deployment.model.mistake!;
    await correct();
    await deployment.start(machines);
    deployment.model.mistake = undefined;
  },
};

export const MISTAKES: readonly Procedure[] = [
  ...[...SERVICE_FLAG_MISTAKES, ...NODE_FLAG_MISTAKES].map(wrongFlags),
  ...SERVICE_FLAG_MISTAKES.map(wrongFlagsOnNewMember),
  editOnReplica,
  editWhileStopped,
  runByHand,
  fullDisk('full-program-disk', 'program_volume'),
  fullDisk('full-node-disk', 'node_volume'),
  fullReplicaDisks,
  correctMistake,
];
