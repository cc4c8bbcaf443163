import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Client } from '../../clients/typescript/index.js';
import { joinWords } from '../../src/process/shell-words.js';
import { clusterCpu } from '../cluster.js';
import type { Context, Measure } from '../context.js';
import { LOOPBACK } from '../paths.js';
import { over } from '../stats.js';

const APP = joinWords([process.execPath, fileURLToPath(new URL('../calls-app.js', import.meta.url))]);

/** Pending calls at all times: more than the leader runs concurrently. */
const CHAINS = 100;

interface Round {
  readonly per_second: number;
  readonly leader_us: number;
}

/** Measures the rate of outbound calls, from the application's request to the delivery of the outcome. */
export const calls: Measure = {
  name: 'calls',
  title: 'Outbound calls',
  steps: ({ rounds }) => 2 * rounds,
  async run(context) {
    const service = createServer((request, response) => request.resume().on('end', () => response.end('ok')));
    await once(service.listen(0, LOOPBACK), 'listening');
    const url = `http://${LOOPBACK}:${(service.address() as AddressInfo).port}/`;
    const rows: string[][] = [];
    try {
      for (const [kind, target] of Object.entries({ URL: url, command: 'true' })) {
        const rounds = await runRounds(context, kind, target);
        rows.push([kind, over(rounds, (one) => one.per_second), over(rounds, (one) => one.leader_us)]);
      }
    } finally {
      service.closeAllConnections();
      service.close();
    }
    return {
      title: 'Outbound calls',
      text: [
        `Three nodes with ${CHAINS} pending calls of one name. The URL is a local HTTP server that responds ` +
          'immediately, and the command is `true`. A call counts when the application has received its outcome.',
      ],
      tables: [{ headings: ['target', 'calls/s', 'CPU µs per call: leader'], rows }],
      plots: [],
    };
  },
};

async function runRounds(context: Context, kind: string, target: string): Promise<Round[]> {
  const { rounds: count, compile_ms, measure_ms } = context.scale;
  const cluster = await context.freshCluster(3, { runs: () => ['--app', APP, '--call', `hook=${target}`] });
  const client = new Client({ servers: cluster.servers.map(({ address, port }) => `${address}:${port}`) });
  try {
    await Promise.all(Array.from({ length: CHAINS }, (_, chain) => client.request(String(chain))));
    await pause(compile_ms);
    const roles = await cluster.roles();
    const sample = async (): Promise<{ done: number; at_ms: number; cpu_us: number }> => {
      const done = Number((await client.read('done')).value);
      return { done, at_ms: performance.now(), cpu_us: clusterCpu(roles).leader };
    };
    const rounds: Round[] = [];
    for (let round = 1; round <= count; round++) {
      context.step(`calls to a ${kind}, round ${round}`);
      context.onLoad();
      const before = await sample();
      await pause(measure_ms);
      const after = await sample();
      const done = after.done - before.done;
      rounds.push({
        per_second: (1000 * done) / (after.at_ms - before.at_ms),
        leader_us: (after.cpu_us - before.cpu_us) / Math.max(1, done),
      });
    }
    return rounds;
  } finally {
    client.close();
    await cluster.remove();
  }
}
