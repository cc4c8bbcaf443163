import {
  isActiveVersion,
  respectsSkips,
  mayBegin,
  type ActiveVersion,
  type Skip,
} from '../../core/types/app-version.js';
import type { Event } from '../../core/types/event.js';
import { entry as entryOf, type Entry } from '../../core/types/ids.js';
import type { Value } from '../../core/types/value.js';
import type { DivergenceHandler } from './divergence/divergence-handler.js';
import type { Standby } from './divergence/standby.js';

export interface AppRoleOptions {
  /** The version of the application here; undefined: that can't be told. */
  readonly version: () => string | undefined;
  /** The version that decides, as the log says; undefined: the log names none. */
  readonly deciding: () => ActiveVersion | undefined;
  /** The entries that are passed over, as the log says. */
  readonly skips: () => readonly Skip[];
  readonly divergence: DivergenceHandler;
  readonly standby: Standby;
  readonly driver: { dispatch(event: Event): void };
  /** Every entry below this is dealt with by the application that is there. */
  readonly done: () => Entry | undefined;
  /** The first entry that it has not been sent. */
  readonly next: () => Entry | undefined;
  /** What clients were told about this entry and later ones doesn't hold any more. */
  readonly forget: (entry: Entry) => void;
  /** Has the application begin anew. */
  readonly reload: () => void;
}

/** An application that is there: it has begun with the state of that entry. */
interface Run {
  readonly state: Entry;
  readonly reads: boolean;
}

/**
 * Whether the application here answers clients, or waits to take over from another version (spec.md, "Application versions").
 * The core hears only of one that answers.
 */
export class AppRole {
  readonly #options: AppRoleOptions;
  /** The application that is there; undefined: none is. */
  #run: Run | undefined;
  /** The version that decided when this was looked at last. */
  #deciding: ActiveVersion | undefined;
  /** Whether the one here was that one: of a large program that is known only after it has begun. */
  #decided = true;
  /** The same of the entries that are passed over. */
  #skips: readonly Skip[];

  constructor(options: AppRoleOptions) {
    this.#options = options;
    this.#deciding = options.deciding();
    this.#skips = options.skips();
  }

  /** Whether the application that is there only waits. */
  get waits(): boolean {
    return this.#options.standby.life !== undefined;
  }

  /** Whether the version that runs here decides, or would if it ran. */
  get decides(): boolean {
    const { deciding, version } = this.#options;
    return isActiveVersion(deciding(), version());
  }

  /** Whether an application that begins now may begin with the state of this entry. One that waits tries any. */
  mayBeginWith = (state: Entry): boolean => {
    if (!respectsSkips(this.#options.skips(), state)) return false;
    const current = this.#options.deciding();
    return current === undefined || !this.decides || mayBegin(current, state);
  };

  /** An application is there, and has begun with the state of the entry `first`. */
  attached(first: Entry, reads: boolean): void {
    this.#deciding = this.#options.deciding();
    this.#decided = this.decides;
    this.#run = { state: first, reads };
    if (this.decides && this.mayBeginWith(first)) this.#options.divergence.attached(first, reads, first);
    else this.#options.standby.begin(first, reads);
  }

  detached(): void {
    this.#run = undefined;
    this.#options.standby.end();
    this.#options.divergence.detached();
  }

  /** Whether an answer may be passed on. `wishes`: a digest of what it wishes. */
  passes(entry: Entry, answer: Value | undefined, wishes = 0): boolean {
    const { standby, divergence } = this.#options;
    if (!this.waits) return divergence.passes(entry, answer, wishes);
    standby.take(entry, answer, wishes);
    return false;
  }

  /** To be called when the log has grown, and when another version is known to run here. Returns whether anything follows from that. */
  poll(): boolean {
    this.#applySkips();
    const current = this.#options.deciding();
    const isNamed = current !== this.#deciding;
    if (!isNamed && this.decides === this.#decided) return false;
    this.#deciding = current;
    this.#decided = this.decides;
    this.#options.standby.forget();
    if (isNamed && current?.void_from !== undefined) this.#options.forget(current.void_from);
    if (this.#run !== undefined) this.#change(this.#run);
    return true;
  }

  /** An application that was sent what is passed over by now begins anew; and one that waits to be started again waits no longer. */
  #applySkips(): void {
    const { skips, next, forget, reload } = this.#options;
    const before = this.#skips.length;
    this.#skips = skips();
    const added = this.#skips.slice(before);
    for (const { entry } of added) forget(entry);
    if (added.some(({ entry }) => this.#run === undefined || (next() ?? 0) > entry)) reload();
  }

  #change(life: Run): void {
    const { standby, divergence, driver, done, reload } = this.#options;
    if (!this.decides) {
      // It goes on beside the new one, as long as nobody starts another.
      if (this.waits) return;
      divergence.detached();
      const state = done() ?? life.state;
      const { from = 0 } = this.#deciding ?? {};
      // What it has executed behind that, the other one decides: its state is no longer what the log has led to.
      if (state > from) reload();
      else standby.begin(state, life.reads);
      return;
    }
    if (!this.waits) {
      // If another version has decided in between, and this one does so again, the application has missed what that one did.
      const current = this.#deciding;
      if (current !== undefined && !mayBegin(current, life.state)) reload();
      return;
    }
    if (!this.mayBeginWith(life.state)) return reload();
    const { answers } = standby.life ?? {};
    if (answers !== undefined) driver.dispatch({ type: 'recalled', answers });
    standby.end();
    divergence.attached(done() ?? entryOf(0), life.reads, life.state);
  }
}
