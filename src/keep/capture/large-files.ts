/**
 * Decides when a large file is compared with the program paused, so that a cut reads it only once.
 *
 * An attempt is optimistic: if the program writes to a file during its comparison, the file is compared
 * again. That is cheap for a small file. A large file takes so long that a busy program would invalidate
 * nearly every comparison.
 *
 * A large file is therefore compared beside the running program only while that succeeds. Once a cut needs a
 * second comparison, that one waits for a pause, and so does the next cut. If the cut after it fails too,
 * four cuts pause, and so on. A pause has its own cost, so a rare background write, as by PostgreSQL's WAL
 * writer, must not cause many.
 *
 * These decisions affect only speed. An attempt is validated in the same way with or without a pause.
 */
import { sizeOfStamp } from '../fs/paths.js';
import type { LocalFile } from '../fs/tree.js';

/**
 * Comparing this much takes a few milliseconds, which is the cost of a pause or of waiting for a clock tick.
 */
const LARGE_FILE_BYTES = 8 * 2 ** 20;

/** The backoff is multiplied by this after a wasted comparison, and divided by it after a successful one. */
const BACKOFF_FACTOR = 4;
/** After this many cuts the load may have ended, so one tries without a pause again. */
const MAX_PAUSED_CUTS = 64;

/** The recent comparisons of one large file. */
interface Contention {
  /** The number of further cuts that pause the program before they compare the file. */
  paused_cuts: number;
  /** The value of `paused_cuts` after the next wasted comparison. */
  backoff: number;
}

/**
 * The attempt would probably be wasted. Unlike after `PauseNeeded`, the next one runs even if the pause
 * fails.
 */
export class PauseAdvised extends Error {}

export function isLarge({ stamp }: LocalFile): boolean {
  return sizeOfStamp(stamp) >= LARGE_FILE_BYTES;
}

export class LargeFiles {
  /** How often a full comparison of each large file has begun in this cut. */
  readonly #comparisons = new Map<LocalFile, number>();
  readonly #contention = new WeakMap<LocalFile, Contention>();
  /** Whether the program runs during the current request, and the node would pause it. */
  may_pause = false;

  /**
   * Call before a full comparison. Throws `PauseAdvised` if it should wait for a pause. A file that `is_racy`
   * would have to be compared twice beside the running program.
   */
  beginComparison(file: LocalFile, is_racy: boolean): void {
    if (!isLarge(file)) return;
    const comparisons = this.#comparisons.get(file) ?? 0;
    const is_contended = comparisons > 0 || (this.#contention.get(file)?.paused_cuts ?? 0) > 0;
    if (this.may_pause && (is_contended || is_racy)) throw new PauseAdvised();
    this.#comparisons.set(file, comparisons + 1);
  }

  committed(): void {
    for (const [file, comparisons] of this.#comparisons) {
      const contention = this.#contention.get(file) ?? { paused_cuts: 0, backoff: 1 };
      this.#contention.set(file, contention);
      if (comparisons > 1) {
        contention.paused_cuts = contention.backoff;
        contention.backoff = Math.min(contention.backoff * BACKOFF_FACTOR, MAX_PAUSED_CUTS);
      } else if (contention.paused_cuts > 0) contention.paused_cuts--;
      else contention.backoff = Math.max(contention.backoff / BACKOFF_FACTOR, 1);
    }
    this.#comparisons.clear();
  }
}
