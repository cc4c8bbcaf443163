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
import type { Report } from '../keep/report.js';
import { compareThirds, type Reading } from './levels.js';
import { MachineReader } from './readings.js';
import { application, database, directory, type Service, type Writer } from './services.js';

export const MODES = {
  app: { nodes: 3, install: application },
  directory: { nodes: 3, install: directory },
  file: { nodes: 3, install: database },
  pair: { nodes: 2, install: directory },
};

export interface Options {
  readonly mode: keyof typeof MODES;
  readonly minutes: number;
  readonly rate: number;
}

const CLIENTS = 12;
const READING_INTERVAL_MS = 10_000;
const SNAPSHOT_FLAGS = ['--snapshot-log-bytes', String(2 ** 20)];
const MONITORED_ROUTES = ['/metrics', '/status', '/cluster', '/readyz'];

export async function runSteadyLoad(
  options: Options,
  report: Report,
  interruption: AbortSignal,
): Promise<void> {
  useClusterKey(report.directory);
  const { nodes, install } = MODES[options.mode];
  const cluster = await Cluster.create({ nodes, default_times: true, flags: SNAPSHOT_FLAGS, env: S3_ENV });
  let minio: Minio | undefined;
  try {
    if (options.mode === 'pair') minio = await Minio.start();
    const service = await install(cluster);
    const backup = backupFlags(cluster, minio);
    await Promise.all(service.machines.map(({ node, flags }) => node.start(...flags, ...backup)));
    for (const node of cluster.nodes) await node.until('readiness', ({ ready }) => ready);
    await new SteadyRun(service, options, report, interruption).run();
  } finally {
    report.append('nodes.log', cluster.output);
    await cluster.release();
    await minio?.stop();
  }
}

/** The nodes and clients that start from now on have a key, as the manual recommends. */
function useClusterKey(parent: string): void {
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
  if (minio !== undefined) return ['--backup-to', minio.url('steady'), '--tiebreaker'];
  const path = join(cluster.directory, 'backup');
  mkdirSync(path);
  return ['--backup-to', path];
}

class SteadyRun {
  readonly #began_ms = performance.now();
  #writes = 0;
  #retries = 0;

  constructor(
    private readonly service: Service,
    private readonly options: Options,
    private readonly report: Report,
    private readonly interruption: AbortSignal,
  ) {}

  #isRunning(): boolean {
    return !this.interruption.aborted && performance.now() < this.#began_ms + this.options.minutes * 60_000;
  }

  async run(): Promise<void> {
    const clients = Array.from({ length: CLIENTS }, (_, number) => this.#load(this.service.writer(number)));
    const [readings] = await Promise.all([this.#monitor(), ...clients]);
    for (const { text, is_level } of compareThirds(readings)) {
      if (is_level) this.report.print(text);
      else this.report.violation(text);
    }
    const snapshots = this.service.machines.flatMap(({ node }) => node.process.log('snapshot')).length;
    this.report.print(`${this.#writes} writes, ${this.#retries} retries, ${snapshots} snapshots`);
    if (snapshots < this.options.minutes) this.report.violation('fewer than one snapshot a minute');
  }

  async #load(writer: Writer): Promise<void> {
    while (this.#isRunning()) {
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

  async #monitor(): Promise<Reading[]> {
    const { machines } = this.service;
    const readers = machines.map(
      ({ node, directories }, i) => new MachineReader(`node ${i}`, node.process.pid, directories),
    );
    const readings: Reading[] = [];
    while (this.#isRunning()) {
      const writes_before = this.#writes;
      await pause(READING_INTERVAL_MS);
      // A cluster that does not serve would level off too.
      if (this.#isRunning() && this.#writes === writes_before) {
        this.report.violation(`no write was acknowledged for ${READING_INTERVAL_MS} ms`);
      }
      for (const { node } of machines) {
        for (const route of MONITORED_ROUTES) await node.request(route, { token: testToken() });
      }
      const reading = (await Promise.all(readers.map((reader) => reader.read()))).flat();
      readings.push(reading);
      this.report.append('readings.jsonl', `${JSON.stringify({ writes: this.#writes, reading })}\n`);
    }
    return readings;
  }
}
