/** A binary min-heap ordered by `isBefore`. */
export class Heap<Of> {
  readonly #held: Of[] = [];

  constructor(private readonly isBefore: (a: Of, b: Of) => boolean) {}

  get size(): number {
    return this.#held.length;
  }

  /** The smallest element; undefined if the heap is empty. */
  get first(): Of | undefined {
    return this.#held[0];
  }

  push(one: Of): void {
    const held = this.#held;
    let at = held.length;
    held.push(one);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = held[parent];
      if (above === undefined || this.isBefore(above, one)) break;
      held[at] = above;
      at = parent;
    }
    held[at] = one;
  }

  /** Removes and returns the smallest element. */
  pop(): Of | undefined {
    const held = this.#held;
    const [first] = held;
    const last = held.pop();
    if (last === undefined || held.length === 0) return first;
    let at = 0;
    for (;;) {
      const child = this.#smallerChild(at);
      const below = held[child];
      if (below === undefined || this.isBefore(last, below)) break;
      held[at] = below;
      at = child;
    }
    held[at] = last;
    return first;
  }

  #smallerChild(at: number): number {
    const left = this.#held[2 * at + 1];
    const right = this.#held[2 * at + 2];
    return left !== undefined && right !== undefined && this.isBefore(right, left) ? 2 * at + 2 : 2 * at + 1;
  }
}
