import { maxValueBytes } from '../../tools/load/lines.js';
import { MAX_VALUE_COST } from '../../src/core/types/limits.js';
import {
  closedLoop,
  measureLoad,
  errorSummary,
  VALUE_BYTES,
  type Measure,
  type Measured,
  warmCluster,
} from '../context.js';
import { figure, median, over } from '../stats.js';

const SHAPE = { clients: 10, in_flight: 10 };
const KEY = `bench-${SHAPE.clients}`;
/** The second to last size is the largest that fits in a datagram. */
const SIZES = [VALUE_BYTES, 1024, 16 * 1024, maxValueBytes(KEY, MAX_VALUE_COST), maxValueBytes(KEY)];
const MB = 1_000_000;

/** Measures throughput by value size. */
export const values: Measure = {
  name: 'values',
  title: 'Value sizes',
  steps: ({ rounds }) => rounds * SIZES.length,
  async run(context) {
    const cluster = await warmCluster(context);
    const rows = SIZES.map((size) => ({ size, rounds: [] as Measured[] }));
    try {
      for (let round = 1; round <= context.scale.rounds; round++) {
        for (const row of rows) {
          context.step(`${figure(row.size)} bytes, round ${round}`);
          const plan = closedLoop(context, cluster, { ...SHAPE, value_bytes: row.size });
          row.rounds.push(await measureLoad(context, cluster, plan));
        }
      }
    } finally {
      await cluster.remove();
    }
    const disk = context.baseline.write_bytes_per_s;
    return {
      title: 'Value sizes',
      text: [
        `${SHAPE.clients} connections with ${SHAPE.in_flight} requests in flight each; the last size is the largest that a node takes, the one before it the largest that travels by datagram. ` +
          `A sequential write reaches ${figure(disk / MB)} MB/s on this disk, which three journals share.`,
      ],
      tables: [
        {
          headings: [
            'value bytes',
            'responses/s',
            'MB/s of values',
            '÷ disk, three journals',
            'p50 ms',
            'p99 ms',
            'errors',
          ],
          rows: rows.map(({ size, rounds }) => [
            figure(size),
            over(rounds, ({ result }) => result.per_second),
            over(rounds, ({ result }) => (result.per_second * size) / MB),
            figure((cluster.nodes.length * median(rounds, ({ result }) => result.per_second) * size) / disk),
            over(rounds, ({ result }) => result.latency.p50_us / 1000),
            over(rounds, ({ result }) => result.latency.p99_us / 1000),
            errorSummary(rounds.map(({ result }) => result)),
          ]),
        },
      ],
      plots: [],
    };
  },
};
