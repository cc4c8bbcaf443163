import { sameDecree } from '../../../src/core/types/decree.js';
import type { Entry, Position } from '../../../src/core/types/ids.js';
import type { JournalRecord, StoredEntry } from '../../../src/core/types/record.js';
import type { Journal } from '../../../src/journal/journal.js';
import { MAX_WAITING_BYTES, type DriverOptions } from '../../../src/driver/driver.js';
import { mustHold, SimulationFailure } from '../report/failure.js';
import type { Process } from './process.js';

type SimulatedJournal = DriverOptions['journal'];

/**
 * The journal of a process as its driver meets it. What is in there is kept beside it, and what is read back and what gets
 * durable is held against that.
 */
export class Records implements SimulatedJournal {
  readonly #stored = new Map<Entry, StoredEntry>();
  #first = 0;
  /** Appended and not reported durable, for the checker. */
  readonly #unflushed: JournalRecord[] = [];

  constructor(
    private readonly process: Process,
    private readonly journal: Journal,
  ) {}

  /** A record that stands in the journal. */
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

  /** Everything up to `end` is on the disk. */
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

  /** A plan with a smaller bound has each byte count for more. */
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

  /** The latest record of an entry, as the journal would read it. */
  stored(entry: Entry): StoredEntry {
    const found = this.#stored.get(entry);
    if (found === undefined) throw new SimulationFailure('journal', `entry ${entry} isn't in the journal`);
    return found;
  }

  /** Nobody may ask for what lies below `first` any more. */
  forgetBelow(first: Entry): void {
    if (first <= this.#first) return;
    for (const entry of this.#stored.keys()) if (entry < first) this.#stored.delete(entry);
    this.#first = first;
  }

  /** Whether the journal needn't know it any more. */
  #isGone(entry: Entry): boolean {
    return entry < this.#first || entry < this.journal.first;
  }

  /** Reads entries from the journal's files; none if the first of them is gone. */
  readRange(first: Entry, entries: number, onRead: (batch: StoredEntry[]) => void): void {
    const { world } = this.process;
    world.stir();
    this.journal.readRange(first, { entries, bytes: Infinity }).then(
      (batch) => world.enter(() => this.process.arrive(() => onRead(batch.slice(0, entries)))),
      (error: unknown) =>
        world.enter(() => this.process.arrive(() => this.#failed(first, error, () => onRead([])))),
    );
  }

  /** Only what was compacted meanwhile may be missing. */
  #failed(entry: Entry, error: unknown, otherwise: () => void): void {
    if (this.#isGone(entry)) return otherwise();
    throw new SimulationFailure('journal', `node ${this.process.machine.index}: ${String(error)}`);
  }

  /** Reads an entry from the journal's files, which takes a while, and holds what comes against what was written there. */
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
