import { join } from 'node:path';
import { describeError } from '../../common/errors.js';
import { isObsolete, isReplicaVersion, mayBegin, type ActiveVersion } from '../../core/types/app-version.js';
import { entry as entryOf } from '../../core/types/ids.js';
import { VERIFICATION_DIRECTORY, type LocalSnapshot } from '../../server/backup/protocol.js';
import { DAY_MS } from '../../server/backup/status.js';
import { logBytes } from './download.js';
import { DamagedObject } from './envelope.js';
import { segmentAt, type History } from './history.js';
import { addKey, verifiedKey, type Segment } from './layout.js';
import { mergeSegments } from './merge.js';
import { expire, MERGED_GRACE_MS } from './retention.js';
import { getSegment, hashAt } from './segment.js';
import { bytesOfManifest, getManifest, type Manifest } from './snapshot-files.js';
import type { Uploader } from './uploader.js';
import { verify } from './verify.js';

const HOUR_MS = 3_600_000;
const INTERVAL_MS = 60_000;
/** Used while a restored application could not start, because its first snapshot is yet to be saved. */
const URGENT_INTERVAL_MS = 2_000;
/** A snapshot is uploaded when the log since the last one exceeds both this and that snapshot's size. */
const SNAPSHOT_LOG_BYTES = 64 << 20;

/** Limits the periodic listing of older objects to a page a minute on average, however large the backup grows. */
const LISTING_MS_PER_OBJECT = 60;

type Task = 'merging' | 'uploading a snapshot' | 'verification' | 'retention';

/** The periodic work on a backup. It runs concurrently with uploads, which it never delays for long. */
export class Maintenance {
  /** The last failure of each task that has not succeeded since. */
  readonly #errors = new Map<Task, string>();
  /** Monotonic times before which a task does not run. */
  readonly #paused = new Map<Task, number>();
  #restarted_ms = -Infinity;
  /** The entry that activated the last application version that `isUrgent` has checked. */
  #checked_at = 0;
  /** The time until the next `run` is due. */
  interval_ms = INTERVAL_MS;
  #manifest: { readonly key: string; readonly contents: Manifest } | undefined;

  constructor(
    private readonly uploader: Uploader,
    private readonly now_ms: () => number = () => performance.now(),
  ) {}

  /** Empty if all tasks have succeeded. */
  get error(): string {
    return [...this.#errors].map(([task, cause]) => `${task} failed: ${cause}`).join('; ');
  }

  /** True once for each new application version whose snapshot is missing, because no restore could start. */
  async isUrgent(): Promise<boolean> {
    const { active_version } = await this.uploader.source.state();
    // This runs after every upload, and `current` takes time in proportion to the number of segments.
    if (active_version === undefined || active_version.at <= this.#checked_at) return false;
    const last = this.uploader.current?.history.bases.at(-1);
    if (last === undefined) return false;
    this.#checked_at = active_version.at;
    return !mayBegin(active_version, entryOf(last.entry));
  }

  /** Runs the tasks that are due. Never rejects. */
  async run(): Promise<void> {
    const { archive, source } = this.uploader;
    this.interval_ms = INTERVAL_MS;
    await this.#attempt('merging', 0, (history) => mergeSegments(archive, source, history));
    await this.#attempt('uploading a snapshot', 0, (history) => this.#snapshot(history));
    await this.#attempt('verification', HOUR_MS, (history) => this.#verify(history));
    await this.#attempt('retention', 0, () => this.#expire());
  }

  async #attempt(task: Task, retry_ms: number, work: (history: History) => Promise<void>): Promise<void> {
    if (this.now_ms() < (this.#paused.get(task) ?? -Infinity)) return;
    const { history } = this.uploader.current ?? {};
    if (history === undefined) return;
    try {
      await work(history);
      this.#errors.delete(task);
    } catch (error) {
      this.#errors.set(task, describeError(error));
      this.#paused.set(task, this.now_ms() + retry_ms);
      // A new timeline uploads all data again, so a fault that persists must not cause one every hour.
      if (!(error instanceof DamagedObject) || this.now_ms() - this.#restarted_ms < DAY_MS) return;
      this.#restarted_ms = this.now_ms();
      await this.uploader.restart().catch(() => undefined);
    }
  }

  async #snapshot(history: History): Promise<void> {
    const { archive, source } = this.uploader;
    const last = history.bases.at(-1);
    if (last === undefined || last.entry >= history.end) return;
    const { key } = last;
    if (key !== undefined && key !== this.#manifest?.key) {
      this.#manifest = { key, contents: await getManifest(archive, key) };
    }
    const previous = key === undefined ? undefined : this.#manifest?.contents;
    const { time_ms, active_version } = await source.state();
    const is_old = Math.abs(time_ms - last.time_ms) >= DAY_MS;
    const is_long =
      logBytes(history, last.entry, history.end) >
      Math.max(SNAPSHOT_LOG_BYTES, previous ? bytesOfManifest(previous) : 0);
    if (!is_old && !is_long && suffices(last, active_version)) return;
    const snapshot = await this.#usableSnapshot(active_version, last.entry, is_old);
    if (snapshot === undefined) return;
    try {
      await this.uploader.upload();
      const now = this.uploader.current?.history;
      const segment = now?.timeline === history.timeline ? segmentAt(now, snapshot.entry) : undefined;
      if (segment === undefined) return;
      const hash = hashAt(await getSegment(archive, segment), snapshot.entry);
      await this.uploader.putSnapshot(history.timeline, snapshot, hash, previous);
    } finally {
      await source.release(snapshot.entry);
    }
  }

  /** Like `UploadSource.snapshot`, but returns only one from which the active version can start. */
  async #usableSnapshot(
    active_version: ActiveVersion | undefined,
    after: number,
    may_save: boolean,
  ): Promise<LocalSnapshot | undefined> {
    const { source } = this.uploader;
    const { from = 0, at = 0 } = active_version ?? {};
    if (!isObsolete(active_version, after)) {
      const newest = await source.snapshot(Math.max(after, from - 1), may_save);
      if (newest === undefined || !isObsolete(active_version, newest.entry)) return newest;
      await source.release(newest.entry);
    }
    const later = await source.snapshot(at, true);
    const is_restorable = active_version === undefined || mayBegin(active_version, entryOf(after));
    if (later !== undefined || is_restorable) return later;
    this.interval_ms = URGENT_INTERVAL_MS;
    throw new Error('the new version of the application has not saved a snapshot yet; retrying');
  }

  async #verify(history: History): Promise<void> {
    const { archive, source, data_dir, progress, verified_ms } = this.uploader;
    const { timeline, bases } = history;
    const last_ms = progress?.verified_ms ?? 0;
    if (Math.abs((await source.state()).time_ms - last_ms) < DAY_MS) return;
    const isVerified = (entry: number): boolean => timeline.verified.some((mark) => mark.entry === entry);
    // A snapshot is first compared with a replay from its predecessor, and downloaded on the next day.
    const [base] = bases.slice((bases.at(-1)?.time_ms ?? 0) > last_ms ? -2 : -1);
    if (base === undefined) return;
    const directory = join(data_dir, VERIFICATION_DIRECTORY);
    const { has_program } = await source.cluster();
    await verify(archive, { history, base, directory, has_program });
    const { time_ms } = await source.state();
    // The next leader learns the time from this record. Only an idle cluster does not repeat it.
    if (!isVerified(base.entry) || base !== bases.at(-1)) {
      const key = verifiedKey(timeline.id, base.entry, time_ms);
      await archive.putJson(key, {});
      addKey(timeline, key);
    }
    verified_ms.set(timeline.id, time_ms);
  }

  async #expire(): Promise<void> {
    const { archive, source } = this.uploader;
    const catalog = await this.uploader.relist();
    const { timelines, date_ms } = catalog;
    const { current, conflict } = this.uploader;
    // Both clocks must agree that an object is old, so one that jumps forward expires nothing.
    const { time_ms, retain_ms } = await source.state();
    const now_ms = Math.min(time_ms, date_ms ?? -Infinity);
    if (current !== undefined) await expire(archive, { ...current, catalog, now_ms, retain_ms });
    // The next run deletes the recently merged segments. If they delayed it, still more would accumulate.
    const isOld = (segment: Segment): boolean => segment.time_ms < now_ms - MERGED_GRACE_MS;
    const objects = timelines.reduce(
      (sum, { segments, chunks, attachments }) =>
        sum + segments.filter(isOld).length + chunks.length + attachments.length,
      0,
    );
    // An operator who resolves a conflict should not wait an hour for the problem to end.
    const pause_ms = Math.max(conflict === '' ? HOUR_MS : 0, objects * LISTING_MS_PER_OBJECT);
    this.#paused.set('retention', this.now_ms() + pause_ms);
  }
}

/** Whether the application could be restored from this base. */
function suffices(
  { key, entry }: History['bases'][number],
  active_version: ActiveVersion | undefined,
): boolean {
  if (active_version === undefined) return true;
  // Only a snapshot can replace an application's own database, and a base without a key is an empty log.
  if (key === undefined && !isReplicaVersion(active_version)) return false;
  return mayBegin(active_version, entryOf(entry));
}
