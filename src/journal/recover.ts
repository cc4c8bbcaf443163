import type { Log } from '../common/logging.js';
import type { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import type { JournalRecord } from '../core/types/record.js';
import type { Base } from './base.js';
import type { EntryIndex } from './entry-index.js';
import { readFailureMarker, removeFailureMarker } from './failure-marker.js';
import { GROUP_HEADER_BYTES, GroupBuilder, MAX_SEGMENT_HEADER_BYTES } from './format.js';
import { membersOf, stampOf, type Identity } from './identity.js';
import { corruption } from './journal-error.js';
import { describeError } from '../common/errors.js';
import type { SegmentIndex } from './segment-index.js';
import { RecordReader } from './record-reader.js';
import { scanJournal, type ScannedGroup, type ScanResult } from './scan.js';
import {
  createSegment,
  journalPath,
  listSegments,
  removeIfExists,
  segmentPath,
  type Contents,
} from './segment.js';
import { SegmentReader } from './segment-reader.js';
import { writeFully, type Storage } from './storage.js';

export interface ReadOptions {
  readonly storage: Storage;
  readonly directory: string;
  readonly identity: Identity;
  readonly index: EntryIndex;
  readonly base: Base;
  readonly segments: SegmentIndex;
  /** Summary of the records, initially of those before `base`. */
  readonly summary: JournalSummaryBuilder;
  readonly onRecord: (record: JournalRecord) => void;
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
}

export interface RecoverOptions extends ReadOptions {
  readonly segment_bytes: number;
  readonly log: Log;
}

/** Where writing resumes. */
export interface Recovered {
  /** The first segment, and the current one. */
  readonly first: number;
  readonly segment: number;
  /** Offset of the next group. */
  readonly end: number;
  /** Size of the current segment in bytes. */
  readonly size: number;
  readonly next_sequence: number;
  /** Size of a usable next segment that an earlier incarnation preallocated. */
  readonly prepared_bytes: number | undefined;
  /** Total size of all segments. */
  readonly bytes: number;
}

/**
 * Passes every record to `onRecord`, in order (spec.md, "Durability"). When this resolves, those records are
 * durable, and a second recovery would produce the same ones. A crash at any point leaves the journal in its
 * state from before or after recovery.
 */
export async function recoverJournal(options: RecoverOptions): Promise<Recovered> {
  const { storage, directory, log } = options;
  const { leftovers } = await listSegments(storage, directory, options.base.segment);
  for (const path of leftovers) await storage.remove(path);
  const { result, torn_lines } = await readRecords(options);
  const mark = await readFailureMarker(storage, directory);
  const file = segmentPath(directory, result.segment);
  if (result.torn) {
    const { file, offset, reason } = result.torn;
    log('warn', 'journal-torn', 'Discarded a torn, unacknowledged write at the end of the journal.', {
      file,
      offset,
      reason,
    });
  }
  let size = result.size;
  if (result.torn?.file === file || mark !== undefined) {
    size = Math.max(size, options.segment_bytes);
    await copySegment(options, result, torn_lines, size);
    const after = mark === undefined ? 'a crash in mid-write' : mark.trim();
    log('warn', 'journal-copied', 'Copied the valid records of the last segment to a new file.', {
      file,
      after,
    });
  } else {
    await writeLastGroupAgain(options, result);
  }
  const prepared_bytes = await keepPrepared(options, result, mark !== undefined);
  /* Makes the renames and removals of an earlier incarnation durable before anything depends on them. */
  await storage.syncDirectory(journalPath(directory));
  if (mark !== undefined) await removeFailureMarker(storage, directory);
  const others = result.bytes - result.size - (result.prepared?.size ?? 0);
  return {
    ...result,
    first: options.base.segment,
    size,
    prepared_bytes,
    bytes: others + size + (prepared_bytes ?? 0),
  };
}

interface Scanned {
  readonly result: ScanResult;
  /** The valid records of a torn last group. */
  readonly torn_lines: readonly string[];
}

/** Passes every record to `onRecord`, in order, without modifying the journal. */
export async function readRecords(options: ReadOptions): Promise<Scanned> {
  const { storage, directory, identity } = options;
  const reader = new RecordReader(membersOf(identity));
  const groups = scanJournal(storage, directory, stampOf(identity), options.base, options.onProgress);
  let torn_lines: readonly string[] = [];
  for (;;) {
    const next = await groups.next();
    if (next.done) return { result: next.value, torn_lines };
    replayGroup(next.value, reader, options);
    if (next.value.torn) torn_lines = next.value.lines.map(({ text }) => text);
  }
}

function replayGroup(
  group: ScannedGroup,
  reader: RecordReader,
  { index, segments, summary, onRecord }: ReadOptions,
): void {
  const body = group.offset + GROUP_HEADER_BYTES;
  segments.note(group.segment, group.sequence, summary);
  for (const line of group.lines) {
    const { start, end } = line;
    const parsed = reader.read(line);
    if (!parsed.ok) throw corruption(group.file, body + start, parsed.reason);
    const { record } = parsed;
    if (record.verdict === 'accepted' || record.verdict === 'learnt') {
      index.set(record.entry, group.segment, body + start, end - start);
      segments.hold(record.entry);
    }
    summary.add(record);
    try {
      onRecord(record);
    } catch (error) {
      /*
       * All checksums are valid, so a crash did not cause this. The file was assembled from several journals
       * or forged.
       */
      const what = `"${record.verdict}" contradicts earlier records (${describeError(error)})`;
      throw corruption(group.file, body + start, what);
    }
  }
}

/**
 * Replaces the last segment with a new file: its complete groups, the valid records of a torn group under a
 * new header, then zeros. Every record keeps its offset.
 */
async function copySegment(
  { storage, directory }: RecoverOptions,
  result: ScanResult,
  torn_lines: readonly string[],
  bytes: number,
): Promise<void> {
  const file = segmentPath(directory, result.segment);
  const torn_group = torn_lines.length > 0 ? rebuildGroup(torn_lines, result.next_sequence - 1) : undefined;
  const valid_end = result.end - (torn_group?.length ?? 0);
  const contents = readUpTo(storage, file, valid_end, torn_group);
  await createSegment(storage, directory, result.segment, bytes, contents);
}

function rebuildGroup(lines: readonly string[], sequence: number): Buffer {
  const group = new GroupBuilder();
  for (const text of lines) group.append(text);
  return group.finish(sequence);
}

/** Buffer size for the copy. */
const COPY_BYTES = 256 * 1024;

async function* readUpTo(storage: Storage, file: string, end: number, tail: Buffer | undefined): Contents {
  const reader = await SegmentReader.open(storage, file);
  try {
    for (let at = 0; at < end; at += COPY_BYTES) yield await reader.view(at, Math.min(COPY_BYTES, end - at));
  } finally {
    await reader.close();
  }
  if (tail) yield tail;
}

/**
 * Rewrites and flushes the last group before anything relies on it. It may never have reached the disk: the
 * process may have died before the flush, or the flush may have failed without a marker being written, after
 * which the kernel may treat lost pages as clean.
 */
async function writeLastGroupAgain(
  { storage, directory }: RecoverOptions,
  result: ScanResult,
): Promise<void> {
  const file = await storage.open(segmentPath(directory, result.segment), 'write');
  try {
    /* The segment header may have been part of the same write. */
    const start =
      result.last_group && result.last_group.start > MAX_SEGMENT_HEADER_BYTES ? result.last_group.start : 0;
    const bytes = Buffer.alloc(result.end - start);
    const count = await file.read(bytes, start);
    // After a short read, the remaining zeros would be written and mistaken for the end of the journal.
    if (count < bytes.length) throw new Error(`only ${count} of ${bytes.length} bytes could be read again`);
    await writeFully(file, bytes, start);
    await file.datasync();
  } finally {
    await file.close();
  }
}

/**
 * The size of a preallocated segment, if it is usable. Otherwise the file is removed and preallocated again
 * later.
 */
async function keepPrepared(
  { storage, directory, segment_bytes }: RecoverOptions,
  { prepared }: ScanResult,
  distrusted: boolean,
): Promise<number | undefined> {
  if (!prepared) return undefined;
  if (prepared.usable && !distrusted && prepared.size === segment_bytes) return prepared.size;
  await removeIfExists(storage, segmentPath(directory, prepared.number));
  return undefined;
}
