import type { VersionChange } from '../../../src/core/types/app-version.js';
import { mustHold } from '../report/failure.js';
import { Program, type Rules } from './program.js';

/** What was expected before another version took over: answers to the entries from `from` on, and the states behind them. */
interface SupersededResponses {
  readonly from: number;
  /** Who hasn't read this entry expects that still. */
  readonly at: number;
  readonly answers: readonly string[];
  readonly states: readonly string[];
}

/**
 * What the log makes of the application, worked out from the log alone: which version decides each entry, and so what is answered.
 * Whatever was told to anybody has to stay the answer (faults.md, invariant 15).
 */
export class ExpectedResponses {
  readonly #program: Program;
  /** What was asked for; undefined: the entry takes no effect. */
  readonly #values: (string | undefined)[] = [];
  #answers: string[] = [];
  /** What the application is before each entry, and behind the last. */
  #states: string[];
  /** The entries that take effect, in order, each with what the state looks like after it. */
  readonly #looks: { readonly entry: number; readonly look: string }[];
  readonly #before: SupersededResponses[] = [];
  readonly #told = new Map<number, string>();
  /** What readers were told of the state behind an entry. */
  readonly #seen = new Map<number, string>();
  /** The version that decides; undefined: the log names none. */
  version: string | undefined;
  /** How often another one has taken over. */
  changes = 0;

  constructor(private readonly rulesOf: (version: string | undefined) => Rules | undefined) {
    this.#program = new Program(rulesOf(undefined));
    this.#states = [this.#program.state];
    this.#looks = [{ entry: -1, look: this.#program.look('') }];
  }

  get length(): number {
    return this.#values.length;
  }

  /** What the application wishes with its last answer follows from this. */
  get draw(): number {
    return this.#program.draw;
  }

  /** The next entry of the log. `value`: undefined if it takes no effect. */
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

  /** The last entry names another version. */
  change({ version, ...said }: VersionChange): void {
    const { from = 0, void_from = Infinity } = said;
    if (this.version !== undefined && version !== this.version) this.changes++;
    this.version = version;
    this.#program.rules = this.rulesOf(version) ?? this.#program.rules;
    for (const told of [this.#told, this.#seen])
      for (const entry of told.keys()) if (entry >= void_from) told.delete(entry);
    this.#decideFrom(from);
  }

  /** The last entry says that nobody executes this one. */
  passOver(entry: number): void {
    this.#values[entry] = undefined;
    this.#decideFrom(entry);
  }

  /** All entries from this one on come out anew. */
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

  /** Somebody is told this answer. */
  tell(entry: number, answer: string): void {
    this.#told.set(entry, answer);
  }

  /** Somebody is told what the state looks like. */
  show(answer: string): void {
    const state = this.#looks[Number.parseInt(answer, 10)];
    if (state !== undefined && answer.startsWith(state.look)) this.#seen.set(state.entry, state.look);
  }

  /** `known`: as a node expects it that has read all entries below this one. */
  answerTo(entry: number, known = Infinity): string | undefined {
    const before = this.#before.find((one) => one.at >= known && one.from <= entry && entry <= one.at);
    return before === undefined ? this.#answers[entry] : before.answers[entry - before.from];
  }

  /** What an application has become after all entries below this; undefined if they aren't all there. */
  stateAt(entry: number, known = Infinity): string | undefined {
    const before = this.#before.find((one) => one.at >= known && one.from < entry && entry <= one.at + 1);
    return before === undefined ? this.#states[entry] : before.states[entry - before.from - 1];
  }

  /** The last entry that takes effect in the state that answers a read with `answer`; undefined if there never was one. */
  entrySeen(answer: string, value: string): number | undefined {
    const state = this.#looks[Number.parseInt(answer, 10)];
    return state !== undefined && answer === state.look + value ? state.entry : undefined;
  }
}
