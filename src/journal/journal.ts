/**
 * An agent's write-ahead log of promises, votes and learnt entries (spec.md, "Durability").
 *
 * `append` adds a record to the open group in memory, and returns its position. A group holds the records of one
 * turn of the event loop, or all that arrive during the previous flush. It is written and flushed as a whole, and
 * `onDurable` then reports its last position. One flush thus serves many requests.
 *
 * The groups are stored in segment files. `openJournal` replays them, and `compact` deletes those that a snapshot
 * has replaced. A record stores the outcome of a rule, such as a promise or a vote, and the last one for an entry
 * wins. The replay evaluates no rule again, because rules can depend on the time.
 *
 * Invariants:
 *
 * - Groups are written one at a time and in order, so only the last one can be torn by a crash. No message depends
 *   on that group yet, so recovery may truncate it.
 * - The directory's format is raised before the first record that an earlier release could not read.
 * - After a failed write or flush, no further record is reported as durable, because the contents of the file are
 *   then unknown.
 */
import type { Log } from '../common/logging.js';
import { EntryMap } from '../core/collections/entry-map.js';
import { assertInvariant } from '../core/state/invariants.js';
import { FIRST_FORMAT, FORMAT, formatFor, NEWEST_FORMAT } from '../core/types/configuration.js';
import { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import { position, type Entry, type Position } from '../core/types/ids.js';
import { formatAddress, sameAddress, compareAddresses, type Address } from '../core/types/address.js';
import type { JournalSummary, JournalRecord, StoredEntry } from '../core/types/record.js';
import type { Encoded } from '../wire/bytes/message-writer.js';
import { readBase, writeBase, type Base } from './base.js';
import { EntryIndex } from './entry-index.js';
import { EntryReader, storedEntry, type EntrySink, type ReadLimit } from './entry-reader.js';
import { writeFailureMarker } from './failure-marker.js';
import {
  GroupBuilder,
  GROUP_HEADER_BYTES,
  lineBytes,
  mostBytes,
  MAX_GROUP_BYTES,
  MAX_RECORD_BYTES,
  MAX_SEGMENT_HEADER_BYTES,
  type Members,
} from './format.js';
import { membersOf, raiseFormat, readIdentity, stampOf, type Identity } from './identity.js';
import { JournalError } from './journal-error.js';
import { describeError } from '../common/errors.js';
import { SegmentIndex } from './segment-index.js';
import { RecordWriter } from './record-writer.js';
import { recoverJournal } from './recover.js';
import { identityPath, journalPath, MAX_SEGMENT_BYTES, MIN_SEGMENT_BYTES, SEGMENT_BYTES } from './segment.js';
import { DetachedSegmentError, SegmentWriter, type JournalSize, type Placement } from './segment-writer.js';
import { disk, unwritable, type Storage } from './storage.js';

export interface JournalOptions {
  /** An initialised data directory. The caller holds its lock. */
  readonly directory: string;
  /** The cluster's agents according to the caller. The directory must belong to the same cluster. */
  readonly agents: readonly Address[];
  /** Called for each recovered record, in order, before `openJournal` resolves. */
  readonly onRecord: (record: JournalRecord) => void;
  /** Called before a group is written, so that messages can be sent in parallel with the write. */
  readonly onWriting?: () => void;
  /**
   * Whether a group may start. By default it starts as soon as the previous one is durable. If this returns
   * false, the group is held and collects further records until `release`.
   */
  readonly mayBegin?: () => boolean;
  /** Every record up to `position` is on disk. Positions never decrease. */
  readonly onDurable: (position: Position) => void;
  /**
   * A write or flush failed. Nothing appended since the last `onDurable` can be relied on, and the agent must
   * stop.
   */
  readonly onFailure: (error: Error) => void;
  readonly log: Log;
  /** Reports the progress of recovery, in bytes. */
  readonly onProgress?: (done: number, total: number) => void;
  /** Size of new segments. */
  readonly segment_bytes?: number;
  readonly storage?: Storage;
}

/** An agent's write-ahead log (spec.md, "Durability"). */
export interface Journal {
  /** The position of the last record appended in this incarnation; 0 before the first. */
  readonly appended: Position;
  /** The position up to which all records are on disk. */
  readonly durable: Position;
  /** Bytes of records queued for writing. Large only if the disk cannot keep up. */
  readonly waiting_bytes: number;
  /** Whether `mayBegin` is holding a group. */
  readonly held: boolean;
  /** Starts the held group. */
  release(): void;
  /**
   * Appends a record, which becomes durable with its group. Returns its position, counted from 1 in each
   * incarnation.
   */
  append(record: JournalRecord): Position;
  /**
   * Reads the latest accepted or learned decree of an entry. Rejects if there is none or it cannot be read.
   */
  read(entry: Entry): Promise<StoredEntry>;
  /** Reads consecutive entries from `first` up to the first missing one. Empty if `first` is missing. */
  readRange(first: Entry, limit: ReadLimit): Promise<StoredEntry[]>;
  /** Like `readRange`, but passes the entries to a sink. */
  readInto(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void>;
  size(): JournalSize;
  /** The first entry that is not compacted. */
  readonly first: Entry;
  /** Approximate bytes written since the record of `entry`; 0 if there is none. */
  bytesSince(entry: Entry): number;
  /**
   * Removes the entries below `first`, which a snapshot has replaced. The agent must no longer read them.
   * Resolves when the change is durable and the space is freed. `format` is the directory format required
   * from then on.
   */
  compact(first: Entry, format?: number): Promise<void>;
  /** The directory's current format. */
  readonly format: number;
  /** Number of groups on disk, including those of earlier incarnations. */
  readonly groups: number;
  /**
   * Writes a redundant commit record as a group of its own, so that peers can distinguish this journal from a
   * copy made before this start (spec.md, "Greetings"). Must complete before the first `append`.
   */
  writeStartRecord(committed: Entry): Promise<void>;
  /**
   * Fails an idle journal whose current segment was deleted, moved or replaced. Every write checks this too.
   */
  checkPath(): Promise<void>;
  /** Writes the pending records and closes the journal. Nothing may be appended afterwards. */
  close(): Promise<void>;
}

/**
 * Recovers the journal in `directory` and opens it for appending. Rejects with a JournalError if it cannot be
 * used.
 */
export async function openJournal(options: JournalOptions): Promise<Journal> {
  const { directory, storage = disk, segment_bytes = SEGMENT_BYTES, log } = options;
  if (segment_bytes < MIN_SEGMENT_BYTES || segment_bytes > MAX_SEGMENT_BYTES) {
    throw new RangeError(`segments have ${MIN_SEGMENT_BYTES} to ${MAX_SEGMENT_BYTES} bytes`);
  }
  const identity = await readIdentity(directory, storage);
  requireSameCluster(directory, identity, options.agents);
  const members = membersOf(identity);
  const base = await readBase(storage, directory, members);
  const contents = {
    index: new EntryIndex(),
    base,
    segments: new SegmentIndex(),
    summary: new JournalSummaryBuilder(base.before),
  };
  const { onRecord, onProgress } = options;
  const stamp = stampOf(identity);
  const shared = { storage, directory, segment_bytes, log, stamp };
  const recovering = recoverJournal({ ...shared, ...contents, identity, onRecord, onProgress });
  const writer = await recovering
    .then((recovered) => SegmentWriter.open(shared, recovered))
    .catch((error: unknown) => {
      throw error instanceof JournalError ? error : unwritable(journalPath(directory), error);
    });
  const { format = FIRST_FORMAT } = identity;
  return new GroupCommitJournal(writer, members, contents, { ...options, storage, segment_bytes, format });
}

function requireSameCluster(directory: string, identity: Identity, agents: readonly Address[]): void {
  const sorted = [...agents].sort(compareAddresses);
  const same =
    sorted.length === identity.agents.length &&
    identity.agents.every((agent, i) => sameAddress(agent, sorted[i] ?? agent));
  if (same) return;
  const path = identityPath(directory);
  const [theirs, ours] = [identity.agents, sorted].map((list) => list.map(formatAddress).join(', '));
  throw new JournalError(
    'foreign',
    `${path} belongs to the cluster of ${String(theirs)}, not to that of ${String(ours)}. Specify this node's own directory.`,
    path,
  );
}

/** Groups kept for reuse, up to 2 MB each: one being written, one being filled, and more for a slow disk. */
const MAX_SPARES = 4;

/** Built by recovery and updated as the journal grows. */
interface Contents {
  readonly base: Base;
  readonly index: EntryIndex;
  readonly segments: SegmentIndex;
  readonly summary: JournalSummaryBuilder;
}

/** Records that become durable together. */
class Group {
  readonly builder = new GroupBuilder();
  /** Summary of all records before this group. */
  before: JournalSummary | undefined;
  /** The position of its last record. */
  last = position(0);
  /** The directory format that its records require. */
  format = FIRST_FORMAT;
  /**
   * The records that contain an entry and, in `offsets`, alternating offsets within the group and lengths.
   */
  entries: StoredEntry[] = [];
  offsets: number[] = [];
}

/**
 * Group commit: records appended during a flush form the next group. Only one group is in flight at a time,
 * so a torn group is always the last one.
 */
class GroupCommitJournal implements Journal {
  appended = position(0);
  durable = position(0);
  first: Entry;
  /** The segment that the durable base names. */
  private first_segment: number;
  private readonly reader: EntryReader;
  private readonly unflushed = new EntryMap<StoredEntry>();
  private readonly records: RecordWriter;
  private readonly max_group_bytes: number;
  /** Groups waiting to be written, oldest first. Records are added to the last one. */
  private queue: Group[] = [];
  /** Written groups, kept to reuse their buffers. */
  private readonly spares: Group[] = [];
  /** Whether `run` is active and will pick up new records. */
  private busy = false;
  private running: Promise<void> | undefined;
  private scheduled: NodeJS.Immediate | undefined;
  /** Whether `mayBegin` is holding the first group of the queue. */
  held = false;
  private failed = false;
  private closing: Promise<void> | undefined;
  /** Serializes compactions. */
  private compaction: Promise<void> = Promise.resolve();
  format: number;
  /** Serializes format changes, each of which reads and replaces the identity file. */
  private raising: Promise<void> = Promise.resolve();

  constructor(
    private readonly writer: SegmentWriter,
    private readonly members: Members,
    private readonly contents: Contents,
    private readonly options: JournalOptions & {
      readonly storage: Storage;
      readonly segment_bytes: number;
      readonly format: number;
    },
  ) {
    const { storage, directory, segment_bytes } = options;
    this.first = contents.base.first;
    this.first_segment = contents.base.segment;
    this.records = new RecordWriter(members);
    this.format = options.format;
    this.reader = new EntryReader(storage, directory, members, contents.index, this.unflushed);
    const capacity = segment_bytes - MAX_SEGMENT_HEADER_BYTES - GROUP_HEADER_BYTES;
    this.max_group_bytes = Math.min(MAX_GROUP_BYTES, capacity);
  }

  append(record: JournalRecord): Position {
    if (this.closing) throw new Error('the journal is closed');
    const written = this.records.write(record);
    const group = this.failed ? undefined : this.groupFor(written);
    this.appended = position(this.appended + 1);
    if (group === undefined) return this.appended;
    const { summary } = this.contents;
    group.before ??= new JournalSummaryBuilder(summary);
    summary.add(record);
    const offset = group.builder.append(written);
    group.last = this.appended;
    const stored = storedEntry(record);
    if (stored) {
      if (this.format < NEWEST_FORMAT) group.format = Math.max(group.format, formatFor(stored.decree));
      group.entries.push(stored);
      group.offsets.push(offset, group.builder.length - offset);
      this.unflushed.set(stored.entry, stored);
    }
    /* All records appended in one iteration of the event loop share a group. */
    if (!this.busy && !this.held) this.scheduled ??= setImmediate(() => this.start());
    return this.appended;
  }

  get waiting_bytes(): number {
    return this.queue.reduce((sum, { builder }) => sum + builder.length, 0);
  }

  async read(entry: Entry): Promise<StoredEntry> {
    const [stored] = await this.readRange(entry, { entries: 1, bytes: 0 });
    if (stored) return stored;
    throw new JournalError(
      'missing',
      `The journal in ${this.options.directory} does not contain entry ${entry}.`,
    );
  }

  async readRange(first: Entry, limit: ReadLimit): Promise<StoredEntry[]> {
    return this.isCompacted(first) ? [] : this.reader.readRange(first, limit);
  }

  async readInto(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void> {
    if (!this.isCompacted(first)) await this.reader.readInto(first, limit, sink);
  }

  /**
   * Records below `first` may remain on disk. If a snapshot replaced them, they may be acceptances that were
   * never chosen.
   */
  private isCompacted(entry: Entry): boolean {
    return entry < this.first;
  }

  size(): JournalSize {
    return this.writer.used;
  }

  bytesSince(entry: Entry): number {
    const place = this.contents.index.find(entry);
    return place === undefined ? 0 : this.writer.bytesSince(place.segment, place.start);
  }

  compact(first: Entry, format = FORMAT): Promise<void> {
    const compaction = this.compaction.then(() => this.removePrefix(first, format));
    this.compaction = compaction.catch(() => undefined);
    return compaction;
  }

  private async removePrefix(first: Entry, format: number): Promise<void> {
    const { storage, directory, log } = this.options;
    const { base, index, segments } = this.contents;
    // An earlier call may have failed after it had moved the base.
    if (first <= this.first) return this.removeSegments();
    // If nothing was written yet, as on a new member, the first segment stays the same.
    const new_base = segments.neededFrom(first) ?? base;
    try {
      this.assertRemovable(first, new_base.segment);
    } catch (error) {
      await this.fail(error);
      throw error;
    }
    await this.raise(format);
    await writeBase(storage, directory, this.members, { ...new_base, first });
    this.first = first;
    index.forgetBelow(first);
    segments.forgetBefore(new_base.segment);
    this.first_segment = new_base.segment;
    await this.removeSegments();
    log('info', 'journal-compacted', 'Compacted the journal.', {
      entry: first,
      segment: new_base.segment,
    });
  }

  /** Checks the result of `SegmentIndex` against `EntryIndex`, which is maintained separately. */
  private assertRemovable(first: Entry, segment: number): void {
    const details = { first, segment };
    const needed = this.contents.index.find(first)?.segment ?? segment;
    assertInvariant(segment <= needed, 'compaction retains the record of the first entry', details);
    assertInvariant(segment >= this.first_segment, 'the base never names a removed segment', details);
  }

  private async removeSegments(): Promise<void> {
    await this.writer.removeBefore(this.first_segment);
    await this.reader.closeIdle();
  }

  get groups(): number {
    return this.writer.groups;
  }

  async writeStartRecord(committed: Entry): Promise<void> {
    const builder = new GroupBuilder();
    const { summary, segments } = this.contents;
    const record: JournalRecord = { verdict: 'committed', committed };
    builder.append(this.records.write(record));
    try {
      const { segment, group } = await this.writer.write(builder.length, (n) => builder.finish(n));
      segments.note(segment, group, summary);
      summary.add(record);
    } catch (error) {
      throw await this.mark(error);
    }
  }

  async checkPath(): Promise<void> {
    if (this.failed || this.busy || this.queue.length > 0 || this.closing !== undefined) return;
    try {
      this.writer.requireAtPath();
    } catch (error) {
      // Nothing depends on this check, so one that could not be made is left to the next.
      if (error instanceof DetachedSegmentError) await this.fail(error);
    }
  }

  close(): Promise<void> {
    this.closing ??= this.finish();
    return this.closing;
  }

  private async finish(): Promise<void> {
    if (this.scheduled) this.start();
    this.release();
    await this.running;
    await this.compaction;
    await this.reader.close();
    await this.writer.close();
  }

  /** The group to which a record is added. Throws if the record exceeds MAX_RECORD_BYTES. */
  private groupFor(record: Encoded): Group {
    const last = this.queue[this.queue.length - 1];
    const capacity = last ? this.max_group_bytes + GROUP_HEADER_BYTES - last.builder.length : 0;
    // The upper bound almost always fits, which avoids computing the exact length.
    if (last && mostBytes(record) <= capacity) return last;
    const bytes = lineBytes(record);
    if (bytes > MAX_RECORD_BYTES) {
      throw new RangeError(`a record of ${bytes} bytes exceeds the journal's record size limit`);
    }
    if (last && bytes <= capacity) return last;
    const group = this.spares.pop() ?? new Group();
    this.queue.push(group);
    return group;
  }

  release(): void {
    if (this.held) this.begin();
  }

  private start(): void {
    clearImmediate(this.scheduled);
    this.scheduled = undefined;
    if (this.mustWait()) this.held = true;
    else this.begin();
  }

  private begin(): void {
    this.held = false;
    this.busy = true;
    this.running = this.run();
  }

  private mustWait(): boolean {
    return this.closing === undefined && this.options.mayBegin?.() === false;
  }

  /**
   * Writes groups until the queue is empty or the next one is held. `onWriting` and `onDurable` run as early
   * as possible, because other nodes wait for the messages that they release.
   */
  private async run(): Promise<void> {
    for (let group = this.queue.shift(); group; group = this.queue.shift()) {
      const { builder } = group;
      let placement: Placement;
      try {
        if (group.format > this.format) await this.raise(group.format);
        this.assertWritable(group);
        this.options.onWriting?.();
        placement = await this.writer.write(builder.length, (n) => builder.finish(n));
      } catch (error) {
        await this.fail(error);
        break;
      }
      // A compaction may have failed the journal during the flush.
      if (this.failed) break;
      this.durable = group.last;
      this.options.onDurable(this.durable);
      this.place(group, placement);
      builder.clear();
      group.entries = [];
      group.offsets = [];
      group.before = undefined;
      group.format = FIRST_FORMAT;
      if (this.spares.length < MAX_SPARES) this.spares.push(group);
      this.held = this.queue.length > 0 && this.mustWait();
      if (this.held) break;
    }
    this.busy = false;
  }

  /** `onDurable` reports a position, which releases the messages of every record up to it. */
  private assertWritable({ builder, last, format }: Group): void {
    const { durable } = this;
    const { records } = builder;
    assertInvariant(last === durable + records, 'a group has every record since the last durable one', {
      durable,
      records,
      last,
    });
    assertInvariant(format <= this.format, 'the directory has the format that a group requires');
  }

  /**
   * Raises the directory format before a group or a compaction first writes data that earlier releases would
   * misread.
   */
  private raise(format: number): Promise<void> {
    const raised = this.raising.then(async () => {
      if (this.format >= format) return;
      await raiseFormat(this.options.storage, this.options.directory, format);
      this.format = format;
    });
    this.raising = raised.catch(() => undefined);
    return raised;
  }

  /** Indexes a durable group, so that its entries are read from disk from now on. */
  private place(group: Group, { segment, offset, group: sequence }: Placement): void {
    const { entries, offsets } = group;
    const { index, segments, summary } = this.contents;
    segments.note(segment, sequence, group.before ?? summary);
    entries.forEach((stored, i) => {
      const { entry } = stored;
      segments.hold(entry);
      index.set(entry, segment, offset + (offsets[2 * i] ?? 0), offsets[2 * i + 1] ?? 0);
      if (this.unflushed.get(entry) === stored) this.unflushed.delete(entry);
    });
  }

  private async fail(error: unknown): Promise<void> {
    if (this.failed) return;
    this.options.onFailure(await this.mark(error));
  }

  /**
   * Fails the journal permanently. The write is never retried, because after a failed flush the kernel may
   * treat lost pages as clean (spec.md, "Durability").
   */
  private async mark(error: unknown): Promise<Error> {
    this.failed = true;
    const { storage, directory, log } = this.options;
    const { file, offset } = this.writer.place;
    const words = describeError(error);
    log('error', 'journal-failed', 'Cannot write to the journal; stopping the node.', {
      file,
      offset,
      error: words,
    });
    try {
      // No flush has failed, and a marker in an emptied directory would prevent its initialisation.
      if (!(error instanceof DetachedSegmentError)) {
        await writeFailureMarker(storage, directory, file, offset, error);
      }
    } catch (why) {
      log('error', 'journal-mark', 'Cannot write the failure marker.', { error: describeError(why) });
    }
    return new Error(`${file}, offset ${offset}: ${words}`, { cause: error });
  }
}
