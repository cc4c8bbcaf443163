import type { Rules } from '../checkers/program.js';
import type { Damage } from './damage.js';
import type { DiskFault } from './disk-session.js';
import type { FIREWALLS } from './link-checks.js';

/** A node, or the leader at the time of the action. */
export type Target = number | 'leader';

/** A directed link between two targets. */
export type Cut = readonly [from: Target, to: Target];

/** SIGTERM, Done, SIGKILL or a power failure. */
export type Exit = 'stop' | 'done' | 'kill' | 'power';

/** One action of the nemesis. */
export type Action =
  | {
      readonly kind: 'crash';
      readonly node: Target;
      /** Whether some or all unflushed data is lost. Otherwise only the process dies. */
      readonly power: boolean;
      /** It crashes after executing this many more effects. */
      readonly effects: number;
      readonly down_ms: number;
    }
  | { readonly kind: 'cut'; readonly cuts: readonly Cut[]; readonly for_ms: number }
  | { readonly kind: 'pause'; readonly node: Target; readonly for_ms: number }
  | { readonly kind: 'disk-hang'; readonly node: Target; readonly for_ms: number }
  | { readonly kind: 'disk-slow'; readonly node: Target; readonly for_ms: number }
  | {
      readonly kind: 'disk-fail';
      readonly node: Target;
      readonly down_ms: number;
      /** Defaults to `flush`. */
      readonly fault?: DiskFault;
    }
  | {
      readonly kind: 'die-at-disk';
      readonly node: Target;
      readonly power: boolean;
      /** File operations that are still executed, including those of recovery. */
      readonly calls: number;
      /** A running process counts only the operations during which a snapshot is unfinished. */
      readonly in_snapshot?: boolean;
      readonly down_ms: number;
    }
  | {
      readonly kind: 'damage';
      readonly node: Target;
      readonly how: Damage | 'snapshot';
      readonly down_ms: number;
    }
  | { readonly kind: 'app-crash'; readonly node: Target }
  | { readonly kind: 'app-hang'; readonly node: Target; readonly for_ms: number }
  | { readonly kind: 'app-slow'; readonly node: Target; readonly for_ms: number }
  | {
      readonly kind: 'hand-over';
      readonly node: Target;
      /** The successor, which may be down. */
      readonly to: number;
      /** If set, the node then stops for this long. */
      readonly down_ms?: number;
    }
  | {
      /** The leader toggles whether this agent votes. */
      readonly kind: 'voters';
      readonly node: 'leader';
      readonly voter: number;
    }
  | {
      /** Adds a member, as with `paxosd add` and `paxosd init --join`. */
      readonly kind: 'add';
      readonly node: 'leader';
      /** The id of the member that it replaces, if any. */
      readonly replaces?: number;
    }
  | {
      /** Removes a member permanently. */
      readonly kind: 'remove';
      readonly node: 'leader';
      readonly member: number;
    }
  | {
      /**
       * Restarts the node as a basic member, if its data directory allows that. At most one node is
       * one.
       */
      readonly kind: 'go-back';
      readonly node: number;
      readonly down_ms: number;
    }
  | {
      /** Restarts the node that is a basic member as a full one. */
      readonly kind: 'update';
      readonly down_ms: number;
    }
  | {
      /** Sets the offset of a machine's wall clock. A negative offset is behind. */
      readonly kind: 'clock';
      readonly node: number;
      readonly ahead_ms: number;
    }
  | {
      /** Restarts the node with this application version, provided that the cluster has begun to serve. */
      readonly kind: 'version';
      /** 'all' restarts the entire cluster at once. */
      readonly node: number | 'all';
      /** Index in `VersionsPlan.rules`. */
      readonly version: number;
      readonly how: Exit;
      /** Whether the files are replaced only once the node has exited. */
      readonly installs_afterwards?: boolean;
      readonly down_ms: number;
    }
  /** Replaces the application's files on every machine, and restarts nothing. */
  | { readonly kind: 'install'; readonly version: number }
  /**
   * Isolates the next leader that proposes an activation, so that only its disk has the entry. The other nodes
   * are killed, and return with `version`.
   */
  | { readonly kind: 'hide-activation'; readonly version: number; readonly for_ms: number }
  /** The machine fails for good. */
  | { readonly kind: 'lose'; readonly node: number }
  /** SIGTERM in a cluster with a tiebreaker. */
  | { readonly kind: 'stop'; readonly node: Target; readonly down_ms: number }
  | { readonly kind: 'bucket-outage'; readonly node: Target; readonly for_ms: number }
  /** Isolates the next node that proposes a configuration entry, after this many more of its steps. */
  | {
      readonly kind: 'cut-at-change';
      readonly node: 'leader';
      readonly steps: number;
      readonly for_ms: number;
    }
  | { readonly kind: 'break-streams'; readonly node: Target }
  | { readonly kind: 'restart-all'; readonly power: boolean; readonly down_ms: number };

export type TimedAction = Action & { readonly at_ms: number };

export interface NetworkPlan {
  /** Probabilities per datagram. */
  readonly loss: number;
  readonly duplicate: number;
  /** Probability that an old datagram of the same link is delivered again. */
  readonly replay: number;
  readonly spike: number;
  readonly least_ms: number;
  readonly most_ms: number;
  readonly spike_ms: number;
  /** Extra delay on some links, keyed by `from * nodes + to`. Their messages arrive several terms late. */
  readonly late_links: Readonly<Record<number, number>>;
}

/** The links between the machines (`links.ts`). The clients are not behind them. */
export interface LinksPlan {
  /** The rate and the queue of each machine's uplink. */
  readonly bytes_per_ms: number;
  readonly queue_bytes: number;
  readonly round_trip_ms: number;
  /** A machine with another round trip to all others. */
  readonly far?: { readonly node: number; readonly round_trip_ms: number };
  /** The unacknowledged bytes that a connection may have. */
  readonly window_bytes: number;
  /** Probability per packet. */
  readonly loss: number;
  /** A lost segment stalls its connection for a round trip and up to this time. */
  readonly stall_ms: number;
  /** If set, the log has no configuration entry, as without `--app`. */
  readonly lacks_configuration?: boolean;
  /** If set, this member is killed after the load has run for its time. The far machine is never chosen. */
  readonly kills?: 'leader' | 'follower';
  /** If set, the leader receives no datagram after the load has run for its time, while its connections work. */
  readonly drops_votes?: boolean;
}

export interface DiskPlan {
  readonly least_ms: number;
  readonly most_ms: number;
}

export interface ClientPlan {
  readonly count: number;
  /** Requests in flight at a time. */
  readonly depth: number;
  readonly think_ms: number;
  readonly patience_ms: number;
  /** Probabilities per finished operation. */
  readonly ask_again: number;
  readonly query: number;
  readonly leave: number;
  /** Probability that a disconnecting client keeps only its session id. Default 0. */
  readonly forget?: number;
  /** Probability that such a client ignores the next request number that the leader sends. */
  readonly careless?: number;
  /** Share of operations that are reads. Default 0. */
  readonly reads?: number;
  /** Number of sessionless readers. Default 0. */
  readonly readers?: number;
  /** Whether their stale reads accept any age. */
  readonly any_age?: boolean;
  /** Number of watchers. Default 0. */
  readonly watchers?: number;
  /** Number of clients that send keyed requests. Default 0. */
  readonly keyed?: number;
  readonly half_close: number;
  readonly long_values: boolean;
  /** Share of values that exceed a datagram. Default 0. */
  readonly large_values?: number;
  /** If set, all values have a length in this range, and consist of `filler`. */
  readonly lengths?: readonly [least: number, most: number];
  readonly filler?: string;
}

/** Settings for snapshots and log compaction. */
export interface SnapshotPlan {
  /** Journal growth between two snapshots. */
  readonly log_bytes: number;
  /** Minimum size of the application's state. */
  readonly state_bytes: number;
  /** Probability that the application fails while saving or loading. */
  readonly failures: number;
  /** Probability of a transient error when a snapshot file is opened, read or renamed. Default 0. */
  readonly refusals?: number;
  /** The time that `save` takes at least. Default 0. */
  readonly save_ms?: number;
  /** The same for `load`. */
  readonly load_ms?: number;
}

/** The application versions of a run. */
export interface VersionsPlan {
  /** The behaviour of each version. Versions with equal rules produce equal responses. */
  readonly rules: readonly Rules[];
  /** Probability that the leader, another node or an application crashes at a step of a cutover. */
  readonly deaths: number;
  /** One value in this many crashes every version until its entry is skipped. By default none does. */
  readonly deadly_one_of?: number;
  /** Whether the nodes are started with `--app-version`. Otherwise they derive the version from the files. */
  readonly is_named?: boolean;
  /** Whether the application leaves its snapshot open, so that the node restarts it once as a test. */
  readonly leaves_file_open?: boolean;
  /** The duration of an outbound call. By default it is a few milliseconds. */
  readonly call_ms?: number;
  /** Whether the healing leaves every machine running. Otherwise it ends a random minority. */
  readonly heals_all?: boolean;
  /** The version that each machine has at its first start. By default, it is the first. */
  readonly initial?: readonly number[];
  /** Whether the nodes cannot determine their version until they are restarted, so that the log names none. */
  readonly starts_unnamed?: boolean;
  /** If set, the state is in a `Database`, and the application resumes this many entries before its last. */
  readonly database_margin?: number;
  /** If set, the state is in a `TokenDatabase` instead. */
  readonly tokens?: TokenPlan;
  /** The requests at these entries take `ms` on every machine. Without `ms`, they never end, unless FIXED. */
  readonly slow?: { readonly entries: readonly number[]; readonly ms?: number };
}

/** A change of databases outside any request. */
export interface StateEdit {
  /** The leader's, or those of this many followers. */
  readonly nodes: 'leader' | number;
  /** `revealed` also changes the responses to writes, and `damaged` fails the integrity check. */
  readonly kind: 'edited' | 'revealed' | 'damaged';
  readonly at_ms: number;
  /** The node is killed this long after any node has noticed a difference. */
  readonly kill_after_ms?: number;
}

export interface AuditsPlan {
  readonly edits: readonly StateEdit[];
  /** One write in this many stores a random number that no response shows. */
  readonly random_one_of?: number;
  /** The first write after this time stores the second, which ends between the leader's execution and the others'. */
  readonly tick_ms?: number;
  /** Whether equal states are saved as different bytes. */
  readonly has_unordered_files?: boolean;
}

/** Whether the application stores something that does not follow from the log. */
export function isNondeterministic({ audits }: Plan): boolean {
  return audits?.random_one_of !== undefined || audits?.tick_ms !== undefined;
}

/** The faults of a database that the application commits on request. All default to none. */
export interface TokenPlan {
  /** Probability that the application commits by itself after a write. */
  readonly own_commits?: number;
  /** Probabilities that a process finds an earlier commit, or the database of another cluster. */
  readonly lost_commits?: number;
  readonly replacements?: number;
  /** The database of one node is damaged. If `is_noticed`, the application exits with code 117. */
  readonly corruption?: { readonly node: number; readonly at_ms: number; readonly is_noticed: boolean };
}

/** The application requests the time while wall clocks jump. */
export interface TimePlan {
  /** Whether a majority of the clocks is always correct, in which case the logged time must be too. */
  readonly is_right: boolean;
  /** Whether the application sets alarms. */
  readonly pending_actions: boolean;
}

/** Values that name attachments. Requires `snapshots`. */
export interface AttachmentsPlan {
  /** Share of the values that name one. */
  readonly share: number;
  /** When the leader raises the format. If absent, the cluster runs an application and has no attachments. */
  readonly raise_ms?: number;
  /** Probability that a node's disk damages one in 100 ms. Default 0. */
  readonly damage?: number;
  /** If set, the healed cluster receives one large attachment. */
  readonly upload?: UploadPlan;
}

export interface UploadPlan {
  readonly bytes: number;
  /** The duration of a download. Without it, connections open but deliver no data, as with a wrong MTU. */
  readonly download_ms?: number;
}

/** Each flaw leaves one of the two guarantees that a claim can rely on. */
export const BUCKET_FLAWS = ['ignores-condition', 'rejects-condition', 'stale-reads'] as const;

export interface BucketPlan {
  readonly flaw?: (typeof BUCKET_FLAWS)[number];
  /** Probability of each fault per request: a lost request, a lost response, and a delay of either. */
  readonly faults: number;
}

export const APP_STEPS = ['connect', 'load', 'replay', 'write', 'read', 'save', 'exit'] as const;
export type AppStep = (typeof APP_STEPS)[number];

/** A lasting fault in one step of the application. */
export interface StepFaultPlan {
  readonly step: AppStep;
  readonly effect: 'slow' | 'hung' | 'crashed' | 'out of memory';
  readonly on: 'the leader' | 'a follower' | 'all nodes';
  readonly at_ms: number;
  readonly for_ms: number;
}

/** Added to the index of a version whose crash on a poison request has been fixed. */
export const FIXED = 100;

/** The behaviour of a version, which may be a fixed one. */
export function rulesOf({ versions }: Plan, version: number): Rules | undefined {
  return versions?.rules[version % FIXED];
}

/** The inverse of `versionName`. */
export function versionIndex(name: string): number {
  return Number.parseInt(name.slice(1), 10);
}

/** The name of a version in the log and in greetings. */
export function versionName(version: number): string {
  return `v${version}`;
}

/**
 * Everything that a seed determines before the run. Plans are stored as JSON, so the field names must not
 * change.
 */
export interface Plan {
  readonly seed: number;
  readonly nodes: number;
  /** Machines that can be added later. Default 0. */
  readonly spares?: number;
  /** The node that starts as a basic member, if any. It is upgraded when the cluster is healed. */
  readonly older?: number;
  readonly has_app: boolean;
  /** Length of the initial log. Nodes hold prefixes of different lengths. */
  readonly prehistory: number;
  /**
   * Number of sessions in the initial log; a few by default. Those beyond the table's capacity are evicted.
   */
  readonly past_sessions?: number;
  /** Duration of the safety phase. */
  readonly duration_ms: number;
  readonly network: NetworkPlan;
  /** If set, the nodes use the real transport on these links. Excludes `spares`, `versions` and `older`. */
  readonly links?: LinksPlan;
  readonly disk: DiskPlan;
  /** Size of journal segments. Default 64 KiB. */
  readonly segment_bytes?: number;
  /** Probability that recovery is repeated on a copy of the disk whose tail may be lost. */
  readonly probes?: number;
  readonly clients: ClientPlan;
  /** Probability that timers fire before the sockets are drained after a pause. */
  readonly timers_first: number;
  /** Maximum relative error of a node's timers; 0.2 is a fifth. */
  readonly skew: number;
  /** By node, the number of nonexistent addresses in its peer list. Such nodes claim the rounds of others. */
  readonly strange_lists?: Readonly<Record<number, number>>;
  /** Mean interval between fuzzed packets. None by default. */
  readonly hostile_ms?: number;
  /** Mean interval between connections of the `Intruder`. None by default. */
  readonly intruder_ms?: number;
  /** Probability of a duplicate, unsolicited or out-of-order response from the application. */
  readonly odd_answers?: number;
  /** Overrides MAX_WAITING_BYTES. */
  readonly max_waiting_bytes?: number;
  /** If absent, or without an application, no journal is compacted. */
  readonly snapshots?: SnapshotPlan;
  /** If absent, the application version never changes. */
  readonly versions?: VersionsPlan;
  /** Requires `versions.tokens`. */
  readonly audits?: AuditsPlan;
  /** Requires `versions`, with which the real code supervises the application. */
  readonly step_fault?: StepFaultPlan;
  /** If absent, the application does not receive the time. */
  readonly time?: TimePlan;
  /** If set, all nodes have a tiebreaker. Requires `spares`. */
  readonly bucket?: BucketPlan;
  readonly attachments?: AttachmentsPlan;
  /** The node that never leads, if any. */
  readonly witness?: number;
  /**
   * If set, the nodes check their links. Node 0 drops these packets during the other faults, and the leader does so
   * after the healing. Requires fixed voters.
   */
  readonly firewall?: keyof typeof FIREWALLS;
  readonly actions: readonly TimedAction[];
}

export const CALM_NETWORK: NetworkPlan = {
  loss: 0,
  duplicate: 0,
  replay: 0,
  spike: 0,
  least_ms: 0.05,
  most_ms: 1,
  spike_ms: 0,
  late_links: {},
};

export const CALM_DISK: DiskPlan = { least_ms: 0.05, most_ms: 2 };
