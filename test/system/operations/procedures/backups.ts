import type { SeededRandom } from '../../../support/random.js';
import { Violation } from '../../../support/violation.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { programCommand } from '../harness/services.js';
import { within } from '../harness/violation.js';
import { checkInvariants } from '../invariants.js';
import { INITIAL_MEMBERS } from './installation.js';
import { addMember } from './membership.js';
import { isHealthy, isHealthySqlite, isInstalled, pickSignal, type Procedure } from './procedure.js';

const backup: Procedure = {
  name: 'backup',
  precondition: (deployment) =>
    isInstalled(deployment) && deployment.build.has_member_commands && !deployment.model.mistake,
  async run(deployment, random) {
    const { model } = deployment;
    const directory = deployment.newPath('backup');
    const acknowledged = new Set(model.acknowledged);
    await deployment.request('backup', directory, '--ask', random.pick(model.members).address);
    model.backup = { directory, acknowledged, sent: model.sent, build: deployment.build };
    await deployment.succeed('backup', '--check', directory);
  },
};

/** Starts the only member of a restored or recovered cluster, then adds the others, on old or new machines. */
export async function regrow(deployment: Deployment, first: Machine, random: SeededRandom): Promise<void> {
  const { model } = deployment;
  const old_machines = model.members.filter((machine) => machine !== first);
  model.members = [first];
  await deployment.start([first]);
  while (model.members.length < INITIAL_MEMBERS) {
    await checkInvariants(deployment, random);
    const machine = (random.chance(0.5) ? old_machines.pop() : undefined) ?? (await deployment.newMachine());
    machine.useNewDataDirectory();
    await addMember(deployment, machine, first);
  }
}

/**
 * An upgrade of paxosd can change the application's version. A restored node without a snapshot is then
 * blocked, and reports the command that replays the log with the current version.
 */
async function activateCurrentVersion(deployment: Deployment, machine: Machine): Promise<void> {
  await deployment.start([machine]);
  const entry = await within('recovery', `${machine.name} is neither ready nor blocked`, async () => {
    if (await machine.isReady()) return 'none';
    return /paxosd rewrite (\d+)/.exec(JSON.stringify((await deployment.status(machine)) ?? {}))?.[1];
  });
  if (entry !== 'none') await deployment.request('rewrite', entry, '--ask', machine.address);
  await deployment.stop([machine]);
}

/** Restores the latest backup, after taking one if there is none. */
const restore: Procedure = {
  name: 'restore',
  without_clients: true,
  precondition: isHealthy,
  async run(deployment, random) {
    const { model } = deployment;
    if (model.backup === undefined) await backup.run(deployment, random);
    await deployment.write(random.pick(model.members));
    await deployment.stop(model.members, pickSignal(random));
    const first = random.chance(0.5) ? random.pick(model.members) : await deployment.newMachine();
    first.useNewDataDirectory();
    await deployment.succeed('restore', model.backup!.directory, ...deployment.directoryFlags(first));
    model.rollBackTo(model.backup!);
    if (deployment.options.mode === 'app' && model.backup!.build !== deployment.build) {
      await activateCurrentVersion(deployment, first);
    }
    await regrow(deployment, first, random);
  },
};

/** Recovers from a majority of the data directories, or from one that is known to have every write. */
const recover: Procedure = {
  name: 'recover',
  without_clients: true,
  precondition: isHealthy,
  async run(deployment, random) {
    const { members, quorum } = deployment.model;
    const first = random.pick(members);
    const others = members.filter((machine) => machine !== first);
    const survivors = [first, ...(random.chance(0.5) ? others.slice(0, quorum - 1) : [])];
    const chosenAt = async (machine: Machine): Promise<number> =>
      (await within('recovery', `${machine.name} has no status`, () => deployment.status(machine))).entries
        .chosen;
    const chosen = Math.max(...(await Promise.all(members.map(chosenAt))));
    await within(
      'recovery',
      `${first.name} does not catch up`,
      async () => (await chosenAt(first)) >= chosen,
    );
    const lost = members.filter((machine) => !survivors.includes(machine));
    await deployment.stop(lost, 'SIGKILL');
    await deployment.stop(survivors);

    const directories = survivors.map(({ data_dir }) => data_dir);
    first.useNewDataDirectory();
    const command = ['recover', ...directories, ...deployment.directoryFlags(first)];
    if (survivors.length >= quorum) await deployment.succeed(...command);
    else {
      const { code, stderr } = await deployment.attempt(...command);
      const entry = /--accept-loss (\d+)/.exec(stderr)?.[1];
      if (code === 0 || entry === undefined) {
        throw new Violation('procedure', 'recover from a minority does not require --accept-loss');
      }
      await deployment.succeed(...command, '--accept-loss', entry);
    }
    await regrow(deployment, first, random);
  },
};

/** `paxosd copy` must work on the primary. On a replica it must fail or export current data. */
const copy: Procedure = {
  name: 'copy',
  precondition: isHealthySqlite,
  async run(deployment) {
    const copyFrom = async (machine: Machine): Promise<boolean> => {
      const acknowledged = [...deployment.model.acknowledged];
      const file = deployment.newPath('copy');
      if ((await deployment.attempt('copy', machine.database, file)).code !== 0) return false;
      const { code, stdout } = await deployment.run(programCommand(file, 'rows'));
      const rows = new Set(code === 0 ? (JSON.parse(stdout) as string[]) : []);
      const missing = acknowledged.filter((id) => !rows.has(id)).length;
      if (missing === 0) return true;
      throw new Violation('lost-write', `copy on ${machine.name} succeeded but lacks ${missing} writes`);
    };
    await within('procedure', 'copy fails on the primary', async () => copyFrom(await deployment.primary()));
    for (const replica of await deployment.replicas()) await copyFrom(replica);
  },
};

export const BACKUPS: readonly Procedure[] = [backup, restore, recover, copy];
