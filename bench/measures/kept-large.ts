import type { Measure } from '../context.js';
import { KeptCluster } from '../kept/cluster.js';
import { ProgramClient } from '../kept/program-client.js';
import { over } from '../stats.js';

interface Round {
  readonly bare_ms: number;
  /** Undefined if the connection broke. */
  readonly kept_ms: number | undefined;
  /** Latency of the next write. */
  readonly next_ms: number;
  readonly takeovers: number;
}

/** Measures the latency of a large SQLite transaction, and whether it causes a failover. */
export const keptLarge: Measure = {
  name: 'kept-large',
  title: 'Large SQLite transactions',
  steps: ({ rounds }) => rounds,
  async run(context) {
    const { rounds: count, transaction_mb } = context.scale;
    const cluster = await KeptCluster.start(context);
    const rounds: Round[] = [];
    try {
      for (let round = 1; round <= count; round++) {
        context.step(`a transaction of ${transaction_mb} MB, round ${round}`);
        context.onLoad();
        rounds.push(await measureRound(cluster, transaction_mb));
      }
    } finally {
      await cluster.remove();
    }
    const answered_ms = rounds.flatMap(({ kept_ms }) => kept_ms ?? []);
    return {
      title: 'Large SQLite transactions',
      text: [
        'One transaction of bench/kept/program.py inserts rows of 100 kB, half of them incompressible. ' +
          'The table gives its latency and that of the next small write.',
      ],
      tables: [
        {
          name: 'transaction',
          headings: [
            'transaction, MB',
            'completed',
            's alone',
            's replicated',
            's for the next write',
            'failovers',
          ],
          rows: [
            [
              String(transaction_mb),
              `${answered_ms.length} of ${rounds.length}`,
              over(rounds, ({ bare_ms }) => bare_ms / 1000),
              over(answered_ms, (ms) => ms / 1000),
              over(rounds, ({ next_ms }) => next_ms / 1000),
              String(rounds.reduce((sum, { takeovers }) => sum + takeovers, 0)),
            ],
          ],
        },
      ],
    };
  },
};

async function measureRound(cluster: KeptCluster, megabytes: number): Promise<Round> {
  const path = `megabytes/${megabytes}`;
  const bare_ms = await requestOnce(cluster.bare_port, path);
  const { primary, epoch } = await cluster.placement();
  const kept_ms = await requestOnce(primary.front, path).catch(() => undefined);
  const next_ms = await requestOnce(primary.front, 'write');
  return { bare_ms, kept_ms, next_ms, takeovers: (await cluster.placement()).epoch - epoch };
}

/** Milliseconds from connecting until the response. */
async function requestOnce(port: number, path: string): Promise<number> {
  const from_ms = performance.now();
  const visitor = await ProgramClient.open(port);
  await visitor.ask(path).finally(() => visitor.close());
  return performance.now() - from_ms;
}
