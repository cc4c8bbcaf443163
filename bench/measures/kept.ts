import type { Context, Measure } from '../context.js';
import { KeptCluster } from '../kept/cluster.js';
import { ProgramClient } from '../kept/program-client.js';
import { cpu_us } from '../proc.js';
import type { Table } from '../report.js';
import { figure, over, quantile } from '../stats.js';

/**
 * Number of alternations per round between the replicated and the standalone program, to cancel out machine
 * noise.
 */
const TURNS = 10;

interface Load {
  readonly action: 'write' | 'read';
  readonly clients: number;
  readonly front: 'its own' | 'another';
}

const LOADS: readonly Load[] = [
  { action: 'write', clients: 1, front: 'its own' },
  { action: 'write', clients: 1, front: 'another' },
  { action: 'read', clients: 1, front: 'its own' },
  { action: 'write', clients: 10, front: 'its own' },
];

/** The latency of each request, in milliseconds. */
interface Round {
  readonly bare: readonly number[];
  readonly kept: readonly number[];
  /** The sum over all nodes and replica processes. */
  readonly cpu_us: number;
}

/** Measures the overhead of SQLite replication against the same program without paxosd. */
export const kept: Measure = {
  name: 'kept',
  title: 'A kept program',
  steps: ({ rounds, failovers }) => rounds * LOADS.length + failovers,
  async run(context) {
    const cluster = await KeptCluster.start(context);
    try {
      return {
        title: 'A kept program',
        text: [
          'Three nodes keep bench/kept/program.py, a web page in Python. A write inserts a row into a table with an index. ' +
            'Each client asks one request after the other, in turns of the kept program and of the same program without paxosd. ' +
            'Processor time is that of all nodes and copies.',
          'Then the node that runs the program is killed. The time until another front answers includes the start of the program.',
        ],
        tables: [await costs(context, cluster), await failovers(context, cluster)],
        plots: [],
      };
    } finally {
      await cluster.remove();
    }
  },
};

async function costs(context: Context, cluster: KeptCluster): Promise<Table> {
  const { rounds, compile_ms, measure_ms } = context.scale;
  const rows = LOADS.map((load) => ({ load, rounds: [] as Round[] }));
  await timesAt((await cluster.placement()).primary.front, { action: 'write', clients: 1 }, compile_ms);
  context.onLoad();
  for (let round = 1; round <= rounds; round++) {
    for (const row of rows) {
      context.step(`a kept program, ${row.load.clients} × ${row.load.action}, round ${round}`);
      row.rounds.push(await measureRound(cluster, row.load, measure_ms));
    }
  }
  const p50 = (times: readonly number[]): number => quantile(times, 0.5);
  return {
    headings: [
      ...['load', 'clients', 'front', 'p50 ms without', 'p50 ms kept', 'ms more'],
      ...['p99 ms without', 'p99 ms kept', 'answers/s kept', '÷ without', 'CPU µs per answer'],
    ],
    rows: rows.map(({ load, rounds }) => [
      ...[load.action, String(load.clients), load.front],
      over(rounds, ({ bare }) => p50(bare)),
      over(rounds, ({ kept }) => p50(kept)),
      over(rounds, ({ kept, bare }) => p50(kept) - p50(bare)),
      over(rounds, ({ bare }) => quantile(bare, 0.99)),
      over(rounds, ({ kept }) => quantile(kept, 0.99)),
      over(rounds, ({ kept }) => (1000 * kept.length) / measure_ms),
      over(rounds, ({ kept, bare }) => kept.length / bare.length),
      over(rounds, (round) => round.cpu_us / round.kept.length),
    ]),
  };
}

async function measureRound(cluster: KeptCluster, load: Load, measure_ms: number): Promise<Round> {
  const { primary, others } = await cluster.placement();
  const { front } = load.front === 'its own' ? primary : others[0];
  const pids = await cluster.pids();
  const used_us = (): number => pids.reduce((sum, pid) => sum + cpu_us(pid), 0);
  const round = { bare: [] as number[], kept: [] as number[], cpu_us: 0 };
  for (let turn = 0; turn < TURNS; turn++) {
    round.bare = round.bare.concat(await timesAt(cluster.bare_port, load, measure_ms / TURNS));
    const before_us = used_us();
    round.kept = round.kept.concat(await timesAt(front, load, measure_ms / TURNS));
    round.cpu_us += used_us() - before_us;
  }
  return round;
}

async function timesAt(
  port: number,
  { action, clients }: Omit<Load, 'front'>,
  for_ms: number,
): Promise<number[]> {
  const visitors = await Promise.all(Array.from({ length: clients }, () => ProgramClient.open(port)));
  const until_ms = performance.now() + for_ms;
  const times: number[] = [];
  const visit = async (visitor: ProgramClient): Promise<void> => {
    do times.push(await visitor.ask(action));
    while (performance.now() < until_ms);
    visitor.close();
  };
  await Promise.all(visitors.map(visit));
  return times;
}

async function failovers(context: Context, cluster: KeptCluster): Promise<Table> {
  const waits_ms: number[] = [];
  for (let i = 1; i <= context.scale.failovers; i++) {
    context.step(`a kept program, takeover ${i}`);
    await cluster.restartStopped();
    const { primary, others } = await cluster.placement();
    const from_ms = performance.now();
    await primary.node.end('SIGKILL');
    (await ProgramClient.open(others[0].front)).close();
    waits_ms.push(performance.now() - from_ms);
  }
  return {
    headings: ['nodes killed', 'ms until another front answers'],
    rows: [[figure(waits_ms.length), over(waits_ms, (ms) => ms)]],
  };
}
