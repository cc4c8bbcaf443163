import { entry as entryOf, type Entry } from '../core/types/ids.js';
import type { PendingAction } from '../core/types/pending-action.js';
import { systemEntryOf } from '../core/types/system-entry.js';
import type { StoredEntry } from '../core/types/record.js';
import type { LoadFile } from '../snapshots/load-file.js';
import { differenceAt, type Difference } from '../app/runtime/divergence/response-check.js';

/** The result of saving an application's state and loading it into a new process. */
export interface RoundTripResult {
  /** The snapshot covers the entries below this one. */
  readonly at: Entry;
  /** The first entry to which the new process responds differently, if any. */
  readonly first?: Mismatch;
}

export interface Mismatch {
  readonly entry: Entry;
  readonly without: string;
  readonly answer: string;
}

/** Limits the responses that are held in memory until the new process produces its own. */
const MAX_COMPARED_ENTRIES = 100_000;

/**
 * Takes a snapshot halfway through the log, and compares the responses of a process that loads it with those
 * of the original process.
 */
export class SnapshotRoundTrip {
  /** The snapshot covers the entries below this one. */
  readonly at: Entry;
  /** The responses of the original process. */
  readonly #answers = new Map<Entry, Difference>();
  #time_ms: number | undefined;
  #open: readonly PendingAction[] | undefined;
  #first: Mismatch | undefined;
  is_saving = false;

  /**
   * `state` is the snapshot from which the application started, and `last` is the last entry that it
   * executes.
   */
  constructor(
    private readonly file: string,
    from: Entry,
    last: Entry,
    state: LoadFile | undefined,
  ) {
    this.at = entryOf(Math.max(Math.ceil((from + last) / 2), last + 1 - MAX_COMPARED_ENTRIES));
    this.#time_ms = state?.time_ms;
  }

  /** Tracks the cluster time in the entries that the application receives next. */
  pass(batch: readonly StoredEntry[]): void {
    for (const { entry, decree } of batch) {
      const { time_ms = 0 } = (entry < this.at && systemEntryOf(decree)) || {};
      if (time_ms > (this.#time_ms ?? 0)) this.#time_ms = time_ms;
    }
  }

  /** `save` makes the application write its snapshot to a file. */
  async save(save: (entry: Entry, file: string) => Promise<readonly PendingAction[]>): Promise<void> {
    this.is_saving = true;
    this.#open = await save(this.at, this.file);
    this.is_saving = false;
  }

  /** The snapshot for the new process, or undefined if none was saved. */
  get state(): LoadFile | undefined {
    const { at: entry, file } = this;
    return this.#open && { entry, file, time_ms: this.#time_ms, open: this.#open };
  }

  /** Records a response of the original process. */
  keep(entry: Entry, answer: string): void {
    if (entry >= this.at) this.#answers.set(entry, differenceAt(entry, answer));
  }

  /** Checks a response of the new process. */
  compare(entry: Entry, answer: string): void {
    const before = this.#answers.get(entry);
    const now = differenceAt(entry, answer);
    if (before !== undefined && before.digest !== now.digest) {
      this.#first ??= { entry, without: before.answer, answer: now.answer };
    }
  }

  /** Undefined if the application does not save snapshots. */
  get found(): RoundTripResult | undefined {
    return this.#open && { at: this.at, ...(this.#first && { first: this.#first }) };
  }
}
