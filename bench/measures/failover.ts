import { setTimeout } from 'node:timers/promises';
import { sharedNow_ms } from '../../tools/load/load.js';
import type { LoadResult } from '../../tools/load/plan.js';
import type { BenchCluster } from '../cluster.js';
import { closedLoop, errorSummary, PIPELINED, type Context, type Measure } from '../context.js';
import { figure, quantile } from '../stats.js';
import { BenchError, pause } from '../wait.js';

/** An open loop, so that the log length at each kill does not depend on the machine. */
const LOAD = { clients: 10, in_flight: 100 };
const RATE_PER_S = 1_000;

/**
 * Pause after a kill. A random delay of up to the same length is added, so that kills hit any phase of the
 * heartbeat.
 */
const SETTLE_MS = 1_000;

const OUTAGE_TIMEOUT_MS = 60_000;

/** Polling interval for the length of the log. */
const POLL_MS = 250;

interface Kill {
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
  return { outage_ms: first_ms - at_ms, entries: status.entries.chosen };
}

/** Loads a cluster until its log has the requested length. */
async function fill(context: Context, cluster: BenchCluster, entries: number): Promise<void> {
  const { leader } = await cluster.roles();
  const plan = { ...closedLoop(context, cluster, PIPELINED), warm_up_ms: 0, measure_ms: Infinity };
  const running = context.generator.run(plan);
  running.catch(() => undefined);
  while (((await leader.status())?.entries.chosen ?? 0) < entries) {
    await Promise.race([pause(POLL_MS), running]);
  }
  await context.generator.stop();
  await running;
}
