/**
 * Chooses the state from which the next run of a child application starts.
 *
 * Normally that is the newest snapshot that its version may load, or the application's own state if it keeps
 * one. Three events change that for one run:
 *
 *     markDamaged    its own state must be replaced by a snapshot
 *     avoid          a snapshot may be unfinished, so it is loaded only if there is no other way to start
 *     defer          the process starts now, and waits until `release` for the snapshot of a cutover
 */
import { Latch } from '../../common/latch.js';
import type { SnapshotSelector } from '../../cluster/snapshots/snapshot-selector.js';
import { entry, type Entry } from '../../core/types/ids.js';
import type { ApplicationMetadata } from '../../journal/application-metadata.js';
import type { AppRole } from './app-role.js';

export interface StartingStateOptions {
  readonly states: Pick<SnapshotSelector, 'choose'> | undefined;
  readonly note: Pick<ApplicationMetadata, 'is_foreign' | 'keep'> | undefined;
  readonly role: () => Pick<AppRole, 'is_active' | 'mayBeginWith'>;
  /** The first entry of the local log. */
  readonly logStart: () => Entry;
}

export class StartingState {
  readonly #options: StartingStateOptions;
  #is_damaged = false;
  #avoided: Entry | undefined;
  #deferral: Latch | undefined;
  /** The size of the last chosen snapshot. */
  bytes = 0;
  /** Whether the application cannot start because the log is compacted and no usable snapshot is available. */
  is_missing = false;

  constructor(options: StartingStateOptions) {
    this.#options = options;
  }

  markDamaged(): void {
    this.#is_damaged = true;
  }

  avoid(snapshot: Entry): void {
    this.#avoided = snapshot;
  }

  /** Returns false if the choice is already deferred. */
  defer(): boolean {
    if (this.#deferral !== undefined) return false;
    this.#deferral = new Latch();
    return true;
  }

  /** Whether a process is connected and waits for `release`. */
  get is_awaited(): boolean {
    return this.#deferral?.is_awaited === true;
  }

  /** Ends a deferral. Returns whether a process was waiting, which then needs no restart. */
  release(): boolean {
    const was_awaited = this.is_awaited;
    this.#deferral?.open();
    this.#deferral = undefined;
    return was_awaited;
  }

  /** Whether an application with its own state up to `first` must load a snapshot instead. */
  mustLoad(first: Entry): boolean {
    const role = this.#options.role();
    const is_foreign = this.#options.note?.is_foreign === true;
    return this.#is_damaged || is_foreign || !role.is_active || !role.mayBeginWith(first);
  }

  /** Chooses the snapshot for an application that has requested the log. */
  async choose(): ReturnType<SnapshotSelector['choose']> {
    const { note, role, logStart } = this.#options;
    await this.#deferral?.passed();
    const state = await this.#select();
    // A standby's own files will reflect an inactive version. Loading a snapshot as the active version
    // rebuilds them.
    if (!role().is_active) await note?.keep({ is_foreign: true });
    else if (state !== undefined) await note?.keep({ is_foreign: false });
    this.bytes = state?.bytes ?? 0;
    this.is_missing = state === undefined && logStart() > 0;
    return state;
  }

  async #select(): ReturnType<SnapshotSelector['choose']> {
    const { states, logStart } = this.#options;
    const role = this.#options.role();
    const avoided = this.#avoided;
    if (avoided !== undefined) {
      const other = await states?.choose((at) => at !== avoided && role.mayBeginWith(at), role.is_active);
      const can_replay = logStart() === 0 && role.mayBeginWith(entry(0));
      if (other !== undefined || can_replay) return other;
    }
    return states?.choose(role.mayBeginWith, role.is_active);
  }

  /** Call when a run has started. */
  onAttached(): void {
    this.is_missing = false;
    this.#is_damaged = false;
    this.#avoided = undefined;
  }
}
