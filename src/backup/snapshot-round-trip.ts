import { entry as entryOf, type Entry } from '../core/types/ids.js';
import { systemEntryOf } from '../core/types/system-entry.js';
import type { StoredEntry } from '../core/types/record.js';
import { differenceAt } from '../app/runtime/divergence/response-check.js';

export interface Mismatch {
  readonly entry: Entry;
  /** The response of the first run. It is retained only for the entries from `SnapshotRoundTrip.at` on. */
  readonly without: string | undefined;
  readonly answer: string;
}

/** Limits the responses that are held in memory until the second run produces its own. */
const MAX_RETAINED_RESPONSES = 100_000;

/**
 * Chooses the entry of a snapshot halfway through the log, and compares the responses of a second run, which
 * loads that snapshot, with those of the first.
 */
export class SnapshotRoundTrip {
  /** The snapshot covers the entries below this one. */
  readonly at: Entry;
  /** The cluster time of the snapshot. */
  time_ms: number | undefined;
  /** The first entry to which the second run has responded differently, if any. */
  first: Mismatch | undefined;
  readonly #from: Entry;
  /** The responses of the first run: all as digests, and those from `at` on as text. */
  readonly #digests: Uint32Array;
  readonly #answers = new Map<Entry, string>();

  /** The application executes the entries `from` to `last`, and starts at the cluster time `time_ms`. */
  constructor(from: Entry, last: Entry, time_ms?: number) {
    this.at = entryOf(Math.max(Math.ceil((from + last) / 2), last + 1 - MAX_RETAINED_RESPONSES));
    this.time_ms = time_ms;
    this.#from = from;
    this.#digests = new Uint32Array(last + 1 - from);
  }

  /** Tracks the cluster time in the entries that the first run receives next. */
  pass(batch: readonly StoredEntry[]): void {
    for (const { entry, decree } of batch) {
      const { time_ms = 0 } = (entry < this.at && systemEntryOf(decree)) || {};
      if (time_ms > (this.time_ms ?? 0)) this.time_ms = time_ms;
    }
  }

  /** Records a response of the first run. */
  keep(entry: Entry, response: string): void {
    const { digest, answer } = differenceAt(entry, response);
    this.#digests[entry - this.#from] = digest;
    if (entry >= this.at) this.#answers.set(entry, answer);
  }

  /** Checks a response of the second run. */
  compare(entry: Entry, response: string): void {
    const { digest, answer } = differenceAt(entry, response);
    if (this.#digests[entry - this.#from] === digest >>> 0) return;
    this.first ??= { entry, without: this.#answers.get(entry), answer };
  }
}
