/** The work in flight on a connection. It exceeds the second of work that the leader proposes at once. */
const MAX_WORK_MS = 2000;
/** Enough requests to keep the slowest application busy. */
const MIN_WINDOW = 4;
/** The weight of a new sample in the moving average. */
const SAMPLE_WEIGHT = 1 / 8;

/**
 * Keeps a client useful when it is given more requests than the cluster can execute (clients/README.md,
 * "Overload"). Without it, each request would be sent just before its timeout, and executed after it.
 */
export class Throttle {
  readonly #now_ms: () => number;
  /** The moving average of the time between responses while requests are in flight. */
  #interval_ms = 0;
  /** The start of the current interval. Undefined while no request is in flight. */
  #since_ms: number | undefined;
  /** Requests that timed out in flight, and that the node may still have queued. */
  #abandoned = 0;
  /** The last timeout that was missed because of overload, or 0 if the queue has been empty since. */
  #missed_timeout_ms = 0;

  constructor(now_ms = (): number => performance.now()) {
    this.#now_ms = now_ms;
  }

  /** Whether this many requests are all the work that should be in flight. */
  isFull(requests: number): boolean {
    return requests >= MIN_WINDOW && requests * this.#interval_ms >= MAX_WORK_MS;
  }

  /** Whether new requests would wait too long behind abandoned ones on this connection. */
  get hasAbandonedBacklog(): boolean {
    return this.isFull(this.#abandoned);
  }

  /** Whether a queued request should fail instead of being sent. */
  shouldShed(timeout_ms: number, deadline_ms: number): boolean {
    if (this.#missed_timeout_ms === 0) return false;
    return deadline_ms - this.#now_ms() < Math.min(timeout_ms, this.#missed_timeout_ms) / 2;
  }

  /** Records whether any request is in flight. */
  setBusy(isBusy: boolean): void {
    this.#since_ms = isBusy ? (this.#since_ms ?? this.#now_ms()) : undefined;
  }

  /** Records a response. A late one shows the pace too, and under overload there may be no other. */
  responded(isLate: boolean): void {
    const now_ms = this.#now_ms();
    if (this.#since_ms !== undefined) {
      this.#interval_ms += (now_ms - this.#since_ms - this.#interval_ms) * SAMPLE_WEIGHT;
      this.#since_ms = now_ms;
    }
    this.#abandoned = isLate ? Math.max(0, this.#abandoned - 1) : 0;
  }

  /**
   * Records a timeout. It shows overload only if the `queued` requests are much work, because the queue that
   * an outage leaves may still drain in time.
   */
  timedOut(timeout_ms: number, wasInFlight: boolean, queued: number): void {
    if (wasInFlight) this.#abandoned++;
    if (queued * this.#interval_ms >= timeout_ms / 2) this.#missed_timeout_ms = timeout_ms;
  }

  queueEmptied(): void {
    this.#missed_timeout_ms = 0;
  }

  disconnected(): void {
    this.#since_ms = undefined;
    this.#abandoned = 0;
  }
}
