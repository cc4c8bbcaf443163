import { servesReads } from '../core/clients/reads.js';
import type { AgentState } from '../core/state/state.js';
import type { AppRead } from '../core/types/effect.js';
import { entry as entryOf, NO_CLIENT, readTicket, requestNumber, type Entry } from '../core/types/ids.js';
import type { Value } from '../core/types/value.js';
import type { Ports } from './ports.js';

/**
 * So few questions the application is asked at once, as others have to wait for it meanwhile; and so many if it answers them all
 * within a moment.
 */
const MIN_BATCH_SIZE = 16;
const MAX_BATCH_SIZE = 64;
const FAST_BATCH_MS = 3;

/** It rests from them for so many times as long as it took: a quarter of its time is theirs at most. */
const PAUSE_FACTOR = 3;

/** It rests for so long at least: nobody sees every entry of a busy log. */
const MIN_PAUSE_MS = 10;

/** A read whose answer the core doesn't hear of. */
export interface InternalRead extends AppRead {
  /** `entry`: the application had handled every entry below it, and no other. */
  answered(answer: Value | undefined, entry: Entry): void;
}

export interface WatchPollerOptions extends Pick<Ports, 'after' | 'clock'> {
  readonly state: AgentState;
  /** Asks the application, when it has been given every entry below `index`. */
  ask(index: Entry, reads: readonly InternalRead[]): void;
  /** The answer to a question; undefined: too large to be passed on. */
  onAnswer(value: string, answer: Value | undefined, entry: Entry): void;
  /** The application has not answered it for as long as clients wait. */
  onTimeout(value: string): void;
}

/**
 * Asks a node's application the same questions again whenever it has handled more of the log, a few at a time. Whoever has waited
 * longest comes first.
 */
export class WatchPoller {
  readonly #options: WatchPollerOptions;
  /** For each question, how much of the log was committed when it was last asked. Those that were asked last stand last. */
  readonly #questions = new Map<string, Entry>();
  /** Questions to be asked though nothing was committed since. */
  readonly #wanted = new Set<string>();
  /** Those that the application has to answer now. */
  readonly #open = new Set<string>();
  #batch_size = MIN_BATCH_SIZE;
  /** Counts rounds: what comes of an earlier one doesn't count. */
  #round = 0;
  #asked_ms = 0;
  #reads = 0;
  /** Ends the wait for answers, or the rest after them; undefined: the next round may begin. */
  #stopWaiting: (() => void) | undefined;

  constructor(options: WatchPollerOptions) {
    this.#options = options;
  }

  /** This question is to be asked, again or for the first time. */
  want(value: string): void {
    if (!this.#questions.has(value)) this.#questions.set(value, entryOf(0));
    this.#wanted.add(value);
  }

  /** Nobody wants to know any more. */
  drop(value: string): void {
    this.#questions.delete(value);
    this.#wanted.delete(value);
  }

  /** The application has gone, and owes no answers any more. */
  restart(): void {
    for (const value of this.#open) if (this.#questions.has(value)) this.#wanted.add(value);
    this.stop();
  }

  stop(): void {
    this.#open.clear();
    this.#round++;
    this.#stopWaiting?.();
    this.#stopWaiting = undefined;
  }

  /** Begins the next round if it is time for that, and anything may be new. */
  proceed(): void {
    const { state, after, clock } = this.#options;
    if (this.#stopWaiting !== undefined || !servesReads(state)) return;
    const { committed } = state.learner;
    const values = this.#due(committed);
    if (values.length === 0) return;
    const round = ++this.#round;
    for (const value of values) {
      this.#wanted.delete(value);
      this.#questions.delete(value);
      this.#questions.set(value, committed);
      this.#open.add(value);
    }
    this.#asked_ms = clock.now_ms();
    this.#stopWaiting = after(state.config.request_timeout_ms, () => this.#expire());
    this.#options.ask(
      committed,
      values.map((value) => this.#readOf(value, round)),
    );
  }

  #due(committed: Entry): string[] {
    const due: string[] = [];
    for (const value of this.#wanted) {
      if (due.length >= this.#batch_size) break;
      due.push(value);
    }
    for (const [value, asked] of this.#questions) {
      if (asked >= committed || due.length >= this.#batch_size) break;
      if (!this.#wanted.has(value)) due.push(value);
    }
    return due;
  }

  #readOf(value: string, round: number): InternalRead {
    const no = ++this.#reads;
    return {
      // The core's own tickets begin with 1.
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
    const took_ms = clock.now_ms() - this.#asked_ms;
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
