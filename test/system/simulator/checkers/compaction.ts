import { sameDecree } from '../../../../src/core/types/decree.js';
import type { JournalSummary, JournalRecord } from '../../../../src/core/types/record.js';
import { saveKeys } from '../../../../src/core/collections/key-table.js';
import type { SessionTable } from '../../../../src/core/collections/sessions.js';
import { mustHold } from '../report/failure.js';
import { LogModel } from './model.js';
import type { Chosen } from './votes.js';

/** The first entry of a journal, and the summary of its removed records. */
export interface JournalStart {
  readonly first: number;
  readonly before: JournalSummary;
}

/** The summary of the removed records, computed independently of the journal. */
class CompactedSummary {
  used = -1;
  promised = -1;
  owner: number | undefined;
  length = 0;
  committed = 0;

  add(record: JournalRecord): void {
    if (record.verdict === 'used') this.used = record.round;
    if (record.verdict === 'committed') this.committed = record.committed;
    if (record.verdict === 'accepted') this.length = Math.max(this.length, record.entry + 1);
    if (record.verdict !== 'accepted' && record.verdict !== 'promised') return;
    this.promised = record.round;
    this.owner = record.owner;
  }

  is({ used, promised, length, committed }: JournalSummary): boolean {
    const known = [promised.round, promised.owner, used, length, committed];
    return [this.promised, this.owner, this.used, this.length, this.committed].every(
      (n, i) => n === known[i],
    );
  }
}

/** The records that became durable on a node's disk. A compacted journal must return a suffix of them. */
export class DurableRecords {
  #kept: JournalRecord[] = [];
  #past = new CompactedSummary();

  constructor(private readonly node: number) {}

  add(record: JournalRecord): void {
    this.#kept.push(record);
  }

  /**
   * Compares the recovered records with the durable ones. Returns those that were not yet known to be
   * durable.
   */
  onReadBack(records: readonly JournalRecord[], { first, before }: JournalStart): readonly JournalRecord[] {
    const { node } = this;
    let is_end = false;
    for (let discarded = 0; discarded <= this.#kept.length; discarded++) {
      if (this.#isRest(discarded, records)) {
        is_end = true;
        if (this.#past.is(before)) {
          this.#discard(discarded, first);
          return records.slice(this.#kept.length);
        }
      }
      const next = this.#kept[discarded];
      if (first === 0 || next === undefined) break;
      this.#past.add(next);
    }
    const text = `node ${node} reads back ${records.length} records of ${this.#kept.length}, from entry ${first} on`;
    mustHold(is_end, '3 durable', () => text);
    mustHold(
      false,
      '10 recovery',
      () => `node ${node}: the journal base does not summarize the removed records`,
    );
  }

  #isRest(discarded: number, records: readonly JournalRecord[]): boolean {
    const length = this.#kept.length - discarded;
    // A journal always keeps at least its last record.
    if (records.length < length || (length === 0 && discarded > 0)) return false;
    for (let i = 0; i < length; i++) if (!isSame(this.#kept[discarded + i], records[i])) return false;
    return true;
  }

  #discard(count: number, first: number): void {
    for (const record of this.#kept.splice(0, count)) {
      const is_gone = (record.verdict !== 'accepted' && record.verdict !== 'learnt') || record.entry < first;
      mustHold(
        is_gone,
        '3 durable',
        () => `node ${this.node} has discarded a record of entry ${first} or later`,
      );
    }
  }
}

function isSame(a: JournalRecord | undefined, b: JournalRecord | undefined): boolean {
  if (a === undefined || b === undefined || a.verdict !== b.verdict) return false;
  if ('decree' in a && !('decree' in b && sameDecree(a.decree, b.decree))) return false;
  const [one, other] = [a, b].map((record) => {
    const { entry, round, committed } = record as { entry?: number; round?: number; committed?: number };
    return `${entry ?? ''} ${round ?? ''} ${committed ?? ''}`;
  });
  return one === other;
}

/**
 * The exactly-once table derived from the chosen log. It must be the same on every agent and in every
 * snapshot.
 */
export class Tables {
  #model = new LogModel(true);

  constructor(private readonly chosen: ReadonlyMap<number, Chosen>) {}

  /** Compares a node's table with the one derived from the entries below `entry`. */
  mustBe(node: number, entry: number, { sessions, floor, keys }: SessionTable): void {
    if (entry < this.#model.length) this.#model = new LogModel(true);
    while (this.#model.length < entry) {
      const next = this.chosen.get(this.#model.length);
      mustHold(
        next !== undefined,
        '6 chosen',
        () => `node ${node} has commit index ${entry}, but fewer entries are chosen`,
      );
      this.#model.fold(next.decree);
    }
    const own = [...sessions].map(([id, session]) => [
      id,
      session.floor,
      [...session.entries].sort(([a], [b]) => a - b),
    ]);
    const is_same = JSON.stringify([floor, own]) === this.#model.table;
    mustHold(is_same, '8 once', () => `node ${node} has another session table at entry ${entry}`);
    const own_keys = keys && Array.from(saveKeys(keys), (key) => [key.name, key.entry]);
    const has_same_keys = JSON.stringify(own_keys) === JSON.stringify(this.#model.keys);
    mustHold(has_same_keys, '8 once', () => `node ${node} has another key table at entry ${entry}`);
  }
}
