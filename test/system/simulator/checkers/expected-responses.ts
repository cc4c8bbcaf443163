import type { VersionChange } from '../../../../src/core/types/app-version.js';
import { mustHold } from '../report/failure.js';
import { Program, type Rules } from './program.js';

/** The expected responses and states from entry `from` on, before a version change replaced them. */
interface SupersededResponses {
  readonly from: number;
  /** Nodes that have not applied this entry still expect them. */
  readonly at: number;
  readonly responses: readonly string[];
  readonly states: readonly string[];
}

/**
 * Derives from the log alone which version is active for each entry, and therefore its response. A response
 * that a client has received must never change (test/system/faults/README.md, invariant 15).
 */
export class ExpectedResponses {
  readonly #program: Program;
  /** The requested values; undefined for an entry without effect. */
  readonly #values: (string | undefined)[] = [];
  #responses: string[] = [];
  /** The application's state before each entry, and after the last. */
  #states: string[];
  /** The executed entries in order, each with the result of a read after it. */
  readonly #read_results: { readonly entry: number; readonly result: string }[];
  readonly #before: SupersededResponses[] = [];
  readonly #delivered = new Map<number, string>();
  /** The states that readers have seen, by entry. */
  readonly #seen = new Map<number, string>();
  /** The active version; undefined if the log names none. */
  version: string | undefined;
  /** Number of version changes. */
  changes = 0;

  constructor(private readonly rulesOf: (version: string | undefined) => Rules | undefined) {
    this.#program = new Program(rulesOf(undefined));
    this.#states = [this.#program.state];
    this.#read_results = [{ entry: -1, result: this.#program.read('') }];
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
    this.#responses.push(value === undefined ? '' : this.#program.apply(value));
    this.#states.push(this.#program.state);
    if (value !== undefined) this.#read_results.push({ entry, result: this.#program.read('') });
  }

  /** Applies the version change in the last entry. */
  change({ version, ...range }: VersionChange): void {
    const { from = 0, void_from = Infinity } = range;
    if (this.version !== undefined && version !== this.version) this.changes++;
    this.version = version;
    this.#program.rules = this.rulesOf(version) ?? this.#program.rules;
    for (const delivered of [this.#delivered, this.#seen]) {
      for (const entry of delivered.keys()) if (entry >= void_from) delivered.delete(entry);
    }
    this.#replayFrom(from);
  }

  /** Applies the last entry, which skips `entry`. */
  skip(entry: number): void {
    this.#values[entry] = undefined;
    this.#replayFrom(entry);
  }

  /** Re-executes the entries from `from` on. */
  #replayFrom(from: number): void {
    const at = this.length - 1;
    this.#before.push({
      from,
      at,
      responses: this.#responses.slice(from),
      states: this.#states.slice(from + 1),
    });
    this.#program.state = this.#states[from] ?? '';
    this.#responses = this.#responses.slice(0, from);
    this.#states = this.#states.slice(0, from + 1);
    while ((this.#read_results.at(-1)?.entry ?? -1) >= from) this.#read_results.pop();
    for (let entry = from; entry <= at; entry++) this.#apply(entry);
    for (let entry = from; entry <= at; entry++) this.#mustStay(entry, this.version ?? 'one');
  }

  #mustStay(entry: number, version: string): void {
    const [delivered, response] = [this.#delivered.get(entry), this.#responses[entry]];
    mustHold(
      delivered === undefined || delivered === response,
      '15 versions',
      () =>
        `version ${version} responds to entry ${entry} with ${response ?? ''}, but a client received ${delivered ?? ''}`,
    );
    const seen = this.#seen.get(entry);
    mustHold(
      seen === undefined || this.#read_results.some(({ result }) => result === seen),
      '15 versions',
      () =>
        `version ${version} has a state after entry ${entry} that differs from ${seen ?? ''}, which a client has read`,
    );
  }

  /**
   * Whether a version change, if it were chosen now, would change what a client learns about `entry`: its
   * response, or the result of a read after it.
   */
  wouldChange(change: VersionChange, entry: number, revealed: 'response' | 'state'): boolean {
    const { version, from = 0, void_from = Infinity } = change;
    if (version === this.version || entry < from || entry >= void_from) return false;
    const program = new Program(this.rulesOf(version));
    program.state = this.#states[from] ?? '';
    const values = this.#values.slice(from, entry + 1);
    const responses = values.map((value) => (value === undefined ? '' : program.apply(value)));
    return revealed === 'state'
      ? program.state !== this.#states[entry + 1]
      : responses.at(-1) !== this.#responses[entry];
  }

  /** Records a response sent to a client. */
  recordResponse(entry: number, response: string): void {
    this.#delivered.set(entry, response);
  }

  /** Records a read response sent to a client. Returns the last entry that it reveals, if any. */
  recordRead(response: string): number | undefined {
    const state = this.#read_results[Number.parseInt(response, 10)];
    if (state === undefined || !response.startsWith(state.result)) return undefined;
    this.#seen.set(state.entry, state.result);
    return state.entry;
  }

  /** The response expected by a node whose commit index is `known`. */
  responseTo(entry: number, known = Infinity): string | undefined {
    const before = this.#before.find((one) => one.at >= known && one.from <= entry && entry <= one.at);
    return before === undefined ? this.#responses[entry] : before.responses[entry - before.from];
  }

  /** The application's state before `entry`; undefined if some earlier entries are missing. */
  stateAt(entry: number, known = Infinity): string | undefined {
    const before = this.#before.find((one) => one.at >= known && one.from < entry && entry <= one.at + 1);
    return before === undefined ? this.#states[entry] : before.states[entry - before.from - 1];
  }

  /**
   * The last executed entry of the state that returns `response` to a read; undefined if no such state
   * existed.
   */
  entrySeen(response: string, value: string): number | undefined {
    const state = this.#read_results[Number.parseInt(response, 10)];
    return state !== undefined && response === state.result + value ? state.entry : undefined;
  }
}
