import type { Base } from './base.js';
import {
  differenceOfHeader,
  GROUP_HEADER_BYTES,
  GROUP_MARK,
  GROUP_MARK_AT,
  hasZeroSector,
  isCutShort,
  isZero,
  MAX_RECORD_BYTES,
  MAX_SEGMENT_HEADER_BYTES,
  parseGroupHeader,
  segmentHeader,
  splitGroup,
  type HeaderDifference,
  type RecordLine,
  type Stamp,
  type GroupRange,
} from './format.js';
import { corruption, JournalError } from './journal-error.js';
import { SegmentReader } from './segment-reader.js';
import { emptied, listSegments, segmentPath } from './segment.js';
import type { Storage } from './storage.js';

/**
 * A group read by `scanJournal`. The scan uses bounded memory, distinguishes torn writes from damage, and
 * modifies nothing (spec.md, "Durability"). Recovery and `printJournal` both use it.
 */

export interface ScannedGroup {
  readonly segment: number;
  readonly file: string;
  /** File offset of the group header. */
  readonly offset: number;
  readonly sequence: number;
  /** Its valid records, at least one, with offsets from the end of the header. */
  readonly lines: readonly RecordLine[];
  /** The offset after the last valid record, where the next group starts. */
  readonly end: number;
  /** Whether a crash tore this group after its last valid record. */
  readonly torn: boolean;
}

/** A write that a crash tore. It was never acknowledged. */
export interface Torn {
  readonly file: string;
  readonly offset: number;
  readonly reason: string;
  /** Whether it reaches past the end of the file. Segments are preallocated, so a crash rarely causes that. */
  readonly is_truncated: boolean;
}

export interface ScanResult {
  /** The last segment that contains groups, or the first segment if none does. */
  readonly segment: number;
  /** Offset of the next group in that segment. */
  readonly end: number;
  /** Size of that segment in bytes. */
  readonly size: number;
  readonly next_sequence: number;
  readonly torn: Torn | undefined;
  /** The file range of the last group; undefined if the last segment has none. */
  readonly last_group: GroupRange | undefined;
  /** A segment that is preallocated and unused, or whose first write was torn. */
  readonly prepared: { readonly number: number; readonly usable: boolean; readonly size: number } | undefined;
  /** Total size of all segments. */
  readonly bytes: number;
}

/** A range that should contain a valid header or record but does not. */
interface BadRange extends GroupRange {
  /** The end of its group; undefined if the group header itself is invalid. */
  readonly group_end: number | undefined;
  readonly reason: string;
}

interface Position {
  segment: number;
  end: number;
  size: number;
  next_sequence: number;
  torn: Torn | undefined;
  last_group: GroupRange | undefined;
}

/** Buffer size for searching the data after a bad range. */
const SEARCH_BYTES = 64 * 1024;

/**
 * Yields every group in order, and throws a JournalError at the first damage. `onProgress` receives the bytes
 * read so far and the total.
 */
export async function* scanJournal(
  storage: Storage,
  directory: string,
  stamp: Stamp,
  { segment, group }: Pick<Base, 'segment' | 'group'>,
  onProgress?: (done: number, total: number) => void,
): AsyncGenerator<ScannedGroup, ScanResult> {
  const scan = new Scan(storage, directory, stamp, segment, group);
  return yield* scan.run(onProgress);
}

class Scan {
  /** The last segment. */
  private last = 0;
  private readonly at: Position;
  private prepared: ScanResult['prepared'];

  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly stamp: Stamp,
    /** The first segment, and its first group. */
    private readonly first: number,
    group: number,
  ) {
    this.at = {
      segment: first,
      end: 0,
      size: 0,
      next_sequence: group,
      torn: undefined,
      last_group: undefined,
    };
  }

  async *run(onProgress?: (done: number, total: number) => void): AsyncGenerator<ScannedGroup, ScanResult> {
    this.last = (await listSegments(this.storage, this.directory, this.first)).last;
    const sizes = await this.sizes();
    const total = sizes.reduce((sum, size) => sum + size, 0);
    let before = 0;
    for (let number = this.first; number <= this.last; number++) {
      const reader = await this.open(number);
      try {
        for await (const group of this.segment(reader, number)) {
          yield group;
          onProgress?.(before + group.end, total);
        }
      } finally {
        await reader.close();
      }
      before += sizes[number - this.first] ?? 0;
      onProgress?.(before, total);
    }
    return { ...this.at, prepared: this.prepared, bytes: total };
  }

  private async sizes(): Promise<number[]> {
    const sizes: number[] = [];
    for (let number = this.first; number <= this.last; number++) {
      const reader = await this.open(number);
      sizes.push(reader.size);
      await reader.close();
    }
    return sizes;
  }

  private open(number: number): Promise<SegmentReader> {
    return SegmentReader.open(this.storage, segmentPath(this.directory, number));
  }

  private async *segment(reader: SegmentReader, number: number): AsyncGenerator<ScannedGroup, void> {
    const header = await this.readHeader(reader, number);
    if (header === undefined) return;
    Object.assign(this.at, { segment: number, end: header, size: reader.size, last_group: undefined });
    for (;;) {
      const group = await this.readGroup(reader, number);
      if (!group) return;
      if (group.lines.length > 0) yield group;
      if (group.torn) return;
    }
  }

  /** Returns the offset of the first group; undefined for a preallocated segment that is unused. */
  private async readHeader(reader: SegmentReader, number: number): Promise<number | undefined> {
    if (reader.size === 0) throw emptied(reader.path);
    const sequence = this.at.next_sequence;
    const expected = segmentHeader(this.stamp, number, sequence);
    for (;;) {
      const bytes = await reader.view(0, MAX_SEGMENT_HEADER_BYTES);
      if (bytes.subarray(0, expected.length).equals(expected)) return expected.length;
      const difference = differenceOfHeader(bytes, this.stamp, number, sequence);
      if (difference.kind !== 'damaged') throw this.misplaced(reader.path, difference);
      const blank = isZero(bytes) && (await reader.firstNonZero(0)) === undefined;
      if (!blank && (await reader.changed(0, MAX_SEGMENT_HEADER_BYTES))) continue;
      const reason = blank ? 'the segment is blank' : 'the header of the segment is damaged';
      /*
       * Only the last header can be torn. The first was durable before the identity file, and every other
       * before the next segment got its name.
       */
      if (number === this.first || number < this.last) throw corruption(reader.path, 0, reason);
      if (!blank) {
        const bad = { start: 0, end: expected.length, group_end: undefined, reason };
        await this.requireTorn(reader, number, sequence - 1, bad);
      }
      this.prepared = { number, usable: blank, size: reader.size };
      return undefined;
    }
  }

  private misplaced(file: string, difference: Exclude<HeaderDifference, { kind: 'damaged' }>): JournalError {
    if (difference.kind === 'groups-missing') {
      const { segment, end, next_sequence } = this.at;
      const what = `groups ${next_sequence} to ${difference.first - 1} are missing; ${file} continues after them`;
      return corruption(segmentPath(this.directory, segment), end, what);
    }
    const message = `${file} doesn't belong here: ${difference.reason}. Restore this node's own file, unchanged.`;
    return new JournalError('foreign', message, file, 0);
  }

  /** The next group; undefined at the end of the segment's data. */
  private async readGroup(reader: SegmentReader, number: number): Promise<ScannedGroup | undefined> {
    const offset = this.at.end;
    const sequence = this.at.next_sequence;
    for (;;) {
      const head = await reader.view(offset, GROUP_HEADER_BYTES);
      const header = parseGroupHeader(head);
      if (header && header.sequence !== sequence) {
        const what = `group ${header.sequence} was found where group ${sequence} was expected`;
        throw corruption(reader.path, offset, what);
      }
      if (!header) {
        if (isZero(head) && (await reader.firstNonZero(offset)) === undefined) return undefined;
        if (await reader.changed(offset, GROUP_HEADER_BYTES)) continue;
        const reason = `the header of group ${sequence} is damaged`;
        const bad = { start: offset, end: offset + GROUP_HEADER_BYTES, group_end: undefined, reason };
        await this.requireTorn(reader, number, sequence, bad);
        return this.tornGroup(number, reader.path, offset, offset, []);
      }
      const start = offset + GROUP_HEADER_BYTES;
      const bytes = await reader.view(start, header.bytes);
      const { lines, bad } = splitGroup(bytes, header);
      const end = start + (bad ? bad.start : header.bytes);
      if (bad) {
        if (await reader.changed(start, header.bytes)) continue;
        const reason = `record ${lines.length + 1} of group ${sequence} is damaged`;
        const place = { start: end, end: start + bad.end, group_end: start + header.bytes, reason };
        await this.requireTorn(reader, number, sequence, place);
        return this.tornGroup(number, reader.path, offset, end, lines);
      }
      const group = { segment: number, file: reader.path, offset, sequence, lines, end, torn: false };
      Object.assign(this.at, { end, next_sequence: sequence + 1, last_group: { start: offset, end } });
      return group;
    }
  }

  /** The remains of a torn last group: its leading `lines`, possibly none. */
  private tornGroup(
    segment: number,
    file: string,
    offset: number,
    end: number,
    lines: readonly RecordLine[],
  ): ScannedGroup {
    const sequence = this.at.next_sequence;
    if (lines.length > 0) {
      const last_group = { start: offset, end };
      Object.assign(this.at, { end, next_sequence: sequence + 1, last_group });
    }
    return { segment, file, offset, sequence, lines, end, torn: true };
  }

  /** Records the bad range as a torn write, or throws if it is damage. */
  private async requireTorn(
    reader: SegmentReader,
    number: number,
    sequence: number,
    bad: BadRange,
  ): Promise<void> {
    const later_write = await this.findLaterWrite(reader, sequence, bad);
    if (later_write !== undefined) {
      const what = `${bad.reason}, and later writes follow it, at offset ${later_write}`;
      throw corruption(reader.path, bad.start, what);
    }
    await this.requireNothingAfter(number, corruption(reader.path, bad.start, bad.reason));
    if (!(await this.looksTorn(reader, bad))) {
      throw corruption(reader.path, bad.start, `${bad.reason}, and the damage is not a torn write`);
    }
    const is_truncated = (bad.group_end ?? bad.end) > reader.size;
    this.at.torn = { file: reader.path, offset: bad.start, reason: bad.reason, is_truncated };
  }

  private async looksTorn(reader: SegmentReader, bad: BadRange): Promise<boolean> {
    const length = (bad.group_end ?? bad.end) - bad.start;
    const bytes = await reader.view(bad.start, length);
    const range = { start: 0, end: bad.end - bad.start };
    if (hasZeroSector(bytes, bad.start, range)) return true;
    if (!isCutShort(bytes, range, length)) return false;
    /*
     * Without a header the end of the group is unknown, so its tail counts as missing only if nothing
     * follows.
     */
    return bad.group_end !== undefined || (await reader.firstNonZero(bad.end)) === undefined;
  }

  /**
   * The offset of data that was written after the bad range; undefined if there is none. A group is written
   * only once the previous one is durable, so a bad range before a later group was once durable and cannot be
   * a torn write.
   */
  private async findLaterWrite(
    reader: SegmentReader,
    sequence: number,
    bad: BadRange,
  ): Promise<number | undefined> {
    if (bad.group_end !== undefined) return reader.firstNonZero(bad.group_end);
    const reach = bad.end + MAX_RECORD_BYTES;
    let from = bad.start;
    while (from < Math.min(reach, reader.size)) {
      const bytes = await reader.view(from, SEARCH_BYTES + GROUP_HEADER_BYTES);
      for (let at = bytes.indexOf(GROUP_MARK); at >= 0; at = bytes.indexOf(GROUP_MARK, at + 1)) {
        const start = at - GROUP_MARK_AT;
        const header = start < 0 ? undefined : parseGroupHeader(bytes.subarray(start));
        if (header && header.sequence > sequence) return from + start;
      }
      from += SEARCH_BYTES;
    }
    return reader.firstNonZero(reach);
  }

  /** Throws `error` if any segment after `number` has been written to. */
  private async requireNothingAfter(number: number, error: JournalError): Promise<void> {
    for (let later = number + 1; later <= this.last; later++) {
      const reader = await this.open(later);
      const written = await reader.firstNonZero(0).finally(() => reader.close());
      if (written !== undefined) throw error;
    }
    if (number + 1 < this.last) throw error;
  }
}
