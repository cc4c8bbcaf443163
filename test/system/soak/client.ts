import { setTimeout as pause } from 'node:timers/promises';
import {
  Client,
  DefiniteError,
  UnknownOutcomeError,
  type Answer,
} from '../../../clients/typescript/index.js';
import type { SeededRandom } from '../../support/random.js';

/** The request timeout is longer than an election. A node that is silent for a second is paused, or its disk hangs. */
const TIMEOUTS = { timeout_ms: 3_000, silence_ms: 1_000, greeting_ms: 1_000 };

/** The probability that an erratic client abandons its session instead of resolving an unknown outcome. */
const ABANDON_PROBABILITY = 0.15;

/** The probability that it reconnects during a request, and the longest delay before that. */
const RECONNECT_PROBABILITY = 0.04;
const MAX_RECONNECT_DELAY_MS = 30;

/** An immediate retry would meet the same election. */
const RETRY_MS = 50;

const LOST_SESSION_CODES = new Set(['session-expired', 'no-such-session', 'session-lost']);

/** Requests whose outcome stays unknown, by cause. */
export interface Unresolved {
  abandoned: number;
  lost_sessions: number;
}

/**
 * A client for `Load` that retries a request until its outcome is known. With `random` it is erratic: it
 * sometimes reconnects during a request or abandons it, and must have only one request in flight.
 */
export class SoakClient {
  #client: Client;
  #is_closed = false;

  constructor(
    private readonly servers: string,
    private readonly unresolved: Unresolved,
    private readonly random?: SeededRandom,
  ) {
    this.#client = new Client({ servers, ...TIMEOUTS });
  }

  async request(value: string): Promise<Answer> {
    try {
      return await this.#send(value);
    } catch (error) {
      if (this.#is_closed) throw error;
      // A reconnect cancelled the request before it was sent.
      if (error instanceof DefiniteError && error.code === 'closed') return this.request(value);
      if (!(error instanceof UnknownOutcomeError)) throw error;
      if (error.code === 'closed' || this.random?.chance(ABANDON_PROBABILITY) !== true) {
        return this.#resolve(error);
      }
      this.unresolved.abandoned++;
      this.#reconnect(undefined);
      throw error;
    }
  }

  close(): void {
    this.#is_closed = true;
    this.#client.close();
  }

  #send(value: string): Promise<Answer> {
    const timer = this.random?.chance(RECONNECT_PROBABILITY)
      ? setTimeout(() => this.#reconnect(this.#client.session), this.random.next() * MAX_RECONNECT_DELAY_MS)
      : undefined;
    return this.#client.request(value).finally(() => clearTimeout(timer));
  }

  async #resolve(unknown: UnknownOutcomeError): Promise<Answer> {
    for (;;) {
      try {
        return await this.#client.outcome(unknown);
      } catch (error) {
        if (!(error instanceof UnknownOutcomeError) || this.#is_closed) throw error;
        if (LOST_SESSION_CODES.has(error.code)) {
          this.unresolved.lost_sessions++;
          throw error;
        }
        await pause(RETRY_MS);
      }
    }
  }

  #reconnect(session: Client['session']): void {
    this.#client.close();
    this.#client = new Client({ servers: this.servers, ...TIMEOUTS, ...(session && { session }) });
  }
}
