import type { VersionChange } from '../../../src/core/types/app-version.js';
import { mustHold } from '../report/failure.js';
import { Program, type Rules } from './program.js';

/** The expected responses and states from entry `from` on, before a version change replaced them. */
interface SupersededResponses {
  readonly from: number;
  /** Nodes that have not applied this entry still expect them. */
  readonly at: number;
  readonly answers: readonly string[];
  readonly states: readonly string[];
}

/**
 * Derives from the log alone which version is active for each entry, and therefore its response. A response
 * that a client has received must never change (faults.md, invariant 15).
 */
export class ExpectedResponses {
  readonly #program: Program;
  /** The requested values; undefined for an entry without effect. */
  readonly #values: (string | undefined)[] = [];
  #answers: string[] = [];
  /** The application's state before each entry, and after the last. */
  #states: string[];
  /** The executed entries in order, each with the result of a read after it. */
  readonly #looks: { readonly entry: number; readonly look: string }[];
  readonly #before: SupersededResponses[] = [];
  readonly #told = new Map<number, string>();
  /** The states that readers have seen, by entry. */
  readonly #seen = new Map<number, string>();
  /** The active version; undefined if the log names none. */
  version: string | undefined;
  /** Number of version changes. */
  changes = 0;

  constructor(private readonly rulesOf: (version: string | undefined) => Rules | undefined) {
    this.#program = new Program(rulesOf(undefined));
    this.#states = [this.#program.state];
    this.#looks = [{ entry: -1, look: this.#program.look('') }];
  }

  get length(): number {
    return this.#values.length;
  }

  /** Determines the alarms that the last response requests. */
  get draw(): number {
    return this.#program.draw;
  }

  /** Appends an entry. `value` is undefined if it has no effect. */
  add(value: string | undefined): void {
    this.#values.push(value);
    this.#apply(this.length - 1);
  }

  #apply(entry: number): void {
    const value = this.#values[entry];
    this.#answers.push(value === undefined ? '' : this.#program.apply(value));
    this.#states.push(this.#program.state);
    if (value !== undefined) this.#looks.push({ entry, look: this.#program.look('') });
  }

  /** Applies the version change in the last entry. */
  change({ version, ...said }: VersionChange): void {
    const { from = 0, void_from = Infinity } = said;
    if (this.version !== undefined && version !== this.version) this.changes++;
    this.version = version;
    this.#program.rules = this.rulesOf(version) ?? this.#program.rules;
    for (const told of [this.#told, this.#seen])
      for (const entry of told.keys()) if (entry >= void_from) told.delete(entry);
    this.#decideFrom(from);
  }

  /** Applies the last entry, which skips `entry`. */
  passOver(entry: number): void {
    this.#values[entry] = undefined;
    this.#decideFrom(entry);
  }

  /** Re-executes the entries from `from` on. */
  #decideFrom(from: number): void {
    const at = this.length - 1;
    this.#before.push({ from, at, answers: this.#answers.slice(from), states: this.#states.slice(from + 1) });
    this.#program.state = this.#states[from] ?? '';
    this.#answers = this.#answers.slice(0, from);
    this.#states = this.#states.slice(0, from + 1);
    while ((this.#looks.at(-1)?.entry ?? -1) >= from) this.#looks.pop();
    for (let entry = from; entry <= at; entry++) this.#apply(entry);
    for (let entry = from; entry <= at; entry++) this.#mustStay(entry, this.version ?? 'one');
  }

  #mustStay(entry: number, version: string): void {
    const [told, answer] = [this.#told.get(entry), this.#answers[entry]];
    mustHold(
      told === undefined || told === answer,
      '15 versions',
      () =>
        `version ${version} answers entry ${entry} with ${answer ?? ''}, and a client was told ${told ?? ''}`,
    );
    const seen = this.#seen.get(entry);
    mustHold(
      seen === undefined || this.#looks.some(({ look }) => look === seen),
      '15 versions',
      () =>
        `version ${version} has another state behind entry ${entry} than ${seen ?? ''}, which a client was told`,
    );
  }

  /** Records a response sent to a client. */
  tell(entry: number, answer: string): void {
    this.#told.set(entry, answer);
  }

  /** Records a read response sent to a client. */
  show(answer: string): void {
    const state = this.#looks[Number.parseInt(answer, 10)];
    if (state !== undefined && answer.startsWith(state.look)) this.#seen.set(state.entry, state.look);
  }

  /** The response expected by a node whose commit index is `known`. */
  answerTo(entry: number, known = Infinity): string | undefined {
    const before = this.#before.find((one) => one.at >= known && one.from <= entry && entry <= one.at);
    return before === undefined ? this.#answers[entry] : before.answers[entry - before.from];
  }

  /** The application's state before `entry`; undefined if some earlier entries are missing. */
  stateAt(entry: number, known = Infinity): string | undefined {
    const before = this.#before.find((one) => one.at >= known && one.from < entry && entry <= one.at + 1);
    return before === undefined ? this.#states[entry] : before.states[entry - before.from - 1];
  }

  /**
   * The last executed entry of the state that returns `answer` to a read; undefined if no such state existed.
   */
  entrySeen(answer: string, value: string): number | undefined {
    const state = this.#looks[Number.parseInt(answer, 10)];
    return state !== undefined && answer === state.look + value ? state.entry : undefined;
  }
}
