import type { BenchCluster } from '../cluster.js';
import { closedLoop, measureLoad, PIPELINED, VALUE_BYTES, warmCluster } from '../context.js';
import type { Context, Measure } from '../context.js';
import type { Peer, PeerLoad, PeerResult, PeerStarter } from '../peer/peer.js';
import type { Section, Table } from '../report.js';
import type { Scale } from '../scale.js';
import { figure, median, over } from '../stats.js';

const ONE = { clients: 1, in_flight: 1 };
const SHAPES = [
  ONE,
  { clients: 10, in_flight: 1 },
  { clients: 100, in_flight: 1 },
  { clients: 1000, in_flight: 1 },
];
const KIB = 1024;

/** The largest values use fewer requests in flight, because 500 would outlast a turn. */
const LARGE = 60 * KIB;
const FEWER = { clients: 10, in_flight: 5 };

type Sort = Pick<PeerLoad, 'clients' | 'in_flight' | 'value_bytes' | 'reads'>;

/** Each read load follows the write load that creates its keys. */
const LOADS: readonly Sort[] = [
  ...[...SHAPES, PIPELINED].map((shape) => ({ ...shape, value_bytes: VALUE_BYTES })),
  ...[ONE, PIPELINED].map((shape) => ({ ...shape, value_bytes: KIB })),
  ...[ONE, FEWER].map((shape) => ({ ...shape, value_bytes: LARGE })),
].flatMap((load) => [load, { ...load, reads: true }]);

/** Turns are shorter by this factor than in other measurements, so that noise affects all systems alike. */
const SHORTER = 2;

/** The loads share most code, so the JIT warm-up of each is shorter by this factor. */
const COMPILED_WITHIN = 4;

interface System {
  readonly name: string;
  run(load: PeerLoad): Promise<PeerResult>;
}

/** The results of one load by round and system. paxosd is first. */
interface Row {
  readonly load: Sort;
  readonly rounds: PeerResult[][];
}

/** Compares writes and linearizable reads of several value sizes with other systems. */
export function peersMeasure(peers: PeerStarter): Measure {
  return {
    name: 'peers',
    title: 'Comparison with other systems',
    steps: ({ rounds }) => LOADS.length * (1 + rounds * (1 + peers.count)),
    run: async (context) => {
      const others = await peers.start(context);
      try {
        const cluster = await warmCluster(context);
        try {
          return report(await runRounds(context, [ours(context, cluster), ...others]), others);
        } finally {
          await cluster.remove();
        }
      } finally {
        await Promise.all(others.map((other) => other.stop()));
      }
    },
  };
}

function ours(context: Context, cluster: BenchCluster): System {
  return {
    name: 'paxosd',
    run: async (load) => {
      const { result, cost } = await measureLoad(context, cluster, {
        ...closedLoop(context, cluster, load),
        ...load,
      });
      const { per_second, latency, totals } = result;
      return { per_second, latency, errors: totals.sent - totals.answered, cost };
    },
  };
}

async function runRounds(context: Context, systems: readonly System[]): Promise<Row[]> {
  const { step, scale } = context;
  const title = ({ clients, in_flight, value_bytes, reads }: Sort): string =>
    `${reads ? 'reads' : 'writes'} of ${figure(value_bytes)} bytes, ${clients} × ${in_flight}`;
  // JIT warm-up, which depends on the load.
  for (const load of LOADS) {
    step(`paxosd, ${title(load)}, unmeasured`);
    await systems[0]?.run({ ...load, warm_up_ms: 0, measure_ms: scale.compile_ms / COMPILED_WITHIN });
  }
  const rows: Row[] = LOADS.map((load) => ({ load, rounds: [] }));
  for (let round = 1; round <= scale.rounds; round++) {
    for (const { load, rounds } of rows) {
      const results: PeerResult[] = [];
      for (const system of systems) {
        step(`${system.name}, ${title(load)}, round ${round}`);
        results.push(await system.run({ ...load, ...timesOf(scale) }));
      }
      rounds.push(results);
    }
  }
  return rows;
}

function timesOf({ warm_up_ms, measure_ms }: Scale): Pick<PeerLoad, 'warm_up_ms' | 'measure_ms'> {
  return { warm_up_ms: warm_up_ms / SHORTER, measure_ms: measure_ms / SHORTER };
}

function report(rows: readonly Row[], others: readonly Peer[]): Section {
  return {
    title: 'Comparison with other systems',
    text: [
      'Three nodes each, every write on a majority of disks before it is acknowledged, reads linearizable. All systems get ' +
        'each load in turn, in each round. A ratio is that of two turns of one round: the median over the rounds, with ' +
        'the least and the greatest; above 1, paxosd is faster.',
      ...others.map(({ name, description }) => `${name}: ${description}.`),
    ],
    tables: [ratioTable(rows, others), detailTable(rows, others)],
  };
}

function loadCells({ clients, in_flight, value_bytes, reads }: Sort): string[] {
  return [`${reads ? 'read' : 'write'}, ${figure(value_bytes)} bytes`, `${clients} × ${in_flight}`];
}

/** Formats the median of a figure for each system, paxosd first. */
function ofEach({ rounds }: Row, pick: (result: PeerResult) => number): string {
  const systems = rounds[0]?.length ?? 0;
  const results = Array.from({ length: systems }, (_, i) => rounds.flatMap((all) => all[i] ?? []));
  return results.map((each) => figure(median(each, pick))).join(', ');
}

function ratioTable(rows: readonly Row[], others: readonly Peer[]): Table {
  const nodes_us = ({ cost }: PeerResult): number => cost.leader + cost.followers + (cost.app ?? 0);
  return {
    headings: [
      'load',
      'clients × in flight',
      'responses/s',
      ...others.map(({ name }) => `÷ ${name}`),
      `CPU µs per response, all nodes: ${namesOf(others)}`,
    ],
    rows: rows.map((row) => [
      ...loadCells(row.load),
      figure(median(row.rounds, ([own]) => own?.per_second ?? 0)),
      ...others.map((_, i) =>
        over(row.rounds, (all) => (all[0]?.per_second ?? 0) / (all[i + 1]?.per_second ?? 0)),
      ),
      ofEach(row, nodes_us),
    ]),
  };
}

function detailTable(rows: readonly Row[], others: readonly Peer[]): Table {
  return {
    headings: [
      namesOf(others),
      'clients × in flight',
      'p50 ms',
      'p99 ms',
      'CPU µs of the load generator',
      'errors',
    ],
    rows: rows.map((row) => [
      ...loadCells(row.load),
      ofEach(row, ({ latency }) => latency.p50_us / 1000),
      ofEach(row, ({ latency }) => latency.p99_us / 1000),
      ofEach(row, ({ cost }) => cost.generator),
      ofEach(row, ({ errors }) => errors),
    ]),
  };
}

function namesOf(others: readonly Peer[]): string {
  return ['paxosd', ...others.map(({ name }) => name)].join(', ');
}
