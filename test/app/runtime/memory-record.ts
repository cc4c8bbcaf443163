import { entry as entryOf, type Entry } from '../../../src/core/types/ids.js';

/** An in-memory replacement for `ResponseDigests`. */
export class MemoryRecord {
  readonly #digests = new Map<Entry, number>();
  end = entryOf(0);

  get(entry: Entry): number {
    return this.#digests.get(entry) ?? 0;
  }

  set(entry: Entry, digest: number): void {
    if (digest === 0) return;
    this.#digests.set(entry, digest);
    this.end = entryOf(Math.max(this.end, entry + 1));
  }

  cut(entry: Entry): void {
    for (const known of this.#digests.keys()) if (known >= entry) this.#digests.delete(known);
    this.end = entryOf(Math.min(this.end, entry));
  }
}
