import { EntryMap } from '../core/collections/entry-map.js';
import { FIRST_FORMAT, FORMAT, formatFor, VERSIONS_FORMAT } from '../core/types/configuration.js';
import { JournalSummaryBuilder } from '../core/types/journal-summary.js';
import { position, type Entry, type Position } from '../core/types/ids.js';
import { formatAddress, sameAddress, compareAddresses, type Address } from '../core/types/address.js';
import { mutants } from '../core/types/mutants.js';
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
import type { Log } from './log.js';
import { RecordWriter } from './record-writer.js';
import { recoverJournal } from './recover.js';
import { identityPath, journalPath, MAX_SEGMENT_BYTES, MIN_SEGMENT_BYTES, SEGMENT_BYTES } from './segment.js';
import { SegmentWriter, type JournalSize, type Placement } from './segment-writer.js';
import { disk, unwritable, type Storage } from './storage.js';

export interface JournalOptions {
  /** An initialised data directory; the caller holds its lock. */
  readonly directory: string;
  /** The cluster's agents as the caller knows them; the directory must belong to the same cluster. */
  readonly agents: readonly Address[];
  /** Called for each record of earlier lives, in order, before `openJournal` resolves. */
  readonly onRecord: (record: JournalRecord) => void;
  /** A group of records is about to be written: what may leave beside it leaves now. */
  readonly onWriting?: () => void;
  /**
   * Whether a group may begin; absent: as soon as the one before it is durable. What is appended meanwhile joins the
   * group that waits, until `release`.
   */
  readonly mayBegin?: () => boolean;
  /** Every record up to `position` is on the disk. Positions never go back. */
  readonly onDurable: (position: Position) => void;
  /** A write or flush failed. Nothing appended since the last `onDurable` may be relied on: the agent must stop. */
  readonly onFailure: (error: Error) => void;
  readonly log: Log;
  /** How far recovery is, in bytes. */
  readonly onProgress?: (done: number, total: number) => void;
  /** Size of the segments that this life makes. */
  readonly segment_bytes?: number;
  readonly storage?: Storage;
}

/** An agent's message log (spec.md, "Durability"). */
export interface Journal {
  /** The position of the last record appended in this life; 0 before the first. */
  readonly appended: Position;
  /** The position up to which everything is on the disk. */
  readonly durable: Position;
  /** Of the records that wait to be written, in bytes: large only when the disk can't keep up. */
  readonly waiting_bytes: number;
  /** Whether a group waits that `mayBegin` did not let begin. */
  readonly held: boolean;
  /** Begins the group that was held. */
  release(): void;
  /** Appends a record, which becomes durable with its group; its position is its count in this life, from 1. */
  append(record: JournalRecord): Position;
  /** The latest acceptance or learnt decree of an entry; rejects if the journal holds none, or can't read it. */
  read(entry: Entry): Promise<StoredEntry>;
  /** Consecutive entries from `first` on, up to the first that isn't held; empty if `first` isn't. */
  readRange(first: Entry, limit: ReadLimit): Promise<StoredEntry[]>;
  /** The same, for a sink, one after the other. */
  readInto(first: Entry, limit: ReadLimit, sink: EntrySink): Promise<void>;
  size(): JournalSize;
  /** The first entry whose chosen decree it can give. */
  readonly first: Entry;
  /** Bytes that were written since a record of `entry` was, about; 0 if there is none. */
  bytesSince(entry: Entry): number;
  /**
   * Gives up the entries below `first`, which a snapshot has taken the place of. Resolves when that is for good, and the
   * room is free. The agent must not ask for them any more. `format`: of the directory, from then on.
   */
  compact(first: Entry, format?: number): Promise<void>;
  /** Groups of records that are on the disk, those of earlier lives among them. */
  readonly groups: number;
  /**
   * Adds a group that says what is known already, so that a copy made before this life can be told from the journal
   * (spec.md, "Greetings"). To be awaited before anything is appended.
   */
  writeStartRecord(committed: Entry): Promise<void>;
  /** Writes what is pending, and closes. Nothing may be appended any more. */
  close(): Promise<void>;
}

/** Recovers the journal in `directory` and opens it for appending. Rejects with a JournalError if it refuses to. */
export async function openJournal(options: JournalOptions): Promise<Journal> {
  const { directory, storage = disk, segment_bytes = SEGMENT_BYTES, log } = options;
  if (segment_bytes < MIN_SEGMENT_BYTES || segment_bytes > MAX_SEGMENT_BYTES)
    throw new RangeError(`segments have ${MIN_SEGMENT_BYTES} to ${MAX_SEGMENT_BYTES} bytes`);
  const identity = await readIdentity(directory, storage);
  requireSameCluster(directory, identity, options.agents);
  const members = membersOf(identity);
  const base = await readBase(storage, directory, members);
  const contents = {
    index: new EntryIndex(),
    base,
    ledger: new SegmentIndex(),
    facts: new JournalSummaryBuilder(base.before),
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

/** Groups whose memory is kept, two megabytes each at most: one is written, one is filled, more wait for a slow disk. */
const MAX_SPARES = 4;

/** What recovery found in a journal, and what is kept up to date as it grows. */
interface Contents {
  readonly base: Base;
  readonly index: EntryIndex;
  readonly ledger: SegmentIndex;
  readonly facts: JournalSummaryBuilder;
}

/** Records that become durable together. */
class Group {
  readonly builder = new GroupBuilder();
  /** What all records before it say. */
  before: JournalSummary | undefined;
  /** The position of its last record. */
  last = position(0);
  /** The format of directories that all in it needs. */
  format = FIRST_FORMAT;
  /** Records that hold an entry; and of each its place in the group and its length, one after the other. */
  entries: StoredEntry[] = [];
  places: number[] = [];
}

/**
 * Group commit: what is appended while a group is being flushed makes up the next one. One group is in flight at a
 * time, so that a torn group is always the last one.
 */
class GroupCommitJournal implements Journal {
  appended = position(0);
  durable = position(0);
  first: Entry;
  private readonly reader: EntryReader;
  private readonly unflushed = new EntryMap<StoredEntry>();
  private readonly records: RecordWriter;
  private readonly max_group_bytes: number;
  /** Waiting to be written, oldest first; records are added to the last one. */
  private queue: Group[] = [];
  /** Written ones, whose memory is used again. */
  private readonly spares: Group[] = [];
  /** Whether `run` is at work, and will see what is appended. */
  private busy = false;
  private running: Promise<void> | undefined;
  private scheduled: NodeJS.Immediate | undefined;
  /** Whether the first group of the queue was not let begin. */
  held = false;
  private failed = false;
  private closing: Promise<void> | undefined;
  /** One after the other. */
  private compaction: Promise<void> = Promise.resolve();
  /** The directory's: releases that don't know it refuse the directory. */
  private format: number;
  /** One after the other: each reads the identity and replaces it. */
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
    this.records = new RecordWriter(members);
    this.format = options.format;
    this.reader = new EntryReader(storage, directory, members, contents.index, this.unflushed);
    const room = segment_bytes - MAX_SEGMENT_HEADER_BYTES - GROUP_HEADER_BYTES;
    this.max_group_bytes = Math.min(MAX_GROUP_BYTES, room);
  }

  append(record: JournalRecord): Position {
    if (this.closing) throw new Error('the journal is closed');
    const written = this.records.write(record);
    const group = this.failed ? undefined : this.groupFor(written);
    this.appended = position(this.appended + 1);
    if (group === undefined) return this.appended;
    const { facts } = this.contents;
    group.before ??= new JournalSummaryBuilder(facts);
    facts.add(record);
    const offset = group.builder.append(written);
    group.last = this.appended;
    const stored = storedEntry(record);
    if (stored) {
      if (this.format < VERSIONS_FORMAT) group.format = Math.max(group.format, formatFor(stored.decree));
      group.entries.push(stored);
      group.places.push(offset, group.builder.length - offset);
      this.unflushed.set(stored.entry, stored);
    }
    /* All that one turn of the event loop appends shares a group. */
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

  /** Records may be left of what was given up: of entries that were only accepted, if a snapshot took their place. */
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
    const { base, index, ledger } = this.contents;
    if (first <= this.first) return;
    // Where nothing was written yet, as by a new member, it begins where it did.
    const begun = ledger.neededFrom(first) ?? base;
    await this.raise(format);
    const before = mutants.base_of_now ? this.contents.facts : begun.before;
    await writeBase(storage, directory, this.members, { ...begun, before, first });
    this.first = first;
    index.forgetBelow(first);
    ledger.forgetBefore(begun.segment);
    await this.writer.removeBefore(begun.segment);
    await this.reader.closeIdle();
    log('info', 'journal-compacted', 'Compacted the journal.', {
      entry: first,
      segment: begun.segment,
    });
  }

  get groups(): number {
    return this.writer.groups;
  }

  async writeStartRecord(committed: Entry): Promise<void> {
    const builder = new GroupBuilder();
    const { facts, ledger } = this.contents;
    const record: JournalRecord = { verdict: 'committed', committed };
    builder.append(this.records.write(record));
    try {
      const { segment, group } = await this.writer.write(builder.length, (n) => builder.finish(n));
      ledger.note(segment, group, facts);
      facts.add(record);
    } catch (error) {
      throw await this.mark(error);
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

  /** The group that a record is put into. Throws if it is too long for any. */
  private groupFor(record: Encoded): Group {
    const last = this.queue[this.queue.length - 1];
    const room = last ? this.max_group_bytes + GROUP_HEADER_BYTES - last.builder.length : 0;
    // Nearly always there is room for so many that they needn't be counted.
    if (last && mostBytes(record) <= room) return last;
    const bytes = lineBytes(record);
    if (bytes > MAX_RECORD_BYTES) {
      throw new RangeError(`a record of ${bytes} bytes exceeds the journal's record size limit`);
    }
    if (last && bytes <= room) return last;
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
   * Writes groups until none is left, or the next one has to wait. Others wait for what leaves beside a group, and for
   * what it made durable: that goes first each time.
   */
  private async run(): Promise<void> {
    for (let group = this.queue.shift(); group; group = this.queue.shift()) {
      const { builder } = group;
      let placement: Placement;
      try {
        if (group.format > this.format) await this.raise(group.format);
        this.options.onWriting?.();
        placement = await this.writer.write(builder.length, (n) => builder.finish(n));
      } catch (error) {
        await this.fail(error);
        break;
      }
      this.durable = group.last;
      this.options.onDurable(this.durable);
      this.place(group, placement);
      builder.clear();
      group.entries = [];
      group.places = [];
      group.before = undefined;
      group.format = FIRST_FORMAT;
      if (this.spares.length < MAX_SPARES) this.spares.push(group);
      this.held = this.queue.length > 0 && this.mustWait();
      if (this.held) break;
    }
    this.busy = false;
  }

  /** What earlier releases would misread is about to be written for the first time, by a group or a compaction. */
  private raise(format: number): Promise<void> {
    const raised = this.raising.then(async () => {
      if (this.format >= format) return;
      await raiseFormat(this.options.storage, this.options.directory, format);
      this.format = format;
    });
    this.raising = raised.catch(() => undefined);
    return raised;
  }

  /** From now on the group's entries are read from the disk. */
  private place(group: Group, { segment, offset, group: sequence }: Placement): void {
    const { entries, places } = group;
    const { index, ledger, facts } = this.contents;
    ledger.note(segment, sequence, group.before ?? facts);
    entries.forEach((stored, i) => {
      const { entry } = stored;
      ledger.hold(entry);
      index.set(entry, segment, offset + (places[2 * i] ?? 0), places[2 * i + 1] ?? 0);
      if (this.unflushed.get(entry) === stored) this.unflushed.delete(entry);
    });
  }

  private async fail(error: unknown): Promise<void> {
    this.options.onFailure(await this.mark(error));
  }

  /** Never tried again: after a failed flush the system may take lost bytes for clean (spec.md, "Durability"). */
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
      await writeFailureMarker(storage, directory, file, offset, error);
    } catch (why) {
      log('error', 'journal-mark', 'Cannot write the failure marker.', { error: describeError(why) });
    }
    return new Error(`${file}, offset ${offset}: ${words}`, { cause: error });
  }
}
