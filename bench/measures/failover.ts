import { setTimeout } from 'node:timers/promises';
import { sharedNow_ms, TIMELINE_BUCKET_MS } from '../../tools/load/load.js';
import type { LoadResult } from '../../tools/load/plan.js';
import type { BenchCluster } from '../cluster.js';
import { closedLoop, errorSummary, type Context, type Measure } from '../context.js';
import { lineChart } from '../plot.js';
import type { Plot } from '../report.js';
import { figure, quantile } from '../stats.js';
import { BenchError, pause } from '../wait.js';
import { fill } from './history.js';

/** An open loop, so that the log length at each kill does not depend on the machine. */
const LOAD = { clients: 10, in_flight: 100 };
const RATE_PER_S = 1_000;

/**
 * Pause after a kill. A random delay of up to the same length is added, so that kills hit any phase of the
 * heartbeat.
 */
const SETTLE_MS = 1_000;

const OUTAGE_TIMEOUT_MS = 60_000;

/** The plotted time before the kill and after the outage. */
const DRAWN_BEFORE_MS = 500;
const DRAWN_AFTER_MS = 1_000;

interface Kill {
  readonly at_ms: number;
  readonly outage_ms: number;
  /** The commit index at the kill. */
  readonly entries: number;
}

/** Measures the outage when leaders with a long log are killed under load. */
export const failover: Measure = {
  name: 'failover',
  title: 'Failover',
  steps: ({ failovers }) => failovers + 1,
  async run(context) {
    const { result, kills } = await killSome(context);
    const outages = kills.map(({ outage_ms }) => outage_ms);
    return {
      title: 'Failover',
      text: [
        `${kills.length} leaders are killed with SIGKILL, one after the other, under ${figure(RATE_PER_S)} requests per second ` +
          `over ${LOAD.clients} connections; default timers. An outage lasts from the kill until the first response on a ` +
          'connection that was made after it. The application runs on every node, and the next kill waits until the restarted node has caught up.',
      ],
      tables: [
        {
          headings: [
            'kills',
            'p50 ms',
            'p90 ms',
            'p99 ms',
            'min ms',
            'max ms',
            'entries at a kill, at least',
            'unanswered',
            'errors and reconnects',
          ],
          rows: [
            [
              String(kills.length),
              ...[0.5, 0.9, 0.99, 0, 1].map((share) => figure(quantile(outages, share))),
              figure(Math.min(...kills.map(({ entries }) => entries))),
              String(result.totals.unanswered),
              errorSummary([result]),
            ],
          ],
        },
      ],
      plots: timeline(result, kills),
    };
  },
};

async function killSome(context: Context): Promise<{ result: LoadResult; kills: readonly Kill[] }> {
  const { generator, scale } = context;
  const cluster = await context.freshCluster(3, { app_on: 'all' });
  try {
    context.step(`filling a log with ${figure(scale.long_history)} entries`);
    await fill(context, cluster, scale.long_history);
    const plan = { ...closedLoop(context, cluster, LOAD), rate_per_s: RATE_PER_S, measure_ms: Infinity };
    const running = generator.run(plan);
    // Awaited later. Until then a rejection must not count as unhandled.
    running.catch(() => undefined);
    const kills: Kill[] = [];
    for (let i = 1; i <= scale.failovers; i++) {
      await cluster.ready();
      await pause(SETTLE_MS * (1 + Math.random()));
      context.step(`kill ${i}`);
      kills.push(await killLeader(context, cluster));
      await cluster.startAll();
    }
    await pause(SETTLE_MS);
    await generator.stop();
    return { result: await running, kills };
  } finally {
    await cluster.remove();
  }
}

/** Kills the leader under load, and resolves when writes are acknowledged again. */
async function killLeader({ generator }: Context, cluster: BenchCluster): Promise<Kill> {
  const { leader, status } = await cluster.roles();
  const at_ms = sharedNow_ms();
  leader.kill();
  const answered = generator.firstAnswerAfter(at_ms);
  const gone = leader.end('SIGKILL');
  // The timer must not keep the process alive.
  const timeout = setTimeout(OUTAGE_TIMEOUT_MS, undefined, { ref: false }).then(() => {
    throw new BenchError(`no response within ${OUTAGE_TIMEOUT_MS} ms after the leader was killed`);
  });
  timeout.catch(() => undefined);
  const first_ms = await Promise.race([answered, timeout]);
  await gone;
  return { at_ms, outage_ms: first_ms - at_ms, entries: status.entries.chosen };
}

/** Plots the throughput around the kill with the median outage. */
function timeline(result: LoadResult, kills: readonly Kill[]): Plot[] {
  const sorted = [...kills].sort((a, b) => a.outage_ms - b.outage_ms);
  const kill = sorted[Math.floor(sorted.length / 2)];
  if (kill === undefined) return [];
  const kill_bucket = Math.floor((kill.at_ms - result.started_ms) / TIMELINE_BUCKET_MS);
  const first = Math.max(0, kill_bucket - DRAWN_BEFORE_MS / TIMELINE_BUCKET_MS);
  const last = kill_bucket + Math.ceil((kill.outage_ms + DRAWN_AFTER_MS) / TIMELINE_BUCKET_MS);
  const points: [number, number][] = [];
  for (let bucket = first; bucket <= last; bucket++) {
    const count = result.timeline[bucket] ?? 0;
    points.push([(bucket - kill_bucket) * TIMELINE_BUCKET_MS, (count * 1000) / TIMELINE_BUCKET_MS]);
  }
  const title = `Throughput during a failover`;
  const chart = lineChart({
    title,
    x: { label: 'milliseconds since the kill', min: -DRAWN_BEFORE_MS },
    y: { label: `responses per second, in steps of ${TIMELINE_BUCKET_MS} ms` },
    series: [{ name: 'answers', points }],
    marks: [
      { x: 0, text: 'killed' },
      { x: kill.outage_ms, text: `first response, ${Math.round(kill.outage_ms)} ms` },
    ],
  });
  return [{ file: 'failover.svg', title, svg: chart }];
}
