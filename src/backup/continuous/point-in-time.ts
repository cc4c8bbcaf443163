/**
 * Relates the time of `restore --at` to the entries of one history (docs/design/backup.md, "Timestamps").
 *
 * Timestamps normally rise, so the log passes a time once. A corrected clock, or a leader with another clock,
 * makes them go back. The times in the names of objects are then only hints: a segment is named after its
 * lowest timestamp, and the start of a history may be later than all its writes. Names therefore only select
 * the segments to read, and the timestamps decide.
 */
import { DAY_MS } from '../../server/backup/status.js';
import { prefetch } from './archive.js';
import { ifDamaged } from './envelope.js';
import { restorableFrom, type History } from './history.js';
import type { Base, Segment } from './layout.js';
import { timeOfLine } from './segment.js';

/** Segments downloaded ahead of their use. */
const WINDOW = 6;

/** A write can be stamped shortly before a timeline's start, and still be committed after its barrier. */
const START_SKEW_MS = 1_000;

/** Rejects with a DamagedObject if the segment is missing or damaged. */
export type LinesOf = (segment: Segment) => Promise<readonly string[]>;

/** A place where the timestamps pass the requested time, or the end of a log that has not reached it. */
export interface Crossing {
  /** The entries below this one precede it. */
  readonly end: number;
  /** The highest timestamp since the previous crossing that is not later than the requested time. */
  readonly last_ms: number;
}

/** The position of a history relative to the requested time. */
export interface Placement {
  readonly history: History;
  /** Whether its first restorable state is not later than that time. */
  readonly has_begun: boolean;
  /** Whether its last timestamp is earlier. */
  readonly has_ended: boolean;
  /** Whether its clock went back to that time from a later one. */
  readonly has_returned: boolean;
}

export async function placeHistory(history: History, at_ms: number, linesOf: LinesOf): Promise<Placement> {
  const from_ms = restorableFrom(history) ?? Infinity;
  const has_begun = from_ms <= at_ms;
  const has_ended = at_ms !== from_ms && (await endsBefore(history, at_ms, linesOf));
  const has_returned = has_begun
    ? has_ended && (await hasReached(history, at_ms, linesOf))
    : await returnsTo(history, at_ms, linesOf);
  return { history, has_begun, has_ended, has_returned };
}

async function endsBefore({ path, last_ms }: History, at_ms: number, linesOf: LinesOf): Promise<boolean> {
  // A segment without a timestamp has the time of its predecessor.
  const last = path.findLast(({ time_ms }, i) => time_ms !== path[i - 1]?.time_ms);
  if (last === undefined || last_ms >= at_ms) return false;
  const lines = (await linesOf(last).catch(ifDamaged)) ?? [];
  return (lines.flatMap((line) => timeOfLine(line) ?? []).at(-1) ?? last_ms) < at_ms;
}

/**
 * Whether a history that ends before `at_ms` had reached that time earlier. Names omit the highest timestamps,
 * which are in the two segments around a step back.
 */
async function hasReached({ path }: History, at_ms: number, linesOf: LinesOf): Promise<boolean> {
  if (path.some(({ time_ms }) => time_ms > at_ms)) return true;
  const goesBack = (i: number): boolean => (path[i]?.time_ms ?? Infinity) < (path[i - 1]?.time_ms ?? 0);
  for (const segment of path.filter((_, i) => goesBack(i) || goesBack(i + 1))) {
    const lines = (await linesOf(segment).catch(ifDamaged)) ?? [];
    if (lines.some((line) => (timeOfLine(line) ?? 0) >= at_ms)) return true;
  }
  return false;
}

/** Whether a history that starts after `at_ms` shows that the clock then went back to it, or earlier. */
async function returnsTo(history: History, at_ms: number, linesOf: LinesOf): Promise<boolean> {
  const { path, timeline, bases } = history;
  const from = firstOwnEntry(history, at_ms);
  const was_base_ahead = bases.some(({ time_ms }) => time_ms < (bases[0]?.time_ms ?? 0));
  for (const [i, segment] of path.entries()) {
    const { first, end, time_ms } = segment;
    const goes_back = time_ms < Math.max(path[i - 1]?.time_ms ?? 0, timeline.started_ms - START_SKEW_MS);
    if (end <= from || time_ms > at_ms || !(goes_back || was_base_ahead)) continue;
    const own = (await linesOf(segment).catch(ifDamaged))?.slice(Math.max(0, from - first));
    if (own === undefined || own.some((line) => (timeOfLine(line) ?? Infinity) <= at_ms)) return true;
  }
  return false;
}

/**
 * The first entry that was logged after the start of a timeline that is later than `at_ms`. The entries before
 * it were copied from the earlier log, which may lack timestamps. Format 1 records no barrier.
 */
function firstOwnEntry({ timeline, path, end }: History, at_ms: number): number {
  return timeline.info?.barrier ?? path.find(({ time_ms }) => time_ms > at_ms)?.end ?? end;
}

/**
 * Returns the last crossing, which has every write before `at_ms`; undefined if the history begins later and
 * never returns to it. There are several only if the clock went back. One whose timestamp is a day older than
 * another's is ignored, so that a machine that starts in 1970 does not hide all earlier times.
 */
export async function findCrossing(
  history: History,
  at_ms: number,
  linesOf: LinesOf,
): Promise<(Crossing & { readonly is_ambiguous: boolean }) | undefined> {
  const base = lastCertainBase(history, at_ms);
  const from = base?.entry ?? Math.max(history.bases[0]?.entry ?? 0, firstOwnEntry(history, at_ms));
  const earlier = history.path.filter(({ end }) => end <= from).map(({ time_ms }) => time_ms);
  let is_ambiguous =
    base === undefined ||
    earlier.some((time_ms, i) => mayHide(time_ms, earlier[i + 1] ?? base.time_ms, at_ms));
  const crossings: Crossing[] = [];
  let last_ms = base?.time_ms ?? Infinity;
  let previous_ms = earlier.at(-1) ?? 0;
  for await (const { entry, time_ms } of timestampsFrom(history, from, at_ms, linesOf)) {
    if (last_ms <= at_ms && at_ms < time_ms) crossings.push({ end: entry, last_ms });
    is_ambiguous ||= mayHide(previous_ms, time_ms, at_ms);
    last_ms = last_ms > at_ms ? time_ms : Math.max(last_ms, time_ms);
    previous_ms = time_ms;
  }
  if (last_ms <= at_ms) crossings.push({ end: history.end, last_ms });
  const closest_ms = Math.max(...crossings.map((one) => one.last_ms));
  const crossing = crossings.findLast((one) => one.last_ms > closest_ms - DAY_MS);
  return crossing && { ...crossing, is_ambiguous };
}

/**
 * Whether the clock may have shown `at_ms` before it went back between two consecutive timestamps, and shows it
 * again afterwards. The log does not record how long the cluster was idle between them, so the size of the step
 * is allowed for that, up to a day.
 */
export function mayHide(previous_ms: number, next_ms: number, at_ms: number): boolean {
  const step_ms = previous_ms - next_ms;
  return step_ms > 0 && next_ms <= at_ms && at_ms < previous_ms + Math.min(step_ms, DAY_MS);
}

/**
 * Yields the timestamps from an entry on. It omits segments that continue a run of timestamps after `at_ms`.
 * A damaged segment is represented by its name, unless the names locate a crossing in it.
 */
async function* timestampsFrom(
  history: History,
  from: number,
  at_ms: number,
  linesOf: LinesOf,
): AsyncGenerator<{ readonly entry: number; readonly time_ms: number }, void> {
  const path = history.path.filter(({ end }) => end > from);
  const needed = [...path.entries()].filter(
    ([i, { time_ms }]) => time_ms <= at_ms || (path[i - 1]?.time_ms ?? 0) <= at_ms || !isStamped(path, i),
  );
  const load = async ([i, segment]: [number, Segment]) => {
    const lines = await (mayCross(path, i, at_ms) ? linesOf(segment) : linesOf(segment).catch(ifDamaged));
    return { segment, lines };
  };
  for await (const { segment, lines } of prefetch(needed, WINDOW, load)) {
    if (lines === undefined) yield { entry: Math.max(from, segment.first), time_ms: segment.time_ms };
    for (const [offset, line] of (lines ?? []).entries()) {
      const entry = segment.first + offset;
      const time_ms = timeOfLine(line);
      if (time_ms !== undefined && entry >= from) yield { entry, time_ms };
    }
  }
}

/**
 * Whether the name before the segment at `i` comes from a timestamp after the base. That of the first segment
 * may not, and segments without a timestamp repeat it.
 */
function isStamped(path: readonly Segment[], i: number): boolean {
  return path[i - 1]?.time_ms !== path[0]?.time_ms;
}

/** The last base up to which the times of the bases rise and do not exceed `at_ms`. */
function lastCertainBase({ bases }: History, at_ms: number): Base | undefined {
  const late = bases.findIndex(({ time_ms }, i) => time_ms > at_ms || time_ms < (bases[i - 1]?.time_ms ?? 0));
  return late < 0 ? bases.at(-1) : bases[late - 1];
}

/** Decides from the names alone whether a segment may have a crossing; see `Segment.time_ms`. */
function mayCross(path: readonly Segment[], i: number, at_ms: number): boolean {
  const previous_ms = path[i - 1]?.time_ms ?? 0;
  const time_ms = path[i]?.time_ms ?? 0;
  if (time_ms > at_ms) return previous_ms <= at_ms;
  let next = i + 1;
  while (path[next]?.time_ms === time_ms) next++;
  return time_ms < previous_ms || (path[next]?.time_ms ?? Infinity) > at_ms;
}
