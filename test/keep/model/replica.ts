import {
  applyEntry,
  loadEpochs,
  NO_EPOCH,
  saveEpochs,
  type Epochs,
} from '../../../src/keep/common/log-entries.js';
import { applyChange, type Commit } from './checker.js';
import type { Entry } from './log.js';

interface Saved {
  readonly applied: number;
  readonly epochs: Epochs;
  readonly commits: readonly Commit[];
  readonly parts: string;
}

/** A node's replica: the log applied so far. It lags, and restarts from its last snapshot after a crash. */
export class ModelReplica {
  applied = 0;
  epochs: Epochs = NO_EPOCH;
  commits: readonly Commit[] = [];
  #parts = '';
  #saved: Saved | undefined;

  /** Applies the next entry and returns whether it began an epoch. */
  apply({ value, session }: Entry): boolean {
    const { epochs, action } = applyEntry(this.epochs, value, session);
    const is_new_epoch = epochs.epoch !== this.epochs.epoch || epochs.session !== this.epochs.session;
    this.applied++;
    this.epochs = epochs;
    if (action?.type === 'begin') this.#parts = '';
    if (action?.type === 'keep') this.#parts += action.content;
    if (action?.type === 'apply') {
      this.commits = applyChange(this.commits, this.#parts + action.content);
      this.#parts = '';
    }
    return is_new_epoch;
  }

  save(): void {
    const { applied, epochs, commits } = this;
    this.#saved = { applied, epochs, commits, parts: this.#parts };
  }

  load(): void {
    const { applied, epochs, commits, parts } = this.#saved ?? {
      applied: 0,
      epochs: NO_EPOCH,
      commits: [],
      parts: '',
    };
    this.applied = applied;
    this.epochs = loadEpochs(saveEpochs(epochs));
    this.commits = commits;
    this.#parts = parts;
  }
}
