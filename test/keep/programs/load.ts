import { setTimeout as pause } from 'node:timers/promises';
import type { TriedProgram } from './program.js';

/** The delay before a client tries another machine after an error. */
const RETRY_MS = 100;

export function describeFailure(error: unknown): string {
  return String(error instanceof Error ? (error.cause ?? error) : error);
}

/** Clients that write unique texts one after another. */
export class Load {
  /** The result of `write` for each acknowledged text. */
  readonly acknowledged = new Map<string, unknown>();
  /** The number of writes whose outcome is unknown. */
  failed = 0;
  last_failure = '';
  /** The delay of each client between two writes. */
  pause_ms = 0;
  readonly #clients: Promise<void>[];
  #is_over = false;

  constructor(program: TriedProgram, urls: readonly string[], begun: unknown, clients: number) {
    this.#clients = Array.from({ length: clients }, async (_, client) => {
      let at = client;
      for (let n = 0; !this.#is_over; n++) {
        const text = `text-${client}-${n}-end`;
        try {
          this.acknowledged.set(text, await program.write(urls[at % urls.length] ?? '', text, begun));
          if (this.pause_ms > 0) await pause(this.pause_ms);
        } catch (error) {
          this.failed++;
          this.last_failure = describeFailure(error);
          at++;
          await pause(RETRY_MS);
        }
      }
    });
  }

  async stop(): Promise<void> {
    this.#is_over = true;
    await Promise.all(this.#clients);
  }
}
