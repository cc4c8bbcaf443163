import type { MemberList, MemberStatus } from '../members/member-list.js';
import { whyNoTakeover } from '../app/app-summary.js';
import type { KeeperReport } from '../members/kept-program.js';
import type { AgentStatus } from './status.js';
import type { DiskSpace } from './cluster-view.js';
import type { Durations } from '../../common/durations.js';
import { REQUEST_KINDS, type Stopwatch } from './stopwatch.js';

type Labels = Readonly<Record<string, string>>;

/**
 * A metric and its current values. Names follow the Prometheus conventions: base units, and `_total` for
 * counters.
 */
export type Metric =
  | {
      readonly type: 'counter' | 'gauge';
      readonly name: string;
      readonly help: string;
      readonly values: readonly { readonly value: number; readonly labels?: Labels }[];
    }
  | {
      readonly type: 'histogram';
      readonly name: string;
      readonly help: string;
      readonly durations: Durations;
    };

export interface MetricSources {
  readonly status: AgentStatus;
  readonly list: MemberList;
  /** Undefined if the node has no managed program. */
  readonly kept: KeeperReport | undefined;
  readonly stopwatch: Stopwatch;
  readonly alarm_delay: Durations;
  readonly disk: DiskSpace | null;
  readonly flush_ms: number;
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
    ...alarms(sources),
    ...calls(sources.status),
    ...keptProgram(sources),
  ];
}

function service({ status, stopwatch }: MetricSources): Metric[] {
  const { entries, version } = status;
  const missing = Math.max(0, entries.known_chosen_elsewhere - entries.chosen);
  return [
    {
      type: 'gauge',
      name: 'paxosd_build_info',
      help: 'Always 1. The release stands in the labels.',
      values: [{ value: 1, labels: { version } }],
    },
    gauge('ready', 'Whether a request that comes to this node now would be answered.', status.ready),
    gauge('is_leader', 'Whether this node leads.', status.role === 'leader'),
    gauge('round', 'The highest round that this node has promised.', Math.max(0, status.promised_round)),
    counter('election_tries_total', 'How often this node has stood for election.', stopwatch.tries),
    counter('elections_won_total', 'How often this node has begun to lead.', stopwatch.reigns),
    counter('entries_chosen_total', 'Entries of the log that this node knows chosen.', entries.chosen),
    gauge('entries_missing', 'Entries that others know chosen, and this node lacks.', missing),
  ];
}

function requests({ status, stopwatch }: MetricSources): Metric[] {
  const refusals = new Map(Object.entries(status.refused));
  for (const [reason, times] of Object.entries(stopwatch.errors.all()))
    refusals.set(reason, (refusals.get(reason) ?? 0) + times);
  const { connections, sessions, waiting, watches } = status.clients;
  return [
    {
      type: 'counter',
      name: 'paxosd_requests_total',
      help: 'Requests of clients: writes, reads, and queries for one entry.',
      values: REQUEST_KINDS.map((kind) => ({ value: stopwatch.requests[kind], labels: { kind } })),
    },
    counter('answers_total', 'Requests that were answered.', stopwatch.answers),
    {
      type: 'counter',
      name: 'paxosd_refusals_total',
      help: 'Input that was refused or ignored, and requests that ended with an error, by its code.',
      values: [...refusals].map(([reason, value]) => ({ value, labels: { reason } })),
    },
    gauge('requests_waiting', 'Requests that were taken in and have no answer yet.', waiting),
    gauge('watches', 'Reads of clients that are answered again whenever their answer changes.', watches),
    gauge('connections', 'Connections of clients and applications.', connections),
    gauge(
      'sessions',
      'Sessions of clients that are remembered, so that nothing is executed twice.',
      sessions,
    ),
  ];
}

function durations({ whole, quorum, application, flush }: Stopwatch): Metric[] {
  const histogram = (name: string, help: string, of: Durations): Metric => ({
    type: 'histogram',
    name: `paxosd_${name}_duration_seconds`,
    help,
    durations: of,
  });
  return [
    histogram('request', 'From the arrival of a request to its answer.', whole),
    histogram('quorum', 'From the proposal of an entry until a majority has it on its disks.', quorum),
    histogram('application', 'From there to the answer of the application.', application),
    histogram('flush', 'How long the disk takes to make a group of records durable.', flush),
  ];
}

function members({ members: all, self, answering, may_fail }: MemberList): Metric[] {
  const others = all.filter(({ id }) => id !== self);
  const each = (valueOf: (member: MemberStatus) => number | undefined): { value: number; labels: Labels }[] =>
    others.flatMap((member) => {
      const value = valueOf(member);
      return value === undefined
        ? []
        : [{ value, labels: { member: String(member.id), address: member.address } }];
    });
  return [
    gauge('voters_answering', 'Members that vote, and from which votes can be expected now.', answering),
    gauge('voters_to_spare', 'How many of them may fail; below 0: so many are lacking.', may_fail),
    {
      type: 'gauge',
      name: 'paxosd_member_up',
      help: 'Whether this node hears another member, and counts its votes.',
      values: each(({ presence }) => Number(presence === 'here')),
    },
    {
      type: 'gauge',
      name: 'paxosd_member_entries_missing',
      help: 'Entries that another member lacked when it was last heard.',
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
  const help = "How far a member's clock is ahead of the cluster's.";
  return [{ type: 'gauge', name: 'paxosd_clock_offset_seconds', help, values }];
}

function storage({ status, disk, flush_ms }: MetricSources): Metric[] {
  const { journal, snapshots } = status;
  const kept = snapshots?.kept ?? [];
  return [
    gauge('journal_bytes', 'Size of the journal.', journal.bytes),
    gauge('journal_files', 'Files of the journal.', journal.segments),
    gauge('journal_unflushed_records', 'Records that are not on the disk yet.', journal.unflushed),
    gauge(
      'flush_slowest_seconds',
      'The longest flush of the last minute, one that has not ended included.',
      flush_ms / 1000,
    ),
    gauge('log_first_entry', 'Where the log of this node begins.', snapshots?.log_from ?? 0),
    gauge('snapshots', 'Saved states of the application that are kept.', kept.length),
    gauge('snapshot_bytes', 'Size of the latest one.', kept.at(-1)?.bytes ?? 0),
    ...(disk === null
      ? []
      : [
          gauge('disk_free_bytes', 'Room that is left where the data directory is.', disk.free_bytes),
          gauge('disk_size_bytes', 'Size of that file system.', disk.size_bytes),
        ]),
  ];
}

/** An info metric: the value is always 1, and the label carries the information. */
function info(name: string, help: string, version: string | null | undefined): Metric[] {
  const values = version === null || version === undefined ? [] : [{ value: 1, labels: { version } }];
  return [{ type: 'gauge', name: `paxosd_${name}`, help, values }];
}

function application({ app, deciding = null, entries }: AgentStatus): Metric[] {
  const waits = deciding !== null && app.version !== undefined && app.version !== deciding;
  const isHindered = 'obstacle' in app && app.obstacle !== null;
  const differs = 'differs_at' in app && app.differs_at !== undefined;
  return [
    ...info(
      'application_info',
      'Always 1. The version of the application stands in the labels.',
      app.version,
    ),
    ...info(
      'application_deciding_info',
      'Always 1. The version that answers clients stands in the labels.',
      deciding,
    ),
    gauge('application_waits', 'Whether another version answers clients, and the one here waits.', waits),
    gauge(
      'application_unfit',
      'Whether the version here waits and could not take over.',
      waits && whyNoTakeover(app) !== undefined,
    ),
    gauge('application_ready', 'Whether the application would answer, if one runs here.', !isHindered),
    gauge('application_differs', 'Whether it has answered otherwise than clients were told.', differs),
    gauge(
      'application_entries_waiting',
      'Entries that are chosen, and that it has not been given yet.',
      entries.applied === null ? 0 : Math.max(0, entries.chosen - entries.applied),
    ),
    ...('restarts' in app
      ? [counter('application_restarts_total', 'How often it was started again.', app.restarts)]
      : []),
  ];
}

function alarms({ status, alarm_delay: durations }: MetricSources): Metric[] {
  const open = status.alarms?.open ?? 0;
  const help = "From the time of an alarm until the application has heard it, at the leader's node.";
  return [
    gauge('alarms_open', "Alarms of the application that have yet to ring, at the leader's node.", open),
    { type: 'histogram', name: 'paxosd_alarm_delay_seconds', help, durations },
  ];
}

/** Exported only by nodes that have call targets or pending calls. */
function calls({ calls: made }: AgentStatus): Metric[] {
  if (made === undefined) return [];
  return [
    gauge(
      'calls_open',
      'Calls of the application that have come to nothing yet, at the node that makes them.',
      made.count,
    ),
    {
      type: 'counter',
      name: 'paxosd_calls_total',
      help: 'Calls that this node has made, by what came of them.',
      values: made.ended.map(({ name, outcome, times }) => ({ value: times, labels: { name, outcome } })),
    },
  ];
}

/** Exported only by nodes with a managed program. */
function keptProgram({ status, kept }: MetricSources): Metric[] {
  if (kept === undefined) return [];
  const { address, kept: seen } = status;
  return [
    gauge('kept_running', 'Whether the kept program runs at this node.', seen?.runs_on === address),
    gauge(
      'kept_epoch',
      'How often a node has begun to run the kept program, as far as this node knows.',
      kept.epoch,
    ),
    gauge('kept_bytes', "Size of the copy that this node has of the program's database.", kept.bytes),
    gauge(
      'kept_wal_bytes',
      "Size of the program's -wal file, which grows as long as a transaction or a reader lasts.",
      kept.wal_bytes,
    ),
    counter('kept_starts_total', 'How often this node has started the kept program.', kept.starts),
    {
      type: 'histogram',
      name: 'paxosd_kept_held_back_seconds',
      help: 'How long what the kept program said at this node has waited for the log.',
      durations: kept.held_back,
    },
  ];
}
