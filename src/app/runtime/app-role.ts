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
  /** The local application version, if known. */
  readonly version: () => string | undefined;
  /** The active version according to the log, if there is one. */
  readonly active_version: () => ActiveVersion | undefined;
  /** The skipped entries according to the log. */
  readonly skips: () => readonly Skip[];
  readonly divergence: DivergenceHandler;
  readonly standby: Standby;
  readonly driver: { dispatch(event: Event): void };
  /** The connected application has processed all entries below this one. */
  readonly done: () => Entry | undefined;
  /** The first entry that has not been sent to it. */
  readonly next: () => Entry | undefined;
  /** Discards the recorded responses for this entry and all later ones. */
  readonly forget: (entry: Entry) => void;
  /** Restarts the application. */
  readonly reload: () => void;
}

/** A connected application. `state` is the entry from which it started. */
interface Run {
  readonly state: Entry;
  readonly reads: boolean;
}

/**
 * Tracks whether the local application is the active version, which serves clients, or a standby (spec.md,
 * "Application versions"). The core is informed only about an active one.
 */
export class AppRole {
  readonly #options: AppRoleOptions;
  /** Undefined while no application is connected. */
  #run: Run | undefined;
  /** The active version at the last poll. */
  #active_version: ActiveVersion | undefined;
  /**
   * Whether the local version was active at the last poll. The version of a large program may be known only
   * after it has started.
   */
  #decided = true;
  /** The skipped entries at the last poll. */
  #skips: readonly Skip[];

  constructor(options: AppRoleOptions) {
    this.#options = options;
    this.#active_version = options.active_version();
    this.#skips = options.skips();
  }

  /** Whether the log named the local version as active at the last poll. */
  get was_active(): boolean {
    return this.#decided && this.#active_version?.version === this.#options.version();
  }

  get is_attached(): boolean {
    return this.#run !== undefined;
  }

  /** Whether the connected application is a standby. */
  get is_standby(): boolean {
    return this.#options.standby.run !== undefined;
  }

  /** Whether the local version is the active one, whether or not it is running. */
  get is_active(): boolean {
    const { active_version, version } = this.#options;
    return isActiveVersion(active_version(), version());
  }

  /**
   * Whether an application that starts now may load the snapshot of this entry. A standby may load one of any
   * version.
   */
  mayBeginWith = (state: Entry): boolean => {
    if (!respectsSkips(this.#options.skips(), state)) return false;
    const current = this.#options.active_version();
    return current === undefined || !this.is_active || mayBegin(current, state);
  };

  /** Call when an application has connected with the state at entry `first`. */
  attached(first: Entry, reads: boolean): void {
    this.#active_version = this.#options.active_version();
    this.#decided = this.is_active;
    this.#run = { state: first, reads };
    if (this.is_active && this.mayBeginWith(first)) this.#options.divergence.attached(first, reads, first);
    else this.#options.standby.begin(first, reads);
  }

  detached(): void {
    this.#run = undefined;
    this.#options.standby.end();
    this.#options.divergence.detached();
  }

  /**
   * Returns whether a response may be forwarded to the core. `actions_digest` is the digest of its scheduled
   * actions.
   */
  passes(entry: Entry, answer: Value | undefined, actions_digest = 0): boolean {
    const { standby, divergence } = this.#options;
    if (!this.is_standby) return divergence.passes(entry, answer, actions_digest);
    standby.take(entry, answer, actions_digest);
    return false;
  }

  /**
   * Call when the log grows or the local version changes. Returns whether the active version or the local
   * role changed.
   */
  poll(): boolean {
    this.#applySkips();
    const current = this.#options.active_version();
    const is_named = current !== this.#active_version;
    if (!is_named && this.is_active === this.#decided) return false;
    this.#active_version = current;
    this.#decided = this.is_active;
    this.#options.standby.forget();
    if (is_named && current?.void_from !== undefined) this.#applyRewrite(current.void_from);
    if (this.#run !== undefined) this.#change(this.#run);
    return true;
  }

  /** A rewrite may name the version that was already active. Its running process is then the one that differed. */
  #applyRewrite(void_from: Entry): void {
    const { forget, divergence, reload } = this.#options;
    forget(void_from);
    divergence.forget();
    if (this.is_active && this.#run !== undefined && !this.is_standby) reload();
  }

  /**
   * Restarts an application that has received an entry that is now skipped. A pending restart happens
   * immediately.
   */
  #applySkips(): void {
    const { skips, next, forget, reload } = this.#options;
    const before = this.#skips.length;
    this.#skips = skips();
    const added = this.#skips.slice(before);
    for (const { entry } of added) forget(entry);
    if (added.some(({ entry }) => this.#run === undefined || (next() ?? 0) > entry)) reload();
  }

  #change(run: Run): void {
    const { standby, divergence, driver, done, reload } = this.#options;
    if (!this.is_active) {
      // The old version keeps running as a standby until it is replaced.
      if (this.is_standby) return;
      divergence.detached();
      const state = done() ?? run.state;
      const { from = 0 } = this.#active_version ?? {};
      // It has executed entries that now belong to the new version, so its state no longer matches the log.
      if (state > from) reload();
      else standby.begin(state, run.reads);
      return;
    }
    if (!this.is_standby) {
      // If another version was active in between, this application lacks that version's changes.
      const current = this.#active_version;
      if (current !== undefined && !mayBegin(current, run.state)) reload();
      return;
    }
    if (!this.mayBeginWith(run.state)) return reload();
    const { answers } = standby.run ?? {};
    if (answers !== undefined) driver.dispatch({ type: 'recalled', answers });
    standby.end();
    divergence.attached(done() ?? entryOf(0), run.reads, run.state);
  }
}
