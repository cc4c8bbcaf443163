import { setTimeout as pause } from 'node:timers/promises';
import type { WalReader } from '../sqlite/wal-reader.js';

const MIB = 2 ** 20;

/** A program that keeps committing to a WAL of this size is paused. */
export const WAL_LIMIT_BYTES = 32 * MIB;

/**
 * If the WAL was not reset after a pause, because of a long read, the next pause waits for this much growth.
 */
const RETRY_BYTES = 8 * MIB;

/** How long to try to stop the program between two transactions. */
const CATCH_MS = 1_000;

/**
 * A checkpoint that makes no progress for this long is blocked by a reader, which cannot finish while paused.
 */
const STALL_MS = 200;

export interface WalThrottleOptions {
  readonly reader: Pick<WalReader, 'wal' | 'tryBlockWriters' | 'unblockWriters' | 'requestCheckpoint'>;
  readonly freeze: () => void;
  readonly thaw: () => void;
  /** False once the program is stopping or the epoch has ended. */
  readonly isActive: () => boolean;
}

/**
 * Bounds the WAL of one database. SQLite resets a WAL only if all of it is checkpointed when a transaction
 * begins, and the node checkpoints only replicated frames. So a program that writes continuously without
 * responding is paused until replication has caught up.
 */
export class WalThrottle {
  readonly #options: WalThrottleOptions;
  /** The WAL size above which to pause; undefined while the WAL is below the limit. */
  #threshold: number | undefined;
  #is_pausing = false;

  constructor(options: WalThrottleOptions) {
    this.#options = options;
  }

  /** Called periodically. A single large transaction causes no pause. */
  async poll(): Promise<void> {
    if (this.#is_pausing) return;
    const { reader } = this.#options;
    const { bytes } = reader.wal;
    this.#threshold =
      bytes < WAL_LIMIT_BYTES ? undefined : Math.min(this.#threshold ?? bytes, bytes + RETRY_BYTES);
    if (this.#threshold === undefined || bytes <= this.#threshold) return;
    this.#is_pausing = true;
    try {
      if (await this.#stopBetweenTransactions()) await this.#awaitCheckpoint();
    } finally {
      reader.unblockWriters();
      this.#options.thaw();
      this.#threshold = reader.wal.bytes + RETRY_BYTES;
      this.#is_pausing = false;
    }
  }

  /**
   * The program is stopped before the write lock is taken, so that it never gets `SQLITE_BUSY`. The lock
   * holds back other writers.
   */
  async #stopBetweenTransactions(): Promise<boolean> {
    const { reader, freeze, thaw, isActive } = this.#options;
    const end_ms = performance.now() + CATCH_MS;
    while (isActive()) {
      freeze();
      await pause(1);
      if (!isActive()) break;
      // A program that is always in a transaction is paused anyway, which at least limits it to the speed of
      // replication.
      if (reader.tryBlockWriters() || performance.now() > end_ms) return true;
      thaw();
      await pause(1);
    }
    return false;
  }

  async #awaitCheckpoint(): Promise<void> {
    const { reader, isActive } = this.#options;
    let [remaining, progress_ms] = [Infinity, performance.now()];
    while (isActive() && remaining > 0 && performance.now() - progress_ms < STALL_MS) {
      reader.requestCheckpoint();
      await pause(1);
      const { unlogged, uncopied } = reader.wal;
      if (unlogged > 0 || uncopied < remaining) progress_ms = performance.now();
      remaining = uncopied;
    }
  }
}
