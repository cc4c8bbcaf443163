import { spawnSync } from 'node:child_process';
import type { Context, Measure } from '../context.js';
import { KeptCluster, type KeptOptions } from '../kept/cluster.js';
import { compare, resources, systemOf } from '../kept/comparison.js';
import { LOADS, WRITES, type HttpLoad, type System } from '../kept/wrk.js';
import type { Table } from '../report.js';

type Variant = KeptOptions & { readonly name: string };

const METHOD =
  "Two clusters replicate bench/kept/program.py. wrk loads them in turns, through the primary's proxy. " +
  'CPU time includes the program. An interval covers the variation between rounds, but not between starts.';

/** Measures the cost of HTTP mode. */
export const proxyModes: Measure = {
  name: 'proxy-modes',
  title: 'HTTP mode and TCP mode',
  steps: () => LOADS.length,
  async run(context) {
    const { title } = this;
    if (!hasWrk()) return { title, text: ['Skipped: this needs wrk.'], tables: [] };
    const tcp: Variant = { name: 'TCP' };
    const http: Variant = { ...tcp, name: 'HTTP', flags: ['--front-mode', 'http'] };
    return { title, text: [METHOD], tables: await compareVariants(context, tcp, http, LOADS) };
  },
};

const SUMMARY_HEADINGS = [
  'mode',
  'write rate ÷ other, 1 and 16 clients',
  'CPU time per write ÷ other',
  'MiB per machine: other, this',
  'idle, % of a core: other, this',
];

/** Shows whether small writes, memory or idle time cost more than in the checkout that `--against` names. */
export const checkouts: Measure = {
  name: 'checkouts',
  title: 'Small writes in two checkouts',
  steps: () => WRITES.length,
  async run(context) {
    const { title } = this;
    if (context.against === undefined || !hasWrk()) {
      return { title, text: ['Skipped: this needs wrk and `--against`.'], tables: [] };
    }
    const other = { name: 'other', script: context.against };
    const [rates, costs] = await compareVariants(context, other, { name: 'this' }, WRITES);
    const summary = [
      joinedColumn(rates, 4),
      joinedColumn(rates, 6),
      joinedColumn(costs, 1),
      joinedColumn(costs, 2),
    ];
    const rows = [['`--keep DIR`', ...summary]];
    return {
      title,
      text: [METHOD, 'The last table summarizes the others.'],
      tables: [rates, costs, { name: 'modes', headings: SUMMARY_HEADINGS, rows }],
    };
  },
};

function joinedColumn({ rows }: Table, index: number): string {
  return rows.map((row) => row[index]).join(', ');
}

function hasWrk(): boolean {
  return spawnSync('wrk').error === undefined;
}

async function compareVariants(
  context: Context,
  reference: Variant,
  subject: Variant,
  loads: readonly HttpLoad[],
): Promise<[rates: Table, costs: Table]> {
  const clusters: KeptCluster[] = [];
  const start = async (variant: Variant): Promise<System> => {
    const cluster = await KeptCluster.start(context, variant);
    clusters.push(cluster);
    return systemOf(variant.name, cluster);
  };
  try {
    const systems = [await start(reference), await start(subject)] as const;
    return [await compare(context, ...systems, loads), await resources(systems, context.scale.measure_ms)];
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.remove()));
  }
}
