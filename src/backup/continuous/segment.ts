/**
 * A segment is a line with the chain hash before its first entry, then one line per entry:
 * `[id, no, noset, value]`. The hash after an entry is the SHA-256 of the hash before it and its line. The
 * cluster's description follows the last line break, where release 0.4.0 ignores it.
 */
import { hash } from 'node:crypto';
import { NO_REQUEST, type Decree, type Request } from '../../core/types/decree.js';
import type { ClientId, RequestNumber } from '../../core/types/ids.js';
import type { ClusterDescription, UploadSource } from '../../server/backup/protocol.js';
import { timestampOf } from '../../server/backup/timestamp.js';
import type { Archive } from './archive.js';
import { DamagedObject } from './envelope.js';
import { abbreviate, segmentKey, type Segment } from './layout.js';

/** A segment ends with the batch that reaches this size. */
export const SEGMENT_BYTES = 4 << 20;

/** A point in a timeline's log. */
export interface Position {
  readonly entry: number;
  readonly hash: string;
  /** The `time_ms` of the preceding segment. */
  readonly time_ms: number;
}

export interface SegmentContents {
  readonly segment: Segment;
  /** The chain hashes at its start and its end. */
  readonly before: string;
  readonly after: string;
  readonly lines: readonly string[];
  /** The cluster that uploaded it; undefined if that ran release 0.4.0. */
  readonly cluster: ClusterDescription | undefined;
}

export function lineOfDecree({ id, no, noset, value }: Decree): string {
  return JSON.stringify([id, no, Number(noset), value]);
}

export function decreeOfLine(line: string): Decree {
  const [id, no, noset, value] = JSON.parse(line) as [ClientId, RequestNumber, number, string];
  return { id, no, noset: noset === 1, value };
}

export function timeOfLine(line: string): number | undefined {
  return line.startsWith('[0,0,0,') ? timestampOf(decreeOfLine(line)) : undefined;
}

export function chain(before: string, lines: readonly string[]): string {
  return lines.reduce((last, line) => hash('sha256', last + line), before);
}

/** The chain hash at an entry in the segment, or at its end. */
export function hashAt({ segment, before, lines }: SegmentContents, entry: number): string {
  return chain(before, lines.slice(0, entry - segment.first));
}

/** Whether a log with these log hashes is proven to contain the entries of a segment, and all before them. */
export function isCoveredBy({ cluster }: SegmentContents, log_hashes: readonly number[]): boolean {
  return cluster?.log_hash !== undefined && log_hashes.includes(cluster.log_hash);
}

/** See `Segment.time_ms`. */
function timeOfSegment(previous_ms: number, lines: readonly string[]): number {
  let last_ms = previous_ms;
  let lowest_ms = Infinity;
  for (const time_ms of lines.flatMap((line) => timeOfLine(line) ?? [])) {
    if (time_ms < last_ms) lowest_ms = Math.min(lowest_ms, time_ms);
    last_ms = time_ms;
  }
  return Math.min(last_ms, lowest_ms);
}

/** Uploads the entries that follow `start`. Resolves when the store has acknowledged them. */
export async function putSegment(
  archive: Archive,
  timeline: string,
  start: Position,
  lines: readonly string[],
  cluster: ClusterDescription | undefined,
): Promise<{ readonly segment: Segment; readonly next: Position }> {
  const after = chain(start.hash, lines);
  const description = cluster === undefined ? '' : JSON.stringify(cluster);
  const body = Buffer.from(`${start.hash}\n${lines.join('\n')}\n${description}`);
  const fields = {
    first: start.entry,
    end: start.entry + lines.length,
    time_ms: timeOfSegment(start.time_ms, lines),
    bytes: body.length - Buffer.byteLength(description),
    before: abbreviate(start.hash),
    after: abbreviate(after),
  };
  const segment = { key: segmentKey(timeline, fields), ...fields };
  await archive.put(segment.key, body);
  return { segment, next: { entry: fields.end, hash: after, time_ms: fields.time_ms } };
}

/** Downloads a segment and verifies it against its name. */
export async function getSegment(archive: Archive, segment: Segment): Promise<SegmentContents> {
  const [first_line = '', ...lines] = (await archive.get(segment.key)).toString().split('\n');
  // The hash outlives the lines, so it is copied: V8 retains a whole text while a substring of it is in use.
  const before = Buffer.from(first_line).toString();
  const description = lines.pop();
  const after = chain(before, lines);
  const is_intact =
    abbreviate(before) === segment.before &&
    abbreviate(after) === segment.after &&
    lines.length === segment.end - segment.first;
  if (!is_intact) throw new DamagedObject(segment.key, 'does not match the hashes in its name');
  const cluster = description ? (JSON.parse(description) as ClusterDescription) : undefined;
  return { segment, before, after, lines, cluster };
}

/** A LogResponse without its zero fields. The node has checked and encoded it, so it needs no validation. */
interface LocalEntry {
  readonly entry?: number;
  readonly request?: Partial<Request>;
  readonly value?: string;
}

/** Reads the node's entries in [`first`, `end`), or as many as reach `max_bytes`. */
export async function readLocal(
  source: Pick<UploadSource, 'read'>,
  first: number,
  end: number,
  max_bytes = Infinity,
): Promise<string[]> {
  const lines: string[] = [];
  for (let bytes = 0; first + lines.length < end && bytes < max_bytes;) {
    const batch = await source.read(first + lines.length, end);
    for (const text of new TextDecoder().decode(batch).trimEnd().split('\n')) {
      const { entry = 0, request = {}, value = '' } = JSON.parse(text) as LocalEntry;
      const { id = NO_REQUEST.id, no = NO_REQUEST.no, noset = false } = request;
      if (entry !== first + lines.length) {
        throw new Error(`cannot read entry ${first + lines.length} from the journal`);
      }
      lines.push(lineOfDecree({ id, no, noset, value }));
    }
    bytes += batch.length;
  }
  return lines;
}
