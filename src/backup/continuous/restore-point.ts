/** Chooses the history and the entry to restore, or explains why there is none. */
import type { BackupNote } from '../../server/backup/note.js';
import { utcText } from '../../server/backup/status.js';
import type { Archive, Listed } from './archive.js';
import { DamagedObject } from './envelope.js';
import { historiesOf, restorableFrom, type History } from './history.js';
import type { Segment, Timeline } from './layout.js';
import { findCrossing } from './point-in-time.js';
import { getSegment } from './segment.js';
import { isComplete, latestAmong } from './succession.js';

export interface RestorePoint {
  readonly history: History;
  /** The entries below this one are restored. */
  readonly end: number;
  /** The time of the last restored timestamp. */
  readonly last_ms: number;
  /** Whether the timestamps pass the requested time more than once. */
  readonly is_ambiguous?: boolean;
  /** Whether neither a time nor a timeline was requested. */
  readonly is_latest?: boolean;
}

export interface Catalog extends Listed {
  readonly histories: readonly History[];
  /** The complete histories that no other supersedes. A restore needs `--timeline` if there are several. */
  readonly latest: readonly History[];
}

/** `listed` is a recent result of `archive.list()`, if there is one. */
export async function readCatalog(archive: Archive, listed?: Listed): Promise<Catalog> {
  const { timelines, date_ms } = listed ?? (await archive.list());
  const histories: History[] = [];
  for (const timeline of timelines) histories.push(...(await historiesOf(archive, timeline)));
  return { timelines, date_ms, histories, latest: await latestAmong(archive, histories.filter(isComplete)) };
}

/** Whether a first upload has ever finished. */
export function hasBackup({ timelines, latest }: Catalog): boolean {
  return latest.length > 0 || timelines.some(hasLostLog);
}

/** The note of a data directory that was restored to this point. */
export function noteOfRestore({ history, end, is_latest = false }: RestorePoint): BackupNote {
  return {
    timeline: history.timeline.id,
    is_latest,
    head: end === history.end ? history.path.at(-1)?.after : undefined,
  };
}

export function lastTime({ last_ms, timeline, bases }: History): number {
  return Math.max(last_ms, timeline.started_ms, bases[0]?.time_ms ?? 0);
}

function periodText(history: History): string {
  const from_ms = restorableFrom(history);
  return `  ${history.name}: ${utcText(from_ms ?? 0)} to ${utcText(lastTime(history))}`;
}

function refusal(cause: string, histories: readonly History[]): Error {
  const periods = histories.filter(({ bases }) => bases.length > 0).map(periodText);
  const offer = periods.length === 0 ? '' : `\nRestorable with --timeline and --at:\n${periods.join('\n')}`;
  return new Error(`cannot restore: ${cause}.${offer}`);
}

/** Whether a timeline was restorable once, but has lost its segments. An unfinished first upload has not. */
export function hasLostLog({ segments, snapshots, verified, info }: Timeline): boolean {
  const is_short = !segments.some(({ end }) => end >= (info?.barrier ?? 0));
  return is_short && (verified.length > 0 || snapshots.length > 1);
}

/** Without `at_ms`, chooses the end of the latest history. */
export async function chooseRestorePoint(
  archive: Archive,
  catalog: Catalog,
  { at_ms, name }: { readonly at_ms?: number | undefined; readonly name?: string | undefined },
): Promise<RestorePoint> {
  const all = catalog.histories;
  const isInTime = ({ started_ms }: Timeline): boolean => started_ms <= (at_ms ?? Infinity);
  const complete = all.filter(isComplete);
  const isReplaced = ({ id }: Timeline): boolean =>
    complete.some(
      ({ timeline: one }) => isInTime(one) && (one.info?.replaces ? id in one.info.replaces : id < one.id),
    );
  const lost = catalog.timelines.findLast((one) => hasLostLog(one) && isInTime(one) && !isReplaced(one));
  if (lost !== undefined && name === undefined) {
    throw refusal(`timeline ${lost.id} is incomplete: its segments are missing`, all);
  }
  if (all.length === 0) throw new Error(`cannot restore: ${archive.store.url} contains no backup`);
  const named =
    name === undefined ? complete : all.filter((one) => [one.name, one.timeline.id].includes(name));
  if (named.length === 0) {
    throw refusal(
      name === undefined ? 'the first upload has not finished' : `there is no timeline ${name}`,
      all,
    );
  }
  const history = await (at_ms === undefined
    ? latestOf(archive, named)
    : historyAt(archive, catalog, named, at_ms));
  if (history.bases.length === 0) {
    const lower = all.find(({ timeline, end }) => timeline === history.timeline && end < history.first);
    const missing = lower
      ? `the segments with entries ${lower.end} to ${history.first - 1} are`
      : 'its snapshot or first segment is';
    throw refusal(`timeline ${history.timeline.id} is incomplete: ${missing} missing`, all);
  }
  if (at_ms === undefined) {
    return { history, end: history.end, last_ms: history.last_ms, is_latest: name === undefined };
  }
  const linesOf = async (segment: Segment): Promise<readonly string[]> =>
    (await getSegment(archive, segment)).lines;
  const crossing = await findCrossing(history, at_ms, linesOf).catch((error: unknown) => {
    throw explainDamage(error, history);
  });
  return { history, ...crossing };
}

async function latestOf(archive: Archive, histories: readonly History[]): Promise<History> {
  const [latest, ...rivals] = await latestAmong(archive, histories);
  if (latest !== undefined && rivals.length === 0) return latest;
  const cause = 'several clusters have written to this backup, and each has writes that the others lack';
  throw refusal(cause, latest === undefined ? histories : [latest, ...rivals]);
}

async function historyAt(
  archive: Archive,
  catalog: Catalog,
  histories: readonly History[],
  at_ms: number,
): Promise<History> {
  const time = utcText(at_ms);
  const covering = histories.filter((one) => hasStarted(one, at_ms) && at_ms <= lastTime(one));
  const possible: History[] = [];
  for (const one of histories) {
    let is_possible = covering.includes(one);
    for (const old of covering) is_possible ||= await competesAt(archive, one, old, at_ms);
    if (is_possible) possible.push(one);
  }
  if (possible.length > 1) throw refusal(`several timelines cover ${time}`, possible);
  if (possible[0] !== undefined) return possible[0];
  // After its last write, a history stays valid until entries are missing.
  const before = histories.filter((one) => lastTime(one) < at_ms);
  if (before.length === 0) throw refusal(`the backup does not reach back to ${time}`, histories);
  const history = await latestOf(archive, before);
  for (const one of histories.filter((other) => !before.includes(other))) {
    const competes = await competesAt(archive, one, history, at_ms);
    if (competes) throw refusal(`several timelines cover ${time}`, [history, one]);
  }
  const { timeline } = history;
  const has_hole = catalog.histories.some((one) => one.timeline === timeline && one.first >= history.end);
  const next = catalog.timelines.find(({ started_ms }) => started_ms > lastTime(history));
  const reason = next && (next.info?.reason ?? 'damaged');
  const has_expired = histories.some((one) => one.timeline.started_ms <= at_ms && lastTime(one) >= at_ms);
  if (
    has_hole ||
    has_expired ||
    hasDeletedSuccessor(catalog, timeline) ||
    reason === 'gap' ||
    reason === 'damaged'
  ) {
    throw refusal(`the backup has a gap at ${time}`, catalog.histories);
  }
  return history;
}

function hasStarted(history: History, at_ms: number): boolean {
  return (restorableFrom(history) ?? Infinity) <= at_ms;
}

/**
 * Whether a wrong clock makes `one` a candidate for a time that, by their periods, only `covering` includes.
 */
async function competesAt(
  archive: Archive,
  one: History,
  covering: History,
  at_ms: number,
): Promise<boolean> {
  const has_returned = returnsTo(one, at_ms);
  if (!has_returned && !hasStarted(one, at_ms)) return false;
  const latest = await latestAmong(archive, [one, covering]);
  // A timeline that has begun before the last write of the one it replaces shows that a clock was wrong.
  return !latest.includes(covering) || (has_returned && latest.includes(one));
}

/** A write can be stamped shortly before a timeline's start, and still be committed after its barrier. */
const START_SKEW_MS = 1_000;

/** Whether the clock went back to `at_ms` or earlier after the timeline had started. */
function returnsTo({ path, timeline }: History, at_ms: number): boolean {
  return path.some(
    ({ end, time_ms }, i) =>
      end > (timeline.info?.barrier ?? 0) &&
      time_ms <= at_ms &&
      time_ms < Math.max(path[i - 1]?.time_ms ?? 0, timeline.started_ms - START_SKEW_MS),
  );
}

/** Whether a timeline that started after this one has expired, so that its writes are unknown. */
function hasDeletedSuccessor({ timelines }: Catalog, { id, info }: Timeline): boolean {
  const known = new Set([...timelines.map((one) => one.id), ...Object.keys(info?.replaces ?? {})]);
  return timelines
    .map((one) => Object.keys(one.info?.replaces ?? {}))
    .some((replaced) => replaced.includes(id) && replaced.some((other) => other > id && !known.has(other)));
}

/** Adds the nearest restorable times to the error about a damaged segment or attachment. */
export function explainDamage(error: unknown, { path, bases }: History): unknown {
  if (!(error instanceof DamagedObject)) return error;
  const { entry = -1 } = error;
  const index = path.findIndex(({ key, first, end }) => key === error.key || (first <= entry && entry < end));
  const segment = path[index];
  if (segment === undefined) return error;
  const before_ms = path[index - 1]?.time_ms;
  const after = bases.find((base) => base.entry >= segment.end);
  // The restore point must lie within an intact segment.
  const offers = [
    ...(before_ms !== undefined && before_ms > (bases[0]?.time_ms ?? Infinity)
      ? [`up to --at "${utcText(before_ms - 1)}"`]
      : []),
    ...(after === undefined ? [] : [`from --at "${utcText(after.time_ms)}"`]),
  ];
  error.message +=
    offers.length > 0
      ? `. The backup can be restored ${offers.join(', and ')}`
      : '. Recover that object, or choose another timeline from "paxosd backup --list"';
  return error;
}
