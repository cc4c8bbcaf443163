/** docs/reference/cluster-commands.md, "Replacing a member by hand", and docs/guides/small-clusters.md. */
import { rmSync } from 'node:fs';
import { FilesMachine } from '../../../support/files-service.js';
import { commandsIn, CONFIG } from '../harness/manual.js';
import type { Procedure, Trial } from '../harness/trial.js';
import { copyDirectory, joinCluster, switchOver } from './steps.js';

const replacement = commandsIn('../reference/cluster-commands.md', '### Replacing a member by hand');
const membership = commandsIn('operate.md', '## Adding and removing members');

/** Waits until the new member votes, and then applies the oracle to its files. */
async function expectServedBy(trial: Trial, member: FilesMachine): Promise<void> {
  const words = replacement('paxosd members --wait', { [CONFIG]: trial.site.config(member) });
  await trial.command(words, { remedies: [trial.retry] });
  await trial.site.untilHealthy();
  await switchOver(trial, member);
  await trial.expectServed();
}

/**
 * The primary loses its disk, and is replaced at the same address. In the conditions `lagging` and `repeated`, the
 * program's outdated files remain on it. The second run replaces the replacement.
 */
export const REPLACEMENT: Procedure = {
  async run(trial) {
    const { site } = trial;
    const [lost, survivor] = await site.roles();
    const id = await site.memberId(lost);
    await trial.withClients(async () => {
      // The survivor of a pair cannot lag: it would wait for the lost disk, which is the case of `recover`.
      if (trial.condition === 'lagging' && site.bucket === undefined) await trial.leaveBehind(survivor);
      await lost.node.kill();
      await site.start([survivor]);
      await site.write();
      rmSync(lost.node.directory, { recursive: true, maxRetries: 5 });
      if (trial.condition !== 'lagging' && trial.condition !== 'repeated') site.deleteFiles(lost);

      await trial.beginElection();
      const values = { '3': id, '10.0.0.9:7001': lost.node.name, [CONFIG]: site.config(survivor) };
      const afterElection = { ...trial.retry, follow: () => site.write().then(() => undefined) };
      await trial.command(replacement('paxosd replace', values), { remedies: [afterElection] });
      await trial.endStep();
      await joinCluster(trial, lost, survivor);
      await trial.endStep();
      await expectServedBy(trial, lost);
    });
    await trial.expectServed();
  },
};

/** Returns to one machine. The removed machines retain the program's files. */
async function shrink(trial: Trial): Promise<FilesMachine[]> {
  const { site } = trial;
  const [first, ...others] = site.machines as [FilesMachine, ...FilesMachine[]];
  for (const machine of others) {
    const values = { '1': await site.memberId(machine), [CONFIG]: site.config(first) };
    await trial.command(membership('paxosd remove', values), { remedies: [trial.retry] });
    await machine.node.process.over('the exit of the removed node');
    rmSync(machine.node.directory, { recursive: true, maxRetries: 5 });
  }
  site.machines = [first];
  return others;
}

/** One machine grows to three, or to a pair if it has a bucket. In the condition `lagging`, they have earlier copies. */
export const GROWTH: Procedure = {
  async prepare({ site }) {
    await site.start();
    await site.write();
  },
  async run(trial) {
    const { site } = trial;
    const [first] = site.machines as [FilesMachine];
    const install = async (): Promise<FilesMachine[]> => {
      const nodes = [await site.cluster.another()];
      if (site.bucket === undefined) nodes.push(await site.cluster.another());
      return FilesMachine.on(site.cluster, nodes);
    };
    const added = await (trial.is_second ? shrink(trial) : install());
    if (trial.condition === 'lagging') for (const { path } of added) copyDirectory(first.path, path);
    await trial.withClients(async () => {
      for (const machine of added) {
        await site.write();
        site.machines = [...site.machines, machine];
        await joinCluster(trial, machine, first);
        await trial.beginElection();
        await trial.endStep();
      }
      await expectServedBy(trial, added.at(-1)!);
    });
    await trial.expectServed();
  },
};
