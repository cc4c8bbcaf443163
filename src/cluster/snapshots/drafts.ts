import { snapshotOf } from '../../core/safety/installation.js';
import type { AgentState } from '../../core/state/state.js';
import type { Entry } from '../../core/types/ids.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import type { Draft, Snapshots } from '../../snapshots/snapshots.js';
import type { AppFile } from '../../snapshots/text.js';
import type { SnapshotScheduler } from './snapshot-scheduler.js';

/** A file that the application has saved for an audit. It is deleted at the next start, unless it is retained. */
export interface SavedDraft<Result extends SaveResult = SaveResult> extends Draft {
  readonly result: Result;
  readonly bytes: number;
}

/** Lets audits save files between the other work on snapshots, and turn them into snapshots. */
export class Drafts {
  constructor(
    private readonly state: AgentState,
    private readonly snapshots: Snapshots,
    private readonly scheduler: SnapshotScheduler,
  ) {}

  /** Whether `save` must not be called now. */
  get is_busy(): boolean {
    return this.scheduler.busy;
  }

  get has_room(): boolean {
    return this.scheduler.has_room;
  }

  get is_replay_long(): boolean {
    return this.scheduler.is_replay_long;
  }

  /** See `SnapshotScheduler.wantsSnapshot`. */
  wantsSnapshot(is_early = false): boolean {
    return this.scheduler.wantsSnapshot(is_early);
  }

  /** Must be awaited before `save`. */
  prepare(): Promise<void> {
    return this.snapshots.makeDirectory();
  }

  /** The node's part of the current state, as the `base` of `retain`; undefined if it cannot be saved. */
  captureBase(): Snapshot | undefined {
    const { configuration, is_membership_ahead } = this.state.learner;
    return configuration === undefined || is_membership_ahead
      ? undefined
      : snapshotOf(this.state, configuration, []);
  }

  /** Calls `saves` at once, with the file for the state before `entry`. */
  save<Result extends SaveResult>(
    entry: Entry,
    saves: (file: string) => Promise<Result>,
  ): Promise<SavedDraft<Result>> {
    return this.scheduler.exclusively(async () => {
      const draft = this.snapshots.begin(entry);
      try {
        const result = await saves(draft.app_file);
        return { ...draft, result, bytes: await this.snapshots.appBytesOf(draft) };
      } catch (error) {
        await this.snapshots.discard(draft);
        throw error;
      }
    });
  }

  /** See `Snapshots.checksumsOf`. */
  checksumsOf(draft: Draft): Promise<AppFile> {
    return this.snapshots.checksumsOf(draft);
  }

  /** See `Snapshots.requireUnchanged`. */
  requireUnchanged(draft: Draft, checksums: AppFile): Promise<void> {
    return this.snapshots.requireUnchanged(draft, checksums);
  }

  /** See `SnapshotScheduler.retain`. After a failure, the draft is gone. */
  async retain(draft: SavedDraft, base?: Snapshot): Promise<void> {
    try {
      await this.scheduler.retain(draft, draft.result, base);
    } catch (error) {
      await this.discard(draft);
      throw error;
    }
  }

  /** Never rejects. */
  discard(draft: Draft): Promise<void> {
    return this.snapshots.discard(draft);
  }

  /** Removes the snapshots after `entry`, unless the log begins at one of them. */
  async removeAfter(entry: Entry): Promise<void> {
    if (this.state.learner.first <= entry) await this.snapshots.removeAll((stored) => stored.entry > entry);
  }

  /** See `Snapshots.removeTwins`. */
  removeTwins(): Promise<void> {
    return this.snapshots.removeTwins();
  }
}
