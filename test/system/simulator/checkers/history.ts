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
  response: string | undefined;
}

/**
 * The histories of all clients. The chosen log gives the order in which operations took effect, and responses
 * are checked against it. Linearizability then requires only real-time order: an operation that started after
 * another completed must follow it in the log (test/system/faults/README.md, invariants 8 and 9).
 */
export class History {
  readonly operations: Operation[] = [];
  readonly #granted = new Set<number>();
  readonly #contested = new Set<string>();
  #completed_entry = -1;
  /** Each time at which the highest completed entry rose, with that entry. */
  readonly #completed: { readonly at_ms: number; readonly entry: number }[] = [];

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

  /** The highest entry that had completed by time `ms`. */
  completedBy(ms: number): number {
    return this.#completed.findLast(({ at_ms }) => at_ms <= ms)?.entry ?? -1;
  }

  #noteCompleted(entry: number): void {
    if (entry <= this.#completed_entry) return;
    this.#completed_entry = entry;
    this.#completed.push({ at_ms: this.now_ms(), entry });
  }

  /** Pass `after_entry` for a read that tolerates a stale state. */
  begin(
    client: number,
    id: number,
    no: number,
    value: string,
    read = false,
    after_entry = this.#completed_entry,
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
      response: undefined,
    };
    this.operations.push(operation);
    return operation;
  }

  /** A new session was issued. */
  onGranted(id: number): void {
    mustHold(!this.#granted.has(id), '8 once', () => `session ${id} is issued twice`);
    this.#granted.add(id);
  }

  /** A client received the response to an operation, possibly not for the first time. */
  onResponse(operation: Operation, entry: number, response: string | undefined): void {
    const { id, no, value } = operation;
    mustHold(
      this.model().entryOf(id, no) === entry,
      '9 linearizable',
      () => `${id}/${no} is wrongly reported at entry ${entry}`,
    );
    if (this.model().outcome(entry)?.value !== value) {
      const is_known = entry >= this.model().compacted;
      mustHold(!is_known, '8 once', () => `${id}/${no} gets the response to another value`);
      operation.state = 'outrun';
      return;
    }
    mustHold(
      entry > operation.after_entry || this.isContested(operation),
      '9 linearizable',
      () => `${id}/${no} at entry ${entry} started after entry ${operation.after_entry} had completed`,
    );
    if (response !== undefined && operation.response !== undefined) {
      mustHold(response === operation.response, '8 once', () => `${id}/${no} gets two different responses`);
    }
    operation.entry = entry;
    operation.response ??= response;
    if (operation.state === 'pending' || operation.state === 'unknown') {
      operation.state = response === undefined ? 'executed' : 'answered';
    }
    this.#noteCompleted(entry);
  }

  /**
   * Checks a read that bypassed the log with this `read_index`. It must reflect every operation that
   * completed before it started, and all later operations must reflect the state that it saw.
   */
  onRead(operation: Operation, read_index: number, response: string): void {
    const { id, no, value, after_entry } = operation;
    const seen = this.model().entrySeen(response, value);
    mustHold(
      seen !== undefined,
      '9 linearizable',
      () => `read ${id}/${no} returns ${response}, which matches no state of the chosen log`,
    );
    const last = this.model().lastExecutedBelow(read_index);
    mustHold(
      seen >= Math.max(after_entry, last),
      '9 linearizable',
      () =>
        `read ${id}/${no} saw entry ${seen}, but entry ${after_entry} had completed and its read index covers ${last}`,
    );
    operation.state = 'answered';
    operation.response = response;
    this.#noteCompleted(seen);
  }

  /**
   * Checks a response to a watch. It must reflect exactly the entries below `read_index`, and be no older
   * than the client's previous one.
   */
  onWatched(value: string, seen_before: number, read_index: number, response: string): void {
    const seen = this.model().entrySeen(response, value);
    const last = this.model().lastExecutedBelow(read_index);
    mustHold(
      read_index >= seen_before && seen === last,
      '9 linearizable',
      () =>
        `a watch has read index ${read_index} after ${seen_before}, and saw entry ${seen ?? ''} instead of ${last}`,
    );
    this.#noteCompleted(last);
  }

  /** Checks a `number-reused` error: the number must have been executed with another value. */
  onNumberReused(operation: Operation, entry: number): void {
    const { id, no, value } = operation;
    const model = this.model();
    mustHold(
      model.entryOf(id, no) === entry && model.outcome(entry)?.value !== value,
      '9 definite',
      () => `${id}/${no} is wrongly reported as reused at entry ${entry}`,
    );
    operation.state = 'outrun';
  }

  /** Checks a `skipped` error. */
  onSkipped(operation: Operation, entry: number): void {
    const { id, no } = operation;
    const model = this.model();
    mustHold(
      model.entryOf(id, no) === entry && model.outcome(entry)?.skipped_at !== undefined,
      '9 definite',
      () => `${id}/${no} is wrongly reported as skipped at entry ${entry}`,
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
        () => `${id}/${no} got a definite error, but was executed at entry ${entry ?? ''}`,
      );
    }
  }
}
