/**
 * The state machine that every node, including the primary, builds from the log. It decides with `applyEntry`
 * whether an entry is accepted, and writes the accepted chunks to the store.
 *
 * A client is waiting for the response to each entry. `answer` therefore leaves the writing of file contents
 * to `finish`. That is safe because the entry is already durable in the log: each start of the process
 * discards the store, and rebuilds it from a snapshot and the log.
 *
 * The node learns of a promotion from the epoch file, which this class replaces when an epoch begins or the
 * kind of contents changes.
 *
 * Invariants:
 *
 * - An entry is finished before the next one is applied, and before a snapshot is saved.
 * - An invalid chunk is rejected, and leaves the epoch state unchanged.
 * - After any other error, the store may have half of an entry. The epoch file is then removed and every
 *   later entry fails, until a snapshot is loaded, so that this node is not promoted with those files.
 */
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, rmSync, watch, writeFileSync, type FSWatcher } from 'node:fs';
import { dirname, join } from 'node:path';
import type { BackgroundSave } from 'paxosd/client';
import { ChangesetError } from '../common/errors.js';
import {
  applyEntry,
  contentsOf,
  entryFormatOf,
  formatEpochCheck,
  loadEpochs,
  NO_EPOCH,
  respondToEpochCheck,
  saveEpochs,
  type Action,
  type Epochs,
  type LogContents,
} from '../common/log-entries.js';
import { ChangesetReplica } from '../legacy/changeset-replica.js';
import { databaseCount } from '../legacy/database-layout.js';
import { isManifest, loadManifest, saveManifest } from '../store/manifest.js';
import { Store, type Commit } from '../store/store.js';
import { convertedDatabases } from '../legacy/entry-format.js';

/**
 * In a replica's directory: its epoch; absent while unknown. It has its own directory so that watchers are
 * not woken by every commit.
 */
export const EPOCH_FILE = join('told', 'epoch.json');

export interface ReplicaListener {
  /** An entry was applied completely. `commit` is its change to the directory, if any. */
  onApplied(commit: Commit | undefined): void;
  /** A snapshot is about to replace the store. */
  onReload(): void;
}

export class Replica {
  readonly #epoch_path: string;
  readonly store: Store;
  readonly #changesets: ChangesetReplica;
  listener: ReplicaListener | undefined;
  #epochs: Epochs = NO_EPOCH;
  /** The fields of the published state that can change within an epoch. */
  #published = '';
  /** The work that `finish` must do for the current entry. */
  #rest: (() => void) | undefined;
  /** The error that has interrupted an entry. */
  #failure: Error | undefined;

  constructor(replica_dir: string) {
    this.#epoch_path = join(replica_dir, EPOCH_FILE);
    mkdirSync(dirname(this.#epoch_path), { recursive: true });
    this.store = new Store(replica_dir);
    this.#changesets = new ChangesetReplica(replica_dir, this.store.contents);
    this.#reset();
  }

  get epochs(): Epochs {
    return this.#epochs;
  }

  /** `epochs` with the layout of the store. */
  get state(): Epochs {
    return { ...this.#epochs, databases: databaseCount(this.store.ignore) };
  }

  get log_contents(): LogContents {
    return contentsOf(this.state);
  }

  #reset(): void {
    this.store.reset();
    this.invalidate();
    this.#changesets.reset();
  }

  /** Applies a log entry completely and returns the response. */
  handle(value: string, session: number, entry: number): string {
    const answer = this.answer(value, session, entry);
    this.finish();
    return answer;
  }

  /**
   * Returns the response as soon as it is determined. Writes are deferred until `finish` or the next entry.
   */
  answer(value: string, session: number, entry: number): string {
    this.finish();
    this.store.contents.entry = entry;
    return this.#invalidateOnError(() => {
      const { answer, write } = this.#handle(value, session);
      this.#rest = () => {
        const commit = write?.();
        if (this.log_contents !== 'empty') this.#publishChange();
        this.listener?.onApplied(commit);
      };
      return answer;
    });
  }

  finish(): void {
    if (this.#failure !== undefined) throw this.#failure;
    const rest = this.#rest;
    this.#rest = undefined;
    if (rest !== undefined) this.#invalidateOnError(rest);
  }

  /**
   * After an error the entry is partly applied. The caller may be a request that merely reports the error, so
   * `finish` repeats it until a snapshot is loaded, and no later entry, snapshot or promotion builds on these
   * files.
   */
  #invalidateOnError<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      this.#failure = error as Error;
      this.invalidate();
      throw error;
    }
  }

  /** Keeps the node from promoting this replica. */
  invalidate(): void {
    rmSync(this.#epoch_path, { force: true });
  }

  #handle(
    value: string,
    session: number,
  ): { answer: string; write?: (() => Commit | undefined) | undefined } {
    const before = this.#epochs;
    const { epochs, answer, action } = applyEntry(before, value, session);
    this.#epochs = epochs;
    try {
      return { answer, write: action && this.#execute(action, before) };
    } catch (error) {
      if (!(error instanceof ChangesetError)) throw error;
      this.#epochs = before;
      // A transaction on a directory is checked only against the table, which is the same everywhere.
      if (entryFormatOf(before) === 'changesets') this.#changesets.noteRejection(before, error);
      // This response ends the primary's epoch.
      return { answer: this.read(formatEpochCheck(0)) };
    } finally {
      this.#changesets.requireNoDivergence(this.#epochs, value, session);
    }
  }

  read(value: string): string {
    return respondToEpochCheck(this.#epochs, value);
  }

  /** May return a function that writes the entry. */
  #execute(action: Action, before: Epochs): (() => Commit | undefined) | undefined {
    if (action.type === 'begin') {
      this.#begin();
      return undefined;
    }
    if (entryFormatOf(before) === 'changesets') {
      return this.#changesets.take(action, action.type === 'apply', before);
    }
    return action.type === 'keep' ? this.store.stage(action.content) : this.store.commit(action.content);
  }

  #begin(): void {
    this.store.begin(convertedDatabases(this.state));
    this.#changesets.begin(this.#epochs);
    this.#publish();
  }

  get #summary(): string {
    return `${this.log_contents} ${this.store.ignore[0]}`;
  }

  #publishChange(): void {
    if (this.#summary !== this.#published) this.#publish();
  }

  /** Publishes the state to the node, which detects the change by the replacement of the file. */
  #publish(): void {
    const path = this.#epoch_path;
    this.#published = this.#summary;
    const epochs = JSON.parse(saveEpochs(this.#epochs)) as object;
    // The inode and the timestamp would not identify a version, because both can recur within a clock tick.
    const state = { ...epochs, databases: this.state.databases, publication: randomUUID() };
    writeFileSync(`${path}.new`, JSON.stringify(state), { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }

  async save(path: string): Promise<void> {
    const saving = await this.beginSave(path);
    await saving?.written;
  }

  /** Rejects with a DamagedReplicaError instead of saving damaged databases. The node verifies objects. */
  async beginSave(path: string): Promise<BackgroundSave | undefined> {
    this.finish();
    if (entryFormatOf(this.#epochs) === 'tree') return saveManifest(path, this.store, this.#epochs);
    await this.#changesets.save(path, this.#epochs);
    return undefined;
  }

  async load(path: string): Promise<void> {
    this.listener?.onReload();
    this.#rest = undefined;
    this.#failure = undefined;
    this.#epochs = NO_EPOCH;
    this.#reset();
    // Set last, so that an incomplete replica is never promoted.
    this.#epochs = await (isManifest(path) ? loadManifest(path, this.store) : this.#changesets.load(path));
    this.#publish();
  }
}

/** The state that a replica publishes to its node. */
export interface ReplicaState {
  readonly epochs: Epochs;
  /** Changes when the replica is rebuilt or reaches another epoch. */
  readonly version: string;
}

/**
 * Returns the state last published by the replica in `replica_dir`, or undefined if there is none or it is
 * unreadable.
 */
export function readReplicaState(
  replica_dir: string,
  onError?: (error: unknown) => void,
): ReplicaState | undefined {
  const path = join(replica_dir, EPOCH_FILE);
  try {
    const text = readFileSync(path, 'utf8');
    const { databases } = JSON.parse(text) as Pick<Epochs, 'databases'>;
    return {
      epochs: { ...loadEpochs(text), ...(databases !== undefined && { databases }) },
      version: text,
    };
  } catch (error) {
    onError?.(error);
    return undefined;
  }
}

/**
 * Calls `onChange` when the replica publishes its state. Returns undefined if the watch cannot be created,
 * for example because other programs have exhausted the inotify limit.
 */
export function watchReplicaState(replica_dir: string, onChange: () => void): FSWatcher | undefined {
  const epoch_dir = dirname(join(replica_dir, EPOCH_FILE));
  try {
    mkdirSync(epoch_dir, { recursive: true });
    return watch(epoch_dir, onChange).on('error', () => undefined);
  } catch {
    return undefined;
  }
}
