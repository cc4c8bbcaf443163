/**
 * Estimates the window: the amount of data that the log accepts in about `TARGET_MS`. A large upload is
 * replicated one window at a time, so that it does not delay other responses for long (D6). The estimate
 * affects only speed.
 *
 * The fastest cycle so far is taken for the fixed cost of a cycle. That time does not count, and extends the
 * target, because a smaller window would not shorten the round trips of a distant cluster.
 */
import { WINDOW_BYTES } from '../capture/capture.js';

/**
 * How long the data of one window may delay other responses. A chunk has up to two windows, and must be
 * accepted within the pause timeout of 300 ms, or the primary pauses the program.
 */
const TARGET_MS = 100;

export class TransferWindow {
  #fastest_ms = Infinity;
  bytes: number = WINDOW_BYTES.min;

  /** The log has taken `ms` to accept `bytes`. */
  note(bytes: number, ms: number): void {
    this.#fastest_ms = Math.min(this.#fastest_ms, ms);
    const fixed_ms = this.#fastest_ms;
    if (bytes < this.bytes / 2) return;
    const wanted = (bytes * (TARGET_MS + 2 * fixed_ms)) / Math.max(1, ms - fixed_ms);
    const gradual = Math.min(Math.max(wanted, this.bytes / 2), 2 * this.bytes);
    this.bytes = Math.round(Math.min(Math.max(gradual, WINDOW_BYTES.min), WINDOW_BYTES.max));
  }
}
