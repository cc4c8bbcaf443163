import { entry as entryOf, type Entry } from '../../../../src/core/types/ids.js';
import { Program, type Rules } from '../checkers/program.js';

interface Contents {
  /** See `Program.state`. */
  readonly state: string;
  /** The responses to the latest entries, in order. */
  readonly responses: readonly (readonly [entry: number, response: string])[];
}

/**
 * The database of an application that follows "Resuming from an entry" in docs/reference/applications.md. It
 * belongs to the machine, so it outlives the application's process and the node.
 */
export class Database {
  #state = new Program().state;
  #responses = new Map<number, string>();
  /** The last executed entry. */
  #last: number | undefined;
  /** The version that has migrated it, if any. */
  #migrated_by: Rules | undefined;

  /** The application resumes `margin` entries before its last, to repeat the latest responses. */
  constructor(private readonly margin: number) {}

  /** Call when a process of the application starts. */
  open(rules: Rules): void {
    const is_misread = this.#migrated_by !== undefined && this.#migrated_by !== rules;
    if (is_misread && this.#last !== undefined) this.#state = this.#after('a misread row', rules).state;
    this.#migrated_by = rules.migrates === true ? rules : undefined;
  }

  /** The entry from which the application requests the log. */
  get first(): Entry {
    return entryOf(Math.max(0, (this.#last ?? 0) - this.margin));
  }

  /** Its state includes the entries below this one. */
  get end(): Entry {
    return entryOf((this.#last ?? -1) + 1);
  }

  get state(): string {
    return this.#state;
  }

  /** Executes an entry in one transaction, unless its response is already recorded. */
  execute(entry: Entry, value: string, rules: Rules): string {
    const known = this.#responses.get(entry);
    if (known !== undefined) return known;
    const { state, response } = this.#after(value, rules);
    this.#state = state;
    this.#last = Math.max(entry, this.#last ?? 0);
    this.#responses.set(entry, response);
    for (const old of this.#responses.keys()) if (old < entry - 2 * this.margin) this.#responses.delete(old);
    return response;
  }

  #after(value: string, rules: Rules): { readonly state: string; readonly response: string } {
    const program = new Program(rules);
    program.state = this.#state;
    const response = program.apply(value);
    return { state: program.state, response };
  }

  /** Returns a snapshot, which every version can load. */
  save(): string {
    const contents: Contents = { state: this.#state, responses: [...this.#responses] };
    return JSON.stringify(contents);
  }

  /** Replaces the contents in one transaction. */
  load(snapshot: string): void {
    const { state, responses } = JSON.parse(snapshot) as Contents;
    this.#state = state;
    this.#responses = new Map(responses);
    this.#last = responses.at(-1)?.[0];
  }
}
