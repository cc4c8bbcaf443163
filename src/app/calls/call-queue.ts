import { SegmentedMap } from '../../common/segmented-map.js';
import { Heap, type HeapElement } from '../../core/collections/heap.js';
import { BEGUN_BEFORE, type PendingCall } from '../../core/types/pending-action.js';
import type { SystemEntry } from '../../core/types/system-entry.js';
import { limitsOf, type CallEnd, type CallLimits, type CallTarget, type RunningAttempt } from './target.js';

/** Bounds of the exponential backoff between the attempts of one call. */
const FIRST_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 300_000;

/** Upper bound on the delay that a service can request with `Retry-After`. */
const MAX_RETRY_AFTER_MS = 3_600_000;

/** Minimum interval between the retries of one name while its service is failing. */
const PROBE_INTERVAL_MS = 100;

/** A log entry about a call. */
export type CallEntry = Omit<SystemEntry, 'time_ms'>;

/** A pending call and its retry state. */
export interface Attempt extends HeapElement {
  call: PendingCall;
  readonly queue: CallQueue;
  /** Number of attempts so far. */
  tries: number;
  /** Whether one of them has reached the target. */
  has_started: boolean;
  /** Time of the next attempt. */
  at_ms: number;
  /** Why the last attempt failed. */
  reason: string;
  /** When the first failed attempt ended. */
  failing_ms: number | undefined;
  run: RunningAttempt | undefined;
  /** The `begins` of the start record that this node has proposed. */
  begins: number | undefined;
  /** The entry that this node keeps proposing until it is logged. */
  proposed: CallEntry | undefined;
  /** Only a `waiting` call is in a heap, and only a `busy` one occupies a slot. */
  state: 'waiting' | 'busy' | 'idle';
}

/**
 * The pending calls with one name. Retries may occupy only half of the slots, so calls that fail or hang
 * repeatedly never delay a first attempt.
 */
export class CallQueue {
  readonly limits: CallLimits;
  /** Oldest first. */
  readonly #open = new SegmentedMap<Attempt, Attempt>();
  readonly #busy = new Set<Attempt>();
  readonly #first_attempts = newHeap();
  readonly #retries = newHeap();
  /** The earliest time of the next retry; undefined unless the service may be failing. */
  #probe_ms: number | undefined;

  constructor(
    readonly name: string,
    /** Undefined if this node has no target for the name. */
    readonly target: CallTarget | undefined,
  ) {
    this.limits = limitsOf(target);
  }

  /** Whether the name has neither a target nor pending calls. */
  get is_idle(): boolean {
    return this.target === undefined && this.size === 0;
  }

  get size(): number {
    return this.#open.size;
  }

  get oldest(): Attempt | undefined {
    return this.#open.values().next().value;
  }

  get busy(): number {
    return this.#busy.size;
  }

  /** When the next waiting call may start; Infinity if a running call must finish first. */
  get next_ms(): number {
    if (this.busy >= this.limits.per_name) return Infinity;
    return Math.min(dueOf(this.#first_attempts), this.#retry_ms);
  }

  get #retry_ms(): number {
    let retries = 0;
    for (const { failing_ms } of this.#busy) if (failing_ms !== undefined) retries++;
    if (retries >= this.limits.per_name / 2) return Infinity;
    return Math.max(dueOf(this.#retries), this.#probe_ms ?? -Infinity);
  }

  open(call: PendingCall, now_ms: number): Attempt {
    const attempt: Attempt = {
      call,
      queue: this,
      at_ms: now_ms,
      state: 'waiting',
      tries: 0,
      has_started: false,
      reason: '',
      failing_ms: undefined,
      begins: undefined,
      run: undefined,
      proposed: undefined,
      heap_index: 0,
    };
    this.#open.set(attempt, attempt);
    if (this.#isRepeated(call)) this.#pushRetry(attempt, now_ms);
    else if (this.target !== undefined) this.#first_attempts.push(attempt);
    return attempt;
  }

  /** Whether this node will repeat an earlier leader's attempt, which the service may have asked to postpone. */
  #isRepeated({ begun }: PendingCall): boolean {
    return this.target?.is_once === false && begun !== undefined && begun !== BEGUN_BEFORE;
  }

  #pushRetry(attempt: Attempt, now_ms: number): void {
    this.#probe_ms ??= now_ms;
    this.#retries.push(attempt);
  }

  /** Marks the call that `next_ms` refers to as running and returns it. */
  take(now_ms: number): Attempt | undefined {
    const is_retry = this.#retry_ms < dueOf(this.#first_attempts);
    const attempt = (is_retry ? this.#retries : this.#first_attempts).pop();
    if (attempt === undefined) return undefined;
    if (is_retry && this.#probe_ms !== undefined) this.#probe_ms = now_ms + PROBE_INTERVAL_MS;
    attempt.state = 'busy';
    this.#busy.add(attempt);
    return attempt;
  }

  /** Schedules a retry and returns its delay. */
  putBack(attempt: Attempt, { reason, retry_after_ms = 0 }: CallEnd, now_ms: number): number {
    const backoff_ms = Math.min(FIRST_PAUSE_MS * 2 ** (attempt.tries - 1), MAX_PAUSE_MS);
    const pause_ms = Math.max(backoff_ms, Math.min(retry_after_ms, MAX_RETRY_AFTER_MS));
    Object.assign(attempt, { reason, at_ms: now_ms + pause_ms, state: 'waiting' });
    attempt.failing_ms ??= now_ms;
    this.#busy.delete(attempt);
    this.#pushRetry(attempt, now_ms);
    return pause_ms;
  }

  /** Stops pacing the retries, because the service has responded. */
  answered(): void {
    this.#probe_ms = undefined;
  }

  /** Frees the slot of a call and schedules no further attempt. */
  retire(attempt: Attempt): void {
    attempt.state = 'idle';
    this.#busy.delete(attempt);
  }

  close(attempt: Attempt): void {
    this.retire(attempt);
    this.#first_attempts.remove(attempt);
    this.#retries.remove(attempt);
    this.#open.delete(attempt);
  }
}

function newHeap(): Heap<Attempt> {
  return new Heap((a, b) => a.at_ms <= b.at_ms);
}

function dueOf(heap: Heap<Attempt>): number {
  return heap.first?.at_ms ?? Infinity;
}
