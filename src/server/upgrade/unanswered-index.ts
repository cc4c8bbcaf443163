import { ownRound } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';

/** What a voter says of itself. */
export interface VoterReport {
  readonly silent_from: Entry | undefined;
  /** Whether it leads, and its application answers clients: then it may have told them more by now. */
  readonly is_answering: boolean;
}

/** From which entry on clients were told nothing, if that is so for all voters; undefined: that isn't known. */
export function unansweredFrom(words: readonly VoterReport[]): Entry | undefined {
  let last = entryOf(0);
  for (const { silent_from, is_answering } of words) {
    if (silent_from === undefined || is_answering) return undefined;
    last = entryOf(Math.max(last, silent_from));
  }
  return last;
}

/**
 * From which entry on this node has told clients nothing: another version may decide what lies there, whatever it answers (spec.md,
 * "Application versions").
 */
export class UnansweredIndex {
  #from: Entry | undefined;
  /** Where the requests of the last reign began: all that others have told lies below that. */
  #term_from = entryOf(0);
  /** What the application here has answered while this node led lies below that. */
  #answered = entryOf(0);
  #voters: readonly AgentIndex[];

  /** `from`: as the last life of the node has noted it; undefined: it has noted nothing. */
  constructor(
    private readonly state: AgentState,
    from: Entry | undefined,
  ) {
    this.#from = from;
    this.#voters = state.learner.membership.voters;
  }

  /** Undefined: that isn't known. */
  get from(): Entry | undefined {
    if (!this.#leads) return this.#from;
    // Whoever knows nothing of himself goes by how much a leader knows chosen: so that has to be all that leaders before it have told.
    return this.#hasReadAll ? this.#ofLeader : undefined;
  }

  get #leads(): boolean {
    return ownRound(this.state) !== undefined;
  }

  get #hasReadAll(): boolean {
    return this.state.learner.committed >= this.#term_from;
  }

  /** A leader tells no more than its application has answered: nothing, if that dies or only waits. */
  get #ofLeader(): Entry {
    this.#trackAnswered();
    return entryOf(Math.max(this.#from ?? this.#term_from, this.#answered));
  }

  /** Events were handled, and clients are told next what came of them. */
  handled(): void {
    if (this.#leads) this.#trackAnswered();
    if (this.state.learner.membership.voters !== this.#voters) this.#inherit();
  }

  /** Nobody asks a voter that was removed what it has told, which may be all that was chosen before. So those that stay speak for it. */
  #inherit(): void {
    const { membership, committed } = this.state.learner;
    const is_removed = this.#voters.some((voter) => !membership.voters.includes(voter));
    this.#voters = membership.voters;
    if (is_removed && this.#from !== undefined) this.#from = entryOf(Math.max(this.#from, committed));
  }

  #trackAnswered(): void {
    this.#answered = entryOf(Math.max(this.#answered, this.state.clients.answers.given.to));
  }

  lead(): void {
    const { reign } = this.state.proposer;
    if (reign !== undefined) this.#term_from = entryOf(reign.gap + reign.inherited.length);
  }

  follow(): void {
    this.#from = this.#from === undefined && !this.#hasReadAll ? undefined : this.#ofLeader;
  }

  /** The leader knows what it has told, and all entries below `committed`: what this node told in an earlier life lies there. */
  hear(committed: Entry): void {
    if (!this.#leads) this.#from ??= committed;
  }
}
