import { addressName, type LoadPlan, type LoadResult, type LoadSample } from './plan.js';
import { LoadClient, retryMs, type Found } from './client.js';
import type { Credentials } from '../../src/keys/credentials.js';
import { Histogram } from './histogram.js';
import { getTemplate, putTemplate } from './lines.js';

/** The run fails if no further session opens within this time, which exceeds an election. */
const OPEN_TIMEOUT_MS = 10_000;

/** Wait for outstanding responses at the end of a run. It exceeds the 5 s request timeout. */
const DRAIN_TIMEOUT_MS = 10_000;

/** Limits concurrent connection attempts so that the listen backlog does not overflow. */
const MAX_OPENING = 100;

/** Delay after a rejection, so that overload does not cause a busy loop on both sides. */
const REFUSED_PAUSE_MS = 10;

/** Scheduling interval of an open loop: the resolution of Node.js timers. */
const TICK_MS = 1;

/**
 * A send delay up to this is timer jitter and is not counted as latency. After a longer delay, latency is
 * measured from the due time, which avoids coordinated omission.
 */
const TICK_TOLERANCE_MS = 2;

const DRAIN_POLL_MS = 10;

/** Offset from `performance.now()` to the monotonic clock that all local processes share. */
const CLOCK_OFFSET_MS = Number(process.hrtime.bigint() / 1000n) / 1000 - performance.now();
export const sharedNow_ms = (): number => performance.now() + CLOCK_OFFSET_MS;

/** The load could not be started. */
export class LoadError extends Error {
  override readonly name = 'LoadError';
}

type Phase = 'opening' | 'running' | 'draining';

/**
 * Generates requests and measures the responses. In a closed loop each client keeps a fixed number in flight.
 * In an open loop (`rate_per_s`) requests are due at fixed times, regardless of earlier responses.
 */
export class Load {
  readonly #plan: LoadPlan;
  readonly #clients: LoadClient[] = [];
  #phase: Phase = 'opening';
  #opening = 0;
  #opened = 0;
  #latency = new Histogram();
  #refused_latency = new Histogram();
  readonly #refused: Record<string, number> = {};
  readonly #notes: Record<string, number> = {};
  #sent = 0;
  #answered = 0;
  #refusals = 0;
  #measured = 0;
  #measure_from_ms = 0;
  #measure_to_ms = 0;
  #loop_from_ms = 0;
  #due = 0;
  #turn = 0;
  #marks: { at_ms: number; resolve: (ms: number) => void }[] = [];
  #stopped = false;
  /** Ends the current phase. */
  #wake: () => void = () => undefined;

  constructor(plan: LoadPlan, credentials?: Credentials) {
    this.#plan = plan;
    const { servers, clients, value_bytes, reads = false } = plan;
    const found: Found = { leader: undefined, at_ms: 0 };
    for (let i = 0; i < clients; i++) {
      this.#clients.push(
        new LoadClient({
          servers,
          credentials,
          retry_ms: retryMs(clients),
          found,
          template: reads ? getTemplate(`bench-${i}`) : putTemplate(`bench-${i}`, value_bytes),
          now_ms: sharedNow_ms,
          onReady: (client, is_first) => this.#onReady(client, is_first),
          onAnswered: (client, due_ms, now_ms) => this.#onAnswered(client, due_ms, now_ms),
          onRefused: (client, code, due_ms, now_ms) => this.#onRefused(client, code, due_ms, now_ms),
          onNote: (name) => (this.#notes[name] = (this.#notes[name] ?? 0) + 1),
          onTurn: (client) => this.#fill(client),
        }),
      );
    }
  }

  /** Runs the plan. Rejects with a LoadError if sessions cannot be opened. */
  async run(): Promise<LoadResult> {
    try {
      await this.#open();
      await this.#loop();
      await this.#drain();
    } finally {
      for (const client of this.#clients) client.close();
    }
    return this.#result();
  }

  /** Stops sending. `run` resolves once the requests in flight have completed. */
  stop(): void {
    this.#measure_to_ms = Math.min(this.#measure_to_ms, sharedNow_ms());
    this.#stopped = true;
    this.#wake();
  }

  /** Resolves with the shared-clock time of the first response on a connection established after `at_ms`. */
  firstAnswerAfter(at_ms: number): Promise<number> {
    return new Promise((resolve) => this.#marks.push({ at_ms, resolve }));
  }

  /** Returns the current counters. */
  sample(): LoadSample {
    const out = this.#clients.reduce((sum, { in_flight }) => sum + in_flight, 0);
    return { at_ms: sharedNow_ms(), answered: this.#answered, refused: this.#refusals, in_flight: out };
  }

  async #open(): Promise<void> {
    let opened = 0;
    let timer: NodeJS.Timeout | undefined;
    const all_open = new Promise<void>((resolve, reject) => {
      this.#wake = resolve;
      timer = setInterval(() => {
        if (this.#opened > opened) opened = this.#opened;
        else reject(this.#notOpened());
      }, OPEN_TIMEOUT_MS);
    });
    for (const client of this.#clients.slice(0, MAX_OPENING)) client.start();
    this.#opening = Math.min(MAX_OPENING, this.#clients.length);
    await all_open.finally(() => clearInterval(timer));
  }

  #notOpened(): LoadError {
    const { servers, clients } = this.#plan;
    return new LoadError(
      `only ${this.#opened} of ${clients} sessions could be opened at ${servers.map(addressName).join(', ')}; check that these ` +
        `are client addresses, that there is a leader, and that --max-connections is high enough${this.#notesText()}`,
    );
  }

  #notesText(): string {
    const notes = Object.entries(this.#notes).map(([name, count]) => `${name} ${count}×`);
    return notes.length === 0 ? '' : ` (seen: ${notes.join(', ')})`;
  }

  async #loop(): Promise<void> {
    const { warm_up_ms, measure_ms, rate_per_s } = this.#plan;
    this.#loop_from_ms = sharedNow_ms();
    this.#measure_from_ms = this.#loop_from_ms + warm_up_ms;
    this.#measure_to_ms = this.#measure_from_ms + measure_ms;
    this.#phase = 'running';
    if (rate_per_s === undefined) for (const client of this.#clients) this.#fill(client);
    const ticker = rate_per_s === undefined ? undefined : setInterval(() => this.#tick(rate_per_s), TICK_MS);
    if (!this.#stopped) await this.#end(warm_up_ms + measure_ms);
    clearInterval(ticker);
  }

  /** Resolves after `after_ms`, or when the load is stopped. */
  #end(after_ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = Number.isFinite(after_ms) ? setTimeout(resolve, after_ms) : undefined;
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  async #drain(): Promise<void> {
    this.#phase = 'draining';
    const end_ms = sharedNow_ms() + DRAIN_TIMEOUT_MS;
    while (this.sample().in_flight > 0 && sharedNow_ms() < end_ms) {
      await new Promise((resolve) => setTimeout(resolve, DRAIN_POLL_MS));
    }
  }

  #onReady(client: LoadClient, is_first: boolean): void {
    if (is_first) {
      this.#opened++;
      this.#clients[this.#opening++]?.start();
      if (this.#opened === this.#clients.length) this.#wake();
    } else this.#fill(client);
  }

  /** Closed loop: refills the client's in-flight requests. */
  #fill(client: LoadClient): void {
    const { rate_per_s, in_flight, requests = Infinity } = this.#plan;
    if (this.#phase === 'running' && rate_per_s === undefined) {
      const now_ms = sharedNow_ms();
      while (client.in_flight < in_flight && this.#sent < requests && client.queue(now_ms)) this.#sent++;
      if (this.#sent >= requests) this.stop();
    }
    client.flush();
  }

  /** Open loop: distributes the due requests round-robin. Requests that no client can accept remain due. */
  #tick(rate_per_s: number): void {
    const now_ms = sharedNow_ms();
    const wanted = Math.floor(((now_ms - this.#loop_from_ms) * rate_per_s) / 1000);
    const touched = new Set<LoadClient>();
    for (let full = 0; this.#due < wanted && full < this.#clients.length;) {
      const client = this.#clients[this.#turn % this.#clients.length];
      this.#turn++;
      const grid_ms = this.#loop_from_ms + Math.ceil(((this.#due + 1) * 1000) / rate_per_s);
      const due_ms = now_ms - grid_ms <= TICK_TOLERANCE_MS ? now_ms : grid_ms;
      if (client === undefined || client.in_flight >= this.#plan.in_flight || !client.queue(due_ms)) full++;
      else {
        full = 0;
        this.#due++;
        this.#sent++;
        touched.add(client);
      }
    }
    for (const client of touched) client.flush();
  }

  #onAnswered(client: LoadClient, due_ms: number, now_ms: number): void {
    this.#answered++;
    if (now_ms >= this.#measure_from_ms && now_ms < this.#measure_to_ms) {
      this.#measured++;
      this.#latency.record(now_ms - due_ms);
    }
    if (this.#marks.length > 0) this.#resolveMarks(client, now_ms);
  }

  #resolveMarks(client: LoadClient, now_ms: number): void {
    const reached = this.#marks.filter(({ at_ms }) => client.connected_ms > at_ms);
    this.#marks = this.#marks.filter((mark) => !reached.includes(mark));
    for (const { resolve } of reached) resolve(now_ms);
  }

  #onRefused(client: LoadClient, code: string, due_ms: number, now_ms: number): void {
    this.#refusals++;
    this.#refused[code] = (this.#refused[code] ?? 0) + 1;
    if (now_ms >= this.#measure_from_ms && now_ms < this.#measure_to_ms) {
      this.#refused_latency.record(now_ms - due_ms);
    }
    setTimeout(() => this.#fill(client), REFUSED_PAUSE_MS);
  }

  #result(): LoadResult {
    const seconds = (this.#measure_to_ms - this.#measure_from_ms) / 1000;
    return {
      seconds,
      answered: this.#measured,
      per_second: seconds > 0 ? this.#measured / seconds : 0,
      latency: this.#latency.summary(),
      refused_latency: this.#refused_latency.summary(),
      refused: this.#refused,
      notes: this.#notes,
      totals: {
        sent: this.#sent,
        answered: this.#answered,
        refused: this.#refusals,
        unanswered: this.sample().in_flight,
      },
    };
  }
}
