import { requestOf } from '../types/decree.js';
import { mustBeDurable } from '../types/durability.js';
import type { ClientReply, Effect } from '../types/effect.js';
import type { TimerName } from '../types/event.js';
import {
  entry as entryOf,
  position,
  type AgentIndex,
  type ConnectionId,
  type Position,
} from '../types/ids.js';
import { MAX_ENTRIES_IN_FLIGHT, MAX_VOTED_LENGTH } from '../types/limits.js';
import { MessageType, type Accepted, type AcceptRequest, type PeerMessage } from '../types/message.js';
import type { NoteCode } from '../types/note-codes.js';
import type { JournalRecord } from '../types/record.js';
import { exceedsCharacters, fitsDatagram } from '../types/value.js';
import { isOlder } from './basic-members.js';
import type { AgentState } from './state.js';

type Details = Readonly<Record<string, string | number | boolean>>;

/** A vote that is not sent yet, because the vote for the next entry may replace it. */
interface PendingVote {
  readonly to: AgentIndex;
  requested: AcceptRequest;
}

/**
 * Collects the effects of one step, in order, and tags each message with the journal position that must be
 * durable first.
 */
export class Outbox {
  readonly effects: Effect[] = [];
  /** The last `set-timer` effect, unless a timer was cleared since. */
  private timer: (Effect & { type: 'set-timer' }) | undefined;

  private pending_vote: PendingVote | undefined;

  constructor(
    private readonly agent: Pick<AgentState, 'config' | 'journal' | 'learner' | 'older' | 'acceptor'>,
  ) {}

  /**
   * Appends a record and returns its position. The commit index is written before any other record, so that a
   * durable promise or acceptance is never recovered with a lower commit index than the agent had at the
   * time.
   */
  persist(record: JournalRecord): Position {
    if (record.verdict !== 'committed') this.persistCommitted();
    return this.append(record);
  }

  /** Journals the commit index if it has advanced since it was last written. */
  persistCommitted(): void {
    const { learner } = this.agent;
    if (learner.committed === learner.recorded) return;
    learner.recorded = learner.committed;
    this.append({ verdict: 'committed', committed: learner.committed });
  }

  private append(record: JournalRecord): Position {
    const { journal } = this.agent;
    journal.appended = position(journal.appended + 1);
    this.effects.push({ type: 'persist', position: journal.appended, record });
    return journal.appended;
  }

  send(to: AgentIndex, message: PeerMessage, alone = false): void {
    this.effects.push({ type: 'send', to, message, after: this.dependsOn(message), alone });
  }

  private dependsOn(message: PeerMessage): Position {
    const { journal } = this.agent;
    switch (mustBeDurable(message)) {
      case 'everything':
        return journal.appended;
      case 'promise':
        return journal.promised;
      case 'nothing':
        return position(0);
    }
  }

  /**
   * Votes for an AcceptRequest. A vote also covers the adjacent earlier acceptances, so of the votes for
   * consecutive entries within one step, only the last is sent (spec.md, "On AcceptRequest(e, r, d) from p").
   */
  vote(to: AgentIndex, requested: AcceptRequest): void {
    const pending = this.pending_vote;
    const is_next =
      pending?.to === to &&
      pending.requested.round === requested.round &&
      requested.entry === pending.requested.entry + 1;
    if (is_next) pending.requested = requested;
    else {
      this.endVote();
      this.pending_vote = { to, requested };
    }
  }

  /** Repeats a vote, in its own datagram. */
  voteAgain(to: AgentIndex, requested: AcceptRequest): void {
    this.send(to, this.accepted(to, requested), true);
  }

  /**
   * Builds the Accepted for an AcceptRequest and the `preceding` entries. A long value is omitted if the
   * leader supports that; the round identifies it, since a round has one value per entry. A vote therefore
   * always fits in a datagram.
   */
  private accepted(to: AgentIndex, requested: AcceptRequest, preceding = 0): Accepted {
    const { request, entry, round, value } = requested;
    const is_left_out =
      !fitsDatagram(value) || (exceedsCharacters(value, MAX_VOTED_LENGTH) && !isOlder(this.agent, to));
    const voted = is_left_out ? '' : value;
    return { type: MessageType.Accepted, request: requestOf(request), entry, round, value: voted, preceding };
  }

  /** Sends the pending vote, if any. */
  endVote(): void {
    if (this.pending_vote === undefined) return;
    const { to, requested } = this.pending_vote;
    this.pending_vote = undefined;
    this.send(to, this.accepted(to, requested, this.#countPreceding(to, requested)));
  }

  /**
   * The number of entries immediately before this one that are accepted from the same leader in the same round,
   * and for which it may still need votes. Repeating them means that a lost Accepted costs no timeout. They are
   * durable when the vote is sent, because it waits for all records.
   */
  #countPreceding(leader: AgentIndex, { entry, round, committed }: AcceptRequest): number {
    const { accepted } = this.agent.acceptor;
    const most = Math.min(entry - committed, MAX_ENTRIES_IN_FLIGHT);
    let count = 0;
    while (count < most) {
      const earlier = accepted.get(entryOf(entry - count - 1));
      if (earlier?.round !== round || earlier.owner !== leader) break;
      count++;
    }
    return count;
  }

  /** Sends a message to each of `agents` that satisfies `wanted`, except this agent. */
  broadcast(
    agents: readonly AgentIndex[],
    message: PeerMessage,
    wanted: (agent: AgentIndex) => boolean = () => true,
    alone = false,
  ): void {
    const { self } = this.agent.config;
    for (const to of agents) if (to !== self && wanted(to)) this.send(to, message, alone);
  }

  reply(connection: ConnectionId, message: ClientReply): void {
    this.effects.push({ type: 'reply', connection, message });
  }

  close(connection: ConnectionId): void {
    this.effects.push({ type: 'close', connection });
  }

  /** Sets a timer. A step takes no time, so repeating the previous `set-timer` is redundant and omitted. */
  setTimer(timer: TimerName, min_ms: number, max_ms = min_ms): void {
    const last = this.timer;
    if (last?.timer === timer && last.min_ms === min_ms && last.max_ms === max_ms) return;
    this.timer = { type: 'set-timer', timer, min_ms, max_ms };
    this.effects.push(this.timer);
  }

  clearTimer(timer: TimerName): void {
    this.timer = undefined;
    this.effects.push({ type: 'clear-timer', timer });
  }

  push(effect: Effect): void {
    this.effects.push(effect);
  }

  note(level: 'debug' | 'info' | 'warn' | 'error', code: NoteCode, text: string, details?: Details): void {
    this.effects.push({ type: 'note', level, code, text, ...(details && { details }) });
  }

  /** Ignores a well-formed but irrelevant input. It is only counted and logged at debug level. */
  ignore(code: NoteCode, text: string, details?: Details): void {
    this.note('debug', code, text, details);
  }
}
