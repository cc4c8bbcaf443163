import { entry as entryOf, NO_ROUND } from './ids.js';
import type { JournalSummary, JournalRecord } from './record.js';
import { higher, NOTHING_PROMISED, type Promised } from './round.js';

/** Accumulates a `JournalSummary` from records. */
export class JournalSummaryBuilder implements JournalSummary {
  used = NO_ROUND;
  promised: Promised = NOTHING_PROMISED;
  fence = 0;
  length = 0;
  committed = entryOf(0);

  constructor(summary?: JournalSummary) {
    if (summary !== undefined) Object.assign(this, summary);
  }

  add(record: JournalRecord): void {
    switch (record.verdict) {
      case 'used':
        this.used = higher(this.used, record.round);
        return;
      case 'accepted':
        this.length = Math.max(this.length, record.entry + 1);
        this.#promise(record);
        return;
      case 'promised':
        this.#promise(record);
        this.fence = Math.max(this.fence, record.generation ?? 0);
        return;
      case 'committed':
        this.committed = record.committed;
        return;
      case 'learnt':
        return;
    }
  }

  #promise({ round, owner }: JournalRecord & { verdict: 'accepted' | 'promised' }): void {
    if (this.promised.round !== round) this.promised = { round, owner };
  }
}
