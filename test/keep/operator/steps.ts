/**
 * The steps of a seed. Each begins and ends with three running nodes and a primary. A step is either one action, or a
 * change of roles, during which the operator performs random actions on the machines that it affects.
 */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { http } from '../../support/node-host.js';
import { runToEnd } from '../../support/process.js';
import type { SeededRandom } from '../../support/random.js';
import { requireProgress } from '../../support/violation.js';
import { commitDuringCheckout, openShells, openUpload, runCronJobs, useShells } from './database-actions.js';
import { patternOf, SCRATCH_DIRECTORIES } from './deployment.js';
import {
  addFiles,
  addFilesTo,
  archiveDirectory,
  changeOwner,
  copyFromPrimary,
  deleteFiles,
  overwriteFile,
} from './file-actions.js';
import { PROGRAM, type OperatorMachine } from './machine.js';
import { pickWeighted, type Action, type Choice, type Operator } from './operator.js';

export interface Step extends Choice {
  run(operator: Operator, random: SeededRandom): Promise<void>;
}

const ACTIONS: readonly Action[] = [
  openShells,
  openUpload,
  useShells,
  runCronJobs,
  commitDuringCheckout,
  addFiles,
  overwriteFile,
  copyFromPrimary,
  deleteFiles,
  archiveDirectory,
  changeOwner,
];

/** The most actions on a machine while it is stopped, paused or changing its role. */
const MAX_ACTIONS = 3;

function stepOf(action: Action): Step {
  return {
    ...action,
    async run(operator, random) {
      const { machines, replicas } = operator.deployment;
      const with_shells = operator.shells.map(({ machine }) => machine);
      const preferred = action === useShells && with_shells.length > 0 ? with_shells : machines;
      const machine = random.pick(action.needs_replica === true ? replicas : preferred);
      operator.last_machine = machine;
      await action.run(operator, machine, random);
    },
  };
}

async function actOn(operator: Operator, machine: OperatorMachine, random: SeededRandom): Promise<void> {
  const possible = ACTIONS.filter(
    ({ needs_replica = false, needs_service = false }) =>
      !needs_service && (!needs_replica || operator.isReplica(machine)),
  );
  for (let count = random.below(MAX_ACTIONS + 1); count > 0; count--) {
    await pickWeighted(possible, random).run(operator, machine, random);
  }
  operator.last_machine = machine;
}

async function changeRoles(operator: Operator, change: () => Promise<unknown>): Promise<void> {
  operator.is_serving = false;
  await change();
  await operator.deployment.findPrimary();
  operator.is_serving = true;
}

async function start(operator: Operator, machine: OperatorMachine): Promise<void> {
  await operator.deployment.start(machine);
  operator.oracle.noteStart(machine);
}

async function startAll(operator: Operator): Promise<void> {
  const stopped = operator.deployment.machines.filter(({ node }) => !node.running);
  await Promise.all(stopped.map((machine) => start(operator, machine)));
}

async function crash(operator: Operator, machine: OperatorMachine, random: SeededRandom): Promise<void> {
  const is_whole_machine = random.chance(0.5);
  operator.trace(`kill ${is_whole_machine ? 'all processes' : 'the node'} of ${machine.name}`);
  operator.oracle.noteCrash(machine);
  await (is_whole_machine ? machine.killAllProcesses() : machine.node.kill());
  operator.oracle.noteCrash(machine);
}

function stopOrCrash(operator: Operator, machine: OperatorMachine, random: SeededRandom): Promise<void> {
  return random.chance(0.5) ? operator.deployment.stop(machine) : crash(operator, machine, random);
}

/** Prefers the machine of the last action, whose promotion is the most likely to reveal damage. */
const switchOver: Step = {
  name: 'switch-over',
  weight: 8,
  async run(operator, random) {
    const { deployment } = operator;
    const last = deployment.replicas.find((machine) => machine === operator.last_machine);
    const other = random.pick(deployment.replicas);
    const target = last ?? other;
    const busy = random.pick([target, deployment.primary]);
    await changeRoles(operator, () =>
      Promise.all([deployment.switchOver(target), actOn(operator, busy, random)]),
    );
  },
};

const restartReplica: Step = {
  name: 'restart-replica',
  weight: 2,
  async run(operator, random) {
    const machine = random.pick(operator.deployment.replicas);
    await stopOrCrash(operator, machine, random);
    await actOn(operator, machine, random);
    await start(operator, machine);
  },
};

const restartPrimary: Step = {
  name: 'restart-primary',
  async run(operator, random) {
    const { deployment } = operator;
    const { primary } = deployment;
    await changeRoles(operator, async () => {
      await deployment.stop(primary);
      await actOn(operator, primary, random);
      await start(operator, primary);
    });
  },
};

/**
 * Crashes the primary with a write that is not replicated, so that its next start must roll the directory back and
 * replace `discarded`. `whileDown` runs before that start.
 */
export async function crashAndRestartPrimary(
  operator: Operator,
  random: SeededRandom,
  whileDown: () => Promise<unknown>,
): Promise<void> {
  const { primary } = operator.deployment;
  await changeRoles(operator, async () => {
    primary.node.process.signal('SIGSTOP');
    const program = `http://${primary.node.address}:${primary.port}`;
    await http(`${program}/wal-closed/${operator.uniqueName('unreplicated')}`, { method: 'POST' });
    await crash(operator, primary, random);
    await whileDown();
    await start(operator, primary);
  });
}

const crashPrimary: Step = {
  name: 'crash-primary',
  weight: 3,
  run(operator, random) {
    const { deployment } = operator;
    const { primary } = deployment;
    return crashAndRestartPrimary(operator, random, async () => {
      await actOn(operator, primary, random);
      // Otherwise the node returns during the failover.
      if (random.chance(0.6)) await deployment.findPrimary();
    });
  },
};

/** The operator works on a primary that is paused. It then resumes, or is restarted first. */
const loseMajority: Step = {
  name: 'lose-majority',
  weight: 2,
  async run(operator, random) {
    const { primary, replicas } = operator.deployment;
    await changeRoles(operator, async () => {
      for (const machine of replicas) await stopOrCrash(operator, machine, random);
      await requireProgress(
        'unavailable',
        async () => (await primary.node.status())?.kept?.health === 'paused',
        () => `${primary.name} does not pause the program without a majority`,
      );
      operator.trace(`${primary.name} is paused`);
      await addFiles.run(operator, primary, random);
      await actOn(operator, primary, random);
      if (random.chance(0.7)) await stopOrCrash(operator, primary, random);
      await startAll(operator);
    });
  },
};

const stopEverything: Step = {
  name: 'stop-everything',
  async run(operator, random) {
    const { deployment } = operator;
    const { machines, replicas, primary } = deployment;
    await changeRoles(operator, async () => {
      const manner = random.pick(['primary last', 'together', 'crash'] as const);
      if (manner === 'primary last') {
        for (const machine of [...replicas, primary]) await deployment.stop(machine);
        await checkStoppedPrimary(operator, primary);
      } else if (manner === 'together') {
        await Promise.all(machines.map((machine) => deployment.stop(machine)));
      } else {
        await Promise.all(machines.map((machine) => crash(operator, machine, random)));
      }
      for (const machine of machines) await actOn(operator, machine, random);
      await startAll(operator);
    });
  },
};

/** A user who removes paxosd continues with this directory. The audit reads a copy, because SQLite may write. */
async function checkStoppedPrimary(operator: Operator, primary: OperatorMachine): Promise<void> {
  await operator.finishJobs();
  const copy = join(primary.directory, 'copy-of-stopped-primary');
  cpSync(primary.path, copy, { recursive: true, filter: (path) => !path.endsWith('/sparse') });
  const { code, stdout, stderr } = await runToEnd(['python3', '-I', '-S', PROGRAM, copy, 'audit']);
  if (code !== 0) throw new Error(`cannot audit ${copy}: ${stderr}`);
  operator.oracle.checkAudit(stdout, operator.deployment.acknowledged);
  rmSync(copy, { recursive: true });
}

/**
 * Removes or restores the pattern of a scratch directory with a rolling restart. In the documented order, the replicas
 * come first, and a removal must then replicate the primary's files. In any other order they need only survive.
 */
const changePatterns: Step = {
  name: 'change-patterns',
  weight: 2,
  async run(operator, random) {
    const { deployment, oracle } = operator;
    const { primary, replicas, epoch } = deployment;
    const directory = random.pick(SCRATCH_DIRECTORIES);
    const pattern = patternOf(directory);
    const is_removal = primary.patterns.includes(pattern);
    const others = primary.patterns.filter((other) => other !== pattern);
    const order = random.chance(0.75) ? [...replicas, primary] : [primary, ...replicas];
    operator.trace(`${is_removal ? 'remove' : 'add'} the pattern ${pattern}`);
    for (const file of oracle.files) file.is_replicated &&= !file.path.startsWith(`${directory}/`);
    const files = await addFilesTo(operator, primary, directory, random);
    for (const machine of order) {
      for (const other of deployment.machines) await deployment.untilReady(other);
      const is_documented = machine === order.at(-1) && machine === primary;
      if (is_removal && is_documented && deployment.epoch.number === epoch.number) {
        for (const file of files) file.is_replicated = true;
      }
      machine.patterns = is_removal ? others : [...others, pattern];
      await changeRoles(operator, async () => {
        await deployment.stop(machine);
        await start(operator, machine);
      });
    }
  },
};

export const STEPS: readonly Step[] = [
  ...ACTIONS.map(stepOf),
  switchOver,
  restartReplica,
  restartPrimary,
  crashPrimary,
  loseMajority,
  stopEverything,
  changePatterns,
];
