/** The operator's database shells, cron jobs and other processes that have a file open. */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { SeededRandom } from '../../support/random.js';
import type { Action, OpenShell, Operator } from './operator.js';
import { DATABASES, type Database, type OperatorMachine } from './machine.js';
import type { Shell } from './shell.js';

const READ = 'select count(*) from writes';

/** The commands after which the operator leaves a shell. */
const SESSIONS = [
  { name: 'unused', kind: 'database', commands: [] },
  { name: 'idle', kind: 'database', commands: [READ] },
  { name: 'idle', kind: 'database', commands: [READ] },
  { name: 'read-only', kind: 'read-only', commands: [READ] },
  { name: 'in a read transaction', kind: 'database', commands: ['begin', READ] },
  { name: 'read-only, in a read transaction', kind: 'read-only', commands: ['begin', READ] },
] as const;

/** Bounds the number of processes. Beyond it, the operator closes the oldest shell. */
const MAX_SHELLS = 12;

/** The longest time for which a job holds its write transaction, which may delay a promotion. */
const MAX_TRANSACTION_MS = 1_500;

export const openShells: Action = {
  name: 'open-shells',
  weight: 4,
  async run(operator, machine, random) {
    for (const database of DATABASES) {
      const { name, kind, commands } = random.pick(SESSIONS);
      const shell = operator.spawnShell(kind, machine.database(database));
      const result = await shell.run(...commands);
      // Without a status, the node is stopped, so any later promotion follows the opening of the shell.
      const epoch = (await machine.node.status())?.kept?.epoch ?? 0;
      const description = `the shell on ${machine.name} for ${database} (${name})`;
      operator.trace(`open ${description}: ${result}`);
      const is_in_transaction = commands.length > 1;
      await leaveOpen(operator, { shell, machine, database, description, epoch, is_in_transaction });
    }
  },
};

/** As an editor does, or a program with shared memory. On the primary, its writes would rightly be replicated. */
export const openUpload: Action = {
  name: 'open-upload',
  needs_replica: true,
  async run(operator, machine, random) {
    const { deployment } = operator;
    const kind = random.pick(['descriptor', 'mapping'] as const);
    const id = random.pick([...deployment.acknowledged.keys()].slice(0, DATABASES.length));
    await operator.onReplica(machine, async () => {
      const shell = operator.spawnShell(kind, join(machine.path, 'uploads', id));
      const description = `the ${kind} on ${machine.name} for uploads/${id}`;
      operator.trace(`open ${description}: ${await shell.opened}`);
      await leaveOpen(operator, { shell, machine, description, epoch: 0, is_in_transaction: false });
    });
  },
};

/** Returns to the shells that were left open on a machine. */
export const useShells: Action = {
  name: 'use-shells',
  weight: 3,
  async run(operator, machine, random) {
    for (const open of operator.shells.filter((one) => one.machine === machine)) {
      const choice = random.pick(['read', 'write', 'write', 'checkpoint', 'quit', 'quit', 'kill'] as const);
      if (choice === 'quit' || choice === 'kill') await operator.closeShell(open, choice);
      else operator.trace(`${choice} in ${open.description}: ${await useShell(operator, open, choice)}`);
    }
  },
};

/** The same crontab is installed on every machine. The jobs continue during the following steps. */
export const runCronJobs: Action = {
  name: 'run-cron-jobs',
  weight: 2,
  run(operator, _machine, random) {
    const database = random.pick(DATABASES);
    for (const machine of operator.deployment.machines) {
      const transaction_ms = random.chance(0.5) ? 0 : random.below(MAX_TRANSACTION_MS);
      const is_killed = random.chance(0.15);
      operator.inBackground(runJob(operator, machine, database, transaction_ms, is_killed));
    }
    return Promise.resolve();
  },
};

/** A job that happens to commit at the moment when the node updates the database. */
export const commitDuringCheckout: Action = {
  name: 'commit-during-checkout',
  weight: 2,
  needs_replica: true,
  needs_service: true,
  async run(operator, machine, random) {
    const { deployment } = operator;
    if (operator.isBlocked('rollback')) return;
    await deployment.untilReady(machine);
    await commitAtNextChange(operator, machine, random);
  },
};

async function commitAtNextChange(
  operator: Operator,
  machine: OperatorMachine,
  random: SeededRandom,
): Promise<void> {
  const { deployment } = operator;
  const shell = operator.spawnShell('database', machine.database('rollback'));
  const id = operator.uniqueName('row');
  // Without a journal file and flushes, the commit is short enough to fall within the update.
  await shell.run('pragma synchronous = off', 'pragma journal_mode = memory');
  const is_prepared = random.chance(0.7);
  if (is_prepared) await shell.run('begin', insertion(id));
  const commands = is_prepared ? ['.wait', 'commit'] : ['.wait', insertion(id)];
  const [result] = await Promise.all([
    commit(operator, machine, shell, id, commands),
    deployment.request('POST', '/scatter'),
  ]);
  operator.trace(`commit ${id} on ${machine.name} during the checkout: ${result}`);
  await shell.quit();
}

async function leaveOpen(operator: Operator, open: OpenShell): Promise<void> {
  operator.shells.push(open);
  if (operator.shells.length > MAX_SHELLS) await operator.closeShell(operator.shells[0]!, 'quit');
}

async function useShell(
  operator: Operator,
  open: OpenShell,
  choice: 'read' | 'write' | 'checkpoint',
): Promise<string> {
  const { shell, machine, database } = open;
  if (database === undefined) return shell.run('overwritten by the operator');
  if (choice === 'read') return shell.run(READ);
  if (open.is_in_transaction) await shell.run('rollback');
  open.is_in_transaction = false;
  if (choice === 'checkpoint') return shell.run('pragma wal_checkpoint(truncate)');
  const id = operator.uniqueName('row');
  return `${id}, ${await commit(operator, machine, shell, id, [insertion(id)])}`;
}

async function runJob(
  operator: Operator,
  machine: OperatorMachine,
  database: Database,
  transaction_ms: number,
  is_killed: boolean,
): Promise<void> {
  const id = operator.uniqueName('row');
  const shell = operator.spawnShell('database', machine.database(database));
  const begun = await shell.run('begin immediate', insertion(id));
  operator.trace(`begin the job for ${id} on ${machine.name} in ${database}: ${begun}`);
  // This is the job's own duration, and waits for no event.
  await delay(transaction_ms);
  if (is_killed) await shell.kill();
  // If `begin` has failed, the insertion may have been committed on its own, so the time of the commit is unknown.
  const result = begun === 'ok' ? await commit(operator, machine, shell, id, ['commit']) : 'no transaction';
  await shell.quit();
  operator.trace(`end the job for ${id} on ${machine.name}: ${result}`);
}

/** Runs commands that commit the row `id`. If the machine is not the primary, the program must never see that row. */
async function commit(
  operator: Operator,
  machine: OperatorMachine,
  shell: Shell,
  id: string,
  commands: readonly string[],
): Promise<string> {
  let result = '';
  const is_replica = await operator.deployment.staysReplicaDuring(machine, async () => {
    result = await shell.run(...commands);
  });
  if (is_replica) operator.oracle.replica_writes.add(id);
  return result;
}

/** The row needs new pages, so a partly undone commit corrupts the database. */
function insertion(id: string): string {
  return `insert into manual_writes values ('${id}', zeroblob(9000))`;
}
