import { createRequire } from 'node:module';
import { setImmediate as nextTick } from 'node:timers/promises';
import type { Metric as LibraryMetric, Registry } from '@prometheus-io/client';
import { BOUNDS_S, type Durations } from '../../common/durations.js';

export type Labels = Readonly<Record<string, string>>;

/**
 * A metric and its current values. Names follow the Prometheus conventions: base units, and `_total` for
 * counters.
 */
export type Metric =
  | {
      readonly type: 'counter' | 'gauge';
      readonly name: string;
      readonly help: string;
      readonly values: readonly { readonly value: number; readonly labels?: Labels }[];
    }
  | {
      readonly type: 'histogram';
      readonly name: string;
      readonly help: string;
      readonly durations: Durations;
    };

/**
 * Range of exported histogram buckets. Only about every third bound is exported, because each costs a time
 * series.
 */
const SHORTEST_S = 0.0001;
const LONGEST_S = 10;
const EXPORTED_BOUNDS = /^(1|25|5)0*$/;

/** Default Node.js metrics whose names break the conventions of Prometheus. */
const MISNAMED = [
  'nodejs_active_handles_total',
  'nodejs_active_requests_total',
  'nodejs_active_resources_total',
  'nodejs_eventloop_utilization_histogram',
  'nodejs_eventloop_utilization_summary',
];

type Library = typeof import('@prometheus-io/client');

/**
 * Loading the library at once takes up to 100 ms, because it has about 80 CommonJS files. Each of these parts is
 * loaded in a tick of its own, with its dependencies.
 */
const LIBRARY_PARTS = ['lib/registry', 'lib/summary', 'lib/metrics/processCpuTotal', 'lib/defaultMetrics'];

async function loadParts(): Promise<void> {
  const require = createRequire(import.meta.url);
  for (const part of LIBRARY_PARTS) {
    try {
      require(`@prometheus-io/client/${part}.js`);
    } catch {
      // These paths are internal. If another version lacks one, the import of the library loads the rest.
    }
    await nextTick();
  }
}

let library: Promise<{ readonly made: Library; readonly platform: Registry }> | undefined;

/**
 * Loads the library on the first scrape. Most nodes are never scraped, and loading starts event loop
 * monitoring.
 */
async function load(): Promise<{ readonly made: Library; readonly platform: Registry }> {
  await loadParts();
  const made = await import('@prometheus-io/client');
  await nextTick();
  const platform = new made.Registry();
  // The utilization is not exported, and sampling it would wake an idle node ten times per second.
  made.collectDefaultMetrics({ register: platform, eventLoopUtilizationTimeout: 2 ** 30 });
  for (const name of MISNAMED) platform.removeSingleMetric(name);
  return { made, platform };
}

/**
 * Returns the metrics, plus the default process metrics, in the Prometheus text format, with its content
 * type.
 */
export async function expose(metrics: readonly Metric[]): Promise<{ type: string; body: string }> {
  library ??= load();
  const { made, platform } = await library;
  const registry = new made.Registry();
  for (const metric of metrics) register(made, registry, metric);
  const own = await registry.metrics();
  return { type: registry.contentType, body: `${own}\n${await platform.metrics()}` };
}

function register({ Counter, Gauge }: Library, registry: Registry, metric: Metric): void {
  const { name, help } = metric;
  if (metric.type === 'histogram') return registry.registerMetric(histogram(metric));
  const { values } = metric;
  // The library would export a 0 without labels.
  if (values.length === 0) return;
  const options = { name, help, registers: [registry], labelNames: Object.keys(values[0]?.labels ?? {}) };
  if (metric.type === 'counter') {
    const counter = new Counter(options);
    for (const { labels = {}, value } of values) counter.inc(labels, value);
  } else {
    const gauge = new Gauge(options);
    for (const { labels = {}, value } of values) gauge.set(labels, value);
  }
}

/**
 * The library's Histogram cannot import existing counts, so this builds the minimal object that a registry
 * accepts.
 */
function histogram({ name, help, durations }: Metric & { type: 'histogram' }): LibraryMetric {
  const values = [
    ...buckets(durations).map(({ le, count }) => ({
      value: count,
      labels: { le },
      metricName: `${name}_bucket`,
    })),
    { value: durations.sum_ms / 1000, labels: {}, metricName: `${name}_sum` },
    { value: durations.count, labels: {}, metricName: `${name}_count` },
  ];
  const type = 'histogram';
  const metric = { name, help, type, get: () => Promise.resolve({ name, help, type, values }) };
  return metric as unknown as LibraryMetric;
}

/** Returns cumulative counts for the exported bucket bounds. */
function buckets({ counts, count }: Durations): { le: string; count: number }[] {
  let sum = 0;
  const buckets = BOUNDS_S.flatMap((bound, place) => {
    sum += counts[place] ?? 0;
    const digits = bound.toExponential().split('e', 1)[0]?.replace('.', '') ?? '';
    const is_exported = bound >= SHORTEST_S && bound <= LONGEST_S && EXPORTED_BOUNDS.test(digits);
    return is_exported ? [{ le: String(bound), count: sum }] : [];
  });
  return [...buckets, { le: '+Inf', count }];
}
