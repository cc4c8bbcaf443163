/**
 * Chooses the state from which the next run of a child application starts.
 *
 * Normally that is the newest snapshot that its version may load, or the application's own files if
 * `decideStart` accepts them. If it requires a snapshot that this node lacks, the application waits, and
 * `StandbyReloader` fetches one. Three events change the choice for one run:
 *
 *     markDamaged    its own state must be replaced by a snapshot
 *     avoid          a snapshot may be unfinished, so it is loaded only if there is no other way to start
 *     defer          the process starts now, and waits until `release` for the snapshot of a cutover
 */
import { Latch } from '../../common/latch.js';
import type { SnapshotSelector } from '../../cluster/snapshots/snapshot-selector.js';
import { entry, type Entry } from '../../core/types/ids.js';
import type { AppRole } from './app-role.js';
import type { CheckpointStore } from './checkpoint-store.js';
import {
  decideEmptyStart,
  decideResume,
  decideStart,
  mayResumeWithoutSave,
  type StartDecision,
  type StartInputs,
} from './resume.js';

type Chosen = Awaited<ReturnType<SnapshotSelector['choose']>>;

export interface StartingStateOptions {
  readonly states: Pick<SnapshotSelector, 'choose'> | undefined;
  /** They are deleted before a snapshot is selected. */
  readonly checkpoints?: Pick<CheckpointStore, 'discard'> | undefined;
  readonly role: () => Pick<AppRole, 'is_active' | 'mayBeginWith'>;
  /** See `Auditor.base`. */
  readonly base?: () => Entry | undefined;
  /** The inputs of `decideStart` that concern the node. */
  readonly situation: () => Omit<StartInputs, 'first' | 'is_damaged' | 'is_active' | 'may_begin'>;
}

export class StartingState {
  readonly #options: StartingStateOptions;
  #is_damaged = false;
  #avoided: Entry | undefined;
  #deferral: Latch | undefined;
  /** Set while an application waits for a snapshot. Opening it repeats the decision. */
  #retry: Latch | undefined;
  /** Identifies the latest call of `choose`; undefined once its process has gone. */
  #request: object | undefined;
  #is_compacted = false;
  /** Like `#retry`, for an application that cannot load a snapshot. */
  #refusal: Latch | undefined;
  /** The size of the last chosen snapshot. */
  bytes = 0;

  constructor(options: StartingStateOptions) {
    this.#options = options;
  }

  /** Whether an application is connected, and waits for a snapshot that must replace its own files. */
  get is_waiting(): boolean {
    return this.#retry !== undefined;
  }

  /** Whether an application without snapshots is connected, and must not continue from its own files. */
  get is_refused(): boolean {
    return this.#refusal !== undefined;
  }

  /** Whether the application cannot start without a snapshot, and this node has no usable one. */
  get is_missing(): boolean {
    return this.#is_compacted || this.is_waiting;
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
    const was_waiting = this.is_awaited || this.is_waiting;
    this.#deferral?.open();
    this.#deferral = undefined;
    this.retry();
    return was_waiting;
  }

  /** Repeats the decision for an application that waits for a snapshot. */
  retry(): void {
    this.#retry?.open();
    this.#refusal?.open();
  }

  /** Call when the process has gone, to end its wait. */
  cancel(): void {
    this.#request = undefined;
    this.retry();
    this.#retry = undefined;
    this.#refusal = undefined;
  }

  /**
   * Chooses the snapshot for an application that has requested the log from `first`. Resolves to undefined if
   * it continues there.
   */
  choose(first: Entry): Promise<Chosen> {
    return this.#choose(first, () => decideStart({ ...this.#inputs(first), first }));
  }

  /** Like `choose`, for the token of an empty database. */
  chooseForEmpty(hasSnapshot: () => boolean): Promise<Chosen> {
    return this.#choose(entry(0), () => decideEmptyStart(this.#inputs(entry(0)), hasSnapshot()));
  }

  /**
   * Like `choose`, for a database that is not empty. `checkpoint` returns the entry that its token names, if
   * any. Resolves to undefined only if the application continues there.
   */
  chooseAt(checkpoint: () => Entry | undefined): Promise<Chosen> {
    const first = checkpoint() ?? entry(0);
    return this.#choose(first, () => decideResume(this.#inputs(first), checkpoint()));
  }

  /** Resolves when an application that cannot load snapshots may continue at `first`. */
  async admit(first: Entry, isUnchecked: () => boolean): Promise<void> {
    const request = {};
    this.#request = request;
    while (!mayResumeWithoutSave({ ...this.#options.situation(), first }, isUnchecked())) {
      this.#refusal = new Latch();
      await this.#refusal.passed();
      if (this.#request !== request) throw new Error('the application has disconnected');
    }
    this.#refusal = undefined;
  }

  async #choose(first: Entry, decide: () => StartDecision): Promise<Chosen> {
    const request = {};
    this.#request = request;
    try {
      for (;;) {
        await this.#deferral?.passed();
        const decision = decide();
        const state = decision === 'resume' ? undefined : await this.#select(decision);
        if (this.#request !== request) throw new Error('the application has disconnected');
        // The log may have grown while the snapshots were read.
        const is_valid = state === undefined || this.#options.role().mayBeginWith(state.entry);
        if (!is_valid || decision !== decide()) continue;
        if (state !== undefined || decision !== 'require-snapshot') return this.#accept(first, state);
        this.#retry = new Latch();
        await this.#retry.passed();
      }
    } finally {
      if (this.#request === request) this.#retry = undefined;
    }
  }

  #inputs(first: Entry): Omit<StartInputs, 'first'> {
    const { is_active, mayBeginWith } = this.#options.role();
    const own = { is_active, is_damaged: this.#is_damaged, may_begin: mayBeginWith(first) };
    return { ...this.#options.situation(), ...own };
  }

  async #select(decision: StartDecision): Promise<Chosen> {
    const { states, checkpoints, situation } = this.#options;
    if (checkpoints !== undefined) await checkpoints.discard();
    const role = this.#options.role();
    const base = this.#options.base?.();
    const preferred = base === undefined ? undefined : await states?.choose((at) => at === base);
    if (preferred !== undefined && role.mayBeginWith(preferred.entry)) return preferred;
    const avoided = this.#avoided;
    if (avoided !== undefined) {
      const other = await states?.choose((at) => at !== avoided && role.mayBeginWith(at), role.is_active);
      const can_replay = situation().log_start === 0 && role.mayBeginWith(entry(0));
      if (other !== undefined || (can_replay && decision !== 'require-snapshot')) return other;
    }
    return states?.choose(role.mayBeginWith, role.is_active);
  }

  #accept(first: Entry, state: Chosen): Chosen {
    this.bytes = state?.bytes ?? 0;
    this.#is_compacted = state === undefined && first < this.#options.situation().log_start;
    return state;
  }

  /** Call when a run has started. */
  onAttached(): void {
    this.#is_compacted = false;
    this.#is_damaged = false;
    this.#avoided = undefined;
  }
}
