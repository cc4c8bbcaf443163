import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { eventually } from '../../support/process.js';
import type { Connection, TriedProgram } from './program.js';

/** The delay before a client tries another machine after an error. */
const RETRY_MS = 100;

export function describeFailure(error: unknown): string {
  return String(error instanceof Error ? (error.cause ?? error) : error);
}

/** Repeats `attempt` until it resolves. */
export async function retry<T>(
  description: string,
  attempt: () => Promise<T>,
  timeout_ms: number,
): Promise<T> {
  let failure: unknown;
  const poll = async (): Promise<{ value: T } | undefined> => {
    try {
      return { value: await attempt() };
    } catch (error) {
      failure = describeFailure(error);
      return undefined;
    }
  };
  return (await eventually(description, poll, { timeout_ms, poll_ms: RETRY_MS, seen: () => failure })).value;
}

/** The 128 hexadecimal digits that a `Connection` stores with a text. */
export function valueOf(text: string): string {
  return createHash('sha512').update(text).digest('hex');
}

/** One request of a client. `connection` is undefined for a program without `connect`. */
type Step = (url: string, connection: Connection | undefined) => Promise<void>;

/** Clients that write unique texts, each with one request in progress. */
export class Load {
  /** The result of the program's `write` for each acknowledged text. */
  readonly acknowledged = new Map<string, unknown>();
  /** The duration of each acknowledged request. */
  readonly latencies_ms: number[] = [];
  /** The latest time at which an acknowledged request was sent. */
  last_acknowledged_sent_ms = 0;
  /** The errors of `Connection.background`. Each kill causes one. */
  readonly background_failures: string[] = [];
  /** The number of requests and connection attempts that failed. */
  failed = 0;
  last_failure = '';
  /** The delay of each client between two requests. */
  pause_ms = 0;
  readonly #program: TriedProgram;
  readonly #urls: readonly string[];
  readonly #clients: Promise<void>[];
  #background: Connection | undefined;
  #is_over = false;

  constructor(
    program: TriedProgram,
    urls: readonly string[],
    context: unknown,
    { clients, batch }: { readonly clients: number; readonly batch: number },
  ) {
    this.#program = program;
    this.#urls = urls;
    this.#clients = Array.from({ length: clients }, (_, client) =>
      this.#repeat(client, this.#writer(client, batch, context)),
    );
    if (program.connect !== undefined) {
      this.#clients.push(this.#repeat(clients, (_, connection) => this.#backgroundStep(connection)));
    }
  }

  async stop(): Promise<void> {
    this.#is_over = true;
    this.#background?.close();
    await Promise.all(this.#clients);
  }

  async #backgroundStep(connection: Connection | undefined): Promise<void> {
    if (connection?.background === undefined) return pause(RETRY_MS);
    this.#background = connection;
    await connection.background().catch((error: unknown) => {
      if (this.#is_over) return;
      this.background_failures.push(describeFailure(error));
      throw error;
    });
  }

  #writer(client: number, batch: number, context: unknown): Step {
    let n = 0;
    return async (url, connection) => {
      const texts = Array.from({ length: batch }, () => `text-${client}-${n++}-end`);
      const sent_ms = performance.now();
      const written = await (connection === undefined
        ? this.#program.write?.(url, texts[0] ?? '', context)
        : connection.write(texts.map((text) => [text, valueOf(text)])));
      for (const text of texts) this.acknowledged.set(text, written);
      this.latencies_ms.push(performance.now() - sent_ms);
      this.last_acknowledged_sent_ms = Math.max(this.last_acknowledged_sent_ms, sent_ms);
    };
  }

  /** Repeats `step` until `stop`, and moves to the next machine after an error. */
  async #repeat(first_machine: number, step: Step): Promise<void> {
    for (let at = first_machine; !this.#is_over; at++) {
      const url = this.#urls[at % this.#urls.length] ?? '';
      let connection: Connection | undefined;
      try {
        connection = await this.#program.connect?.(url);
        await this.#repeatAt(url, connection, step);
      } catch (error) {
        this.failed++;
        this.last_failure = describeFailure(error);
        await pause(RETRY_MS);
      } finally {
        connection?.close();
      }
    }
  }

  async #repeatAt(url: string, connection: Connection | undefined, step: Step): Promise<void> {
    while (!this.#is_over) {
      await step(url, connection);
      if (this.pause_ms > 0) await pause(this.pause_ms);
    }
  }
}
