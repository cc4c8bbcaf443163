import type { JournalOptions } from './journal.js';
import type { Position } from '../core/types/ids.js';

/** A component that is notified of journal writes and flushes. */
export interface FlushWatcher {
  /** Whether the journal may start the next batch of records. */
  mayBegin?(): boolean;
  /** A batch is about to be written and flushed. */
  writing?(): void;
  /** All records up to `position` are durable. */
  durable(position: Position): void;
}

/** Forwards journal flush events to watchers, most of which are created after the journal. */
export class Flushes implements Pick<JournalOptions, 'mayBegin' | 'onWriting' | 'onDurable'> {
  readonly #watchers: FlushWatcher[] = [];

  /** Watchers are notified in registration order. */
  watch(watcher: FlushWatcher): void {
    this.#watchers.push(watcher);
  }

  readonly mayBegin = (): boolean => this.#watchers.every((watcher) => watcher.mayBegin?.() ?? true);

  readonly onWriting = (): void => {
    for (const watcher of this.#watchers) watcher.writing?.();
  };

  readonly onDurable = (position: Position): void => {
    for (const watcher of this.#watchers) watcher.durable(position);
  };
}

interface Wait {
  readonly position: Position;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

/** Resolves promises when journal records become durable. */
export class DurableWaits {
  #waiting: Wait[] = [];
  #over = false;

  constructor(private readonly durable: () => Position) {}

  /** Resolves when all records up to `position` are durable. Rejects if the node stops first. */
  until(position: Position): Promise<void> {
    if (this.durable() >= position) return Promise.resolve();
    if (this.#over) return Promise.reject(new Error('the node is stopping'));
    return new Promise((resolve, reject) => this.#waiting.push({ position, resolve, reject }));
  }

  reached(position: Position): void {
    if (this.#waiting.length === 0) return;
    for (const one of this.#waiting) if (one.position <= position) one.resolve();
    this.#waiting = this.#waiting.filter((one) => one.position > position);
  }

  end(): void {
    this.#over = true;
    for (const { reject } of this.#waiting.splice(0)) reject(new Error('the node is stopping'));
  }
}
