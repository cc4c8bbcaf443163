import { Heap } from '../../../src/core/collections/heap.js';

/** Something that will happen at a virtual time, unless it is cancelled before. */
export interface ScheduledEvent {
  readonly at_ms: number;
  readonly order: number;
  cancelled: boolean;
  readonly run: () => void;
}

/** Virtual time: a heap of appointments. What is due at the same moment happens in the order it was arranged in. */
export class Schedule {
  now_ms = 0;
  /** Appointments kept so far. */
  events = 0;
  #arranged = 0;
  readonly #appointments = new Heap<ScheduledEvent>(isBefore);

  after(delay_ms: number, run: () => void): ScheduledEvent {
    const made = { at_ms: this.now_ms + delay_ms, order: this.#arranged++, cancelled: false, run };
    this.#appointments.push(made);
    return made;
  }

  /** Moves on to the next appointment and keeps it; false when it lies beyond `end_ms`, which then is the time. */
  step(end_ms: number): boolean {
    for (;;) {
      const next = this.#appointments.first;
      if (next === undefined || next.at_ms > end_ms) {
        this.now_ms = end_ms;
        return false;
      }
      this.#appointments.pop();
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
