import { join as shellJoin } from 'shlex';
import { Violation } from '../../../support/violation.js';
import type { Deployment } from '../harness/deployment.js';
import type { Machine } from '../harness/machine.js';
import { programCommand } from '../harness/services.js';
import { within } from '../harness/violation.js';
import { isHealthySqlite, type Procedure } from './procedure.js';

const NOT_RUN = 125;

/** Inserts a row with `paxosd exec`. Exit code 0 acknowledges the write, and `NOT_RUN` rules it out. */
async function execInsert(deployment: Deployment, machine: Machine, ...flags: string[]): Promise<boolean> {
  const { model } = deployment;
  const id = model.nextWriteId();
  const command = programCommand(machine.database, 'insert', id);
  const { code } = await deployment.attempt(
    'exec',
    '--data-dir',
    machine.data_dir,
    ...flags,
    '--',
    ...command,
  );
  if (code === 0) model.acknowledged.add(id);
  if (code === NOT_RUN) model.rolled_back.add(id);
  return code === 0;
}

function hasReplica(deployment: Deployment): boolean {
  return isHealthySqlite(deployment) && deployment.model.members.length > 1;
}

const execThenCrash: Procedure = {
  name: 'exec-then-crash',
  precondition: isHealthySqlite,
  async run(deployment) {
    const primary = await within('procedure', 'exec keeps failing on the primary', async () => {
      const machine = await deployment.primary();
      return (await execInsert(deployment, machine)) ? machine : undefined;
    });
    await deployment.stop([primary], 'SIGKILL');
    await deployment.start([primary]);
  },
};

const execOnReplica: Procedure = {
  name: 'exec-on-replica',
  precondition: hasReplica,
  async run(deployment, random) {
    const replica = random.pick(await deployment.replicas());
    if ((await execInsert(deployment, replica)) && (await deployment.primary()) !== replica) {
      throw new Violation('procedure', `exec succeeded on the replica ${replica.name}`);
    }
    await within('procedure', 'exec --move keeps failing', () => execInsert(deployment, replica, '--move'));
  },
};

/** The documented upgrade: restart a replica with the migration as its pre-start command, and switch over. */
const upgradeWithMigration: Procedure = {
  name: 'upgrade-with-migration',
  precondition: hasReplica,
  async run(deployment, random) {
    const replica = random.pick(await deployment.replicas());
    const id = deployment.model.nextWriteId();
    await deployment.restart([replica], {
      '--pre-start': shellJoin(programCommand(replica.database, 'insert', id)),
    });
    await deployment.request('move-program', replica.address);
    await within('recovery', 'the upgraded program acknowledges no write', () => deployment.write(replica));
    deployment.model.acknowledged.add(id);
    // A later restore undoes the migration, so it must not run again.
    await deployment.restart([replica]);
  },
};

const hangProgram: Procedure = {
  name: 'hang-program',
  precondition: isHealthySqlite,
  async run(deployment) {
    const { members } = deployment.model;
    await deployment.restart(members, {
      '--health-url': '/',
      '--health-interval-ms': '200',
      '--health-timeout-ms': '2000',
    });
    const primary = await deployment.primary();
    await within('recovery', 'the program acknowledges no write', () => deployment.write(primary));
    await primary.request('/hang', { port: primary.ports.proxy, method: 'POST' });
    await within('recovery', 'a program that hangs is not replaced', () => deployment.write(primary));
  },
};

export const ADMINISTRATION: readonly Procedure[] = [
  execThenCrash,
  execOnReplica,
  upgradeWithMigration,
  hangProgram,
];
