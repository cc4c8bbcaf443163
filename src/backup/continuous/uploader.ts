import { randomBytes } from 'node:crypto';
import type {
  BackupProgress,
  LocalSnapshot,
  TimelineReason,
  UploadSource,
} from '../../server/backup/protocol.js';
import { StoreError } from '../store/object-store.js';
import type { Archive, TimelineInfo } from './archive.js';
import { historyOf, pathsOf, type History } from './history.js';
import { abbreviate, emptyTimeline, infoKey, newTimelineId, type Timeline } from './layout.js';
import { findResumable, infoIfIntact } from './resume.js';
import { putSegment, readLocal, SEGMENT_BYTES, type Position } from './segment.js';
import { uploadSnapshot, type Manifest, type SnapshotUpload } from './snapshot-files.js';

/** Bounds the size of `timeline.json`. */
const MAX_ANCESTORS = 10_000;

/** The timeline being written. `timeline` is the last listing plus this process's uploads. */
interface Cursor {
  readonly timeline: Timeline;
  readonly info: TimelineInfo;
  next: Position;
  /** The first entry of the last segment; undefined until there is one. */
  needed: number | undefined;
  /** The snapshot that must be uploaded before the first segment. */
  initial?: LocalSnapshot | undefined;
}

/** The store's state at the last listing. */
export interface Listed {
  readonly timelines: readonly Timeline[];
  readonly date_ms: number | undefined;
}

/** Appends a node's chosen entries to the backup (docs/explanation/continuous-backup.md). */
export class Uploader {
  #cursor: Cursor | undefined;
  /** Set if the current timeline must not be continued. */
  #abandoned: TimelineReason | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  /** The chunks of a snapshot whose upload was interrupted. */
  #partial: SnapshotUpload['uploaded'] = new Map();
  /** The time of the last successful verification by this process, by timeline. */
  readonly verified_ms = new Map<string, number>();
  /** Called after each segment. */
  onProgress: () => void = () => undefined;

  constructor(
    readonly archive: Archive,
    readonly source: UploadSource,
    readonly data_dir: string,
  ) {}

  /** Undefined until the timeline is restorable. */
  get progress(): BackupProgress | undefined {
    if (this.#cursor?.needed === undefined) return undefined;
    const { timeline, info, next, needed } = this.#cursor;
    const verified = timeline.verified.map(({ time_ms }) => time_ms);
    const from_ms = timeline.segments[0]?.first === 0 ? undefined : timeline.snapshots[0]?.time_ms;
    return {
      timeline: timeline.id,
      reason: info.reason,
      started_ms: timeline.started_ms,
      uploaded: next.entry,
      needed,
      from_ms: from_ms ?? timeline.started_ms,
      verified_ms: Math.max(this.verified_ms.get(timeline.id) ?? 0, ...verified),
    };
  }

  /** The uploaded log; undefined until there is one. */
  get current(): { readonly history: History; readonly info: TimelineInfo } | undefined {
    if (this.#cursor === undefined) return undefined;
    const { timeline, info, next } = this.#cursor;
    const path = pathsOf(timeline.segments).find((one) => one.at(-1)?.after === abbreviate(next.hash));
    return path && { history: historyOf(timeline, path), info };
  }

  /** Uploads the entries that are chosen now. */
  upload(): Promise<void> {
    return this.#serial(async () => {
      const { first } = await this.source.state();
      if (this.#cursor !== undefined && this.#cursor.next.entry < first) this.#cursor = undefined;
      if (this.#cursor === undefined) await this.#attach(await this.archive.list());
      await this.#append();
    });
  }

  /** Lists the store and compares it with the log again, which detects deleted objects and a second writer. */
  async relist(): Promise<Listed> {
    const own = this.#cursor?.timeline;
    const known = own?.segments.length;
    // Uploads continue during the listing, which may be long, because responses may wait for them.
    const early = await this.archive.list();
    return this.#serial(async () => {
      const listed = this.#cursor?.timeline === own ? early : await this.archive.list();
      const { segments } = listed.timelines.find(({ id }) => id === own?.id) ?? {};
      const keys = new Set(segments?.map(({ key }) => key));
      for (const added of own?.segments.slice(known) ?? []) if (!keys.has(added.key)) segments?.push(added);
      await this.#attach(listed);
      await this.#append();
      return listed;
    });
  }

  /** Replaces a damaged timeline with a new one. */
  restart(): Promise<Listed> {
    this.#abandoned = 'damaged';
    return this.relist();
  }

  /** Uploads a local snapshot into a timeline. `hash` is the chain hash at its entry. */
  async putSnapshot(
    timeline: Timeline,
    snapshot: LocalSnapshot,
    hash: string,
    previous?: Manifest,
  ): Promise<void> {
    const { archive, source, data_dir } = this;
    const is_initial = timeline.segments.length === 0;
    const time_ms = is_initial ? timeline.started_ms : (await source.state()).time_ms;
    const base = { entry: snapshot.entry, time_ms, hash: abbreviate(hash) };
    const onProgress = (): Promise<void> => source.hold(snapshot.entry);
    await uploadSnapshot({
      archive,
      timeline,
      data_dir,
      snapshot,
      base,
      previous,
      uploaded: this.#partial,
      onProgress,
    });
    this.#partial = new Map();
  }

  #serial<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => undefined);
    return result;
  }

  async #attach({ timelines }: Listed): Promise<void> {
    const found = this.#abandoned ?? (await findResumable(this.archive, this.source, timelines));
    if (typeof found !== 'string') {
      const { history, info, next } = found;
      this.#cursor = { timeline: history.timeline, info, next, needed: history.path.at(-1)?.first };
      return;
    }
    this.#cursor = undefined;
    this.#cursor = await this.#create(found, timelines);
    this.#abandoned = undefined;
  }

  async #create(reason: TimelineReason, timelines: readonly Timeline[]): Promise<Cursor> {
    const { archive, source } = this;
    const { timeline: noted, first } = await source.state();
    // The snapshot precedes the barrier, so the first segment is never empty.
    const initial = await source.snapshot(0, false);
    if (initial === undefined && first > 0)
      throw new Error('the log is compacted, but the node has no snapshot');
    await source.barrier();
    const parent = timelines.find(({ id }) => id === noted)?.id;
    const earlier =
      parent === undefined ? [] : [...((await infoIfIntact(archive, parent))?.ancestors ?? []), parent];
    const ancestors = earlier.filter((id) => timelines.some((one) => one.id === id)).slice(-MAX_ANCESTORS);
    const info = { ...(await source.cluster()), reason, ancestors };
    const timeline = emptyTimeline(newTimelineId((await source.state()).time_ms));
    await archive.putJson(infoKey(timeline.id), info);
    // The chain starts at a secret, so the hashes in names reveal nothing about encrypted entries.
    const next = {
      entry: initial?.entry ?? 0,
      hash: randomBytes(32).toString('hex'),
      time_ms: timeline.started_ms,
    };
    return { timeline, info, next, needed: undefined, initial };
  }

  async #append(): Promise<void> {
    const cursor = this.#cursor;
    if (cursor === undefined) return;
    const { timeline } = cursor;
    const { initial } = cursor;
    if (initial !== undefined)
      await this.putSnapshot(timeline, initial, cursor.next.hash).catch(async (error: unknown) => {
        // The local snapshot is damaged or was deleted, so the next attempt starts from a newer one.
        if (!(error instanceof StoreError) && (await this.source.snapshot(initial.entry, true)))
          this.#cursor = undefined;
        throw error;
      });
    cursor.initial = undefined;
    const { committed } = await this.source.state();
    while (cursor.next.entry < committed) {
      const lines = await readLocal(this.source, cursor.next.entry, committed, SEGMENT_BYTES);
      const { segment, next } = await putSegment(this.archive, timeline.id, cursor.next, lines);
      timeline.segments.push(segment);
      [cursor.next, cursor.needed] = [next, segment.first];
      this.onProgress();
    }
  }
}
