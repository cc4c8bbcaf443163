/** The clients of the program. Each repeats a record until it is acknowledged, and then sends the next. */
import { setTimeout as pause } from 'node:timers/promises';
import { HttpClient } from '../../faults/support/program-cluster.js';
import { eventually } from '../../../support/process.js';
import type { Report } from '../report.js';
import { streamsOf, type Stream, type Workload } from './workload.js';

const RETRY_DELAY_MS = 100;

export class Load {
  readonly streams: readonly Stream[];
  /** The number of attempts that have failed. */
  retries = 0;
  readonly #latencies_ms: number[] = [];
  #is_paused = false;
  #in_flight = 0;
  #last_response_ms = performance.now();
  #longest_gap_ms = 0;

  /** The clients run until the process exits. */
  constructor(
    private readonly workload: Workload,
    urls: readonly string[],
    private readonly report: Report,
  ) {
    this.streams = streamsOf(workload.kinds);
    for (const [i, stream] of this.streams.entries()) void this.#write(stream, new HttpClient(urls, i));
  }

  async #write(stream: Stream, client: HttpClient): Promise<never> {
    for (;;) {
      while (this.#is_paused) await pause(RETRY_DELAY_MS);
      const began_ms = performance.now();
      this.#in_flight++;
      for (const loss of await this.#append(client, stream)) this.report.violation(loss);
      this.#in_flight--;
      stream.acknowledged++;
      const now_ms = performance.now();
      this.#latencies_ms.push(now_ms - began_ms);
      this.#longest_gap_ms = Math.max(this.#longest_gap_ms, now_ms - this.#last_response_ms);
      this.#last_response_ms = now_ms;
      if (stream.pause_ms > 0) await pause(stream.pause_ms);
    }
  }

  async #append(client: HttpClient, stream: Stream): Promise<string[]> {
    for (;;) {
      const losses = await this.workload.append(client, stream).catch(() => undefined);
      if (losses !== undefined) return losses;
      this.retries++;
      await pause(RETRY_DELAY_MS);
    }
  }

  /** The number of acknowledged writes of each kind. */
  totals(): Map<string, number> {
    const totals = new Map<string, number>();
    for (const { kind, acknowledged } of this.streams) {
      totals.set(kind, (totals.get(kind) ?? 0) + acknowledged);
    }
    return totals;
  }

  /** The latencies since the previous call, including retries. */
  takeLatencies(): number[] {
    return this.#latencies_ms.splice(0);
  }

  /** The longest time without any acknowledgement since the previous call. */
  takeOutage_ms(): number {
    const outage_ms = Math.max(this.#longest_gap_ms, performance.now() - this.#last_response_ms);
    this.#longest_gap_ms = 0;
    return outage_ms;
  }

  async untilServed(): Promise<void> {
    const before = this.totals();
    const hasAdvanced = (): true | undefined =>
      [...this.totals()].every(([kind, count]) => count > before.get(kind)!) || undefined;
    await eventually('a write of each kind', hasAdvanced);
  }

  /** Resolves when every record that was sent is acknowledged, so that the expected data is known exactly. */
  async pause(): Promise<void> {
    this.#is_paused = true;
    await eventually('the responses to all requests', () => this.#in_flight === 0 || undefined);
  }

  resume(): void {
    this.#is_paused = false;
    this.#last_response_ms = performance.now();
  }
}
