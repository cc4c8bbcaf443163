/** Runs a slow application through overload, faults and upgrades (test/testing.md, "Soak test with versions"). */
import { mkdir } from 'node:fs/promises';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from '../../../../clients/typescript/index.js';
import { Cluster } from '../../../support/cluster.js';
import { SeededRandom } from '../../../support/random.js';
import { must } from '../../../support/violation.js';
import { checkedOperations, expectLinearizable } from '../../faults/support/history.js';
import { EmulatedLinks, PROFILES } from '../../faults/support/emulated-links.js';
import { Network } from '../../faults/support/namespaces.js';
import { Load } from '../../faults/support/load.js';
import type { Report } from '../report.js';
import { lane, World } from '../nemesis.js';
import { PROCESS_FAULTS } from '../process-faults.js';
import { hasStrace } from '../soak.js';
import { LeakCheck } from '../leak-check.js';
import { MachineReader } from '../readings.js';
import { runSoak, type IsBefore, type Step, type Workload } from '../runner.js';
import { AuditLog } from './audit-log.js';
import { oneOffBackupOf, readRestored, takeOneOffBackup } from './backups.js';
import { CallService } from './call-service.js';
import { FileDatabase } from './file-database.js';
import { Operator } from './operator.js';
import { RowEditor } from './row-editor.js';
import { StaticTable } from './static-table.js';
import { read, Traffic } from './traffic.js';

export interface Options {
  readonly minutes: number;
  readonly upgradeFrom?: string;
}

const PERIOD_MS = 60_000;

/** The rest of the run has no faults and no restarts, which would hide a leak. */
const FAULT_SHARE = 0.75;

/**
 * The shares of the periods of faults that have a burst, and a new release of the application. Each period without a
 * release has an edited row.
 */
const BURST_PROBABILITY = 0.4;
const ROLLOUT_PROBABILITY = 0.5;

/** Each period of faults has one of these networks. The periods that measure the resources have the first. */
const NETWORKS = ['regions', 'lossy_regions', 'home', 'zones'] as const;

const NODES = 3;
const READINGS_PER_PERIOD = 6;
const CHECKED_LOAD = { clients: 6, keys: 8, pace_ms: 200 };
const FLAGS = ['--app-on', 'all', '--snapshot-log-bytes', String(1024 * 1024)];

/** Three times the default of `--backup-every`. By then the continuous backup must have the last write. */
const MAX_BACKUP_LAG_MS = 30_000;

function databaseOf({ directory }: Report, node: number): string {
  return join(directory, `database-${node}.json`);
}

class VersionedStore implements Workload {
  readonly #world: World;
  readonly #operator: Operator;
  readonly #traffic: Traffic;
  /** The last one reads all keys at the end of a period. */
  readonly #clients: Client[];
  readonly #continuous_backup: string;
  readonly #leaks: LeakCheck;
  readonly #audits: AuditLog;
  readonly #editor: RowEditor;
  #work_before_backup = 0;
  #periods = 0;
  #faults = 0;
  #previous_load: Load | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly links: EmulatedLinks,
    private readonly service: CallService,
    private readonly options: Options,
    private readonly random: SeededRandom,
    private readonly report: Report,
  ) {
    this.#world = new World(cluster, hasStrace());
    this.#continuous_backup = join(cluster.directory, 'continuous-backup');
    this.#operator = new Operator(this.#world, report, this.#continuous_backup);
    this.#leaks = new LeakCheck(report);
    // The nodes that restore the backups are appended to `cluster.nodes`, but have no peer to compare with.
    this.#audits = new AuditLog([...cluster.nodes], report);
    const tables = cluster.nodes.map((_, i) => new StaticTable(databaseOf(report, i)));
    this.#editor = new RowEditor(this.#world, tables, this.#audits, report);
    this.#traffic = new Traffic(cluster, service);
    this.#clients = Array.from({ length: CHECKED_LOAD.clients + 1 }, () => cluster.client());
  }

  async *steps(isBefore: IsBefore): AsyncIterable<Step> {
    yield { name: 'no faults', action: () => pause(PERIOD_MS / 2) };
    if (this.options.upgradeFrom !== undefined) {
      yield { name: 'upgrade of paxosd', action: () => this.#operator.upgradePaxosd() };
    }
    yield { name: 'rollout that adds the database', action: () => this.#operator.upgradeApplication(false) };
    while (isBefore(FAULT_SHARE)) yield this.#periodOfFaults();
    this.#work_before_backup = Number(await read(this.#clients[0]!, 'work-done'));
    yield { name: 'one-off backup', action: () => takeOneOffBackup(this.cluster) };
    await this.links.set(PROFILES.zones, 0);
    await this.#traffic.fillResponseCache();
    await this.links.set(PROFILES[NETWORKS[0]], 0);
    const measured_burst = this.#measuredBurst();
    while (isBefore(1)) yield measured_burst;
  }

  get checks(): Step[] {
    return [
      this.#leaks,
      { name: 'the databases and the backups', action: () => this.#checkStates() },
      { name: 'the audits', action: () => this.#audits.expectComparisons() },
      { name: 'the totals', action: () => this.report.print(`totals: ${JSON.stringify(this.#totals())}`) },
    ];
  }

  /** After a violation, the nodes' files remain. Their logs are saved in any case. */
  async stop(has_failed: boolean): Promise<void> {
    this.#world.end();
    for (const node of this.cluster.nodes) this.report.append(`${node.port}.log`, node.output);
    await this.cluster.release({ keeping_files: has_failed });
    this.service.close();
  }

  async start(): Promise<void> {
    const upgrade_from = this.options.upgradeFrom;
    await mkdir(this.#continuous_backup);
    for (const node of this.cluster.nodes) {
      if (upgrade_from !== undefined) node.script = join(upgrade_from, 'dist/src/cli/paxosd.js');
      this.#operator.install(node);
    }
    await this.cluster.start();
    await this.#operator.untilHealthy();
  }

  /** Runs `action` under load, and then checks the healed cluster. */
  async perform({ name, action }: Step): Promise<void> {
    const number = ++this.#periods;
    this.report.print(`period ${number}: ${name}`);
    const load = new Load({
      ...CHECKED_LOAD,
      client: (i) => this.#clients[i]!,
      key_prefix: `${number}/`,
      seed: this.random.seed + (number << 8),
    });
    const end = new AbortController();
    const actAndHeal = async (): Promise<void> => {
      await action();
      await this.#operator.untilHealthy();
    };
    try {
      await Promise.all([this.#traffic.sendUntil(end.signal), actAndHeal().finally(() => end.abort())]);
      await load.stop();
    } finally {
      this.#audits.read();
      // An unexpected exit also makes a fault or a wait fail, whose error would hide the cause.
      this.#world.expectNoDeaths();
    }

    for (const problem of await this.#traffic.audit()) this.report.violation(problem);
    // The keys of the previous period must have survived this one.
    for (const one of [this.#previous_load ?? [], load].flat()) {
      await one.readAll();
      await expectLinearizable(one.history);
    }
    this.#previous_load = load;
    this.report.print(`  ${load.acknowledged.length} checked responses, load average ${loadavg()[0]}`);
  }

  #periodOfFaults(): Step {
    const { random } = this;
    const actions = new Map([['faults', () => this.#injectFaults()]]);
    if (random.chance(BURST_PROBABILITY)) actions.set('burst', () => this.#traffic.burst());
    const has_rollout = random.chance(ROLLOUT_PROBABILITY);
    if (has_rollout) {
      const is_installed_first = random.chance(0.5);
      const name = is_installed_first ? 'rollout of installed files' : 'rollout node by node';
      actions.set(name, () => this.#operator.upgradeApplication(is_installed_first));
    } else {
      const delay_ms = random.below(PERIOD_MS);
      const editor_random = new SeededRandom(random.below(2 ** 31));
      const edit = (): Promise<void> => this.#editor.editAndAwaitRepair(editor_random);
      actions.set('edited row', () => pause(delay_ms).then(edit));
    }
    const network = random.pick(NETWORKS);
    const central_node = random.below(NODES);
    const runAll = async (): Promise<void> => {
      await this.links.set(PROFILES[network], central_node);
      await Promise.all([...actions.values()].map((action) => action()));
      if (!has_rollout) await this.#editor.expectEqualStates();
    };
    return { name: `${[...actions.keys()].join(', ')} on the network ${network}`, action: runAll };
  }

  async #injectFaults(): Promise<void> {
    this.#world.begin();
    const timer = setTimeout(() => this.#world.end(), PERIOD_MS);
    const random = new SeededRandom(this.random.seed + this.#periods);
    await lane(this.#world, PROCESS_FAULTS, random, () => false).finally(() => clearTimeout(timer));
    for (const count of this.#world.counts.values()) this.#faults += count;
    this.report.print(`  ${JSON.stringify(Object.fromEntries(this.#world.counts))}`);
  }

  /** Repeating this step yields readings under an equal load. */
  #measuredBurst(): Step {
    const readers = this.cluster.nodes.map(
      ({ name, process, directory }) => new MachineReader(name, process.pid, [directory]),
    );
    const measure = async (): Promise<void> => {
      for (let i = 0; i < READINGS_PER_PERIOD; i++) {
        await pause(PERIOD_MS / READINGS_PER_PERIOD);
        await this.#leaks.read(readers);
      }
    };
    return { name: 'burst', action: () => Promise.all([this.#traffic.burst(), measure()]) };
  }

  async #checkStates(): Promise<void> {
    const { cluster } = this;
    const digest = await read(this.#clients[0]!, 'digest');
    await pause(MAX_BACKUP_LAG_MS);
    await this.#operator.stopAll();
    for (const [i, { name }] of cluster.nodes.entries()) {
      const stored = new FileDatabase(databaseOf(this.report, i), {});
      must(stored.digest === digest, `the database of ${name} differs from the state that clients have read`);
    }
    const one_off = await readRestored(cluster, oneOffBackupOf(cluster), this.#operator.release);
    must(one_off.work_done >= this.#work_before_backup, 'the one-off backup lacks acknowledged work');
    const continuous = await readRestored(cluster, this.#continuous_backup, this.#operator.release);
    must(continuous.digest === digest, 'the continuous backup has another state than the cluster');
    this.report.print('the databases are equal, and both backups are complete');
  }

  #totals(): Record<string, number> {
    const work = { work_acknowledged: 0, work_refused: 0, work_unknown: 0 };
    for (const { kind } of this.#traffic.work) work[`work_${kind}`]++;
    return {
      faults: this.#faults,
      rollouts: this.#operator.release - 1,
      interventions: this.#operator.interventions,
      checked_operations: checkedOperations(),
      ...this.#traffic.totals,
      ...work,
      ...this.#editor.totals,
      ...this.#audits.totals,
    };
  }
}

export async function soak(
  options: Options,
  seed: number,
  report: Report,
  signal: AbortSignal,
): Promise<void> {
  const network = await Network.create(NODES);
  const links = await EmulatedLinks.start(network, report.directory);
  const hosts = network.hosts.map(({ address, within }, i) => ({
    address,
    within: [...within, 'env', `DATABASE=${databaseOf(report, i)}`],
  }));
  const service = new CallService();
  const flags = [...FLAGS, ...(await service.listen())];
  const cluster = await Cluster.create({ nodes: NODES, hosts, default_times: true, flags });
  report.print(`logs are in ${report.directory}, and data in ${cluster.directory}`);
  const workload = new VersionedStore(cluster, links, service, options, new SeededRandom(seed), report);
  const steps = (isBefore: IsBefore): AsyncIterable<Step> => workload.steps(isBefore);
  await runSoak({ minutes: options.minutes, workload, steps, checks: workload.checks }, report, signal);
}
