import type { EntryMap } from '../core/collections/entry-map.js';
import { NO_ROUND, type Entry } from '../core/types/ids.js';
import { entry as entryOf } from '../core/types/ids.js';
import type { JournalRecord, StoredEntry } from '../core/types/record.js';
import { MAX_RANGE_BYTES, type EntryIndex, type SegmentRange } from './entry-index.js';
import { CHECKSUM_BYTES, type Members } from './format.js';
import { corruption, JournalError } from './journal-error.js';
import { latestLines, type EntryLine } from './latest-lines.js';
import { parseRecord } from './record-reader.js';
import { segmentPath } from './segment.js';
import { unreadable, type Storage, type StorageFile } from './storage.js';

/** Limits for one read of consecutive entries. */
export interface ReadLimit {
  readonly entries: number;
  /**
   * Counts record lines, or only the values of unflushed entries. The first entry is returned regardless of
   * its size.
   */
  readonly bytes: number;
}

/** Receives entries, in their journal encoding if they are on disk. */
export interface EntrySink {
  /**
   * Offers the unparsed message of an entry in [`start`, `end`). `bytes` is valid only during the call.
   * Return false to receive the parsed entry through `take` instead.
   */
  pass(bytes: Buffer, start: number, end: number, entry: Entry): boolean;
  take(stored: StoredEntry): void;
}

/** Consecutive entries, and the range of a segment that contains their latest records. */
interface Run extends SegmentRange {
  readonly first: Entry;
  readonly until: Entry;
}

/**
 * Called with the line of each entry of a run, in order, until it returns false. `bytes` contains the run and
 * is valid only during the call.
 */
type TakeLine = (line: EntryLine, bytes: Buffer, run: Run) => boolean;

/** Records of consecutive entries are fetched in one read of at most this size. */
const READ_AHEAD_BYTES = 256 * 1024;

/**
 * Further reads are queued. This is half of the four file system threads of Node.js, so a flush never waits
 * for readers. It also prevents clients that request old entries from exhausting the file descriptors.
 */
const MAX_CONCURRENT_READS = 2;

/** The entry contained in a record; undefined if it contains none. */
export function storedEntry(record: JournalRecord): StoredEntry | undefined {
  switch (record.verdict) {
    case 'accepted':
      return record;
    case 'learnt':
      return { entry: record.entry, round: NO_ROUND, decree: record.decree };
    case 'used':
    case 'promised':
    case 'committed':
      return undefined;
  }
}

/** Reads entries from any segment, or from memory if they are not flushed yet. */
export class EntryReader {
  private reading = 0;
  /** The file that was read last. It stays open, because a sequential reader needs it again immediately. */
  private idle: { readonly path: string; readonly file: StorageFile } | undefined;
  private closed = false;
  /** Reusable read buffers, at most one per concurrent read. */
  private readonly spares: Buffer[] = [];
  /** Reads queued because of MAX_CONCURRENT_READS, oldest first. */
  private readonly waiting = new Set<() => void>();

  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly members: Members,
    private readonly index: EntryIndex,
    /** Entries whose groups are not durable yet and therefore not in the index. */
    private readonly unflushed: Pick<EntryMap<StoredEntry>, 'get' | 'has'>,
  ) {}

  /** Reads consecutive entries from `first` up to the first missing one. */
  async readRange(first: Entry, limit: ReadLimit): Promise<StoredEntry[]> {
    const found: StoredEntry[] = [];
    await this.visit(first, limit, { pass: () => false, take: (stored) => found.push(stored) });
    return found;
  }

  /** Like `readRange`, but passes the entries to a sink. */
  readInto(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void> {
    return this.visit(first, limit, sink);
  }

  private async visit(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void> {
    let entries = 0;
    let bytes = 0;
    /** Counts one more entry if it fits within the limit. */
    const admit = (length: number): boolean => {
      if (entries > 0 && bytes + length > limit.bytes) return false;
      entries++;
      bytes += length;
      return true;
    };
    const takeLine: TakeLine = (line, read, run) => {
      if (!admit(line.end - line.start)) return false;
      if (!sink.pass(read, line.message, line.end - 1, line.entry)) sink.take(this.parse(line, read, run));
      return true;
    };
    while (entries < limit.entries && (entries === 0 || bytes < limit.bytes)) {
      const next = entryOf(first + entries);
      const pending = this.unflushed.get(next);
      if (pending) {
        if (!admit(pending.decree.value.length)) return;
        sink.take(pending);
        continue;
      }
      const run = this.runFrom(next, limit.entries - entries, limit.bytes - bytes);
      if (run === undefined || !(await this.readRun(run, takeLine))) return;
    }
  }

  /**
   * Locates `first` and extends the run over the following entries that the same read can cover, within the
   * limits.
   */
  private runFrom(first: Entry, entries: number, bytes: number): Run | undefined {
    const found = this.index.find(first);
    if (found === undefined) return undefined;
    const { segment, start } = found;
    // The first entry may be at the end of its range.
    const most_bytes = Math.min(bytes + MAX_RANGE_BYTES, READ_AHEAD_BYTES);
    let { end } = found;
    let until = entryOf(first + 1);
    // If an entry has an unflushed record, the indexed one is outdated.
    while (until < first + entries && !this.unflushed.has(until)) {
      const next = this.index.find(until);
      if (next?.segment !== segment || next.start < start || next.end - start > most_bytes) break;
      end = Math.max(end, next.end);
      until = entryOf(until + 1);
    }
    return { segment, start, end, first, until };
  }

  /**
   * Waits for a read slot first, so that a queued read holds neither a file nor a buffer. Returns false if
   * `takeLine` did.
   */
  private async readRun(run: Run, takeLine: TakeLine): Promise<boolean> {
    if (this.reading < MAX_CONCURRENT_READS) this.reading++;
    else await new Promise<void>((resolve) => this.waiting.add(resolve));
    try {
      return await this.readLines(run, takeLine);
    } finally {
      this.releaseSlot();
    }
  }

  private async readLines(run: Run, takeLine: TakeLine): Promise<boolean> {
    const path = segmentPath(this.directory, run.segment);
    const length = run.end - run.start;
    // Only a single large record can exceed READ_AHEAD_BYTES.
    const buffer = length > READ_AHEAD_BYTES ? Buffer.allocUnsafe(length) : this.spareBuffer();
    const bytes = buffer.subarray(0, length);
    const damaged = (at: number): JournalError =>
      corruption(path, run.start + at, 'a previously valid record is now damaged');
    const count = await this.fill(path, bytes, run.start);
    if (count < length) throw damaged(count);
    const lines = latestLines(bytes, run.first, run.until, damaged);
    if (lines.length === 0) throw damaged(0);
    const all = lines.every((line) => takeLine(line, bytes, run));
    if (buffer.length === READ_AHEAD_BYTES) this.spares.push(buffer);
    return all;
  }

  private spareBuffer(): Buffer {
    return this.spares.pop() ?? Buffer.allocUnsafeSlow(READ_AHEAD_BYTES);
  }

  private async fill(path: string, bytes: Buffer, offset: number): Promise<number> {
    try {
      const file = await this.open(path);
      const length = await file.read(bytes, offset).catch(async (error: unknown) => {
        await file.close();
        throw error;
      });
      await this.putAside(path, file);
      return length;
    } catch (error) {
      throw error instanceof JournalError ? error : unreadable(path, error);
    }
  }

  private async open(path: string): Promise<StorageFile> {
    const { idle } = this;
    if (idle?.path !== path) return this.storage.open(path, 'read');
    this.idle = undefined;
    return idle.file;
  }

  private async putAside(path: string, file: StorageFile): Promise<void> {
    const other = this.closed ? file : this.idle?.file;
    if (!this.closed) this.idle = { path, file };
    await other?.close();
  }

  /** Closes the idle file. Reads in progress close their files when they finish. */
  async close(): Promise<void> {
    this.closed = true;
    await this.closeIdle();
  }

  /** Closes the idle file. The disk space of a removed segment is freed only then. */
  async closeIdle(): Promise<void> {
    const { idle } = this;
    this.idle = undefined;
    await idle?.file.close();
  }

  /** Passes the slot of a finished read to the oldest queued one. */
  private releaseSlot(): void {
    const [next] = this.waiting;
    if (next === undefined) {
      this.reading--;
      return;
    }
    this.waiting.delete(next);
    next();
  }

  private parse({ entry, start, end }: EntryLine, bytes: Buffer, run: Run): StoredEntry {
    const parsed = parseRecord(bytes.toString('utf8', start + CHECKSUM_BYTES, end - 1), this.members);
    const stored = parsed.ok ? storedEntry(parsed.record) : undefined;
    if (stored?.entry === entry) return stored;
    const reason = parsed.ok ? `found another record in place of entry ${entry}` : parsed.reason;
    throw corruption(segmentPath(this.directory, run.segment), run.start + start, reason);
  }
}
