/** Estimates the remaining time of an operation from its average rate. */
export class TimeEstimate {
  #start: { readonly done: number; readonly at_ms: number } | undefined;

  constructor(private readonly now_ms: () => number = () => performance.now()) {}

  /**
   * Records the progress. Returns undefined until there has been some since the first call, or since a
   * restart.
   */
  remaining_ms(done: number, total: number): number | undefined {
    const at_ms = this.now_ms();
    if (this.#start === undefined || done < this.#start.done) this.#start = { done, at_ms };
    const gained = done - this.#start.done;
    return gained > 0
      ? Math.round(((at_ms - this.#start.at_ms) * Math.max(0, total - done)) / gained)
      : undefined;
  }
}
