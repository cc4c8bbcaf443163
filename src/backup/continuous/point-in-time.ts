/** Finds the entry of a history at which a restore with `--at` stops. */
import { DAY_MS } from '../../server/backup/status.js';
import type { History } from './history.js';
import type { Base, Segment } from './layout.js';
import { timeOfLine } from './segment.js';

/** A place where the timestamps pass the requested time, or the end of a log that has not reached it. */
export interface Crossing {
  /** The entries below this one precede it. */
  readonly end: number;
  /** The highest timestamp since the previous crossing that is not later than the requested time. */
  readonly last_ms: number;
}

/**
 * Returns the last crossing, which has every write before `at_ms`. There are several only if the clock went
 * back. One whose timestamp is a day older than another's is ignored, so that a machine that starts in 1970
 * does not hide all earlier times.
 */
export async function findCrossing(
  history: History,
  at_ms: number,
  linesOf: (segment: Segment) => Promise<readonly string[]>,
): Promise<Crossing & { readonly is_ambiguous: boolean }> {
  const base = lastCertainBase(history, at_ms);
  const from = base?.entry ?? 0;
  const path = history.path.filter(({ end }) => end > from);
  const crossings: Crossing[] = [];
  let last_ms = base?.time_ms ?? 0;
  const pass = (time_ms: number): void => {
    last_ms = last_ms > at_ms ? time_ms : Math.max(last_ms, time_ms);
  };
  for (const [i, segment] of path.entries()) {
    if (!mayCross(path, i, at_ms)) {
      pass(segment.time_ms);
      continue;
    }
    for (const [offset, line] of (await linesOf(segment)).entries()) {
      const end = segment.first + offset;
      const time_ms = timeOfLine(line);
      if (time_ms === undefined || end < from) continue;
      if (last_ms <= at_ms && at_ms < time_ms) crossings.push({ end, last_ms });
      pass(time_ms);
    }
  }
  if (last_ms <= at_ms) crossings.push({ end: history.end, last_ms });
  const closest_ms = Math.max(...crossings.map((one) => one.last_ms));
  const crossing = crossings.findLast((one) => one.last_ms > closest_ms - DAY_MS) ?? { end: from, last_ms };
  return { ...crossing, is_ambiguous: crossings.length > 1 };
}

/** The last base up to which the times of the bases rise and do not exceed `at_ms`. */
function lastCertainBase({ bases }: History, at_ms: number): Base | undefined {
  const late = bases.findIndex(({ time_ms }, i) => time_ms > at_ms || time_ms < (bases[i - 1]?.time_ms ?? 0));
  return late < 0 ? bases.at(-1) : bases[late - 1];
}

/** Decides from the names alone whether a segment must be read; see `Segment.time_ms`. */
function mayCross(path: readonly Segment[], i: number, at_ms: number): boolean {
  const previous_ms = path[i - 1]?.time_ms ?? 0;
  const time_ms = path[i]?.time_ms ?? 0;
  if (time_ms > at_ms) return previous_ms <= at_ms;
  let next = i + 1;
  while (path[next]?.time_ms === time_ms) next++;
  return time_ms < previous_ms || (path[next]?.time_ms ?? Infinity) > at_ms;
}
