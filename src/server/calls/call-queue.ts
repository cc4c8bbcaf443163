import { Heap } from '../../core/collections/heap.js';
import type { PendingCall } from '../../core/types/pending-action.js';
import type { CallProgram, CallRun } from './call-run.js';
import type { SystemEntry } from '../../core/types/system-entry.js';

/**
 * Concurrency limit per name. It is below the global limit, so that one hung service does not block the
 * others.
 */
const MAX_BUSY = 12;

/** Bounds of the exponential backoff between attempts. */
const FIRST_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 300_000;

/** A log entry about a call. */
export type CallEntry = Omit<SystemEntry, 'time_ms'>;

/** A pending call and its retry state. */
export interface Attempt {
  call: PendingCall;
  readonly queue: CallQueue;
  /** Number of attempts so far. */
  tries: number;
  /** Time of the next attempt. */
  at_ms: number;
  /** Why the last attempt failed. */
  reason: string;
  /** When the first failed attempt ended. */
  failing_ms: number | undefined;
  run: Pick<CallRun, 'end'> | undefined;
  /** For an at-most-once call: the round in which this node proposed its start record. */
  begins: number | undefined;
  /** The entry that this node keeps proposing until it is logged. */
  proposed: CallEntry | undefined;
  state: 'waiting' | 'busy' | 'closed';
}

/** The pending calls with one name. */
export class CallQueue {
  #busy = 0;
  #open = 0;
  #limit = MAX_BUSY;
  readonly #waiting = new Heap<Attempt>((a, b) => a.at_ms <= b.at_ms);

  constructor(
    readonly name: string,
    /** Undefined if this node has no target for the name. */
    readonly program: CallProgram | undefined,
  ) {}

  /** Whether the name has neither a target nor pending calls. */
  get is_idle(): boolean {
    return this.program === undefined && this.#open === 0;
  }

  get busy(): number {
    return this.#busy;
  }

  /** When the next waiting call may start; Infinity if a running call must finish first. */
  get next_ms(): number {
    const waiting = this.#waiting;
    while (waiting.first?.state === 'closed') waiting.pop();
    if (this.program === undefined || this.#busy >= this.#limit) return Infinity;
    return waiting.first?.at_ms ?? Infinity;
  }

  open(call: PendingCall, now_ms: number): Attempt {
    const about = {
      tries: 0,
      reason: '',
      failing_ms: undefined,
      begins: undefined,
      run: undefined,
      proposed: undefined,
    };
    const attempt: Attempt = { call, queue: this, at_ms: now_ms, state: 'waiting', ...about };
    this.#open++;
    // Without a target, nothing would ever remove it from the heap.
    if (this.program !== undefined) this.#waiting.push(attempt);
    return attempt;
  }

  /** Marks the call that `next_ms` refers to as running and returns it. */
  take(): Attempt | undefined {
    const attempt = this.#waiting.pop();
    if (attempt === undefined) return undefined;
    attempt.state = 'busy';
    this.#busy++;
    return attempt;
  }

  /**
   * Schedules a retry and returns its delay. While a service is failing, only one call at a time probes it.
   */
  putBack(attempt: Attempt, reason: string, now_ms: number): number {
    const pause_ms = Math.min(FIRST_PAUSE_MS * 2 ** (attempt.tries - 1), MAX_PAUSE_MS);
    Object.assign(attempt, { reason, at_ms: now_ms + pause_ms, state: 'waiting', run: undefined });
    attempt.failing_ms ??= now_ms;
    this.#busy--;
    this.#limit = 1;
    this.#waiting.push(attempt);
    return pause_ms;
  }

  /** Raises the concurrency limit after the service has responded. */
  answered(): void {
    this.#limit = Math.min(2 * this.#limit, MAX_BUSY);
  }

  close(attempt: Attempt): void {
    if (attempt.state === 'busy') this.#busy--;
    attempt.state = 'closed';
    this.#open--;
  }
}
