import type { Decree } from '../../../../src/core/types/decree.js';
import { textOf } from '../../../../src/core/types/value.js';
import { mustHold } from '../report/failure.js';

/**
 * Checks the calls of application versions. A call that an acknowledged request has requested needs an
 * outcome in the log, and none is made for a request that a version without calls has acknowledged.
 */
export class ExpectedCalls {
  /** The entries for which the active version has requested a call. */
  readonly #requested = new Set<number>();
  /** The entries that an active version without calls has executed. */
  readonly #without_calls = new Set<number>();
  readonly #acknowledged = new Set<number>();
  readonly #acknowledged_without_calls = new Set<number>();
  readonly #with_outcome = new Set<number>();

  onRequested(entry: number): void {
    this.#requested.add(entry);
  }

  onExecutedWithoutCalls(entry: number): void {
    this.#without_calls.add(entry);
  }

  onAcknowledged(entry: number): void {
    this.#acknowledged.add(entry);
    if (!this.#requested.has(entry)) this.#acknowledged_without_calls.add(entry);
  }

  onChosen(decree: Decree): void {
    if (this.#requested.size === 0 || decree.id !== 0 || decree.no !== 0 || decree.noset) return;
    const { of, outcome } = JSON.parse(textOf(decree.value)) as { of?: string; outcome?: string };
    if (of !== undefined && outcome !== undefined) this.#with_outcome.add(Number.parseInt(of, 10));
  }

  onMade(entry: number): void {
    mustHold(
      !this.#acknowledged_without_calls.has(entry),
      '20 calls',
      () => `a call is made for entry ${entry}, which a version without calls has acknowledged`,
    );
  }

  /** An acknowledged entry whose call has no outcome, if there is one. */
  get omitted(): number | undefined {
    return [...this.#requested].find(
      (entry) =>
        this.#acknowledged.has(entry) && !this.#without_calls.has(entry) && !this.#with_outcome.has(entry),
    );
  }
}
