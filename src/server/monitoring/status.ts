import { formatAddress } from '../../core/types/address.js';
import { target } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { addressAt, indexOf } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import { whyNotServed, type KeptStatus } from '../members/kept-program.js';
import type { JournalSize } from '../../journal/segment-writer.js';
import type { AlarmsStatus } from '../time/format.js';
import type { AppSummary } from '../app/app-summary.js';
import type { CallsStatus } from '../calls/calls.js';
import type { SnapshotStatus } from '../snapshots/node-snapshots.js';
import { whyNotReady, type Circumstances } from './readiness.js';

/** What a node says about itself over HTTP and in `paxosd status`. Times in milliseconds. */
export interface AgentStatus {
  readonly address: string;
  readonly role: 'leader' | 'candidate' | 'follower';
  /** The leader's address as far as this node knows; null: none is known. */
  readonly leader: string | null;
  /** Whether a request that comes to this node now would be answered. */
  readonly ready: boolean;
  /** Why it would not; null: it would. */
  readonly reason: string | null;
  /** The round promised here; −1 before the first. */
  readonly promised_round: number;
  readonly entries: {
    /** One more than the last entry accepted here. */
    readonly accepted: number;
    /** Entries known chosen without a hole. */
    readonly chosen: number;
    /** Entries that the application has been given; null where none runs here. */
    readonly applied: number | null;
    /** The highest commit index heard from anyone. */
    readonly known_chosen_elsewhere: number;
  };
  readonly peers: readonly PeerStatus[];
  readonly journal: JournalStatus;
  /** Absent: the node is of a release that makes none. */
  readonly snapshots?: SnapshotStatus;
  readonly app: AppSummary;
  /** The version of the application that decides; null: the log names none. Absent: the node is of a release that knows of none. */
  readonly deciding?: string | null;
  /** What there is to say of versions that differ, for people. Absent: the node is of a release that says nothing of them. */
  readonly versions?: readonly string[];
  /** The program that the cluster keeps, with its database; absent: this node keeps none. */
  readonly kept?: KeptStatus;
  /** The alarms of the application, at the leader. Absent: the node is of a release that knows none. */
  readonly alarms?: AlarmsStatus;
  /** The calls that the node makes for the application; absent: it has nobody to call. */
  readonly calls?: CallsStatus;
  /** Absent: the node is of a release that knows no keys. */
  readonly security?: SecurityStatus;
  readonly clients: {
    readonly connections: number;
    readonly sessions: number;
    readonly waiting: number;
    /** Reads that are answered again whenever their answer changes. */
    readonly watches: number;
  };
  /** How often input was refused or ignored, by code. */
  readonly refused: Readonly<Record<string, number>>;
  readonly uptime_ms: number;
  readonly pid: number;
  readonly version: string;
}

/** The journal's files, how many of them hold records, their bytes, and how many records aren't durable yet. */
export type JournalStatus = JournalSize & { readonly unflushed: number };

/** How the node keeps strangers out. */
export interface SecurityStatus {
  /** The newest key of the cluster, by its name; null: the node has none, and serves everybody who reaches it. */
  readonly key: string | null;
  /** Whether a node without a key can be reached from other machines, and nobody has said that this is meant so. */
  readonly is_open: boolean;
  /** Members with which there is no seal: nothing is heard of them, or in plain text. */
  readonly unsealed: readonly string[];
  /** How many connections there are by each key, by its name. */
  readonly keys: Readonly<Record<string, number>>;
  /** Some hosts from which clients come that speak in plain text, or show no token. */
  readonly plain: readonly string[];
  readonly anonymous: readonly string[];
}

/** What this node last heard of another one. */
export interface PeerStatus {
  readonly address: string;
  /** The type of its last message; null: nothing was heard of it in this life. */
  readonly last_message: string | null;
  readonly last_heard_ms_ago: number | null;
  /** The commit index that it last told. */
  readonly committed: number;
  /** Why its votes don't count; null: they do. */
  readonly refused: string | null;
}

/** The parts of the status that the core doesn't know. */
export interface StatusSources extends Circumstances {
  readonly lastHeard: (peer: AgentIndex) => { readonly message: string; readonly ms_ago: number } | undefined;
  /** Why the votes of a peer don't count. */
  readonly refusal: (peer: AgentIndex) => string | undefined;
  readonly journal: JournalStatus;
  readonly snapshots: Omit<SnapshotStatus, 'log_from'>;
  readonly versions: readonly string[];
  readonly kept: KeptStatus | undefined;
  readonly alarms: AlarmsStatus;
  readonly calls: CallsStatus | undefined;
  readonly connections: number;
  readonly watches: number;
  readonly security: Omit<SecurityStatus, 'unsealed'> & {
    readonly isSealed: (peer: AgentIndex) => boolean;
  };
  readonly refused: Readonly<Record<string, number>>;
  readonly uptime_ms: number;
  readonly version: string;
}

export function statusOf(state: AgentState, sources: StatusSources): AgentStatus {
  const { config, acceptor, learner, proposer, clients } = state;
  const { membership } = learner;
  const addressOf = (index: AgentIndex): string => {
    const address = addressAt(membership, index);
    return address === undefined ? '' : formatAddress(address);
  };
  const leader = knownLeader(state);
  const role = proposer.reign ? 'leader' : proposer.candidate ? 'candidate' : 'follower';
  const { app, kept } = sources;
  const reason = whyNotReady(state, sources) ?? whyNotServed(kept);
  return {
    address: addressOf(config.self),
    role,
    leader: leader === undefined ? null : addressOf(leader),
    ready: reason === undefined,
    reason: reason ?? null,
    promised_round: acceptor.promised.round,
    entries: {
      accepted: acceptor.length,
      chosen: learner.committed,
      applied: 'next' in app ? app.next : null,
      known_chosen_elsewhere: target(state),
    },
    peers: membership.members
      .map(indexOf)
      .filter((index) => index !== config.self)
      .map((index) => peerStatus(state, sources, index, addressOf(index))),
    journal: sources.journal,
    snapshots: { log_from: learner.first, ...sources.snapshots },
    app,
    deciding: learner.deciding?.version ?? null,
    versions: sources.versions,
    ...(kept !== undefined && { kept }),
    alarms: sources.alarms,
    ...(sources.calls !== undefined && { calls: sources.calls }),
    security: securityOf(state, sources, addressOf),
    clients: {
      connections: sources.connections,
      sessions: learner.sessions.sessions.size,
      waiting: clients.answers.waiters.size + clients.queue.length,
      watches: sources.watches,
    },
    refused: sources.refused,
    uptime_ms: sources.uptime_ms,
    pid: process.pid,
    version: sources.version,
  };
}

function securityOf(
  { config, learner }: AgentState,
  { security: { isSealed, ...security } }: StatusSources,
  addressOf: (index: AgentIndex) => string,
): SecurityStatus {
  const members = learner.membership.members.filter(({ role }) => role !== 'gone').map(indexOf);
  const isApart = (index: AgentIndex): boolean => index !== config.self && !isSealed(index);
  return { ...security, unsealed: security.key === null ? [] : members.filter(isApart).map(addressOf) };
}

function peerStatus(
  state: AgentState,
  sources: StatusSources,
  index: AgentIndex,
  address: string,
): PeerStatus {
  const heard = sources.lastHeard(index);
  return {
    address,
    last_message: heard?.message ?? null,
    last_heard_ms_ago: heard?.ms_ago ?? null,
    committed: state.catchup.heard.get(index) ?? 0,
    refused: sources.refusal(index) ?? null,
  };
}
