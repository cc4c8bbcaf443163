import { mustHold } from '../report/failure.js';
import type { LogModel } from './model.js';

/** One request of a client, from the moment it was first wanted. */
export interface Operation {
  readonly client: number;
  readonly id: number;
  readonly no: number;
  readonly value: string;
  /** It changes nothing, and may be answered off the log. */
  readonly read: boolean;
  /** The last entry of any operation that had been answered, to any client, before this one was asked. */
  readonly after_entry: number;
  /** An attempt may have reached the log: its fate isn't known, or was called unknown. */
  open_attempts: number;
  /**
   * `failed`: every attempt ended with a definite Error. `unknown`: given up without knowing. `outrun`: its number was
   * executed for another value.
   */
  state: 'pending' | 'answered' | 'executed' | 'failed' | 'unknown' | 'outrun';
  entry: number | undefined;
  answer: string | undefined;
}

/**
 * The histories of all clients. The chosen log is the order in which operations took effect, and the answers are held
 * against it; what is left of linearizability is real time: what was asked after something had been answered stands
 * behind it (faults.md, invariants 8 and 9).
 */
export class History {
  readonly operations: Operation[] = [];
  readonly #granted = new Set<number>();
  readonly #contested = new Set<string>();
  #answered_entry = -1;
  /** Each time at which a later entry was answered than ever before, and that. */
  readonly #answered: { readonly at_ms: number; readonly entry: number }[] = [];

  constructor(
    private readonly model: () => LogModel,
    private readonly now_ms: () => number,
  ) {}

  /** Somebody else may ask with this session's number, too: then its entry may be older than its owner's wish. */
  contest(id: number, no: number): void {
    this.#contested.add(`${id}/${no}`);
  }

  isContested({ id, no }: Operation): boolean {
    return this.#contested.has(`${id}/${no}`);
  }

  /** The last entry that an answered operation stands at. */
  get answered_entry(): number {
    return this.#answered_entry;
  }

  /** The last entry that had been answered by then. */
  answeredBy(ms: number): number {
    return this.#answered.findLast(({ at_ms }) => at_ms <= ms)?.entry ?? -1;
  }

  #noteAnswered(entry: number): void {
    if (entry <= this.#answered_entry) return;
    this.#answered_entry = entry;
    this.#answered.push({ at_ms: this.now_ms(), entry });
  }

  /** `after_entry`: that of an operation that may be answered by an older state. */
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

  /** A session was granted to a client that didn't ask to go on with one. */
  onGranted(id: number): void {
    mustHold(!this.#granted.has(id), '8 once', () => `session ${id} is given twice`);
    this.#granted.add(id);
  }

  /** A client got the answer of an operation: the first time, or once more. */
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
   * A read was answered off the log, where all below `rests_on` should be in the state: it holds whatever anybody had been
   * answered before the read was asked for, and so do all answers to what is asked from now on.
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
   * A watched read was answered, for the first time or once more: by the state that all entries below `rests_on` led to, which is
   * no older than what its client had seen before.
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

  /** A client was told that its number was used for something else: so it was, and nothing came of this operation. */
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

  /** A client was told that nobody executes its request. */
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

  /** After the run: what was called definite didn't happen. */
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
