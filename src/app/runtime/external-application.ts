import type { Condition } from '../../cluster/conditions/condition.js';
import type { AppRead } from '../../core/types/effect.js';
import type { Entry } from '../../core/types/ids.js';
import type { InvalidResponse } from '../../core/types/invalid-response.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import type { PendingActions } from '../stream/pending-actions.js';
import { progressCondition, summaryOfConnection, UNCHECKED_FILES, type AppSummary } from './app-summary.js';
import { Application } from './application.js';

/**
 * The application of a node without `--app`: the first client that registers on the node's port, if any. The
 * node can neither restart it nor share files with it, so it has no snapshots and is never a standby.
 */
export class ExternalApplication extends Application {
  readonly is_child = false;
  readonly is_standby = false;
  readonly has_process = false;
  readonly has_started = false;
  readonly applied = undefined;
  readonly is_loading = false;
  readonly can_save = false;
  readonly save_failure = undefined;
  readonly snapshot_fault = undefined;
  readonly divergence_condition = undefined;
  readonly unsaved_crash = undefined;
  readonly unsaved_obstacle = undefined;
  readonly is_replaced = false;
  readonly is_stopped = false;
  readonly is_fresh = false;
  readonly lacks_state = false;
  readonly start_condition = undefined;
  readonly has_unchecked_files = false;

  protected get processed(): Entry | undefined {
    return this.readers?.app?.done;
  }

  get pending_actions(): PendingActions | undefined {
    return this.readers?.pending_actions;
  }

  get condition(): Condition | undefined {
    const app = this.readers?.app;
    if (app === undefined) return this.has_refused_files ? UNCHECKED_FILES : undefined;
    const { done, hanging: hanging_entry } = app;
    const { replay_to, consumer } = this;
    return (
      this.time_condition ??
      progressCondition({ state: 'connected', done, hanging_entry, replay_to, consumer })
    );
  }

  get invalid_response(): InvalidResponse | undefined {
    return this.readers?.app?.invalid;
  }

  get summary(): AppSummary {
    const { version, replay_to, condition } = this;
    return summaryOfConnection(this.readers?.app, { version, standby: undefined, replay_to, condition });
  }

  read(index: Entry, reads: readonly AppRead[]): void {
    this.readers?.read(this.readIndex(index), reads);
  }

  save(): Promise<SaveResult> {
    return Promise.reject(new Error('this node runs no application'));
  }

  scanFiles(): Promise<boolean> {
    return Promise.resolve(false);
  }

  hold(): () => void {
    return () => undefined;
  }

  // These concern a process, and there is none.
  protected onProgramChanged(): void {}
  start(): void {}
  poll(): void {}
  retain(): void {}
  stopBefore(): void {}
  refresh(): void {}
  reload(): void {}
  discardState(): void {}
  differ(): void {}
  beforeFinalSnapshot(): void {}
  onSaved(): void {}
}
