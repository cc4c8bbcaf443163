/**
 * The primary's part of scrubbing: compares a file of the directory with the store, although no event has
 * reported a change (D10). A difference has one of three causes:
 *
 * - The file may have been written since the last cut. It is marked, and the next cut replicates it.
 * - Its stamp (size and timestamps) is unchanged, but it had a writer at its last comparison. The capture has
 *   missed a write, which is logged as an error and replicated.
 * - Its stamp is unchanged and it had no writer. The disk has damaged it. Such a difference must never be
 *   replicated, so the epoch ends.
 *
 * Until `Verifier` has confirmed it, a narrowed comparison of a database counts like one with a writer. If it
 * has missed a write, that database is compared in full for the rest of the epoch (D17).
 */
import { fstatSync } from 'node:fs';
import { isDiskError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import type { Work } from '../common/work.js';
import type { Store } from '../store/store.js';
import { differs } from '../fs/compare.js';
import { shown, stampOf, unreadableFile } from '../fs/paths.js';
import type { LocalFile } from '../fs/tree.js';
import type { AttemptContext } from './attempt.js';

interface AuditorOptions {
  readonly store: Store;
  readonly log: Log;
  /** Whether no cut is in progress, and the store has applied the last one. */
  readonly isStoreCurrent: () => boolean;
  /** Called before `audit` throws for a file that differs although it was not written. */
  readonly onDamage: () => void;
}

export class Auditor {
  readonly #context: AttemptContext;
  readonly #options: AuditorOptions;
  /** The files that may have been open for writing during their last comparison. */
  readonly #had_writer = new WeakSet<LocalFile>();
  /** The databases with a missed write that no cut has committed yet. */
  readonly repairs = new Set<LocalFile>();

  constructor(context: AttemptContext, options: AuditorOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** An attempt has compared the file, in full or in part. */
  noteReading(file: LocalFile): void {
    if (this.#context.open.mayHaveWriter(file)) this.#had_writer.add(file);
    else this.#had_writer.delete(file);
  }

  /**
   * Compares one file with the store, whose contents were just verified. Throws a KeepError that ends the
   * epoch if the file is damaged, so that it is restored instead of replicated.
   */
  *audit(id: number): Work {
    const { tree, open, databases, verifier } = this.#context;
    const file = tree.byId(id);
    const path = file && tree.pathOf(file);
    if (file === undefined || path === undefined) return;
    // The program may have renamed a directory, so that the path leads to another file or to none.
    const opened = { is_same_file: false };
    const isComparable = (fd: number): boolean => {
      opened.is_same_file ||= file.is(fstatSync(fd, { bigint: true }));
      return opened.is_same_file && this.#isQuiet(file);
    };
    try {
      if (!(yield* differs(path, this.#options.store, id, isComparable))) return;
    } catch (error) {
      if (!isDiskError(error)) throw error;
      throw unreadableFile(path, error);
    }
    // Only the frames of a WAL are replicated, not the leftovers behind them.
    if (databases.of(file)?.wal === file) return;
    const is_stamp_conclusive = opened.is_same_file && this.#isQuiet(file) && open.isSettled(file);
    const found = is_stamp_conclusive ? tree.locate(file) : undefined;
    if (found !== undefined && stampOf(found.stats) === file.stamp) {
      // Only a writer that was already there at the last comparison can write without changing the stamp
      // (D11).
      if (!this.#had_writer.has(file) && !verifier.isNarrowed(file)) {
        this.#options.onDamage();
        const text =
          `${shown(path)} is damaged: it differs from the replica, although it was not written. ` +
          'Check the disk of this node';
        throw new KeepError('damaged', text);
      }
      this.#options.log('error', 'keep-unprotected', unnoticed(path));
      if (verifier.isNarrowed(file)) this.distrust(file);
    }
    this.#compareInFull(file);
  }

  /**
   * Replicates a write that a narrowed comparison has missed, and turns the trackers off. Call between cuts.
   */
  distrust(file: LocalFile): void {
    const { tree, databases, verifier } = this.#context;
    const wal = databases.of(file)?.wal;
    if (wal !== undefined) tree.dirty_files.add(wal);
    this.#compareInFull(file);
    databases.distrusted.add(file);
    verifier.forget(file);
    this.repairs.add(file);
    const text =
      `${shown(tree.pathOf(file) ?? '')} had a change that SQLite's journals did not list. ` +
      'It is replicated only now, and the file is compared in full until the primary changes';
    this.#options.log('error', 'keep-missed', text);
  }

  #compareInFull(file: LocalFile): void {
    const { tree, databases, journals } = this.#context;
    journals.forget(file);
    databases.forget(file);
    tree.dirty_files.add(file);
  }

  /** Whether the store should have all changes of a file. */
  #isQuiet(file: LocalFile): boolean {
    const { tree, open, silent } = this.#context;
    if (!this.#options.isStoreCurrent()) return false;
    open.drain();
    return !tree.dirty_files.has(file) && !silent.has(file);
  }
}

function unnoticed(path: string): string {
  return (
    `${shown(path)} has changed unnoticed, and is replicated only now. Run every process ` +
    'that writes to it with "paxosd exec", and change an open SQLite database only through SQLite'
  );
}
