/**
 * Compares paxosd with etcd on emulated networks. Each system runs alone, because one that overloads a link
 * would disturb the others, and because the network and not the processor limits these loads.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { whyNoEmulator } from '../../test/system/faults/support/emulated-links.js';
import { unshareCommand, whyNoNamespaces } from '../../test/system/faults/support/namespaces.js';
import { releaseOf, type Context, type Measure } from '../context.js';
import { run } from '../kept/directory-cluster.js';
import { CELLS, FAILOVER_NETWORK, KEPT_NETWORKS } from '../networks/cells.js';
import type { Cell, CellResult, Job, SystemResults } from '../networks/cells.js';
import { benchProgram, PAXOSD } from '../paths.js';
import { preparePeer } from '../peer/peers.js';
import { buildGenerator } from '../peer/turns.js';
import type { Table } from '../report.js';
import { figure, spread } from '../stats.js';

const MAX_FAILOVERS = 5;

/** The envelope of a shorter value would dominate its bytes. */
const LONG_BYTES = 1_000;

interface Contender extends Pick<Job, 'system' | 'has_kept'> {
  readonly name: string;
}

interface Column {
  readonly name: string;
  readonly results: SystemResults;
}

export const networks: Measure = {
  name: 'networks',
  title: 'Emulated networks',
  steps: () => 1,
  async run(context) {
    const { title } = this;
    context.step(title);
    const missing = whyNoNamespaces() ?? whyNoEmulator();
    if (missing !== undefined) return { title, text: [`Skipped: ${missing}.`], tables: [] };
    const programs = await mkdtemp(join(context.directory, 'networks-'));
    const { program: generator } = await buildGenerator(programs);
    const contenders: Contender[] = [
      { name: 'paxosd', system: { script: PAXOSD, has_key: false }, has_kept: true },
      { name: 'with a key', system: { script: PAXOSD, has_key: true }, has_kept: false },
    ];
    const text = [
      `Turns of at least ${context.scale.measure_ms / 2_000} s. The clients are beside the leader.`,
    ];
    if (context.peers.includes('etcd')) {
      text.push(`etcd is ${(await preparePeer('etcd', programs)).description}.`);
      contenders.push({ name: 'etcd', system: { etcd: join(programs, 'etcd') }, has_kept: false });
    }
    if (context.against !== undefined) {
      const script = context.against;
      contenders.push({
        name: releaseOf({ name: '', script }),
        system: { script, has_key: false },
        has_kept: false,
      });
    }
    const columns: Column[] = [];
    for (const contender of contenders) {
      columns.push({ name: contender.name, results: await measure(context, contender, generator) });
    }
    return { title, text: [...text, ...columns.flatMap(errorsOf)], tables: [tableOf(columns)] };
  },
};

async function measure(context: Context, contender: Contender, generator: string): Promise<SystemResults> {
  const { measure_ms, warm_up_ms, failovers } = context.scale;
  const directory = await mkdtemp(join(context.directory, 'network-'));
  const job: Job = {
    system: contender.system,
    has_kept: contender.has_kept,
    generator,
    directory,
    turn_ms: measure_ms,
    warm_up_ms,
    failovers: Math.min(failovers, MAX_FAILOVERS),
  };
  const [unshare, ...flags] = unshareCommand();
  const output = await run(unshare, [
    ...flags,
    process.execPath,
    benchProgram('networks/process'),
    JSON.stringify(job),
  ]);
  await rm(directory, { recursive: true, maxRetries: 5 });
  return JSON.parse(output) as SystemResults;
}

function errorsOf({ name, results }: Column): string[] {
  return CELLS.flatMap(({ network, name: load }, i) => {
    const error = results.cells[i]?.error;
    return error === undefined ? [] : [`${name}, ${network}, ${load}: ${error.trim()}`];
  });
}

function latencyText({ p50_ms, p99_ms }: Pick<CellResult, 'p50_ms' | 'p99_ms'>): string {
  return `${figure(p50_ms)} ms, p99 ${figure(p99_ms)}`;
}

/** Long values are limited by the rate of the network, and short ones by its delay. */
function cellText({ load }: Cell, result: CellResult | undefined): string {
  if (result === undefined) return '';
  const elections = result.has_election ? ', with elections' : '';
  if (result.error !== undefined) return `failed${elections}`;
  const rate = `${figure(result.per_s)}/s, ${result.copies.toFixed(1)} × bytes`;
  return (load.value_bytes >= LONG_BYTES ? rate : latencyText(result)) + elections;
}

function tableOf(columns: readonly Column[]): Table {
  const row = (network: string, load: string, text: (results: SystemResults) => string): string[] => [
    network,
    load,
    ...columns.map(({ results }) => text(results)),
  ];
  const failover = ({ failovers_ms }: SystemResults): string => `${figure(spread(failovers_ms).median)} ms`;
  return {
    name: 'comparison',
    headings: ['network', 'clients and request', ...columns.map(({ name }) => name)],
    rows: [
      ...CELLS.map((cell, i) => row(cell.network, cell.name, ({ cells }) => cellText(cell, cells[i]))),
      row(FAILOVER_NETWORK, 'failover', failover),
      ...KEPT_NETWORKS.map((network, i) =>
        row(network, '1 × SQLite write with `--keep DIR`', ({ kept }) =>
          kept[i] ? latencyText(kept[i]) : '',
        ),
      ),
    ],
  };
}
