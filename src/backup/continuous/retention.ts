import { DAY_MS } from '../../server/backup/status.js';
import { prefetch, type Archive } from './archive.js';
import type { History } from './history.js';
import { infoKey, type Base } from './layout.js';
import type { Catalog } from './restore-point.js';
import { getManifest } from './snapshot-files.js';
import { areRelated, isComplete, recordShorterCopies } from './succession.js';

/** Merged segments stay this long, so that a running restore rarely has to list again. */
export const MERGED_GRACE_MS = 3_600_000;
const DELETE_WINDOW = 8;

export interface RetentionOptions {
  /** The only history of the current timeline, just listed and compared with the log. */
  readonly history: History;
  readonly catalog: Catalog;
  readonly retain_ms: number;
  /** The earlier of the cluster's clock and the store's. */
  readonly now_ms: number;
}

/** Deletes the objects that no restore within the retention period needs. */
export async function expire(archive: Archive, options: RetentionOptions): Promise<void> {
  const { history, catalog, retain_ms, now_ms } = options;
  const { timeline, path } = history;
  const on_path = new Set(path);
  const merged = timeline.segments.filter(
    (one) =>
      !on_path.has(one) &&
      one.first >= history.first &&
      one.end <= history.end &&
      one.time_ms < now_ms - MERGED_GRACE_MS,
  );
  const removal = remove(archive, timeline.segments, merged);
  // Unlimited retention is also meant for credentials that cannot delete.
  if (retain_ms === Infinity) return removal.catch(() => undefined);
  await removal;
  const oldest = oldestNeeded(history, now_ms, retain_ms);
  // During a conflict, the old segments of this timeline may be the only evidence of it.
  if (oldest === undefined || catalog.latest.some((one) => one.timeline !== timeline)) return;
  await recordShorterCopies(archive, history, catalog.histories.filter(isComplete));
  const isOlder = ({ entry }: { readonly entry: number }): boolean => entry < oldest.entry;
  // Manifests are deleted first, so an interrupted run leaves no manifest without its chunks.
  await remove(archive, timeline.snapshots, timeline.snapshots.filter(isOlder));
  // A segment that ends at the snapshot stays, because it may be the last one.
  await remove(
    archive,
    timeline.segments,
    timeline.segments.filter(({ end }) => end < oldest.entry),
  );
  // Attachments follow their segments. A remaining segment keeps all of its own, also those before the
  // snapshot.
  const first = timeline.segments.reduce((least, segment) => Math.min(least, segment.first), oldest.entry);
  await remove(
    archive,
    timeline.attachments,
    timeline.attachments.filter(({ entry }) => entry < first),
  );
  await remove(archive, timeline.verified, timeline.verified.filter(isOlder));
  const unused = new Map(timeline.chunks.filter(isOlder).map((chunk) => [chunk.key, chunk]));
  for (const { key } of timeline.snapshots) {
    if (key !== undefined && unused.size > 0) {
      for (const chunk of (await getManifest(archive, key)).chunks) unused.delete(chunk.key);
    }
  }
  await remove(archive, timeline.chunks, [...unused.values()]);
  for (const other of catalog.timelines) {
    const last_ms = other.segments.reduce((most, { time_ms }) => Math.max(most, time_ms), other.started_ms);
    if (other === timeline || last_ms > oldest.time_ms) continue;
    const histories = catalog.histories.filter((one) => one.timeline === other);
    const is_aborted = !histories.some(isComplete) && other.info?.origin === timeline.info?.origin;
    if (!is_aborted && !areRelated(timeline, other)) continue;
    await remove(archive, other.snapshots, [...other.snapshots]);
    // Each history keeps its head to the end, or the remains of an interrupted run would look like a new
    // branch.
    for (const kept of [histories.flatMap(({ path }) => path), histories.map(({ path }) => path.at(-1))]) {
      const needed = new Set(kept);
      await remove(
        archive,
        other.segments,
        other.segments.filter((one) => !needed.has(one)),
      );
    }
    for (const list of [other.segments, other.attachments, other.chunks, other.verified]) {
      await remove(archive, list, [...list]);
    }
    await archive.delete(infoKey(other.id));
  }
}

/**
 * The newest verified base that is older than the retention period plus a day, as are all bases before it.
 */
function oldestNeeded({ bases, timeline }: History, now_ms: number, retain_ms: number): Base | undefined {
  // A base from a clock that was far ahead would otherwise stop all retention until its time has come.
  const isRecent = ({ time_ms }: Base): boolean => time_ms >= now_ms - retain_ms - DAY_MS;
  const recent = bases.findIndex((base) => isRecent(base) && base.time_ms <= now_ms + DAY_MS);
  const old = recent < 0 ? bases : bases.slice(0, recent);
  return old.findLast(
    (base) => !isRecent(base) && timeline.verified.some(({ entry }) => entry === base.entry),
  );
}

type Keyed = { readonly key: string | undefined };

/** Deletes objects from the store and from the list that contains them. */
async function remove(archive: Archive, list: Keyed[], objects: readonly Keyed[]): Promise<void> {
  const deleted = new Set<Keyed>();
  const deleteOne = async (object: Keyed): Promise<Keyed> => {
    if (object.key !== undefined) await archive.delete(object.key);
    return object;
  };
  try {
    for await (const object of prefetch(objects, DELETE_WINDOW, deleteOne)) deleted.add(object);
  } finally {
    for (const object of list.splice(0)) if (!deleted.has(object)) list.push(object);
  }
}
