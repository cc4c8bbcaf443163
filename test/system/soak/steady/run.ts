/**
 * Looks for leaks. The soak tests restart nodes, which frees whatever they have accumulated, so this run has no faults.
 * It repeats everything else as often as it can: writes, connections, snapshots, uploads and requests for the status.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describeError } from '../../../../src/common/errors.js';
import { newKeyLine } from '../../../../src/keys/cluster-key.js';
import { credentialsFile } from '../../../../src/keys/credentials-file.js';
import { parseKeyring } from '../../../../src/keys/keyring.js';
import { Cluster } from '../../../support/cluster.js';
import { testToken } from '../../../support/keyed.js';
import { Minio, S3_ENV } from '../../../support/minio.js';
import { Violation } from '../../../support/violation.js';
import type { Report } from '../report.js';
import { LeakCheck } from '../leak-check.js';
import { MachineReader } from '../readings.js';
import { runSoak, type IsBefore, type Step, type Workload } from '../runner.js';
import { application, database, directory, type Service, type Writer } from './services.js';

export interface Mode {
  /** Two nodes get a tiebreaker. */
  readonly nodes: number;
  readonly install: (cluster: Cluster) => Service | Promise<Service>;
}

export const MODES = {
  app: { nodes: 3, install: application },
  directory: { nodes: 3, install: directory },
  file: { nodes: 3, install: database },
  pair: { nodes: 2, install: directory },
};

export interface Options {
  readonly mode: Mode;
  readonly reading_interval_ms: number;
  readonly minutes: number;
  readonly rate: number;
}

const CLIENTS = 12;
const SNAPSHOT_FLAGS = ['--snapshot-log-bytes', String(2 ** 20)];
const MONITORED_ROUTES = ['/metrics', '/status', '/cluster', '/readyz'];

export async function runSteadyLoad(
  options: Options,
  report: Report,
  interruption?: AbortSignal,
): Promise<void> {
  const { nodes } = options.mode;
  const cluster = await Cluster.create({ nodes, default_times: true, flags: SNAPSHOT_FLAGS, env: S3_ENV });
  const workload = new SteadyLoad(cluster, options, report);
  const steps = (isBefore: IsBefore): Step[] => [
    { name: 'no faults', action: () => workload.monitor(() => isBefore(1)) },
  ];
  const checks = [workload.leaks, { name: 'the snapshots', action: () => workload.checkSnapshots() }];
  await runSoak({ minutes: options.minutes, workload, steps, checks }, report, interruption);
}

/** The nodes and clients that start from now on have a key, as the manual recommends. */
export function useClusterKey(parent: string): void {
  const key = newKeyLine();
  const client = credentialsFile(parseKeyring(key, 'the key'), {
    name: 'steady',
    role: 'operate',
    ends_s: 0,
  });
  for (const [variable, text] of Object.entries({ PAXOSD_KEY_FILE: key, PAXOSD_CLIENT: client })) {
    const path = join(parent, variable.toLowerCase());
    writeFileSync(path, text, { mode: 0o600 });
    process.env[variable] = path;
  }
}

function backupFlags(cluster: Cluster, minio: Minio | undefined): string[] {
  if (minio !== undefined) {
    return ['--backup-to', minio.url('steady'), '--backup-unencrypted', '--tiebreaker'];
  }
  const path = join(cluster.directory, 'backup');
  mkdirSync(path);
  return ['--backup-to', path];
}

class SteadyLoad implements Workload {
  readonly leaks: LeakCheck;
  #service: Service | undefined;
  #minio: Minio | undefined;
  #writes = 0;
  #retries = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly options: Options,
    private readonly report: Report,
  ) {
    this.leaks = new LeakCheck(report);
  }

  async start(): Promise<void> {
    const { nodes, install } = this.options.mode;
    if (nodes === 2) this.#minio = await Minio.start();
    this.#service = await install(this.cluster);
    const backup = backupFlags(this.cluster, this.#minio);
    await Promise.all(this.#service.machines.map(({ node, flags }) => node.start(...flags, ...backup)));
    for (const node of this.cluster.nodes) await node.until('readiness', ({ ready }) => ready);
  }

  async perform({ action }: Step): Promise<void> {
    const end = new AbortController();
    const clients = Array.from({ length: CLIENTS }, (_, number) =>
      this.#load(this.#service!.writer(number), end.signal),
    );
    try {
      await action();
    } finally {
      end.abort();
      await Promise.all(clients);
    }
  }

  async stop(): Promise<void> {
    this.report.append('nodes.log', this.cluster.output);
    await this.cluster.release();
    await this.#minio?.stop();
  }

  async monitor(hasTime: () => boolean): Promise<void> {
    const { reading_interval_ms } = this.options;
    const { machines } = this.#service!;
    const readers = machines.map(
      ({ node, directories }, i) => new MachineReader(`node ${i}`, node.process.pid, directories),
    );
    while (hasTime()) {
      const writes_before = this.#writes;
      await pause(reading_interval_ms);
      // A cluster that does not serve would level off too.
      if (hasTime() && this.#writes === writes_before) {
        this.report.violation(`no write was acknowledged for ${reading_interval_ms} ms`);
      }
      for (const { node } of machines) {
        for (const route of MONITORED_ROUTES) await node.request(route, { token: testToken() });
      }
      await this.leaks.read(readers, { writes: this.#writes });
    }
  }

  checkSnapshots(): void {
    const snapshots = this.cluster.nodes.flatMap((node) => node.process.log('snapshot')).length;
    this.report.print(`${this.#writes} writes, ${this.#retries} retries, ${snapshots} snapshots`);
    if (snapshots < this.options.minutes) this.report.violation('fewer than one snapshot a minute');
  }

  async #load(writer: Writer, end: AbortSignal): Promise<void> {
    while (!end.aborted) {
      const interval = pause((1_000 * CLIENTS) / this.options.rate);
      try {
        await writer.write();
        this.#writes++;
      } catch (error) {
        if (error instanceof Violation) this.report.violation(error.message);
        this.report.append('retries.log', `${describeError(error)}\n`);
        this.#retries++;
      }
      await interval;
    }
    writer.close?.();
  }
}
