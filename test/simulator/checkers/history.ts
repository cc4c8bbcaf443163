import { mustHold } from '../report/failure.js';
import type { LogModel } from './model.js';

/** One client operation, including all its attempts. */
export interface Operation {
  readonly client: number;
  readonly id: number;
  readonly no: number;
  readonly value: string;
  /** Whether it is read-only and may bypass the log. */
  readonly read: boolean;
  /** The highest entry of any operation that had completed, for any client, when this one started. */
  readonly after_entry: number;
  /** Attempts that may have reached the log: they have no reply yet, or an `unknown` error. */
  open_attempts: number;
  /**
   * `failed`: every attempt ended with a definite error. `unknown`: abandoned with an unknown outcome.
   * `outrun`: its number was executed with another value.
   */
  state: 'pending' | 'answered' | 'executed' | 'failed' | 'unknown' | 'outrun';
  entry: number | undefined;
  answer: string | undefined;
}

/**
 * The histories of all clients. The chosen log gives the order in which operations took effect, and responses
 * are checked against it. Linearizability then requires only real-time order: an operation that started after
 * another completed must follow it in the log (faults.md, invariants 8 and 9).
 */
export class History {
  readonly operations: Operation[] = [];
  readonly #granted = new Set<number>();
  readonly #contested = new Set<string>();
  #answered_entry = -1;
  /** Each time at which the highest completed entry rose, with that entry. */
  readonly #answered: { readonly at_ms: number; readonly entry: number }[] = [];

  constructor(
    private readonly model: () => LogModel,
    private readonly now_ms: () => number,
  ) {}

  /**
   * Marks a request number that another client may also use. Its entry may then predate the owner's
   * operation.
   */
  contest(id: number, no: number): void {
    this.#contested.add(`${id}/${no}`);
  }

  isContested({ id, no }: Operation): boolean {
    return this.#contested.has(`${id}/${no}`);
  }

  /** The highest entry of a completed operation. */
  get answered_entry(): number {
    return this.#answered_entry;
  }

  /** The highest entry that had completed by time `ms`. */
  answeredBy(ms: number): number {
    return this.#answered.findLast(({ at_ms }) => at_ms <= ms)?.entry ?? -1;
  }

  #noteAnswered(entry: number): void {
    if (entry <= this.#answered_entry) return;
    this.#answered_entry = entry;
    this.#answered.push({ at_ms: this.now_ms(), entry });
  }

  /** Pass `after_entry` for a read that tolerates a stale state. */
  begin(
    client: number,
    id: number,
    no: number,
    value: string,
    read = false,
    after_entry = this.#answered_entry,
  ): Operation {
    const operation: Operation = {
      client,
      id,
      no,
      value,
      read,
      after_entry,
      open_attempts: 0,
      state: 'pending',
      entry: undefined,
      answer: undefined,
    };
    this.operations.push(operation);
    return operation;
  }

  /** A new session was issued. */
  onGranted(id: number): void {
    mustHold(!this.#granted.has(id), '8 once', () => `session ${id} is given twice`);
    this.#granted.add(id);
  }

  /** A client received the response to an operation, possibly not for the first time. */
  onAnswer(operation: Operation, entry: number, answer: string | undefined): void {
    const { id, no, value } = operation;
    mustHold(
      this.model().entryOf(id, no) === entry,
      '9 linearizable',
      () => `${id}/${no} is said to stand at entry ${entry}`,
    );
    if (this.model().outcome(entry)?.value !== value) {
      const isKnown = entry >= this.model().compacted;
      mustHold(!isKnown, '8 once', () => `${id}/${no} gets the answer to another value`);
      operation.state = 'outrun';
      return;
    }
    mustHold(
      entry > operation.after_entry || this.isContested(operation),
      '9 linearizable',
      () => `${id}/${no} at entry ${entry} was asked after entry ${operation.after_entry} had been answered`,
    );
    if (answer !== undefined && operation.answer !== undefined) {
      mustHold(answer === operation.answer, '8 once', () => `${id}/${no} is answered in two ways`);
    }
    operation.entry = entry;
    operation.answer ??= answer;
    if (operation.state === 'pending' || operation.state === 'unknown')
      operation.state = answer === undefined ? 'executed' : 'answered';
    this.#noteAnswered(entry);
  }

  /**
   * Checks a read that bypassed the log with read index `rests_on`. It must reflect every operation that
   * completed before it started, and all later operations must reflect what it saw.
   */
  onRead(operation: Operation, rests_on: number, answer: string): void {
    const { id, no, value, after_entry } = operation;
    const seen = this.model().entrySeen(answer, value);
    mustHold(
      seen !== undefined,
      '9 linearizable',
      () => `read ${id}/${no} is answered ${answer}, which no state of the chosen log says`,
    );
    const last = this.model().lastExecutedBelow(rests_on);
    mustHold(
      seen >= Math.max(after_entry, last),
      '9 linearizable',
      () =>
        `read ${id}/${no} saw entry ${seen}, not ${after_entry}, answered before, nor ${last} that it rests on`,
    );
    operation.state = 'answered';
    operation.answer = answer;
    this.#noteAnswered(seen);
  }

  /**
   * Checks a response to a watch. It must reflect exactly the entries below `rests_on`, and be no older than
   * the client's previous one.
   */
  onWatched(value: string, seen_before: number, rests_on: number, answer: string): void {
    const seen = this.model().entrySeen(answer, value);
    const last = this.model().lastExecutedBelow(rests_on);
    mustHold(
      rests_on >= seen_before && seen === last,
      '9 linearizable',
      () =>
        `a watched read rests on ${rests_on} entries after ${seen_before}, and saw entry ${seen ?? ''}, not ${last}`,
    );
    this.#noteAnswered(last);
  }

  /** Checks a `number-reused` error: the number must have been executed with another value. */
  onOutrun(operation: Operation, entry: number): void {
    const { id, no, value } = operation;
    const model = this.model();
    mustHold(
      model.entryOf(id, no) === entry && model.outcome(entry)?.value !== value,
      '9 definite',
      () => `${id}/${no} is said to be used for another value at entry ${entry}`,
    );
    operation.state = 'outrun';
  }

  /** Checks a `skipped` error. */
  onSkipped(operation: Operation, entry: number): void {
    const { id, no } = operation;
    const model = this.model();
    mustHold(
      model.entryOf(id, no) === entry && model.outcome(entry)?.passed_over_at !== undefined,
      '9 definite',
      () => `${id}/${no} is said to be passed over at entry ${entry}`,
    );
    operation.state = 'failed';
  }

  /** After the run, checks that no operation with a definite error was executed. */
  finish(): void {
    for (const operation of this.operations) {
      const { id, no, value, state } = operation;
      if (state !== 'failed' || this.isContested(operation)) continue;
      const entry = this.model().entryOf(id, no);
      const { executed, value: logged } = this.model().outcome(entry ?? -1) ?? {};
      mustHold(
        executed !== true || logged !== value,
        '9 definite',
        () => `${id}/${no} was refused for good, and stands at ${entry ?? ''}`,
      );
    }
  }
}
