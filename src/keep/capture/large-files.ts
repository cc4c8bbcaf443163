/**
 * Decides when a large file is compared with the program paused, so that a cut reads it only once.
 *
 * An attempt is optimistic: if the program writes to a file during its comparison, the file is compared again. That is
 * cheap for a small file. A large file takes so long that a busy program would invalidate nearly every comparison.
 *
 * A large file is therefore compared beside the running program only while that succeeds. Once a cut needs a second
 * comparison, the file is contended: that comparison, and all those of the next seconds, wait for a pause.
 *
 * These decisions affect only speed. An attempt is validated in the same way with or without a pause.
 */
import { sizeOfStamp } from '../fs/paths.js';
import type { LocalFile } from '../fs/tree.js';

/** Comparing this much takes a few milliseconds, which is the cost of a pause or of waiting for a clock tick. */
const LARGE_FILE_BYTES = 8 * 2 ** 20;

/** After this time the load may have ended, so one cut tries without a pause again. */
const CONTENDED_MS = 10_000;

/** The attempt would probably be wasted. Unlike after `PauseNeeded`, the next one runs even if the pause fails. */
export class PauseAdvised extends Error {}

export function isLarge({ stamp }: LocalFile): boolean {
  return sizeOfStamp(stamp) >= LARGE_FILE_BYTES;
}

export class LargeFiles {
  /** The large files whose full comparison has begun in this cut. */
  readonly #compared = new Set<LocalFile>();
  readonly #contended_until_ms = new WeakMap<LocalFile, number>();
  /** Whether the program runs during the current request, and the node would pause it. */
  may_pause = false;

  /**
   * Call before a full comparison. Throws `PauseAdvised` if it should wait for a pause. A file that `is_racy` would
   * have to be compared twice beside the running program.
   */
  beginComparison(file: LocalFile, is_racy: boolean): void {
    if (!isLarge(file)) return;
    const now_ms = performance.now();
    if (this.#compared.has(file)) this.#contended_until_ms.set(file, now_ms + CONTENDED_MS);
    const is_contended = now_ms < (this.#contended_until_ms.get(file) ?? 0);
    if (this.may_pause && (is_contended || is_racy)) throw new PauseAdvised();
    this.#compared.add(file);
  }

  committed(): void {
    this.#compared.clear();
  }
}
