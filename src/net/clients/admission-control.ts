import { unbatched, type Batch } from '../common/batch.js';

/**
 * Input budget per tick, including the overhead per message: about 600 small requests or four of the largest.
 * It delays heartbeats and peer traffic by a few milliseconds at most, regardless of client load.
 */
const TICK_BYTES = 256 * 1024;

/**
 * Input budget of a tick in which a connection was accepted: about five small requests. Node.js accepts one
 * connection per tick, and after a failover all clients reconnect together. With full-length ticks, the last
 * of a thousand would wait for seconds.
 */
const ACCEPT_TICK_BYTES = 2 * 1024;

/** Fixed cost of handling a message, expressed in bytes. */
const TEXT_OVERHEAD_BYTES = 256;

/** Messages handled from one source before moving to the next. */
const SHARE_TEXTS = 16;

/**
 * Number of pending requests at which input is paused. TCP backpressure costs the node nothing, whereas
 * rejecting a request costs as much as serving it. The limit keeps the log pipeline (`MAX_ENTRIES_IN_FLIGHT`)
 * and the application busy and represents a fraction of a second of work.
 */
export const MAX_OPEN_REQUESTS = 2048;

/** Low-water mark, so that input resumes in large batches. */
const RESUMED_AT_REQUESTS = 1536;

/** A connection with complete, unhandled messages. */
export interface InputSource {
  /** Number of waiting messages. */
  readonly waiting: number;
  /** Handles the oldest message and returns its cost: its length, or more if it causes further work. */
  handleNext(): number;
}

export interface AdmissionControlOptions<Source> {
  /** Number of admitted requests without a response. */
  readonly openRequests: () => number;
  /** Whether the disk is too far behind to admit more, regardless of `openRequests`. */
  readonly isHeldUp?: () => boolean;
  /** Whether a source has as many pending requests as it may. */
  readonly isAtLimit?: (source: Source) => boolean;
  /** Whether a source bypasses backpressure because other requests depend on its input. */
  readonly isExempt: (source: Source) => boolean;
  readonly batch?: Batch | undefined;
}

/**
 * Limits the client input that is handled per tick (spec.md, "Limits"), and pauses it while too many requests
 * are pending, on the node or on one connection, or the disk is behind. Sources are served round-robin, each
 * in order. The first input of a tick is handled immediately.
 */
export class AdmissionControl<Source extends InputSource> {
  readonly #options: AdmissionControlOptions<Source>;
  readonly #batch: Batch;
  /** In round-robin order. */
  readonly #queue = new Set<Source>();
  /** Sources that wait for responses to their own requests. They are not in `#queue`. */
  readonly #at_limit = new Set<Source>();
  #left_bytes = TICK_BYTES;
  #scheduled = false;
  #full = false;
  #is_saturated = false;

  constructor(options: AdmissionControlOptions<Source>) {
    this.#options = options;
    this.#batch = options.batch ?? unbatched;
  }

  /** Number of waiting sources. */
  get waiting(): number {
    return this.#queue.size + this.#at_limit.size;
  }

  /** Records an accepted connection. More may be waiting in the backlog. */
  onAccepted(): void {
    this.#is_saturated = true;
  }

  /** Signals that a source has messages. */
  offer(source: Source): void {
    if (this.#at_limit.has(source)) return;
    const is_first = !this.#scheduled;
    this.#scheduleTick();
    if (this.#queue.has(source)) return;
    // Later input of this tick is handled as one batch at its end, which is cheaper than a core step for
    // each.
    const must_wait = !(is_first && this.#queue.size === 0) && !this.#options.isExempt(source);
    if (must_wait) this.#queue.add(source);
    else {
      this.#batch(() => {
        if (!this.#serve(source, Infinity)) this.#queue.add(source);
      });
    }
  }

  /** Removes a source from the queue. */
  leave(source: Source): void {
    this.#queue.delete(source);
    this.#at_limit.delete(source);
  }

  /** Resumes input if possible. Call when requests complete or the disk catches up. */
  wake(): void {
    for (const source of this.#at_limit) {
      if (this.#options.isAtLimit?.(source) === true) continue;
      if (this.#at_limit.delete(source)) this.#queue.add(source);
    }
    if (this.#queue.size > 0 && !this.#isFull()) this.#scheduleTick();
  }

  #isFull(): boolean {
    if (this.#options.isHeldUp?.() === true) return true;
    const open = this.#options.openRequests();
    this.#full = open >= (this.#full ? RESUMED_AT_REQUESTS : MAX_OPEN_REQUESTS);
    return this.#full;
  }

  #scheduleTick(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      this.#batch(() => this.#runTick());
    });
  }

  #runTick(): void {
    this.#left_bytes = this.#is_saturated ? ACCEPT_TICK_BYTES : TICK_BYTES;
    this.#is_saturated = false;
    let has_progress = this.#queue.size > 0;
    while (has_progress) {
      has_progress = false;
      for (const source of [...this.#queue]) {
        const before = source.waiting;
        const is_done = this.#serve(source, SHARE_TEXTS);
        if (source.waiting === before && !is_done) continue; // it keeps its place
        has_progress = true;
        if (this.#queue.delete(source) && !is_done) this.#queue.add(source);
      }
      has_progress &&= this.#queue.size > 0;
    }
    if (this.#queue.size > 0 && !this.#isFull()) this.#scheduleTick();
  }

  /** Handles as many of a source's messages as allowed. Returns true if it needs no place in `#queue`. */
  #serve(source: Source, share_texts: number): boolean {
    for (let texts = 0; source.waiting > 0; texts++) {
      if (texts >= share_texts || this.#left_bytes <= 0) return false;
      if (this.#isFull() && !this.#options.isExempt(source)) return false;
      if (this.#options.isAtLimit?.(source) === true && !this.#options.isExempt(source)) {
        // The check may have closed the connection.
        if (source.waiting > 0) this.#at_limit.add(source);
        return true;
      }
      this.#left_bytes -= source.handleNext() + TEXT_OVERHEAD_BYTES;
    }
    return true;
  }
}
