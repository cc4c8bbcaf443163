import { createHash } from 'node:crypto';
import type { Decree } from '../../../src/core/types/decree.js';
import { textOf } from '../../../src/core/types/value.js';
import type { AlarmRequest } from './program.js';

interface Open {
  readonly key: string;
  readonly at_ms: number;
}

/**
 * Which alarms ring, worked out from the chosen log and from what the program wishes, by the rules of spec.md, "Alarms" (faults.md,
 * invariant 17).
 */
export class Alarms {
  /** By value. */
  readonly #open = new Map<string, Open>();
  /** Wishes of entries whose time isn't known yet, as nobody has logged any. */
  #untimed: { readonly entry: number; readonly wishes: (time_ms: number) => readonly AlarmRequest[] }[] = [];
  get open(): number {
    return this.#open.size;
  }

  /** The next entry is chosen. Returns the value that the program hears by it; undefined: none. `time_ms`: of the entry; 0: unknown. */
  hear(decree: Decree, time_ms: number): string | undefined {
    if (time_ms === 0) return undefined;
    for (const { entry, wishes } of this.#untimed) this.#take(entry, wishes(time_ms));
    this.#untimed = [];
    if (decree.id !== 0 || decree.no !== 0 || decree.noset) return undefined;
    const { of } = JSON.parse(textOf(decree.value)) as { of?: string };
    for (const [value, { key, at_ms }] of this.#open) {
      if (key !== of || at_ms > time_ms) continue;
      this.#open.delete(value);
      return value;
    }
    return undefined;
  }

  /** The program answers an entry, and wishes this if it is told that time. */
  answer(entry: number, time_ms: number, wishes: (time_ms: number) => readonly AlarmRequest[]): void {
    if (time_ms === 0) this.#untimed.push({ entry, wishes });
    else this.#take(entry, wishes(time_ms));
  }

  #take(entry: number, wishes: readonly AlarmRequest[]): void {
    for (const { value, at_ms } of wishes) {
      const hash = createHash('sha256').update(`\0${value}`).digest('hex');
      if (at_ms === undefined) this.#open.delete(value);
      else this.#open.set(value, { key: `${entry}.${hash.slice(0, 16)}`, at_ms });
    }
  }
}
