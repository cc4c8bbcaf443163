/** A text that is longer than this is large: any request with a usual value is shorter by half. */
export const LARGE_MESSAGE_BYTES = 128 * 1024;

/** Connections that may have a large text under way, or not answered yet: some twenty megabytes in all. */
const PLACES = 16;

/** How long a large text may take to come: a slow line brings a megabyte in that time. */
const TIMEOUT_MS = 30_000;

/** A connection, as those see it who share memory with it. */
export interface TextSource {
  /** So much has come of a text whose end hasn't. */
  readonly unfinished_bytes: number;
  /** Whether anything that it said is still to be handled, or answered. */
  readonly isAwaited: boolean;
  /** It has a place now, and may send on. */
  readOn(): void;
  /** It has kept others waiting for too long. */
  endSlowText(timeout_ms: number): void;
}

/**
 * Bounds the memory that large requests take on all connections together (spec.md, "Limits"). Each connection has one at a time,
 * from when it shows that it is large until it is answered, and only so many have one: the others are left in their sockets,
 * where TCP slows their senders down. Small texts are none of its business.
 */
export class LargeMessageLimiter<Source extends TextSource> {
  /** Who has a place, and the end of its time; undefined: its text has come. */
  readonly #places = new Map<Source, NodeJS.Timeout | undefined>();
  /** In the order in which they came. */
  readonly #waiting = new Set<Source>();
  readonly #isExempt: (source: Source) => boolean;

  /** `isExempt`: who is read however large its texts are, since what it says lets others go on. */
  constructor(isExempt: (source: Source) => boolean) {
    this.#isExempt = isExempt;
  }

  /** Something has come from a source. False: it is to be read no further until it is told. */
  mayReadOn(source: Source): boolean {
    const timer = this.#places.get(source);
    if (source.unfinished_bytes <= LARGE_MESSAGE_BYTES) {
      if (timer !== undefined) {
        clearTimeout(timer);
        this.#places.set(source, undefined);
      }
      return true;
    }
    if (timer !== undefined || this.#isExempt(source)) return true;
    this.#waiting.add(source);
    this.#seat();
    return !this.#waiting.has(source);
  }

  /** Something was answered. */
  wake(): void {
    if (this.#places.size + this.#waiting.size === 0) return;
    for (const [source, timer] of this.#places)
      if (timer === undefined && !source.isAwaited) this.#places.delete(source);
    for (const source of this.#seat()) source.readOn();
  }

  /** A connection is gone. */
  leave(source: Source): void {
    clearTimeout(this.#places.get(source));
    this.#waiting.delete(source);
    if (this.#places.delete(source)) this.wake();
  }

  /** Gives free places to those that wait, one to each, and says to whom. */
  #seat(): Source[] {
    const seated: Source[] = [];
    for (const source of this.#waiting) {
      if (this.#places.size >= PLACES) break;
      if (this.#places.has(source)) continue;
      this.#waiting.delete(source);
      this.#places.set(
        source,
        setTimeout(() => source.endSlowText(TIMEOUT_MS), TIMEOUT_MS),
      );
      seated.push(source);
    }
    return seated;
  }
}
