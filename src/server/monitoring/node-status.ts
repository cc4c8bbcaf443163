import type { AgentState } from '../../core/state/state.js';
import type { Journal } from '../../journal/journal.js';
import type { ClientListener } from '../../net/clients/client-listener.js';
import type { Watches } from '../../driver/watches.js';
import type { Counters } from '../../common/counters.js';
import { NO_ALARMS } from '../../app/time/format.js';
import type { Audits } from '../../app/audit/audits.js';
import type { AppSummary } from '../../app/runtime/app-summary.js';
import type { Application } from '../../app/runtime/application.js';
import type { Comparison } from '../../app/runtime/divergence/comparison.js';
import type { AlarmScheduler } from '../../app/time/alarm-scheduler.js';
import type { Versions } from '../../app/upgrade/versions.js';
import type { NodeBackup } from '../backup/node-backup.js';
import type { Calls } from '../../app/calls/calls.js';
import type { NodeSnapshots, SnapshotStatus } from '../../cluster/snapshots/node-snapshots.js';
import { totalIoBytes } from '../../process/activity.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import type { ReplicationPeers } from '../../cluster/program/node/replication-peers.js';
import type { Peers } from '../../cluster/members/peers.js';
import { versionLines } from '../../cluster/members/version-lines.js';
import type { Monitor } from './monitor.js';
import type { Security } from '../../cluster/endpoint/security.js';
import { statusOf, type AgentStatus } from './status.js';
import { VERSION } from '../../common/version.js';
import { conditionsOf, missingApplication, whyNotReady } from './conditions.js';
import type { BlockingCondition, Condition } from '../../cluster/conditions/condition.js';
import { knownLeader } from '../../core/liveness/election.js';
import { phaseOf } from '../../cluster/program/program-phase.js';
import { whyAwaitingVoter } from '../../cluster/members/second-voter.js';
import { APPLICATION } from '../../options/consumer.js';

/** The components that contribute to a node's status. */
export interface NodeSources {
  readonly options: { readonly awaits_voter?: boolean };
  readonly journal: Journal;
  readonly peers: Peers;
  readonly backup_sync: { readonly condition: Condition | undefined } | undefined;
  readonly snapshots: NodeSnapshots;
  readonly application: Application;
  readonly comparison: Comparison;
  readonly audits: Audits | undefined;
  readonly versions: Pick<Versions, 'condition' | 'rollout'>;
  readonly monitor: Pick<Monitor, 'is_disk_full' | 'is_app_lagging'>;
  /** Returns this node's view of the members. */
  readonly list: () => MemberList;
  readonly listener: ClientListener;
  readonly watches: Pick<Watches, 'size'>;
  readonly replication: Pick<ReplicationPeers, 'own' | 'status' | 'is_proxy_full'>;
  readonly due: Pick<AlarmScheduler, 'status'>;
  readonly calls: Pick<Calls, 'status'>;
  readonly backup: Pick<NodeBackup, 'status'>;
  readonly security: Security;
  readonly refused: Counters<string>;
  readonly started_ms: number;
}

/** Collects the conditions of a node from its components. */
export function nodeConditions(state: AgentState, sources: NodeSources): BlockingCondition[] {
  const { application, comparison, versions, monitor, listener, peers, backup_sync } = sources;
  const { summary, condition, is_everywhere, is_held_for_name, consumer } = application;
  const leader = knownLeader(state);
  return conditionsOf(state, {
    app: { summary, condition, is_everywhere, is_held_for_name, consumer },
    is_compared: comparison.is_over,
    version: versions.condition,
    peers: peers.condition,
    backup_sync: backup_sync?.condition,
    awaiting_voter: whyAwaitingVoter(state.learner.membership, sources.options),
    missing_app: missingApplication(state, summary, (peer) => peers.peerState(peer)),
    leader_reason: leader === undefined ? undefined : peers.notReadyReasonOf(leader),
    is_primary: phaseOf(sources.replication.own ?? {}) !== 'replica',
    is_disk_full: monitor.is_disk_full,
    is_app_lagging: monitor.is_app_lagging,
    is_at_connection_limit: listener.is_full || sources.replication.is_proxy_full,
  });
}

/** Returns the status served at `/status`. */
export function nodeStatus(state: AgentState, sources: NodeSources): AgentStatus {
  const { peers, snapshots, listener, watches, replication, due, calls } = sources;
  const { security, refused, started_ms } = sources;
  const { trust } = security;
  const { keys = {}, plain = [], anonymous = [] } = listener.connection_counts ?? {};
  const list = sources.list();
  const kept = replication.status;
  return statusOf(state, {
    pair: list.pair,
    lastSeen: (peer) => peers.lastSeen(peer),
    refusal: (peer) => peers.refusal(peer) ?? trust?.refusalOf(peer),
    journal: journalStatus(sources),
    snapshots: { ...snapshots.status, ...loadProgress(sources.application.summary) },
    reason: whyNotReady(nodeConditions(state, sources), kept)?.text,
    app: sources.application.summary,
    audit: sources.audits?.status,
    versions: versionLines(list),
    rollout: sources.versions.rollout,
    kept,
    alarms: due.status,
    calls: calls.status,
    backup: sources.backup.status,
    connections: listener.connections,
    watches: watches.size,
    security: {
      key: trust?.keyring.keys[0].name ?? null,
      keys,
      plain,
      anonymous,
      isSealed: (peer) => trust?.keyOf(peer) !== undefined,
    },
    refused: refused.all(),
    uptime_ms: Math.round(performance.now() - started_ms),
    version: VERSION,
  });
}

function loadProgress(app: AppSummary): Pick<SnapshotStatus, 'load_io_bytes'> {
  const pid = 'busy' in app && app.busy === 'loading' ? app.pid : undefined;
  const load_io_bytes = pid === undefined ? undefined : totalIoBytes(pid);
  return load_io_bytes === undefined ? {} : { load_io_bytes };
}

function journalStatus({ journal, snapshots }: NodeSources): AgentStatus['journal'] {
  const size = journal.size();
  const bytes = size.bytes + snapshots.attachments.bytes;
  return { ...size, bytes, unflushed: journal.appended - journal.durable };
}

/** Returns the status of a node that is still reading its journal, and so has no peers or clients yet. */
export function statusInRecovery(state: AgentState, started_ms: number): AgentStatus {
  const app = {
    summary: { state: 'none' },
    condition: undefined,
    is_everywhere: false,
    consumer: APPLICATION,
  } as const;
  return statusOf(state, {
    lastSeen: () => undefined,
    refusal: () => undefined,
    journal: { segments: 0, begun: 0, bytes: 0, unflushed: 0 },
    snapshots: { kept: [], coming: null },
    reason: whyNotReady(conditionsOf(state, { app, is_compared: false }), undefined)?.text,
    app: app.summary,
    versions: [],
    kept: undefined,
    alarms: NO_ALARMS,
    calls: undefined,
    connections: 0,
    watches: 0,
    security: { key: null, keys: {}, plain: [], anonymous: [], isSealed: () => false },
    refused: {},
    uptime_ms: Math.round(performance.now() - started_ms),
    version: VERSION,
  });
}
