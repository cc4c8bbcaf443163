import type { ActiveVersion } from '../../../../src/core/types/app-version.js';
import { configurationOf, KEYS_FORMAT } from '../../../../src/core/types/configuration.js';
import { isNoOp, type Decree } from '../../../../src/core/types/decree.js';
import { entry as entryOf } from '../../../../src/core/types/ids.js';
import { MAX_NUMBERS_PER_SESSION, MAX_SESSIONS } from '../../../../src/core/types/limits.js';
import { isKeyId } from '../../../../src/core/types/message.js';
import { textOf } from '../../../../src/core/types/value.js';
import type { ApplicationEntry } from '../../../../tools/lab/generations.js';
import { mustHold } from '../report/failure.js';
import type { Alarms } from './alarms.js';
import { ExpectedResponses } from './expected-responses.js';
import { alarmsOf, type Rules } from './program.js';

/** The result of a chosen entry. */
export interface Outcome {
  /** False for no-ops and duplicate requests. */
  readonly executed: boolean;
  /** The requested value. */
  readonly value: string;
  /** The entry that skips this one. */
  readonly skipped_at?: number;
}

/**
 * A model of the chosen log, independent of the core: which entries are executed, where each request was
 * first executed, and its response.
 */
export class LogModel {
  readonly #outcomes: Outcome[] = [];
  readonly #first = new Map<string, number>();
  /** Executed numbers by session, least recently used session first. */
  readonly #executed = new Map<number, number[]>();
  /** Session ids up to this are no longer new. */
  #forgotten = 0;
  /** The executed keyed requests as `[ID:NO, entry]`, once the log allows them. No run is long enough to drop one. */
  keys: [string, number][] | undefined;
  readonly responses: ExpectedResponses;
  /** The last version change in the log. */
  active_version: ActiveVersion | undefined;
  /** Absent if the application requests no alarms. */
  alarms: Alarms | undefined;
  /** Some node has compacted the entries below this, and no longer knows their values. */
  compacted = 0;
  /** Number of sessions evicted from the table. */
  forgottenSessions = 0;

  /** `rulesOf` returns the rules of an application version, or of the initial one for undefined. */
  constructor(
    private readonly has_app: boolean,
    rulesOf: (version: string | undefined) => Rules | undefined = () => undefined,
  ) {
    this.responses = new ExpectedResponses(rulesOf);
  }

  /** Number of applied entries: the chosen prefix without holes. */
  get length(): number {
    return this.#outcomes.length;
  }

  outcome(entry: number): Outcome | undefined {
    return this.#outcomes[entry];
  }

  /** Whether a node with commit index `known` sends the entry to its application. */
  isGiven(entry: number, known: number): boolean {
    const { executed, skipped_at = -1 } = this.#outcomes[entry] ?? {};
    return executed === true || skipped_at >= known;
  }

  /** The entry at which a request took effect, unless that entry was skipped. */
  entryOf(id: number, no: number): number | undefined {
    return this.#first.get(`${id}/${no}`);
  }

  /** The response to an executed entry, as expected by a node with commit index `known`. */
  responseTo(entry: number, known?: number): string | undefined {
    const outcome = this.#outcomes[entry];
    if (outcome?.executed !== true) return undefined;
    return this.has_app ? this.responses.responseTo(entry, known) : outcome.value;
  }

  /** See `ExpectedResponses.entrySeen`. */
  entrySeen(response: string, value: string): number | undefined {
    return this.responses.entrySeen(response, value);
  }

  /** The last executed entry below this one; −1 if there is none. */
  lastExecutedBelow(entry: number): number {
    let last = Math.min(entry, this.length) - 1;
    while (last >= 0 && this.#outcomes[last]?.executed !== true) last--;
    return last;
  }

  /** The highest number that a session has executed; −1 if it is not in the table. */
  greatestNumber(id: number): number {
    return this.#executed.get(id)?.at(-1) ?? -1;
  }

  /**
   * Applies the next entry. `app` is its version change or skip, if any. `time_ms` is its time, if known yet.
   */
  fold(decree: Decree, app: ApplicationEntry = {}, time_ms = 0): void {
    if (configurationOf(decree)?.format === KEYS_FORMAT) this.keys ??= [];
    const fired = this.alarms?.fire(decree, time_ms);
    const executed = fired !== undefined || (!isNoOp(decree) && !this.#isRepeated(decree));
    const value = fired ?? textOf(decree.value);
    if (executed && fired === undefined) {
      const key = `${decree.id}/${decree.no}`;
      mustHold(!this.#first.has(key), '8 once', () => `${key} takes effect twice`);
      this.#first.set(key, this.length);
    }
    this.#outcomes.push({ executed, value });
    this.responses.add(executed ? value : undefined);
    const { draw } = this.responses;
    if (executed) this.alarms?.record(this.length - 1, time_ms, (entry_ms) => alarmsOf(draw, entry_ms));
    const { version, skip } = app;
    if (version !== undefined) {
      this.active_version = { ...app, version, at: entryOf(this.length - 1) };
      this.responses.change(this.active_version);
    }
    if (skip !== undefined) this.#skip(skip);
  }

  /** Applies the skip in the last entry. */
  #skip(skip: number): void {
    const skipped_at = this.length - 1;
    const outcome = this.#outcomes[skip];
    if (skip >= skipped_at || outcome === undefined || outcome.skipped_at !== undefined) return;
    this.#outcomes[skip] = { ...outcome, executed: false, skipped_at };
    this.responses.skip(skip);
  }

  /** A number is new unless it was executed or is at or below its session's floor. */
  #isRepeated({ id, no }: Decree): boolean {
    if (this.#first.has(`${id}/${no}`)) return true;
    if (isKeyId(id)) {
      mustHold(this.keys !== undefined, '8 once', () => `key ${id}/${no} precedes the format that allows it`);
      this.keys.push([`${id}:${no}`, this.length]);
      return false;
    }
    const known = this.#executed.get(id);
    if (known === undefined && id <= this.#forgotten) return true;
    const numbers = known ?? [];
    const floor = numbers[numbers.length - MAX_NUMBERS_PER_SESSION - 1] ?? -1;
    if (no <= floor) return true;
    const is_highest = no > (numbers.at(-1) ?? -1);
    numbers.push(no);
    if (!is_highest) numbers.sort((a, b) => a - b);
    if (numbers.length > 2 * MAX_NUMBERS_PER_SESSION) numbers.splice(0, MAX_NUMBERS_PER_SESSION - 1);
    this.#executed.delete(id);
    this.#executed.set(id, numbers);
    if (this.#executed.size > MAX_SESSIONS) this.#dropOldest();
    return false;
  }

  /** The exactly-once table of a snapshot, in canonical form. */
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
