import { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import type { Entry } from '../core/types/ids.js';
import type { JournalSummary } from '../core/types/record.js';

/** A segment that contains groups. */
export interface SegmentInfo {
  readonly segment: number;
  /** Its first group. */
  readonly group: number;
  /** Summary of all records before that group. */
  readonly before: JournalSummary;
}

interface Segment extends SegmentInfo {
  /** The highest entry for which it has a record. */
  highest: number;
}

/**
 * Tracks the first group and the highest entry of each segment, to determine which segments compaction must
 * keep.
 */
export class SegmentIndex {
  readonly #segments: Segment[] = [];

  /**
   * Records that a group was written to a segment. `before` summarizes the earlier records and is copied if
   * it is needed.
   */
  note(segment: number, group: number, before: JournalSummary): void {
    if (this.#segments.at(-1)?.segment === segment) return;
    this.#segments.push({ segment, group, before: new JournalSummaryBuilder(before), highest: -1 });
  }

  /** Records that the latest segment contains a record of this entry. */
  hold(entry: Entry): void {
    const last = this.#segments.at(-1);
    if (last !== undefined && entry > last.highest) last.highest = entry;
  }

  /** The first segment that has a record of `entry` or a later one; the last segment if none has. */
  neededFrom(entry: Entry): SegmentInfo | undefined {
    return this.#segments.find(({ highest }) => highest >= entry) ?? this.#segments.at(-1);
  }

  forgetBefore(segment: number): void {
    const kept = this.#segments.findIndex((one) => one.segment >= segment);
    if (kept > 0) this.#segments.splice(0, kept);
  }
}
