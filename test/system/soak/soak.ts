import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeKvRequest } from '../../../clients/typescript/index.js';
import { must } from '../../support/violation.js';
import { expectInOrder, Load } from '../faults/support/load.js';
import { within } from '../../net/support.js';
import { Cluster } from '../../support/cluster.js';
import { PROJECT } from '../../support/process.js';
import { SeededRandom } from '../../support/random.js';
import { Audit, expectOnce } from './audit.js';
import { CLIENT_FAULTS } from './client-faults.js';
import { SoakClient, type Unresolved } from './client.js';
import { ResourceMonitor, type Health } from './health.js';
import { lane, World } from './nemesis.js';
import type { SoakOptions } from './options.js';
import { PROCESS_FAULTS } from './process-faults.js';
import { Report } from './report.js';
import { runSoak, type Step, type Workload } from './runner.js';
import { periodLine, Totals } from './totals.js';

/** The bundled key-value application. */
const KV_APP = `'${process.execPath}' '${PROJECT}dist/clients/typescript/kvapp.js'`;

/** Small, so that a minute fills several. */
const SEGMENT_BYTES = 1024 * 1024;

/** The time limit for responses after healing. It covers elections, catch-up and replay. */
const RESPONSE_TIMEOUT_MS = 30_000;

/** The number of concurrent process faults, on different nodes. */
const PROCESS_LANES = 2;

/** Few enough that clients conflict. */
const KEYS = 8;

/** The mean pause between two operations of a client whose history is checked. */
const PACE_MS = 60;

/** The limit of requests in flight of the steady writer. */
const STEADY_IN_FLIGHT = 48;

/** The results of one period. */
export interface Period {
  readonly number: number;
  readonly faults: ReadonlyMap<string, number>;
  readonly acknowledged: number;
  readonly abandoned: number;
  readonly refused: number;
  readonly lost_sessions: number;
  /** From the end of all faults until all nodes follow one leader, and until the first response. */
  readonly leader_ms: number;
  readonly answer_ms: number;
  readonly health: Health;
  /** Entries chosen since the beginning, and among them no-ops and requests that had been executed before. */
  readonly entries: number;
  readonly no_ops: number;
  readonly duplicates: number;
}

/** A key-value store whose log is audited after each period of faults. */
class AuditedStore {
  readonly #audit = new Audit();
  readonly #unresolved: Unresolved = { abandoned: 0, lost_sessions: 0 };
  readonly #world: World;
  readonly #monitor: ResourceMonitor;
  readonly #randoms: SeededRandom[];
  /** They keep their sessions across periods. The last one reads all keys at the end of a period. */
  readonly #clients: SoakClient[];
  readonly #writer: SoakClient;
  #previous: Load | undefined;

  constructor(
    readonly cluster: Cluster,
    readonly options: SoakOptions,
    has_strace: boolean,
  ) {
    const { seed, clients } = options;
    this.#world = new World(cluster, has_strace);
    this.#monitor = new ResourceMonitor(cluster);
    this.#randoms = Array.from({ length: PROCESS_LANES + 1 }, (_, i) => new SeededRandom(seed + i));
    this.#clients = Array.from(
      { length: clients + 1 },
      (_, i) => new SoakClient(cluster.servers, this.#unresolved, new SeededRandom(seed ^ ((i + 1) << 16))),
    );
    this.#writer = new SoakClient(cluster.servers, this.#unresolved);
  }

  begin(): Promise<void> {
    return this.#monitor.begin();
  }

  /** Runs `action` under load, and checks the healed cluster. */
  async period(number: number, action: Step['action']): Promise<Period> {
    Object.assign(this.#unresolved, { abandoned: 0, lost_sessions: 0 });
    const [load, steady] = this.#startLoads(number);
    await action();
    const faults = this.#world.counts;
    const { leader_ms, answer_ms } = await this.#healed();
    await within(Promise.all([load.stop(), steady.stop()]), 'the outstanding responses', RESPONSE_TIMEOUT_MS);
    const acknowledged = await this.#check(load, steady);
    const refused = load.refused.length + steady.refused.length;
    const count = [...faults.values()].reduce((sum, each) => sum + each, 0);
    const { checked: entries, no_ops, duplicates, value_length } = this.#audit;
    const health = await this.#monitor.check(count, entries, value_length);
    return {
      ...{ number, faults, acknowledged, refused, ...this.#unresolved, leader_ms, answer_ms },
      ...{ health, entries, no_ops, duplicates },
    };
  }

  /** Checks that no log has changed since it was read. */
  async finish(): Promise<void> {
    for (const node of this.cluster.nodes) await this.#audit.readAgain(this.cluster, node);
  }

  /** Starts the clients whose history is checked, and a writer with many requests in one session. */
  #startLoads(period: number): [Load, Load] {
    const { seed, clients, steady_per_s } = this.options;
    const common = { seed: seed + (period << 8), keys: KEYS };
    return [
      new Load({
        ...common,
        key_prefix: `${period}/`,
        client: (i) => this.#clients[i]!,
        clients,
        pace_ms: PACE_MS,
      }),
      new Load({
        ...common,
        key_prefix: 'steady/',
        client: () => this.#writer,
        clients: STEADY_IN_FLIGHT,
        put_share: 1,
        pace_ms: (STEADY_IN_FLIGHT * 1000) / steady_per_s,
      }),
    ];
  }

  /** Injects faults for one period. Each fault repairs itself. */
  async injectFaults(): Promise<void> {
    const { period_ms, faults_per_period } = this.options;
    this.#world.begin();
    const timer = setTimeout(() => this.#world.end(), period_ms);
    const enough = (): boolean =>
      [...this.#world.counts.values()].reduce((sum, each) => sum + each, 0) >= faults_per_period;
    try {
      await Promise.all(
        this.#randoms.map((random, i) =>
          lane(this.#world, i < PROCESS_LANES ? PROCESS_FAULTS : CLIENT_FAULTS, random, enough),
        ),
      );
    } finally {
      clearTimeout(timer);
      this.#world.end();
    }
  }

  /** Waits until all nodes follow one leader and a request is served. */
  async #healed(): Promise<{ leader_ms: number; answer_ms: number }> {
    const began_ms = performance.now();
    this.#world.expectNoDeaths();
    const { nodes } = this.cluster;
    for (const node of nodes) must(node.running, `${node.name} does not run after all faults have ended`);
    await this.cluster.leader(nodes);
    const leader_ms = performance.now() - began_ms;
    const request = encodeKvRequest({ op: 'get', key: 'probe' });
    await this.cluster.client().request(request, { timeout_ms: RESPONSE_TIMEOUT_MS });
    return { leader_ms, answer_ms: performance.now() - began_ms };
  }

  /** Compares the logs of all nodes with each other and with the responses. Returns the number of responses. */
  async #check(load: Load, steady: Load): Promise<number> {
    // The keys of the previous period must have survived this one.
    const loads = this.#previous === undefined ? [load, steady] : [this.#previous, load, steady];
    this.#previous = load;
    for (const one of loads) await one.readAll();
    const acknowledged = loads.flatMap((one) => one.acknowledged.splice(0));
    const count = await this.cluster.settled(this.cluster.nodes);
    expectOnce(acknowledged, await this.#audit.read(this.cluster, count));
    expectInOrder(acknowledged);
    await this.options.checkHistory(load.history);
    this.#world.expectNoDeaths();
    return acknowledged.length;
  }

  close(): void {
    this.#world.end();
    for (const client of [...this.#clients, this.#writer]) client.close();
  }
}

/** Whether system calls can be made to fail here. */
export function hasStrace(): boolean {
  return spawnSync('strace', ['-qq', '-o', '/dev/null', 'true']).status === 0;
}

/**
 * Runs a cluster under faults and load. After a failed check it prints the directory with the nodes' files
 * and logs, and rejects.
 */
export async function soak(options: SoakOptions): Promise<Totals> {
  const strace = hasStrace();
  if (!strace) options.print('skipped: slow-disk and failing-disk, because strace is not available');
  const flags = ['--segment-bytes', String(SEGMENT_BYTES)];
  const cluster = await Cluster.started({ nodes: options.nodes, app: KV_APP, default_times: true, flags });
  const endAll = (): void => cluster.running.forEach((node) => node.process.signal('SIGKILL'));
  process.once('exit', endAll);
  const store = new AuditedStore(cluster, options, strace);
  const report = new Report(cluster.directory, options.print);
  const totals = new Totals();
  const workload: Workload = {
    async start() {
      await cluster.leader();
      await store.begin();
    },
    async perform({ action }) {
      const period = await store.period(totals.periods.length + 1, action);
      totals.add(period);
      report.print(periodLine(period));
    },
    async stop(has_failed) {
      store.close();
      await (has_failed ? keepEvidence(cluster, report.errors[0]) : cluster.release());
      process.removeListener('exit', endAll);
    },
  };
  const faults: Step = { name: 'faults', action: () => store.injectFaults() };
  await runSoak(
    {
      minutes: (options.periods * options.period_ms) / 60_000,
      workload,
      steps: () => Array.from({ length: options.periods }, () => faults),
      checks: [{ name: 'reading the logs again', action: () => store.finish() }],
    },
    report,
  );
  if (report.errors.length === 0) return totals;
  report.print(`FAILED with seed ${options.seed}; the nodes' files and logs are in ${cluster.directory}`);
  throw report.errors[0];
}

/** Stops the nodes, and keeps their files and logs. */
async function keepEvidence(cluster: Cluster, error: unknown): Promise<void> {
  const { output } = cluster;
  await cluster.release({ keeping_files: true });
  const reason = error instanceof Error ? (error.stack ?? error.message) : String(error);
  await writeFile(join(cluster.directory, 'output.log'), output);
  await writeFile(join(cluster.directory, 'failure.txt'), `${reason}\n`);
}
