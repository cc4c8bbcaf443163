import { createHash } from 'node:crypto';
import type { Decree } from '../../../../src/core/types/decree.js';
import { textOf } from '../../../../src/core/types/value.js';
import type { AlarmRequest } from './program.js';

interface Open {
  readonly key: string;
  readonly at_ms: number;
}

/**
 * Derives which alarms fire from the chosen log and the program's requests, following spec.md, "Alarms"
 * (test/system/faults/README.md, invariant 17).
 */
export class Alarms {
  /** By value. */
  readonly #open = new Map<string, Open>();
  /** Requests of the entries before the first logged time. */
  #untimed: { readonly entry: number; readonly requests: (time_ms: number) => readonly AlarmRequest[] }[] =
    [];
  get open(): number {
    return this.#open.size;
  }

  /**
   * Applies the next chosen entry and returns the value of the alarm that it fires, if any. `time_ms` is the
   * entry's time; 0 if unknown.
   */
  fire(decree: Decree, time_ms: number): string | undefined {
    if (time_ms === 0) return undefined;
    for (const { entry, requests } of this.#untimed) this.#take(entry, requests(time_ms));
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

  /**
   * Records the alarms that the program requests for an entry. `requests` computes them from the entry's
   * time.
   */
  record(entry: number, time_ms: number, requests: (time_ms: number) => readonly AlarmRequest[]): void {
    if (time_ms === 0) this.#untimed.push({ entry, requests });
    else this.#take(entry, requests(time_ms));
  }

  #take(entry: number, requests: readonly AlarmRequest[]): void {
    for (const { value, at_ms } of requests) {
      const hash = createHash('sha256').update(`\0${value}`).digest('hex');
      if (at_ms === undefined) this.#open.delete(value);
      else this.#open.set(value, { key: `${entry}.${hash.slice(0, 16)}`, at_ms });
    }
  }
}
