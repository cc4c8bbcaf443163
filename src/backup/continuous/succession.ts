/**
 * Decides which history is the latest (docs/design/backup.md, "The latest state"). A timeline
 * records what it replaces, so no clock is needed.
 */
import type { ClusterDescription } from '../../server/backup/protocol.js';
import { DAY_MS } from '../../server/backup/status.js';
import type { Archive } from './archive.js';
import { DamagedObject } from './envelope.js';
import { isFork, pathsOf, segmentAt, type History } from './history.js';
import { infoKey, type Timeline, type TimelineInfo } from './layout.js';
import { getSegment, isCoveredBy, timeOfLine, type SegmentContents } from './segment.js';

/**
 * In format 1, a history that was written this shortly before the last write of a later timeline is its
 * rival.
 */
const RIVAL_MS = DAY_MS;

/**
 * Whether the history has all entries that its cluster had when the timeline started. Format 1 records only a
 * restore point.
 */
export function isComplete({ timeline, end }: History): boolean {
  return end >= (timeline.info?.barrier ?? timeline.info?.before.at(-1)?.entry ?? 0);
}

/**
 * Whether `timeline` replaces `old`. It does not if `old` has grown or branched off since, because a cluster
 * still ran.
 */
export function replaces({ info }: Timeline, old: History): boolean {
  // The name of a branch is not a timeline's id, so only its head can match.
  return old.end <= (info?.replaces?.[old.name] ?? -1) || info?.heads?.includes(headOf(old)) === true;
}

/** The fields of a timeline that replaces `timelines` in their current state. */
export function replacing(timelines: readonly Timeline[]): Pick<TimelineInfo, 'replaces' | 'heads'> {
  const endOf = ({ segments }: Timeline): number =>
    segments.reduce((most, { end }) => Math.max(most, end), 0);
  return {
    replaces: Object.fromEntries(timelines.map((one) => [one.id, endOf(one)])),
    heads: timelines.flatMap((timeline) =>
      pathsOf(timeline.segments).map((path) => headOf({ timeline, path })),
    ),
  };
}

/** Identifies a history's entries, unlike its end, which another branch may also have. */
function headOf({ timeline, path }: Pick<History, 'timeline' | 'path'>): string {
  return `${timeline.id}.${path.at(-1)?.after}`;
}

export function supersedes(later: History, old: History): boolean {
  const one = later.timeline;
  const other = old.timeline;
  if (one === other) return !isFork(later, old) && old.end < later.end;
  if (one.info?.format !== 1 || (other.info?.format ?? 1) >= 2) return replaces(one, old);
  const is_later =
    one.info.ancestors.includes(other.id) ||
    (other.info?.ancestors.includes(one.id) === false && other.id < one.id);
  return is_later && old.last_ms <= Math.max(one.started_ms, later.last_ms - RIVAL_MS);
}

/**
 * Returns the histories that no other supersedes. If there are several, each has entries that the others
 * lack.
 */
export async function latestAmong(archive: Archive, histories: readonly History[]): Promise<History[]> {
  const left = histories.filter((old) => !histories.some((later) => supersedes(later, old)));
  if (left.length < 2) return left;
  const latest = new Set(left);
  for (const old of left) {
    for (const later of histories) {
      if (!latest.has(old) || supersedes(old, later)) continue;
      // A proven copy of a superseded history is as obsolete as that history.
      if (await (left.includes(later) ? outruns : isProvenCopy)(archive, later, old)) latest.delete(old);
    }
  }
  return [...latest];
}

/**
 * Whether `old` is a shorter copy of the log of `later`. The upload of a deposed leader can arrive after its
 * successor has started another timeline.
 */
async function outruns(archive: Archive, later: History, old: History): Promise<boolean> {
  const { id, info } = later.timeline;
  const other = old.timeline;
  if (info?.rivals === undefined || id === other.id) return false;
  if (info.rivals.includes(other.id) || other.info?.rivals?.includes(id)) return false;
  if ((await writerOf(archive, old)) !== info.origin) return false;
  if (old.end > later.end || (old.end === later.end && other.id > id)) return false;
  const tail = await compareTail(archive, later, old);
  if (tail !== 'hidden') return tail === 'equal';
  // A clone has the same origin and ancestors, but a deposed leader has no write from after the barrier.
  const is_earlier = old.end <= (info.barrier ?? 0) && old.last_ms <= later.timeline.started_ms;
  if (!is_earlier || !areRelated(later.timeline, other)) return false;
  // Release 0.5.0 recorded no hashes, and its backups must remain restorable as they were.
  if (info.log_hashes === undefined) return true;
  const last = old.path.at(-1);
  return last !== undefined && isCoveredBy(await getSegment(archive, last), info.log_hashes);
}

/** Like `outruns`, but accepts no hidden entries. */
async function isProvenCopy(archive: Archive, later: History, old: History): Promise<boolean> {
  return (await outruns(archive, later, old)) && (await compareTail(archive, later, old)) === 'equal';
}

/**
 * Adds the shorter copies of `later` to its `TimelineInfo.heads`. Call before the segments that prove this
 * are deleted.
 */
export async function recordShorterCopies(
  archive: Archive,
  later: History,
  histories: readonly History[],
): Promise<void> {
  const { timeline } = later;
  if (timeline.info === undefined || timeline.info.format < 2) return;
  for (const old of histories) {
    if (replaces(timeline, old) || !(await isProvenCopy(archive, later, old))) continue;
    const info: TimelineInfo = { ...timeline.info, heads: [...(timeline.info.heads ?? []), headOf(old)] };
    await archive.putJson(infoKey(timeline.id), info);
    timeline.info = info;
  }
}

/** Whether one timeline descends from the other, or both from a third. */
export function areRelated(one: Timeline, other: Timeline): boolean {
  const lineOf = ({ id, info }: Timeline): string[] => [id, ...(info?.ancestors ?? [])];
  const line = new Set(lineOf(one));
  return lineOf(other).some((id) => line.has(id));
}

/**
 * Whether `later` has the entries of `old` from its last timestamp below the barrier of `later`, which
 * identifies the log before it. Later timestamps prove nothing, because another cluster may have continued
 * either timeline. If `old` has no such timestamp, all of its entries must match, and include a timestamp.
 * The result is `hidden` if the entries that both have match, but are too few.
 */
async function compareTail(
  archive: Archive,
  later: History,
  old: History,
): Promise<'equal' | 'different' | 'hidden' | 'damaged'> {
  const barrier = later.timeline.info?.barrier ?? 0;
  let own: SegmentContents | undefined;
  let has_timestamp = false;
  try {
    for (const segment of old.path.toReversed()) {
      const { lines } = await getSegment(archive, segment);
      for (const [offset, line] of [...lines.entries()].toReversed()) {
        const entry = segment.first + offset;
        if (own === undefined || entry < own.segment.first) {
          const covering = segmentAt(later, entry);
          if (covering === undefined) return 'hidden';
          own = await getSegment(archive, covering);
        }
        if (own.lines[entry - own.segment.first] !== line) return 'different';
        if (timeOfLine(line) === undefined) continue;
        if (entry < barrier) return 'equal';
        has_timestamp = true;
      }
    }
    return has_timestamp ? 'equal' : 'hidden';
  } catch (error) {
    if (!(error instanceof DamagedObject)) throw error;
  }
  return 'damaged';
}

/** The `origin` of the cluster that uploaded the last intact segment. */
export async function writerOf(archive: Archive, history: History): Promise<string | undefined> {
  return (await lastWriter(archive, history))?.origin;
}

/** The description of that cluster. */
export async function lastWriter(
  archive: Archive,
  { timeline, path }: History,
): Promise<ClusterDescription | undefined> {
  for (const segment of path.toReversed()) {
    try {
      return (await getSegment(archive, segment)).cluster ?? timeline.info;
    } catch (error) {
      if (!(error instanceof DamagedObject)) throw error;
    }
  }
  return timeline.info;
}
