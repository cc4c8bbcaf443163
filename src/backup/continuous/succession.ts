/**
 * Decides which history is the latest (docs/design/replication.md, "The latest state"). A timeline
 * records what it replaces, so no clock is needed.
 */
import { DAY_MS } from '../../server/backup/status.js';
import type { Archive } from './archive.js';
import { DamagedObject } from './envelope.js';
import { isFork, segmentAt, type History } from './history.js';
import type { Timeline } from './layout.js';
import { getSegment, timeOfLine } from './segment.js';

/** In format 1, a history that was written this shortly before the last write of a later timeline is its rival. */
const RIVAL_MS = DAY_MS;

/** Whether the history has all entries that its cluster had when the timeline started. Format 1 records only a restore point. */
export function isComplete({ timeline, end }: History): boolean {
  return end >= (timeline.info?.barrier ?? timeline.info?.before.at(-1)?.entry ?? 0);
}

/** Whether `timeline` replaces `old`. It does not if `old` has grown since, because its cluster still ran. */
export function replaces({ info }: Timeline, old: History): boolean {
  return old.end <= (info?.replaces?.[old.timeline.id] ?? -1);
}

export function supersedes(later: History, old: History): boolean {
  const [one, other] = [later.timeline, old.timeline];
  if (one === other) return !isFork(later, old) && old.end < later.end;
  if (one.info?.format !== 1 || other.info?.format === 2) return replaces(one, old);
  const is_later =
    one.info.ancestors.includes(other.id) ||
    (other.info?.ancestors.includes(one.id) === false && other.id < one.id);
  return is_later && old.last_ms <= Math.max(one.started_ms, later.last_ms - RIVAL_MS);
}

/** Returns the histories that no other supersedes. If there are several, each has entries that the others lack. */
export async function latestAmong(archive: Archive, histories: readonly History[]): Promise<History[]> {
  const left = histories.filter((old) => !histories.some((later) => supersedes(later, old)));
  if (left.length < 2) return left;
  const latest = new Set(left);
  for (const old of left)
    for (const later of left) if (await outruns(archive, later, old)) latest.delete(old);
  return [...latest];
}

/**
 * Whether `old` is a shorter copy of the log of `later`. The upload of a deposed leader can arrive after its successor
 * has started another timeline.
 */
async function outruns(archive: Archive, later: History, old: History): Promise<boolean> {
  const [{ id, info }, other] = [later.timeline, old.timeline];
  if (info?.rivals === undefined || id === other.id) return false;
  if (info.rivals.includes(other.id) || other.info?.rivals?.includes(id)) return false;
  if ((await writerOf(archive, old)) !== info.origin) return false;
  const end = (await writerOf(archive, later)) === info.origin ? later.end : (info.barrier ?? 0);
  if (old.end > end || (old.end === end && other.id > id)) return false;
  // A new cluster at the same addresses has the same origin.
  return areRelated(later.timeline, other) || sharesLastTimestamp(archive, later, old);
}

/** Whether one timeline descends from the other, or both from a third. */
export function areRelated(one: Timeline, other: Timeline): boolean {
  const lineOf = ({ id, info }: Timeline): string[] => [id, ...(info?.ancestors ?? [])];
  const line = new Set(lineOf(one));
  return lineOf(other).some((id) => line.has(id));
}

async function sharesLastTimestamp(archive: Archive, later: History, old: History): Promise<boolean> {
  try {
    for (const segment of old.path.toReversed()) {
      const { lines } = await getSegment(archive, segment);
      const offset = lines.findLastIndex((line) => timeOfLine(line) !== undefined);
      if (offset < 0) continue;
      const entry = segment.first + offset;
      const own = segmentAt(later, entry);
      return own !== undefined && (await getSegment(archive, own)).lines[entry - own.first] === lines[offset];
    }
  } catch (error) {
    if (!(error instanceof DamagedObject)) throw error;
  }
  return false;
}

/** The `origin` of the cluster that uploaded the last intact segment. */
export async function writerOf(archive: Archive, { timeline, path }: History): Promise<string | undefined> {
  for (const segment of path.toReversed()) {
    try {
      return ((await getSegment(archive, segment)).cluster ?? timeline.info)?.origin;
    } catch (error) {
      if (!(error instanceof DamagedObject)) throw error;
    }
  }
  return timeline.info?.origin;
}
