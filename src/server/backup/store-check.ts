import { setTimeout } from 'node:timers/promises';
import type { ObjectStore } from '../../object-store/object-store.js';
import { describeError } from '../../common/errors.js';

const INTERVAL_MS = 3_600_000;
const RETRY_MS = 30_000;
/** A stopping node waits for `isMissing`. */
const MISSING_TIMEOUT_MS = 5_000;

/**
 * Tests on a node that does not upload whether it could continue the backup after a failover. It reads the
 * description of the leader's timeline, which needs working credentials and, for a directory, the same file
 * system.
 */
export class StoreCheck {
  /** The cause of the last failure; empty after a success. */
  error = '';
  readonly #abort = new AbortController();
  #timeline = '';
  #due_ms = 0;
  #is_running = false;

  constructor(
    private readonly store: Pick<ObjectStore, 'url' | 'get'>,
    private readonly now_ms: () => number,
  ) {}

  /** Reads a timeline's description when it is new, and then hourly. Never rejects. */
  async poll(timeline: string): Promise<void> {
    if (
      timeline === '' ||
      this.#is_running ||
      (timeline === this.#timeline && this.now_ms() < this.#due_ms)
    ) {
      return;
    }
    this.#is_running = true;
    this.error = await this.#read(timeline).then(
      (body) => (body === undefined ? `timeline ${timeline} is missing from ${this.store.url}` : ''),
      describeError,
    );
    this.#timeline = timeline;
    this.#due_ms = this.now_ms() + (this.error === '' ? INTERVAL_MS : RETRY_MS);
    this.#is_running = false;
  }

  /** Whether the store responds in time that it lacks the timeline. Never rejects. */
  isMissing(timeline: string): Promise<boolean> {
    const response = this.#read(timeline).then(
      (body) => body === undefined,
      () => false,
    );
    return Promise.race([response, setTimeout(MISSING_TIMEOUT_MS, false, { ref: false })]);
  }

  #read(timeline: string): Promise<Buffer | undefined> {
    return this.store.get(`${timeline}/timeline.json`, { signal: this.#abort.signal });
  }

  /** Call while this node uploads, which is the better test. The next `poll` reads again. */
  reset(): void {
    this.error = '';
    this.#timeline = '';
  }

  stop(): void {
    this.#abort.abort();
  }
}
