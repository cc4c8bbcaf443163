import { setTimeout as pause } from 'node:timers/promises';
import { eventually } from '../../support/process.js';
import { SeededRandom } from '../../support/random.js';
import { SEED } from '../support/random.js';
import { ProgramCluster, HttpClient, type KeepingMachine } from '../support/program-cluster.js';
import type { Load } from '../support/load.js';
import { slowRows, deep, EVERY } from '../support/mode.js';
import type { Network } from '../support/namespaces.js';
import type { Rows, World } from '../support/rows.js';

/** Answers between two faults. */
const BETWEEN = 40;

/** How often each kind of fault comes. */
const TIMES = EVERY ? deep(2, 20) : 1;

/** How many faults of all kinds the long mixture has. */
const MIXED = Number(process.env['FAULTS_KEPT'] ?? deep(8, 1_000));

/** A program that stands still for so long at most goes on where it was. */
const MAX_PAUSE_MS = deep(1_000, 10_000);

/** Of a large transaction: more parts than are on their way at a time. */
const MIN_LARGE_BYTES = 6_000_000;
const MAX_LARGE_BYTES = 12_000_000;

interface Scene {
  readonly kept: ProgramCluster;
  readonly network: Network;
  readonly work: Load;
  readonly random: SeededRandom;
}

/** Does something bad, and mends it. */
type Fault = (scene: Scene) => Promise<void>;

async function endNode(
  { kept, work }: Scene,
  machine: KeepingMachine,
  signal: NodeJS.Signals,
): Promise<void> {
  const is_holder = machine === (await kept.primary());
  await machine.node.process.end(signal);
  if (is_holder) await kept.successor(machine);
  await work.more(BETWEEN);
  await machine.start();
}

const SINGLE_FAULTS = {
  'kill -9 of the node that runs it': async (scene) => endNode(scene, await scene.kept.primary(), 'SIGKILL'),
  'kill -9 of another node': async (scene) => {
    const [other] = scene.kept.others(await scene.kept.primary());
    if (other !== undefined) await endNode(scene, other, 'SIGKILL');
  },
  'a node that is stopped and started': async (scene) =>
    endNode(scene, await scene.kept.primary(), 'SIGTERM'),
  'a node that stands still while its program goes on': async (scene) => {
    const machine = await scene.kept.primary();
    const { node } = machine;
    node.process.signal('SIGSTOP');
    await scene.kept.successor(machine);
    await scene.work.more(BETWEEN);
    node.process.signal('SIGCONT');
  },
  'a machine that stands still': async (scene) => {
    const machine = await scene.kept.primary();
    const pids = [machine.node.process.pid, machine.pidOf('program'), machine.pidOf('copy')];
    for (const pid of pids) if (pid !== undefined) process.kill(pid, 'SIGSTOP');
    await scene.kept.successor(machine);
    await scene.work.more(BETWEEN);
    for (const pid of pids.toReversed()) if (pid !== undefined) process.kill(pid, 'SIGCONT');
  },
  'a program that stands still': async ({ kept, random }) => {
    const pid = (await kept.primary()).pidOf('program');
    if (pid === undefined) return;
    process.kill(pid, 'SIGSTOP');
    await pause(random.next() * MAX_PAUSE_MS);
    process.kill(pid, 'SIGCONT');
  },
  'a machine that is cut off': async ({ kept, network, work }) => {
    const machine = await kept.primary();
    const indices = kept.machines.map((_, i) => i);
    const cut = kept.machines.indexOf(machine);
    await network.partition([cut], [...indices.filter((i) => i !== cut)]);
    await kept.successor(machine);
    await work.more(BETWEEN);
    await network.heal();
  },
  'kill -9 of the program alone': async ({ kept }) => {
    const pid = (await kept.primary()).pidOf('program');
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
  },
  'kill -9 of a copy': ({ kept, random }) => {
    const pid = kept.machines[random.below(kept.machines.length)]?.pidOf('copy');
    if (pid !== undefined) process.kill(pid, 'SIGKILL');
    return Promise.resolve();
  },
} satisfies Record<string, Fault>;

/** Has one of the other faults come while the parts of a large transaction are on their way. */
async function withinLargeTransaction(scene: Scene): Promise<void> {
  const { kept, random } = scene;
  const holder = await kept.primary();
  const bytes = MIN_LARGE_BYTES + random.below(MAX_LARGE_BYTES - MIN_LARGE_BYTES);
  let is_over = false;
  const filled = new HttpClient([holder.address], 1)
    .request(JSON.stringify({ op: 'fill', bytes }))
    .catch(() => undefined)
    .finally(() => (is_over = true));
  await eventually('a part of it', () => (is_over || holder.is_within_change ? true : undefined));
  const faults = Object.values<Fault>(SINGLE_FAULTS);
  await faults[random.below(faults.length)]?.(scene);
  await filled;
}

const FAULTS = { ...SINGLE_FAULTS, 'a fault within a large transaction': withinLargeTransaction };

async function run({ start }: World, faults: readonly Fault[], times: number): Promise<void> {
  const { all, network } = await start({ nodes: 3, starting: [] });
  const kept = await ProgramCluster.start(all);
  const work = kept.load();
  const random = new SeededRandom(SEED);
  await work.more(BETWEEN);
  for (let i = 0; i < times; i++) {
    const fault = faults[random.below(faults.length)];
    await fault?.({ kept, network, work, random });
    await work.more(BETWEEN);
  }
  await kept.expectConsistent(work);
}

const [first, ...more] = Object.entries<Fault>(FAULTS).map(
  ([name, fault]) => [name, (world: World) => run(world, [fault], TIMES)] as const,
);

export const rows: Rows = {
  ...Object.fromEntries(first === undefined ? [] : [first]),
  ...slowRows({
    ...Object.fromEntries(more),
    [`${MIXED} faults of all kinds`]: (world) => run(world, Object.values(FAULTS), MIXED),
  }),
};
