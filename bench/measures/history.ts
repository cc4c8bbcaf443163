import type { BenchCluster, ClusterCpu } from '../cluster.js';
import { clusterCpu, clusterRss } from '../cluster.js';
import { closedLoop, measureLoad, PIPELINED, VALUE_BYTES, warmUp } from '../context.js';
import type { Context, HistoryPoint, Measure, Measured } from '../context.js';
import { disk_bytes } from '../proc.js';
import { lineChart, type Series } from '../plot.js';
import type { Plot, Table } from '../report.js';
import { figure, over } from '../stats.js';
import { pause } from '../wait.js';

const SAMPLE_MS = 250;

/** Number of samples over which the cost is averaged, to smooth the resolution of the CPU clock. */
const COST_POINTS = 40;

/** A longer warm-up would make the short log long. */
const MOST_WARM_UP_MS = 3_000;

const MIB = 2 ** 20;

/** Loads a cluster until its log has the requested length, and samples it meanwhile. */
export async function fill(
  context: Context,
  cluster: BenchCluster,
  entries: number,
): Promise<HistoryPoint[]> {
  const { generator } = context;
  const roles = await cluster.roles();
  const points: HistoryPoint[] = [];
  const plan = { ...closedLoop(context, cluster, PIPELINED), warm_up_ms: 0, measure_ms: Infinity };
  const running = generator.run(plan);
  running.catch(() => undefined);
  for (let have = 0; have < entries;) {
    const status = await roles.leader.status();
    const now = { ...roles, status: status ?? roles.status };
    have = now.status.entries.chosen;
    points.push({ at_ms: performance.now(), entries: have, rss: clusterRss(now), cpu: clusterCpu(now) });
    await Promise.race([pause(SAMPLE_MS), running]);
  }
  await generator.stop();
  await running;
  return points;
}

/** Compares the cost per entry with a short and a long log, and measures memory and disk usage. */
export const history: Measure = {
  name: 'history',
  title: 'History',
  steps: ({ starts }) => 2 * starts,
  async run(context) {
    const { scale } = context;
    const { cluster: long, series } = await context.longHistory();
    const entries = await long.settled();
    const disk = await Promise.all(long.nodes.map(({ directory }) => disk_bytes(directory)));
    const costs: Costs[] = [];
    for (let start = 1; start <= scale.starts; start++) {
      // A new cluster, because every load lengthens the log.
      const short = await context.freshCluster();
      try {
        await fill(context, short, scale.short_history);
        costs.push(await compare(context, { short, long }, start));
      } finally {
        await short.remove();
      }
    }
    const last = series.at(-1);
    return {
      title: 'History',
      text: [
        `Cost: the nodes of a fresh cluster with ${figure(scale.short_history)} entries and of one with ${figure(entries)} and ` +
          `more are restarted, so that their processes are of the same age, and get the same load ` +
          `(${PIPELINED.clients} × ${PIPELINED.in_flight}) in alternating order, ${scale.starts} times. ` +
          `The warm-up and the load lengthen both logs.`,
      ],
      tables: [costTable(costs), sizeTable(entries, disk, last)],
      plots: plots(series),
    };
  },
};

interface Cost extends Measured {
  /** Log length at the start of the load. */
  readonly entries: number;
}

/** The costs of both clusters after one restart. */
interface Costs {
  readonly short: Cost;
  readonly long: Cost;
}

/** Restarts both clusters and loads them back to back, so that the machine's speed is about the same. */
async function compare(
  context: Context,
  clusters: { readonly short: BenchCluster; readonly long: BenchCluster },
  start: number,
): Promise<Costs> {
  const order = start % 2 === 0 ? (['long', 'short'] as const) : (['short', 'long'] as const);
  for (const which of order) {
    context.step(`start ${start} with a ${which} history`);
    await startAnew(clusters[which]);
  }
  for (const which of order) await warmUp(context, clusters[which], MOST_WARM_UP_MS);
  const costs: Partial<Record<keyof Costs, Cost>> = {};
  for (const which of order) {
    const entries = await clusters[which].settled();
    const plan = closedLoop(context, clusters[which], PIPELINED);
    costs[which] = { entries, ...(await measureLoad(context, clusters[which], plan)) };
  }
  return costs as Costs;
}

async function startAnew(cluster: BenchCluster): Promise<void> {
  await Promise.all(cluster.nodes.map((node) => node.end('SIGTERM')));
  await cluster.startAll();
  await cluster.replayed();
}

function costTable(costs: readonly Costs[]): Table {
  const total = ({ cost }: Measured): number => cost.leader + cost.followers;
  const row = (which: keyof Costs): string[] => [
    over(costs, (start) => start[which].entries),
    over(costs, (start) => start[which].result.per_second),
    over(costs, (start) => start[which].cost.leader),
    over(costs, (start) => start[which].cost.followers),
    over(costs, (start) => total(start[which]) / total(start.short)),
  ];
  return {
    headings: [
      'entries before',
      'responses/s',
      'leader, CPU µs per entry',
      'followers',
      'nodes ÷ those of the short history, start by start',
    ],
    rows: [row('short'), row('long')],
  };
}

function sizeTable(entries: number, disk: readonly number[], last: HistoryPoint | undefined): Table {
  const mib = (bytes: number): string => figure(bytes / MIB);
  const each = disk.reduce((sum, bytes) => sum + bytes, 0) / disk.length / entries;
  return {
    headings: [
      'entries',
      'leader, RSS MiB',
      'largest follower',
      'application',
      'disk of a node MiB',
      'disk bytes per entry',
      'of those the value',
    ],
    rows: [
      [
        figure(entries),
        mib(last?.rss.leader ?? 0),
        mib(last?.rss.followers ?? 0),
        mib(last?.rss.app ?? 0),
        mib(Math.max(...disk)),
        figure(each),
        String(VALUE_BYTES),
      ],
    ],
  };
}

function plots(series: readonly HistoryPoint[]): Plot[] {
  const names: readonly (readonly [keyof ClusterCpu, string])[] = [
    ['leader', 'leader'],
    ['followers', 'followers'],
    ['app', 'application'],
  ];
  const memory = names.map(([key, name]) => ({
    name: key === 'followers' ? 'largest follower' : name,
    points: series.map(({ entries, rss }) => [entries, rss[key] / MIB] as const),
  }));
  const cost = names.map(([key, name]) => ({ name, points: costPoints(series, key) }));
  const x = { label: 'entries in the log' };
  const chart = (file: string, title: string, label: string, lines: Series[]): Plot => ({
    file,
    title,
    svg: lineChart({ title, x, y: { label }, series: lines }),
  });
  return [
    chart('memory.svg', 'Memory against history', 'resident memory, MiB', memory),
    chart('cost.svg', 'Cost against history', 'CPU microseconds per entry', cost),
  ];
}

function costPoints(series: readonly HistoryPoint[], key: keyof ClusterCpu): [number, number][] {
  const stride = Math.max(1, Math.floor(series.length / COST_POINTS));
  const points: [number, number][] = [];
  for (let i = stride; i < series.length; i += stride) {
    const [from, to] = [series[i - stride], series[i]];
    if (from === undefined || to === undefined || to.entries === from.entries) continue;
    points.push([to.entries, (to.cpu[key] - from.cpu[key]) / (to.entries - from.entries)]);
  }
  return points;
}
