import type { Rules } from '../checkers/program.js';
import type { Damage } from './damage.js';
import type { DiskFault } from './disk-session.js';

/** A node, or whoever leads when the time comes. */
export type Target = number | 'leader';

/** A directed link between two nodes, or a node and the leader of that moment. */
export type Cut = readonly [from: Target, to: Target];

/** One deed of the adversary. */
export type Action =
  | {
      readonly kind: 'crash';
      readonly node: Target;
      /** What was written and not flushed is lost, or some of it. Otherwise only the process dies. */
      readonly power: boolean;
      /** It dies when it has carried out this many more effects. */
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
      /** A flush, if nothing is said. */
      readonly fault?: DiskFault;
    }
  | {
      readonly kind: 'die-at-disk';
      readonly node: Target;
      readonly power: boolean;
      /** File operations that are still carried out; those of a recovery count as well. */
      readonly calls: number;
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
      /** Who is to lead, alive or not. */
      readonly to: number;
      /** It stops then, and is away for so long; it stays if nothing is said. */
      readonly down_ms?: number;
    }
  | {
      /** Somebody gets a vote who has none, or has none any more. Whoever leads has it logged. */
      readonly kind: 'voters';
      readonly node: 'leader';
      readonly voter: number;
    }
  | {
      /** A machine becomes a member, as `paxosd add` and `paxosd init --join` have it. */
      readonly kind: 'add';
      readonly node: 'leader';
      /** The id of the member whose place it takes; nobody's if nothing is said. */
      readonly replaces?: number;
    }
  | {
      /** A member leaves for good. */
      readonly kind: 'remove';
      readonly node: 'leader';
      readonly member: number;
    }
  | {
      /** It comes back with the first release, if its data directory still allows that, and stays so. One node at most does. */
      readonly kind: 'go-back';
      readonly node: number;
      readonly down_ms: number;
    }
  | {
      /** Whoever runs the first release comes back with today's. */
      readonly kind: 'update';
      readonly down_ms: number;
    }
  | {
      /** The wall clock of a machine is so far ahead of the others' from now on; negative: behind. */
      readonly kind: 'clock';
      readonly node: number;
      readonly ahead_ms: number;
    }
  | {
      /** It comes back with that version of the application, once the log says which one decides. */
      readonly kind: 'version';
      /** 'all': the whole cluster at once. */
      readonly node: number | 'all';
      /** Counted from 0, as in `versions`. */
      readonly version: number;
      /** As at SIGTERM, as at SIGKILL, or by a power cut. */
      readonly how: 'stop' | 'kill' | 'power';
      readonly down_ms: number;
    }
  | { readonly kind: 'break-streams'; readonly node: Target }
  | { readonly kind: 'restart-all'; readonly power: boolean; readonly down_ms: number };

export type TimedAction = Action & { readonly at_ms: number };

export interface NetworkPlan {
  /** Probabilities per datagram. */
  readonly loss: number;
  readonly duplicate: number;
  /** That an old datagram of the same link comes again. */
  readonly replay: number;
  readonly spike: number;
  readonly least_ms: number;
  readonly most_ms: number;
  readonly spike_ms: number;
  /** Extra delay of all that goes over some links, by `from * nodes + to`: their messages arrive reigns too late. */
  readonly late_links: Readonly<Record<number, number>>;
}

export interface DiskPlan {
  readonly least_ms: number;
  readonly most_ms: number;
}

export interface ClientPlan {
  readonly count: number;
  /** Requests under way at a time. */
  readonly depth: number;
  readonly think_ms: number;
  readonly patience_ms: number;
  /** Probabilities per finished operation. */
  readonly ask_again: number;
  readonly query: number;
  readonly leave: number;
  /** Of those who leave, how many keep nothing but the session's id; none if nothing is said. */
  readonly forget?: number;
  /** How many of them count on by themselves, whatever number they are told to go on from. */
  readonly careless?: number;
  /** How many operations only read; none if nothing is said. */
  readonly reads?: number;
  /** Others who only read, from any node; none if nothing is said. */
  readonly readers?: number;
  /** Others who watch what they read, at any node; none if nothing is said. */
  readonly watchers?: number;
  readonly half_close: number;
  readonly long_values: boolean;
  /** How many values are larger than a datagram; none if nothing is said. */
  readonly large_values?: number;
}

/** How applications save their state, so that the log may end behind it. */
export interface SnapshotPlan {
  /** The journal grows by so much until a snapshot is due. */
  readonly log_bytes: number;
  /** What an application's state takes, at least. */
  readonly state_bytes: number;
  /** How often an application fails while it writes or reads its state. */
  readonly failures: number;
  /** How often the system refuses for a moment to open, read or rename a file of them; never, if nothing is said. */
  readonly refusals?: number;
}

/** Versions of the application that take turns. All machines begin with the first one. */
export interface VersionsPlan {
  /** What each makes of a value. Two with the same rules answer alike. */
  readonly rules: readonly Rules[];
  /** How often something dies at a step of a takeover: the leader, another node, or its application. */
  readonly deaths: number;
  /** One of so many values ends every program, until somebody has its entry passed over; none does if nothing is said. */
  readonly deadly_one_of?: number;
}

/** The application wants to be told the time, while wall clocks jump. */
export interface TimePlan {
  /** Whether those of a majority are always right: then the time that is logged has to be. */
  readonly is_right: boolean;
  /** Whether the application wishes to hear something later. */
  readonly wishes: boolean;
}

/** What a version is called where the nodes speak of it. */
export function versionName(version: number): string {
  return `v${version}`;
}

/** Everything that a seed decides before the run begins. */
export interface Plan {
  readonly seed: number;
  readonly nodes: number;
  /** Machines that can be added to the cluster later; none if nothing is said. */
  readonly spares?: number;
  /** This node begins with the first release, and none has it any more when all is healed; no node does if nothing is said. */
  readonly older?: number;
  readonly has_app: boolean;
  /** Entries that are in the journals before the run begins, in parts of different length. */
  readonly prehistory: number;
  /** Sessions that these came from; a few if nothing is said. More than a table holds are forgotten. */
  readonly past_sessions?: number;
  /** Of the safety phase. */
  readonly duration_ms: number;
  readonly network: NetworkPlan;
  readonly disk: DiskPlan;
  /** Of the journals' segments; 64 KiB if nothing is said. */
  readonly segment_bytes?: number;
  /** How often a journal that is read back is read from a copy as well, which perhaps has lost its end. */
  readonly probes?: number;
  readonly clients: ClientPlan;
  /** After a pause, timers are believed before the sockets are drained, with this probability. */
  readonly timers_first: number;
  /** How much each node's timers run slow or fast, at most: 0.2 is a fifth. */
  readonly skew: number;
  /** By node, how many addresses its list of agents has beyond the true ones: such nodes claim rounds of others. */
  readonly strange_lists?: Readonly<Record<number, number>>;
  /** Hostile datagrams come so far apart on average; none if nothing is said. */
  readonly hostile_ms?: number;
  /** Somebody who uses the sessions of others comes so far apart on average; nobody does if nothing is said. */
  readonly intruder_ms?: number;
  /** How often an application answers twice, for nothing, or before its turn. */
  readonly odd_answers?: number;
  /** What may wait for a disk, in bytes; as shipped, if nothing is said. */
  readonly max_waiting_bytes?: number;
  /** The application can save its state; without one, or if nothing is said, no journal is ever compacted. */
  readonly snapshots?: SnapshotPlan;
  /** One version of the application stays for ever, if nothing is said. */
  readonly versions?: VersionsPlan;
  /** The application isn't told the time, if nothing is said. */
  readonly time?: TimePlan;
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
