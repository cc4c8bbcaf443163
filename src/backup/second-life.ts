import { entry as entryOf, type Entry } from '../core/types/ids.js';
import type { PendingAction } from '../core/types/pending-action.js';
import { systemEntryOf } from '../core/types/system-entry.js';
import type { StoredEntry } from '../core/types/record.js';
import type { LoadFile } from '../net/log/app-files.js';
import { differenceAt, type Difference } from '../server/app/divergence/response-check.js';

/** How a program goes on that has saved its state, and was begun anew with that. */
export interface SecondLife {
  /** The state is that to which the entries below this one led. */
  readonly at: Entry;
  /** The first entry that it answers otherwise than if it had just gone on; absent: there is none. */
  readonly first?: Lost;
}

export interface Lost {
  readonly entry: Entry;
  readonly without: string;
  readonly answer: string;
}

/** So many answers are kept at most, until the fresh process has given its own. */
const MAX_COMPARED_ENTRIES = 100_000;

/** Has a program save its state half-way, and compares what a fresh process answers that begins with that. */
export class Halfway {
  /** Entries below this lead to that state. */
  readonly at: Entry;
  /** What the program answers that goes on. */
  readonly #answers = new Map<Entry, Difference>();
  #time_ms: number | undefined;
  #open: readonly PendingAction[] | undefined;
  #first: Lost | undefined;
  /** Whether the program has yet to write its state. */
  is_saving = false;

  /** `state`: with which the program has begun. `last`: the last entry that it answers. */
  constructor(
    private readonly file: string,
    from: Entry,
    last: Entry,
    state: LoadFile | undefined,
  ) {
    this.at = entryOf(Math.max(Math.ceil((from + last) / 2), last + 1 - MAX_COMPARED_ENTRIES));
    this.#time_ms = state?.time_ms;
  }

  /** The program is given these entries next. */
  pass(batch: readonly StoredEntry[]): void {
    for (const { entry, decree } of batch) {
      const { time_ms = 0 } = (entry < this.at && systemEntryOf(decree)) || {};
      if (time_ms > (this.#time_ms ?? 0)) this.#time_ms = time_ms;
    }
  }

  /** `save`: has the program write its state to a file. */
  async save(save: (entry: Entry, file: string) => Promise<readonly PendingAction[]>): Promise<void> {
    this.is_saving = true;
    this.#open = await save(this.at, this.file);
    this.is_saving = false;
  }

  /** With which the fresh process begins; undefined: the program has saved none. */
  get state(): LoadFile | undefined {
    const { at: entry, file } = this;
    return this.#open && { entry, file, time_ms: this.#time_ms, open: this.#open };
  }

  /** What the program has answered that went on. */
  keep(entry: Entry, answer: string): void {
    if (entry >= this.at) this.#answers.set(entry, differenceAt(entry, answer));
  }

  /** What the fresh process has answered. */
  compare(entry: Entry, answer: string): void {
    const before = this.#answers.get(entry);
    const now = differenceAt(entry, answer);
    if (before !== undefined && before.digest !== now.digest)
      this.#first ??= { entry, without: before.answer, answer: now.answer };
  }

  /** Undefined: the program saves no state. */
  get found(): SecondLife | undefined {
    return this.#open && { at: this.at, ...(this.#first && { first: this.#first }) };
  }
}
