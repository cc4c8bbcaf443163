import type { MemberList, MemberStatus } from '../../cluster/members/member-list.js';
import type { ProgramReport } from '../../cluster/program/program-status.js';
import { backupMetrics } from './backup-metrics.js';
import type { AgentStatus } from './status.js';
import type { DiskSpace } from './self-report.js';
import type { Problem } from './problem.js';
import { PROBLEM_CODES } from './problems.js';
import type { Durations } from '../../common/durations.js';
import { REQUEST_KINDS, type Stopwatch } from './stopwatch.js';
import type { Labels, Metric } from './exposition.js';

export interface MetricSources {
  readonly status: AgentStatus;
  readonly list: MemberList;
  /** Undefined if the node has no managed program. */
  readonly kept: ProgramReport | undefined;
  readonly stopwatch: Stopwatch;
  readonly alarm_delay: Durations;
  readonly disk: DiskSpace | null;
  readonly flush_ms: number;
  readonly problems: readonly Problem[];
}

const number = (type: 'counter' | 'gauge', name: string, help: string, value: number | boolean): Metric => ({
  type,
  name: `paxosd_${name}`,
  help,
  values: [{ value: Number(value) }],
});
const counter = number.bind(undefined, 'counter');
const gauge = number.bind(undefined, 'gauge');

/**
 * Returns all metrics of a node. Labels come from fixed sets and the member list, so cardinality stays low.
 */
export function metricsOf(sources: MetricSources): Metric[] {
  return [
    ...service(sources),
    ...requests(sources),
    ...durations(sources.stopwatch),
    ...members(sources.list),
    ...storage(sources),
    ...application(sources.status),
    ...audits(sources.status),
    ...alarms(sources),
    ...calls(sources.status),
    ...keptProgram(sources),
    ...backupMetrics(sources.status.backup),
  ];
}

function service({ status, stopwatch, problems }: MetricSources): Metric[] {
  const { entries, version } = status;
  const missing = Math.max(0, entries.known_chosen_elsewhere - entries.chosen);
  return [
    {
      type: 'gauge',
      name: 'paxosd_build_info',
      help: 'Always 1. The label contains the paxosd version.',
      values: [{ value: 1, labels: { version } }],
    },
    gauge('ready', 'Whether this node is ready to serve requests.', status.ready),
    {
      type: 'gauge',
      name: 'paxosd_problems',
      help: 'Problems of the cluster that "paxosd status" lists at this node, by code.',
      values: PROBLEM_CODES.map((code) => ({
        value: problems.filter((problem) => problem.code === code).length,
        labels: { code },
      })),
    },
    gauge('is_leader', 'Whether this node is the leader.', status.role === 'leader'),
    gauge('round', 'The highest round that this node has promised.', Math.max(0, status.promised_round)),
    counter('election_tries_total', 'Elections started by this node.', stopwatch.tries),
    counter('elections_won_total', 'Elections won by this node.', stopwatch.terms),
    counter(
      'entries_chosen_total',
      'Log entries that this node knows to be chosen (its commit index).',
      entries.chosen,
    ),
    gauge('entries_missing', 'Chosen entries that this node has not received yet.', missing),
  ];
}

function requests({ status, stopwatch }: MetricSources): Metric[] {
  const refusals = new Map(Object.entries(status.refused));
  for (const [reason, times] of Object.entries(stopwatch.errors.all())) {
    refusals.set(reason, (refusals.get(reason) ?? 0) + times);
  }
  const { connections, sessions, waiting, watches } = status.clients;
  return [
    {
      type: 'counter',
      name: 'paxosd_requests_total',
      help: 'Client requests, by kind: write, read, or query for one entry.',
      values: REQUEST_KINDS.map((kind) => ({ value: stopwatch.requests[kind], labels: { kind } })),
    },
    counter('answers_total', 'Responses sent to clients.', stopwatch.answers),
    {
      type: 'counter',
      name: 'paxosd_refusals_total',
      help: 'Rejected or ignored input and failed requests, by code.',
      values: [...refusals].map(([reason, value]) => ({ value, labels: { reason } })),
    },
    gauge('requests_waiting', 'Accepted requests that have no response yet.', waiting),
    gauge('watches', 'Active watches.', watches),
    gauge('connections', 'Open client and application connections.', connections),
    gauge('sessions', 'Client sessions retained for deduplication.', sessions),
  ];
}

function durations({ total, quorum, application, flush }: Stopwatch): Metric[] {
  const histogram = (name: string, help: string, of: Durations): Metric => ({
    type: 'histogram',
    name: `paxosd_${name}_duration_seconds`,
    help,
    durations: of,
  });
  return [
    histogram('request', 'Time from the arrival of a request to its response.', total),
    histogram('quorum', 'Time from proposing an entry until it is durable on a majority.', quorum),
    histogram('application', "Time from the commit of an entry to the application's response.", application),
    histogram('flush', 'Time to write and flush one batch of journal records.', flush),
  ];
}

function members({ members: all, self, answering, may_fail, pair }: MemberList): Metric[] {
  const others = all.filter(({ id }) => id !== self);
  const each = (valueOf: (member: MemberStatus) => number | undefined): { value: number; labels: Labels }[] =>
    others.flatMap((member) => {
      const value = valueOf(member);
      return value === undefined
        ? []
        : [{ value, labels: { member: String(member.id), address: member.address } }];
    });
  return [
    gauge('voters_answering', 'Reachable voters.', answering),
    gauge(
      'voters_to_spare',
      'Voters that may fail while a quorum and an eligible member remain; negative if quorum is lost.',
      may_fail,
    ),
    {
      type: 'gauge',
      name: 'paxosd_pair_state',
      help: 'With a tiebreaker and two members: 1 for the current state, which is protected, unprotected, alone or waiting.',
      values: (pair === undefined ? [] : ['protected', 'unprotected', 'alone', 'waiting']).map((state) => ({
        value: Number(state === pair?.state),
        labels: { state },
      })),
    },
    {
      type: 'gauge',
      name: 'paxosd_member_up',
      help: 'Whether another member is reachable and its votes are accepted.',
      values: each(({ presence }) => Number(presence === 'here')),
    },
    {
      type: 'gauge',
      name: 'paxosd_member_entries_missing',
      help: 'Replication lag of another member at its last report, in entries.',
      values: each(({ behind }) => behind ?? undefined),
    },
    ...clocks(all),
  ];
}

/** Exported only if an application uses the cluster time. */
function clocks(all: readonly MemberStatus[]): Metric[] {
  const values = all.flatMap(({ id, address, clock_ahead_ms }) =>
    clock_ahead_ms === undefined
      ? []
      : [{ value: clock_ahead_ms / 1000, labels: { member: String(id), address } }],
  );
  if (values.length === 0) return [];
  const help = "Offset of a member's clock from the cluster time; positive if it is ahead.";
  return [{ type: 'gauge', name: 'paxosd_clock_offset_seconds', help, values }];
}

function storage({ status, disk, flush_ms }: MetricSources): Metric[] {
  const { journal, snapshots } = status;
  const kept = snapshots?.kept ?? [];
  return [
    gauge('journal_bytes', 'Size of the journal and its attachments.', journal.bytes),
    gauge('journal_files', 'Number of journal segments.', journal.segments),
    gauge('journal_unflushed_records', 'Journal records that are not durable yet.', journal.unflushed),
    gauge(
      'flush_slowest_seconds',
      'Duration of the slowest flush in the last minute, including one in progress.',
      flush_ms / 1000,
    ),
    gauge(
      'log_first_entry',
      'First entry that remains in the log after compaction.',
      snapshots?.log_from ?? 0,
    ),
    gauge('snapshots', 'Number of retained snapshots.', kept.length),
    gauge('snapshot_bytes', 'Size of the application state in the newest snapshot.', kept.at(-1)?.bytes ?? 0),
    ...(disk === null
      ? []
      : [
          gauge('disk_free_bytes', 'Free space on the file system of the data directory.', disk.free_bytes),
          gauge('disk_size_bytes', 'Size of the file system of the data directory.', disk.size_bytes),
        ]),
  ];
}

/** An info metric: the value is always 1, and the label carries the information. */
function info(name: string, help: string, version: string | null | undefined): Metric[] {
  const values = version === null || version === undefined ? [] : [{ value: 1, labels: { version } }];
  return [{ type: 'gauge', name: `paxosd_${name}`, help, values }];
}

function application({ app, audit, deciding: active = null, rollout, entries }: AgentStatus): Metric[] {
  const is_standby = active !== null && app.version !== undefined && app.version !== active;
  const is_blocked = 'obstacle' in app && app.obstacle !== null;
  const differs = ('differs_at' in app && app.differs_at !== undefined) || Boolean(audit?.doubt);
  return [
    ...info(
      'application_info',
      'Always 1. The label contains the application version on this node.',
      app.version,
    ),
    ...info(
      'application_deciding_info',
      'Always 1. The label contains the active application version.',
      active,
    ),
    gauge('application_waits', 'Whether the application version on this node is a standby.', is_standby),
    gauge(
      'application_unfit',
      'Whether the standby version on this node is unable to become active.',
      rollout?.state === 'blocked',
    ),
    gauge(
      'application_ready',
      'Whether the application is ready; also 1 if none runs on this node.',
      !is_blocked,
    ),
    gauge(
      'application_differs',
      'Whether the state or a response of the application differs from that of another node.',
      differs,
    ),
    gauge(
      'application_entries_waiting',
      'Chosen entries that have not been sent to the application yet.',
      entries.applied === null ? 0 : Math.max(0, entries.chosen - entries.applied),
    ),
    ...('restarts' in app
      ? [
          counter('application_restarts_total', 'Restarts of the application after it exited.', app.restarts),
          counter(
            'application_handler_failures_total',
            'Requests, alarms and results of calls that an exception has failed since the application started.',
            app.handler_failures?.count ?? 0,
          ),
        ]
      : []),
  ];
}

function audits({ audit }: AgentStatus): Metric[] {
  if (audit === undefined) return [];
  const { equal, repairs } = audit;
  return [
    gauge(
      'audit_equal_entry',
      "The entry of the last audit in which this node's state was equal to another's; 0 if none since its start.",
      equal?.entry ?? 0,
    ),
    gauge(
      'audit_equal_timestamp_seconds',
      "Unix time of the last audit in which this node's state was equal to another's; 0 if none since its start.",
      equal === null ? 0 : Math.round((Date.now() - equal.age_ms) / 1000),
    ),
    counter('audit_repairs_total', 'Wrong or damaged states that this node has rebuilt.', repairs),
  ];
}

function alarms({ status, alarm_delay: durations }: MetricSources): Metric[] {
  const { open = 0, pending_bytes = 0, max_pending_bytes = Infinity } = status.alarms ?? {};
  const help = "Time from when an alarm is due until the leader's application has processed it.";
  return [
    gauge('alarms_open', 'Pending alarms, reported by the leader.', open),
    gauge(
      'pending_bytes',
      'Size of the pending alarms and calls, reported by the leader. Writes are refused at --max-pending-bytes.',
      pending_bytes,
    ),
    gauge(
      'pending_usage_ratio',
      'paxosd_pending_bytes divided by --max-pending-bytes.',
      pending_bytes / max_pending_bytes,
    ),
    gauge(
      'log_time_ahead_seconds',
      'How far the log time is ahead of the clocks; 0 below 5 seconds.',
      (status.alarms?.time_ahead_ms ?? 0) / 1000,
    ),
    { type: 'histogram', name: 'paxosd_alarm_delay_seconds', help, durations },
  ];
}

/** Exported only by nodes that have call targets or pending calls. */
function calls({ calls: made }: AgentStatus): Metric[] {
  if (made === undefined) return [];
  return [
    gauge('calls_open', 'Pending outbound calls, reported by the leader.', made.count),
    {
      type: 'counter',
      name: 'paxosd_calls_total',
      help: 'Outbound call attempts by this node, by name and outcome.',
      values: made.ended.map(({ name, outcome, times }) => ({ value: times, labels: { name, outcome } })),
    },
  ];
}

/** Exported only by nodes with a managed program. */
function keptProgram({ status, kept }: MetricSources): Metric[] {
  if (kept === undefined) return [];
  const { address, kept: seen } = status;
  const { proxy } = kept;
  return [
    gauge(
      'kept_running',
      'Whether this node is the primary that runs the managed program.',
      seen?.runs_on === address,
    ),
    gauge(
      'kept_epoch',
      'Current epoch of the managed program; it increases whenever a primary is promoted.',
      kept.epoch,
    ),
    gauge('kept_bytes', "Size of this node's replica of the program's files.", kept.bytes),
    gauge(
      'kept_healthy',
      'Whether the managed program runs on this node and passed its last health check, if it has one.',
      ['healthy', 'listening'].includes(seen?.health ?? '') && seen?.primary === address,
    ),
    gauge(
      'kept_connections',
      'Open proxy connections; on the primary, including forwarded ones.',
      kept.connections ?? 0,
    ),
    gauge('kept_waiting', 'Proxy connections and requests that wait for a primary.', proxy?.waiting ?? 0),
    counter('kept_requests_total', 'HTTP requests that the proxy received.', proxy?.requests_total ?? 0),
    counter('kept_retried_total', 'HTTP requests that the proxy retried.', proxy?.retried_total ?? 0),
    counter(
      'kept_failed_total',
      'HTTP requests that got an error from the proxy or an incomplete response.',
      proxy?.failed_total ?? 0,
    ),
    counter(
      'kept_refused_total',
      'Connections that the proxy refused at its limit.',
      proxy?.refused_total ?? 0,
    ),
    counter('kept_starts_total', 'Starts of the managed program on this node.', kept.starts),
    counter(
      'kept_drill_crashes_total',
      'Kills of the managed program on this node by paxosd drill. Each causes one start in the cluster.',
      kept.drill_crashes ?? 0,
    ),
    {
      type: 'histogram',
      name: 'paxosd_kept_held_back_seconds',
      help: "Time for which the proxy buffered the program's output until replication completed.",
      durations: kept.held_back,
    },
  ];
}
