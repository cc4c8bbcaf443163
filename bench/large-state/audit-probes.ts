/** The load and the observations of the `audits` measurement. They use only files, logs and `/proc`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { AgentStatus } from '../../src/index.js';
import { treeCpu_us } from '../proc.js';
import { quantile } from '../stats.js';
import { BenchError, pause, until } from '../wait.js';
import { draftEntries, hasUnfinishedSnapshot } from './events.js';
import type { LedgerCluster, Machine } from './ledger-cluster.js';

export const WRITERS = 16;

/** Even a small draft exists for longer, because the nodes poll for the verdict every 20 ms. */
const DRAFT_POLL_MS = 10;
const POLL_MS = 100;

export interface WriteWindow {
  readonly duration_ms: number;
  readonly per_second: number;
  readonly p99_ms: number;
}

/** Measures the writes that end while `period` runs. */
export type MeasureWindow = (period: () => Promise<unknown>) => Promise<WriteWindow>;

/** Runs `action` beside `WRITERS` writers, each of which waits for `pause_ms` after a response. */
export async function underWrites<T>(
  cluster: LedgerCluster,
  action: (measure: MeasureWindow) => Promise<T>,
  pause_ms = 0,
): Promise<T> {
  const client = cluster.client();
  const end = new AbortController();
  let latencies_ms: number[] = [];
  const write = async (): Promise<void> => {
    while (!end.signal.aborted) {
      const sent_ms = performance.now();
      await client.request('add other');
      latencies_ms.push(performance.now() - sent_ms);
      if (pause_ms > 0) await pause(pause_ms);
    }
  };
  const measure: MeasureWindow = async (period) => {
    const began_ms = performance.now();
    latencies_ms = [];
    await period();
    const duration_ms = performance.now() - began_ms;
    const per_second = (1000 * latencies_ms.length) / duration_ms;
    return { duration_ms, per_second, p99_ms: quantile(latencies_ms, 0.99) };
  };
  try {
    const writers = Promise.all(Array.from({ length: WRITERS }, write));
    const [result] = await Promise.all([action(measure).finally(() => end.abort()), writers]);
    return result;
  } finally {
    end.abort();
    client.close();
  }
}

/** Counts audits by their drafts, which are snapshot files without the node's part. */
export class AuditWatch implements Disposable {
  #begun = 0;
  #ended = 0;
  /** The entries of the drafts at the last poll. */
  #entries: ReadonlySet<number>;
  readonly #timer = setInterval(() => this.#poll(), DRAFT_POLL_MS);

  constructor(private readonly cluster: LedgerCluster) {
    this.#entries = new Set(cluster.members.flatMap(draftEntries));
  }

  #poll(): void {
    const entries = new Set(this.cluster.members.flatMap(draftEntries));
    const is_new = !entries.isSubsetOf(this.#entries);
    this.#entries = entries;
    if (is_new && this.#begun === this.#ended) void this.#follow();
  }

  /** Requests statuses only during an audit, so that they add little load. */
  async #follow(): Promise<void> {
    const { cluster } = this;
    this.#begun++;
    const hasEnded = (all: readonly AgentStatus[]): true | undefined =>
      !hasUnfinishedSnapshot(cluster, all) || undefined;
    // The caller's own wait reports a timeout.
    await cluster.until('the end of an audit', hasEnded).catch(() => undefined);
    this.#ended = this.#begun;
  }

  /** Waits until an audit is in progress, or has passed. `onQuiet` is called periodically before that. */
  async #begin(onQuiet: () => void, poll_ms: number): Promise<number> {
    const number = this.#ended + 1;
    const hasBegun = (): number | undefined => {
      if (this.#begun >= number) return number;
      onQuiet();
      return undefined;
    };
    return until('the start of an audit', this.cluster.options.timeout_ms, hasBegun, poll_ms);
  }

  /** Waits for the start of an audit, and resolves to its number. */
  begin(): Promise<number> {
    return this.#begin(() => undefined, DRAFT_POLL_MS);
  }

  /** Waits for the end of an audit, by default the current or the next one. */
  async end(number = this.#ended + 1): Promise<void> {
    const { timeout_ms } = this.cluster.options;
    await until('the end of an audit', timeout_ms, () => this.#ended >= number || undefined);
  }

  /** The CPU time of each machine in the next audit, including its application. The cluster must be idle. */
  async cpu_ms(machines: readonly Machine[]): Promise<number[]> {
    const sample = (): number[] => machines.map(({ node }) => treeCpu_us([node.pid]) / 1000);
    let before = sample();
    const resample = (): void => {
      before = sample();
    };
    await this.end(await this.#begin(resample, POLL_MS));
    return sample().map((cpu_ms, i) => cpu_ms - (before[i] ?? 0));
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}

/** The times from the change of a row. Between the two, the node replays the log since its last verified state. */
export interface RepairTimes {
  readonly detected_ms: number;
  readonly repaired_ms: number;
  readonly replayed_entries: number;
}

/** The entries of the log lines with this code. */
function loggedEntries({ node }: Machine, code: string): number[] {
  const lines = readFileSync(`${node.directory}.log`, 'utf8').split('\n').slice(0, -1);
  const matching = lines.filter((line) => line.includes(`"code":"${code}"`));
  return matching.map((line) => (JSON.parse(line) as { entry: number }).entry);
}

/** Changes a row that no response reveals, and waits until the node has repaired it. */
export async function timeRepair({ options }: LedgerCluster, machine: Machine): Promise<RepairTimes> {
  const { node, home } = machine;
  const execute = (sql: string): unknown => {
    using database = new DatabaseSync(join(home, 'ledger.db'), { timeout: options.timeout_ms });
    return database.prepare(sql).get();
  };
  const countOf = (code: string): number => loggedEntries(machine, code).length;
  const before = { 'state-differs': countOf('state-differs'), 'state-repaired': countOf('state-repaired') };
  if (execute('update postings set amount = -1 where id = 1 returning id') === undefined) {
    throw new BenchError(`audits: the database of ${node.name} has no row to change`);
  }
  const began_ms = performance.now();
  const logged_ms = async (code: keyof typeof before): Promise<number> => {
    const isLogged = (): true | undefined => countOf(code) > before[code] || undefined;
    await until(`${code} in the log of ${node.name}`, options.timeout_ms, isLogged, POLL_MS);
    return performance.now() - began_ms;
  };
  const detected_ms = await logged_ms('state-differs');
  const repaired_ms = await logged_ms('state-repaired');
  const differs_at = loggedEntries(machine, 'state-differs').at(-1) ?? 0;
  const base = loggedEntries(machine, 'snapshot').findLast((entry) => entry < differs_at) ?? 0;
  const replayed_entries = differs_at - base;
  if (execute('select id from postings where id = 1 and amount >= 0') === undefined) {
    throw new BenchError(`audits: ${node.name} has logged a repair, but its row is still changed`);
  }
  return { detected_ms, repaired_ms, replayed_entries };
}
