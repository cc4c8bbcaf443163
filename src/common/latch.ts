/** Blocks callers of `passed` until `open` is called. */
export class Latch {
  #is_awaited = false;
  #open: () => void = () => undefined;
  readonly #opened = new Promise<void>((resolve) => (this.#open = resolve));

  /** Whether `passed` has ever been called. */
  get is_awaited(): boolean {
    return this.#is_awaited;
  }

  open(): void {
    this.#open();
  }

  passed(): Promise<void> {
    this.#is_awaited = true;
    return this.#opened;
  }
}
