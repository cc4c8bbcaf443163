import { Heap, type HeapElement } from '../../../../src/core/collections/heap.js';

/** An event at a virtual time, unless it is cancelled. */
export interface ScheduledEvent extends HeapElement {
  readonly at_ms: number;
  readonly order: number;
  cancelled: boolean;
  readonly run: () => void;
}

/** Virtual time, as a heap of events. Simultaneous events run in the order in which they were scheduled. */
export class Schedule {
  now_ms = 0;
  /** Number of events run so far. */
  events = 0;
  #scheduled = 0;
  readonly #heap = new Heap<ScheduledEvent>(isBefore);

  after(delay_ms: number, run: () => void): ScheduledEvent {
    const made = {
      at_ms: this.now_ms + delay_ms,
      order: this.#scheduled++,
      cancelled: false,
      run,
      heap_index: 0,
    };
    this.#heap.push(made);
    return made;
  }

  /** Runs the next event. If there is none up to `end_ms`, advances to that time and returns false. */
  step(end_ms: number): boolean {
    for (;;) {
      const next = this.#heap.first;
      if (next === undefined || next.at_ms > end_ms) {
        this.now_ms = end_ms;
        return false;
      }
      this.#heap.pop();
      if (next.cancelled) continue;
      this.now_ms = next.at_ms;
      this.events++;
      next.run();
      return true;
    }
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.at_ms < b.at_ms || (a.at_ms === b.at_ms && a.order < b.order);
}
