import { segmentHeader, type Stamp } from './format.js';
import type { Log } from './log.js';
import type { Recovered } from './recover.js';
import { describeError } from '../common/errors.js';
import { createSegment, segmentPath, type FillPace } from './segment.js';
import { writeFullySync, type Storage, type StorageFile } from './storage.js';

/** Where a group was put. */
export interface Placement {
  readonly segment: number;
  readonly offset: number;
  /** Its sequence number. */
  readonly group: number;
}

/**
 * How much of a segment is written, at least, until a preparation that failed is tried again: a part of it, so that
 * room that was made is found in time, and a full disk isn't filled with zeros at every group.
 */
const PREPARED_AGAIN_AFTER = 1 / 16;

/**
 * How long its preparation rests between two parts: a segment is ready within half a second, of which the disk belongs
 * to the groups that are written meanwhile nearly all the time.
 */
const PREPARATION_REST_MS = 5;

/** How much faster the next segment is prepared, at least, than this one is filled: nobody is to wait for it. */
const PREPARATION_LEAD = 2;

/** The next segment, open, or why it couldn't be prepared. */
type Preparation =
  | { readonly ok: true; readonly file: StorageFile }
  | { readonly ok: false; readonly error: unknown };

export interface JournalSize {
  /** Files, the one that is prepared for the next change among them. */
  readonly segments: number;
  /** Those that groups have been written to. */
  readonly begun: number;
  /** What all files take. */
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
 * Writes groups one behind the other, each durable before the next is begun, and changes to the next segment when
 * one is full. The next segment is always prepared ahead: zero-filled, durable, and under its name
 * (spec.md, "Durability"). So beginning it takes one write and one flush, like any other group, and its presence
 * proves that the one before it has been written to.
 */
export class SegmentWriter {
  private file: StorageFile;
  private segment: number;
  private end: number;
  private size: number;
  private sequence: number;
  private preparation: Promise<Preparation>;
  /** Whether a group waits for the next segment. */
  private hurried = false;
  /** Where groups went when the last preparation failed; undefined if it didn't, or is under way. */
  private unprepared_at: number | undefined;
  /** The last segment of which it was said that it can't be prepared. */
  private last_logged_failure = 0;
  /** The first segment that is there. */
  private first: number;
  /** The last one that is there. */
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

  /** Where the next write goes, for the mark that a failed one leaves. */
  get place(): { readonly file: string; readonly offset: number } {
    return { file: segmentPath(this.options.directory, this.segment), offset: this.end };
  }

  /** Those that are durable, from the first segment on. */
  get groups(): number {
    return this.sequence - 1;
  }

  /** All files, how many of them have been begun, and their bytes. */
  get used(): JournalSize {
    const begun = this.segment - this.first + 1;
    return { segments: this.last - this.first + 1, begun, bytes: this.total_bytes };
  }

  /** What was written behind a place, about: segments are taken for full, and for as long as new ones are. */
  bytesSince(segment: number, offset: number): number {
    return (this.segment - segment) * this.options.segment_bytes + this.end - offset;
  }

  /**
   * Writes the group that `finish` completes for its sequence number and makes it durable. Rejects when that fails;
   * nothing may be written any more then.
   */
  async write(length: number, finish: (sequence: number) => Buffer): Promise<Placement> {
    const group = finish(this.sequence);
    if (this.end + length > this.size) return this.writeInNext(group);
    const offset = this.end;
    writeFullySync(this.file, group, offset);
    await this.file.datasync();
    this.end = offset + length;
    this.sequence++;
    if (
      this.unprepared_at !== undefined &&
      this.end - this.unprepared_at >= this.size * PREPARED_AGAIN_AFTER
    ) {
      this.preparation = this.prepare();
    }
    return { segment: this.segment, offset, group: this.groups };
  }

  /** Begins the next segment: its header and its first group are one write. */
  private async writeInNext(group: Buffer): Promise<Placement> {
    const { stamp, log } = this.options;
    this.hurried = true;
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
    await Promise.all([write(), full.close()]);
    this.end = header.length + group.length;
    // A record that is larger than a whole segment makes it longer.
    this.total_bytes += Math.max(0, this.end - this.size);
    this.sequence++;
    log('debug', 'journal-segment', 'Started a new journal segment.', { segment });
    this.hurried = false;
    this.preparation = this.prepare();
    return { segment, offset: header.length, group: this.groups };
  }

  /**
   * Makes the segment behind the present one. A failure is told at once, and tried again as this one fills; it counts
   * when it is still there in the moment in which that segment is needed.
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
      if (is_repeated)
        log('info', 'journal-prepared', 'Preallocated the next journal segment.', { segment: number });
      return { ok: true, file };
    } catch (error) {
      this.unprepared_at = this.end;
      const text =
        'Cannot preallocate the next journal segment; the node will stop when the current one is full. Free disk space.';
      // It is tried again and again while this segment fills: one line says so.
      const level = this.last_logged_failure < number ? 'error' : 'debug';
      this.last_logged_failure = number;
      log(level, 'journal-preparation', text, { segment: number, error: describeError(error) });
      return { ok: false, error };
    }
  }

  /** How the next segment is filled: ahead of this one, and otherwise at leisure. */
  private pace(): FillPace | undefined {
    const { storage, segment_bytes } = this.options;
    if (storage.rest === undefined) return undefined;
    const begun = this.end;
    const left = Math.max(1, this.size - begun);
    return {
      due: () => {
        const share = this.hurried ? 1 : (PREPARATION_LEAD * (this.end - begun)) / left;
        return Math.ceil(Math.min(1, share) * segment_bytes);
      },
      rest: () => storage.rest?.(PREPARATION_REST_MS),
    };
  }

  /** Removes the segments before one, the oldest first, so that an interruption leaves no gap. */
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

  /** Nothing is written after this. */
  async close(): Promise<void> {
    this.hurried = true;
    const preparation = await this.preparation;
    // A segment that couldn't be begun is the present one already.
    if (preparation.ok && preparation.file !== this.file) await preparation.file.close();
    await this.file.close();
  }
}
