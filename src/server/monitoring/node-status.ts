import type { AgentState } from '../../core/state/state.js';
import type { Journal } from '../../journal/journal.js';
import type { ClientListener } from '../../net/clients/client-listener.js';
import type { Watches } from '../../driver/watches.js';
import type { Counters } from '../../common/counters.js';
import { whyNoSubstitute } from '../../app/runtime/app-summary.js';
import { NO_ALARMS } from '../../app/time/format.js';
import type { Application } from '../../app/runtime/application.js';
import type { Comparison } from '../../app/runtime/divergence/comparison.js';
import type { AlarmScheduler } from '../../app/time/alarm-scheduler.js';
import type { Versions } from '../../app/upgrade/versions.js';
import type { NodeBackup } from '../backup/node-backup.js';
import type { Calls } from '../../app/calls/calls.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';
import type { MemberList } from '../../cluster/members/member-list.js';
import type { ReplicationPeers } from '../../cluster/members/replication-peers.js';
import type { Peers } from '../../cluster/members/peers.js';
import { versionLines } from '../../cluster/members/version-lines.js';
import type { Monitor } from './monitor.js';
import { NO_SPACE, type ReadinessInputs } from './readiness.js';
import type { Security } from '../../cluster/common/security.js';
import { statusOf, type AgentStatus } from './status.js';
import { VERSION } from '../../cluster/common/version.js';

/** The components that contribute to a node's status. */
export interface NodeSources {
  readonly journal: Journal;
  readonly peers: Peers;
  readonly backup_sync: { readonly obstacle: string | undefined } | undefined;
  readonly snapshots: NodeSnapshots;
  readonly application: Application;
  readonly comparison: Comparison;
  readonly versions: Pick<Versions, 'obstacle' | 'rollout'>;
  readonly monitor: Pick<Monitor, 'is_disk_full'>;
  /** Returns this node's view of the members. */
  readonly list: () => MemberList;
  readonly listener: ClientListener;
  readonly watches: Pick<Watches, 'size'>;
  readonly replication: Pick<ReplicationPeers, 'status'>;
  readonly due: Pick<AlarmScheduler, 'status'>;
  readonly calls: Pick<Calls, 'status'>;
  readonly backup: Pick<NodeBackup, 'status'>;
  readonly security: Security;
  readonly refused: Counters<string>;
  readonly started_ms: number;
}

/** Collects the inputs of `whyNotReady` that are not part of the core's state. */
export function readinessInputsOf({
  application,
  comparison,
  versions,
  monitor,
  listener,
  peers,
  backup_sync,
}: NodeSources): ReadinessInputs {
  const { summary: app, is_everywhere: follows } = application;
  const other_version = versions.obstacle;
  return {
    app,
    other_version,
    no_substitute: monitor.is_disk_full
      ? NO_SPACE
      : (other_version ?? whyNoSubstitute(app, { follows, is_compared: comparison.is_over })),
    unsynced: backup_sync?.obstacle,
    isFull: listener.isFull,
    obstacleOf: (peer) => peers.obstacleOf(peer),
  };
}

/** Returns the status served at `/status`. */
export function nodeStatus(state: AgentState, sources: NodeSources): AgentStatus {
  const { journal, peers, snapshots, listener, watches, replication, due, calls } = sources;
  const { security, refused, started_ms } = sources;
  const { trust, is_open } = security;
  const { keys = {}, plain = [], anonymous = [] } = listener.speakers ?? {};
  const list = sources.list();
  return statusOf(state, {
    pair: list.pair,
    lastHeard: (peer) => peers.lastHeard(peer),
    refusal: (peer) => peers.refusal(peer) ?? trust?.refusalOf(peer),
    journal: { ...journal.size(), unflushed: journal.appended - journal.durable },
    snapshots: snapshots.status,
    ...readinessInputsOf(sources),
    versions: versionLines(list),
    rollout: sources.versions.rollout,
    kept: replication.status,
    alarms: due.status,
    calls: calls.status,
    backup: sources.backup.status,
    connections: listener.connections,
    watches: watches.size,
    security: {
      key: trust?.keyring.keys[0].name ?? null,
      is_open,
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

/** Returns the status of a node that is still reading its journal, and so has no peers or clients yet. */
export function statusInRecovery(state: AgentState, started_ms: number): AgentStatus {
  return statusOf(state, {
    lastHeard: () => undefined,
    refusal: () => undefined,
    journal: { segments: 0, begun: 0, bytes: 0, unflushed: 0 },
    snapshots: { kept: [], coming: null },
    app: { state: 'none' },
    other_version: undefined,
    no_substitute: undefined,
    isFull: false,
    obstacleOf: () => '',
    versions: [],
    kept: undefined,
    alarms: NO_ALARMS,
    calls: undefined,
    connections: 0,
    watches: 0,
    security: { key: null, is_open: false, keys: {}, plain: [], anonymous: [], isSealed: () => false },
    refused: {},
    uptime_ms: Math.round(performance.now() - started_ms),
    version: VERSION,
  });
}
