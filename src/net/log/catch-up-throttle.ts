/** What was read of the log at once; `bytes`: about. */
export interface ReadBatch {
  readonly entries: number;
  readonly bytes: number;
}

/**
 * The least time that a whole batch for somebody who is far behind takes of a node that has clients waiting. With
 * batches of 256 entries at most 56,000 are sent in a second: clients lose less than if a peer took what it can.
 */
export const BATCH_MS = 4.6;

/**
 * Batches follow each other in bursts of more than a thousand entries, until a pause of so many milliseconds is due. One
 * by one, each with a short pause behind it, they cost both nodes more: what they need is no longer in the processor's
 * caches then.
 */
export const LEAST_PAUSE_MS = 25;

/** Time that was not used is made up for, but no more of it than this: a late timer's, not that of a pause. */
const MAX_CREDIT_MS = 20;

/** How much faster than the log grows the pace has to be, as a part of it. */
const LEAST_GAIN = 1 / 8;

export interface CatchUpThrottleOptions {
  /** Whether clients wait for answers of this node. */
  readonly isBusy: () => boolean;
  /** Milliseconds of a clock that never goes back. */
  readonly now_ms: () => number;
}

/**
 * Shares a busy node between its clients and one that is far behind in its log, a peer that catches up or a log reader: it
 * gets batches at a limited rate. It gets what it can take while no client waits, when it lacks less than a batch, and
 * when the log has grown so fast that it would hardly come nearer. That is found out at the end of each stretch: of all
 * that it lacked when the stretch began. A peer usually has only one to read, however fast the log grows, as it hears
 * itself of what is chosen meanwhile.
 */
export class CatchUpThrottle {
  readonly #whole: ReadBatch;
  readonly #options: CatchUpThrottleOptions;
  /** When all that was read would have been read at this pace. */
  #due_ms = -Infinity;
  /** How many entries the stretch has, how many of them are left, when it began, and how long it should take so far. */
  #stretch = 0;
  #left = 0;
  #began_ms = 0;
  #worth_ms = 0;
  #suffices = true;

  constructor(whole: ReadBatch, options: CatchUpThrottleOptions) {
    this.#whole = whole;
    this.#options = options;
  }

  /** How long to wait before the next batch is read after `read`, with so many entries lacking then. */
  wait_ms(read: ReadBatch, lacking: number): number {
    const share = Math.max(read.entries / this.#whole.entries, read.bytes / this.#whole.bytes);
    const now_ms = this.#options.now_ms();
    this.#due_ms = Math.max(this.#due_ms, now_ms - MAX_CREDIT_MS) + share * BATCH_MS;
    this.#worth_ms += share * BATCH_MS;
    this.#left -= read.entries;
    const isNear = lacking < this.#whole.entries;
    if (isNear || this.#left <= 0) this.#turn(isNear ? 0 : lacking, now_ms);
    if (isNear || !this.#suffices) this.#due_ms = now_ms;
    const owed_ms = this.#due_ms - now_ms;
    if (owed_ms < LEAST_PAUSE_MS) return 0;
    if (this.#options.isBusy()) return owed_ms;
    // Where clients wait now and then, the pause is made as soon as one does.
    this.#due_ms = now_ms + LEAST_PAUSE_MS;
    return 0;
  }

  /** A stretch is over, and as much has been added to the log meanwhile as is lacking now. */
  #turn(lacking: number, now_ms: number): void {
    const at_pace = (this.#stretch * (now_ms - this.#began_ms)) / this.#worth_ms;
    this.#suffices = this.#stretch === 0 || lacking <= at_pace * (1 - LEAST_GAIN);
    this.#stretch = lacking;
    this.#left = lacking;
    this.#began_ms = now_ms;
    this.#worth_ms = 0;
  }
}
