import { fork } from 'node:child_process';
import { once } from 'node:events';
import { addressName } from '../../tools/load/plan.js';
import { endWithBench } from '../children.js';
import type { Context, Measure } from '../context.js';
import type { CrowdArgs, Waits } from '../crowd.js';
import { benchProgram } from '../paths.js';
import { figure, over, quantile } from '../stats.js';
import { BenchError, pause } from '../wait.js';

/** Duration of the load before and after the kill. Pending requests are awaited afterwards. */
const SETTLE_MS = 2_000;

/** Measures failover with 1,000 clients, which all reconnect to the new leader. */
export const crowd: Measure = {
  name: 'crowd',
  title: 'Failover with many clients',
  steps: ({ rounds }) => 2 * rounds,
  async run(context) {
    const clients = Math.max(...context.scale.closed_clients);
    const rows = [
      { name: 'without a key', hasKey: false, waits: [] as Waits[] },
      { name: 'with a key, over TLS', hasKey: true, waits: [] as Waits[] },
    ];
    for (let round = 1; round <= context.scale.rounds; round++) {
      for (const { name, hasKey, waits } of rows) {
        context.step(`${name}, round ${round}`);
        waits.push(await loseLeader(context, clients, hasKey));
      }
    }
    return {
      title: 'Failover with many clients',
      text: [
        `The leader is killed with SIGKILL while ${figure(clients)} clients, each on a connection of its own and all in one process, ` +
          'each send one write per second. The table gives percentiles of the maximum latency per client.',
      ],
      tables: [
        {
          headings: ['', 'p50 ms', 'p99 ms', 'max ms', 'requests without a response'],
          rows: rows.map(({ name, waits }) => [
            name,
            ...[0.5, 0.99, 1].map((share) => over(waits, ({ longest_ms }) => quantile(longest_ms, share))),
            String(waits.reduce((sum, { failed }) => sum + failed, 0)),
          ]),
        },
      ],
      plots: [],
    };
  },
};

async function loseLeader(context: Context, clients: number, hasKey: boolean): Promise<Waits> {
  const cluster = await context.freshCluster(3, { hasKey });
  const child = endWithBench(fork(benchProgram('crowd')));
  const gone = once(child, 'exit').then(() => {
    throw new BenchError('the client process has exited');
  });
  gone.catch(() => undefined);
  const next = (): Promise<unknown[]> => Promise.race([once(child, 'message'), gone]);
  try {
    const servers = cluster.servers.map(addressName).join(',');
    child.send({ servers, clients, client_file: cluster.key?.client_file ?? '' } satisfies CrowdArgs);
    await next();
    await pause(SETTLE_MS);
    await (await cluster.roles()).leader.end('SIGKILL');
    await pause(SETTLE_MS);
    child.send('end');
    const [waits] = (await next()) as [Waits];
    return waits;
  } finally {
    child.kill('SIGKILL');
    await cluster.remove();
  }
}
