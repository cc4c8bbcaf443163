/** Something of the program that waits until the log has all that the program had committed when it said it. */
interface Said {
  readonly no: number;
  readonly at_ms: number;
  readonly leave: () => void;
}

/** What a kept program has said, in its order, as long as it waits for the log. */
export class OutputGate {
  /** Told of everything that leaves, and how long it has waited. */
  readonly #onLeaves: (waited_ms: number) => void;
  #output: Said[] = [];
  #last = 0;

  constructor(onLeaves: (waited_ms: number) => void) {
    this.#onLeaves = onLeaves;
  }

  /** Gives back the number under which it waits. */
  add(leave: () => void): number {
    const no = ++this.#last;
    this.#output.push({ no, at_ms: performance.now(), leave });
    return no;
  }

  release(upto: number): void {
    const first = this.#output.findIndex(({ no }) => no > upto);
    const now_ms = performance.now();
    for (const { at_ms, leave } of this.#output.splice(0, first < 0 ? this.#output.length : first)) {
      this.#onLeaves(now_ms - at_ms);
      leave();
    }
  }

  /** Nobody will hear what waits. */
  drop(): void {
    this.#output = [];
  }
}
