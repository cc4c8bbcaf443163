/** A queue whose consumers can wait for a matching item. */
export class Inbox<Item> {
  readonly #items: Item[] = [];
  readonly #waiting = new Set<() => void>();

  put(item: Item): void {
    this.#items.push(item);
    for (const poll of [...this.#waiting]) poll();
  }

  /**
   * Returns the first item that `fits` and discards all earlier ones; undefined on timeout. If `begin` is
   * given, the timeout starts when it resolves.
   */
  take<Fitting extends Item>(
    within_ms: number,
    fits: (item: Item) => item is Fitting,
  ): Promise<Fitting | undefined>;
  take(
    within_ms: number,
    fits?: (item: Item) => boolean,
    begin?: Promise<unknown>,
  ): Promise<Item | undefined>;
  take(
    within_ms: number,
    fits: (item: Item) => boolean = () => true,
    begin?: Promise<unknown>,
  ): Promise<Item | undefined> {
    return new Promise((resolve) => {
      let timer: NodeJS.Timeout | undefined;
      const end = (found?: Item): void => {
        clearTimeout(timer);
        this.#waiting.delete(poll);
        resolve(found);
      };
      const poll = (): void => {
        const index = this.#items.findIndex(fits);
        const found = this.#items[index];
        this.#items.splice(0, index < 0 ? this.#items.length : index + 1);
        if (index >= 0) end(found);
      };
      this.#waiting.add(poll);
      const count = (): void => {
        if (this.#waiting.has(poll)) timer = setTimeout(end, within_ms);
      };
      if (begin === undefined) count();
      else void begin.then(count);
      poll();
    });
  }

  /** Discards all queued items. */
  clear(): void {
    this.#items.length = 0;
  }
}

export function pause(time_ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, time_ms));
}
