import { requestError, type Asked, type Certainty } from './errors.js';
import { LARGE_LENGTH } from './messages.js';
import type { Timer } from './timer.js';

/** The response to a request or a query. */
export interface Answer {
  /**
   * The application's response, or the value itself if there is no application. For a query, the chosen
   * value.
   */
  readonly value: string;
  /** The log entry of the request. For a read, all entries below this one had been applied. */
  readonly entry: number;
  /** The session id and the request number. */
  readonly id: number;
  readonly no: number;
}

const FIRST_BACKOFF_MS = 10;
/** Short compared to an election, long compared to a round trip. */
const LONGEST_BACKOFF_MS = 200;

/**
 * Returns the delay after `attempts` failed attempts, or 0 if that is negative. The backoff is exponential
 * and capped. Half of it is jitter, so that clients that lost the same node do not reconnect simultaneously.
 */
export function backoff_ms(attempts: number): number {
  if (attempts < 0) return 0;
  const longest = Math.min(LONGEST_BACKOFF_MS, FIRST_BACKOFF_MS * 2 ** Math.min(attempts, 10));
  return longest * (0.5 + Math.random() / 2);
}

/** A caller that waits for a response, with its timeout and abort signal. */
export class Caller {
  readonly promise: Promise<Answer>;
  resolve!: (answer: Answer) => void;
  reject!: (error: Error) => void;
  timer: Timer | undefined;
  #unlisten: (() => void) | undefined;

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }

  /** Calls `cancel` when the signal is aborted, immediately if it already is. */
  listen(signal: AbortSignal, cancel: () => void): void {
    if (signal.aborted) return cancel();
    signal.addEventListener('abort', cancel, { once: true });
    this.#unlisten = (): void => signal.removeEventListener('abort', cancel);
  }

  /** Stops the timeout and removes the abort listener. */
  rest(): void {
    this.#unlisten?.();
    this.timer?.stop();
  }
}

/** Whether this is the id of a keyed request (spec.md, "Keyed requests"). No node issues it as a session. */
export function isKeyId(id: number): boolean {
  return id > 0 && id % 2 ** 16 === 0;
}

/** The state of a request from submission to response. */
export class Pending {
  readonly value: string;
  /** The entry to query. Undefined for a request that logs a value. */
  readonly entry: number | undefined;
  /** A read changes nothing, so its outcome is never unknown and it can be retried in any session. */
  readonly read: boolean;
  /** The id and number of a keyed request, which it has in every session. */
  key: Pick<Asked, 'id' | 'no'> | undefined;
  /** The waiting callers. There are several if the outcome was requested while the request was pending. */
  readonly callers = new Set<Caller>();
  /** The position in submission order. */
  order = 0;
  /** The timeout and the deadline of the caller that submitted the request. */
  timeout_ms = Infinity;
  deadline_ms = Infinity;
  /** The session id and request number, or 0 if not assigned yet. */
  id = 0;
  no = 0;
  /** A retry of an earlier request, with a number below those of the current requests. */
  isOld = false;
  /** Sent on the current connection and awaiting a response. */
  inFlight = false;
  /** An earlier attempt may have been executed, so the rejection of a later attempt is not definite. */
  doubt = false;
  /** The last error, reported if every attempt was rejected. */
  refusal: { code: string; text: string } | undefined;
  #retry: NodeJS.Timeout | undefined;
  #retries = 0;

  constructor(value: string, entry: number | undefined, read = false) {
    this.value = value;
    this.entry = entry;
    this.read = read;
  }

  /** Its place among the numbered requests. That of a keyed request is negative, unlike those of the session. */
  get slot(): number {
    return this.key === undefined ? this.no : -this.key.no;
  }

  /** Whether the value is large. */
  get isLong(): boolean {
    return this.value.length > LARGE_LENGTH;
  }

  /** Whether the request waits for its retry backoff. */
  get isBackingOff(): boolean {
    return this.#retry !== undefined;
  }

  sent(): void {
    this.inFlight = true;
  }

  refused(certainty: Certainty, code: string, text: string): void {
    this.inFlight = false;
    if (certainty !== 'definite') this.doubt = !this.read;
    this.refusal = { code, text };
  }

  /**
   * Records a lost connection. A request in flight may have arrived, and can be retried immediately on the
   * next connection.
   */
  disconnected(): void {
    if (this.inFlight) this.doubt = !this.read;
    this.inFlight = false;
    this.#stopRetry();
  }

  /** Calls `ready` after the backoff. */
  retry(ready: () => void): void {
    this.#stopRetry();
    this.#retry = setTimeout(
      () => {
        this.#retry = undefined;
        ready();
      },
      backoff_ms(this.#retries++),
    );
  }

  /** Resets the request for a new session. */
  renumbered(): void {
    this.disconnected();
    this.id = 0;
    this.no = 0;
    this.isOld = false;
    if (this.key === undefined) this.doubt = false;
  }

  /** The information needed to retry the request. */
  get asked(): Asked {
    return { id: this.id, no: this.no, ...this.key, value: this.value, entry: this.entry };
  }

  /** Creates the error for the callers. The failure of a read is never unknown. */
  error(certainty: Certainty, code: string, text: string): Error {
    const known = this.read && certainty === 'unknown' ? 'definite' : certainty;
    return requestError(known, code, text, this.asked);
  }

  /** Stops all timers of the request and its callers. */
  stopTimers(): void {
    for (const caller of this.callers) caller.rest();
    this.#stopRetry();
  }

  #stopRetry(): void {
    clearTimeout(this.#retry);
    this.#retry = undefined;
  }
}
