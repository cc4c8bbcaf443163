import { clusterRss, type ClusterCpu, type Roles } from '../cluster.js';
import { closedLoop, measureLoad, errorSummary, type Measure, warmCluster } from '../context.js';
import type { Table } from '../report.js';
import { figure } from '../stats.js';
import { pause } from '../wait.js';

/** Twenty times the number of requests that a leader admits. */
const SHAPE = { clients: 1_000, in_flight: 100 };
const MIB = 2 ** 20;

/** Number of memory samples. */
const SAMPLES = 5;

interface Sample {
  readonly entries: number;
  readonly rss: ClusterCpu;
}

/** Checks that the leader stays and that every request gets a response under sustained overload. */
export const overload: Measure = {
  name: 'overload',
  title: 'Overload',
  steps: () => 1,
  async run(context) {
    const cluster = await warmCluster(context);
    try {
      const before = await cluster.roles();
      context.step(`${SHAPE.clients} × ${SHAPE.in_flight}`);
      const plan = { ...closedLoop(context, cluster, SHAPE), measure_ms: context.scale.overload_ms };
      const running = measureLoad(context, cluster, plan);
      const samples = await sample(running, before, plan.measure_ms);
      const { result } = await running;
      const after = await cluster.roles();
      const rounds = after.status.promised_round - before.status.promised_round;
      const abdications = cluster.nodes.reduce((sum, node) => sum + node.abdications, 0);
      const refused = Object.values(result.refused).reduce((sum, count) => sum + count, 0);
      return {
        title: 'Overload',
        text: [
          `${SHAPE.clients} connections keep ${SHAPE.in_flight} requests each in flight for ${figure(context.scale.overload_ms / 1000)} s. ` +
            'A rejected request is retried after 10 ms.',
        ],
        tables: [
          {
            headings: [
              'responses/s',
              'p50 ms',
              'p99 ms',
              'refused/s',
              'refusal p99 ms',
              'leader changes',
              'abdications',
              'rounds',
              'unanswered',
              'errors and reconnects',
            ],
            rows: [
              [
                figure(result.per_second),
                figure(result.latency.p50_us / 1000),
                figure(result.latency.p99_us / 1000),
                figure(refused / result.seconds),
                figure(result.refused_latency.p99_us / 1000),
                before.leader === after.leader && rounds === 0 ? '0' : 'at least 1',
                String(abdications),
                String(rounds),
                String(result.totals.unanswered),
                errorSummary([result]),
              ],
            ],
          },
          memoryTable(samples),
        ],
        plots: [],
      };
    } finally {
      await cluster.remove();
    }
  },
};

/** Samples the cluster's memory at equal intervals under load. */
async function sample(running: Promise<unknown>, roles: Roles, measure_ms: number): Promise<Sample[]> {
  const samples: Sample[] = [];
  while (samples.length < SAMPLES) {
    await Promise.race([pause(measure_ms / SAMPLES), running]);
    const { entries } = (await roles.leader.status()) ?? roles.status;
    samples.push({ entries: entries.chosen, rss: clusterRss(roles) });
  }
  return samples;
}

function memoryTable(samples: readonly Sample[]): Table {
  return {
    headings: ['entries in the log', 'leader, RSS MiB', 'largest follower', 'application'],
    rows: samples.map(({ entries, rss }) => [
      figure(entries),
      figure(rss.leader / MIB),
      figure(rss.followers / MIB),
      figure(rss.app / MIB),
    ]),
  };
}
