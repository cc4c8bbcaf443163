/** The clients of `streams.py`. Each repeats a record until it is acknowledged, and then sends the next. */
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { HttpClient } from '../../faults/support/program-cluster.js';
import { eventually } from '../../support/process.js';
import { SeededRandom } from '../../support/random.js';
import type { Report } from './report.js';

/** Uploads are paced, because the continuous backup retains every byte of them. */
const KINDS = {
  rollback: { clients: 16, retained: 150, max_bytes: 5_000, pause_ms: 0 },
  wal: { clients: 16, retained: 150, max_bytes: 5_000, pause_ms: 0 },
  uploads: { clients: 4, retained: 50, max_bytes: 200_000, pause_ms: 500 },
} as const;
type Kind = keyof typeof KINDS;

/** Every 50th record is 15 times the usual maximum, so that an upload needs several log entries. */
const LARGE_INTERVAL = 50;
const LARGE_FACTOR = 15;

const RETRY_DELAY_MS = 100;

export interface Stream {
  readonly kind: Kind;
  readonly name: string;
  /** The number of records that the program retains. */
  readonly retained: number;
  acknowledged: number;
}

/** The request that appends the next record. */
export function nextRequest({ kind, name, retained, acknowledged }: Stream): string {
  const number = acknowledged + 1;
  const { max_bytes } = KINDS[kind];
  const is_large = number % LARGE_INTERVAL === 0;
  const length = is_large ? LARGE_FACTOR * max_bytes : 1 + new SeededRandom(number).below(max_bytes);
  const hash = createHash('shake128', { outputLength: length }).update(`${name}/${number}/${length}`);
  return JSON.stringify({ kind, name, number, retained, data: hash.digest('base64') });
}

export class Load {
  readonly streams: readonly Stream[] = (Object.keys(KINDS) as Kind[]).flatMap((kind) => {
    const { clients, retained } = KINDS[kind];
    return Array.from({ length: clients }, (_, i) => ({
      kind,
      name: `${kind}${i}`,
      retained,
      acknowledged: 0,
    }));
  });
  /** The number of attempts that have failed. */
  retries = 0;
  readonly #latencies_ms: number[] = [];
  #is_paused = false;
  #in_flight = 0;
  #last_response_ms = performance.now();
  #longest_gap_ms = 0;

  /** The clients run until the process exits. */
  constructor(
    urls: readonly string[],
    private readonly report: Report,
  ) {
    for (const [i, stream] of this.streams.entries()) void this.#write(stream, new HttpClient(urls, i));
  }

  async #write(stream: Stream, client: HttpClient): Promise<never> {
    for (;;) {
      while (this.#is_paused) await pause(RETRY_DELAY_MS);
      const request = nextRequest(stream);
      const began_ms = performance.now();
      this.#in_flight++;
      for (const loss of await this.#send(client, request)) this.report.violation(loss);
      this.#in_flight--;
      stream.acknowledged++;
      const now_ms = performance.now();
      this.#latencies_ms.push(now_ms - began_ms);
      this.#longest_gap_ms = Math.max(this.#longest_gap_ms, now_ms - this.#last_response_ms);
      this.#last_response_ms = now_ms;
      const { pause_ms } = KINDS[stream.kind];
      if (pause_ms > 0) await pause(pause_ms);
    }
  }

  async #send(client: HttpClient, request: string): Promise<string[]> {
    for (;;) {
      const response = await client.request(request).catch(() => undefined);
      if (response !== undefined) return JSON.parse(response.value) as string[];
      this.retries++;
      await pause(RETRY_DELAY_MS);
    }
  }

  /** The number of acknowledged writes of each kind. */
  totals(): Map<Kind, number> {
    const totals = new Map<Kind, number>();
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
