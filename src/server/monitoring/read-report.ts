import type { NodeEvent, Plots, SelfReport } from './cluster-view.js';
import type {
  CopyProgress,
  DirectoryReport,
  Exposure,
  HeldBack,
  UnreplicatedPaths,
} from '../../cluster/program/program-status.js';
import { noRequests } from '../../object-store/object-store.js';
import { readCondition } from '../../cluster/conditions/peer-condition.js';

type Fields = Readonly<Record<string, unknown>>;

const isNumber = (value: unknown): value is number => typeof value === 'number';
const numberIn = (fields: Fields, name: string): number => numberOrNull(fields[name]) ?? 0;
const numberOrNull = (value: unknown): number | null => (isNumber(value) ? value : null);
const textOrNull = (value: unknown): string | null => (typeof value === 'string' ? value : null);
const fieldsOf = (value: unknown): Fields =>
  typeof value === 'object' && value !== null ? (value as Fields) : {};
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? (value as unknown[]) : []);
const texts = (value: unknown): string[] => listOf(value).filter((one) => typeof one === 'string');
const figures = (value: unknown): (number | null)[] => listOf(value).map(numberOrNull);

/** Validators for each event kind. Events with missing fields or of an unknown kind are dropped. */
const KINDS: { readonly [Kind in NodeEvent['kind']]: (event: Fields) => boolean } = {
  started: () => true,
  'took-over': () => true,
  'program-runs': () => true,
  'gave-way': ({ text }) => typeof text === 'string',
  hindered: ({ text }) => typeof text === 'string',
  serves: () => true,
  silent: ({ member }) => isNumber(member),
  heard: ({ member }) => isNumber(member),
  'slow-disk': ({ flush_ms, times = 1 }) => isNumber(flush_ms) && isNumber(times),
};

function isEvent(value: unknown): value is SelfReport['events'][number] {
  const event = fieldsOf(value);
  const { kind, ago_ms } = event;
  if (typeof kind !== 'string' || !isNumber(ago_ms) || !Object.hasOwn(KINDS, kind)) return false;
  return KINDS[kind as NodeEvent['kind']](event);
}

function optionalText(fields: Fields, name: string): Record<string, string> {
  const text = fields[name];
  return typeof text === 'string' ? { [name]: text } : {};
}

function backlogIn(backlog: Fields): SelfReport['backlog'] {
  return { entries: numberIn(backlog, 'entries'), queued: numberIn(backlog, 'queued') };
}

function reasonIn(report: Fields): Pick<SelfReport, 'reason' | 'reason_code' | 'suggestion'> {
  const condition = readCondition(textOrNull(report['reason']) ?? '', report['reason_code']);
  const { text, command } = fieldsOf(report['suggestion']);
  const is_suggestion =
    typeof text === 'string' && typeof command === 'string' && /^[a-z]+ \d+$/.test(command);
  return {
    reason: condition?.text ?? null,
    reason_code: condition?.code,
    suggestion: is_suggestion ? { text, command } : condition?.suggestion,
  };
}

function keptIn(value: unknown): SelfReport['kept'] {
  const kept = fieldsOf(value);
  const program = textOrNull(kept['program']);
  const file = textOrNull(kept['file']);
  if (program === null || file === null) return null;
  return {
    program,
    file,
    pid: numberOrNull(kept['pid']) ?? undefined,
    health: textOrNull(kept['health']) ?? undefined,
    connections: numberOrNull(kept['connections']) ?? undefined,
    bytes: numberIn(kept, 'bytes'),
    epoch: numberIn(kept, 'epoch'),
    starts: numberIn(kept, 'starts'),
    runs_on: textOrNull(kept['runs_on']),
    since_ms: numberOrNull(kept['since_ms']),
    unkept: texts(kept['unkept']),
    unreplicated: unreplicatedIn(kept['unreplicated']),
    directory: directoryIn(kept['directory']),
    copy: copyIn(kept['copy']),
    ports: texts(kept['ports']),
    held_back: quantilesIn(kept['held_back']) ?? null,
    response_time: quantilesIn(kept['response_time']),
    problem: textOrNull(kept['problem']),
    ...(kept['exposed'] !== undefined && { exposed: exposureIn(kept['exposed']) }),
    ...(kept['in_use'] !== undefined && { in_use: texts(kept['in_use']) }),
    ...(typeof kept['missed_write'] === 'string' && { missed_write: kept['missed_write'] }),
  };
}

function quantilesIn(value: unknown): HeldBack | undefined {
  const { p50_ms, p99_ms } = fieldsOf(value);
  return isNumber(p50_ms) && isNumber(p99_ms) ? { p50_ms, p99_ms } : undefined;
}

function unreplicatedIn(value: unknown): UnreplicatedPaths | undefined {
  const { databases, files } = fieldsOf(value);
  return value === undefined ? undefined : { databases: texts(databases), files: texts(files) };
}

function exposureIn(value: unknown): Exposure {
  const { addresses, clients } = fieldsOf(value);
  return { addresses: texts(addresses), clients: texts(clients) };
}

function directoryIn(value: unknown): DirectoryReport | undefined {
  const directory = fieldsOf(value);
  const path = textOrNull(directory['path']);
  if (path === null) return undefined;
  return {
    path,
    files: numberIn(directory, 'files'),
    watches: numberIn(directory, 'watches'),
    max_watches: numberOrNull(directory['max_watches']),
    costly: texts(directory['costly']),
    set_aside: texts(directory['set_aside']),
    ...(directory['discarded'] !== undefined && { discarded: texts(directory['discarded']) }),
  };
}

function copyIn(value: unknown): CopyProgress | undefined {
  const copy = fieldsOf(value);
  const { kind } = copy;
  if (kind !== 'adoption' && kind !== 'checkout') return undefined;
  return { kind, done_bytes: numberIn(copy, 'done_bytes'), total_bytes: numberIn(copy, 'total_bytes') };
}

/** The request counts of another member are not displayed. */
function backupIn(value: unknown): SelfReport['backup'] {
  const backup = fieldsOf(value);
  const { url, placement } = backup;
  if (typeof url !== 'string') return undefined;
  return {
    url,
    timeline: textOrNull(backup['timeline']),
    uploaded: numberIn(backup, 'uploaded'),
    lag_ms: numberIn(backup, 'lag_ms'),
    restorable_from_at_ms: numberOrNull(backup['restorable_from_at_ms']),
    verified_at_ms: numberOrNull(backup['verified_at_ms']),
    placement: placement === 'same-device' || placement === 'same-machine' ? placement : undefined,
    problems: listOf(backup['problems'])
      .map(fieldsOf)
      .map(({ text, advice }) => ({ text: textOrNull(text) ?? '', advice: textOrNull(advice) ?? '' })),
    requests: noRequests(),
  };
}

function plotsIn(value: unknown): Plots {
  const { answers, median_ms, p99_ms } = fieldsOf(value);
  return { answers: figures(answers), median_ms: figures(median_ms), p99_ms: figures(p99_ms) };
}

function settingsIn(value: unknown): SelfReport['settings'] {
  return Object.fromEntries(
    Object.entries(fieldsOf(value)).flatMap(([flag, text]) =>
      flag.startsWith('--') && typeof text === 'string' ? [[flag, text]] : [],
    ),
  );
}

function frontsIn(value: unknown): SelfReport['fronts'] {
  return listOf(value)
    .map(fieldsOf)
    .map((front) => ({
      proxy_port: numberIn(front, 'proxy_port'),
      program_port: numberIn(front, 'program_port'),
      is_loopback: front['is_loopback'] === true,
    }));
}

function wrongSourcesIn(value: unknown): SelfReport['wrong_sources'] {
  return listOf(value)
    .map(fieldsOf)
    .flatMap(({ member, source }) =>
      isNumber(member) && typeof source === 'string' ? [{ member, source }] : [],
    );
}

function alarmsIn(value: unknown): SelfReport['alarms'] {
  const alarms = fieldsOf(value);
  return {
    open: numberIn(alarms, 'open'),
    next_ms: numberOrNull(alarms['next_ms']),
    late_ms: numberIn(alarms, 'late_ms'),
    is_heard: alarms['is_heard'] !== false,
    ...Object.fromEntries(
      ['pending_bytes', 'max_pending_bytes', 'time_ahead_ms']
        .filter((name) => name in alarms)
        .map((name) => [name, numberIn(alarms, name)]),
    ),
  };
}

function callsIn(value: unknown): SelfReport['calls'] {
  return listOf(value).flatMap((one) => {
    const call = fieldsOf(one);
    const name = textOrNull(call['name']);
    if (name === null) return [];
    return [
      {
        name,
        open: numberIn(call, 'open'),
        is_named: call['is_named'] !== false,
        tries: numberIn(call, 'tries'),
        reason: textOrNull(call['reason']) ?? '',
        next_in_ms: numberOrNull(call['next_in_ms']),
        failing_ms: numberIn(call, 'failing_ms'),
      },
    ];
  });
}

/**
 * Parses another member's report. Missing fields get defaults, because the member may run another release.
 */
export function readReport(text: string): SelfReport | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  const fields = fieldsOf(value);
  if (!isNumber(fields['member'])) return undefined;
  const disk = fieldsOf(fields['disk']);
  const seconds = fieldsOf(fields['seconds']);
  const round_trip_ms = fields['majority_round_trip_ms'];
  return {
    member: fields['member'],
    ready: fields['ready'] === true,
    ...reasonIn(fields),
    committed: numberIn(fields, 'committed'),
    uptime_ms: numberIn(fields, 'uptime_ms'),
    connections: numberIn(fields, 'connections'),
    journal_bytes: numberIn(fields, 'journal_bytes'),
    disk: isNumber(disk['free_bytes'])
      ? { free_bytes: disk['free_bytes'], size_bytes: numberIn(disk, 'size_bytes') }
      : null,
    flush_ms: numberIn(fields, 'flush_ms'),
    differs_at: numberOrNull(fields['differs_at']),
    ...optionalText(fields, 'invalid_response'),
    ...optionalText(fields, 'save_failure'),
    ...('backlog' in fields && { backlog: backlogIn(fieldsOf(fields['backlog'])) }),
    ...optionalText(fields, 'snapshot_fault'),
    ...optionalText(fields, 'proxy_address'),
    is_open: fields['is_open'] === true,
    kept: keptIn(fields['kept']),
    ...(isNumber(round_trip_ms) && { majority_round_trip_ms: round_trip_ms }),
    ...('wrong_sources' in fields && { wrong_sources: wrongSourcesIn(fields['wrong_sources']) }),
    alarms: alarmsIn(fields['alarms']),
    calls: callsIn(fields['calls']),
    ...('settings' in fields && { settings: settingsIn(fields['settings']) }),
    ...(Array.isArray(fields['fronts']) && { fronts: frontsIn(fields['fronts']) }),
    ...(fields['has_default_retry'] === true && { has_default_retry: true }),
    ...('backup' in fields && { backup: backupIn(fields['backup']) }),
    seconds: { ...plotsIn(seconds), chosen: figures(seconds['chosen']) },
    ...('client_seconds' in fields && { client_seconds: plotsIn(fields['client_seconds']) }),
    events: listOf(fields['events']).filter(isEvent),
  };
}
