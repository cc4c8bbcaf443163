/**
 * Compares the key-value application with other systems, and with the checkout that `--against` names. All
 * clusters run throughout. In each round, every system gets a short turn of each load, in random order, so
 * that the machine's changing speed affects all alike.
 */
import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { checkoutsOf, PIPELINED, releaseOf, VALUE_BYTES } from '../context.js';
import type { Checkout, Context, Measure } from '../context.js';
import { startPeer, type System } from '../peer/peer.js';
import { LINEARIZABLE, preparePeer } from '../peer/peers.js';
import { TurnGenerator, type Load, type Turn } from '../peer/turns.js';
import type { Table } from '../report.js';
import { estimate, estimateText, figure, mean, median, shuffled } from '../stats.js';

const LONG_BYTES = 60 * 1024;
const ONE = { clients: 1, in_flight: 1 };
const SHAPES = [ONE, { clients: 10, in_flight: 1 }, { clients: 100, in_flight: 1 }, PIPELINED];

/** Long values use fewer requests in flight, because 500 would outlast a turn. */
const FEWER = { clients: 10, in_flight: 5 };

export const LOADS: readonly Load[] = [
  ...SHAPES.map((shape) => ({ ...shape, value_bytes: VALUE_BYTES, reads: false })),
  ...SHAPES.map((shape) => ({ ...shape, value_bytes: VALUE_BYTES, reads: true })),
  { ...ONE, value_bytes: LONG_BYTES, reads: false },
  { ...FEWER, value_bytes: LONG_BYTES, reads: false },
  { ...FEWER, value_bytes: LONG_BYTES, reads: true },
];

/** The machine's speed varies from second to second, so a turn is shorter than that. */
const TURN_MS = 300;

/** A round with all systems takes half a minute, so there are fewer rounds than with two. */
const ROUNDS_DIVISOR = 4;

/** The loads share most code, so the JIT warm-up of each is shorter by this factor. */
const WARM_UP_DIVISOR = 4;

/** One turn of each system. */
type Round = ReadonlyMap<System, Turn>;

interface Row {
  readonly load: Load;
  readonly rounds: Round[];
}

function roundsOf({ paired_rounds }: Context['scale']): number {
  return Math.ceil(paired_rounds / ROUNDS_DIVISOR);
}

export const peers: Measure = {
  name: 'peers',
  title: 'Comparison with other systems',
  steps: (scale) => LOADS.length * (1 + roundsOf(scale)),
  async run(context) {
    const { title } = this;
    if (context.peers.length === 0 && context.against === undefined) {
      return { title, text: ['Skipped: this needs `--peer` or `--against`.'], tables: [] };
    }
    const directory = await mkdtemp(join(context.directory, 'peers-'));
    const generator = await TurnGenerator.start(directory);
    const systems: System[] = [];
    try {
      for (const checkout of checkoutsOf(context).reverse()) systems.push(await startOwn(context, checkout));
      for (const name of context.peers) {
        systems.push(await startPeer(await preparePeer(name, directory), join(directory, `${name}-data`)));
      }
      const rows = await runRounds(context, generator, systems);
      const failures = generator.failures.map(
        ({ system, error }) => `A turn of ${system} was repeated: ${error}.`,
      );
      const method =
        `${roundsOf(context.scale)} rounds with turns of ${TURN_MS} ms. Above 1, paxosd is faster. ` +
        `The load generator uses ${generator.versions}.`;
      return { title, text: [method, ...failures], tables: tablesOf(rows, systems) };
    } finally {
      generator.stop();
      await Promise.all(systems.map((system) => system.stop()));
    }
  },
};

/** The other systems execute each write on every node, so paxosd does too. */
async function startOwn(context: Context, checkout: Checkout): Promise<System> {
  const cluster = await context.freshCluster(3, { script: checkout.script, app_on: 'all' });
  return {
    name: checkout.name === 'this' ? 'paxosd' : releaseOf(checkout),
    description: `paxosd ${releaseOf(checkout)} (Node.js ${process.versions.node}), \`--app kvapp --app-on all\``,
    reads: LINEARIZABLE,
    protocol: 'paxosd',
    has_jit: true,
    addresses: cluster.nodes.map(({ name }) => name),
    pids: cluster.nodes.map(({ pid }) => pid),
    stop: () => cluster.remove(context.profile_dir === undefined ? 'SIGKILL' : 'SIGTERM'),
  };
}

async function runRounds(
  context: Context,
  generator: TurnGenerator,
  systems: readonly System[],
): Promise<Row[]> {
  const { step, scale } = context;
  for (const load of LOADS) {
    step(`${loadCells(load).join(', ')}, warm-up`);
    for (const system of systems) {
      await generator.turn(
        system,
        load,
        system.has_jit === true ? scale.compile_ms / WARM_UP_DIVISOR : TURN_MS,
      );
    }
  }
  context.onLoad();
  const rows: Row[] = LOADS.map((load) => ({ load, rounds: [] }));
  for (let round = 1; round <= roundsOf(scale); round++) {
    for (const { load, rounds } of rows) {
      step(`${loadCells(load).join(', ')}, round ${round}`);
      const turns = new Map<System, Turn>();
      for (const system of shuffled(systems)) turns.set(system, await generator.turn(system, load, TURN_MS));
      rounds.push(turns);
    }
  }
  return rows;
}

function loadCells({ clients, in_flight, value_bytes, reads }: Load): string[] {
  const size = value_bytes === LONG_BYTES ? '60 KiB' : `${value_bytes} bytes`;
  return [`${reads ? 'read' : 'write'}, ${size}`, `${clients} × ${in_flight}`];
}

/** The quotient of two totals over the turns of one system. */
function per(rounds: readonly Round[], system: System, dividend: TurnTotal, divisor: TurnTotal): number {
  const average = (field: TurnTotal): number => mean(rounds, (round) => round.get(system)?.[field] ?? 0);
  return average(dividend) / average(divisor);
}

type TurnTotal = 'responses' | 'seconds' | 'servers_us' | 'generator_us';

const LOAD_HEADINGS = ['load', 'clients × in flight'];

function tablesOf(rows: readonly Row[], systems: readonly System[]): Table[] {
  const bySystem = (
    name: string,
    unit: string,
    pick: (rounds: Round[], system: System) => number,
  ): Table => ({
    name,
    headings: [`load (${unit})`, ...LOAD_HEADINGS.slice(1), ...systems.map((system) => system.name)],
    rows: rows.map(({ load, rounds }) => [
      ...loadCells(load),
      ...systems.map((system) => figure(pick(rounds, system))),
    ]),
  });
  const latency_ms = (field: 'p50_us' | 'p99_us') => (rounds: Round[], system: System) =>
    median(rounds, (round) => round.get(system)?.[field] ?? 0) / 1000;
  return [
    {
      name: 'systems',
      headings: ['system', 'version and settings', 'reads'],
      is_text: true,
      rows: systems.map(({ name, description, reads }) => [name, description, reads]),
    },
    rateTable(rows, systems),
    bySystem('servers', "servers' CPU µs per response", (rounds, system) =>
      per(rounds, system, 'servers_us', 'responses'),
    ),
    bySystem('generator', "generator's CPU µs per response", (rounds, system) =>
      per(rounds, system, 'generator_us', 'responses'),
    ),
    bySystem('p50', 'p50 ms', latency_ms('p50_us')),
    bySystem('p99', 'p99 ms', latency_ms('p99_us')),
  ];
}

function rateTable(rows: readonly Row[], [own, ...others]: readonly System[]): Table {
  if (own === undefined) throw new RangeError('a comparison needs a system');
  const rate = (rounds: readonly Round[], system: System): number =>
    per(rounds, system, 'responses', 'seconds');
  return {
    name: 'rates',
    headings: [...LOAD_HEADINGS, 'responses/s', ...others.map(({ name }) => `÷ ${name}`)],
    rows: rows.map(({ load, rounds }) => [
      ...loadCells(load),
      figure(Math.round(rate(rounds, own))),
      ...others.map((other) => estimateText(estimate(rounds, (some) => rate(some, own) / rate(some, other)))),
    ]),
  };
}
