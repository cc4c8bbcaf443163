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
  readonly front: 'primary' | 'other node';
}

const LOADS: readonly Load[] = [
  { action: 'write', clients: 1, front: 'primary' },
  { action: 'write', clients: 1, front: 'other node' },
  { action: 'read', clients: 1, front: 'primary' },
  { action: 'write', clients: 10, front: 'primary' },
];

const HTTP_LOADS: readonly Load[] = [
  { action: 'write', clients: 1, front: 'primary' },
  { action: 'read', clients: 1, front: 'primary' },
  { action: 'read', clients: 1, front: 'other node' },
  { action: 'write', clients: 10, front: 'primary' },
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
  title: 'SQLite replication',
  steps: ({ rounds, failovers }) => rounds * LOADS.length + failovers,
  async run(context) {
    const cluster = await KeptCluster.start(context);
    try {
      return {
        title: 'SQLite replication',
        text: [
          'Three nodes replicate bench/kept/program.py, a Python web application. A write inserts a row into a table with an index. ' +
            'Each client has one request in flight. The replicated and the standalone program are measured alternately. ' +
            'CPU time covers all nodes and replica processes.',
          'The primary is then killed. The time until another proxy responds includes the startup of the program.',
        ],
        tables: [await costs(context, cluster, LOADS), await failovers(context, cluster)],
      };
    } finally {
      await cluster.remove();
    }
  },
};

/** Measures the same overhead with the proxy in HTTP mode. */
export const keptHttp: Measure = {
  name: 'kept-http',
  title: 'SQLite replication in HTTP mode',
  steps: ({ rounds }) => rounds * HTTP_LOADS.length,
  async run(context) {
    const cluster = await KeptCluster.start(context, { flags: ['--front-mode', 'http'] });
    try {
      return {
        title: 'SQLite replication in HTTP mode',
        text: ['The same program and method, with `--front-mode http`.'],
        tables: [await costs(context, cluster, HTTP_LOADS)],
      };
    } finally {
      await cluster.remove();
    }
  },
};

async function costs(context: Context, cluster: KeptCluster, loads: readonly Load[]): Promise<Table> {
  const { rounds, compile_ms, measure_ms } = context.scale;
  const rows = loads.map((load) => ({ load, rounds: [] as Round[] }));
  await timesAt((await cluster.placement()).primary.front, { action: 'write', clients: 1 }, compile_ms);
  context.onLoad();
  for (let round = 1; round <= rounds; round++) {
    for (const row of rows) {
      context.step(`SQLite replication, ${row.load.clients} × ${row.load.action}, round ${round}`);
      row.rounds.push(await measureRound(cluster, row.load, measure_ms));
    }
  }
  const p50 = (times: readonly number[]): number => quantile(times, 0.5);
  return {
    headings: [
      'load',
      'clients',
      'proxy',
      'p50 ms alone',
      'p50 ms replicated',
      'added ms',
      'p99 ms alone',
      'p99 ms replicated',
      'responses/s replicated',
      '÷ alone',
      'CPU µs per response',
    ],
    rows: rows.map(({ load, rounds }) => [
      load.action,
      String(load.clients),
      load.front,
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
  const { front } = load.front === 'primary' ? primary : others[0];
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

/** Resolves to the latency of each request. */
export async function timesAt(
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
    context.step(`SQLite replication, failover ${i}`);
    waits_ms.push(await cluster.failOver());
  }
  return {
    name: 'failover',
    headings: ['primaries killed', 'ms until another proxy responds'],
    rows: [[figure(waits_ms.length), over(waits_ms, (ms) => ms)]],
  };
}
