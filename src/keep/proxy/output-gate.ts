/**
 * Buffers the program's output until the commits that preceded it are replicated, so that a client never sees
 * a write that a failover could undo (R4 in docs/design/replication.md).
 *
 * The gate is only a numbered queue: `primary/state-machine.ts` decides up to which number it is released.
 * Output leaves in order and at most once. Numbers are never reused, even after `drop`, so a late release
 * cannot apply to newer output.
 */

interface BufferedOutput {
  readonly no: number;
  readonly at_ms: number;
  readonly send: () => void;
}

export class OutputGate {
  readonly #onReleased: (waited_ms: number) => void;
  #buffered: BufferedOutput[] = [];
  #last = 0;

  constructor(onReleased: (waited_ms: number) => void) {
    this.#onReleased = onReleased;
  }

  get is_empty(): boolean {
    return this.#buffered.length === 0;
  }

  /** How long the oldest output has been buffered; 0 if there is none. */
  get longest_wait_ms(): number {
    const [oldest] = this.#buffered;
    return oldest === undefined ? 0 : performance.now() - oldest.at_ms;
  }

  /** Returns the sequence number of the output. */
  add(send: () => void): number {
    const no = ++this.#last;
    this.#buffered.push({ no, at_ms: performance.now(), send });
    return no;
  }

  /** Sends the output with sequence numbers up to and including `upto`. */
  release(upto: number): void {
    const first = this.#buffered.findIndex(({ no }) => no > upto);
    const now_ms = performance.now();
    for (const { at_ms, send } of this.#buffered.splice(0, first < 0 ? this.#buffered.length : first)) {
      this.#onReleased(now_ms - at_ms);
      send();
    }
  }

  /** Discards the buffered output at the end of an epoch. */
  drop(): void {
    this.#buffered = [];
  }
}
