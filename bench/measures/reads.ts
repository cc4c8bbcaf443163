import type { LoadPlan } from '../../tools/load/plan.js';
import type { BenchCluster } from '../cluster.js';
import {
  closedLoop,
  measureLoad,
  PIPELINED,
  errorSummary,
  VALUE_BYTES,
  warmCluster,
  type Context,
  type Measure,
  type Measured,
} from '../context.js';
import type { Peer, PeerResult, PeerStarter } from '../peer/peer.js';
import type { Table } from '../report.js';
import { figure, median, over } from '../stats.js';

const SHAPES = [{ clients: 1, in_flight: 1 }, { clients: 100, in_flight: 1 }, PIPELINED];

/** The results of one shape, for paxosd and each other system. */
interface Row {
  readonly shape: (typeof SHAPES)[number];
  readonly writes: Measured[];
  readonly reads: Measured[];
  readonly others: readonly PeerResult[][];
}

/** Compares linearizable reads with writes, and with the reads of other systems. */
export function readsMeasure(peers: PeerStarter): Measure {
  return {
    name: 'reads',
    title: 'Reads',
    steps: ({ rounds }) => rounds * SHAPES.length * (2 + peers.count),
    run: async (context) => {
      const others = await peers.start(context);
      try {
        const cluster = await warmCluster(context);
        try {
          return {
            title: 'Reads',
            text: [
              `Closed loops that get values of ${VALUE_BYTES} bytes, linearizably and without a log entry, and closed loops that put them, all in ` +
                'turn, in each round.',
              ...others.map(({ name, description }) => `${name}: ${description}.`),
            ],
            tables: [tableOf(await runRounds(context, cluster, others), others)],
            plots: [],
          };
        } finally {
          await cluster.remove();
        }
      } finally {
        await Promise.all(others.map((other) => other.stop()));
      }
    },
  };
}

async function runRounds(context: Context, cluster: BenchCluster, others: readonly Peer[]): Promise<Row[]> {
  const { scale, generator, step } = context;
  await generator.run(oncePerKey(context, cluster));
  // So far only the write path is warmed up.
  const unmeasured = { reads: true, warm_up_ms: 0, measure_ms: scale.compile_ms };
  for (const shape of SHAPES) await generator.run({ ...closedLoop(context, cluster, shape), ...unmeasured });
  const rows: Row[] = SHAPES.map((shape) => ({
    shape,
    writes: [],
    reads: [],
    others: others.map(() => []),
  }));
  for (let round = 1; round <= scale.rounds; round++) {
    for (const { shape, writes, reads, others: results } of rows) {
      const name = `${shape.clients} × ${shape.in_flight}, round ${round}`;
      const plan = closedLoop(context, cluster, shape);
      step(`writes, ${name}`);
      writes.push(await measureLoad(context, cluster, plan));
      step(`reads, ${name}`);
      reads.push(await measureLoad(context, cluster, { ...plan, reads: true }));
      for (const [i, other] of others.entries()) {
        step(`reads of ${other.name}, ${name}`);
        const { warm_up_ms, measure_ms } = scale;
        const times = { warm_up_ms, measure_ms };
        results[i]?.push(await other.run({ ...shape, ...times, value_bytes: VALUE_BYTES, reads: true }));
      }
    }
  }
  return rows;
}

/** A load that writes each key that will be read. */
function oncePerKey(context: Context, cluster: BenchCluster): LoadPlan {
  const clients = Math.max(...SHAPES.map((shape) => shape.clients));
  const plan = closedLoop(context, cluster, { clients, in_flight: 1 });
  return { ...plan, requests: clients, warm_up_ms: 0, measure_ms: Infinity };
}

function tableOf(rows: readonly Row[], others: readonly Peer[]): Table {
  const rate = ({ result }: Measured): number => result.per_second;
  return {
    headings: [
      'clients × in flight',
      'writes/s',
      'reads/s',
      'reads ÷ writes',
      'p50 ms of a read',
      'p99 ms',
      'CPU µs per read: leader',
      'application',
      'errors',
      ...others.flatMap(({ name }) => [`${name}: reads/s`, `p50 ms`, `paxosd ÷ ${name}`]),
    ],
    rows: rows.map(({ shape, writes, reads, others: results }) => [
      `${shape.clients} × ${shape.in_flight}`,
      over(writes, rate),
      over(reads, rate),
      figure(median(reads, rate) / median(writes, rate)),
      over(reads, ({ result }) => result.latency.p50_us / 1000),
      over(reads, ({ result }) => result.latency.p99_us / 1000),
      over(reads, ({ cost }) => cost.leader),
      over(reads, ({ cost }) => cost.app),
      errorSummary(reads.map(({ result }) => result)),
      ...results.flatMap((rounds) => [
        over(rounds, ({ per_second }) => per_second),
        over(rounds, ({ latency }) => latency.p50_us / 1000),
        figure(median(reads, rate) / median(rounds, ({ per_second }) => per_second)),
      ]),
    ]),
  };
}
