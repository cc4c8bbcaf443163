import type { After } from '../../../common/platform.js';
import { WATCH_UNAVAILABLE_TIMEOUT_MS } from '../../../driver/watches.js';

/** Interval at which the node's contact with the cluster is checked while streams are open. */
const CHECK_MS = 500;

export interface OpenStreamsOptions {
  readonly max_streams: number;
  /** Whether this node is in contact with a leader. */
  readonly isConnected: () => boolean;
  readonly after: After;
}

/**
 * Limits the event streams of a node, and ends them when it has lost the cluster. The client library behind a
 * stream would retry forever, so its client would keep an old value instead of reconnecting to another node.
 */
export class OpenStreams {
  readonly #options: OpenStreamsOptions;
  readonly #streams = new Set<AbortController>();
  #cancelCheck: (() => void) | undefined;

  constructor(options: OpenStreamsOptions) {
    this.#options = options;
  }

  /** Registers a stream until it is aborted. Returns the reason if the limit does not allow it. */
  add(stream: AbortController): string | undefined {
    const { max_streams } = this.#options;
    if (this.#streams.size >= max_streams) {
      return `${max_streams} event streams are already open on this node; use another node`;
    }
    if (stream.signal.aborted) return undefined;
    this.#streams.add(stream);
    stream.signal.addEventListener('abort', () => this.#remove(stream), { once: true });
    if (this.#streams.size === 1) this.#checkLater(0);
    return undefined;
  }

  #remove(stream: AbortController): void {
    this.#streams.delete(stream);
    if (this.#streams.size === 0) this.#cancelCheck?.();
  }

  /** `lost_ms` is how long the node has been without a leader. */
  #checkLater(lost_ms: number): void {
    const { after, isConnected } = this.#options;
    this.#cancelCheck = after(CHECK_MS, () => {
      if (isConnected()) this.#checkLater(0);
      else if (lost_ms + CHECK_MS < WATCH_UNAVAILABLE_TIMEOUT_MS) this.#checkLater(lost_ms + CHECK_MS);
      else for (const stream of [...this.#streams]) stream.abort();
    });
  }
}
