import type { LoggedTime } from '../../core/state/learner-state.js';
import type { Entry } from '../../core/types/ids.js';
import type { SystemEntry } from '../../core/types/system-entry.js';

/**
 * The leader logs the time before a client request if the last time entry is this old: at most 100 small
 * entries per second.
 */
export const FRESH_MS = 10;

/** Provides the cluster time. */
export interface TimeSource {
  /** The time in the log; undefined until one is logged. */
  readonly logged: LoggedTime | undefined;
  /** The current Unix time. */
  readonly time_ms: number;
  /** Explains why no time has been logged yet; undefined once one has. */
  readonly problem: string | undefined;
}

/**
 * The time at an application's position in the log. It is the same on every node and in every run (spec.md,
 * "Time").
 */
export class LogTime {
  readonly #source: TimeSource;
  #latest_ms: number | undefined;

  /** `latest_ms` is the time of the loaded snapshot, or undefined if none had been logged. */
  constructor(source: TimeSource, latest_ms: number | undefined) {
    this.#source = source;
    this.#latest_ms = latest_ms;
  }

  /** Whether a time has been logged. Until then, no entry has one. */
  get is_known(): boolean {
    return this.#source.logged !== undefined;
  }

  /**
   * Whether the response to an entry may request calls. Earlier entries were answered by a version that could
   * not.
   */
  mayCall(entry: Entry): boolean {
    return entry >= (this.#source.logged?.calls_from ?? 0);
  }

  /** Whether the application has passed the first time entry. */
  get has_begun(): boolean {
    return this.#latest_ms !== undefined;
  }

  /** Advances the time to that of a system entry. */
  pass({ time_ms }: SystemEntry): void {
    this.#latest_ms = Math.max(this.entry_ms, time_ms);
  }

  /** The time of the next entry. */
  get entry_ms(): number {
    return this.#latest_ms ?? this.#source.logged?.began_ms ?? 0;
  }

  /** The time of a read-only request. It lags by `FRESH_MS`, so that no later write has an earlier time. */
  get read_ms(): number {
    return Math.max(this.entry_ms, this.#source.time_ms - FRESH_MS);
  }
}
