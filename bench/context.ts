import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { LoadPlan, LoadResult } from '../tools/load/plan.js';
import {
  clusterCpu,
  type BenchCluster,
  type ClusterCpu,
  type ClusterOptions,
  type Roles,
} from './cluster.js';
import type { Baseline } from './baseline.js';
import type { Generator } from './generator.js';
import { PAXOSD } from './paths.js';
import type { PeerName } from './peer/peers.js';
import { cpu_us } from './proc.js';
import type { Section } from './report.js';
import type { Scale } from './scale.js';

/** State shared by all measurements. */
export interface Context {
  readonly scale: Scale;
  /** Directory for temporary data, which is deleted at the end of the run. */
  readonly directory: string;
  /** Directory for CPU profiles. Undefined if profiling is off. */
  readonly profile_dir: string | undefined;
  /** The `paxosd.js` of the checkout that `--against` names. */
  readonly against: string | undefined;
  /** The other systems that `--peer` names. */
  readonly peers: readonly PeerName[];
  readonly baseline: Baseline;
  readonly generator: Generator;
  /** Reports progress. Must be called `Measure.steps` times. */
  readonly step: (text: string) => void;
  /** Must be called when a measured load starts. */
  readonly onLoad: () => void;
  /** Starts a new cluster, which the caller must remove. */
  readonly freshCluster: (
    nodes?: number,
    options?: Pick<ClusterOptions, 'app_on' | 'env' | 'has_key' | 'runs' | 'script'>,
  ) => Promise<BenchCluster>;
}

/** A measurement that `--only` can select. */
export interface Measure {
  readonly name: string;
  readonly title: string;
  /** The number of calls to `Context.step`. */
  steps(scale: Scale): number;
  run(context: Context): Promise<Section>;
}

/** A build to measure. `script` is its `paxosd.js`. */
export interface Checkout {
  readonly name: string;
  readonly script: string;
}

/** The checkout that `--against` names, if there is one, and this one. */
export function checkoutsOf({ against }: Context): Checkout[] {
  const own = { name: 'this', script: PAXOSD };
  return against === undefined ? [own] : [{ name: 'other', script: against }, own];
}

/** The version in the checkout's package.json. */
export function releaseOf({ script }: Checkout): string {
  const text = readFileSync(join(script, '..', '..', '..', '..', 'package.json'), 'utf8');
  return (JSON.parse(text) as { readonly version: string }).version;
}

/** Measures all checkouts at once. A failure is thrown only after all have ended and removed their clusters. */
export async function sideBySide<T>(
  context: Context,
  measure: (checkout: Checkout) => Promise<T>,
): Promise<T[]> {
  const results = checkoutsOf(context).map(measure);
  await Promise.allSettled(results);
  return Promise.all(results);
}

export const VALUE_BYTES = 64;

/** The load with the highest throughput. */
export const PIPELINED = { clients: 10, in_flight: 50 };

export function closedLoop(
  context: Context,
  cluster: BenchCluster,
  load: { readonly clients: number; readonly in_flight: number; readonly value_bytes?: number },
): LoadPlan {
  const { warm_up_ms, measure_ms } = context.scale;
  return { servers: cluster.servers, value_bytes: VALUE_BYTES, warm_up_ms, measure_ms, ...load };
}

/** Starts a cluster and runs the JIT warm-up. */
export async function warmCluster(context: Context, nodes?: number): Promise<BenchCluster> {
  const cluster = await context.freshCluster(nodes);
  try {
    await warmUp(context, cluster);
    return cluster;
  } catch (error) {
    await cluster.remove();
    throw error;
  }
}

/** Runs an unmeasured load on a newly started cluster. */
export async function warmUp(context: Context, cluster: BenchCluster): Promise<void> {
  const plan = {
    ...closedLoop(context, cluster, PIPELINED),
    warm_up_ms: 0,
    measure_ms: context.scale.compile_ms,
  };
  await context.generator.run(plan);
}

/** CPU time per response by process, in microseconds. */
export interface RequestCost extends ClusterCpu {
  readonly generator: number;
}

export interface Measured {
  readonly result: LoadResult;
  readonly cost: RequestCost;
}

/** Runs a load and measures its CPU cost. The leader must not change meanwhile. */
export async function measureLoad(
  context: Context,
  cluster: BenchCluster,
  plan: LoadPlan,
): Promise<Measured> {
  const { generator } = context;
  const before: Roles = await cluster.roles();
  const cpu_before = clusterCpu(before);
  const generator_before = cpu_us(generator.pid);
  context.onLoad();
  const result = await generator.run(plan);
  const cpu_after = clusterCpu(before);
  const each = 1 / Math.max(1, result.totals.answered);
  const cost = {
    leader: (cpu_after.leader - cpu_before.leader) * each,
    followers: (cpu_after.followers - cpu_before.followers) * each,
    app: (cpu_after.app - cpu_before.app) * each,
    generator: (cpu_us(generator.pid) - generator_before) * each,
  };
  return { result, cost };
}

/** Formats the errors and reconnects of a load as a table cell, or a dash if there were none. */
export function errorSummary(results: readonly LoadResult[]): string {
  const sums = new Map<string, number>();
  for (const { refused, notes, totals } of results) {
    const { unanswered } = totals;
    const all = { ...refused, ...notes, ...(unanswered > 0 && { unanswered }) };
    for (const [name, count] of Object.entries(all)) {
      sums.set(name, (sums.get(name) ?? 0) + count);
    }
  }
  return sums.size === 0 ? '–' : [...sums].map(([name, count]) => `${name} ${count}`).join(', ');
}
