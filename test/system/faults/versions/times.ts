/**
 * Measures client latency during application upgrades. Run it manually on an idle machine:
 *
 * `node dist/test/system/faults/versions/times.js [TAKEOVERS] [STATE_KIB] [--steps]`
 *
 * Each upgrade is a rolling restart. `--steps` prints the nodes' logs around each cutover.
 */
import { encodeKvRequest, type Client } from '../../../../clients/typescript/index.js';
import { Cluster, type TestNode } from '../../../support/cluster.js';
import { PROJECT } from '../../../support/process.js';

const words = process.argv.slice(2);
const [takeovers = 10, state_kib = 1024] = words.filter((word) => !word.startsWith('-')).map(Number);

const CLIENTS = 8;
const VALUE_KIB = 16;

/** Log lines within this margin of the longest wait are printed. */
const AROUND_MS = 100;

interface Wait {
  readonly from_ms: number;
  readonly ms: number;
}

/** Clients that send sequential puts. */
class Work {
  #longest: Wait = { from_ms: 0, ms: 0 };
  #answers = 0;
  readonly errors: string[] = [];
  #is_over = false;

  constructor(clients: readonly Client[]) {
    for (const [i, client] of clients.entries()) void this.#run(client, i);
  }

  async #run(client: Client, number: number): Promise<void> {
    for (let i = 0; !this.#is_over; i++) {
      const [from_ms, start_ms] = [Date.now(), performance.now()];
      await client
        .request(encodeKvRequest({ op: 'put', key: `client ${number}`, value: String(i) }))
        .catch((error: unknown) => this.errors.push(String(error)));
      const ms = performance.now() - start_ms;
      this.#answers++;
      if (ms > this.#longest.ms) this.#longest = { from_ms, ms };
    }
  }

  /** Returns and resets the longest wait. */
  takeLongest(): Wait {
    const longest = this.#longest;
    this.#longest = { from_ms: 0, ms: 0 };
    return longest;
  }

  /** Waits for about 20 further responses per client. */
  async more(): Promise<void> {
    const goal = this.#answers + 20 * CLIENTS;
    while (this.#answers < goal) await new Promise((resolve) => setTimeout(resolve, 20));
  }

  stop(): void {
    this.#is_over = true;
  }
}

const flagsOf = (version: number): string[] => {
  const program = `${PROJECT}dist/clients/typescript/kvapp.js`;
  return ['--app', `'${process.execPath}' '${program}'`, '--app-version', `v${version}`];
};

async function restart(node: TestNode, version: number): Promise<void> {
  await node.process.end('SIGTERM');
  await node.start(...flagsOf(version));
}

function printSteps(all: Cluster, { from_ms, ms }: Wait): void {
  const lines = all.nodes.flatMap((node, i) =>
    node.incarnations.flatMap((incarnation) =>
      incarnation.log().map((line) => ({ ...line, node: i + 1, at: Number(line['time']) - from_ms })),
    ),
  );
  const near = lines.filter(({ at }) => at > -AROUND_MS && at < ms + AROUND_MS);
  for (const { at, node, code, msg } of near.toSorted((a, b) => a.at - b.at)) {
    process.stdout.write(`  ${String(at).padStart(5)} ms  ${node} ${code}: ${msg}\n`);
  }
}

async function takeOver(
  all: Cluster,
  work: Work,
  version: number,
): Promise<readonly [takeover: Wait, rest: Wait]> {
  const { leader, followers } = await all.roles();
  const [first, second] = followers as [TestNode, TestNode];
  await restart(first, version);
  await first.until('a standby application', ({ app }) => app.state === 'connected');
  await work.more();
  const before = work.takeLongest();
  await restart(second, version);
  await leader.process.logged('version', ({ msg }) => msg.includes(`version v${version} `));
  await all.leader();
  await work.more();
  const takeover = work.takeLongest();
  await restart(leader, version);
  await work.more();
  const after = work.takeLongest();
  return [takeover, before.ms > after.ms ? before : after];
}

const all = await Cluster.started({
  nodes: 3,
  default_times: true,
  segment_bytes: 16 * 1024 * 1024,
  flags: ['--app-on', 'all', ...flagsOf(0)],
});
try {
  const filler = all.client();
  for (let i = 0; i < state_kib / VALUE_KIB; i++) {
    await filler.request(
      encodeKvRequest({ op: 'put', key: `fill ${i}`, value: 'x'.repeat(VALUE_KIB * 1024) }),
    );
  }
  const work = new Work(Array.from({ length: CLIENTS }, () => all.client()));
  await work.more();
  const times: number[] = [];
  for (let version = 1; version <= takeovers; version++) {
    const [takeover, rest] = await takeOver(all, work, version);
    times.push(takeover.ms);
    process.stdout.write(
      `takeover ${version}: ${takeover.ms.toFixed(0)} ms; restarts: ${rest.ms.toFixed(0)} ms\n`,
    );
    if (words.includes('--steps')) printSteps(all, takeover);
  }
  work.stop();
  const sorted = times.toSorted((a, b) => a - b);
  const at = (share: number): string => (sorted[Math.floor(share * (sorted.length - 1))] ?? 0).toFixed(0);
  process.stdout.write(
    `longest waits: p50 ${at(0.5)}, p90 ${at(0.9)}, most ${at(1)} ms; ${work.errors.length} errors\n`,
  );
  for (const error of new Set(work.errors)) process.stdout.write(`${error}\n`);
} finally {
  await all.release();
}
process.exit(0);
