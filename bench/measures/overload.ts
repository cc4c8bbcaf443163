import { Client } from '../../clients/typescript/client.js';
import { joinWords } from '../../src/process/shell-words.js';
import { checkoutsOf, type Checkout, type Context, type Measure } from '../context.js';
import { benchProgram } from '../paths.js';
import { figure } from '../stats.js';
import { pause } from '../wait.js';

const WRITE_MS = 50;
const CAPACITY_PER_S = 1000 / WRITE_MS;
const LOADS = [1, 3, 10];

/** A write that is this fast shows that the backlog is gone. */
const NORMAL_MS = 5 * WRITE_MS;
const MAX_RECOVERY_MS = 60_000;

/** Measures a burst that exceeds the capacity of the application. */
export const overload: Measure = {
  name: 'overload',
  title: 'Overload',
  steps: () => LOADS.length,
  async run(context) {
    const rows: string[][] = [];
    for (const load of LOADS) {
      context.step(`${load} times the capacity`);
      for (const checkout of checkoutsOf(context)) rows.push(await measure(context, checkout, load));
    }
    return {
      title: 'Overload',
      text: [
        `The application runs on all nodes, and executes ${CAPACITY_PER_S} writes a second. For ` +
          `${figure(context.scale.burst_ms / 1000)} s, new clients arrive at a constant rate. Each sends one write, and ` +
          'retries it for the default 10 s. The recovery is the time from the end of the last retry until a write takes ' +
          `less than ${NORMAL_MS} ms.`,
      ],
      tables: [
        {
          name: 'burst',
          headings: [
            'load ÷ capacity',
            'checkout',
            'acknowledged/s during the burst',
            'acknowledged',
            'recovery, s',
          ],
          rows,
        },
      ],
    };
  },
};

async function measure(context: Context, { name, script }: Checkout, load: number): Promise<string[]> {
  const { burst_ms } = context.scale;
  const app = joinWords([process.execPath, benchProgram('slow-app'), String(WRITE_MS)]);
  const cluster = await context.freshCluster(3, { script, runs: () => ['--app', app, '--app-on', 'all'] });
  try {
    await cluster.ready();
    const servers = [(await cluster.roles()).leader.name, ...cluster.nodes.map((node) => node.name)];
    const began_ms = performance.now();
    const writes: Promise<number | undefined>[] = [];
    for (let due_ms = 0; due_ms < burst_ms; due_ms += WRITE_MS / load) {
      await pause(Math.max(0, began_ms + due_ms - performance.now()));
      writes.push(write([...new Set(servers)]));
    }
    const acknowledged = (await Promise.all(writes)).filter((at_ms) => at_ms !== undefined);
    const during = acknowledged.filter((at_ms) => at_ms <= began_ms + burst_ms).length;
    const recovery = await recoveryText([...new Set(servers)]);
    const total = `${acknowledged.length} of ${writes.length}`;
    return [String(load), name, figure((1000 * during) / burst_ms), total, recovery];
  } finally {
    await cluster.remove('SIGKILL');
  }
}

/** Resolves to the time of the acknowledgement, or undefined without one. */
async function write(servers: readonly string[]): Promise<number | undefined> {
  const client = new Client({ servers });
  try {
    await client.request('write');
    return performance.now();
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}

async function recoveryText(servers: readonly string[]): Promise<string> {
  const began_ms = performance.now();
  while (performance.now() - began_ms < MAX_RECOVERY_MS) {
    const sent_ms = performance.now();
    const at_ms = (await write(servers)) ?? Infinity;
    if (at_ms - sent_ms < NORMAL_MS) return figure((sent_ms - began_ms) / 1000);
  }
  return `over ${MAX_RECOVERY_MS / 1000}`;
}
