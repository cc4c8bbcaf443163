import { closedLoop, measureLoad, type Measure } from '../context.js';
import { peak_rss_bytes, rss_bytes } from '../proc.js';
import { figure } from '../stats.js';

const LOAD = { clients: 16, in_flight: 1, value_bytes: 1_000 };
const MIB = 2 ** 20;

/** Measures the memory of a witness. */
export const witness: Measure = {
  name: 'witness',
  title: 'Memory of a witness',
  steps: () => 1,
  async run(context) {
    context.step('a witness under load');
    const runs = (node: number): string[] => (node === 0 ? ['--witness'] : ['--app', 'kvapp']);
    const cluster = await context.freshCluster(3, { runs });
    try {
      const pid = cluster.nodes[0]?.pid ?? 0;
      const idle = rss_bytes(pid);
      const plan = closedLoop(context, cluster, LOAD);
      const { result } = await measureLoad(context, cluster, { ...plan, measure_ms: 4 * plan.measure_ms });
      const memory = [idle, rss_bytes(pid), peak_rss_bytes(pid)].map((bytes) => bytes / MIB);
      const row = [result.totals.answered, ...memory].map((value) => figure(value));
      return {
        title: 'Memory of a witness',
        text: [
          `Two full nodes and a witness; ${LOAD.clients} clients write values of 1 kB. Memory is resident, in MiB.`,
        ],
        tables: [{ headings: ['writes', 'idle', 'after the load', 'peak'], rows: [row] }],
      };
    } finally {
      await cluster.remove();
    }
  },
};
