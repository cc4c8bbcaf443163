/** Chooses the history and the entry to restore, or explains why there is none. */
import { utcText } from '../../server/backup/status.js';
import type { Archive } from './archive.js';
import { DamagedObject } from './envelope.js';
import { historiesOf, isFork, restorableFrom, type History } from './history.js';
import type { Timeline } from './layout.js';
import { infoIfIntact } from './resume.js';
import { getSegment, timeOfLine } from './segment.js';

/** Without a time, a concurrent history that was written this recently makes the choice ambiguous. */
const RIVAL_MS = 24 * 3_600_000;

export interface RestorePoint {
  readonly history: History;
  /** The entries below this one are restored. */
  readonly end: number;
  /** The time of the last restored timestamp. */
  readonly last_ms: number;
}

export interface Catalog {
  readonly timelines: readonly Timeline[];
  /** Ordered by their last write. */
  readonly histories: readonly History[];
}

export async function readCatalog(archive: Archive): Promise<Catalog> {
  const { timelines } = await archive.list();
  const histories: History[] = [];
  // A wrong key is reported here, before any object is mistaken for damaged.
  for (const { id } of timelines.slice(-1)) await infoIfIntact(archive, id);
  for (const timeline of timelines) histories.push(...(await historiesOf(archive, timeline)));
  return { timelines, histories: histories.sort((a, b) => lastTime(a) - lastTime(b) || a.end - b.end) };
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

/** Whether a timeline was restorable once, but has no segments now. An unfinished first upload is not. */
export function hasLostLog({ segments, snapshots, verified }: Timeline): boolean {
  return segments.length === 0 && (verified.length > 0 || snapshots.length > 1);
}

/** Without `at_ms`, chooses the end of the history that was written last. */
export async function chooseRestorePoint(
  archive: Archive,
  catalog: Catalog,
  { at_ms, name }: { readonly at_ms?: number | undefined; readonly name?: string | undefined },
): Promise<RestorePoint> {
  const all = catalog.histories;
  const lost = catalog.timelines.findLast((one) => hasLostLog(one) && one.started_ms <= (at_ms ?? Infinity));
  const isAfterLost = ({ timeline }: History): boolean =>
    timeline.id > (lost?.id ?? '') && timeline.started_ms <= (at_ms ?? Infinity);
  if (lost !== undefined && name === undefined && !all.some(isAfterLost))
    throw refusal(`timeline ${lost.id} is incomplete: all its segments are missing`, all);
  if (all.length === 0) throw new Error(`cannot restore: ${archive.store.url} contains no backup`);
  const named = all.filter((one) => name === undefined || one.name === name || one.timeline.id === name);
  if (named.length === 0) throw refusal(`there is no timeline ${name}`, all);
  const history = at_ms === undefined ? latestOf(named) : await historyAt(archive, catalog, named, at_ms);
  if (history.bases.length === 0) {
    const lower = all.find(({ timeline, end }) => timeline === history.timeline && end < history.first);
    const missing = lower
      ? `the segments with entries ${lower.end} to ${history.first - 1} are`
      : 'its snapshot or first segment is';
    throw refusal(`timeline ${history.timeline.id} is incomplete: ${missing} missing`, all);
  }
  return at_ms === undefined
    ? { history, end: history.end, last_ms: history.last_ms }
    : pointAt(archive, history, at_ms);
}

function latestOf(histories: readonly History[]): History {
  const latest = histories.at(-1) as History;
  const isRival = (other: History): boolean =>
    other.last_ms > latest.last_ms - RIVAL_MS &&
    (other.timeline === latest.timeline ? isFork(other, latest) : other.last_ms > latest.timeline.started_ms);
  const rivals = histories.filter(isRival);
  if (rivals.length > 0)
    throw refusal('several clusters wrote to this backup at the same time', [...rivals, latest]);
  return latest;
}

async function historyAt(
  archive: Archive,
  catalog: Catalog,
  histories: readonly History[],
  at_ms: number,
): Promise<History> {
  const time = utcText(at_ms);
  const covering = histories.filter(
    (one) => (restorableFrom(one) ?? Infinity) <= at_ms && at_ms <= lastTime(one),
  );
  if (covering.length > 1) throw refusal(`several timelines cover ${time}`, covering);
  if (covering[0] !== undefined) return covering[0];
  // After its last write, a history stays valid until entries are missing.
  const before = histories.filter((one) => lastTime(one) < at_ms);
  if (before.length === 0) throw refusal(`the backup does not reach back to ${time}`, histories);
  const history = latestOf(before);
  const { timeline } = history;
  const has_hole = catalog.histories.some((one) => one.timeline === timeline && one.first >= history.end);
  const next = catalog.timelines.find(({ started_ms }) => started_ms > lastTime(history));
  const reason = next && ((await infoIfIntact(archive, next.id))?.reason ?? 'damaged');
  const has_expired = histories.some((one) => one.timeline.started_ms <= at_ms && lastTime(one) >= at_ms);
  if (has_hole || has_expired || reason === 'gap' || reason === 'damaged')
    throw refusal(`the backup has a gap at ${time}`, catalog.histories);
  return history;
}

/** Stops before the first timestamp that is later than `at_ms`. */
async function pointAt(archive: Archive, history: History, at_ms: number): Promise<RestorePoint> {
  const { path, bases } = history;
  const from = bases.findLast(({ time_ms }) => time_ms <= at_ms)?.entry ?? 0;
  for (const [i, segment] of path.entries()) {
    if (segment.end <= from || segment.time_ms <= at_ms) continue;
    let last_ms = path[i - 1]?.time_ms ?? history.timeline.started_ms;
    const { lines } = await getSegment(archive, segment).catch((error: unknown) => {
      throw explainDamage(error, history);
    });
    for (const [offset, line] of lines.entries()) {
      const time_ms = timeOfLine(line) ?? -1;
      if (time_ms > at_ms && segment.first + offset >= from)
        return { history, end: segment.first + offset, last_ms };
      if (time_ms >= 0) last_ms = time_ms;
    }
  }
  return { history, end: history.end, last_ms: history.last_ms };
}

/** Adds the nearest restorable times to the error about a damaged segment. */
export function explainDamage(error: unknown, { path, bases }: History): unknown {
  const index = path.findIndex(({ key }) => error instanceof DamagedObject && key === error.key);
  const segment = path[index];
  if (segment === undefined || !(error instanceof DamagedObject)) return error;
  const before_ms = path[index - 1]?.time_ms;
  const after = bases.find(({ entry }) => entry >= segment.end);
  // The restore point must lie within an intact segment.
  const offers = [
    ...(before_ms !== undefined && before_ms > (bases[0]?.time_ms ?? Infinity)
      ? [`up to --at "${utcText(before_ms - 1)}"`]
      : []),
    ...(after === undefined ? [] : [`from --at "${utcText(after.time_ms)}"`]),
  ];
  if (offers.length > 0) error.message += `. The backup can be restored ${offers.join(', and ')}`;
  return error;
}
