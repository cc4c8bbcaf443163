/** The steady writer of the `large-state` measurement, and the sampler of its resources. */
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client } from '../../clients/typescript/client.js';
import { hasCode } from '../../src/common/errors.js';
import { peak_rss_bytes } from '../proc.js';
import { BenchError, pause, until } from '../wait.js';
import type { LedgerCluster, Machine } from './ledger-cluster.js';

const WRITE_INTERVAL_MS = 40;
const SAMPLE_INTERVAL_MS = 200;

/** Increments a counter, one request at a time, and checks each response. */
export class SteadyWriter {
  acknowledged = 0;
  #longest_ms = 0;
  #is_stopped = false;
  #failure: Error | undefined;
  readonly #running: Promise<void>;

  constructor(private readonly client: Client) {
    this.#running = this.#run().catch((error: unknown) => {
      this.#failure = error instanceof Error ? error : new Error(String(error));
    });
  }

  async #run(): Promise<void> {
    while (!this.#is_stopped) {
      const sent_ms = performance.now();
      const { value } = await this.client.request('add writer');
      this.#longest_ms = Math.max(this.#longest_ms, performance.now() - sent_ms);
      if (value !== String(++this.acknowledged)) {
        throw new BenchError(`write ${this.acknowledged} has received the response "${value}"`);
      }
      await pause(WRITE_INTERVAL_MS);
    }
  }

  /** Waits until a request that is sent from now on has its response. */
  async served(timeout_ms: number): Promise<void> {
    const count = this.acknowledged + 2;
    await until('a response to the writer', timeout_ms, () => {
      if (this.#failure !== undefined) throw this.#failure;
      return this.acknowledged >= count || undefined;
    });
  }

  /** Returns the longest latency since the last call. */
  takeLongest_ms(): number {
    const longest_ms = this.#longest_ms;
    this.#longest_ms = 0;
    return longest_ms;
  }

  /** Waits for the pending request, so that `acknowledged` is the counter's final value. */
  async finish(): Promise<void> {
    this.#is_stopped = true;
    await this.#running;
    if (this.#failure !== undefined) throw this.#failure;
  }
}

/** The highest values of any one node. */
export interface Peaks {
  readonly memory_bytes: number;
  readonly disk_bytes: number;
  /** Includes those that are being saved or received. */
  readonly snapshots: number;
}

/** Samples all machines, and returns the function that ends the period. */
export function watchPeaks({ machines }: LedgerCluster): () => Peaks {
  const peaks = { memory_bytes: 0, disk_bytes: 0, snapshots: 0 };
  // This resets the kernel's record of the highest resident memory.
  for (const { node } of machines) if (node.running) writeFileSync(`/proc/${node.pid}/clear_refs`, '5');
  const sample = (): void => {
    for (const machine of machines) {
      const files = filesOf(machine);
      const bytes = files.reduce((sum, file) => sum + allocated_bytes(join(machine.home, file)), 0);
      peaks.memory_bytes = Math.max(peaks.memory_bytes, peak_rss_bytes(machine.node.pid));
      peaks.disk_bytes = Math.max(peaks.disk_bytes, bytes);
      peaks.snapshots = Math.max(peaks.snapshots, files.filter((file) => file.endsWith('.app')).length);
    }
  };
  const timer = setInterval(sample, SAMPLE_INTERVAL_MS);
  return () => {
    clearInterval(timer);
    sample();
    return peaks;
  };
}

/** A directory may disappear during the walk, and the sample is then skipped. */
function filesOf({ home }: Machine): string[] {
  try {
    return readdirSync(home, { recursive: true, encoding: 'utf8' });
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return [];
    throw error;
  }
}

function allocated_bytes(path: string): number {
  return (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0) * 512;
}
