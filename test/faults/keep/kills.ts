import { setTimeout as pause } from 'node:timers/promises';
import { eventually } from '../../support/process.js';
import { SeededRandom } from '../../support/random.js';
import { SEED } from '../support/random.js';
import type { Load } from '../support/load.js';
import { deep, EVERY, slowRows } from '../../support/depth.js';
import type { Network } from '../support/namespaces.js';
import { HttpClient, ProgramCluster, type RegistersMachine } from '../support/program-cluster.js';
import type { Rows, World } from '../support/rows.js';

/** Acknowledged requests between two faults. */
const BETWEEN = 40;

/** Repetitions of each kind of fault. */
const TIMES = deep(2, 20);

/** The number of faults in the mixed run. */
const MIXED = Number(process.env['FAULTS_KEPT'] ?? deep(8, 1_000));

/** The longest pause of the program alone. */
const MAX_PAUSE_MS = deep(1_000, 10_000);

/** A large transaction has more chunks than can be in flight. */
const MIN_LARGE_BYTES = 6_000_000;
const MAX_LARGE_BYTES = 12_000_000;

interface Context {
  readonly program: ProgramCluster;
  readonly network: Network;
  readonly work: Load;
  readonly random: SeededRandom;
}

/** Injects a fault and repairs it. */
type Fault = (context: Context) => Promise<void>;

async function restartNode(
  { program, work }: Context,
  machine: RegistersMachine,
  signal: NodeJS.Signals,
): Promise<void> {
  const is_primary = machine === (await program.primary());
  await machine.node.process.end(signal);
  if (is_primary) await program.successor(machine);
  await work.more(BETWEEN);
  await machine.start();
}

const SINGLE_FAULTS = {
  'kill -9 of the primary': async (context) =>
    restartNode(context, await context.program.primary(), 'SIGKILL'),
  'kill -9 of a replica node': async (context) => {
    const [other] = context.program.others(await context.program.primary());
    if (other !== undefined) await restartNode(context, other, 'SIGKILL');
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
    const pids = [machine.node.process.pid, machine.pidOf('program'), machine.pidOf('replica')];
    for (const pid of pids) if (pid !== undefined) process.kill(pid, 'SIGSTOP');
    await context.program.successor(machine);
    await context.work.more(BETWEEN);
    for (const pid of pids.toReversed()) if (pid !== undefined) process.kill(pid, 'SIGCONT');
  },
  'a pause of the program': async ({ program, random }) => {
    const pid = (await program.primary()).pidOf('program');
    if (pid === undefined) return;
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
  'kill -9 of the program alone': async ({ program }) => {
    const pid = (await program.primary()).pidOf('program');
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
  },
  'kill -9 of a replica process': ({ program, random }) => {
    const pid = program.machines[random.below(program.machines.length)]?.pidOf('replica');
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
    return Promise.resolve();
  },
} satisfies Record<string, Fault>;

/** Injects one of the other faults while the chunks of a large transaction are in flight. */
async function withinLargeTransaction(context: Context): Promise<void> {
  const { program, random } = context;
  const primary = await program.primary();
  const bytes = MIN_LARGE_BYTES + random.below(MAX_LARGE_BYTES - MIN_LARGE_BYTES);
  const before = primary.stored_bytes;
  let is_over = false;
  const filled = new HttpClient([primary.url], 1)
    .request(JSON.stringify({ op: 'fill', bytes }))
    .catch(() => undefined)
    .finally(() => (is_over = true));
  await eventually('a chunk of the transaction', () =>
    is_over || primary.stored_bytes > before + MIN_LARGE_BYTES / 10 ? true : undefined,
  );
  const faults = Object.values<Fault>(SINGLE_FAULTS);
  await faults[random.below(faults.length)]?.(context);
  await filled;
}

const FAULTS = { ...SINGLE_FAULTS, 'a fault within a large transaction': withinLargeTransaction };

async function run({ start }: World, faults: readonly Fault[], times: number): Promise<void> {
  const { all, network } = await start({ nodes: 3, starting: [] });
  const program = await ProgramCluster.start(all);
  const work = program.load();
  const random = new SeededRandom(SEED);
  await work.more(BETWEEN);
  for (let i = 0; i < times; i++) {
    const fault = faults[random.below(faults.length)];
    await fault?.({ program, network, work, random });
    await work.more(BETWEEN);
  }
  await program.expectConsistent(work);
}

/** The faults that replace the primary, which is where an acknowledged write can be lost. */
const PRIMARY_FAULTS: readonly string[] = [
  'kill -9 of the primary',
  'a pause of the primary node while its program continues',
  'a partition of the primary',
] satisfies (keyof typeof FAULTS)[];

export const rows: Rows = {
  ...Object.fromEntries(
    Object.entries<Fault>(FAULTS)
      .filter(([name]) => EVERY || PRIMARY_FAULTS.includes(name))
      .map(([name, fault]) => [name, (world: World) => run(world, [fault], TIMES)]),
  ),
  ...slowRows<Rows>({
    [`${MIXED} faults of all kinds`]: (world) => run(world, Object.values(FAULTS), MIXED),
  }),
};
