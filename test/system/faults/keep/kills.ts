/** Kills, pauses and partitions of three nodes that replicate a program, with the default timeouts. */
import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { deep, slowRows } from '../../../support/depth.js';
import { firstGroup } from '../../../support/patterns.js';
import { eventually, gone } from '../../../support/process.js';
import { SeededRandom } from '../../../support/random.js';
import type { Load } from '../support/load.js';
import type { Network } from '../support/namespaces.js';
import { HttpClient, ProgramCluster, STORES, type RegistersMachine } from '../support/program-cluster.js';
import { SEED } from '../support/random.js';
import type { Rows, World } from '../support/rows.js';
import { endNode } from '../support/end-node.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 40;

/** Repetitions of each kind of fault. */
const TIMES = deep(2, 20);

/** The number of faults in a mixed run. */
const MIXED = Number(process.env['FAULTS_KEPT'] ?? deep(8, 1_000));

/** The longest pause of the program alone. */
const MAX_PAUSE_MS = deep(1_000, 10_000);

/** A large transaction has more chunks than can be in flight. */
const MIN_LARGE_BYTES = 6_000_000;
const MAX_LARGE_BYTES = 12_000_000;

/** A transaction can finish between two observations. It is then repeated, up to this many times. */
const MAX_LARGE_ATTEMPTS = 5;

interface Context {
  readonly program: ProgramCluster;
  readonly network: Network;
  readonly work: Load;
  readonly random: SeededRandom;
}

/** Injects a fault and repairs it. It fails if there is nothing to inject the fault into. */
type Fault = (context: Context) => Promise<void>;

async function restartNode(
  { program, work }: Context,
  machine: RegistersMachine,
  signal: 'SIGKILL' | 'SIGTERM',
): Promise<void> {
  const is_primary = machine === (await program.primary());
  await endNode(machine.node, signal);
  if (is_primary) await program.successor(machine);
  await work.more(BETWEEN);
  await machine.start();
}

async function killProcess(machine: RegistersMachine, role: 'program' | 'replica'): Promise<void> {
  const pid = await machine.pidOf(role);
  process.kill(pid, 'SIGKILL');
  await gone(pid);
}

const SINGLE_FAULTS = {
  'kill -9 of the primary': async (context) =>
    restartNode(context, await context.program.primary(), 'SIGKILL'),
  'kill -9 of a replica node': async (context) => {
    const replicas = context.program.others(await context.program.primary());
    await restartNode(context, context.random.pick(replicas), 'SIGKILL');
  },
  'a graceful restart of the primary': async (context) =>
    restartNode(context, await context.program.primary(), 'SIGTERM'),
  'a pause of the primary node while its program continues': async (context) => {
    const machine = await context.program.primary();
    const { node } = machine;
    node.process.signal('SIGSTOP');
    await context.program.successor(machine);
    await context.work.more(BETWEEN);
    node.process.signal('SIGCONT');
  },
  'a pause of all processes of the primary': async (context) => {
    const machine = await context.program.primary();
    const pids = [machine.node.process.pid, await machine.pidOf('program'), await machine.pidOf('replica')];
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    await context.program.successor(machine);
    await context.work.more(BETWEEN);
    for (const pid of pids.toReversed()) process.kill(pid, 'SIGCONT');
  },
  'a pause of the program': async ({ program, random }) => {
    const pid = await (await program.primary()).pidOf('program');
    process.kill(pid, 'SIGSTOP');
    await pause(random.next() * MAX_PAUSE_MS);
    process.kill(pid, 'SIGCONT');
  },
  'a partition of the primary': async ({ program, network, work }) => {
    const machine = await program.primary();
    const indices = program.machines.map((_, i) => i);
    const cut = program.machines.indexOf(machine);
    await network.partition([cut], [...indices.filter((i) => i !== cut)]);
    await program.successor(machine);
    await work.more(BETWEEN);
    await network.heal();
  },
  'kill -9 of the program alone': async ({ program }) => killProcess(await program.primary(), 'program'),
  'kill -9 of the replica process of the primary': async ({ program }) =>
    killProcess(await program.primary(), 'replica'),
  'kill -9 of the replica process of another node': async ({ program, random }) =>
    killProcess(random.pick(program.others(await program.primary())), 'replica'),
} satisfies Record<string, Fault>;

/** The bytes that a machine has received from the network. */
function receivedBytes({ node }: RegistersMachine): number {
  return Number(firstGroup(/eth0: *(\d+)/, readFileSync(`/proc/${node.process.pid}/net/dev`, 'utf8')));
}

/** Injects one of the other faults when a replica has received a part of a large, unacknowledged transaction. */
async function withinLargeTransaction(context: Context): Promise<void> {
  const { program, random } = context;
  const fault = random.pick(Object.values<Fault>(SINGLE_FAULTS));
  for (let attempt = 0; attempt < MAX_LARGE_ATTEMPTS; attempt++) {
    const primary = await program.primary();
    const replica = random.pick(program.others(primary));
    const bytes = MIN_LARGE_BYTES + random.below(MAX_LARGE_BYTES - MIN_LARGE_BYTES);
    const threshold = receivedBytes(replica) + bytes / 4;
    let is_over = false;
    const filled = new HttpClient([primary.url], 1)
      .request(JSON.stringify({ op: 'fill', key: `${random.below(STORES)}`, bytes }))
      .catch(() => undefined)
      .finally(() => (is_over = true));
    const is_in_flight = await eventually('a part of the transaction', () =>
      is_over ? false : receivedBytes(replica) > threshold || undefined,
    );
    if (!is_in_flight) continue;
    await fault(context);
    await filled;
    return;
  }
  expect.fail(`none of ${MAX_LARGE_ATTEMPTS} large transactions was observed in flight`);
}

const FAULTS = { ...SINGLE_FAULTS, 'a fault within a large transaction': withinLargeTransaction };

type FaultName = keyof typeof FAULTS;

/** Injects the faults one after another, each after the service has recovered. */
async function run({ start }: World, plan: readonly FaultName[]): Promise<void> {
  const { all, network } = await start({ nodes: 3, starting: [], default_times: true });
  const program = await ProgramCluster.start(all);
  for (const machine of program.machines) await machine.untilReady();
  const work = program.load();
  const random = new SeededRandom(SEED);
  await work.more(BETWEEN);
  for (const [i, name] of plan.entries()) {
    all.note(`fault ${i} begins at ${new Date().toISOString()}: ${name}`);
    await FAULTS[name]({ program, network, work, random });
    await work.more(BETWEEN);
  }
  await program.expectConsistent(work);
}

const ALL_FAULTS = Object.keys(FAULTS) as FaultName[];

/** A row for each of the faults, which repeats it. */
function rowsOfEach(): Rows {
  return Object.fromEntries(
    ALL_FAULTS.map((name) => {
      const plan = Array.from({ length: TIMES }, () => name);
      return [name, (world: World) => run(world, plan)];
    }),
  );
}

function mixedRow(): Rows {
  // A generator of its own, so that the order of the faults is independent of their parameters.
  const random = new SeededRandom(~SEED);
  const plan = Array.from({ length: MIXED }, () => random.pick(ALL_FAULTS));
  return { [`${MIXED} faults of all kinds`]: (world) => run(world, plan) };
}

export const rows: Rows = {
  'each kind of fault once': (world) => run(world, ALL_FAULTS),
  ...slowRows({ ...rowsOfEach(), ...mixedRow() }),
};
