import type { Metric as LibraryMetric, Registry } from 'prom-client';
import { BOUNDS_S, type Durations } from '../../common/durations.js';
import type { Metric } from './metrics.js';

/** What a request can reasonably take; between these every third bound or so is told, as each costs a time series. */
const SHORTEST_S = 0.0001;
const LONGEST_S = 10;
const EXPORTED_BOUNDS = /^(1|25|5)0*$/;

/** Figures of the platform that call themselves counters and aren't. */
const MISNAMED = [
  'nodejs_active_handles_total',
  'nodejs_active_requests_total',
  'nodejs_active_resources_total',
];

type Library = typeof import('prom-client');

let library: Promise<{ readonly made: Library; readonly platform: Registry }> | undefined;

/** Loaded when somebody asks first, as most nodes are never asked, and it begins to watch the event loop then. */
async function load(): Promise<{ readonly made: Library; readonly platform: Registry }> {
  const made = await import('prom-client');
  const platform = new made.Registry();
  made.collectDefaultMetrics({ register: platform });
  for (const name of MISNAMED) platform.removeSingleMetric(name);
  return { made, platform };
}

/** Metrics in the text format of Prometheus, those of the process and its event loop among them; and what that is called. */
export async function expose(metrics: readonly Metric[]): Promise<{ type: string; body: string }> {
  const { made, platform } = await (library ??= load());
  const registry = new made.Registry();
  for (const metric of metrics) register(made, registry, metric);
  const own = await registry.metrics();
  return { type: registry.contentType, body: `${own}\n${await platform.metrics()}` };
}

function register({ Counter, Gauge }: Library, registry: Registry, metric: Metric): void {
  const { name, help } = metric;
  if (metric.type === 'histogram') return registry.registerMetric(histogram(metric));
  const { values } = metric;
  // Without one the library would say 0, of nobody.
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

/** The library's own histogram can't be given what was counted elsewhere; a registry only wants to know what it stands at. */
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

/** How many durations were no longer than each bound. */
function buckets({ counts, count }: Durations): { le: string; count: number }[] {
  let sum = 0;
  const told = BOUNDS_S.flatMap((bound, place) => {
    sum += counts[place] ?? 0;
    const digits = bound.toExponential().split('e', 1)[0]?.replace('.', '') ?? '';
    const isTold = bound >= SHORTEST_S && bound <= LONGEST_S && EXPORTED_BOUNDS.test(digits);
    return isTold ? [{ le: String(bound), count: sum }] : [];
  });
  return [...told, { le: '+Inf', count }];
}
