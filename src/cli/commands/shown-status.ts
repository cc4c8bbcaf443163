/**
 * The fields of `/status` and `/cluster` that the commands display. A response must conform to these readers,
 * so a field that an earlier release omits is `optional`, or `ignored` if it is not displayed.
 */
import {
  count,
  falseByDefault,
  fieldsOf,
  ignored,
  listOf,
  nullable,
  number,
  numberOrNull,
  object,
  oneOf,
  optional,
  orNull,
  text,
  textOrNull,
  texts,
  type Reader,
} from '../../common/tolerant-readers.js';
import { quantiles } from '../../server/monitoring/program/read-status.js';
import { ALARMS, BACKUP, CALLS, PLOTS } from '../../server/monitoring/self-report.js';

/** The latest time that a `Date` can hold. */
const MAX_DATE_MS = 8.64e15;

const date_ms: Reader<number> = (value) => Math.min(Math.max(number(value), 0), MAX_DATE_MS);
const role: Reader<string> = (value) => oneOf(['leader', 'candidate'])(value) ?? 'follower';
const countsByName: Reader<Record<string, number>> = (value) =>
  Object.fromEntries(Object.entries(fieldsOf(value)).map(([name, field]) => [name, count(field)]));

const snapshot = object({ entry: count, bytes: count, total_bytes: optional(count) });

export const shownStatus: Reader<unknown> = object({
  address: text,
  role,
  leader: textOrNull,
  ready: falseByDefault,
  promised_round: number,
  entries: object({
    accepted: count,
    chosen: count,
    applied: nullable(count),
    known_chosen_elsewhere: count,
  }),
  peers: listOf(
    object({ address: text, last_message: textOrNull, last_heard_ms_ago: numberOrNull, committed: count }),
  ),
  journal: object({ segments: count, begun: count, bytes: count, unflushed: count }),
  app: object({
    state: text,
    pid: optional(count),
    restarts: optional(count),
    failing_entry: optional(nullable(count)),
    hanging_entry: optional(nullable(count)),
    differs_at: optional(count),
    busy: optional(textOrNull),
    done: optional(nullable(count)),
    state_bytes: optional(count),
    replay_to: optional(count),
  }),
  pid: count,
  security: optional(
    object({
      key: textOrNull,
      unsealed: texts,
      keys: countsByName,
      plain: texts,
      anonymous: texts,
    }),
  ),
  alarms: optional(
    object({ ...ALARMS, pending_bytes: ignored, max_pending_bytes: ignored, time_ahead_ms: ignored }),
  ),
  calls: optional(object({ open: listOf(object({ ...CALLS, failing_ms: ignored })) })),
  backup: optional(
    object({
      ...BACKUP,
      timeline: ignored,
      uploaded: ignored,
      restorable_from_at_ms: nullable(date_ms),
      requests: object({ put: count }),
    }),
  ),
  snapshots: optional(
    object({
      log_from: count,
      kept: listOf(snapshot),
      coming: nullable(snapshot),
      load_io_bytes: optional(count),
    }),
  ),
});

const member = object({
  id: count,
  address: text,
  role: text,
  state: text,
  behind: numberOrNull,
  last_heard_ms_ago: numberOrNull,
  release: textOrNull,
  report: nullable(object({})),
});

const program = object({
  member: nullable(count),
  file: text,
  bytes: count,
  unkept: texts,
  url: optional(text),
  tcp_address: optional(text),
  costly: optional(texts),
  unreplicated: optional(object({ databases: texts })),
  held_back: orNull(quantiles),
  response_time: optional(orNull(quantiles)),
});

export const shownView: Reader<unknown> = object({
  leader: nullable(count),
  voters: count,
  answering: count,
  may_fail: number,
  members: listOf(member),
  troubles: listOf(object({ text, advice: text, command: optional(text) })),
  kept: optional(nullable(program)),
  plots: object({ median_ms: PLOTS.median_ms }),
  backup_state: optional(object({ url: text, lag_ms: number, verified_ms_ago: numberOrNull })),
  versions: optional(texts),
  audit: optional(object({ text, notes: texts })),
  placement: optional(text),
  alarms: optional(text),
  calls: optional(text),
});
