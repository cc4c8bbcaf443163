import type { AppRead } from '../../src/core/types/effect.js';
import { isNoOp, type Decree, type Request } from '../../src/core/types/decree.js';
import {
  agentIndex,
  type AgentIndex,
  type Entry,
  type ReadTicket,
  type Round,
} from '../../src/core/types/ids.js';
import { MessageType } from '../../src/core/types/message.js';
import type { JournalRecord } from '../../src/core/types/record.js';
import type { Snapshot } from '../../src/core/types/snapshot.js';
import { textOf } from '../../src/core/types/value.js';
import { UnsafeError, type Details } from './errors.js';
import { Generations } from './generations.js';
import type { Sent } from './network.js';
import type { AgentState } from '../../src/core/state/state.js';

/** The part of `CoreNode` that the checker reads. */
interface CheckedNode {
  readonly self: AgentIndex;
  readonly state: AgentState;
}

/** The state that an agent has revealed in messages and must therefore recover after a crash. */
interface Shown {
  promised: number;
  used: number;
  committed: number;
}

/** The agents that have durably accepted one proposal. */
export interface Tally {
  readonly entry: Entry;
  readonly round: Round;
  readonly decree: Decree;
  readonly voters: Set<AgentIndex>;
  is_majority: boolean;
}

function nameOf({ id, no }: Request): string {
  return `${id}/${no}`;
}

function keyOf(decree: Decree): string {
  return `${decree.id}/${decree.no}/${decree.noset}/${textOf(decree.value)}`;
}

/**
 * `before` is the highest entry acknowledged when the read arrived. Its latest result reflects all entries
 * below `index`.
 */
interface RequestedRead {
  readonly before: number;
  index: number;
}

/**
 * Observes all agents across restarts and reports each safety violation immediately
 * (docs/design/safety-proof.md). It shares no quorum logic with the core.
 */
export class SafetyChecker {
  /** For each entry, the decree that a majority has durably accepted in one round. */
  readonly chosen = new Map<Entry, { round: Round; decree: Decree; key: string }>();
  /** Coverage counters, which show whether a run made progress. */
  readonly seen = { no_ops_chosen: 0, chosen_above_round_0: 0, promises: 0, accept_requests: 0 };
  /** The voter sets in the chosen log, and the generation in which each round was led. */
  readonly #generations: Generations;
  readonly #led = new Map<Round, number>();
  readonly #tallies = new Map<string, Tally>();
  readonly #proposed = new Map<string, string>();
  readonly #owners = new Map<Round, AgentIndex>();
  readonly #promised = new Map<string, AgentIndex>();
  readonly #shown = new Map<AgentIndex, Shown>();
  readonly #checked = new Map<AgentIndex, Set<Entry>>();
  /** The highest entry acknowledged to any client. */
  #answered = -1;
  readonly #responses = new Map<Entry, string>();
  readonly #reads = new Map<string, RequestedRead>();
  /** Reads passed to applications, by agent and ticket. */
  readonly #tickets = new Map<string, { readonly read: RequestedRead; index: number }>();

  /** Handles a violation. Replace it to continue instead of throwing. */
  onUnsafe: (error: UnsafeError) => void = (error) => {
    throw error;
  };

  /** `voters` lists the initial voters; by default all agents vote. */
  constructor(agents: number, voters?: readonly AgentIndex[]) {
    const all = Array.from({ length: agents }, (_unused, i) => agentIndex(i));
    this.#generations = new Generations([...(voters ?? all)]);
  }

  /** Every proposal that has a vote, in the order of their first votes. */
  get tallies(): readonly Tally[] {
    return [...this.#tallies.values()];
  }

  /** Records that a client's request was acknowledged at an entry. */
  answered(entry: Entry, request: Request): void {
    this.#answered = Math.max(this.#answered, entry);
    if (!request.noset && !this.#responses.has(entry)) this.#responses.set(entry, nameOf(request));
  }

  onReadRequest(agent: AgentIndex, { id, no }: Request): void {
    this.#reads.set(`${agent}: ${id}/${no}`, { before: this.#answered, index: 0 });
  }

  /**
   * Records that a read was passed to the application, whose state is only guaranteed to include the entries
   * below `index`.
   */
  readHanded(agent: AgentIndex, { ticket, request }: AppRead, index: Entry): void {
    const read = this.#reads.get(`${agent}: ${request.id}/${request.no}`);
    if (read !== undefined) this.#tickets.set(`${agent}: ${ticket}`, { read, index });
  }

  /** Records the application's result, which may reach the client much later. */
  readResult(agent: AgentIndex, ticket: ReadTicket): void {
    const request = this.#tickets.get(`${agent}: ${ticket}`);
    if (request !== undefined) request.read.index = Math.max(request.read.index, request.index);
  }

  /** Checks a read's result when it is sent to the client. */
  readAnswered(agent: AgentIndex, { id, no }: Request): void {
    const { before, index } = this.#reads.get(`${agent}: ${id}/${no}`) ?? { before: -1, index: 0 };
    if (before >= index) this.#fail('a read misses an acknowledged write', { agent, id, no, index, before });
  }

  #fail(what: string, details: Details): void {
    this.onUnsafe(new UnsafeError(what, details));
  }

  /** Checks a record that has become durable. */
  durable(agent: AgentIndex, record: JournalRecord): void {
    if (record.verdict === 'promised') this.#promise(agent, record.round, record.owner);
    if (record.verdict !== 'accepted') return;
    this.#promise(agent, record.round, record.owner);
    const { entry, round, decree } = record;
    const key = keyOf(decree);
    const vote = `${entry}@${round}=${key}`;
    const tally = this.#tallies.get(vote) ?? { entry, round, decree, voters: new Set(), is_majority: false };
    this.#tallies.set(vote, tally);
    tally.voters.add(agent);
    if (!this.#generations.isMajority(this.#led.get(round) ?? 0, tally.voters)) return;
    tally.is_majority = true;
    const before = this.chosen.get(entry);
    if (before !== undefined && before.key !== key) {
      this.#fail('two values are chosen', { entry, round, key, before });
    }
    if (before !== undefined) return;
    this.chosen.set(entry, { round, decree, key });
    const response = this.#responses.get(entry);
    if (response !== undefined && response !== nameOf(decree)) {
      this.#fail('an acknowledged write is lost', { entry, round, acknowledged: response, key });
    }
    if (isNoOp(decree)) this.seen.no_ops_chosen++;
    if (round > 0) this.seen.chosen_above_round_0++;
    this.#generations.follow(this.chosen);
  }

  /** Binds a round to the generation whose voters form its quorums. */
  #leads({ self, state }: CheckedNode): void {
    const { term } = state.proposer;
    if (term === undefined || this.#led.has(term.round)) return;
    const { generation, voters } = term.electorate;
    this.#led.set(term.round, generation);
    if (!this.#generations.is(generation, voters)) {
      this.#fail('an agent leads with a voter set that was never chosen', { self, generation, voters });
    }
  }

  /** Checks that a snapshot contains the membership at its entry and not a later one. */
  saved(agent: AgentIndex, { entry, membership }: Snapshot): void {
    const generation = membership?.generation ?? 0;
    if (generation !== this.#generations.at(entry)) {
      this.#fail('a snapshot has the voters of another entry', { agent, entry, generation });
    }
  }

  /** Number of voter changes so far. */
  get generation(): number {
    return this.#generations.last;
  }

  #promise(agent: AgentIndex, round: Round, owner: AgentIndex): void {
    const key = `${agent}@${round}`;
    const before = this.#promised.get(key);
    if (before !== undefined && before !== owner) {
      this.#fail('a round is promised to two agents', { agent, round, owner, before });
    }
    this.#promised.set(key, owner);
  }

  /** Checks a message that has left its sender. */
  left({ from, message }: Sent): void {
    const shown = this.#shown.get(from) ?? { promised: -1, used: -1, committed: 0 };
    this.#shown.set(from, shown);
    switch (message.type) {
      case MessageType.Prepare:
        shown.used = Math.max(shown.used, message.round);
        return;
      case MessageType.Promise:
        this.seen.promises++;
        shown.promised = Math.max(shown.promised, message.round);
        shown.committed = Math.max(shown.committed, message.committed);
        return;
      case MessageType.Accepted:
        shown.promised = Math.max(shown.promised, message.round);
        return;
      case MessageType.Nack:
        shown.promised = Math.max(shown.promised, message.promised === 0 ? -1 : message.promised);
        return;
      case MessageType.AcceptRequest:
        this.seen.accept_requests++;
        this.#noticed(message.committed, from);
        return this.#propose(
          from,
          message.entry,
          message.round,
          keyOf({ ...message.request, value: message.value }),
        );
      case MessageType.Heartbeat:
        if (message.successor !== undefined) this.#called(message.round, from);
        return this.#noticed(message.committed, from);
    }
  }

  #propose(from: AgentIndex, entry: Entry, round: Round, key: string): void {
    const owner = this.#owners.get(round);
    if (owner !== undefined && owner !== from) this.#fail('a round has two owners', { round, owner, from });
    this.#owners.set(round, from);
    const before = this.#proposed.get(`${entry}@${round}`);
    if (before !== undefined && before !== key) {
      this.#fail('two values are proposed at one entry and round', { entry, round, before, key });
    }
    this.#proposed.set(`${entry}@${round}`, key);
  }

  /** Checks that no proposal is in flight when a leader names its successor. */
  #called(round: Round, from: AgentIndex): void {
    for (const proposal of this.#proposed.keys()) {
      const [entry, at] = proposal.split('@').map(Number);
      if (at === round && !this.chosen.has(entry as Entry)) {
        this.#fail('a successor is named while entries are in flight', { entry, from });
      }
    }
  }

  #noticed(committed: Entry, from: AgentIndex): void {
    for (let e = committed - 1; e >= 0 && e >= committed - 8; e--) {
      if (!this.chosen.has(e as Entry)) {
        this.#fail('a commit notification covers an unchosen entry', { entry: e, from });
      }
    }
  }

  /** Checks after each event that every entry the agent considers chosen really is. */
  stepped(node: CheckedNode): void {
    this.#leads(node);
    const checked = this.#checked.get(node.self) ?? new Set();
    this.#checked.set(node.self, checked);
    const { learner } = node.state;
    if (checked.size === learner.chosen.size) return;
    for (const [entry, decree] of learner.chosen) {
      if (checked.has(entry)) continue;
      const chosen = this.chosen.get(entry);
      if (chosen?.key !== keyOf(decree)) {
        this.#fail('an agent considers an unchosen value chosen', {
          agent: node.self,
          entry,
          decree,
          chosen,
        });
      }
      checked.add(entry);
    }
  }

  /** Invalidates the agent's checked entries after its learner state was replaced. */
  forget(agent: AgentIndex): void {
    this.#checked.delete(agent);
  }

  /** Checks that a restarted agent has recovered all state that it had revealed. */
  recovered(node: CheckedNode): void {
    this.#checked.delete(node.self);
    this.stepped(node);
    const shown = this.#shown.get(node.self);
    if (shown === undefined) return;
    const { acceptor, proposer, learner } = node.state;
    const found = { promised: acceptor.promised.round, used: proposer.used, committed: learner.committed };
    if (found.promised < shown.promised || found.used < shown.used || found.committed < shown.committed) {
      this.#fail('an agent lost state that it had revealed', { agent: node.self, shown, found });
    }
  }
}
