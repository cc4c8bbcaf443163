import { formatAddress } from '../../core/types/address.js';
import { target } from '../../core/liveness/catchup.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { AgentIndex } from '../../core/types/ids.js';
import { addressAt, indexOf } from '../../core/types/membership.js';
import type { AgentState } from '../../core/state/state.js';
import type { RolloutState } from '../../app/upgrade/rollout-state.js';
import type { Rollout } from '../../cluster/members/rollout.js';
import type { KeptStatus } from '../../cluster/program/program-status.js';
import type { JournalSize } from '../../journal/segment-writer.js';
import type { AlarmsStatus } from '../../app/time/format.js';
import type { AuditStatus } from '../../app/audit/status.js';
import type { AppSummary } from '../../app/runtime/app-summary.js';
import type { BackupStatus } from '../backup/status.js';
import type { CallsStatus } from '../../app/calls/calls.js';
import type { SnapshotStatus } from '../../cluster/snapshots/node-snapshots.js';
import type { PairStatus } from '../../cluster/members/member-list.js';

/** A node's status, as served at `/status` and shown by `paxosd status`. Times are in milliseconds. */
export interface AgentStatus {
  readonly address: string;
  readonly role: 'leader' | 'candidate' | 'follower';
  /** The leader's address; null if no leader is known. */
  readonly leader: string | null;
  /** Whether a request sent to this node now would be served. */
  readonly ready: boolean;
  /** Why the node is not ready; null if it is. */
  readonly reason: string | null;
  /** The highest round promised by this node; −1 before the first promise. */
  readonly promised_round: number;
  readonly entries: {
    /** One more than the highest entry accepted by this node. */
    readonly accepted: number;
    /** The commit index: all entries below it are known to be chosen. */
    readonly chosen: number;
    /** Number of entries sent to the application; null if none runs on this node. */
    readonly applied: number | null;
    /** The highest commit index reported by any member. */
    readonly known_chosen_elsewhere: number;
  };
  readonly peers: readonly PeerStatus[];
  readonly journal: JournalStatus;
  /** Absent in releases without snapshots. */
  readonly snapshots?: SnapshotStatus;
  readonly app: AppSummary;
  /** What audits have shown about the application's state. Absent without `--app`, and before release 2.0.0. */
  readonly audit?: AuditStatus;
  /**
   * The active application version; null if the log names none, absent in releases without version support.
   */
  readonly deciding?: string | null;
  /** Notes on differing application versions, for display. Absent in older releases. */
  readonly versions?: readonly string[];
  /** Present if the local application version is not the active one. */
  readonly rollout?: Rollout;
  /** The managed program and its database; absent if this node has none. */
  readonly kept?: KeptStatus;
  /** Absent unless this node has a tiebreaker and is one of a pair. */
  readonly pair?: PairStatus;
  /** The application's alarms, reported by the leader. Absent in releases without alarms. */
  readonly alarms?: AlarmsStatus;
  /** The application's outbound calls; absent if the node has no call targets and no pending calls. */
  readonly calls?: CallsStatus;
  /** The continuous backup; absent if this node has none. */
  readonly backup?: BackupStatus;
  /** Absent in releases without keys. */
  readonly security?: SecurityStatus;
  readonly clients: {
    readonly connections: number;
    readonly sessions: number;
    readonly waiting: number;
    /** Number of active watches. */
    readonly watches: number;
  };
  /** Counts of rejected or ignored input, by code. */
  readonly refused: Readonly<Record<string, number>>;
  readonly uptime_ms: number;
  readonly pid: number;
  readonly version: string;
}

/**
 * The journal's segment count, the number of segments with records, their size including attachments,
 * and the number of records that are not yet durable.
 */
export type JournalStatus = JournalSize & { readonly unflushed: number };

/** A node's authentication and encryption state. */
export interface SecurityStatus {
  /** The name of the newest cluster key; null if the node has no key and so no authentication. */
  readonly key: string | null;
  /** Members with which no seal is established: they are unreachable or use plain text. */
  readonly unsealed: readonly string[];
  /** Number of connections, by key name. */
  readonly keys: Readonly<Record<string, number>>;
  /** Samples of the hosts whose clients connect without TLS (`plain`) or without a token (`anonymous`). */
  readonly plain: readonly string[];
  readonly anonymous: readonly string[];
}

/** This node's latest information about a peer. */
export interface PeerStatus {
  readonly address: string;
  /** The type of its last message; null if none has arrived since this node started. */
  readonly last_message: string | null;
  readonly last_heard_ms_ago: number | null;
  /** The commit index that it last reported. */
  readonly committed: number;
  /** Why its votes are ignored; null if they count. */
  readonly refused: string | null;
}

/** Inputs of `statusOf` that are not part of the core's state. */
export interface StatusSources {
  /** Why the node is not ready; undefined if it is. */
  readonly reason: string | undefined;
  readonly app: AppSummary;
  readonly audit?: AuditStatus | undefined;
  readonly lastSeen: (peer: AgentIndex) => { readonly message: string; readonly ms_ago: number } | undefined;
  /** Why a peer's votes are ignored, if they are. */
  readonly refusal: (peer: AgentIndex) => string | undefined;
  readonly journal: JournalStatus;
  readonly snapshots: Omit<SnapshotStatus, 'log_from'>;
  readonly versions: readonly string[];
  readonly rollout?: Rollout | undefined;
  readonly kept: KeptStatus | undefined;
  readonly pair?: PairStatus | undefined;
  readonly alarms: AlarmsStatus;
  readonly calls: CallsStatus | undefined;
  readonly backup?: BackupStatus | undefined;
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
  const role = proposer.term ? 'leader' : proposer.candidate ? 'candidate' : 'follower';
  const { app, kept, rollout, reason } = sources;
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
    ...(sources.audit && { audit: sources.audit }),
    deciding: learner.active_version?.version ?? null,
    versions: sources.versions,
    ...(rollout !== undefined && {
      rollout: {
        state: rollout.state,
        reason: rollout.reason,
        ...(rollout.awaits_acceptance && { awaits_acceptance: true }),
      },
    }),
    ...(kept !== undefined && { kept }),
    ...(sources.pair && { pair: sources.pair }),
    alarms: sources.alarms,
    ...(sources.calls !== undefined && { calls: sources.calls }),
    ...(sources.backup !== undefined && { backup: sources.backup }),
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
  const last = sources.lastSeen(index);
  return {
    address,
    last_message: last?.message ?? null,
    last_heard_ms_ago: last?.ms_ago ?? null,
    committed: state.catchup.commit_indexes.get(index) ?? 0,
    refused: sources.refusal(index) ?? null,
  };
}

/** The part of the status that shows whether a node is catching up. */
export interface CatchUpStatus extends Pick<AgentStatus, 'app'> {
  readonly snapshots?: Pick<NonNullable<AgentStatus['snapshots']>, 'coming' | 'load_io_bytes'> | undefined;
  readonly kept?: Pick<KeptStatus, 'copy'> | undefined;
  readonly entries: Pick<AgentStatus['entries'], 'chosen' | 'known_chosen_elsewhere'>;
  /** Set if the local application version is not the active one. */
  readonly rollout?: RolloutState | undefined;
}
