import { WINDOW_BYTES } from '../capture/capture.js';

/**
 * How long the data of one window may delay other responses. A chunk has up to two windows, and must be accepted
 * within the freeze timeout of 300 ms, or the primary reports that it is not serving.
 */
const TARGET_MS = 100;

/**
 * D6: the amount of data that the log accepts in about TARGET_MS. The time of the fastest round does not count,
 * and extends the target, because a smaller window would not shorten the round trips of a distant cluster.
 */
export class TransferWindow {
  #fastest_ms = Infinity;
  bytes: number = WINDOW_BYTES.min;

  /** The log has taken `ms` to accept `bytes`. */
  note(bytes: number, ms: number): void {
    const fixed_ms = (this.#fastest_ms = Math.min(this.#fastest_ms, ms));
    if (bytes < this.bytes / 2) return;
    const wanted = (bytes * (TARGET_MS + 2 * fixed_ms)) / Math.max(1, ms - fixed_ms);
    const gradual = Math.min(Math.max(wanted, this.bytes / 2), 2 * this.bytes);
    this.bytes = Math.round(Math.min(Math.max(gradual, WINDOW_BYTES.min), WINDOW_BYTES.max));
  }
}
