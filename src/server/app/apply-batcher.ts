import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { After } from '../../driver/ports.js';
import { afterTimeout } from '../common/platform.js';

/**
 * A follower gives chosen entries to its application after this time, in groups, which cost less. Nobody waits for them, and
 * the application is never further behind when its node begins to lead.
 */
const FOLLOWER_BATCH_MS = 20;

/** How much of the log the application of a follower may get by now. */
export class ApplyBatcher {
  #cancel: (() => void) | undefined;
  #end = entryOf(0);
  /** Reads wait for the entries below this one. */
  #wanted = entryOf(0);

  /** `committed`: up to where the log goes. `wake`: the application gets more. */
  constructor(
    private readonly committed: () => Entry,
    private readonly wake: () => void,
    private readonly after: After = afterTimeout,
  ) {}

  /** It may get all entries below this one. */
  get end(): Entry {
    return this.#end;
  }

  /** It gets all that there is. */
  now(): void {
    this.stop();
    this.#end = this.committed();
    this.wake();
  }

  /** The log has grown: the application gets it soon, or at once if clients wait for that. */
  soon(): void {
    if (this.#isWanted) this.now();
    else this.#cancel ??= this.after(FOLLOWER_BATCH_MS, () => this.now());
  }

  /** Reads wait for the entries below this one. */
  want(index: Entry): void {
    this.#wanted = entryOf(Math.max(this.#wanted, index));
    if (this.#isWanted) this.now();
  }

  get #isWanted(): boolean {
    return this.#end < this.#wanted && this.#wanted <= this.committed();
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
