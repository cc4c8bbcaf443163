/** Receives a callback at the end of a tick. */
export interface TickListener {
  onTickEnd(): void;
}

/**
 * One event loop iteration, shared by all connections of a listener, so that the clock is read once and one
 * immediate flushes all output. Each of these costs about as much as parsing a small request, and a tick may
 * handle a thousand requests.
 */
export class Tick {
  readonly #clock_ms: () => number;
  #now_ms: number | undefined;
  #listeners: TickListener[] = [];
  #is_active = false;

  /** The clock must be monotonic. */
  constructor(clock_ms: () => number) {
    this.#clock_ms = clock_ms;
  }

  /** Returns the time of the first call in this tick. */
  now_ms(): number {
    this.#begin();
    this.#now_ms ??= this.#clock_ms();
    return this.#now_ms;
  }

  /** Registers one callback for the end of this tick. */
  atEnd(listener: TickListener): void {
    this.#begin();
    this.#listeners.push(listener);
  }

  #begin(): void {
    if (this.#is_active) return;
    this.#is_active = true;
    // A microtask would run after each chunk, but a tick reads chunks from many connections.
    setImmediate(() => this.#end());
  }

  #end(): void {
    const listeners = this.#listeners;
    this.#listeners = [];
    this.#now_ms = undefined;
    this.#is_active = false;
    for (const listener of listeners) listener.onTickEnd();
  }
}
