/** docs/reference/cluster-commands.md, "Removing paxosd by hand". */
import { expect } from 'chai';
import type { FilesMachine } from '../../../support/files-service.js';
import { withoutProxy } from '../harness/site.js';
import type { Procedure, Trial } from '../harness/trial.js';
import { switchOverToLagging } from './steps.js';

/** Steps 1 to 3. Returns the machine whose files are current according to the logs. */
async function stopInOrder(trial: Trial): Promise<FilesMachine> {
  const { site } = trial;
  const [primary, ...replicas] = await site.roles();
  await trial.withClients(async () => {
    await site.write();
    await trial.beginElection();
    for (const machine of [...replicas, primary]) {
      await site.stop(machine);
      await trial.endStep();
    }
  });
  if (hasStoppedInOrder(primary, replicas)) return primary;

  trial.noteRefusal(`the logs do not confirm the primary: ${primary.logged('keep-stopped')}`);
  await trial.serve();
  const [last, ...others] = await site.roles();
  for (const machine of [...others, last]) await site.stop(machine);
  expect(hasStoppedInOrder(last, others), 'the logs confirm the primary at the second attempt').to.equal(
    true,
  );
  return last;
}

function hasStoppedInOrder(primary: FilesMachine, replicas: readonly FilesMachine[]): boolean {
  const stoppedAs = (machine: FilesMachine, role: string): boolean =>
    machine.logged('keep-stopped').includes(`stopped as ${role}`);
  return stoppedAs(primary, 'the primary') && replicas.every((replica) => stoppedAs(replica, 'a replica'));
}

/** Step 5. The program also accepts writes, which no other machine has. */
export async function runWithoutNode({ site, oracle }: Trial, machine: FilesMachine): Promise<void> {
  const program = site.runProgram(machine);
  oracle.expectResult(await site.read(withoutProxy(machine)), oracle.now());
  await site.writeDirectly(machine);
  await program.end('SIGKILL');
}

export const REMOVAL: Procedure = {
  async run(trial) {
    if (trial.condition === 'lagging') await switchOverToLagging(trial, (await trial.site.roles())[1]);
    await runWithoutNode(trial, await stopInOrder(trial));
  },
};
