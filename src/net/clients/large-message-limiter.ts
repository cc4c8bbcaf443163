/** Threshold for a large message: twice the size of any request whose value fits a datagram. */
export const LARGE_MESSAGE_BYTES = 128 * 1024;

/** Number of connections that may have a large message incomplete or unanswered: about 20 MB in total. */
const SLOTS = 16;

/** Time to receive a large message. A slow link delivers a megabyte in this time. */
const TIMEOUT_MS = 30_000;

/** The part of a connection that the limiter uses. */
export interface LargeMessageSource {
  /** Bytes received of an incomplete message. */
  readonly unfinished_bytes: number;
  /** Whether any of its messages is unhandled or unanswered. */
  readonly is_awaited: boolean;
  /** Resumes reading after a slot was granted. */
  resumeReading(): void;
  /** Closes a connection that did not complete its message in time. */
  closeForSlowMessage(timeout_ms: number): void;
}

/**
 * Bounds the memory of large requests across all connections (spec.md, "Limits"). A connection needs a slot
 * from the moment its incomplete message exceeds LARGE_MESSAGE_BYTES until the response is sent. Connections
 * without a slot are paused, which applies TCP backpressure. Small messages are unaffected.
 */
export class LargeMessageLimiter<Source extends LargeMessageSource> {
  /** Slot holders and their timeouts. The timeout is undefined once the message is complete. */
  readonly #slots = new Map<Source, NodeJS.Timeout | undefined>();
  /** In arrival order. */
  readonly #waiting = new Set<Source>();
  readonly #isExempt: (source: Source) => boolean;

  /** `isExempt` selects sources that are never paused because other requests depend on their input. */
  constructor(isExempt: (source: Source) => boolean) {
    this.#isExempt = isExempt;
  }

  /** Call after receiving data. On false, the source must pause until `resumeReading` is called. */
  mayContinueReading(source: Source): boolean {
    const timer = this.#slots.get(source);
    if (source.unfinished_bytes <= LARGE_MESSAGE_BYTES) {
      if (timer !== undefined) {
        clearTimeout(timer);
        this.#slots.set(source, undefined);
      }
      return true;
    }
    if (timer !== undefined || this.#isExempt(source)) return true;
    this.#waiting.add(source);
    this.#assignSlots();
    return !this.#waiting.has(source);
  }

  /** Frees the slots of completed requests and reassigns them. */
  wake(): void {
    if (this.#slots.size + this.#waiting.size === 0) return;
    for (const [source, timer] of this.#slots) {
      if (timer === undefined && !source.is_awaited) this.#slots.delete(source);
    }
    for (const source of this.#assignSlots()) source.resumeReading();
  }

  /** Forgets a closed connection. */
  leave(source: Source): void {
    clearTimeout(this.#slots.get(source));
    this.#waiting.delete(source);
    if (this.#slots.delete(source)) this.wake();
  }

  /** Grants free slots to waiting sources, at most one each, and returns those sources. */
  #assignSlots(): Source[] {
    const authenticated: Source[] = [];
    for (const source of this.#waiting) {
      if (this.#slots.size >= SLOTS) break;
      if (this.#slots.has(source)) continue;
      this.#waiting.delete(source);
      this.#slots.set(
        source,
        setTimeout(() => source.closeForSlowMessage(TIMEOUT_MS), TIMEOUT_MS),
      );
      authenticated.push(source);
    }
    return authenticated;
  }
}
