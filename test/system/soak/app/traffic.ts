/** The clients that send orders and work, and the audit of their requests. */
import { setTimeout as pause } from 'node:timers/promises';
import { RequestError, type Client } from '../../../../clients/typescript/index.js';
import { ANSWER_OVERHEAD_LENGTH, RETAINED_ANSWER_LENGTH } from '../../../../src/core/types/limits.js';
import type { Cluster } from '../../../support/cluster.js';
import { poll, WAIT_TIMEOUT_MS } from '../../../support/process.js';
import type { CallService } from './call-service.js';
import { CALL_NAMES, orderProblems, workProblems, type Result, type StoredOrder } from './ledger.js';
import type { Request } from './slow-kvapp.js';

const ORDER_PAUSE_MS = 250;
const WORK_PAUSE_MS = 100;

/** A burst offers three times the application's capacity, whatever the responses. */
const BURST_MS = 15_000;
const BURST_PAUSE_MS = 100;
const BURST_CONNECTIONS = 30;

/** Shorter than the backlog of a burst, so that some requests end with a refusal. */
const REQUEST_TIMEOUT_MS = 10_000;

/** Makes the log grow, so that every period has snapshots. */
const WORK: Request = { op: 'work', padding: '.'.repeat(2_000) };

/** About as long as the average response of the soak test. */
const TYPICAL_RESPONSE = '.'.repeat(16);
const ECHO_BATCH = 1_000;

const AUDIT_POLL_MS = 500;

async function send(client: Client, request: Request): Promise<Result> {
  try {
    const { value } = await client.request(JSON.stringify(request), { timeout_ms: REQUEST_TIMEOUT_MS });
    return { kind: 'acknowledged', response: value };
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    return { kind: error.certainty === 'definite' ? 'refused' : 'unknown' };
  }
}

export async function read(client: Client, op: 'orders' | 'work-done' | 'digest'): Promise<string> {
  return (await client.read(JSON.stringify({ op }))).value;
}

export class Traffic {
  /** The results of all units of work. */
  readonly work: Result[] = [];
  readonly totals = { orders: 0, calls_done: 0, calls_unknown: 0 };
  /** The orders that the application may have. */
  readonly #orders = new Map<string, Result>();
  readonly #client: Client;
  readonly #burst_clients: Client[];
  #next_id = 0;

  constructor(
    cluster: Cluster,
    private readonly service: CallService,
  ) {
    this.#client = cluster.client();
    this.#burst_clients = Array.from({ length: BURST_CONNECTIONS }, () => cluster.client());
  }

  /** Sends orders and work at a rate that the application can serve. */
  async sendUntil(signal: AbortSignal): Promise<void> {
    const repeat = async (pause_ms: number, action: () => Promise<void>): Promise<void> => {
      while (!signal.aborted) {
        await action();
        await pause(pause_ms);
      }
    };
    await Promise.all([
      repeat(ORDER_PAUSE_MS, () => this.#order()),
      repeat(WORK_PAUSE_MS, () => this.#work(this.#client)),
    ]);
  }

  async burst(): Promise<void> {
    const requests: Promise<void>[] = [];
    for (let elapsed_ms = 0; elapsed_ms < BURST_MS; elapsed_ms += BURST_PAUSE_MS) {
      requests.push(...this.#burst_clients.map((client) => this.#work(client)));
      await pause(BURST_PAUSE_MS);
    }
    await Promise.all(requests);
  }

  /** At the application's usual speed, the response cache would grow for two hours, which looks like a leak. */
  async fillResponseCache(): Promise<void> {
    const capacity = RETAINED_ANSWER_LENGTH / (ANSWER_OVERHEAD_LENGTH + TYPICAL_RESPONSE.length);
    const echo = JSON.stringify({ op: 'echo', value: TYPICAL_RESPONSE } satisfies Request);
    for (let sent = 0; sent < capacity; sent += ECHO_BATCH) {
      await Promise.all(Array.from({ length: ECHO_BATCH }, () => this.#client.request(echo)));
    }
  }

  /** Waits for the pending calls, returns the problems, and deletes the orders. No request may be in progress. */
  async audit(): Promise<string[]> {
    let stored: Record<string, StoredOrder> = {};
    const haveOutcomes = async (): Promise<boolean> => {
      stored = JSON.parse(await read(this.#client, 'orders')) as typeof stored;
      return Object.values(stored).every(({ outcomes }) => outcomes.length >= CALL_NAMES.length);
    };
    await poll(haveOutcomes, WAIT_TIMEOUT_MS, AUDIT_POLL_MS);

    const { received } = this.service;
    const problems = workProblems(this.work, Number(await read(this.#client, 'work-done')));
    for (const id of new Set([...this.#orders.keys(), ...Object.keys(stored), ...received.keys()])) {
      const found = orderProblems(this.#orders.get(id), stored[id], received.get(id) ?? []);
      problems.push(...found.map((problem) => `order ${id} ${problem}`));
    }
    await this.#forget(stored);
    return problems;
  }

  async #forget(stored: Record<string, StoredOrder>): Promise<void> {
    await this.#client.request(JSON.stringify({ op: 'forget', ids: Object.keys(stored) } satisfies Request));
    for (const [id, { outcomes }] of Object.entries(stored)) {
      this.#orders.delete(id);
      this.service.received.delete(id);
      this.totals.orders++;
      for (const { outcome } of outcomes) this.totals[outcome === 'done' ? 'calls_done' : 'calls_unknown']++;
    }
  }

  async #order(): Promise<void> {
    const id = `order-${this.#next_id++}`;
    this.#orders.set(id, await send(this.#client, { op: 'order', id }));
  }

  async #work(client: Client): Promise<void> {
    this.work.push(await send(client, WORK));
  }
}
