/** The procedures that restart one node after another with other settings or another release. */
import { mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { FilesMachine } from '../../../support/files-service.js';
import { PAXOSD } from '../../../support/process.js';
import { releasedScript, RELEASES, type Release } from '../../../support/releases.js';
import type { Procedure, Trial } from '../harness/trial.js';
import { initializeAgain, switchOverToLagging } from './steps.js';

const IGNORE_UPLOADS = ['--keep-ignore', 'uploads/'];

const LAST_RELEASE = Object.keys(RELEASES).at(-1) as Release;

/**
 * docs/guides/operate.md, "Maintaining a machine". `change` is applied to each machine while its node is stopped. The
 * source is chosen when the program moves from the last unchanged node to a changed one.
 */
async function restartInTurn(trial: Trial, change: (machine: FilesMachine) => void): Promise<void> {
  const { site } = trial;
  const pending = new Set(site.machines.map(({ node }) => node));
  await trial.withClients(async () => {
    while (pending.size > 0) {
      const [primary, ...replicas] = await site.roles();
      const machine = [...replicas, primary].find(({ node }) => pending.has(node))!;
      if (pending.size === 1) {
        if (trial.condition === 'lagging') await switchOverToLagging(trial, replicas[0]);
        await trial.beginElection();
      }
      await site.stop(machine);
      change(machine);
      pending.delete(machine.node);
      await site.start();
      await trial.endStep();
      await site.untilReady();
      await site.write();
    }
  });
}

/**
 * For uploads that were not replicated when a failover occurred, the manual promises only that they are in the
 * directory or in `before-N`. The rows of all uploads must be in the database.
 */
async function expectServedOrSetAside({ site, oracle }: Trial): Promise<void> {
  const required = oracle.now();
  const served = await site.read();
  const unserved = Object.entries(required).filter(([name]) => served[name] === null);
  // A replica sets its files aside when it first writes the directory, and is ready only afterwards.
  await site.untilHealthy();
  oracle.expectResult({ ...served, ...site.setAside(Object.fromEntries(unserved)) }, required);
  oracle.rewind(Object.fromEntries(Object.entries(required).filter(([name]) => served[name] !== null)));
}

/** docs/reference/programs.md, "Ignore patterns". The second run adds the pattern again first, so the replicas have old files. */
export const PATTERN_CHANGE: Procedure = {
  async prepare(trial) {
    for (const machine of trial.site.machines) trial.site.configure(machine, ...IGNORE_UPLOADS);
    await trial.serve();
  },
  async run(trial) {
    const { site } = trial;
    if (trial.is_second) await restartInTurn(trial, (machine) => site.configure(machine, ...IGNORE_UPLOADS));
    await restartInTurn(trial, (machine) => site.configure(machine));
    if (trial.has_crashes) await expectServedOrSetAside(trial);
    await trial.expectReplicated();
  },
};

/** docs/reference/programs.md, "The directory". The second run moves it back to the path that the node has recorded. */
export const PATH_CHANGE: Procedure = {
  async run(trial) {
    const { site } = trial;
    await restartInTurn(trial, (machine) => {
      const { node, port, proxy_port } = machine;
      const directory = join(machine.directory, trial.is_second ? '..' : 'moved');
      const moved = new FilesMachine({ node, directory, port, proxy_port });
      mkdirSync(directory, { recursive: true });
      for (const suffix of ['', '.paxosd']) renameSync(machine.path + suffix, moved.path + suffix);
      site.machines = site.machines.map((one) => (one === machine ? moved : one));
    });
    await trial.expectReplicated();
  },
};

/** docs/reference/cluster-commands.md, "Upgrading by hand". The second run installs the same release again. */
export const UPGRADE: Procedure = {
  async prepare(trial) {
    const script = await releasedScript(LAST_RELEASE);
    for (const { node } of trial.site.machines) node.script = script;
    await initializeAgain(trial.site);
    await trial.serve();
  },
  async run(trial) {
    await restartInTurn(trial, ({ node }) => {
      node.script = PAXOSD;
    });
    await trial.expectReplicated();
  },
};
