import { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import type { Entry } from '../core/types/ids.js';
import type { JournalSummary } from '../core/types/record.js';

/** A segment that groups were put into. */
export interface SegmentInfo {
  readonly segment: number;
  /** Its first group. */
  readonly group: number;
  /** What all records before that group say. */
  readonly before: JournalSummary;
}

interface Segment extends SegmentInfo {
  /** The highest entry of which it has a record. */
  highest: number;
}

/** What each segment begins with, and how far up in the log it reaches: which of them are needed for its later part. */
export class SegmentIndex {
  readonly #segments: Segment[] = [];

  /** A group was put into a segment. `before`: what all records before it say; copied if need be. */
  note(segment: number, group: number, before: JournalSummary): void {
    if (this.#segments.at(-1)?.segment === segment) return;
    this.#segments.push({ segment, group, before: new JournalSummaryBuilder(before), highest: -1 });
  }

  /** A record of this entry stands in the segment that was noted last. */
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
