/** Chooses the history and the entry to restore, or explains why there is none. */
import type { BackupNote } from '../../server/backup/note.js';
import { utcText } from '../../server/backup/status.js';
import type { Archive, Listed } from './archive.js';
import { DamagedObject } from './envelope.js';
import { historiesOf, restorableFrom, type History } from './history.js';
import type { Timeline } from './layout.js';
import { findCrossing, mayHide, placeHistory, type LinesOf, type Placement } from './point-in-time.js';
import { getSegment } from './segment.js';
import { isComplete, latestAmong, replaces } from './succession.js';

export interface RestorePoint {
  readonly history: History;
  /** The entries below this one are restored. */
  readonly end: number;
  /** The time of the last restored timestamp. */
  readonly last_ms: number;
  /** Whether the clock may have shown the requested time more than once. */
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
  const crossing = await findCrossing(history, at_ms, linesIn(archive)).catch((error: unknown) => {
    throw explainDamage(error, history);
  });
  if (crossing === undefined) throw refusal(`the backup does not reach back to ${utcText(at_ms)}`, named);
  const is_ambiguous = crossing.is_ambiguous || complete.some((old) => mayHaveShown(old, history, at_ms));
  return { history, ...crossing, is_ambiguous };
}

function linesIn(archive: Archive): LinesOf {
  return async (segment) => (await getSegment(archive, segment)).lines;
}

/** Whether the clock may have shown `at_ms` in `old`, before it went back and `history` replaced that. */
function mayHaveShown(old: History, { timeline }: History, at_ms: number): boolean {
  if (!(old.timeline.id in (timeline.info?.replaces ?? {}))) return false;
  const highest_ms = old.path.reduce((most, { time_ms }) => Math.max(most, time_ms), lastTime(old));
  return mayHide(highest_ms, timeline.started_ms, at_ms);
}

async function latestOf(archive: Archive, histories: readonly History[]): Promise<History> {
  const [latest, ...rivals] = await latestAmong(archive, histories);
  if (latest !== undefined && rivals.length === 0) return latest;
  const cause =
    'each timeline of this backup may have writes that the others lack, as when several clusters have written to it';
  throw refusal(cause, latest === undefined ? histories : [latest, ...rivals]);
}

/**
 * Chooses the history that was current at `at_ms`. Normally one has begun by then and not ended. Otherwise it is
 * the last that has ended, or else one that seems to begin later only because its clock was ahead.
 */
async function historyAt(
  archive: Archive,
  catalog: Catalog,
  histories: readonly History[],
  at_ms: number,
): Promise<History> {
  const time = utcText(at_ms);
  const all: Placement[] = [];
  for (const history of histories) all.push(await placeHistory(history, at_ms, linesIn(archive)));
  const candidates = await candidatesAmong(archive, all, at_ms);
  const [chosen, ...others] = candidates;
  if (chosen === undefined) throw refusal(`the backup does not reach back to ${time}`, histories);
  if (others.length > 0) {
    const cause = candidates.some(({ has_returned }) => has_returned) ? ', because a clock went back' : '';
    throw refusal(
      `several timelines cover ${time}${cause}`,
      candidates.map(({ history }) => history),
    );
  }
  const { history, has_begun, has_ended, has_returned } = chosen;
  // The operator can select a history whose clock has passed the time before it went back.
  if (!has_ended || (has_begun && has_returned && all.length === 1)) return history;
  const has_expired = all.some(
    (one) =>
      one !== chosen &&
      !one.has_begun &&
      one.history.timeline.started_ms <= at_ms &&
      lastTime(one.history) >= at_ms,
  );
  if (has_expired || isFollowedByGap(catalog, history)) {
    throw refusal(`the backup has a gap at ${time}`, catalog.histories);
  }
  return history;
}

/** Returns the histories that may have been current at `at_ms`, in their given order. */
async function candidatesAmong(
  archive: Archive,
  all: readonly Placement[],
  at_ms: number,
): Promise<Placement[]> {
  const covering = all.filter(({ has_begun, has_ended }) => has_begun && !has_ended);
  if (covering.length > 0) return withCompetitors(archive, covering, all);
  // A history without a base never begins, but must not let an earlier one appear to be the last.
  const ended = all.filter(
    ({ history, has_begun }) => has_begun || (history.bases.length === 0 && lastTime(history) < at_ms),
  );
  if (ended.length === 0) return all.filter(({ has_returned }) => has_returned);
  const latest = await latestOf(
    archive,
    ended.map(({ history }) => history),
  );
  const remaining = all.filter((one) => one.history === latest || !ended.includes(one));
  return withCompetitors(
    archive,
    ended.filter(({ history }) => history === latest),
    remaining,
  );
}

/** Returns `expected`, and those of `all` that a wrong clock makes candidates too. */
async function withCompetitors(
  archive: Archive,
  expected: readonly Placement[],
  all: readonly Placement[],
): Promise<Placement[]> {
  const candidates: Placement[] = [];
  for (const one of all) {
    let is_candidate = expected.includes(one);
    for (const { history } of expected) is_candidate ||= await competes(archive, one, history);
    if (is_candidate) candidates.push(one);
  }
  return candidates;
}

async function competes(
  archive: Archive,
  { history, has_begun, has_returned }: Placement,
  expected: History,
): Promise<boolean> {
  if (!has_returned && !has_begun) return false;
  const latest = await latestAmong(archive, [history, expected]);
  // A timeline that has begun before the last write of the one it replaces shows that a clock was wrong.
  return !latest.includes(expected) || (has_returned && latest.includes(history));
}

/** After its last write, a history stays valid unless the entries that followed it are missing. */
function isFollowedByGap(catalog: Catalog, history: History): boolean {
  const { timeline } = history;
  const has_hole = catalog.histories.some((one) => one.timeline === timeline && one.first >= history.end);
  const next = nextTimeline(catalog, history);
  const reason = next && (next.info?.reason ?? 'damaged');
  return has_hole || hasDeletedSuccessor(catalog, timeline) || reason === 'gap' || reason === 'damaged';
}

/** The first timeline after `history`. Clocks order only the timelines that record nothing about each other. */
function nextTimeline({ timelines }: Catalog, history: History): Timeline | undefined {
  const precedes = ({ id }: Timeline, { info }: Timeline): boolean => id in (info?.replaces ?? {});
  const later = timelines.filter(
    (one) =>
      !precedes(one, history.timeline) && (replaces(one, history) || one.started_ms > lastTime(history)),
  );
  return later.find((one) => !later.some((other) => precedes(other, one))) ?? later[0];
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
      : '. Recover that object, or choose another timeline from "paxosd backup --list URL"';
  return error;
}
