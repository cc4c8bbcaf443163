/**
 * Bounds the output buffered across all connections of a listener. The per-connection limit alone would let
 * many moderately slow readers exhaust memory.
 */
export class OutputBudget {
  readonly #max_bytes: number;
  #held_bytes = 0;
  #holders = 0;

  constructor(max_bytes: number) {
    this.#max_bytes = max_bytes;
  }

  get held_bytes(): number {
    return this.#held_bytes;
  }

  join(): void {
    this.#holders++;
  }

  leave(held_bytes: number): void {
    this.#holders--;
    this.#held_bytes -= held_bytes;
  }

  hold(bytes: number): void {
    this.#held_bytes += bytes;
  }

  release(bytes: number): void {
    this.#held_bytes -= bytes;
  }

  /**
   * Whether the budget is exhausted and `own_bytes` exceeds an equal share. Connections within their share
   * are spared, so that one reader's backlog never disconnects another.
   */
  exceededBy(own_bytes: number, more_bytes: number): boolean {
    return (
      this.#held_bytes + more_bytes > this.#max_bytes &&
      own_bytes > this.#max_bytes / Math.max(1, this.#holders)
    );
  }
}
