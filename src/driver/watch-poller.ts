import { servesReads } from '../core/clients/reads.js';
import type { AgentState } from '../core/state/state.js';
import type { AppRead } from '../core/types/effect.js';
import { entry as entryOf, NO_CLIENT, readTicket, requestNumber, type Entry } from '../core/types/ids.js';
import type { Value } from '../core/types/value.js';
import type { Ports } from './ports.js';

/**
 * Reads per batch. Batches are small because they delay other requests, and grow to the maximum while the
 * application finishes them within FAST_BATCH_MS.
 */
const MIN_BATCH_SIZE = 16;
const MAX_BATCH_SIZE = 64;
const FAST_BATCH_MS = 3;

/** A batch ends once its values have this total length, because they are encoded in one tick. */
const MAX_BATCH_LENGTH = 1024 * 1024;

/**
 * The pause after a batch is this multiple of its duration, so watches use at most a quarter of the
 * application's time.
 */
const PAUSE_FACTOR = 3;

/** The minimum pause. Watchers do not see every entry of a busy log. */
const MIN_PAUSE_MS = 10;

/** Interval at which all reads are repeated if responses can depend on the time. */
const REFRESH_MS = 1000;

/** A read whose response bypasses the core. */
export interface InternalRead extends AppRead {
  /** The application had executed exactly the entries below `entry`. */
  answered(answer: Value | undefined, entry: Entry): void;
}

export interface WatchPollerOptions extends Pick<Ports, 'after' | 'clock'> {
  readonly state: AgentState;
  /** Whether the application receives the time, so that a response can change without a log entry. */
  readonly usesTime?: () => boolean;
  /** Submits reads once the application has received every entry below `index`. */
  submit(index: Entry, reads: readonly InternalRead[]): void;
  /** Called with the response to a read; undefined if it is too large to send. */
  onAnswer(value: string, answer: Value | undefined, entry: Entry): void;
  /** Called when the application has not responded within the request timeout. */
  onTimeout(value: string): void;
}

/**
 * Repeats the watched reads on the local application whenever the log has advanced, in small batches. The
 * read that has waited longest goes first.
 */
export class WatchPoller {
  readonly #options: WatchPollerOptions;
  /** For each watched value, the commit index when it was last submitted. Least recently submitted first. */
  readonly #watched = new Map<string, Entry>();
  /** Reads to submit even if nothing new is committed. */
  readonly #wanted = new Set<string>();
  /** Reads that are pending in the application. */
  readonly #open = new Set<string>();
  #batch_size = MIN_BATCH_SIZE;
  /** Number of the current batch. Responses to earlier batches are ignored. */
  #round = 0;
  #requested_ms = 0;
  #reads = 0;
  /** Cancels the wait for responses or the pause after them. Undefined if the next batch may start. */
  #stopWaiting: (() => void) | undefined;
  #cancelRefresh: (() => void) | undefined;

  constructor(options: WatchPollerOptions) {
    this.#options = options;
  }

  /** Schedules a read, for the first time or again. */
  want(value: string): void {
    if (!this.#watched.has(value)) this.#watched.set(value, entryOf(0));
    this.#wanted.add(value);
  }

  /** Removes a read that has no watchers left. */
  drop(value: string): void {
    this.#watched.delete(value);
    this.#wanted.delete(value);
  }

  /** The application has detached: its pending reads are scheduled again. */
  restart(): void {
    for (const value of this.#open) if (this.#watched.has(value)) this.#wanted.add(value);
    this.stop();
  }

  stop(): void {
    this.#open.clear();
    this.#round++;
    this.#stopWaiting?.();
    this.#cancelRefresh?.();
    this.#stopWaiting = undefined;
    this.#cancelRefresh = undefined;
  }

  /** Starts the next batch if the pause is over and any response may have changed. */
  proceed(): void {
    const { state, after, clock } = this.#options;
    if (this.#stopWaiting !== undefined || !servesReads(state)) return;
    const { committed } = state.learner;
    this.#refreshLater();
    const values = this.#due(committed);
    if (values.length === 0) return;
    const round = ++this.#round;
    for (const value of values) {
      this.#wanted.delete(value);
      this.#watched.delete(value);
      this.#watched.set(value, committed);
      this.#open.add(value);
    }
    this.#requested_ms = clock.now_ms();
    this.#stopWaiting = after(state.config.request_timeout_ms, () => this.#expire());
    this.#options.submit(
      committed,
      values.map((value) => this.#readOf(value, round)),
    );
  }

  #refreshLater(): void {
    const { after, usesTime } = this.#options;
    if (this.#watched.size === 0 || usesTime?.() !== true) return;
    this.#cancelRefresh ??= after(REFRESH_MS, () => {
      this.#cancelRefresh = undefined;
      for (const value of this.#watched.keys()) this.#watched.set(value, entryOf(0));
      this.proceed();
    });
  }

  #due(committed: Entry): string[] {
    const due: string[] = [];
    let length = 0;
    const isFull = (): boolean => due.length >= this.#batch_size || length >= MAX_BATCH_LENGTH;
    const add = (value: string): void => {
      due.push(value);
      length += value.length;
    };
    for (const value of this.#wanted) {
      if (isFull()) break;
      add(value);
    }
    for (const [value, submitted_at] of this.#watched) {
      if (submitted_at >= committed || isFull()) break;
      if (!this.#wanted.has(value)) add(value);
    }
    return due;
  }

  #readOf(value: string, round: number): InternalRead {
    const no = ++this.#reads;
    return {
      // Negative, because the core's tickets start at 1.
      ticket: readTicket(-no),
      request: { id: NO_CLIENT, no: requestNumber(no), noset: false },
      value,
      answered: (answer, entry) => {
        if (round !== this.#round || !this.#open.delete(value)) return;
        this.#options.onAnswer(value, answer, entry);
        if (round === this.#round && this.#open.size === 0) this.#pause();
      },
    };
  }

  #pause(): void {
    const { after, clock } = this.#options;
    const took_ms = clock.now_ms() - this.#requested_ms;
    this.#batch_size =
      took_ms < FAST_BATCH_MS ? Math.min(2 * this.#batch_size, MAX_BATCH_SIZE) : MIN_BATCH_SIZE;
    this.#stopWaiting?.();
    this.#stopWaiting = after(Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * took_ms), () => {
      this.#stopWaiting = undefined;
      this.proceed();
    });
  }

  #expire(): void {
    const values = [...this.#open];
    this.stop();
    for (const value of values) this.#options.onTimeout(value);
    this.proceed();
  }
}
