/** Allows `burst` events at a time, and `per_s` events per second on average. */
export interface Rate {
  readonly burst: number;
  readonly per_s: number;
}

/** A rate limiter. `now_ms` must be monotonic. */
export class TokenBucket {
  readonly #rate: Rate;
  readonly #now_ms: () => number;
  #tokens: number;
  #filled_ms: number;

  constructor({ now_ms, ...rate }: Rate & { readonly now_ms: () => number }) {
    this.#rate = rate;
    this.#now_ms = now_ms;
    this.#tokens = rate.burst;
    this.#filled_ms = now_ms();
  }

  /**
   * Takes `tokens` if at least one is available, and returns whether it did. The balance may become negative,
   * which delays later events.
   */
  take(tokens = 1): boolean {
    const now_ms = this.#now_ms();
    const earned = ((now_ms - this.#filled_ms) / 1000) * this.#rate.per_s;
    this.#tokens = Math.min(this.#rate.burst, this.#tokens + earned);
    this.#filled_ms = now_ms;
    if (this.#tokens < 1) return false;
    this.#tokens -= tokens;
    return true;
  }
}
