import type { Decree } from '../../src/core/types/decree.js';
import type { VersionChange } from '../../src/core/types/app-version.js';
import { agentOfId, type AgentIndex, type Entry, type MemberId } from '../../src/core/types/ids.js';
import { textOf } from '../../src/core/types/value.js';

/** The application part of a configuration entry: a change of the active version, or an entry to skip. */
export interface ApplicationEntry extends Partial<VersionChange> {
  readonly skip?: Entry;
}

/** Derives the voter sets from the chosen log, independently of the core (spec.md, "Membership changes"). */
export class Generations {
  readonly #all: AgentIndex[][];
  /** The entry that started each generation after the first. */
  readonly #made: number[] = [];
  /** The next entry to examine, and the number that the next configuration must have. */
  #next = 0;
  #no = 1;
  /** The application parts of valid configuration entries. */
  readonly #application_entries = new Map<number, ApplicationEntry>();

  constructor(agents: AgentIndex[]) {
    this.#all = [agents];
  }

  get last(): number {
    return this.#all.length - 1;
  }

  /** Returns the generation in effect after all entries below `entry`. */
  at(entry: Entry): number {
    return this.#made.filter((made) => made < entry).length;
  }

  /** Returns the application part of this entry, if any. */
  applicationAt(entry: number): ApplicationEntry | undefined {
    return this.#application_entries.get(entry);
  }

  is(generation: number, voters: readonly AgentIndex[]): boolean {
    return this.#all[generation]?.join() === voters.join();
  }

  isMajority(generation: number, agents: ReadonlySet<AgentIndex>): boolean {
    const voters = this.#all[generation] ?? [];
    return 2 * voters.filter((voter) => agents.has(voter)).length > voters.length;
  }

  /** Processes newly chosen entries up to the first hole. */
  follow(chosen: { get(entry: Entry): { readonly decree: Decree } | undefined }): void {
    for (let next = chosen.get(this.#next as Entry); next; next = chosen.get(++this.#next as Entry)) {
      const { id, no, noset, value } = next.decree;
      if (id !== 0 || noset || no !== this.#no) continue;
      const { members, app } = JSON.parse(textOf(value)) as {
        members?: { id: MemberId; role: string }[];
        app?: ApplicationEntry;
      };
      const voters = members?.filter(({ role }) => role === 'voter').map((member) => agentOfId(member.id));
      if (voters !== undefined && !this.#change(voters)) continue;
      if (app !== undefined) this.#application_entries.set(this.#next, app);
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
