/**
 * Schedules the checkout of a replica. A commit or an inotify event starts a timer, which runs one pass of
 * the `Checkout`. Passes repeat until the directory equals the store, and a failed one is retried after a
 * second. A promotion calls `settle` instead of waiting for the timer.
 *
 * At most one pass runs at a time. The directory marker (fs/directory-marker.ts) allows a later checkout to
 * discard files. It is extended to the whole directory only after a pass has checked every name, because
 * until then a file may be the user's only copy.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describeError, isOutOfSpace } from '../../common/errors.js';
import { KeepError } from '../common/errors.js';
import { runSliced } from '../common/work.js';
import { DamagedReplicaError } from '../store/contents.js';
import type { Commit } from '../store/store.js';
import type { Checkout, CheckoutOptions } from './checkout.js';
import type { MarkerWriter } from '../fs/directory-marker.js';

/** Changes are collected for this long, so that a page that changes often is copied once. */
const DELAY_MS = 100;
/** While changes continue, passes are this far apart. A promotion does not wait for it. */
const INTERVAL_MS = 500;
const RETRY_MS = 1_000;

export interface CheckoutSchedulerOptions extends Pick<CheckoutOptions, 'tree' | 'known' | 'users'> {
  readonly checkout: Checkout;
  readonly marker: MarkerWriter;
  /** Completes the entry that is being applied. Until then, the store's table is ahead of its contents. */
  readonly finishEntry: () => void;
  readonly onFull: () => void;
  readonly onDamaged: (error: DamagedReplicaError) => void;
}

export class CheckoutScheduler {
  readonly #options: CheckoutSchedulerOptions;
  readonly checkout: Checkout;
  readonly #stopped = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #pass: Promise<void> | undefined;
  #passed_ms = -Infinity;
  /** Whether an earlier pass has checked every name. */
  #was_complete = false;
  /** Whether a promotion would examine only the latest changes. */
  is_ready = false;
  /** Why the last pass failed. */
  problem: string | undefined;
  /** Whether the cause of `problem` is another process, which may be gone by the time of a failover. */
  is_conflict = false;

  constructor(options: CheckoutSchedulerOptions) {
    this.#options = options;
    this.checkout = options.checkout;
    options.tree.onEvent = (kind) => {
      if (kind !== 'ignored') this.schedule();
    };
    options.tree.onOpened = (file) => options.users.noteOpened(file);
    this.schedule(0);
  }

  onCommit(commit: Commit): void {
    this.checkout.onCommit(commit);
    this.schedule();
  }

  schedule(delay_ms = Math.max(DELAY_MS, this.#passed_ms + INTERVAL_MS - performance.now())): void {
    if (this.#timer !== undefined || this.#stopped.signal.aborted) return;
    this.#timer = setTimeout(() => {
      const next = (next_ms?: number): void => {
        this.#timer = undefined;
        this.#passed_ms = performance.now();
        if (!this.checkout.is_current) this.schedule(next_ms);
      };
      this.#runPass().then(
        () => next(this.is_ready ? undefined : 0),
        () => next(RETRY_MS),
      );
    }, delay_ms).unref();
  }

  /**
   * Resolves when the directory equals the store, which must not be changing, and no other process uses its
   * files. Rejects if a pass fails.
   */
  async settle(): Promise<void> {
    const { users } = this.#options;
    users.is_promoting = true;
    try {
      // A pass that has already begun may have passed over a file in use.
      await this.#pass;
      this.checkout.retryUnmovable();
      do await this.#runPass();
      while (!this.checkout.is_current);
    } finally {
      users.is_promoting = false;
    }
  }

  /**
   * Writes the commits that have arrived, before the node stops. Unlike `settle`, it replaces no file in use,
   * because the time might not suffice to write it again.
   */
  async finish(): Promise<void> {
    await this.#pass;
    // The second pass creates the files that the first has found in need of a replacement.
    await this.#runPass();
    await this.#runPass();
  }

  #runPass(): Promise<void> {
    this.#pass ??= this.#update().finally(() => {
      this.#pass = undefined;
    });
    return this.#pass;
  }

  async #update(): Promise<void> {
    const { tree, marker, known, finishEntry, onDamaged } = this.#options;
    const wait = async (): Promise<void> => {
      await nextTurn();
      finishEntry();
      marker.report({ type: 'activity' });
    };
    const began_ms = Date.now();
    try {
      await nextTurn();
      finishEntry();
      tree.watches.drain();
      this.#stopped.signal.throwIfAborted();
      if (!this.checkout.is_current) marker.report({ type: 'activity' });
      await runSliced(this.checkout.update(), this.#stopped.signal, wait);
    } catch (error) {
      if (error instanceof DamagedReplicaError) onDamaged(error);
      // A KeepError may be caused by the ENOSPC with which inotify reports its limit.
      if (isOutOfSpace(error) && !(error instanceof KeepError)) this.#options.onFull();
      // Another process may be writing to the files. If the marker covered this time, the next session would
      // take those writes for unacknowledged ones, and discard them.
      if (error instanceof KeepError && !this.is_stopped) marker.report({ type: 'only-copies' });
      this.problem = describeError(error);
      this.is_conflict = error instanceof KeepError && error.code === 'in-use';
      throw error;
    }
    if (!this.checkout.has_all_names) return;
    // After a failed write, the next pass succeeds by merely scheduling the file's replacement. The problem
    // is therefore cleared only here, where no replacement is pending.
    this.problem = undefined;
    // The first pass causes an event for each file that it writes, so the next one examines them all again.
    // The replica is ready after that second pass, or as soon as nothing is marked.
    this.is_ready ||= this.#was_complete || this.checkout.is_current;
    this.#was_complete = true;
    known.clear();
    marker.report({ type: 'pass-completed', began_ms });
  }

  get is_stopped(): boolean {
    return this.#stopped.signal.aborted;
  }

  /** The tree stays open, for the caller to close or to capture. */
  stop(): void {
    this.#stopped.abort();
    clearTimeout(this.#timer);
    this.#options.tree.onOpened = () => undefined;
    this.#options.users.stop();
  }
}
