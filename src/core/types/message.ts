import {
  counter,
  optional,
  rounds,
  type Fields,
  type FlagField,
  type Holding,
  type RequestField,
  type TextField,
  type ValueField,
} from './field.js';
import type { ClientId, Entry, RequestNumber, Round } from './ids.js';

/**
 * The seventeen message types (spec.md, "Messages"), as the core sees them: flat and complete. Zero values that the
 * wire leaves out are filled in, `entry` is resolved from its two places, `value` is lifted out of `request`,
 * and the sender's address is known from the carrier. `src/wire` does all of that.
 */
export const MessageType = {
  Empty: 0,
  Prepare: 1,
  Promise: 2,
  Nack: 3,
  AcceptRequest: 4,
  Accepted: 5,
  Heartbeat: 6,
  ClientRequest: 7,
  ClientResponse: 8,
  ClientRedirect: 9,
  ClientConn: 10,
  ClientConnectRequest: 11,
  LogResponse: 12,
  ClientApp: 13,
  AppResponse: 14,
  Done: 15,
  Error: 16,
} as const;

export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/** The names of the types, by number. */
export const MESSAGE_NAMES = Object.keys(MessageType) as readonly (keyof typeof MessageType)[];

/** What most fields hold. */
const ENTRY = counter<Entry>();
const ROUND = rounds<Round>(0);
const FLAG: FlagField = { kind: 'flag' };
const TEXT: TextField = { kind: 'text' };
const VALUE: ValueField = { kind: 'value' };
const ADDRESS: TextField = { kind: 'address' };
const HOST: TextField = { kind: 'host' };
const PORT: TextField = { kind: 'port' };

/** Extension: off the log. What says so needs no entry of its own (spec.md, "Reads"). */
const READ = optional(FLAG);

/** Extension: the answer to a read is given again whenever it changes, and says so (spec.md, "Watches"). */
const WATCH = optional(FLAG);

/** Extension: the sender's token, where a node has a key; it counts for the connection from then on (spec.md, "Tokens"). */
const TOKEN = optional(TEXT);

/** What `request` says of itself: also where it doesn't stand in a message. */
export const REQUEST = { id: counter<ClientId>(), no: counter<RequestNumber>(), noset: FLAG };

/** `request` as it stands in a message: by itself; bound to an entry, which is named in it, too; and so between agents. */
const ALONE: RequestField = { kind: 'request', required: false, entry: false, value: false };
const BOUND: RequestField = { ...ALONE, entry: true };
const ASKED: RequestField = { ...BOUND, required: true };

/** A reported acceptance. Round −1: nothing was accepted, and the rest means nothing. */
const ROUND_VALUE = { round: rounds<Round>(-1), value: TEXT, request: ALONE };

/** How an application is that waits to take over from another version (spec.md, "Application versions"). */
const STANDBY = {
  /** It has begun with the state to which the entries below this one led. */
  state: ENTRY,
  /** It has answered all entries from there up to this one as clients were told. */
  agreed: ENTRY,
  /** Of the answers since then none is known to be another one than clients were told. */
  is_alike: FLAG,
  /** It can read a state that another node has saved. */
  loads: FLAG,
  /** A fresh process of it waits for the state that it is to begin with. */
  is_fresh: FLAG,
  /** How its answers compare with what clients were told, for people. */
  about: TEXT,
};

/** How a member stands to the program that the cluster keeps (docs/explanation/sqlite-replication.md). */
const KEEPS = {
  /** The session in which it logs what the program changes; 0: it has none yet. */
  session: counter<ClientId>(),
  /** The epoch in which the program runs there now; 0: it doesn't. */
  runs: counter(),
  /** The ports at which clients reach the program there, separated by commas. */
  fronts: TEXT,
  /** Which database lies there, with which the program could begin; empty: none. */
  file: TEXT,
  /** The program can't run there now: it has failed again and again, or the node is about to stop. */
  is_failing: FLAG,
};

/**
 * Agent → agent: who the sender is, and what it remembers of the others (spec.md, "Greetings"). It tells an agent whose
 * disk forgot, or that was made with another list of members, from the one that is meant.
 */
const GREETING = {
  /** All members as the sender was made with them: addresses in sorted order, separated by commas. */
  members: TEXT,
  /** The name of the sender's journal. */
  journal: TEXT,
  /** Drawn when the sender started. */
  life: TEXT,
  /** Groups of records in its journal when it started, and those that are durable now. */
  began: counter(),
  reached: counter(),
  /** The beginnings of the journals' names that the sender remembers, in the order of `members`. */
  journals: TEXT,
  /** The life of the receiver that the sender has durably noted, and how many groups it has heard of from it. */
  known: TEXT,
  noted: counter(),
  /** Rises from greeting to greeting; and the `count` of the last one that came from the receiver. */
  count: counter(),
  heard: counter(),
  /** Why the sender would not have a request answered that came to it now; empty: it would. */
  obstacle: TEXT,
  /** The newest format of data directories that the sender knows, if that is above 1. */
  format: counter(),
  /** Entries that the sender knows chosen without a hole; and how many of them were about the members. */
  committed: ENTRY,
  changes: counter(),
  /** Its release. An agent that says one knows what a successor is (spec.md, "Leadership transfer"). */
  release: TEXT,
  /** Why it had better not be called to lead now; empty: it may be. */
  unfit: TEXT,
  /** Which version of the application its node runs, or would run; empty: it can't tell, or runs none. */
  version: TEXT,
  /** The newest state of its application that it has saved is that of this entry; 0: it has none. */
  saved: ENTRY,
  /** It has told clients nothing about the entry before this one, or any later one; 0: it can't tell. */
  silent_from: counter(),
  /** The version of the application that is to take over soon, as the sender has it, which leads; empty: none is. */
  next_version: TEXT,
  /** That version is to begin with the state of the entry before this one; 0: the state isn't saved yet. */
  next_state: counter(),
  /** Absent: its application decides, can't take over, or isn't there. */
  standby: optional({ kind: 'object', required: true, fields: STANDBY }),
  /** Absent: its node keeps no program. */
  keeps: optional({ kind: 'object', required: true, fields: KEEPS }),
  /** What its clock shows; absent: it doesn't say. */
  time_ms: optional(counter()),
  /** Its application wants to be told the time. */
  later: optional(FLAG),
  /** As long as the log has no time: clients may have been answered the entries below this one there; absent: none. */
  answered: optional(ENTRY),
};

/** Extension: how often the voters had changed that the sender goes by; absent: never (spec.md, "Membership changes"). */
const GENERATION = optional(counter());

/** Extension: in which file the application is to write its state, or has done so; or from which to read it. */
const SAVE = optional(TEXT);
const LOAD = optional(TEXT);

/**
 * Extension: which cluster a node belongs to, as it says in ClientConn. Nodes of any other cluster refuse a client that
 * repeats it, so that a client doesn't change clusters unawares (spec.md, "Connecting").
 */
const CLUSTER = optional(TEXT);

/** Extension: digests of the application's answers to so many entries from `entry` on, instead of a value. */
const DIGESTS = optional(counter());

/** Extension: in a query, what the application has answered to the entry is wanted, and not what the entry holds; in its answer, the same again. */
const ANSWER = optional(FLAG);

/** Extension: in a query, what is wanted of or about the members (spec.md, "Cluster administration"); in its answer, the same again. */
const MEMBERS = optional(TEXT);

/** Extension: the application wants to hear `value` again at this time; without a time it gives that up (spec.md, "Time"). */
const LATER = { value: TEXT, at_ms: optional(counter()) };

/** Extension: the application wants to have this done, and to hear what came of it, after `until_ms` at the latest. */
const CALL = { name: TEXT, value: TEXT, until_ms: optional(counter()) };

/**
 * Every message with its fields, in the order in which they are written: the one place that says so. Types, checks,
 * writers and readers follow from it (`field.ts`); so do the schemas, by a test that writes them (test/schema).
 */
export const MESSAGES = {
  /** Asks for nothing. Between agents it may carry a greeting, which those of the base text ignore. */
  Empty: {
    /** Extension: the sender's token. */
    greeting: optional({ kind: 'object', required: true, fields: GREETING }),
    /** Extension: what lets the receiver fetch large messages of the sender over TCP; shown there, it says who has come. */
    ticket: optional(TEXT),
  },
  /** Proposer → agents: asks for a promise covering the whole log from `entry` on. */
  Prepare: {
    request: ASKED,
    /** The first entry that the proposer does not know chosen; when retransmitted, the first one still unreported. */
    entry: ENTRY,
    round: ROUND,
    generation: GENERATION,
  },
  /** Acceptor → proposer: promised; and what was accepted at `entry`. */
  Promise: {
    request: ASKED,
    entry: ENTRY,
    round: ROUND,
    roundvalue: { kind: 'object', required: true, fields: ROUND_VALUE },
    /** Extension: one more than the last entry at which this acceptor ever accepted; 0 for an empty log. */
    length: counter(),
    /** Extension: entries that this acceptor knows chosen without a hole. */
    committed: ENTRY,
  },
  /** Acceptor → proposer: refused. */
  Nack: {
    /** The live leader on whose account this is refused; both empty if there is none. */
    leaderaddress: ADDRESS,
    leaderport: PORT,
    request: ASKED,
    entry: ENTRY,
    /** The round that was refused, echoed. */
    round: ROUND,
    roundvalue: { kind: 'object', required: true, fields: ROUND_VALUE },
    /** Extension: the round promised here. 0 (absent) means nothing. */
    promised: ROUND,
    generation: GENERATION,
  },
  /** Leader → agents: accept this value for this entry at this round. */
  AcceptRequest: {
    request: ASKED,
    entry: ENTRY,
    round: ROUND,
    value: VALUE,
    /** Extension: every entry below this, proposed at this round or known before it, is chosen. */
    committed: ENTRY,
  },
  /** Acceptor → leader: accepted, and durable. */
  Accepted: {
    request: ASKED,
    entry: ENTRY,
    round: ROUND,
    value: VALUE,
    /** Extension: so many entries right before `entry` are accepted as well, as they were asked for along with it. */
    preceding: counter(),
  },
  /** Leader → agents, at regular intervals. */
  Heartbeat: {
    leaderaddress: ADDRESS,
    leaderport: PORT,
    /** Extension: the round of the reign; 0 also when a literal peer sends none. */
    round: ROUND,
    /** Extension: the notice; as in AcceptRequest. */
    committed: ENTRY,
    /**
     * Extension: the number of a question. To a leader, on behalf of reads: how much of the log must their answers know of?
     * Its Heartbeat with the same number says so by `committed`.
     */
    question: optional(counter()),
    /** Extension: the member that is to lead in the sender's place, counted from 1; absent: none (spec.md, "Leadership transfer"). */
    successor: optional(counter()),
    generation: GENERATION,
  },
  /** Client → node: a value to log, or with `request.noset` a query for the value of `entry`. */
  ClientRequest: {
    request: { ...BOUND, value: true },
    entry: ENTRY,
    value: VALUE,
    /** Extension: the value changes nothing, so that it may be answered off the log. */
    read: READ,
    digests: DIGESTS,
    answer: ANSWER,
    /** Extension: the answer to a read may leave out what is younger than so many milliseconds. */
    age_ms: optional(counter()),
    members: MEMBERS,
    token: TOKEN,
    cluster: CLUSTER,
    watch: WATCH,
  },
  /** Node → client: the application's answer, or the chosen value where there is no application. */
  ClientResponse: {
    request: BOUND,
    /** Extension: the entry that holds the request; of a read, the number of entries that its answer rests on, at least. */
    entry: ENTRY,
    value: VALUE,
    read: READ,
    digests: DIGESTS,
    answer: ANSWER,
    members: MEMBERS,
    watch: WATCH,
  },
  /** Node → client: ask there. */
  ClientRedirect: {
    leaderaddress: HOST,
    leaderport: PORT,
    /** Extension: by which number the sender has found the leader, if `leaderaddress` is a name. */
    leaderhost: optional(HOST),
  },
  /** Node → client: connected; `request.id` names the session, `request.no` its first number. */
  ClientConn: {
    request: ALONE,
    /** Extension: where the members are, separated by commas, once they aren't those that the cluster began with. */
    members: MEMBERS,
    cluster: CLUSTER,
  },
  /**
   * Client or app → node: hello. Extension: `request.id` goes on with an earlier session; with `watch` the answer comes again when members
   * have changed.
   */
  ClientConnectRequest: { request: ALONE, token: TOKEN, cluster: CLUSTER, watch: WATCH },
  /**
   * Node → app or log reader: one chosen entry. With `read`: a question about the state before `entry`. To an
   * agent also: a part of a snapshot, in base64.
   */
  LogResponse: {
    request: BOUND,
    entry: ENTRY,
    value: VALUE,
    read: READ,
    save: SAVE,
    load: LOAD,
    /** Extension: the snapshot that `value` is a part of, and where it belongs: `node` or `app`, from `offset` on. */
    snapshot: optional(TEXT),
    offset: optional(counter()),
    file: optional(TEXT),
    /** Extension: when the entry was logged; of a read: now. In milliseconds since 1970, UTC (spec.md, "Time"). */
    time_ms: optional(counter()),
    /** Extension: no client has sent `value`; the application has said it to itself. */
    later: optional(FLAG),
    /** Extension: of what was called: its name; `done`, `refused` or `unknown`; and what it answered. */
    called: optional(TEXT),
    outcome: optional(TEXT),
    answer: optional(TEXT),
  },
  /** App, log reader or agent → node: stream the log. Extensions: from `entry`; with `request.noset`, the raw log. */
  ClientApp: {
    request: ALONE,
    entry: ENTRY,
    /** Extension: it answers reads, which stand in its stream beside the entries. */
    reads: READ,
    /** Extension: the application writes its state to a file when it is told to, and reads it from there. */
    saves: optional(FLAG),
    /** Extension: an agent takes a snapshot for what isn't in the log any more: this one from `offset` on, or any. */
    snapshot: optional(TEXT),
    offset: optional(counter()),
    token: TOKEN,
    /** Extension: the list of an agent's cluster, as its greetings have it: only a node of the same one gives it the log. */
    members: optional(TEXT),
    /** Extension: the application wants to be told the time, and may say with an answer what it wants to hear later. */
    later: optional(FLAG),
  },
  /** App → node: the result of applying `entry`, or the answer to a read. */
  AppResponse: {
    request: BOUND,
    entry: ENTRY,
    value: VALUE,
    read: READ,
    save: SAVE,
    load: LOAD,
    token: TOKEN,
    later: optional({ kind: 'list', fields: LATER }),
    call: optional({ kind: 'list', fields: CALL }),
  },
  /** Anyone → node: stop, for test scripts. */
  Done: { token: TOKEN },
  /** Node → client: what went wrong. */
  Error: {
    request: ALONE,
    /** Extension: the entry that an Error about a query or an executed request speaks of; 0 otherwise. */
    entry: ENTRY,
    /** `code: text` (spec.md, "Errors"). */
    error: TEXT,
  },
} satisfies Readonly<Record<keyof typeof MessageType, Fields>>;

type Described<Name extends keyof typeof MessageType> = {
  readonly type: (typeof MessageType)[Name];
} & Holding<(typeof MESSAGES)[Name]>;

export type RoundValue = Holding<typeof ROUND_VALUE>;
export type Later = Holding<typeof LATER>;
export type Call = Holding<typeof CALL>;
export type Greeting = Holding<typeof GREETING>;

export type Empty = Described<'Empty'>;
export type Prepare = Described<'Prepare'>;
export type Promise = Described<'Promise'>;
export type Nack = Described<'Nack'>;
export type AcceptRequest = Described<'AcceptRequest'>;
export type Accepted = Described<'Accepted'>;
export type Heartbeat = Described<'Heartbeat'>;
export type ClientRequest = Described<'ClientRequest'>;
export type ClientResponse = Described<'ClientResponse'>;
export type ClientRedirect = Described<'ClientRedirect'>;
export type ClientConn = Described<'ClientConn'>;
export type ClientConnectRequest = Described<'ClientConnectRequest'>;
export type LogResponse = Described<'LogResponse'>;
export type ClientApp = Described<'ClientApp'>;
export type AppResponse = Described<'AppResponse'>;
export type Done = Described<'Done'>;
/** Not named `Error`, which JavaScript has taken. */
export type ErrorMessage = Described<'Error'>;

/** What agents say to each other over UDP. */
export type PeerMessage = Prepare | Promise | Nack | AcceptRequest | Accepted | Heartbeat;

export type Message =
  | Empty
  | PeerMessage
  | ClientRequest
  | ClientResponse
  | ClientRedirect
  | ClientConn
  | ClientConnectRequest
  | LogResponse
  | ClientApp
  | AppResponse
  | Done
  | ErrorMessage;

export function isPeerMessage(message: Message): message is PeerMessage {
  return message.type >= MessageType.Prepare && message.type <= MessageType.Heartbeat;
}

/** The round of the leader that issued a session id (spec.md, "Clients"). */
export function roundOfClientId(id: ClientId): Round {
  return Math.floor(id / CLIENT_IDS_PER_ROUND) as Round;
}

/** Session ids that one round can issue: k runs from 1 to one less than this. */
export const CLIENT_IDS_PER_ROUND = 2 ** 16;

const DIGITS_OF_FIRST_ID = 4;

/**
 * How many ids of each round nobody is given. In a rebuilt cluster they follow from its name: should two that were made of the
 * same ever come to the same round, they still don't give the same ids.
 */
export function unusedIds(cluster: string | undefined): number {
  const drawn = cluster === undefined ? 0 : Number.parseInt(cluster.slice(0, DIGITS_OF_FIRST_ID), 16);
  return drawn % (CLIENT_IDS_PER_ROUND / 2);
}
