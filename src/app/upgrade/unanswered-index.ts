import { inheritedEnd } from '../../core/state/proposer-state.js';
import { servesReads } from '../../core/clients/reads.js';
import { ownRound } from '../../core/liveness/election.js';
import type { AgentState } from '../../core/state/state.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import type { Member } from '../../core/types/membership.js';

/**
 * Tracks the entry from which this node has sent no responses. A new version may execute those entries with
 * any result (spec.md, "Application versions").
 */
export class UnansweredIndex {
  #from: Entry | undefined;
  /** `#term_from` when the term began. It is still needed when the core has ended that term. */
  #last_term_from: Entry | undefined;
  /** Clients may have seen the local application's results for the entries below this one. */
  #answered = entryOf(0);
  #voters: readonly AgentIndex[];
  /** All members, as of the last batch of events. */
  #members: readonly Member[] = [];

  /**
   * `from` and `voters` are what the previous incarnation stored, if anything. `state` may precede the replay
   * of the journal, so without `voters` every removal in the log counts as a new one.
   */
  constructor(
    private readonly state: AgentState,
    from: Entry | undefined,
    voters = state.learner.membership.voters,
  ) {
    this.#from = from;
    this.#voters = voters;
  }

  /**
   * Call after the replay of the journal, if no process has run on this directory before. Such a node has sent no
   * response. A log that it has nevertheless was restored, and another cluster has responded to those entries.
   */
  onFirstStart(): void {
    const { learner, acceptor } = this.state;
    if (learner.committed === 0 && acceptor.length === 0) this.#from ??= entryOf(0);
  }

  /** The fields to store at shutdown. */
  get stored(): { readonly silent_from: Entry | undefined; readonly voters: readonly AgentIndex[] } {
    return { silent_from: this.#leads ? this.#index_after_term : this.from, voters: this.#voters };
  }

  /** The unanswered index; undefined if unknown. */
  get from(): Entry | undefined {
    if (!this.#leads) {
      return this.#from === undefined ? undefined : entryOf(Math.max(this.#from, this.#answered));
    }
    // In releases up to 0.8.0, a node that does not know its own index adopts the commit index of a leader that
    // reports one. That must therefore cover the responses of all earlier leaders.
    return this.#has_read_all ? this.#leader_index : undefined;
  }

  get #leads(): boolean {
    return ownRound(this.state) !== undefined;
  }

  /**
   * The first new entry of this node's leadership term; undefined if unknown. All responses of earlier leaders
   * are for entries below it. A fatal error can prevent the call of `lead`, so the core's state takes precedence.
   */
  get #term_from(): Entry | undefined {
    const { term } = this.state.proposer;
    return term === undefined ? this.#last_term_from : inheritedEnd(term);
  }

  get #has_read_all(): boolean {
    return this.state.learner.committed >= (this.#term_from ?? Infinity);
  }

  /** A leader sends only responses that its application has produced: none if it crashes or is a standby. */
  get #leader_index(): Entry | undefined {
    this.#trackAnswered();
    const from = this.#from ?? this.#term_from;
    return from === undefined ? undefined : entryOf(Math.max(from, this.#answered));
  }

  /**
   * The index that a leader retains when it steps down or stops. Unlike `from`, which peers rely on, a known
   * index does not wait for the inherited entries to be committed.
   */
  get #index_after_term(): Entry | undefined {
    return this.#from === undefined && !this.#has_read_all ? undefined : this.#leader_index;
  }

  /** Call after each batch of events, before the responses are sent. */
  handled(): void {
    if (this.#from === undefined) this.#adoptReadIndex();
    // A read at a follower reveals the entries that its application has executed.
    if (this.#leads || servesReads(this.state)) this.#trackAnswered();
    const { voters, members } = this.state.learner.membership;
    if (voters !== this.#voters || members !== this.#members) this.#inherit();
  }

  /**
   * A read index covers every response of this node's earlier incarnations. The commit index in a greeting does
   * not, because its sender may be only a candidate, or a deposed leader. The local commit index covers the
   * members that were removed meanwhile.
   */
  #adoptReadIndex(): void {
    const { clients, learner } = this.state;
    const { first_index } = clients.reads;
    if (first_index !== undefined) this.#from = entryOf(Math.max(first_index, learner.committed));
  }

  /**
   * A removed member is no longer consulted, yet may have revealed the result of any chosen entry. The remaining
   * members raise their index to cover it.
   */
  #inherit(): void {
    const { membership, committed } = this.state.learner;
    const has_left = ({ id, role }: Member): boolean =>
      role !== 'gone' && !membership.members.some((member) => member.id === id);
    const is_removed =
      this.#voters.some((voter) => !membership.voters.includes(voter)) || this.#members.some(has_left);
    this.#voters = membership.voters;
    this.#members = membership.members;
    if (is_removed && this.#from !== undefined) this.#from = entryOf(Math.max(this.#from, committed));
  }

  #trackAnswered(): void {
    this.#answered = entryOf(Math.max(this.#answered, this.state.clients.answers.cache.to));
  }

  lead(): void {
    this.#last_term_from = this.state.proposer.term && this.#term_from;
  }

  follow(): void {
    this.#from = this.#index_after_term;
    this.#last_term_from = undefined;
  }
}
