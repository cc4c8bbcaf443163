import { isNoOp, type Decree } from '../../../src/core/types/decree.js';
import { MAX_NUMBERS_PER_SESSION, MAX_SESSIONS } from '../../../src/core/types/limits.js';
import { textOf } from '../../../src/core/types/value.js';
import type { ApplicationEntry } from '../../../src/lab/generations.js';
import { mustHold } from '../report/failure.js';
import type { Alarms } from './alarms.js';
import { ExpectedResponses } from './expected-responses.js';
import { alarmsOf, type Rules } from './program.js';

/** What the log, as chosen, makes of an entry. */
export interface Outcome {
  /** Whether it takes effect: no-ops and repeated requests don't. */
  readonly executed: boolean;
  /** What was asked for. */
  readonly value: string;
  /** The entry that says that nobody executes this one. */
  readonly passed_over_at?: number;
}

/**
 * What must come of the chosen log, worked out apart from the core: which entries take effect, where each request was
 * executed first, and what it was answered.
 */
export class LogModel {
  readonly #outcomes: Outcome[] = [];
  readonly #first = new Map<string, number>();
  /** Executed numbers by session; the session whose last execution is oldest comes first. */
  readonly #executed = new Map<number, number[]>();
  /** No session up to this is new any more. */
  #forgotten = 0;
  /** What the application makes of it. */
  readonly answers: ExpectedResponses;
  /** Absent: the application wishes nothing. */
  alarms: Alarms | undefined;
  /** Some node has compacted what is below this: of a request there it can't tell any more what was asked for. */
  compacted = 0;
  /** How many sessions the table had no place for. */
  forgottenSessions = 0;

  /** `rulesOf`: the rules of each version of the application; undefined: of the one that it began with. */
  constructor(
    private readonly has_app: boolean,
    rulesOf: (version: string | undefined) => Rules | undefined = () => undefined,
  ) {
    this.answers = new ExpectedResponses(rulesOf);
  }

  /** Entries folded: all that are chosen without a hole. */
  get length(): number {
    return this.#outcomes.length;
  }

  outcome(entry: number): Outcome | undefined {
    return this.#outcomes[entry];
  }

  /** Whether a node that has read all entries below `known` gives the entry to its application. */
  isGiven(entry: number, known: number): boolean {
    const { executed, passed_over_at = -1 } = this.#outcomes[entry] ?? {};
    return executed === true || passed_over_at >= known;
  }

  /** The entry at which a request took effect, unless that one was passed over. */
  entryOf(id: number, no: number): number | undefined {
    return this.#first.get(`${id}/${no}`);
  }

  /** What is answered to an entry that takes effect; `known`: as far as a node can tell that has read all entries below this one. */
  answerTo(entry: number, known?: number): string | undefined {
    const outcome = this.#outcomes[entry];
    if (outcome?.executed !== true) return undefined;
    return this.has_app ? this.answers.answerTo(entry, known) : outcome.value;
  }

  /** The last entry that takes effect in the state that answers a read with `answer`; undefined if there never was one. */
  entrySeen(answer: string, value: string): number | undefined {
    return this.answers.entrySeen(answer, value);
  }

  /** The last entry below this one that takes effect; −1 if there is none. */
  lastExecutedBelow(entry: number): number {
    let last = Math.min(entry, this.length) - 1;
    while (last >= 0 && this.#outcomes[last]?.executed !== true) last--;
    return last;
  }

  /** The greatest number that a session has executed; −1 if the table has none. */
  greatestNumber(id: number): number {
    return this.#executed.get(id)?.at(-1) ?? -1;
  }

  /**
   * `app`: what the entry says of the application, if anything. `time_ms`: of the entry, as far as that can be told by now.
   */
  fold(decree: Decree, app: ApplicationEntry = {}, time_ms = 0): void {
    const heard = this.alarms?.hear(decree, time_ms);
    const executed = heard !== undefined || (!isNoOp(decree) && !this.#isRepeated(decree));
    const value = heard ?? textOf(decree.value);
    if (executed && heard === undefined) {
      const key = `${decree.id}/${decree.no}`;
      mustHold(!this.#first.has(key), '8 once', () => `${key} takes effect twice`);
      this.#first.set(key, this.length);
    }
    this.#outcomes.push({ executed, value });
    this.answers.add(executed ? value : undefined);
    const { draw } = this.answers;
    if (executed) this.alarms?.answer(this.length - 1, time_ms, (told_ms) => alarmsOf(draw, told_ms));
    const { version, skip } = app;
    if (version !== undefined) this.answers.change({ ...app, version });
    if (skip !== undefined) this.#passOver(skip);
  }

  /** The last entry says so. */
  #passOver(skip: number): void {
    const passed_over_at = this.length - 1;
    const outcome = this.#outcomes[skip];
    if (skip >= passed_over_at || outcome === undefined || outcome.passed_over_at !== undefined) return;
    this.#outcomes[skip] = { ...outcome, executed: false, passed_over_at };
    this.answers.passOver(skip);
  }

  /** A number is new unless it was executed, or isn't above all that the table has dropped of its session. */
  #isRepeated({ id, no }: Decree): boolean {
    if (this.#first.has(`${id}/${no}`)) return true;
    const known = this.#executed.get(id);
    if (known === undefined && id <= this.#forgotten) return true;
    const numbers = known ?? [];
    const floor = numbers[numbers.length - MAX_NUMBERS_PER_SESSION - 1] ?? -1;
    if (no <= floor) return true;
    const isHighest = no > (numbers.at(-1) ?? -1);
    numbers.push(no);
    if (!isHighest) numbers.sort((a, b) => a - b);
    if (numbers.length > 2 * MAX_NUMBERS_PER_SESSION) numbers.splice(0, MAX_NUMBERS_PER_SESSION - 1);
    this.#executed.delete(id);
    this.#executed.set(id, numbers);
    if (this.#executed.size > MAX_SESSIONS) this.#dropOldest();
    return false;
  }

  /** The exactly-once table as snapshots hold it, in one form for each content. */
  get table(): string {
    const sessions = [...this.#executed].map(([id, numbers]) => {
      const kept = numbers.slice(-MAX_NUMBERS_PER_SESSION);
      const floor = numbers[numbers.length - MAX_NUMBERS_PER_SESSION - 1] ?? -1;
      return [id, floor, kept.map((no) => [no, this.#first.get(`${id}/${no}`)])];
    });
    return JSON.stringify([this.#forgotten, sessions]);
  }

  #dropOldest(): void {
    const [oldest] = this.#executed.keys();
    if (oldest === undefined) return;
    this.#executed.delete(oldest);
    this.#forgotten = Math.max(this.#forgotten, oldest);
    this.forgottenSessions++;
  }
}
