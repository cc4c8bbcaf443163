/**
 * The names of a backup's objects (docs/appendix/formats.md). They contain everything needed to plan a
 * restore, so planning costs one listing.
 */
import { hash as hashOf, randomBytes } from 'node:crypto';
import type { ClusterDescription, TimelineReason } from '../../server/backup/protocol.js';
import { attachmentBytes } from '../../snapshots/attachments.js';
import type { StoredObject } from '../../object-store/object-store.js';

/** Consecutive log entries. */
export interface Segment {
  readonly key: string;
  readonly first: number;
  readonly end: number;
  /**
   * Its last timestamp, or else the time of the preceding segment. If the clock went back, it is the lowest
   * timestamp after such a step. Release 0.4.0 used the highest timestamp.
   */
  readonly time_ms: number;
  /** Its uncompressed size. */
  readonly bytes: number;
  /** The abbreviated chain hashes at `first` and `end`. */
  readonly before: string;
  readonly after: string;
}

/** An attachment, and a log entry that names it. */
export interface LoggedAttachment {
  readonly entry: number;
  readonly name: string;
}

/** A state from which a restore can start: a snapshot's manifest, or the empty state before entry 0. */
export interface Base {
  /** Undefined for the empty state. */
  readonly key: string | undefined;
  readonly entry: number;
  /** All entries below `entry` were chosen before this time. */
  readonly time_ms: number;
  /** The abbreviated chain hash at `entry`. */
  readonly hash: string;
}

/** The contents of `timeline.json`. The facts are those of the cluster that started the timeline. */
export interface TimelineInfo extends ClusterDescription {
  /**
   * Format 1 lacks the optional fields and attachments. Only the cluster that started it continues such a
   * timeline. Format 3 differs from 2 only in that its log may have the owners of files, and format 4 in that
   * it may have keyed requests.
   */
  readonly format: 1 | 2 | 3 | 4;
  readonly reason: TimelineReason;
  /** The timelines that this one continues or was restored from, oldest first. */
  readonly ancestors: readonly string[];
  /** The timeline counts once it has the entries below this one. */
  readonly barrier?: number;
  /** The timelines that this one replaces, each with the end of its log at that time. */
  readonly replaces?: Readonly<Record<string, number>>;
  /**
   * The histories that it replaces, as `TIMELINE.HASH` of their last entry. Retention adds shorter copies of
   * its log.
   */
  readonly heads?: readonly string[];
  /** The timelines that it does not replace, because they had entries that its cluster lacked. */
  readonly rivals?: readonly string[];
  /**
   * From release 0.6.0 on: the log hashes at its barrier, which identify late uploads of the entries before
   * it.
   */
  readonly log_hashes?: readonly number[];
}

/** The objects of one unbroken run of a log. Each list is in log order. */
export interface Timeline {
  readonly id: string;
  readonly started_ms: number;
  /** Undefined if it is missing or damaged, or has not been read. */
  info?: TimelineInfo | undefined;
  readonly segments: Segment[];
  readonly snapshots: Base[];
  /** `entry` is that of the snapshot that uploaded the chunk. */
  readonly chunks: { readonly key: string; readonly entry: number }[];
  /** `bytes` is the uncompressed size. */
  readonly attachments: { readonly key: string; readonly entry: number; readonly bytes: number }[];
  /** `entry` is that of the base that was verified. */
  readonly verified: { readonly key: string; readonly entry: number; readonly time_ms: number }[];
  /** The stored size, as of the listing. */
  bytes: number;
}

const pad = (number: number): string => String(number).padStart(15, '0');

export const abbreviate = (hash: string): string => hash.slice(0, 16);

export const infoKey = (id: string): string => `${id}/timeline.json`;

export function segmentKey(
  id: string,
  { first, end, time_ms, bytes, before, after }: Omit<Segment, 'key'>,
): string {
  return `${id}/log/${pad(first)}-${end}-${time_ms}-${bytes}-${before}-${after}`;
}

export function manifestKey(id: string, { entry, time_ms, hash }: Omit<Base, 'key'>): string {
  return `${id}/snapshots/${pad(entry)}-${time_ms}-${hash}`;
}

/** The name is random, so a deleted chunk's name is never used again. */
export function chunkKey(id: string, entry: number): string {
  return `${id}/data/${pad(entry)}-${randomBytes(12).toString('hex')}`;
}

/** The attachment's name is hashed, because its checksum would reveal something about encrypted contents. */
export function attachmentKey(id: string, { entry, name }: LoggedAttachment): string {
  return `${id}/attachments/${pad(entry)}-${attachmentBytes(name)}-${hashOf('sha256', name).slice(0, 24)}`;
}

export function verifiedKey(id: string, entry: number, time_ms: number): string {
  return `${id}/verified/${pad(entry)}-${time_ms}`;
}

/** An id such as `20270112T093000.000Z-5f3a9c`, which sorts by time. */
export function newTimelineId(time_ms: number): string {
  return `${new Date(time_ms).toISOString().replaceAll(/[-:]/g, '')}-${randomBytes(3).toString('hex')}`;
}

const TIMELINE_ID = /^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-[0-9a-f]{6}$/;

export function emptyTimeline(id: string): Timeline {
  const started_ms = Date.parse(id.replace(TIMELINE_ID, '$1-$2-$3:$4:$5'));
  return { id, started_ms, segments: [], snapshots: [], chunks: [], attachments: [], verified: [], bytes: 0 };
}

/** Groups a listing into timelines, oldest first. Other objects are ignored, and so never deleted. */
export function timelinesOf(objects: readonly StoredObject[]): Timeline[] {
  const timelines = new Map<string, Timeline>();
  for (const { key, bytes } of objects) {
    const [id = ''] = key.split('/', 1);
    if (!TIMELINE_ID.test(id)) continue;
    const timeline = timelines.get(id) ?? emptyTimeline(id);
    timelines.set(id, timeline);
    timeline.bytes += bytes;
    addKey(timeline, key);
  }
  return [...timelines.values()];
}

export function addKey(timeline: Timeline, key: string): void {
  const name = key.slice(timeline.id.length + 1);
  const fields = name.slice(name.indexOf('/') + 1).split('-');
  const [entry = 0, second = 0, time_ms = 0, bytes = 0] = fields.map(Number);
  if (/^log\/(\d{1,15}-){4}[0-9a-f]{16}-[0-9a-f]{16}$/.test(name) && second > entry) {
    const [before = '', after = ''] = fields.slice(4);
    timeline.segments.push({ key, first: entry, end: second, time_ms, bytes, before, after });
  } else if (/^snapshots\/(\d{1,15}-){2}[0-9a-f]{16}$/.test(name)) {
    timeline.snapshots.push({ key, entry, time_ms: second, hash: fields[2] ?? '' });
  } else if (/^data\/\d{15}-[0-9a-f]{24}$/.test(name)) timeline.chunks.push({ key, entry });
  else if (/^attachments\/\d{15}-\d{1,15}-[0-9a-f]{24}$/.test(name)) {
    timeline.attachments.push({ key, entry, bytes: second });
  } else if (/^verified\/\d{15}-\d{1,15}$/.test(name)) {
    timeline.verified.push({ key, entry, time_ms: second });
  }
}
