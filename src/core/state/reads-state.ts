import type { AppRead } from '../types/effect.js';
import type { Value } from '../types/value.js';
import {
  entry as entryOf,
  type AgentIndex,
  type ConnectionId,
  type Entry,
  type ReadTicket,
  type Round,
} from '../types/ids.js';
import type { Voters } from '../types/quorum.js';

/** Reads that are answered off the log, and how an agent finds out what they must rest on (spec.md, "Reads"). */
export interface ReadsState {
  /** Whether the application that is attached answers them. */
  known: boolean;
  /** Those that wait for the next probe, oldest first. */
  waiting: Read[];
  /** The one that is out. */
  probe: LeadershipCheck | undefined;
  /** The agents that have confirmed the last one, and in which reign: the next probe goes to them only, at first. */
  quick: { readonly round: Round; readonly votes: Voters } | undefined;
  /** Of other agents, the number of the latest question that the next probe is to answer. */
  asking: Map<AgentIndex, number>;
  /** What this agent has asked its leader, and how much of the log an answer said that reads must rest on. */
  question: ReadIndexRequest | undefined;
  told: { readonly question: number; readonly index: Entry } | undefined;
  /** The number of the last question. */
  questions: number;
  /** Probes and reads of this life so far: each has a number of its own. */
  probes: number;
  tickets: number;
  /** Those that were confirmed and are the application's to answer, or will be when it is back. */
  readonly asked: Map<ReadTicket, Read>;
  /** The index of the last probe that was confirmed: all of `asked` may be answered from there on. */
  index: Entry;
}

export interface Read extends AppRead {
  readonly connection: ConnectionId;
  /** That of its probe, once this is confirmed: its answer holds all that is below. */
  index: Entry;
  /** What the application has answered while the probe is out. */
  said?: { readonly answer: Value | undefined } | undefined;
  ticks: number;
}

/** The question whether this agent still leads, on behalf of reads that had all arrived when it was first asked. */
export interface LeadershipCheck {
  /** Its number, in the place of an entry. */
  readonly entry: Entry;
  /** I: all that anybody had seen executed when the probe left lies below this entry. */
  readonly index: Entry;
  readonly reads: ReadonlyMap<ReadTicket, Read>;
  /** Whether the application was asked when the probe left. */
  readonly isAhead: boolean;
  /** The questions of other agents that had come when it left. */
  readonly asking: ReadonlyMap<AgentIndex, number>;
  /** The only agents that were asked so far; undefined: all. */
  few: Voters | undefined;
  /** The agents that have promised this agent's round, and nothing above, since the probe left. */
  votes: Voters;
}

/** The same question on behalf of reads at an agent that doesn't lead: it asks its leader. */
export interface ReadIndexRequest {
  readonly no: number;
  reads: readonly Read[];
  /** How often it was sent. */
  sent: number;
}

export function newReads(first_question: number): ReadsState {
  return {
    known: false,
    waiting: [],
    probe: undefined,
    quick: undefined,
    asking: new Map(),
    question: undefined,
    told: undefined,
    questions: first_question,
    probes: 0,
    tickets: 0,
    asked: new Map(),
    index: entryOf(0),
  };
}
