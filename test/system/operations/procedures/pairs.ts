import { Minio, MINIO, S3_ENV } from '../../../support/minio.js';
import type { Deployment } from '../harness/deployment.js';
import type { Flags, Machine } from '../harness/machine.js';
import { LEADER_TIMEOUT_MS } from '../harness/timeouts.js';
import { within } from '../harness/violation.js';
import { awaitRecovery, settledTolerance } from '../invariants.js';
import { isInstalled, pickSignal, type Procedure } from './procedure.js';

/** The procedures of docs/guides/small-clusters.md. */

/** Starts a machine with `--join` and waits until it votes. */
async function join(deployment: Deployment, machine: Machine, via: Machine): Promise<void> {
  await deployment.start([machine], { '--join': via.address, '--listen': machine.address });
  await within('recovery', `${machine.name} does not become a voter`, async () => {
    const { code, stdout } = await deployment.run(deployment.build.paxosd('members', via.address, '--json'));
    const { members = [] } =
      code === 0 ? (JSON.parse(stdout) as { members: { address: string; role: string }[] }) : {};
    return members.some(({ address, role }) => address === machine.address && role === 'voter');
  });
}

async function addFullMachine(deployment: Deployment, machine: Machine, via: Machine): Promise<void> {
  machine.overrides = via.overrides;
  await join(deployment, machine, via);
  deployment.model.members.push(machine);
}

/** Starts one machine with these flags, writes to it, and adds a second one. */
async function installTwo(deployment: Deployment, flags: Flags): Promise<Machine> {
  if (deployment.options.has_key) {
    await deployment.succeed('key', 'new', deployment.key_file);
    await deployment.issueClientFile();
  }
  const first = await deployment.newMachine();
  first.overrides = flags;
  await deployment.succeed('init', ...deployment.directoryFlags(first), '--bootstrap');
  deployment.model.members.push(first);
  await deployment.start([first]);
  await within('recovery', 'a single machine serves no write', () => deployment.write(first));
  await addFullMachine(deployment, await deployment.newMachine(), first);
  return first;
}

const installTiebreaker: Procedure = {
  name: 'install-tiebreaker',
  precondition: (deployment) => !isInstalled(deployment) && MINIO !== undefined,
  async run(deployment) {
    const minio = await Minio.start();
    deployment.cleanups.push(() => minio.stop());
    Object.assign(process.env, S3_ENV);
    await installTwo(deployment, {
      '--tiebreaker': minio.url('pair'),
      '--readmit-ms': String(LEADER_TIMEOUT_MS / 2),
    });
    deployment.model.pair = {};
  },
};

export const installWitness: Procedure = {
  name: 'install-witness',
  precondition: (deployment) => !isInstalled(deployment),
  async run(deployment) {
    const first = await installTwo(deployment, {});
    const witness = await deployment.newMachine();
    const omitted = Object.keys(deployment.service.flags(witness)).map((flag) => [flag, undefined] as const);
    witness.overrides = { ...Object.fromEntries(omitted), '--witness': true };
    await join(deployment, witness, first);
    deployment.model.pair = { witness };
  },
};

const isPair = ({ model }: Deployment): boolean => model.pair !== undefined;

/** Restarts the replica and then the primary, each once the other is ready. */
async function restartInTurn(deployment: Deployment, flags: Flags): Promise<void> {
  for (const machine of [...(await deployment.replicas()), await deployment.primary()]) {
    await deployment.stop([machine]);
    machine.overrides = { ...machine.overrides, ...flags };
    for (const other of deployment.running) {
      await within('recovery', `${other.name} serves no write without ${machine.name}`, () =>
        deployment.write(other),
      );
    }
    await deployment.start([machine]);
    await awaitRecovery(deployment);
  }
}

const rollingRestart: Procedure = {
  name: 'restart-pair',
  suits_pair: true,
  precondition: isPair,
  run: (deployment) => restartInTurn(deployment, {}),
};

const upgradeApplication: Procedure = {
  name: 'upgrade-pair-application',
  suits_pair: true,
  precondition: (deployment) => isPair(deployment) && deployment.options.mode === 'app',
  async run(deployment) {
    const version = `v${deployment.model.sent}`;
    await restartInTurn(deployment, { '--app-version': version });
    const status = (await deployment.status(await deployment.primary())) as { deciding?: string } | undefined;
    await within('procedure', `version ${version} is not active`, () => status?.deciding === version);
  },
};

/** One machine is lost with its disk, and a new one replaces it. */
const replaceMachine: Procedure = {
  name: 'replace-in-pair',
  suits_pair: true,
  precondition: isPair,
  async run(deployment, random) {
    const { model } = deployment;
    const lost = random.pick(model.members);
    const survivor = model.members.find((machine) => machine !== lost)!;
    // A node that has just rejoined is ready shortly before the tiebreaker is armed again.
    await settledTolerance(deployment, survivor);
    await deployment.stop([lost], 'SIGKILL');
    model.members = [survivor];
    await within('recovery', `${survivor.name} serves no write alone`, () => deployment.write(survivor));
    const successor = await deployment.newMachine();
    await deployment.request('replace', lost.address, successor.address, '--ask', survivor.address);
    await addFullMachine(deployment, successor, survivor);
    await deployment.request('members', survivor.address, '--wait');
  },
};

const restartWitness: Procedure = {
  name: 'restart-witness',
  suits_pair: true,
  precondition: ({ model }) => model.pair?.witness !== undefined,
  async run(deployment, random) {
    const witness = deployment.model.pair!.witness!;
    await deployment.stop([witness], pickSignal(random));
    await within('recovery', 'no write is served without the witness', () =>
      deployment.write(random.pick(deployment.running)),
    );
    await deployment.start([witness]);
    await within('recovery', 'the witness does not become ready', () => witness.isReady());
  },
};

/** Adds a third full machine. The witness is removed; a tiebreaker stays and is idle. */
const growToThree: Procedure = {
  name: 'grow-to-three',
  weight: 0.5,
  suits_pair: true,
  precondition: isPair,
  async run(deployment, random) {
    const { model } = deployment;
    const via = random.pick(model.members);
    await addFullMachine(deployment, await deployment.newMachine(), via);
    const { witness } = model.pair!;
    if (witness !== undefined) {
      await deployment.request('remove', witness.address, '--ask', via.address);
      await deployment.stop([witness]);
    }
    model.pair = undefined;
    // Machines that later procedures add start with the default flags.
    const { '--app-version': version } = via.overrides;
    if (version !== undefined) {
      deployment.common_flags = { ...deployment.common_flags, '--app-version': version };
    }
  },
};

/** The primary continues alone, also after a restart, while the replica cannot store an attachment. */
const fullDisk: Procedure = {
  name: 'full-disk-in-pair',
  weight: 0,
  suits_pair: true,
  precondition: (deployment) =>
    isPair(deployment) &&
    !deployment.model.pair?.witness &&
    deployment.options.mode === 'keep' &&
    deployment.options.can_mount,
  async run(deployment) {
    const primary = await deployment.primary();
    const { node_volume } = (await deployment.replicas())[0]!;
    node_volume.fill();
    // Every tenth write is an attachment.
    for (let i = 0; i < 50; i++) {
      await within('recovery', 'the full replica blocks writes', () => deployment.write(primary));
    }
    await within('procedure', 'the full replica does not stay demoted', async () => {
      const { body } = await primary.request('/cluster', { token: deployment.token });
      return body.includes('has run alone') && body.includes('not promoted yet: its data volume is full');
    });
    await deployment.stop([primary], 'SIGKILL');
    await deployment.start([primary]);
    await within('recovery', 'the primary does not continue alone', () => deployment.write(primary));
    node_volume.free();
  },
};

export const PAIRS: readonly Procedure[] = [
  installTiebreaker,
  installWitness,
  rollingRestart,
  upgradeApplication,
  replaceMachine,
  restartWitness,
  growToThree,
  fullDisk,
];
