/** An element can be in only one heap at a time, which records its position here. */
export interface HeapElement {
  heap_index?: number;
}

/** A binary min-heap ordered by `isBefore`. */
export class Heap<Of extends HeapElement> {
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
    this.#place(one, this.#raised(one, this.#held.length));
  }

  /** Removes and returns the smallest element. */
  pop(): Of | undefined {
    const { first } = this;
    if (first !== undefined) this.remove(first);
    return first;
  }

  /** Does nothing if the element is not in this heap. */
  remove(one: Of): void {
    const at = one.heap_index;
    if (at === undefined || this.#held[at] !== one) return;
    const last = this.#held.pop();
    if (last === undefined || last === one) return;
    this.#place(last, this.#lowered(last, this.#raised(last, at)));
  }

  #place(one: Of, at: number): void {
    this.#held[at] = one;
    one.heap_index = at;
  }

  /** Moves the gap at `from` towards the root until `one` fits there, and returns its position. */
  #raised(one: Of, from: number): number {
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = this.#held[parent];
      if (above === undefined || this.isBefore(above, one)) break;
      this.#place(above, at);
      at = parent;
    }
    return at;
  }

  /** Like `#raised`, towards the leaves. */
  #lowered(one: Of, from: number): number {
    let at = from;
    for (;;) {
      const child = this.#smallerChild(at);
      const below = this.#held[child];
      if (below === undefined || this.isBefore(one, below)) return at;
      this.#place(below, at);
      at = child;
    }
  }

  #smallerChild(at: number): number {
    const left = this.#held[2 * at + 1];
    const right = this.#held[2 * at + 2];
    return left !== undefined && right !== undefined && this.isBefore(right, left) ? 2 * at + 2 : 2 * at + 1;
  }
}
