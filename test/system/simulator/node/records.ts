import { sameDecree } from '../../../../src/core/types/decree.js';
import type { Entry, Position } from '../../../../src/core/types/ids.js';
import type { JournalRecord, StoredEntry } from '../../../../src/core/types/record.js';
import type { Journal } from '../../../../src/journal/journal.js';
import { MAX_WAITING_BYTES, type DriverOptions } from '../../../../src/driver/driver.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import type { Process } from './process.js';

type SimulatedJournal = DriverOptions['journal'];

/**
 * The journal as the driver sees it. It keeps a shadow copy of the contents, to verify reads and durability
 * reports.
 */
export class Records implements SimulatedJournal {
  readonly #stored = new Map<Entry, StoredEntry>();
  #first = 0;
  /** Records that are appended but not reported durable, for the checker. */
  readonly #unflushed: JournalRecord[] = [];

  constructor(
    private readonly process: Process,
    private readonly journal: Journal,
  ) {}

  /** Adds a record to the shadow copy. */
  remember(record: JournalRecord): void {
    if (record.verdict !== 'accepted' && record.verdict !== 'learnt') return;
    const round = record.verdict === 'accepted' ? record.round : (-1 as StoredEntry['round']);
    this.#stored.set(record.entry, { entry: record.entry, round, decree: record.decree });
  }

  append(record: JournalRecord): Position {
    this.remember(record);
    this.#unflushed.push(record);
    this.process.world.stir();
    return this.journal.append(record);
  }

  /** Every record up to `end` is on disk. */
  onDurable(end: Position): void {
    const { machine, world } = this.process;
    const flushed = this.#unflushed.length - (this.journal.appended - end);
    world.trace.note('durable', machine.index, end);
    const records = this.#unflushed.splice(0, flushed);
    world.checker.onDurable(machine.index, records, this.journal.first);
  }

  get appended(): Position {
    return this.journal.appended;
  }

  get durable(): Position {
    return this.journal.durable;
  }

  get held(): boolean {
    return this.journal.held;
  }

  /** Scaled up to simulate the plan's smaller limit. */
  get waiting_bytes(): number {
    const { max_waiting_bytes = MAX_WAITING_BYTES } = this.process.world.plan;
    return (this.journal.waiting_bytes * MAX_WAITING_BYTES) / max_waiting_bytes;
  }

  release(): void {
    this.process.world.stir();
    this.journal.release();
  }

  compact(first: Entry, format?: number): Promise<void> {
    this.process.world.stir();
    return this.journal.compact(first, format);
  }

  /** The latest record of an entry, from the shadow copy. */
  stored(entry: Entry): StoredEntry {
    const found = this.#stored.get(entry);
    if (found === undefined) throw new SimulationFailure('journal', `entry ${entry} is not in the journal`);
    return found;
  }

  /** The entries below `first` must no longer be read. */
  forgetBelow(first: Entry): void {
    if (first <= this.#first) return;
    for (const entry of this.#stored.keys()) if (entry < first) this.#stored.delete(entry);
    this.#first = first;
  }

  /** Whether the entry is compacted. */
  #isGone(entry: Entry): boolean {
    return entry < this.#first || entry < this.journal.first;
  }

  /** Reads entries from the journal's files; none if the first is compacted. */
  readRange(first: Entry, entries: number, onRead: (batch: StoredEntry[]) => void): void {
    const { world } = this.process;
    world.stir();
    this.journal.readRange(first, { entries, bytes: Infinity }).then(
      (batch) => world.enter(() => this.process.arrive(() => onRead(batch.slice(0, entries)))),
      (error: unknown) =>
        world.enter(() => this.process.arrive(() => this.#failed(first, error, () => onRead([])))),
    );
  }

  /** A read may fail only if the entry was compacted meanwhile. */
  #failed(entry: Entry, error: unknown, otherwise: () => void): void {
    if (this.#isGone(entry)) return otherwise();
    throw new SimulationFailure('journal', `node ${this.process.machine.index}: ${String(error)}`);
  }

  /** Reads an entry from the journal's files after a delay, and compares it with the shadow copy. */
  read(entry: Entry): Promise<StoredEntry> {
    const { world } = this.process;
    world.counters.add('entries loaded');
    return new Promise((resolve, reject) => {
      this.process.after(world.random.between(0.05, 2), () => {
        world.stir();
        this.journal.read(entry).then((stored) => {
          world.enter(() => this.#compare(entry, stored));
          resolve(stored);
        }, reject);
      });
    });
  }

  #compare(entry: Entry, stored: StoredEntry): void {
    if (this.#isGone(entry)) return;
    const { round, decree } = this.stored(entry);
    const same = stored.entry === entry && stored.round === round && sameDecree(stored.decree, decree);
    mustHold(same, 'journal', () => `entry ${entry} is read back as ${JSON.stringify(stored)}`);
  }
}
