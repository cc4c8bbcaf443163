/** Counts refusals and drops by code, for the status page. */
export class Counters<Code extends string> {
  readonly #counts = new Map<Code, number>();

  count(code: Code): void {
    this.#counts.set(code, (this.#counts.get(code) ?? 0) + 1);
  }

  of(code: Code): number {
    return this.#counts.get(code) ?? 0;
  }

  /** Returns the counts in alphabetical order of their codes. */
  all(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)));
  }
}
