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
 * The seventeen message types (spec.md, "Messages") in the normalized form that the core uses. `src/wire`
 * fills in omitted zero values, resolves `entry` from its two locations, lifts `value` out of `request`, and
 * takes the sender's address from the transport.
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

/** Type names, indexed by type number. */
export const MESSAGE_NAMES = Object.keys(MessageType) as readonly (keyof typeof MessageType)[];

/** Field descriptions shared by several messages. */
const ENTRY = counter<Entry>();
const ROUND = rounds<Round>(0);
const FLAG: FlagField = { kind: 'flag' };
const TEXT: TextField = { kind: 'text' };
const VALUE: ValueField = { kind: 'value' };
const ADDRESS: TextField = { kind: 'address' };
const HOST: TextField = { kind: 'host' };
const PORT: TextField = { kind: 'port' };

/** Extension: marks a read, which needs no log entry (spec.md, "Reads"). */
const READ = optional(FLAG);

/** Extension: marks a watch, which gets a new response whenever its result changes (spec.md, "Watches"). */
const WATCH = optional(FLAG);

/** Extension: the sender's token. It applies to the connection from this message on (spec.md, "Tokens"). */
const TOKEN = optional(TEXT);

/** The fields that identify a request, in messages and elsewhere. */
export const REQUEST = { id: counter<ClientId>(), no: counter<RequestNumber>(), noset: FLAG };

/** Variants of `request`: without an entry, with a copy of the message's entry, and additionally required. */
const ALONE: RequestField = { kind: 'request', required: false, entry: false, value: false };
const BOUND: RequestField = { ...ALONE, entry: true };
const ASKED: RequestField = { ...BOUND, required: true };

/**
 * A reported acceptance. Round −1 means that nothing was accepted, and the other fields are then meaningless.
 */
const ROUND_VALUE = { round: rounds<Round>(-1), value: TEXT, request: ALONE };

/** Status of an application that runs as a standby version (spec.md, "Application versions"). */
const STANDBY = {
  /** The application started from the state after all entries below this one. */
  state: ENTRY,
  /** Its responses from `state` up to this entry match those that clients received. */
  agreed: ENTRY,
  /** None of its responses is known to differ from those that clients received. */
  is_alike: FLAG,
  /** It can load a snapshot that another node saved. */
  loads: FLAG,
  /** A new process of it is waiting for its initial snapshot. */
  is_fresh: FLAG,
  /** Human-readable summary of the response comparison. */
  about: TEXT,
  /** It must not replace a running active version. */
  is_blocked: optional(FLAG),
};

/** The sender's part in closing the active application version (spec.md, "Closing a version"). */
const CLOSE = {
  /** The sender is closing the version. */
  is_closing: FLAG,
  /** One more than the length of the closed log, once the sender has saved or fetched the result; else 0. */
  closed: counter(),
  /** A number with which the sender, a leader, asks idle followers to scan their files; 0 if it does not. */
  scan: counter(),
  /** The last such number after which the sender has scanned its files. */
  scanned: counter(),
  /** That scan found other files than those for which `--app-version` was given. */
  is_replaced: FLAG,
  /** The sender has a process of the version that it reports. */
  has_process: FLAG,
};

/** The versions that were compared with the active one (spec.md, "Rollout states"), separated by spaces. */
const DIFFERENCES = {
  /** The entry that activated the active version. */
  at: counter(),
  /** A response of these has differed. */
  differing: TEXT,
  /** The operator has accepted the differences of these. */
  accepted: TEXT,
} as const;

/** The rollout state of a node whose version is not the active one (spec.md, "Rollout states"). */
const ROLLOUT = {
  /** `comparing`, `able`, `taking-over` or `blocked`. */
  state: TEXT,
  /** A human-readable explanation of the state. */
  reason: TEXT,
};

/** A member's view of the continuous backup (spec.md, "Continuous backup"). Members adopt the leader's. */
const BACKUP = {
  /** A digest of the store's URL. */
  target: TEXT,
  /** A digest of the encryption key; empty without one. */
  key: TEXT,
  /** The retention period in seconds; 0 for forever. */
  retain_s: counter(),
  /** The sender waits for the backup while it is the only voter. */
  sync: FLAG,
  /** The timeline being written, why it was started and when; empty until it is restorable. */
  timeline: TEXT,
  reason: TEXT,
  started_ms: counter(),
  /** The store has the entries below `uploaded`. Members retain their log from `needed`. */
  uploaded: counter(),
  needed: counter(),
  /** One more than the start of the sender's log; 0 if it does not upload for the leader. */
  log_from: counter(),
  /** The end of a backup that the leader lacks the log to continue, or 0. Members that have it upload. */
  wanted: counter(),
  /** The earliest restorable time, and the time of the last verification; 0 if there is none. */
  from_ms: counter(),
  verified_ms: counter(),
  /** Why the leader cannot upload, or another member cannot read the timeline; empty if it can. */
  error: TEXT,
};

/** A member's status for the managed program (docs/design/replication.md). */
const KEEPS = {
  /** The session in which the member logs the program's changes; 0 if it has none yet. */
  session: counter<ClientId>(),
  /** The epoch in which the program is running on the member; 0 if it is not running there. */
  runs: counter(),
  /** The member's proxy ports, separated by commas. */
  fronts: TEXT,
  /** The program cannot run on the member now: it has failed repeatedly, or the node is about to stop. */
  is_failing: FLAG,
  /**
   * Why the program cannot run on the member, or might not; on the primary, why some requests get no
   * response.
   */
  problem: optional(TEXT),
  /** Until the log has a directory: `empty`, `files` or `adopt`. */
  directory: optional(TEXT),
  /** The member accepts proxy tunnels on its node port. */
  tunnel: optional(FLAG),
  /** On the primary: the program's main process, and its condition, such as `starting` or `healthy`. */
  pid: optional(counter()),
  health: optional(TEXT),
  /** `problem` is only a warning: the member expects that it can start the program. */
  is_warning: optional(FLAG),
  /** The member's ignore patterns as a JSON array, unless it knows that they equal the cluster's. */
  ignore: optional(TEXT),
  /** On the primary: the log has accepted none of its requests for 2 s, although it is not uploading. */
  is_stalled: optional(FLAG),
  /** On the primary: its program accepts clients, and the last attempt to connect to it has not failed. */
  reaches_program: optional(FLAG),
  /** The member was started with `--last-resort`. */
  is_last_resort: optional(FLAG),
  /** The latest failovers that the member knows of, separated by commas. */
  failovers: optional(TEXT),
  /** The program has never accepted clients on the member. */
  is_untried: optional(FLAG),
  /** The last epoch that the member has ended abruptly on request. The next promotion is no failover. */
  crashed: optional(counter()),
  /** The member that it has appointed for the epoch after `crashed`. */
  successor: optional(counter()),
  /** A file with the program's data that only the member has, so that no other may be promoted. */
  unreplicated: optional(TEXT),
};

/** The sender's access to the tiebreaker (spec.md, "Tiebreaker"). */
const TIEBREAKER = {
  /** A digest of the bucket's URL. */
  bucket: TEXT,
  /** Why the sender could not use the bucket now; empty if its last check succeeded. */
  problem: TEXT,
  /** One more than the last generation in which the sender has tried to claim; 0 for none. */
  claimed: counter(),
};

/** The audit that a leader has announced, and its verdict (spec.md, "Audits"). */
const ANNOUNCED_AUDIT = {
  /** A random name. */
  id: TEXT,
  /** The members save their states before this entry. */
  entry: ENTRY,
  /** A member needs a snapshot, so the others may retain their drafts early. */
  is_snapshot: FLAG,
  /** Whether the following fields are set. */
  is_decided: FLAG,
  /** The fingerprint with which the members compare their own; empty if there is none. */
  reference: TEXT,
  /** At least two members share it, and fewer share any other. */
  is_verified: FLAG,
  /** The fingerprint of a member differs from it. */
  has_difference: FLAG,
};

/** A member's part in an audit. */
const AUDIT_PART = {
  id: TEXT,
  /** The member is still saving, or computing the fingerprint. */
  is_pending: FLAG,
  /** Empty if the member has none for this audit. */
  fingerprint: TEXT,
  /** The time that its part took. */
  cost_ms: counter(),
  /** Its `save` delays requests for too long. */
  is_slow: FLAG,
};

/** Why a member's application must not serve clients. */
const DOUBT = {
  /** `rebuilding`, `reproduced`, `unexplained` or `adopted`. */
  stage: TEXT,
  /** The entries below this one have led to the difference. */
  end: ENTRY,
  /** The response to the last of them differs, and not a fingerprint. */
  is_response: FLAG,
  /** The member's fingerprint or response digest, and the fingerprint from which it differs. */
  result: TEXT,
  reference: TEXT,
  /** The difference counts against the leader. */
  may_challenge: FLAG,
  /** The member has led with a state that it has since set aside. */
  concedes: FLAG,
  /** The member would adopt the leader's state. */
  needs_state: FLAG,
};

/** A member's status for audits. */
const AUDIT = {
  /** The member could save a state now without delaying clients. */
  is_able: FLAG,
  /** Its application has executed the entries below this one. */
  applied: ENTRY,
  /** `audit` or `snapshot` if the member requests an audit. */
  wants: TEXT,
  announced: optional({ kind: 'object', required: true, fields: ANNOUNCED_AUDIT }),
  part: optional({ kind: 'object', required: true, fields: AUDIT_PART }),
  doubt: optional({ kind: 'object', required: true, fields: DOUBT }),
  /** On a leader: the entry of the snapshot that members in doubt may adopt; 0 for none. */
  offer: ENTRY,
};

/**
 * Agent → agent: the sender's identity and its records of its peers (spec.md, "Greetings"). It detects an
 * agent that has lost data or was initialized with a different member list.
 */
const GREETING = {
  /** The sorted, comma-separated addresses that the sender was initialized with. */
  members: TEXT,
  /** The name of the sender's journal. */
  journal: TEXT,
  /** The sender's incarnation, a random name generated at startup. */
  life: TEXT,
  /** Batches in the sender's journal at startup, and batches that are durable now. */
  began: counter(),
  reached: counter(),
  /** Prefixes of the journal names that the sender has recorded, in the order of `members`. */
  journals: TEXT,
  /** The receiver's incarnation and batch count, as durably recorded by the sender. */
  known: TEXT,
  noted: counter(),
  /** A counter that increases with each greeting, and the `count` of the last greeting from the receiver. */
  count: counter(),
  heard: counter(),
  /** The reason why the sender could not serve a request now; empty if it could. */
  obstacle: TEXT,
  /** The newest data directory format that the sender supports, if above 1. */
  format: counter(),
  /** The sender's commit index, and the number of membership entries below it. */
  committed: ENTRY,
  changes: counter(),
  /**
   * The sender's release. An agent that reports one supports `successor` (spec.md, "Leadership transfer").
   */
  release: TEXT,
  /** The reason why the sender should not become leader now; empty if it is eligible. */
  unfit: TEXT,
  /**
   * The application version that the sender runs or would run; empty if unknown or if there is no
   * application.
   */
  version: TEXT,
  /** The entry of the sender's newest application snapshot; 0 if it has none. */
  saved: ENTRY,
  /**
   * One more than the first entry from which on the sender has sent no response to any client; 0 if unknown.
   */
  silent_from: counter(),
  /** The application version to which the sender, a leader, is about to cut over; empty if none. */
  next_version: TEXT,
  /** One more than the entry of the snapshot from which `next_version` is to start; 0 until that is saved. */
  next_state: counter(),
  /** Absent if the sender's application is the active version or is not running. */
  standby: optional({ kind: 'object', required: true, fields: STANDBY }),
  /** Absent if the sender manages no program. */
  keeps: optional({ kind: 'object', required: true, fields: KEEPS }),
  /** Absent if the sender has no continuous backup. */
  backup: optional({ kind: 'object', required: true, fields: BACKUP }),
  /** The sender's clock; absent if not reported. */
  time_ms: optional(counter()),
  /** The sender's application has requested the time. */
  later: optional(FLAG),
  /**
   * While the log has no time entry: the sender may have responded to clients for the entries below this one.
   */
  answered: optional(ENTRY),
  /** Absent if the sender's application is the active version. */
  rollout: optional({ kind: 'object', required: true, fields: ROLLOUT }),
  /** Why the sender, a leader, last failed to cut over to the version that a majority runs. */
  cutover_failure: optional(TEXT),
  /** The sender's application does not support snapshots. */
  lacks_save: optional(FLAG),
  /** The sender's application has a read handler. */
  serves_reads: optional(FLAG),
  /** The sender does not run the active version, and could serve stale reads at once if it returned to it. */
  is_unguarded: optional(FLAG),
  /** The sender is a witness: it runs no application and never leads. */
  witness: optional(FLAG),
  /** The sender's faulty links to voters (spec.md, "Link checks"); absent if there are none. */
  links: optional(TEXT),
  /**
   * How fast the sender completes durable writes (spec.md, "Slow machines").
   */
  pace: optional(TEXT),
  /** Absent if the sender was started without a tiebreaker. */
  tiebreaker: optional({ kind: 'object', required: true, fields: TIEBREAKER }),
  /** The code of the reason in `unfit`. */
  unfit_code: optional(TEXT),
  /**
   * The time that a flush of the sender's journal may take now (spec.md, "Slow machines"); absent if it is
   * short.
   */
  flush_ms: optional(counter()),
  /** Absent if the sender takes no part in closing a version. */
  close: optional({ kind: 'object', required: true, fields: CLOSE }),
  /** The sender accepts short greetings (spec.md, "Short greetings"). */
  accepts_repeat: optional(FLAG),
  /** The sender's part in the latest trial (spec.md, "Slow machines"). */
  trial: optional(TEXT),
  /** Absent unless a version has differed from the active one, or was accepted. */
  differences: optional({ kind: 'object', required: true, fields: DIFFERENCES }),
  /** The cluster has had an application, although the log names no version of it. */
  needs_app: optional(FLAG),
  /** An application has connected to the sender on its own. */
  has_external_app: optional(FLAG),
  /** A request has been waiting on the sender for a second or more, and not for the program. */
  is_delayed: optional(FLAG),
  /** Absent if the sender takes no part in audits. */
  audit: optional({ kind: 'object', required: true, fields: AUDIT }),
};

/**
 * Extension: the generation of the sender's voters; absent until they first change (spec.md, "Membership
 * changes").
 */
const GENERATION = optional(counter());

/** Extension: the file to which the application saves its state, or from which it loads it. */
const SAVE = optional(TEXT);
const LOAD = optional(TEXT);

/** Extension: the token that the application commits with its changes (spec.md, "Checkpoints"). */
const COMMIT = optional(TEXT);

/**
 * Extension: the cluster name from ClientConn. Nodes of other clusters reject a client that repeats it, so a
 * client cannot switch clusters by accident (spec.md, "Connecting").
 */
const CLUSTER = optional(TEXT);

/**
 * Extension: the number of entries from `entry` on for which response digests are requested instead of a
 * value.
 */
const DIGESTS = optional(counter());

/**
 * Extension: a query requests the application's response to the entry instead of its value. Echoed in the
 * response.
 */
const ANSWER = optional(FLAG);

/**
 * Extension: the administrative command of a query (spec.md, "Cluster administration"). Echoed in the
 * response.
 */
const MEMBERS = optional(TEXT);

/**
 * Extension: an alarm that delivers `value` at `at_ms`. Without `at_ms` it cancels the alarm (spec.md,
 * "Alarms").
 */
const LATER = { value: TEXT, at_ms: optional(counter()) };

/** Extension: a call whose outcome is delivered to the application, at `until_ms` at the latest. */
const CALL = { name: TEXT, value: TEXT, until_ms: optional(counter()) };

/**
 * The single definition of every message and its fields, in wire order. Types, validation, writers and
 * readers are derived from it (`field.ts`), and test/project/schema checks the JSON Schemas against it.
 */
export const MESSAGES = {
  /**
   * Requests nothing. Between agents it may carry a greeting, which agents of the original specification
   * ignore.
   */
  Empty: {
    /** Extension: the sender's identity and status. */
    greeting: optional({ kind: 'object', required: true, fields: GREETING }),
    /**
     * Extension: lets the receiver open a TCP connection for the sender's large messages, and identifies it
     * there.
     */
    ticket: optional(TEXT),
    /** Extension: with a repeated ticket, the number of bytes that have arrived on that connection. */
    received: optional(counter()),
    /** Extension: a greeting, as its difference from an earlier one (spec.md, "Short greetings"). */
    repeat: optional(TEXT),
  },
  /** Proposer → agents: requests a promise for the entire log, and a report from `entry` on. */
  Prepare: {
    request: ASKED,
    /**
     * The first entry that the proposer does not know to be chosen; in a retransmission, the first unreported
     * one.
     */
    entry: ENTRY,
    round: ROUND,
    generation: GENERATION,
  },
  /** Acceptor → proposer: grants the promise and reports the acceptance at `entry`. */
  Promise: {
    request: ASKED,
    entry: ENTRY,
    round: ROUND,
    roundvalue: { kind: 'object', required: true, fields: ROUND_VALUE },
    /** Extension: one more than the last entry at which this acceptor ever accepted; 0 for an empty log. */
    length: counter(),
    /** Extension: the acceptor's durable commit index. */
    committed: ENTRY,
  },
  /** Acceptor → proposer: rejects a message. */
  Nack: {
    /** The live leader that caused the rejection; both empty if there is none. */
    leaderaddress: ADDRESS,
    leaderport: PORT,
    request: ASKED,
    entry: ENTRY,
    /** The rejected round. */
    round: ROUND,
    roundvalue: { kind: 'object', required: true, fields: ROUND_VALUE },
    /** Extension: the round that the acceptor has promised. 0 (absent) carries no information. */
    promised: ROUND,
    generation: GENERATION,
  },
  /** Leader → agents: proposes this value for this entry in this round. */
  AcceptRequest: {
    request: ASKED,
    entry: ENTRY,
    round: ROUND,
    value: VALUE,
    /** Extension: commit notification. Every entry below this one is chosen (spec.md, "Counting votes"). */
    committed: ENTRY,
  },
  /** Acceptor → leader: the proposal is durably accepted. */
  Accepted: {
    request: ASKED,
    entry: ENTRY,
    round: ROUND,
    value: VALUE,
    /** Extension: the number of entries immediately before `entry` whose proposals are also accepted. */
    preceding: counter(),
  },
  /** Leader → agents, at regular intervals. */
  Heartbeat: {
    leaderaddress: ADDRESS,
    leaderport: PORT,
    /** Extension: the round of the term; also 0 if a peer of the original specification omits it. */
    round: ROUND,
    /** Extension: commit notification, as in AcceptRequest. */
    committed: ENTRY,
    /**
     * Extension: the number of a read index request from a follower. The leader replies with a Heartbeat that
     * has the same number and the read index in `committed`.
     */
    question: optional(counter()),
    /**
     * Extension: the member that is to replace the sender as leader, counted from 1 (spec.md, "Leadership
     * transfer").
     */
    successor: optional(counter()),
    generation: GENERATION,
  },
  /** Client → node: a value to log, or with `request.noset` a query for the value of `entry`. */
  ClientRequest: {
    request: { ...BOUND, value: true },
    entry: ENTRY,
    value: VALUE,
    /** Extension: the value changes no state, so it may be served without a log entry. */
    read: READ,
    digests: DIGESTS,
    answer: ANSWER,
    /** Extension: the maximum staleness of the response to a read, in milliseconds. */
    age_ms: optional(counter()),
    members: MEMBERS,
    token: TOKEN,
    cluster: CLUSTER,
    watch: WATCH,
  },
  /** Node → client: the application's response, or the chosen value if there is no application. */
  ClientResponse: {
    request: BOUND,
    /**
     * Extension: the entry that holds the request; for a read, the minimum number of entries that the
     * response reflects.
     */
    entry: ENTRY,
    value: VALUE,
    read: READ,
    digests: DIGESTS,
    answer: ANSWER,
    members: MEMBERS,
    watch: WATCH,
  },
  /** Node → client: the address of the leader. */
  ClientRedirect: {
    leaderaddress: HOST,
    leaderport: PORT,
    /** Extension: the address at which the sender reached the leader, if `leaderaddress` is a host name. */
    leaderhost: optional(HOST),
  },
  /**
   * Node → client: the connection is bound to the session `request.id`, whose first unused number is
   * `request.no`.
   */
  ClientConn: {
    request: ALONE,
    /** Extension: the member addresses, separated by commas, once they differ from the initial ones. */
    members: MEMBERS,
    cluster: CLUSTER,
  },
  /**
   * Client or application → node: requests a session. Extensions: `request.id` resumes an earlier session,
   * and `watch` requests a new ClientConn whenever the members change.
   */
  ClientConnectRequest: { request: ALONE, token: TOKEN, cluster: CLUSTER, watch: WATCH },
  /**
   * Node → application or log reader: one chosen entry, or with `read` a read of the state before `entry`. To
   * an agent it may also carry a snapshot chunk in base64.
   */
  LogResponse: {
    request: BOUND,
    entry: ENTRY,
    value: VALUE,
    read: READ,
    save: SAVE,
    load: LOAD,
    /**
     * Extension: the snapshot of which `value` is a chunk, the chunk's offset, and its file (`node`, `app`
     * or `objects`).
     */
    snapshot: optional(TEXT),
    offset: optional(counter()),
    file: optional(TEXT),
    /**
     * Extension: the time of the entry, or the current time for a read, in milliseconds since 1970, UTC
     * (spec.md, "Time").
     */
    time_ms: optional(counter()),
    /** Extension: `value` comes from an alarm or call that the application scheduled, not from a client. */
    later: optional(FLAG),
    /**
     * Extension: the result of a call: the target's name, `done`, `refused` or `unknown`, and the target's
     * response.
     */
    called: optional(TEXT),
    outcome: optional(TEXT),
    answer: optional(TEXT),
    /** Extension: the chunk is not in `value`, but in this many raw bytes after the line. */
    raw_bytes: optional(counter()),
    commit: COMMIT,
    /** Extension: with `load`, see `SnapshotOrigin`. */
    origin: optional(TEXT),
    activation: optional(TEXT),
  },
  /**
   * App, log reader or agent → node: stream the log. Extensions: from `entry`; with `request.noset`, the raw
   * log.
   */
  ClientApp: {
    request: ALONE,
    entry: ENTRY,
    /** Extension: the application serves reads, which arrive between the entries. */
    reads: READ,
    /** Extension: the application supports `save` and `load`. */
    saves: optional(FLAG),
    /**
     * Extension: the agent accepts a snapshot in place of compacted entries: any, or the named one from
     * `offset` on.
     */
    snapshot: optional(TEXT),
    offset: optional(counter()),
    /** Extension: instead of the log, send these snapshot objects, whose names are separated by commas. */
    objects: optional(TEXT),
    /** Extension: chunks may be raw bytes. Those of `objects` may omit zeros, which leaves gaps. */
    raw: optional(FLAG),
    token: TOKEN,
    /** Extension: the `members` of the agent's greetings. Only a node of the same cluster serves the log. */
    members: optional(TEXT),
    /** Extension: with `members`, the newest directory format that the agent supports. */
    format: optional(counter()),
    /** Extension: the application requests the time and may schedule alarms and calls. */
    later: optional(FLAG),
    /** Extension: the token in the application's database, or `new` if that is empty (spec.md, "Checkpoints"). */
    resume: optional(TEXT),
  },
  /** Application → node: the response to `entry` or to a read. */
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
    commit: COMMIT,
    /** Extension: in the response to a `save`, the application's own hash of the saved state. */
    digest: optional(TEXT),
    /** Extension: the handler has thrown an exception, and its effects were undone (spec.md, "Failed handlers"). */
    failed: optional(FLAG),
  },
  /** Any program → node: shut down. Intended for test scripts. */
  Done: { token: TOKEN },
  /** Node → client: reports a failure. */
  Error: {
    request: ALONE,
    /** Extension: the requested entry, or the entry that holds the executed request; otherwise 0. */
    entry: ENTRY,
    /** `code: text` (spec.md, "Errors"). */
    error: TEXT,
  },
} satisfies Readonly<Record<keyof typeof MessageType, Fields>>;

type Described<Name extends keyof typeof MessageType> = {
  readonly type: (typeof MessageType)[Name];
} & Holding<(typeof MESSAGES)[Name]>;

export type RoundValue = Holding<typeof ROUND_VALUE>;
export type Call = Holding<typeof CALL>;
export type Greeting = Holding<typeof GREETING>;
export type AuditReport = Holding<typeof AUDIT>;
export type AnnouncedAudit = Holding<typeof ANNOUNCED_AUDIT>;
export type AuditPart = Holding<typeof AUDIT_PART>;
export type Doubt = Holding<typeof DOUBT>;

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
/** Not named `Error`, which would shadow the JavaScript global. */
export type ErrorMessage = Described<'Error'>;

/** The messages that agents exchange over UDP. */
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

/** Whether this is the id of a keyed request (spec.md, "Keyed requests"). No leader issues it as a session. */
export function isKeyId(id: number): boolean {
  return id > 0 && id % CLIENT_IDS_PER_ROUND === 0;
}
