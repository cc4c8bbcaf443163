import type { Decree } from '../core/types/decree.js';
import type { VersionChange } from '../core/types/app-version.js';
import type { AgentIndex, Entry } from '../core/types/ids.js';
import { textOf } from '../core/types/value.js';

/** What an entry says of the application: who decides from there on, or which entry is passed over. */
export interface ApplicationEntry extends Partial<VersionChange> {
  readonly skip?: Entry;
}

/** Who votes after each change, worked out from the chosen log apart from the core (spec.md, "Membership changes"). */
export class Generations {
  readonly #all: AgentIndex[][];
  /** The entries that have made them, but for the first one. */
  readonly #made: number[] = [];
  /** The next entry to look at, and the number that the next change has to have. */
  #next = 0;
  #no = 1;
  /** What entries that count say of the application. */
  readonly #said = new Map<number, ApplicationEntry>();

  constructor(agents: AgentIndex[]) {
    this.#all = [agents];
  }

  get last(): number {
    return this.#all.length - 1;
  }

  /** That of all entries below one. */
  at(entry: Entry): number {
    return this.#made.filter((made) => made < entry).length;
  }

  /** What this entry says of the application, if anything. */
  applicationAt(entry: number): ApplicationEntry | undefined {
    return this.#said.get(entry);
  }

  is(generation: number, voters: readonly AgentIndex[]): boolean {
    return this.#all[generation]?.join() === voters.join();
  }

  isMajority(generation: number, agents: ReadonlySet<AgentIndex>): boolean {
    const voters = this.#all[generation] ?? [];
    return 2 * voters.filter((voter) => agents.has(voter)).length > voters.length;
  }

  /** Takes in what has been chosen without a hole. */
  follow(chosen: { get(entry: Entry): { readonly decree: Decree } | undefined }): void {
    for (let next = chosen.get(this.#next as Entry); next; next = chosen.get(++this.#next as Entry)) {
      const { id, no, noset, value } = next.decree;
      if (id !== 0 || noset || no !== this.#no) continue;
      const { members, app } = JSON.parse(textOf(value)) as {
        members?: { id: number; role: string }[];
        app?: ApplicationEntry;
      };
      const voters = members
        ?.filter(({ role }) => role === 'voter')
        .map((member) => (member.id - 1) as AgentIndex);
      if (voters !== undefined && !this.#change(voters)) continue;
      if (app !== undefined) this.#said.set(this.#next, app);
      this.#no++;
    }
  }

  #change(voters: AgentIndex[]): boolean {
    const before = this.#all.at(-1) ?? [];
    const both = before.filter((voter) => voters.includes(voter)).length;
    const changes = before.length + voters.length - 2 * both;
    if (changes === 1) {
      this.#all.push(voters);
      this.#made.push(this.#next);
    }
    return changes <= 1;
  }
}
