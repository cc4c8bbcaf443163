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

/** How much of the log one answer may hold. */
export interface ReadLimit {
  readonly entries: number;
  /**
   * Of record lines, or of the values alone that are still on their way; the first entry counts as fitting, however
   * large it is.
   */
  readonly bytes: number;
}

/** Takes entries as they stand in the journal, if they are on the disk. */
export interface EntrySink {
  /**
   * Takes an entry out of the message in `bytes` from `start` up to `end`, which its record was made of and nobody has
   * read; only now is it there. False if it wants the entry instead.
   */
  pass(bytes: Buffer, start: number, end: number, entry: Entry): boolean;
  take(stored: StoredEntry): void;
}

/** Entries in a row, and the stretch of a segment in which their latest records are to be looked for. */
interface Run extends SegmentRange {
  readonly first: Entry;
  readonly until: Entry;
}

/**
 * Gets the line of each entry of a run that is there, in their order, until it returns false; `bytes` is what was read of
 * the run, and only now is it there.
 */
type TakeLine = (line: EntryLine, bytes: Buffer, run: Run) => boolean;

/** Records of neighbouring entries are fetched by one read of at most this many bytes. */
const READ_AHEAD_BYTES = 256 * 1024;

/**
 * Files that are open for reading back at a time; further reads wait their turn. Half of the four threads that the
 * platform has for files, so that a flush never waits behind readers, and few enough that any number of clients that
 * ask for old entries can't use up the file descriptors.
 */
const MAX_CONCURRENT_READS = 2;

/** What the journal gives back for a record that holds an entry; undefined for one that doesn't. */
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

/** Reads entries back, wherever they are: in memory on their way to the disk, or in any segment. */
export class EntryReader {
  private reading = 0;
  /** The file that was read last, still open: a reader that goes on in the log needs it again at once. */
  private idle: { readonly path: string; readonly file: StorageFile } | undefined;
  private closed = false;
  /** Memory that was read into, and is used again: as many as there were reads at once. */
  private readonly spares: Buffer[] = [];
  /** Reads that wait for one of MAX_READS_AT_ONCE to end, oldest first. */
  private readonly waiting = new Set<() => void>();

  constructor(
    private readonly storage: Storage,
    private readonly directory: string,
    private readonly members: Members,
    private readonly index: EntryIndex,
    /** Entries whose groups aren't durable yet, and so aren't in the index. */
    private readonly unflushed: Pick<EntryMap<StoredEntry>, 'get' | 'has'>,
  ) {}

  /** Consecutive entries from `first` on, up to the first that isn't held. */
  async readRange(first: Entry, limit: ReadLimit): Promise<StoredEntry[]> {
    const found: StoredEntry[] = [];
    await this.visit(first, limit, { pass: () => false, take: (stored) => found.push(stored) });
    return found;
  }

  /** The same, for a sink, one after the other. */
  readInto(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void> {
    return this.visit(first, limit, sink);
  }

  private async visit(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void> {
    let entries = 0;
    let bytes = 0;
    /** Counts one more entry, if there is room for it. */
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

  /** Where `first` stands, and as many of the `entries` and `bytes` that are wanted as can be read with it. */
  private runFrom(first: Entry, entries: number, bytes: number): Run | undefined {
    const found = this.index.find(first);
    if (found === undefined) return undefined;
    const { segment, start } = found;
    // The first one may stand at the end of its stretch.
    const most_bytes = Math.min(bytes + MAX_RANGE_BYTES, READ_AHEAD_BYTES);
    let { end } = found;
    let until = entryOf(first + 1);
    // While a record is on its way to the disk, the one in the index is older.
    while (until < first + entries && !this.unflushed.has(until)) {
      const next = this.index.find(until);
      if (next?.segment !== segment || next.start < start || next.end - start > most_bytes) break;
      end = Math.max(end, next.end);
      until = entryOf(until + 1);
    }
    return { segment, start, end, first, until };
  }

  /** In its turn, so that what waits holds neither a file nor a buffer. False if `takeLine` returned so. */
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
    // Only a single record may be longer than what is read at once.
    const room = length > READ_AHEAD_BYTES ? Buffer.allocUnsafe(length) : this.spareBuffer();
    const bytes = room.subarray(0, length);
    const damaged = (at: number): JournalError =>
      corruption(path, run.start + at, 'a previously valid record is now damaged');
    const count = await this.fill(path, bytes, run.start);
    if (count < length) throw damaged(count);
    const lines = latestLines(bytes, run.first, run.until, damaged);
    if (lines.length === 0) throw damaged(0);
    const all = lines.every((line) => takeLine(line, bytes, run));
    if (room.length === READ_AHEAD_BYTES) this.spares.push(room);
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

  /** Closes what is open, once nothing is read any more. */
  async close(): Promise<void> {
    this.closed = true;
    await this.closeIdle();
  }

  /** Closes the file that was read last: if it was removed meanwhile, its room is free only then. */
  async closeIdle(): Promise<void> {
    const { idle } = this;
    this.idle = undefined;
    await idle?.file.close();
  }

  /** A read has ended: its turn goes to the one that waits longest. */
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
