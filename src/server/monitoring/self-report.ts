/**
 * The status report that a node sends to the node that serves the status page (spec.md, "Cluster
 * administration"). `REPORT_FIELDS` yields both its type and its reader. To add a field, add a row, and set
 * the value in `Monitor.report`. The sender may run another release, so each reader has a default.
 */
import type { CallsSummary } from '../../app/calls/calls.js';
import type { AlarmsStatus } from '../../app/time/format.js';
import { CONDITION_CODES, type Suggestion } from '../../cluster/conditions/condition.js';
import { readCondition } from '../../cluster/conditions/peer-condition.js';
import type { WrongSource } from '../../cluster/members/peers.js';
import {
  falseByDefault,
  fieldsOf,
  having,
  listOf,
  maybeNumber,
  maybeText,
  maybeTrue,
  number,
  numberOrNull,
  object,
  oneOf,
  optional,
  orNull,
  text,
  textOrNull,
  trueByDefault,
  type Fields,
  type Reader,
  type ReadersOf,
} from '../../common/tolerant-readers.js';
import { noRequests } from '../../object-store/object-store.js';
import type { BackupProblem, BackupStatus } from '../backup/status.js';
import { auditStatus } from './audit/read-status.js';
import type { Backlog } from './backlog-watch.js';
import { pastEvent } from './node-event.js';
import { portMappings, programStatus } from './program/read-status.js';

export const PLOTS = {
  answers: listOf(numberOrNull),
  median_ms: listOf(numberOrNull),
  p99_ms: listOf(numberOrNull),
};

/** One value per second, oldest first; null if unknown or if there was nothing to measure. */
export type Plots = Fields<typeof PLOTS>;

const SECONDS = { ...PLOTS, chosen: listOf(numberOrNull) };
export type Seconds = Fields<typeof SECONDS>;

const DISK_SPACE = { free_bytes: number, size_bytes: number };
export type DiskSpace = Fields<typeof DISK_SPACE>;

export const ALARMS: ReadersOf<AlarmsStatus> = {
  open: number,
  next_ms: numberOrNull,
  late_ms: number,
  is_heard: trueByDefault,
  pending_bytes: optional(number),
  max_pending_bytes: optional(number),
  time_ahead_ms: optional(number),
};

export const CALLS: ReadersOf<CallsSummary> = {
  name: text,
  open: number,
  is_named: trueByDefault,
  tries: number,
  reason: text,
  next_in_ms: numberOrNull,
  failing_ms: number,
};

export const BACKUP: ReadersOf<BackupStatus> = {
  url: text,
  timeline: textOrNull,
  uploaded: number,
  lag_ms: number,
  restorable_from_at_ms: numberOrNull,
  verified_at_ms: numberOrNull,
  placement: oneOf(['same-device', 'same-machine']),
  problems: listOf(object<BackupProblem>({ text, advice: text })),
  // The request counts of another member are not displayed.
  requests: noRequests,
};

const wrongSource = having(
  { member: maybeNumber, source: maybeText },
  object<WrongSource>({ member: number, source: text }),
);

/** The operator is told to run it, so its argument is an entry, or a version that no shell would interpret. */
const SUGGESTED_COMMAND = /^(?:[a-z]+ \d+|accept-version \w[\w.+@:/-]*)$/;

const suggestion = having(
  { text: maybeText, command: (value) => SUGGESTED_COMMAND.exec(text(value))?.[0] },
  object<Suggestion>({ text, command: text }),
);

/** It becomes a part of commands too, so it has no character that a shell would interpret. */
export const unitName: Reader<string | undefined> = (value) => /^paxosd(@\w[\w-]*)?$/.exec(text(value))?.[0];

/** Returns the name by which `paxosd setup` knows the cluster of a node, if that runs as `paxosd@NAME`. */
export function clusterNameOf(report: Pick<SelfReport, 'unit'> | undefined): string | undefined {
  return report?.unit?.split('@')[1];
}

const settings: Reader<Readonly<Record<string, string>>> = (value) =>
  Object.fromEntries(
    Object.entries(fieldsOf(value)).flatMap(([flag, setting]) =>
      flag.startsWith('--') && typeof setting === 'string' ? [[flag, setting]] : [],
    ),
  );

const REPORT_FIELDS = {
  member: number,
  ready: falseByDefault,
  /** Why the node is not ready; null if it is. */
  reason: textOrNull,
  /** The other fields of that `Condition`. */
  reason_code: oneOf(CONDITION_CODES),
  suggestion,
  committed: number,
  uptime_ms: number,
  connections: number,
  journal_bytes: number,
  /** Space on the file system of the data directory; null if unknown. */
  disk: orNull(having({ free_bytes: maybeNumber }, object<DiskSpace>(DISK_SPACE))),
  /** Approximate duration of the slowest flush in the last minute. */
  flush_ms: number,
  /** The first entry at which its application diverged; null if none is known. */
  differs_at: numberOrNull,
  /** What audits have shown about its application's state; absent if it takes no part in them. */
  audit: auditStatus,
  /** Its application's last invalid response, completing "the application …". */
  invalid_response: maybeText,
  /** The alarms and results of calls on which a handler has failed since its application started. */
  failed_actions: optional(
    object<{ count: number; last_entry: number }>({ count: number, last_entry: number }),
  ),
  /** A key of `SNAPSHOT_FAULTS`, if its application's last snapshot had a fault. */
  snapshot_fault: maybeText,
  /** The last of repeated failures of `save`, completing "the application …". */
  save_failure: maybeText,
  /** Set if its application has not kept up for some time. */
  backlog: optional(object<Backlog>({ entries: number, queued: number })),
  /** The node's systemd unit, and whether that does not start at boot (`UnitWatch`). */
  unit: unitName,
  is_unit_disabled: maybeTrue,
  /** The managed program; null if there is none. */
  kept: programStatus,
  alarms: object<AlarmsStatus>(ALARMS),
  /** The application's pending calls. */
  calls: listOf(having({ name: maybeText }, object<CallsSummary>(CALLS))),
  /** The continuous backup; absent if this node has none. */
  backup: having({ url: maybeText }, object<BackupStatus>(BACKUP)),
  /** `sharedSettings`, and the `--front` flags if there are any. */
  settings: optional(settings),
  fronts: portMappings,
  /** The listen address of the first `--front`. */
  proxy_address: maybeText,
  /** The shortest recent round trip to a majority of the voters; absent if unknown. */
  majority_round_trip_ms: maybeNumber,
  /**
   * The members whose datagrams this node drops, because they come from another address than the member's.
   */
  wrong_sources: optional(listOf(wrongSource)),
  /** Per-second history as in `Plots`, plus the number of entries chosen in each second. */
  seconds: object<Seconds>(SECONDS),
  /** This node's part of `client_plots`. */
  client_seconds: optional(object<Plots>(PLOTS)),
  events: listOf(pastEvent),
};

export type SelfReport = Fields<typeof REPORT_FIELDS>;

const selfReport = having({ member: maybeNumber }, object<SelfReport>(REPORT_FIELDS));

/** Parses another member's report; undefined if it is not one. */
export function readReport(json: string): SelfReport | undefined {
  let value: unknown;
  try {
    value = JSON.parse(json);
  } catch {
    return undefined;
  }
  const report = selfReport(value);
  if (report === undefined) return undefined;
  const condition = readCondition(report.reason ?? '', fieldsOf(value)['reason_code']);
  return {
    ...report,
    reason: condition?.text ?? null,
    reason_code: condition?.code,
  };
}
