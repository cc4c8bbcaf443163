/** Parsers for durations and points in time. */
import { OptionError } from '../../index.js';

const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];

/** Parses `90s`, `1h30m` or `2 days` into milliseconds; undefined if it is invalid. */
export function readDuration(text: string): number | undefined {
  const part = /(\d{1,9}(?:\.\d+)?)[ -]?([a-z]+)[ -]?/g;
  const lower = text.trim().toLowerCase();
  if (lower === '' || lower.replace(part, '') !== '') return undefined;
  let ms = 0;
  for (const [, count, unit = ''] of lower.matchAll(part)) {
    ms += Number(count) * (UNITS.find(([name]) => name.test(unit))?.[1] ?? NaN);
  }
  return Number.isNaN(ms) ? undefined : Math.round(ms);
}

const DATE = String.raw`(?<year>\d{4})(?<sep>[-/]?)(?<month>\d\d)\k<sep>(?<day>\d\d)|(?<word>today|yesterday)`;
const CLOCK = String.raw`(?<hour>\d\d?):?(?<minute>\d\d)(?::?(?<second>\d\d)(?:[.,](?<fraction>\d+))?)? ?(?<half>am|pm)?`;
const ZONE = String.raw`(?<zone>z|utc|gmt|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?)`;
const TIME = new RegExp(`^(?:(?:${DATE})(?:[t _]|$))?(?:${CLOCK})? ?${ZONE}?$`);

const FORMS =
  '--at: expected a time such as "2027-01-12 09:30", 2027-01-12T08:30:00Z, "yesterday 17:00", 09:30 or 10m-ago';

/** Parses the value of `--at` into Unix milliseconds. A time without a zone is local. */
export function parseTime(text: string, now_ms = Date.now()): number {
  const lower = text.trim().toLowerCase();
  const [, before, after] = /^-(.+)$|^(.+?)[ -]?ago$/.exec(lower) ?? [];
  const relative = (before ?? after)?.replace(/^an?[ -]/, '1 ');
  const time_ms =
    lower === 'now'
      ? now_ms
      : /^@\d{1,11}(\.\d+)?$/.test(lower)
        ? Math.round(Number(lower.slice(1)) * 1000)
        : relative === undefined
          ? absoluteTime(lower, now_ms)
          : now_ms - (readDuration(relative) ?? NaN);
  if (!(time_ms >= 0)) throw new OptionError(FORMS);
  if (time_ms > now_ms) {
    throw new OptionError(
      `--at: ${new Date(time_ms).toISOString()} is in the future. Omit --at to restore the latest state`,
    );
  }
  return time_ms;
}

/** The named groups of `TIME`. */
type TimeFields = Readonly<Record<string, string | undefined>>;

/** Returns the time of day as `HH:MM:SS.mmm`. */
function timeOfDay({ hour, minute = '00', second = '00', fraction = '', half }: TimeFields): string {
  const hour24 = half === undefined ? Number(hour ?? 0) : (Number(hour) % 12) + (half === 'pm' ? 12 : 0);
  return `${String(hour24).padStart(2, '0')}:${minute}:${second}.${fraction.padEnd(3, '0').slice(0, 3)}`;
}

/** A zone without digits is UTC. */
function zoneOffset_ms(zone: string): number {
  const [, sign = '+', hours = '0', minutes = '0'] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? [];
  return Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}

/** Returns NaN if the text is invalid. */
function absoluteTime(text: string, now_ms: number): number {
  const fields: TimeFields = TIME.exec(text)?.groups ?? {};
  const { year, month, day, word, hour, half, zone } = fields;
  // Digits alone could be a year as well as a time of day.
  if (year === undefined && word === undefined && (hour === undefined || !text.includes(':'))) return NaN;
  if (half !== undefined && (Number(hour) < 1 || Number(hour) > 12)) return NaN;
  const offsetAt = (ms: number): number =>
    zone === undefined ? -new Date(ms).getTimezoneOffset() * 60_000 : zoneOffset_ms(zone);
  const today = new Date(now_ms + offsetAt(now_ms) - (word === 'yesterday' ? 86_400_000 : 0));
  const date = year === undefined ? today.toISOString().slice(0, 10) : `${year}-${month}-${day}`;
  const wall = `${date}T${timeOfDay(fields)}Z`;
  const wall_ms = Date.parse(wall);
  // `Date.parse` accepts February 30.
  if (Number.isNaN(wall_ms) || new Date(wall_ms).toISOString() !== wall) return NaN;
  const candidates = [-86_400_000, 86_400_000].map((shift) => wall_ms - offsetAt(wall_ms + shift));
  const [time_ms, other] = new Set(candidates.filter((ms) => ms + offsetAt(ms) === wall_ms));
  if (time_ms === undefined || other !== undefined) {
    throw new OptionError(
      `--at: this local time ${time_ms === undefined ? 'does not exist' : 'occurs twice'} ` +
        'because of daylight saving time. Add an offset such as +01:00',
    );
  }
  return time_ms;
}
