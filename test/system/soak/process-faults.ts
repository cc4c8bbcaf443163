import { readFileSync } from 'node:fs';
import type { TestNode } from '../../support/cluster.js';
import type { SeededRandom } from '../../support/random.js';
import { tamperAndCount } from '../faults/support/strace.js';
import type { Fault, World } from './nemesis.js';

/** The maximum time that a node stays down or paused: long enough for elections, short enough for many faults. */
const MAX_ABSENCE_MS = 3_000;
const MIN_ABSENCE_MS = 100;

/** The maximum flush delay of a slow disk. */
const MAX_FLUSH_MS = 1_500;

/** How long to wait for a flush to fail. A node without requests does not flush. */
const FAILURE_TIMEOUT_MS = 3_000;

/** The maximum number of consecutive kills during recovery. */
const MAX_EARLY_DEATHS = 3;

/** Such a kill occurs within the duration of a start. */
const MAX_EARLY_KILL_MS = 400;

function absence_ms(random: SeededRandom): number {
  return MIN_ABSENCE_MS + random.next() * (MAX_ABSENCE_MS - MIN_ABSENCE_MS);
}

/** Kills the nodes, waits, and restarts them in random order. */
async function killAndStart(world: World, nodes: readonly TestNode[], random: SeededRandom): Promise<void> {
  await Promise.all(nodes.map((node) => world.kill(node)));
  await world.wait(absence_ms(random));
  const order = [...nodes].sort(() => random.next() - 0.5);
  for (const node of order) {
    await node.start();
    await world.wait(random.next() * MIN_ABSENCE_MS);
  }
}

async function stopFor(world: World, node: TestNode, ms: number): Promise<void> {
  node.process.signal('SIGSTOP');
  try {
    await world.wait(ms);
  } finally {
    node.process.signal('SIGCONT');
  }
}

/**
 * Locks a node, injects a fault into its flushes, and passes `action` the function that ends the fault. Returns whether
 * a flush was affected, which a concurrent fault can prevent by stopping all writes.
 */
async function withFlushFault(
  world: World,
  node: TestNode,
  how: string,
  action: (end: () => Promise<void>) => Promise<void>,
): Promise<boolean> {
  let affected = 0;
  await world.hold([node], async () => {
    const end = await tamperAndCount(world.cluster, node.process.pid, 'fdatasync', how);
    await action(async () => {
      affected = await end();
    });
  });
  return affected > 0;
}

/** The pid of the leader's application. */
async function applicationOf(world: World): Promise<number | undefined> {
  const status = await (await world.leader())?.status();
  const pid = status !== undefined && 'pid' in status.app ? status.app.pid : undefined;
  return pid !== undefined && isOurs(pid) ? pid : undefined;
}

/** Whether the pid still belongs to the application, since pids are reused. */
function isOurs(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('kvapp');
  } catch {
    return false;
  }
}

function signalApplication(pid: number, signal: NodeJS.Signals): void {
  if (isOurs(pid)) process.kill(pid, signal);
}

const killLeader: Fault = {
  kind: 'kill-leader',
  weight: 3,
  async run(world, random) {
    const leader = await world.leader();
    return leader !== undefined && world.hold([leader], () => killAndStart(world, [leader], random));
  },
};

const killOne: Fault = {
  kind: 'kill-one',
  weight: 3,
  async run(world, random) {
    const victim = await world.victim(random);
    return victim !== undefined && world.hold([victim], () => killAndStart(world, [victim], random));
  },
};

const killMajority: Fault = {
  kind: 'kill-majority',
  weight: 1,
  run(world, random) {
    const majority = Math.floor(world.nodes.length / 2) + 1;
    const nodes = [...world.nodes].sort(() => random.next() - 0.5).slice(0, majority);
    return world.holdTogether(nodes, () => killAndStart(world, nodes, random));
  },
};

const killAll: Fault = {
  kind: 'kill-all',
  weight: 1,
  run: (world, random) => world.holdTogether(world.nodes, () => killAndStart(world, world.nodes, random)),
};

const killInRecovery: Fault = {
  kind: 'kill-in-recovery',
  weight: 1,
  async run(world, random) {
    const victim = await world.victim(random);
    if (victim === undefined) return false;
    return world.hold([victim], async () => {
      await world.kill(victim);
      const deaths = 1 + random.below(MAX_EARLY_DEATHS);
      for (let i = 0; i < deaths; i++) {
        victim.launch();
        await world.wait(random.next() * MAX_EARLY_KILL_MS);
        await world.kill(victim);
      }
      await victim.start();
    });
  },
};

const restart: Fault = {
  kind: 'restart',
  weight: 1,
  async run(world, random) {
    const victim = await world.victim(random);
    if (victim === undefined) return false;
    return world.hold([victim], async () => {
      await world.kill(victim, 'SIGTERM');
      await victim.start();
    });
  },
};

const pauseOne: Fault = {
  kind: 'pause',
  weight: 4,
  async run(world, random) {
    const victim = await world.victim(random);
    return victim !== undefined && world.hold([victim], () => stopFor(world, victim, absence_ms(random)));
  },
};

const pauseAll: Fault = {
  kind: 'pause-all',
  weight: 1,
  run: (world, random) =>
    world.holdTogether(world.nodes, async () => {
      const staggered = world.nodes.map(async (node) => {
        await world.wait(absence_ms(random));
        await stopFor(world, node, absence_ms(random));
      });
      await Promise.all(staggered);
    }),
};

const slowDisk: Fault = {
  kind: 'slow-disk',
  weight: 2,
  async run(world, random) {
    const victim = await world.victim(random);
    if (victim === undefined || !world.has_strace) return false;
    const delay_us = Math.ceil(random.next() * MAX_FLUSH_MS) * 1_000;
    return withFlushFault(world, victim, `delay_enter=${delay_us}`, async (end) => {
      await world.wait(absence_ms(random));
      await end();
    });
  },
};

const failingDisk: Fault = {
  kind: 'failing-disk',
  weight: 1,
  async run(world, random) {
    const victim = await world.victim(random);
    if (victim === undefined || !world.has_strace) return false;
    return withFlushFault(world, victim, 'error=EIO:when=1', async (end) => {
      world.expectExit(victim);
      await Promise.race([victim.process.ended, world.wait(FAILURE_TIMEOUT_MS)]);
      await end();
      // Kill it even if no flush failed, because its exit is now marked as expected.
      await world.kill(victim);
      await victim.start();
    });
  },
};

const killApp: Fault = {
  kind: 'kill-app',
  weight: 2,
  async run(world) {
    const pid = await applicationOf(world);
    if (pid !== undefined) signalApplication(pid, 'SIGKILL');
    return pid !== undefined;
  },
};

const pauseApp: Fault = {
  kind: 'pause-app',
  weight: 1,
  async run(world, random) {
    const pid = await applicationOf(world);
    if (pid === undefined) return false;
    signalApplication(pid, 'SIGSTOP');
    await world.wait(absence_ms(random));
    signalApplication(pid, 'SIGCONT');
    return true;
  },
};

/** Faults of nodes, their disks and their application. */
export const PROCESS_FAULTS: readonly Fault[] = [
  ...[killLeader, killOne, killMajority, killAll, killInRecovery, restart],
  ...[pauseOne, pauseAll, slowDisk, failingDisk, killApp, pauseApp],
];
