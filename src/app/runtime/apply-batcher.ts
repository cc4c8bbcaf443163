import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import { type After, afterTimeout } from '../../common/platform.js';

/**
 * A follower sends chosen entries to its application in batches at this interval, which is cheaper. It also
 * bounds the application's lag when the node becomes leader.
 */
const FOLLOWER_BATCH_MS = 20;

/** Controls how much of the log a follower's application may receive. */
export class ApplyBatcher {
  #cancel: (() => void) | undefined;
  #end = entryOf(0);
  /** Pending reads need the entries below this one. */
  #wanted = entryOf(0);

  /** `committed` returns the commit index, and `wake` sends more entries to the application. */
  constructor(
    private readonly committed: () => Entry,
    private readonly wake: () => void,
    private readonly after: After = afterTimeout,
    private readonly max_intervals = 1,
  ) {}

  /** The application may receive all entries below this one. */
  get end(): Entry {
    return this.#end;
  }

  /** Releases all committed entries. */
  now(): void {
    this.stop();
    this.#end = this.committed();
    this.wake();
  }

  /**
   * Call when the log grows. Releases the entries after a delay, or immediately if a read is waiting for
   * them.
   */
  soon(): void {
    if (this.#is_wanted) this.now();
    else if (this.#cancel === undefined) this.#wait(this.max_intervals);
  }

  #wait(intervals: number): void {
    const committed = this.committed();
    this.#cancel = this.after(FOLLOWER_BATCH_MS, () => {
      if (intervals > 1 && this.committed() > committed) this.#wait(intervals - 1);
      else this.now();
    });
  }

  /** Registers a read that needs the entries below `index`. */
  want(index: Entry): void {
    this.#wanted = entryOf(Math.max(this.#wanted, index));
    if (this.#is_wanted) this.now();
  }

  get #is_wanted(): boolean {
    return this.#end < this.#wanted && this.#wanted <= this.committed();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
