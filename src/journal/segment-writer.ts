import type { Log } from '../common/logging.js';
import { assertInvariant } from '../core/state/invariants.js';
import { segmentHeader, type Stamp } from './format.js';
import type { Recovered } from './recover.js';
import { describeError } from '../common/errors.js';
import { createSegment, segmentPath, type FillPace } from './segment.js';
import { writeFullySync, type Storage, type StorageFile } from './storage.js';

/** Where a group was written. */
export interface Placement {
  readonly segment: number;
  readonly offset: number;
  /** Its sequence number. */
  readonly group: number;
}

/**
 * A failed preallocation is retried after this share of the current segment is written. Freed space is then
 * found in time, and a full disk is not filled with zeros again for every group.
 */
const PREPARED_AGAIN_AFTER = 1 / 16;

/**
 * Pause between two chunks of a preallocation. A segment is ready within half a second, and the disk is free
 * for group commits for almost all of that time.
 */
const PREPARATION_REST_MS = 5;

/**
 * The next segment is preallocated at least this much faster than the current one fills, so that no write
 * waits for it.
 */
const PREPARATION_LEAD = 2;

/** The open next segment, or the reason why preallocation failed. */
type Preparation =
  | { readonly ok: true; readonly file: StorageFile }
  | { readonly ok: false; readonly error: unknown };

/** The current segment is no longer in the data directory, so the next start would not find its records. */
export class DetachedSegmentError extends Error {
  constructor() {
    super(
      'the journal was deleted, moved or replaced while the node was running. If it was moved, move it back. ' +
        'Otherwise replace the member by running "paxosd replace" on another node',
    );
  }
}

export interface JournalSize {
  /** Number of segment files, including the preallocated one. */
  readonly segments: number;
  /** Number of segments that contain groups. */
  readonly begun: number;
  /** Total size of all segments. */
  readonly bytes: number;
}

export interface SegmentWriterOptions {
  readonly storage: Storage;
  readonly directory: string;
  readonly stamp: Stamp;
  readonly segment_bytes: number;
  readonly log: Log;
}

/**
 * Writes groups sequentially, each durable before the next starts, and switches segments when one is full.
 * The next segment is always preallocated: zero-filled, durable and under its final name (spec.md,
 * "Durability"). Starting it therefore takes one write and one flush like any other group, and its existence
 * proves that the previous segment has been written to.
 */
export class SegmentWriter {
  private file: StorageFile;
  private segment: number;
  private end: number;
  private size: number;
  private sequence: number;
  /** Whether a group is being written. It stays set after a failure. */
  private is_writing = false;
  private preparation: Promise<Preparation>;
  /** Whether a group is waiting for the next segment. */
  private is_awaited = false;
  /** The write offset at which the last preallocation failed; undefined if it succeeded or is in progress. */
  private unprepared_at: number | undefined;
  /** The last segment whose preallocation failure was logged as an error. */
  private last_logged_failure = 0;
  /** The first existing segment. */
  private first: number;
  /** The last existing segment. */
  private last: number;
  private total_bytes: number;

  private constructor(
    private readonly options: SegmentWriterOptions,
    recovered: Recovered,
    file: StorageFile,
  ) {
    this.file = file;
    this.segment = recovered.segment;
    this.end = recovered.end;
    this.size = recovered.size;
    this.sequence = recovered.next_sequence;
    const ready = recovered.prepared_bytes !== undefined;
    this.total_bytes = recovered.bytes;
    this.first = recovered.first;
    this.last = recovered.segment + (ready ? 1 : 0);
    this.preparation = this.prepare();
  }

  static async open(options: SegmentWriterOptions, recovered: Recovered): Promise<SegmentWriter> {
    const path = segmentPath(options.directory, recovered.segment);
    return new SegmentWriter(options, recovered, await options.storage.open(path, 'write'));
  }

  /** The location of the next write, for the failure marker. */
  get place(): { readonly file: string; readonly offset: number } {
    return { file: segmentPath(this.options.directory, this.segment), offset: this.end };
  }

  /** Number of durable groups since the journal was created. */
  get groups(): number {
    return this.sequence - 1;
  }

  get used(): JournalSize {
    const begun = this.segment - this.first + 1;
    return { segments: this.last - this.first + 1, begun, bytes: this.total_bytes };
  }

  /**
   * Approximate bytes written after a location. Assumes that the segments are full and of the configured
   * size.
   */
  bytesSince(segment: number, offset: number): number {
    return (this.segment - segment) * this.options.segment_bytes + this.end - offset;
  }

  /**
   * Writes and flushes the group that `finish` builds for the next sequence number. If this rejects, nothing
   * more may be written.
   */
  async write(length: number, finish: (sequence: number) => Buffer): Promise<Placement> {
    assertInvariant(!this.is_writing, 'a group is written only after the previous one is durable');
    this.is_writing = true;
    const group = finish(this.sequence);
    assertInvariant(group.length === length, 'a group is as long as its records');
    if (this.end + length > this.size) return this.writeInNext(group);
    const offset = this.end;
    writeFullySync(this.file, group, offset);
    await this.file.datasync();
    this.requireAtPath();
    this.end = offset + length;
    this.sequence++;
    this.is_writing = false;
    if (
      this.unprepared_at !== undefined &&
      this.end - this.unprepared_at >= this.size * PREPARED_AGAIN_AFTER
    ) {
      this.preparation = this.prepare();
    }
    return { segment: this.segment, offset, group: this.groups };
  }

  /** Writes and flushes of a deleted file succeed, so they alone do not prove that a group is durable. */
  requireAtPath(): void {
    if (this.file.isAtPath?.() === false) throw new DetachedSegmentError();
  }

  /** Starts the next segment. Its header and first group are one write. */
  private async writeInNext(group: Buffer): Promise<Placement> {
    const { stamp, log } = this.options;
    this.is_awaited = true;
    let preparation = await this.preparation;
    if (!preparation.ok) preparation = await this.prepare();
    if (!preparation.ok) throw preparation.error;
    const full = this.file;
    const segment = this.segment + 1;
    const { file } = preparation;
    this.file = file;
    this.segment = segment;
    this.end = 0;
    this.size = file.size;
    const header = segmentHeader(stamp, segment, this.sequence);
    const write = async (): Promise<void> => {
      writeFullySync(file, Buffer.concat([header, group]), 0);
      await file.datasync();
    };
    const steps = [write(), full.close()];
    // After a failure the caller closes the file, so its flush must have ended.
    await Promise.allSettled(steps);
    await Promise.all(steps);
    this.requireAtPath();
    this.end = header.length + group.length;
    // A record larger than a segment extends the file.
    this.total_bytes += Math.max(0, this.end - this.size);
    this.sequence++;
    this.is_writing = false;
    log('debug', 'journal-segment', 'Started a new journal segment.', { segment });
    this.is_awaited = false;
    this.preparation = this.prepare();
    return { segment, offset: header.length, group: this.groups };
  }

  /**
   * Preallocates the next segment. A failure is logged immediately and retried as the current segment fills.
   * It is fatal only if it persists when the segment is needed.
   */
  private async prepare(): Promise<Preparation> {
    const { storage, directory, segment_bytes, log } = this.options;
    const number = this.segment + 1;
    const is_repeated = this.unprepared_at !== undefined;
    this.unprepared_at = undefined;
    try {
      if (this.last < number) {
        await createSegment(storage, directory, number, segment_bytes, [], this.pace());
        this.last = number;
        this.total_bytes += segment_bytes;
      }
      const file = await storage.open(segmentPath(directory, number), 'write');
      if (is_repeated) {
        log('info', 'journal-prepared', 'Preallocated the next journal segment.', { segment: number });
      }
      return { ok: true, file };
    } catch (error) {
      this.unprepared_at = this.end;
      const text =
        'Cannot preallocate the next journal segment; the node will stop when the current one is full. Free disk space.';
      // Preallocation is retried repeatedly, so log only the first failure as an error.
      const level = this.last_logged_failure < number ? 'error' : 'debug';
      this.last_logged_failure = number;
      log(level, 'journal-preparation', text, { segment: number, error: describeError(error) });
      return { ok: false, error };
    }
  }

  /** Paces the preallocation: slowly, but always ahead of the current segment. */
  private pace(): FillPace | undefined {
    const { storage, segment_bytes } = this.options;
    if (storage.rest === undefined) return undefined;
    const begun = this.end;
    const left = Math.max(1, this.size - begun);
    return {
      due: () => {
        const share = this.is_awaited ? 1 : (PREPARATION_LEAD * (this.end - begun)) / left;
        return Math.ceil(Math.min(1, share) * segment_bytes);
      },
      rest: () => storage.rest?.(PREPARATION_REST_MS),
    };
  }

  /** Removes the segments before `segment`, oldest first, so that an interruption leaves no gap. */
  async removeBefore(segment: number): Promise<void> {
    const { storage, directory } = this.options;
    while (this.first < segment) {
      const path = segmentPath(directory, this.first);
      const file = await storage.open(path, 'read');
      const { size } = file;
      await file.close();
      await storage.remove(path);
      this.first++;
      this.total_bytes -= size;
    }
  }

  /** Nothing may be written afterwards. */
  async close(): Promise<void> {
    this.is_awaited = true;
    const preparation = await this.preparation;
    try {
      // If the first write to the next segment failed, its file is already the current one.
      if (preparation.ok && preparation.file !== this.file) await preparation.file.close();
    } finally {
      await this.file.close();
    }
  }
}
