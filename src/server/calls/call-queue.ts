import { Heap } from '../../core/collections/heap.js';
import type { PendingCall } from '../../core/types/pending-action.js';
import type { CallProgram, CallRun } from './call-run.js';
import type { SystemEntry } from '../../core/types/system-entry.js';

/** Calls of one name at a time: fewer than of all, so that a service that hangs doesn't hold up the others. */
const MAX_BUSY = 12;

/** Pauses between the tries of a call. */
const FIRST_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 300_000;

/** What the log is to say of a call. */
export type CallEntry = Omit<SystemEntry, 'time_ms'>;

/** An open call, and how it goes. */
export interface Attempt {
  call: PendingCall;
  readonly queue: CallQueue;
  /** How often it was tried. */
  tries: number;
  /** When it is tried next. */
  at_ms: number;
  /** Why the last try came to nothing. */
  reason: string;
  /** When the first try that came to nothing ended. */
  failing_ms: number | undefined;
  run: Pick<CallRun, 'end'> | undefined;
  /** Of what may be done once only: the round in which this node has said that it begins. */
  begins: number | undefined;
  /** What this node says of it until the log has that. */
  proposed: CallEntry | undefined;
  state: 'waiting' | 'busy' | 'closed';
}

/** The open calls of one name. */
export class CallQueue {
  #busy = 0;
  #open = 0;
  #limit = MAX_BUSY;
  readonly #waiting = new Heap<Attempt>((a, b) => a.at_ms <= b.at_ms);

  constructor(
    readonly name: string,
    /** Undefined: this node has none for it. */
    readonly program: CallProgram | undefined,
  ) {}

  /** Whether nobody can be called by this name, and nobody is to be. */
  get is_idle(): boolean {
    return this.program === undefined && this.#open === 0;
  }

  get busy(): number {
    return this.#busy;
  }

  /** When the next one can begin that waits; Infinity: not before another one has ended. */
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
    // Where nobody can be called, nothing would take it out again.
    if (this.program !== undefined) this.#waiting.push(attempt);
    return attempt;
  }

  /** The one that `next_ms` is about begins. */
  take(): Attempt | undefined {
    const attempt = this.#waiting.pop();
    if (attempt === undefined) return undefined;
    attempt.state = 'busy';
    this.#busy++;
    return attempt;
  }

  /**
   * Nothing came of a try. While a service fails, a single call finds out whether it still does. Returns how long the pause is.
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

  /** Whoever is called has answered, and may get more at a time. */
  answered(): void {
    this.#limit = Math.min(2 * this.#limit, MAX_BUSY);
  }

  close(attempt: Attempt): void {
    if (attempt.state === 'busy') this.#busy--;
    attempt.state = 'closed';
    this.#open--;
  }
}
