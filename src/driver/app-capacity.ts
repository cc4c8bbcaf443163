/**
 * Measures how fast the application responds, and derives its window: the number of requests that it can
 * execute in a fifth of the request timeout (spec.md, "Overload"). The core keeps other requests in a queue,
 * where they can still be refused. Once a request is in the log, every node must execute it.
 *
 * Only the time in which a client waits for the application counts, so neither an idle cluster nor a slow disk
 * shrinks the window. Writes and reads are measured separately, because cheap reads would hide expensive
 * writes.
 *
 * The window affects only the throughput and the choice of errors. No guarantee depends on it.
 */
import type { AgentState } from '../core/state/state.js';
import type { AppWindow, Event } from '../core/types/event.js';

/** The work in a full window, as a share of the request timeout. The rest allows for a wrong estimate. */
const BACKLOG_SHARE = 0.2;

/** The window of an application that has not been measured. */
export const INITIAL_WINDOW = 16;

/** With two, one request that never gets a response does not block the next. */
const MIN_WINDOW = 2;

/** More than a node admits, so that the window of a fast application never changes. */
const MAX_WINDOW = 4096;

/** The window for one kind of request. */
export class WindowEstimate {
  window = INITIAL_WINDOW;
  #responses = 0;
  #busy_ms = 0;
  #longest_ms = 0;

  /** `backlog_ms` is the work that a full window should represent. */
  constructor(private readonly backlog_ms: number) {}

  /**
   * Records that `responses` arrived after `busy_ms`. A sample ends after one window, or after half the time
   * that a window should take. The longest pause does not count towards that, so that the sample includes all
   * responses of an application that commits in groups.
   */
  add(responses: number, busy_ms: number): void {
    this.#responses += responses;
    this.#busy_ms += busy_ms;
    this.#longest_ms = Math.max(this.#longest_ms, busy_ms);
    if (this.#responses < this.window && this.#busy_ms - this.#longest_ms < this.backlog_ms / 2) return;
    const capacity = Math.floor((this.#responses * this.backlog_ms) / this.#busy_ms);
    // A few cheap requests say little about the next thousand.
    this.#resize(Math.min(capacity, 2 * this.window));
  }

  /** Call when the application has stopped responding. */
  close(): void {
    this.#resize(MIN_WINDOW);
  }

  #resize(window: number): void {
    this.window = Math.max(MIN_WINDOW, Math.min(window, MAX_WINDOW));
    this.#responses = 0;
    this.#busy_ms = 0;
    this.#longest_ms = 0;
  }
}

export class AppCapacity {
  readonly #writes: WindowEstimate;
  readonly #reads: WindowEstimate;
  /** The responses since the last `poll`. */
  #write_responses = 0;
  #read_responses = 0;
  /** The start of the time that has not been recorded yet; undefined while no client waits. */
  #busy_since_ms: number | undefined;

  constructor(
    private readonly state: Pick<AgentState, 'clients' | 'learner' | 'config'>,
    private readonly now_ms: () => number,
  ) {
    const backlog_ms = state.config.request_timeout_ms * BACKLOG_SHARE;
    this.#writes = new WindowEstimate(backlog_ms);
    this.#reads = new WindowEstimate(backlog_ms);
  }

  /** Call with every event of the core. */
  observe(event: Event): void {
    if (event.type === 'app-response') this.#write_responses++;
    else if (event.type === 'read-answered') this.#read_responses++;
    else if (event.type === 'several') for (const one of event.events) this.observe(one);
  }

  /** Call after each batch of events. Returns the window if the core has another. */
  poll(): AppWindow | undefined {
    const { answers } = this.state.clients;
    if (answers.app === 'none') return undefined;
    this.#measure();
    const writes = this.#writes.window;
    const reads = this.#reads.window;
    return answers.window?.writes === writes && answers.window.reads === reads
      ? undefined
      : { writes, reads };
  }

  #measure(): void {
    const { answers, reads } = this.state.clients;
    const owes_write = answers.waiters.size > 0 && answers.answered < this.state.learner.committed;
    const owes_read = reads.submitted.size > 0 || reads.check?.isAhead === true;
    if (this.#busy_since_ms !== undefined) this.#record(this.#busy_since_ms, owes_write, owes_read);
    this.#write_responses = 0;
    this.#read_responses = 0;
    if (answers.app === 'attached' && (owes_write || owes_read)) this.#busy_since_ms ??= this.now_ms();
    else this.#busy_since_ms = undefined;
  }

  /**
   * Charges the time to each kind of request that has received a response, because an application that
   * buffers its output does not show which one took the time.
   */
  #record(since_ms: number, owes_write: boolean, owes_read: boolean): void {
    const now_ms = this.now_ms();
    const busy_ms = now_ms - since_ms;
    if (this.#write_responses + this.#read_responses === 0) {
      if (busy_ms < this.state.config.request_timeout_ms) return;
      if (owes_write) this.#writes.close();
      if (owes_read) this.#reads.close();
    }
    if (this.#write_responses > 0) this.#writes.add(this.#write_responses, busy_ms);
    if (this.#read_responses > 0) this.#reads.add(this.#read_responses, busy_ms);
    this.#busy_since_ms = now_ms;
  }
}
