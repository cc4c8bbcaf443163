import type { NodeEvent, SelfReport } from './cluster-view.js';
import { readCondition } from '../../cluster/common/peer-condition.js';

type Fields = Readonly<Record<string, unknown>>;

const isNumber = (value: unknown): value is number => typeof value === 'number';
const numberIn = (fields: Fields, name: string): number => numberOrNull(fields[name]) ?? 0;
const numberOrNull = (value: unknown): number | null => (isNumber(value) ? value : null);
const textOrNull = (value: unknown): string | null => (typeof value === 'string' ? value : null);
const fieldsOf = (value: unknown): Fields =>
  typeof value === 'object' && value !== null ? (value as Fields) : {};
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? (value as unknown[]) : []);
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
  const { p50_ms, p99_ms } = fieldsOf(kept['held_back']);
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
    unkept: listOf(kept['unkept']).filter((line) => typeof line === 'string'),
    ports: listOf(kept['ports']).filter((port) => typeof port === 'string'),
    held_back: isNumber(p50_ms) && isNumber(p99_ms) ? { p50_ms, p99_ms } : null,
    problem: textOrNull(kept['problem']),
  };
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
    is_open: fields['is_open'] === true,
    kept: keptIn(fields['kept']),
    alarms: alarmsIn(fields['alarms']),
    calls: callsIn(fields['calls']),
    ...('settings' in fields && { settings: settingsIn(fields['settings']) }),
    ...(Array.isArray(fields['fronts']) && { fronts: frontsIn(fields['fronts']) }),
    seconds: {
      answers: figures(seconds['answers']),
      median_ms: figures(seconds['median_ms']),
      p99_ms: figures(seconds['p99_ms']),
      chosen: figures(seconds['chosen']),
    },
    events: listOf(fields['events']).filter(isEvent),
  };
}
