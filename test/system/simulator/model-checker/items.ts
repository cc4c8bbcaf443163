import type { Decree } from '../../../../src/core/types/decree.js';
import { NO_REQUEST } from '../../../../src/core/types/decree.js';
import {
  entry as entryOf,
  NO_ROUND,
  round,
  type AgentIndex,
  type Entry,
  type Round,
} from '../../../../src/core/types/ids.js';
import { isLeadershipCheck } from '../../../../src/core/types/limits.js';
import type { Electorate } from '../../../../src/core/types/membership.js';
import { MessageType, type Nack, type PeerMessage } from '../../../../src/core/types/message.js';
import { mutants } from '../../../../tools/mutants/switches.js';
import type { Snapshot } from '../../../../src/core/types/snapshot.js';
import { textOf } from '../../../../src/core/types/value.js';
import type { Bounds } from './bounds.js';

/**
 * An irrevocable output of an agent. Messages and log entries stay available forever and may be delivered any
 * number of times in any order, which models loss, duplication and reordering. The other items are facts that
 * only the checks read.
 */
export type Item =
  | {
      readonly kind: 'message';
      readonly from: AgentIndex;
      readonly to: AgentIndex;
      readonly message: PeerMessage;
    }
  /** A chosen entry that a peer streams on request. */
  | {
      readonly kind: 'streamed';
      readonly from: AgentIndex;
      readonly to: AgentIndex;
      readonly entry: Entry;
      readonly decree: Decree;
    }
  /** A snapshot that a peer sends in place of its compacted log. */
  | {
      readonly kind: 'snapshot';
      readonly from: AgentIndex;
      readonly to: AgentIndex;
      readonly snapshot: Snapshot;
    }
  /** An acceptance that became durable. */
  | { readonly kind: 'vote'; readonly by: AgentIndex; readonly slot: Slot }
  /** An AcceptRequest that was sent to any agent. */
  | { readonly kind: 'proposal'; readonly by: AgentIndex; readonly slot: Slot }
  /**
   * A leader's claim that the entries below `committed` are chosen, with the values that it proposed in
   * `round`.
   */
  | {
      readonly kind: 'notice';
      readonly by: AgentIndex;
      readonly round: Round;
      readonly committed: Entry;
    }
  /**
   * An agent was elected, and votes in its round are counted among these voters. Only used if the voters
   * change.
   */
  | ({ readonly kind: 'term-start'; readonly by: AgentIndex; readonly round: Round } & Electorate);

export interface Slot {
  readonly entry: Entry;
  readonly round: Round;
  readonly decree: Decree;
}

export type Addressed = Item & { readonly to: AgentIndex };

export function isAddressed(item: Item): item is Addressed {
  return item.kind === 'message' || item.kind === 'streamed' || item.kind === 'snapshot';
}

export function decreeKey(decree: Decree): string {
  return `${decree.id}.${decree.no}.${decree.noset ? 1 : 0}.${textOf(decree.value)}`;
}

export function slotKey({ entry, round, decree }: Slot): string {
  return `${entry}@${round}=${decreeKey(decree)}`;
}

function itemKey(item: Item): string {
  switch (item.kind) {
    case 'message':
      return `m${item.from}>${item.to}${JSON.stringify(item.message)}`;
    case 'streamed':
      return `s${item.from}>${item.to}:${item.entry}=${decreeKey(item.decree)}`;
    case 'snapshot':
      return `z${item.from}>${item.to}:${item.snapshot.entry}=${JSON.stringify(item.snapshot.sessions)}`;
    case 'notice':
      return `n${item.by}@${item.round}:${item.committed}`;
    case 'term-start':
      return `r${item.by}@${item.round}:${item.generation}=${item.voters.join()}`;
    case 'vote':
    case 'proposal':
      return `${item.kind}${item.by}:${slotKey(item.slot)}`;
  }
}

/** Interns items as small integers. */
export class ItemTable {
  readonly items: Item[] = [];
  readonly #ids = new Map<string, number>();

  id(item: Item): number {
    const key = itemKey(item);
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    this.items.push(item);
    this.#ids.set(key, this.items.length - 1);
    return this.items.length - 1;
  }

  get(id: number): Item {
    const item = this.items[id];
    if (item === undefined) throw new RangeError(`there is no item ${id}`);
    return item;
  }
}

/**
 * Strips the fields that no receiver reads; undefined if the message is irrelevant. A Nack without a higher
 * promise only makes a campaign fail, as the `try` timer also does. It is kept if the voters change, because
 * it may then inform a leader that its round is promised to another agent. Without learners, votes and
 * Heartbeats are dropped.
 */
export function readPart(message: PeerMessage, { learners, voters }: Bounds): PeerMessage | undefined {
  switch (message.type) {
    case MessageType.Nack:
      if (message.promised < message.round) return undefined;
      if (message.promised === message.round && voters === undefined) return undefined;
      return {
        ...message,
        request: NO_REQUEST,
        entry: readsNacks(message) ? message.entry : entryOf(0),
        roundvalue: { round: NO_ROUND, value: '', request: NO_REQUEST },
        leaderaddress: '',
        leaderport: '',
      };
    case MessageType.Accepted:
    case MessageType.Heartbeat:
      return learners ? message : undefined;
    case MessageType.Prepare:
    case MessageType.Promise:
    case MessageType.AcceptRequest:
      return message;
  }
}

/** Only a mutant reads the entry of a Nack. */
function readsNacks({ entry }: Nack): boolean {
  return mutants.nack_confirms_probe && isLeadershipCheck(entry);
}

/** The round in which the receiver must campaign or lead to read a reply; −1 if the item is not a reply. */
export function replyRound(item: Item): Round {
  if (item.kind !== 'message') return round(-1);
  switch (item.message.type) {
    case MessageType.Promise:
    case MessageType.Nack:
    case MessageType.Accepted:
      return item.message.round;
    default:
      return round(-1);
  }
}
