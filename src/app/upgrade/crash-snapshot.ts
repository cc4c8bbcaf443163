import { describeError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { isMarkedSkipped } from '../../core/safety/learner.js';
import type { AgentState } from '../../core/state/state.js';
import { mayBegin, respectsSkips } from '../../core/types/app-version.js';
import type { Entry } from '../../core/types/ids.js';
import type { Application } from '../runtime/application.js';
import type { NodeSnapshots } from '../../cluster/snapshots/node-snapshots.js';

export interface CrashSnapshotOptions {
  readonly state: Pick<AgentState, 'learner'>;
  readonly application: Pick<Application, 'unsaved_crash' | 'stopBefore' | 'is_stopped'>;
  readonly snapshots: Pick<NodeSnapshots, 'newest' | 'saveBefore'>;
  readonly log: Log;
}

/**
 * Saves the state of the active version just before an entry that crashes it. Another version can take over
 * from that snapshot without reproducing any response (spec.md, "Application versions").
 */
export class CrashSnapshot {
  /** The last entry for which a snapshot was saved or failed. */
  #attempted: Entry | undefined;
  #is_saving = false;

  constructor(private readonly options: CrashSnapshotOptions) {}

  /** The entry before which a snapshot is due, if any. */
  get entry(): Entry | undefined {
    const { state, application, snapshots } = this.options;
    const { active_version, skips } = state.learner;
    const entry = application.unsaved_crash;
    if (entry === undefined || entry === this.#attempted || active_version === undefined) return undefined;
    const is_usable = mayBegin(active_version, entry) && respectsSkips(skips, entry);
    return is_usable && entry > snapshots.newest && !isMarkedSkipped(state.learner, entry)
      ? entry
      : undefined;
  }

  poll(): void {
    const { application } = this.options;
    const { entry } = this;
    application.stopBefore(entry);
    if (entry !== undefined && application.is_stopped && !this.#is_saving) void this.#save(entry);
  }

  async #save(entry: Entry): Promise<void> {
    const { snapshots, log } = this.options;
    this.#is_saving = true;
    try {
      await snapshots.saveBefore(entry);
    } catch (error) {
      const text =
        `cannot save a snapshot before entry ${entry}, which crashes the application: ` +
        `${describeError(error)}. Skip the entry before changing the version`;
      log('warn', 'state-not-saved', text);
    }
    this.#attempted = entry;
    this.#is_saving = false;
  }
}
