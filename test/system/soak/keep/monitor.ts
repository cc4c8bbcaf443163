/** Records the resources of each machine and the performance of the cluster once a minute. */
import { statfsSync } from 'node:fs';
import { loadavg } from 'node:os';
import { cpu_us, rss_bytes } from '../../../../bench/proc.js';
import { figure, quantile } from '../../../../bench/stats.js';
import { openFilesOf } from '../../../../src/process/processes.js';
import type { Machine } from './deployment.js';
import type { Load } from './load.js';
import type { Report } from '../report.js';

/** The disk usage rises and falls between snapshots, so a sample has the peak of several readings. */
const READING_INTERVAL_MS = 5_000;
const READINGS_PER_SAMPLE = 12;

const MIB = 2 ** 20;

const RESOURCES = [
  'disk_mib',
  'node_mib',
  'replica_mib',
  'backup_mib',
  'node_fds',
  'replica_fds',
  'backup_fds',
  'program_fds',
] as const;
type Resource = (typeof RESOURCES)[number];
export type Usage = Record<Resource, number>;

export interface Sample {
  readonly minute: number;
  readonly writes_per_s: number;
  readonly median_ms: number;
  readonly p99_ms: number;
  /** Of all nodes, with their replica and backup processes. */
  readonly cpu_ms_per_write: number;
  readonly load_average: number;
  readonly machines: readonly Usage[];
}

function sum(pids: readonly number[], measure: (pid: number) => number): number {
  return pids.reduce((total, pid) => total + measure(pid), 0);
}

function descriptorsOf(pid: number): number {
  return openFilesOf(pid)?.length ?? 0;
}

function peakOf(readings: readonly Usage[]): Usage {
  const peaks = RESOURCES.map((name) => [
    name,
    Math.round(Math.max(...readings.map((usage) => usage[name]))),
  ]);
  return Object.fromEntries(peaks) as Usage;
}

export class Monitor {
  readonly samples: Sample[] = [];
  readonly #readings: Usage[][] = [];
  readonly #previous_cpu_us = new Map<number, number>();
  #cpu_us = 0;
  #began_ms = performance.now();
  readonly #timer = setInterval(() => this.#read(), READING_INTERVAL_MS);

  constructor(
    private readonly machines: readonly Machine[],
    private readonly load: Load,
    private readonly report: Report,
  ) {}

  stop(): void {
    clearInterval(this.#timer);
  }

  #read(): void {
    this.#readings.push(this.machines.map((machine) => this.#readMachine(machine)));
    if (this.#readings.length === READINGS_PER_SAMPLE) this.#recordSample();
  }

  #readMachine(machine: Machine): Usage {
    const { node, replica, backup, program } = machine.pids();
    for (const pid of [...node, ...replica, ...backup]) {
      const total_us = cpu_us(pid);
      this.#cpu_us += Math.max(0, total_us - (this.#previous_cpu_us.get(pid) ?? 0));
      this.#previous_cpu_us.set(pid, total_us);
    }
    const { blocks, bfree, bsize } = statfsSync(machine.directory);
    return {
      disk_mib: ((blocks - bfree) * bsize) / MIB,
      node_mib: sum(node, rss_bytes) / MIB,
      replica_mib: sum(replica, rss_bytes) / MIB,
      backup_mib: sum(backup, rss_bytes) / MIB,
      node_fds: sum(node, descriptorsOf),
      replica_fds: sum(replica, descriptorsOf),
      backup_fds: sum(backup, descriptorsOf),
      program_fds: sum(program, descriptorsOf),
    };
  }

  #recordSample(): void {
    const readings = this.#readings.splice(0);
    const machines = this.machines.map((_, i) => peakOf(readings.map((reading) => reading[i]!)));
    const latencies_ms = this.load.takeLatencies();
    const figures = {
      minute: this.samples.length + 1,
      writes_per_s: (1_000 * latencies_ms.length) / (performance.now() - this.#began_ms),
      median_ms: quantile(latencies_ms, 0.5),
      p99_ms: quantile(latencies_ms, 0.99),
      cpu_ms_per_write: this.#cpu_us / 1_000 / latencies_ms.length,
      load_average: loadavg()[0]!,
    };
    this.#cpu_us = 0;
    this.#began_ms = performance.now();
    const sample = { ...figures, machines };
    this.samples.push(sample);
    this.report.append('samples.jsonl', `${JSON.stringify(sample)}\n`);
    const columns = [
      ...Object.entries(figures).map(([name, value]) => `${name} ${figure(value)}`),
      ...RESOURCES.map((name) => `${name} ${machines.map((usage) => usage[name]).join('/')}`),
    ];
    this.report.print(columns.join(', '));
  }
}
