/**
 * Counts the HTTP requests in progress on one path to the program, the local one or a tunnel, so that a
 * switchover can wait for them. Each request is subtracted only once. `enter` does not refuse a request:
 * callers check `is_active` before they start one.
 */

export class Drain {
  /** While this is set, new requests must wait. */
  #is_active = false;
  #requests = 0;

  /** `onDone` is called when the drain is active and no request is in progress. */
  constructor(readonly onDone: () => void = () => undefined) {}

  get is_active(): boolean {
    return this.#is_active;
  }

  get requests(): number {
    return this.#requests;
  }

  begin(): void {
    this.#is_active = true;
    if (this.#requests === 0) this.onDone();
  }

  end(): void {
    this.#is_active = false;
  }

  /** Registers a request. Returns the function that ends it, which may be called repeatedly. */
  enter(): () => void {
    let has_ended = false;
    this.#requests++;
    return () => {
      if (has_ended) return;
      has_ended = true;
      this.#requests--;
      if (this.#requests === 0 && this.#is_active) this.onDone();
    };
  }
}
