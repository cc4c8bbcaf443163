import { randomBytes } from 'node:crypto';
import { ATTACHMENTS_FORMAT, KEYS_FORMAT, OWNERS_FORMAT } from '../../core/types/configuration.js';
import { JournalError } from '../../journal/journal-error.js';
import { disk } from '../../journal/storage.js';
import type {
  BackupProgress,
  ClusterDescription,
  LocalSnapshot,
  UploadSource,
} from '../../server/backup/protocol.js';
import { attachmentBytes, readAttachment } from '../../snapshots/attachments.js';
import { StoreError } from '../../object-store/object-store.js';
import { prefetch, type Archive, type Listed } from './archive.js';
import { ATTACHMENT_WINDOW, attachmentsIn, type LoggedLines } from './attachments.js';
import { historyOf, pathsOf, type History } from './history.js';
import {
  abbreviate,
  addKey,
  attachmentKey,
  emptyTimeline,
  infoKey,
  newTimelineId,
  type LoggedAttachment,
  type Timeline,
  type TimelineInfo,
} from './layout.js';
import { readCatalog, type Catalog } from './restore-point.js';
import { planUpload, type NewTimeline, type Resumption } from './resume.js';
import { putSegment, readLocal, SEGMENT_BYTES, type Position } from './segment.js';
import { uploadSnapshot, type Manifest, type SnapshotUpload } from './snapshot-files.js';
import { isComplete, replacing } from './succession.js';

/** Bounds the size of `timeline.json`. */
const MAX_ANCESTORS = 10_000;

/**
 * A segment ends with the attachment that reaches this total, so that a long upload is restorable in steps.
 */
const SEGMENT_ATTACHMENT_BYTES = 32 << 20;

/** The timeline being written. `timeline` is the last listing plus this process's uploads. */
interface Cursor {
  readonly timeline: Timeline;
  readonly rivals: readonly string[];
  /** For a timeline of format 1: its description in format 2. */
  raised?: TimelineInfo | undefined;
  next: Position;
  /** The first entry of the last segment; undefined until the timeline is complete. */
  needed: number | undefined;
  /** The snapshot that must be uploaded before the first segment. */
  initial?: LocalSnapshot | undefined;
}

/** Appends a node's chosen entries to the backup (docs/design/backup.md). */
export class Uploader {
  #cursor: Cursor | undefined;
  /** Set if the current timeline must not be continued. */
  #is_damaged = false;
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
    const { timeline, next, needed } = this.#cursor;
    // The order of the log decides, because the clock of an earlier verification may have been ahead.
    const verified_ms = this.verified_ms.get(timeline.id) ?? timeline.verified.at(-1)?.time_ms ?? 0;
    const from_ms = timeline.segments[0]?.first === 0 ? undefined : timeline.snapshots[0]?.time_ms;
    return {
      timeline: timeline.id,
      reason: timeline.info?.reason ?? '',
      started_ms: timeline.started_ms,
      uploaded: next.entry,
      needed,
      from_ms: from_ms ?? timeline.started_ms,
      verified_ms,
    };
  }

  /** Why a restore would not choose this cluster's timeline by itself; empty if it would. */
  get conflict(): string {
    const [rival, ...more] = this.#cursor?.rivals ?? [];
    if (rival === undefined) return '';
    const others = more.length > 0 ? `, like ${more.length} more,` : '';
    return (
      `a restore needs --timeline: timeline ${rival}${others} may have writes that this cluster lacks. ` +
      'Compare the two, then restore that ' +
      'timeline, or stop its cluster and move its directory out of the store'
    );
  }

  /** The uploaded log; undefined until the timeline is restorable. */
  get current(): { readonly history: History } | undefined {
    if (this.#cursor?.needed === undefined) return undefined;
    const { timeline, next } = this.#cursor;
    const path = pathsOf(timeline.segments).find((one) => one.at(-1)?.after === abbreviate(next.hash));
    return path && { history: historyOf(timeline, path) };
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

  /**
   * Lists the store and compares it with the log again, which detects deleted objects and a second writer.
   */
  async relist(): Promise<Catalog> {
    const own = this.#cursor?.timeline;
    const known = own?.segments.length;
    // Uploads continue during the listing, which may be long, because responses may wait for them.
    const early = await this.archive.list();
    return this.#serial(async () => {
      const listed = this.#cursor?.timeline === own ? early : await this.archive.list();
      const { segments } = listed.timelines.find(({ id }) => id === own?.id) ?? {};
      const keys = new Set(segments?.map(({ key }) => key));
      for (const added of own?.segments.slice(known) ?? []) if (!keys.has(added.key)) segments?.push(added);
      const catalog = await this.#attach(listed);
      await this.#append();
      return catalog;
    });
  }

  /** Replaces a damaged timeline with a new one. */
  restart(): Promise<Catalog> {
    this.#is_damaged = true;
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

  async #attach(listed: Listed, may_ask = true): Promise<Catalog> {
    const { archive, source } = this;
    const catalog = await readCatalog(archive, listed);
    const plan = await planUpload(archive, source, catalog, this.#is_damaged).catch((error: unknown) => {
      // Only a failed request leaves the timeline as trustworthy as it was.
      if (!(error instanceof StoreError)) this.#cursor = undefined;
      throw error;
    });
    if ('reason' in plan) this.#cursor = undefined;
    if ('reason' in plan && plan.wanted !== undefined && may_ask) {
      await source.delegate(plan.wanted);
      return this.#attach(await archive.list(), false);
    }
    this.#cursor = await ('reason' in plan ? this.#create(plan, catalog) : this.#resume(plan, catalog));
    this.#is_damaged = false;
    return catalog;
  }

  async #resume({ history, next, rivals }: Resumption, { timelines }: Catalog): Promise<Cursor> {
    const { timeline, path } = history;
    const { id, info } = timeline;
    const cursor: Cursor = {
      timeline,
      rivals,
      next,
      needed: isComplete(history) ? path.at(-1)?.first : undefined,
    };
    if (info?.format !== 1) return cursor;
    const replaced = timelines.filter((one) => one.id !== id && !rivals.includes(one.id));
    cursor.raised = { ...info, format: 2, ...replacing(replaced), rivals };
    // Release 0.4.0 would restore this cluster's entries with the description of the first cluster.
    const cluster = await this.source.cluster();
    if (info.origin !== cluster.origin) await this.#raiseFormat(cursor, cluster);
    return cursor;
  }

  async #create({ reason, parent, rivals }: NewTimeline, { timelines, latest }: Catalog): Promise<Cursor> {
    const { archive, source } = this;
    const { first } = await source.state();
    // The snapshot precedes the barrier, so the first segment is never empty.
    const initial = await source.snapshot(0, false);
    if (initial === undefined && first > 0) {
      throw new Error('the log is compacted, but the node has no snapshot');
    }
    await source.barrier(latest.find((one) => one.timeline === parent)?.end ?? 0);
    const { committed: barrier, time_ms } = await source.state();
    const earlier = parent === undefined ? [] : [...(parent.info?.ancestors ?? []), parent.id];
    const ancestors = earlier.filter((id) => timelines.some((one) => one.id === id)).slice(-MAX_ANCESTORS);
    const cluster = await source.cluster();
    const info: TimelineInfo = {
      format: timelineFormatFor(cluster),
      ...cluster,
      reason,
      ancestors,
      barrier,
      ...replacing(timelines.filter(({ id }) => !rivals.includes(id))),
      rivals,
      log_hashes: await source.logHashes(),
    };
    const timeline = { ...emptyTimeline(newTimelineId(time_ms)), info };
    await archive.putJson(infoKey(timeline.id), info);
    // The chain starts at a secret, so the hashes in names reveal nothing about encrypted entries.
    const next = { entry: initial?.entry ?? 0, hash: randomBytes(32).toString('hex'), time_ms: 0 };
    return { timeline, rivals, next, needed: undefined, initial };
  }

  async #append(): Promise<void> {
    const cursor = this.#cursor;
    if (cursor === undefined) return;
    const { timeline } = cursor;
    const { initial } = cursor;
    if (initial !== undefined) {
      await this.putSnapshot(timeline, initial, cursor.next.hash).catch(async (error: unknown) => {
        // The local snapshot is damaged or was deleted, so the next attempt starts from a newer one.
        if (!(error instanceof StoreError) && (await this.source.snapshot(initial.entry, true))) {
          this.#cursor = undefined;
        }
        throw error;
      });
    }
    cursor.initial = undefined;
    const { committed } = await this.source.state();
    while (cursor.next.entry < committed) {
      const first = cursor.next.entry;
      const batch = await readLocal(this.source, first, committed, SEGMENT_BYTES);
      const cluster = await this.source.cluster();
      const { lines, attachments } = limitAttachments({ first, lines: batch, cluster });
      // An earlier release would skip the chunks that it cannot read, and restore an older state.
      if ((cluster.log_format ?? 0) >= ATTACHMENTS_FORMAT) await this.#raiseFormat(cursor, cluster);
      const log_hash = await this.source.logHash(first + lines.length, this.progress?.uploaded ?? 0);
      const description = { ...cluster, log_hash };
      await this.#putAttachments(cursor, attachments);
      const { segment, next } = await putSegment(this.archive, timeline.id, cursor.next, lines, description);
      timeline.segments.push(segment);
      cursor.next = next;
      if (next.entry >= (timeline.info?.barrier ?? 0)) cursor.needed = segment.first;
      this.onProgress();
    }
    if (initial !== undefined) await this.source.release(initial.entry);
  }

  /** Resolves when the store has all of them. Those of an interrupted attempt are not uploaded again. */
  async #putAttachments({ timeline }: Cursor, attachments: readonly LoggedAttachment[]): Promise<void> {
    const [first] = attachments;
    if (first === undefined) return;
    const stored = new Set(
      timeline.attachments.filter(({ entry }) => entry >= first.entry).map(({ key }) => key),
    );
    const put = async (attachment: LoggedAttachment): Promise<void> => {
      const key = attachmentKey(timeline.id, attachment);
      if (stored.has(key)) return;
      await this.archive.put(key, await this.#readAttachment(attachment));
      addKey(timeline, key);
    };
    const puts = prefetch(attachments, ATTACHMENT_WINDOW, put);
    while ((await puts.next()).done !== true);
  }

  /** If no member has it intact, the next attempt starts a timeline from a snapshot that covers its entry. */
  async #readAttachment({ entry, name }: LoggedAttachment): Promise<Buffer> {
    const { source, data_dir } = this;
    const read = (): Promise<Buffer> => readAttachment(disk, data_dir, name);
    try {
      return await read().catch(() => source.repair().then(read));
    } catch (error) {
      const is_lost =
        error instanceof JournalError && error.code !== 'unreadable' && entry >= (await source.state()).first;
      if (is_lost && (await source.snapshot(entry, true))) {
        this.#cursor = undefined;
        this.#is_damaged = true;
      }
      throw error;
    }
  }

  async #raiseFormat(cursor: Cursor, cluster: ClusterDescription): Promise<void> {
    const { timeline } = cursor;
    const format = timelineFormatFor(cluster);
    if (timeline.info === undefined || timeline.info.format >= format) return;
    const raised = { ...(cursor.raised ?? timeline.info), format };
    await this.archive.putJson(infoKey(timeline.id), raised);
    timeline.info = raised;
    cursor.raised = undefined;
  }
}

function timelineFormatFor({ log_format = 0 }: ClusterDescription): 2 | 3 | 4 {
  if (log_format >= KEYS_FORMAT) return 4;
  return log_format >= OWNERS_FORMAT ? 3 : 2;
}

/** Returns the lines that fit into one segment, with their attachments. */
function limitAttachments(batch: LoggedLines): { lines: readonly string[]; attachments: LoggedAttachment[] } {
  const attachments: LoggedAttachment[] = [];
  let bytes = 0;
  for (const attachment of attachmentsIn(batch)) {
    attachments.push(attachment);
    bytes += attachmentBytes(attachment.name);
    if (bytes >= SEGMENT_ATTACHMENT_BYTES) {
      return { lines: batch.lines.slice(0, attachment.entry + 1 - batch.first), attachments };
    }
  }
  return { lines: batch.lines, attachments };
}
