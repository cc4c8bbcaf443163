import { expect } from 'chai';
import { setTimeout as pause } from 'node:timers/promises';
import {
  decodeKvAnswer,
  encodeKvRequest,
  RequestError,
  type Answer,
  type Client,
  type KvRequest,
} from '../../../../clients/typescript/index.js';
import type { Cluster, LogEntry, TestNode } from '../../../support/cluster.js';
import { eventually, WAIT_TIMEOUT_MS } from '../../../support/process.js';
import { SeededRandom } from '../../../support/random.js';
import { SEED, reportSeed } from './random.js';
import { expectLinearizable, History, type PendingOperation } from './history.js';

/** Longer than a cluster needs to recover from any fault in these tests, so few operations stay open. */
const OPERATION_TIMEOUT_MS = 30_000;

/** The pause between a client's requests. It yields many requests per fault, yet short logs and spare CPU. */
const PACE_MS = 10;

/** The keys change after this many operations, because Porcupine's work is quadratic in the history of a key. */
const GENERATION = 300;

const DEFAULT_CLIENTS = 4;
const DEFAULT_KEYS = 3;

const DEFAULT_PUT_SHARE = 0.5;

/** Client timeouts that quickly abandon a paused or partitioned node. */
export const SHORT_TIMEOUTS = { silence_ms: 500, greeting_ms: 500 } as const;

/** Longer than the timeout of an operation. */
const LONG_TIMEOUT_MS = 40_000;

/** An acknowledged request with the times of its call and return. */
export interface Acknowledged {
  readonly value: string;
  readonly answer: Answer;
  readonly call: number;
  readonly return: number;
  /** A read, which need not be in the log. */
  readonly read?: boolean;
}

/** A client. Gets use `read` if it is available. */
type LoadClient = Pick<Client, 'request'> & Partial<Pick<Client, 'read'>>;

export interface LoadOptions {
  /** Creates the client with this number. */
  readonly client: (number: number) => LoadClient;
  readonly clients?: number;
  /** The probability that an operation is a put. */
  readonly put_share?: number;
  /** The number of keys in use at a time. */
  readonly keys?: number;
  /** Separates the keys of several loads on one cluster. */
  readonly key_prefix?: string;
  readonly seed?: number;
  /** The mean pause between two operations of a client. */
  readonly pace_ms?: number;
  /** The timeout of one operation, including retries. */
  readonly timeout_ms?: number;
  /** The nodes have no application and echo each value, so only the log can be checked. */
  readonly echo?: boolean;
  /** Bytes appended to the value of each put. */
  readonly padding_bytes?: number;
}

/**
 * Clients of `kvapp` that each run one operation at a time: a put of a unique value, or a get, on a few keys. An
 * operation without a response stays open in the history.
 */
export class Load {
  readonly history = new History();
  readonly acknowledged: Acknowledged[] = [];
  /** Values that were definitely refused, and must not be executed. */
  readonly refused: string[] = [];
  readonly #options: Required<LoadOptions>;
  readonly #loops: Promise<void>[];
  #failure: Error | undefined;
  #going = true;
  #started = 0;

  constructor(options: LoadOptions) {
    this.#options = {
      clients: DEFAULT_CLIENTS,
      put_share: DEFAULT_PUT_SHARE,
      keys: DEFAULT_KEYS,
      key_prefix: '',
      seed: SEED,
      pace_ms: PACE_MS,
      timeout_ms: OPERATION_TIMEOUT_MS,
      echo: false,
      padding_bytes: 0,
      ...options,
    };
    this.#loops = Array.from({ length: this.#options.clients }, (_, number) =>
      this.#run(number).catch((error: unknown) => {
        this.#failure ??= error instanceof Error ? error : new Error(String(error));
      }),
    );
  }

  /** Waits until `count` further operations are acknowledged. */
  async more(count: number, timeout_ms = WAIT_TIMEOUT_MS): Promise<void> {
    const goal = this.acknowledged.length + count;
    const poll = (): true | undefined => {
      if (this.#failure !== undefined) throw this.#failure;
      return this.acknowledged.length >= goal ? true : undefined;
    };
    await eventually(`${count} more acknowledged operations`, poll, {
      timeout_ms,
      seen: () => this.acknowledged.length - goal + count,
    });
  }

  /** Waits for the operations in progress. Rejects if any response was invalid. */
  async stop(): Promise<void> {
    this.#going = false;
    await Promise.all(this.#loops);
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Reads every key once after `stop`, so that any lost write appears in the history. */
  async readAll(): Promise<void> {
    if (this.#options.echo) return;
    const number = this.#options.clients;
    const client = this.#options.client(number);
    const keys = new Set(this.history.operations.map(({ key }) => key));
    for (const key of keys) await this.#execute(client, this.history.get(number, key), { op: 'get', key });
  }

  async #run(number: number): Promise<void> {
    const { echo, padding_bytes, pace_ms, put_share, seed } = this.#options;
    // A generator per client makes its choices independent of scheduling.
    const random = new SeededRandom(seed + number);
    const client = this.#options.client(number);
    for (let i = 0; this.#going; i++) {
      const key = this.#key(random);
      if (echo || random.chance(put_share)) {
        const value = `${number}.${i}${'.'.repeat(padding_bytes)}`;
        await this.#execute(client, this.history.put(number, key, value), { op: 'put', key, value });
      } else await this.#execute(client, this.history.get(number, key), { op: 'get', key });
      await pause(2 * random.next() * pace_ms);
    }
  }

  #key(random: SeededRandom): string {
    const generation = Math.floor(this.#started++ / GENERATION);
    return `${this.#options.key_prefix}${generation}.${random.below(this.#options.keys)}`;
  }

  async #execute(client: LoadClient, started: PendingOperation, request: KvRequest): Promise<void> {
    const value = encodeKvRequest(request);
    const call = this.history.now();
    try {
      const options = { timeout_ms: this.#options.timeout_ms };
      const reading = request.op === 'get' ? client.read?.(value, options) : undefined;
      const answer = await (reading ?? client.request(value, options));
      this.acknowledged.push({
        value,
        answer,
        call,
        return: this.history.now(),
        read: reading !== undefined,
      });
      if (this.#options.echo) expect(answer.value, 'the echoed value').to.equal(value);
      started.returned(this.#options.echo ? undefined : checkedValue(request, answer));
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      // The test has ended and closed its clients.
      if (error.code === 'closed') this.#going = false;
      // Executed without a response: a put is complete, but a get has no result.
      if (error.certainty === 'executed' && request.op === 'put') started.returned();
      if (error.certainty !== 'definite') return;
      started.refused();
      // Gets are identical, so only a put can be identified in the log.
      if (request.op === 'put') this.refused.push(value);
    }
  }
}

/** Returns the value in a response. Throws if the response does not match the request. */
export function checkedValue(request: KvRequest, { value }: Pick<Answer, 'value'>): string | undefined {
  const answer = decodeKvAnswer(value);
  const text = JSON.stringify(request);
  if (answer?.ok !== true) {
    expect(answer, `the response to ${text}`).to.eql({ ok: false, error: 'not found' });
    expect(request.op, `the response to ${text} is "not found"`).to.equal('get');
    return undefined;
  }
  if (request.op === 'put') expect(answer.value, `the response to ${text}`).to.equal(request.value);
  return answer.value;
}

/** Starts a load with the TypeScript client. */
export function load(all: Cluster, options: Partial<LoadOptions> = {}): Load {
  reportSeed(all);
  return new Load({ client: () => all.client(SHORT_TIMEOUTS), ...options });
}

/** Half of the clients keep waiting for a paused node, so their requests are in its sockets when it resumes. */
export function mixedTimeouts(all: Cluster): Partial<LoadOptions> {
  return {
    client: (number) => all.client(number % 2 === 0 ? SHORT_TIMEOUTS : { silence_ms: LONG_TIMEOUT_MS }),
  };
}

/** Maps `id:no` to the entry at which the request was executed, ignoring duplicates and no-ops. */
export function executedIn(log: readonly LogEntry[]): Map<string, LogEntry> {
  const executed = new Map<string, LogEntry>();
  for (const one of log) {
    const key = `${one.id}:${one.no}`;
    if (one.id > 0 && !executed.has(key)) executed.set(key, one);
  }
  return executed;
}

/** The entries that all nodes still have. Snapshots have replaced those below `first`. */
export type RetainedLog = LogEntry[] & { readonly first: number };

/**
 * Expects that each acknowledged write was executed once, at its reported entry and in real-time order, and no refused
 * one. Of a write whose entry is compacted, only the order can be checked.
 */
export function expectInLog(
  log: readonly LogEntry[] & { readonly first?: number },
  acknowledged: readonly Acknowledged[],
  refused: readonly string[] = [],
): void {
  const executed = executedIn(log);
  const logged = acknowledged.filter(({ read }) => read !== true);
  for (const { value, answer } of logged) {
    if (answer.entry < (log.first ?? 0)) continue;
    const found = executed.get(`${answer.id}:${answer.no}`);
    expect({ entry: found?.entry, value: found?.value }, `request ${answer.id}:${answer.no}`).to.eql({
      entry: answer.entry,
      value,
    });
  }
  const values = new Set([...executed.values()].map(({ value }) => value));
  for (const value of refused) expect(values.has(value), `refused, and executed: ${value}`).to.equal(false);
  const puts = [...executed.values()].map(({ value }) => value).filter((value) => value.includes('"put"'));
  expect(new Set(puts).size, 'every put has one request').to.equal(puts.length);
  expectInOrder(logged);
}

/** Expects that a request acknowledged before another was sent precedes it in the log. */
export function expectInOrder(acknowledged: readonly Acknowledged[]): void {
  const byCall = [...acknowledged].sort((a, b) => a.call - b.call);
  const byReturn = [...acknowledged].sort((a, b) => a.return - b.return);
  let latest = -1;
  let next = 0;
  for (const { call, answer, value } of byCall) {
    for (let one = byReturn[next]; one !== undefined && one.return < call; one = byReturn[++next]) {
      latest = Math.max(latest, one.answer.entry);
    }
    expect(answer.entry, `${value} was sent after entry ${latest} was acknowledged`).to.be.above(latest);
  }
}

/** Expects identical logs on the running nodes, from the first entry that none has compacted, and returns that log. */
export async function sameLog(all: Cluster, among: readonly TestNode[] = all.running): Promise<RetainedLog> {
  const count = await all.settled(among);
  const logs = await Promise.all(among.map((node) => all.retainedLog(node, count)));
  const length = Math.min(...logs.map((log) => log.length));
  const [reference = [], ...others] = logs.map((log) => log.slice(log.length - length));
  for (const [i, log] of others.entries()) {
    // Compare single entries, because a diff of thousands would take minutes to print.
    for (const [index, one] of log.entries()) {
      expect(one, `entry ${one.entry} at ${among[i + 1]!.name}`).to.eql(reference[index]);
    }
  }
  return Object.assign(reference, { first: count - length });
}

/**
 * Stops the load and checks the invariants that hold after any fault: a new request succeeds, all running nodes have
 * the same log, each acknowledged write was executed once, and the history is linearizable.
 */
export async function expectConsistent(
  all: Cluster,
  work: Load,
  among: readonly TestNode[] = all.running,
): Promise<RetainedLog> {
  await expectAlive(all);
  await work.stop();
  await work.readAll();
  const log = await sameLog(all, among);
  expectInLog(log, work.acknowledged, work.refused);
  await expectLinearizable(work.history);
  return log;
}

/** Expects that each write within the interval took at least `flush_ms`, the injected duration of every flush. */
export function expectDurableFirst(work: Load, started: number, ended: number, flush_ms: number): void {
  for (const { value, call, return: end, read } of work.acknowledged) {
    if (read === true || call < started || end > ended) continue;
    // Allow for clock imprecision.
    expect((end - call) / 1e6, `ms until the response to ${value}`).to.be.above(0.95 * flush_ms);
  }
}

/** Expects that a new client gets a response. */
export async function expectAlive(all: Cluster): Promise<void> {
  const client = all.client(SHORT_TIMEOUTS);
  const request = encodeKvRequest({ op: 'get', key: 'liveness check' });
  expect((await client.request(request)).value).to.not.equal('');
  client.close();
}
