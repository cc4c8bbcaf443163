import { snapshotOf } from '../../core/safety/installation.js';
import type { AgentState } from '../../core/state/state.js';
import { FORMAT, type Configuration } from '../../core/types/configuration.js';
import type { Event } from '../../core/types/event.js';
import type { Entry, Position } from '../../core/types/ids.js';
import type { PendingAction } from '../../core/types/pending-action.js';
import { describeError } from '../../common/errors.js';
import { unjournaledValues } from '../../driver/attachment-gate.js';
import type { Journal } from '../../journal/journal.js';
import type { Log } from '../../common/logging.js';
import type { AttachmentStore } from '../../snapshots/attachment-store.js';
import { DamagedStateError } from '../../snapshots/snapshot-objects.js';
import { stateBytes, type Snapshots, type StoredSnapshot } from '../../snapshots/snapshots.js';
import { nextConfiguration } from '../members/plan.js';
import { learnerBefore } from './past-learner.js';

/** Four segments, or about 270,000 small entries, which an application replays within seconds. */
export const SNAPSHOT_LOG_BYTES = 64 * 1024 * 1024;

/** Upper bound of a random factor on the threshold, so that nodes rarely save at the same time. */
const MAX_JITTER = 1.5;

/**
 * Saving blocks the leader's application, so the leader saves only at this multiple of the threshold, if no
 * follower has.
 */
const LEADER_GROWTH = 2;

/** If there was no snapshot to fetch, retry after this much further growth, relative to the threshold. */
const COPY_RETRY_GROWTH = 0.25;

/** After a failed save, retry after this much further growth. */
const FAILURE_RETRY_GROWTH = 2;

const HOLD_MS = 10 * 60_000;

/** Listing an object in a snapshot costs about as much as saving this many bytes. */
const LISTED_OBJECT_BYTES = 4_096;

/**
 * The cost of a snapshot that a longer interval would spread. Added data is saved once, whatever the interval,
 * so it does not count. Otherwise the log of a large import would remain until as much was written again.
 */
export function overheadBytes(
  { app_bytes, objects }: Pick<StoredSnapshot, 'app_bytes' | 'objects'>,
  previous: Pick<StoredSnapshot, 'objects'> | undefined,
): number {
  if (objects === undefined) return app_bytes;
  const { bytes, new_bytes, count } = objects;
  const added_bytes = Math.max(0, bytes - (previous?.objects?.bytes ?? bytes));
  return app_bytes + Math.min(new_bytes, Math.max(new_bytes - added_bytes, count * LISTED_OBJECT_BYTES));
}

export interface SavingApp {
  /** Whether the application is connected, supports snapshots and can save one now. */
  readonly can_save: boolean;
  readonly is_loading?: boolean;
  /** Restarts the application from a snapshot, because its own state may be damaged. */
  discardState?(): void;
  /**
   * Saves the state after all entries below `entry` to a file. `entry` must be the commit index. Resolves to
   * the alarms and calls pending at that point; rejects on failure.
   */
  save(entry: Entry, file: string): Promise<readonly PendingAction[]>;
}

export interface SnapshotSchedulerOptions {
  readonly state: AgentState;
  readonly journal: Pick<Journal, 'appended' | 'bytesSince' | 'compact' | 'first' | 'readRange'>;
  readonly attachments?: Pick<AttachmentStore, 'bytesSince' | 'collect'>;
  readonly snapshots: Snapshots;
  readonly app: SavingApp;
  /** Minimum journal growth between snapshots. */
  readonly log_bytes: number;
  readonly dispatch: (event: Event) => void;
  /** Whether the running releases of all other members support this data directory format. */
  readonly allKnow: (format: number) => boolean;
  /** The first entry that the continuous backup still needs, if any. */
  readonly needed?: () => Entry | undefined;
  /** Fetches a snapshot of entry `least` or later from a peer. Rejects if none has one. */
  readonly copy: (least: Entry) => Promise<void>;
  /** Resolves when the journal is durable up to `position`. */
  readonly durable: (position: Position) => Promise<void>;
  readonly now_ms: () => number;
  readonly random: () => number;
  /** How long a snapshot and the log after it are retained once a node starts from it. */
  readonly hold_ms?: number;
  /** Returns `bytes` random bytes in hexadecimal. */
  readonly randomHex: (bytes: number) => string;
  readonly log: Log;
}

/** Decides when to save or fetch a snapshot, and compacts the log (spec.md, "Snapshots"). */
export class SnapshotScheduler {
  readonly #options: SnapshotSchedulerOptions;
  #busy: Promise<unknown> | undefined;
  #stopped = false;
  /** The growth, relative to the threshold, at which the next snapshot is due. */
  #delay: number;
  /** Retention deadline and period, by snapshot entry. */
  readonly #held = new Map<Entry, { readonly until_ms: number; readonly for_ms: number }>();
  /** The snapshot that the application was last given. */
  #loaded: Entry | undefined;

  constructor(options: SnapshotSchedulerOptions) {
    this.#options = options;
    this.#delay = this.#randomDelay();
  }

  #randomDelay(): number {
    return 1 + this.#options.random() * (MAX_JITTER - 1);
  }

  /** Whether a snapshot is being saved or fetched. */
  get busy(): boolean {
    return this.#busy !== undefined;
  }

  /** Whether `saveNow` may be called. A joining node has a newer membership than its entries, so it cannot save. */
  get can_save(): boolean {
    const { state, app } = this.#options;
    return app.can_save && state.learner.configuration !== undefined && !state.learner.is_membership_ahead;
  }

  /** Call when the commit index advances. */
  poll(): void {
    const { learner, catchup } = this.#options.state;
    if (this.#busy !== undefined || this.#stopped || catchup.installs) return;
    const { configuration } = learner;
    if (configuration === undefined) this.#configure();
    else if (this.#isDue()) this.#busy = this.#work(configuration).finally(() => (this.#busy = undefined));
  }

  /**
   * Saves a snapshot now, even if that delays clients. Resolves to its entry. Responses before `answers_from`
   * are omitted because the recipients have them.
   */
  async saveNow(answers_from?: Entry): Promise<Entry> {
    await this.#busy;
    const { state, snapshots } = this.#options;
    const { configuration, committed } = state.learner;
    if (configuration === undefined) throw new Error('snapshots have not been enabled in the log yet');
    if (snapshots.newest?.entry === committed) return committed;
    const saving = this.#save(configuration, answers_from);
    this.#busy = saving.catch(() => undefined).finally(() => (this.#busy = undefined));
    return saving;
  }

  /** Saves a snapshot of the committed entries below `entry`. The application must have stopped there. */
  async saveBefore(entry: Entry): Promise<void> {
    await this.#busy;
    const { state, journal, snapshots } = this.#options;
    const save = async (): Promise<void> => {
      const base = snapshots.newest && (await snapshots.read(snapshots.newest));
      const learner = await learnerBefore(entry, state.config, base, journal);
      if (learner.configuration === undefined) throw new Error('snapshots were not enabled at that entry');
      await this.#save(learner.configuration, undefined, learner);
    };
    const saving = save();
    this.#busy = saving.catch(() => undefined).finally(() => (this.#busy = undefined));
    return saving;
  }

  /**
   * Retains a snapshot and the log after it for a while, because a peer or the local application is starting
   * from it.
   */
  hold(entry: Entry, least_ms = this.#options.hold_ms ?? HOLD_MS): void {
    const for_ms = Math.max(least_ms, this.#held.get(entry)?.for_ms ?? 0);
    this.#held.set(entry, { until_ms: this.#options.now_ms() + for_ms, for_ms });
  }

  /** Like `hold`, but also for as long as the application takes to load the snapshot. */
  holdForLoad(entry: Entry): void {
    this.#loaded = entry;
    this.hold(entry);
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#busy;
  }

  /** Compaction is allowed only after a configuration entry confirms that all members support snapshots. */
  #configure(): void {
    const { state, app, allKnow, dispatch, randomHex } = this.#options;
    if (state.proposer.term === undefined || !app.can_save || !allKnow(FORMAT)) return;
    dispatch({ type: 'configure', configuration: nextConfiguration(state.learner, randomHex) });
  }

  #isDue(): boolean {
    const { state, snapshots } = this.#options;
    // The membership is newer than the applied entries, so a snapshot would be inconsistent.
    if (state.learner.is_membership_ahead) return false;
    const since = snapshots.newest?.entry ?? state.learner.first;
    return state.learner.committed > since && this.#growth >= this.#delay;
  }

  /** Growth of the journal and its attachments since the last snapshot, relative to the threshold. */
  get #growth(): number {
    const { state, journal, attachments, snapshots, log_bytes } = this.#options;
    const { newest } = snapshots;
    const previous = newest && snapshots.complete.findLast(({ entry }) => entry < newest.entry);
    // This keeps snapshot writes from exceeding log writes.
    const due_bytes = Math.max(log_bytes, newest === undefined ? 0 : overheadBytes(newest, previous));
    const since = newest?.entry ?? state.learner.first;
    return (journal.bytesSince(since) + (attachments?.bytesSince(since) ?? 0)) / due_bytes;
  }

  /**
   * Whether saving is acceptable: no clients wait for the local application, or no other node has saved in
   * time. With objects, saving only links changed files, whereas fetching would store them a second time.
   */
  get #may_interrupt(): boolean {
    const { state, snapshots, attachments } = this.#options;
    if (snapshots.has_objects || (attachments?.bytesSince(0) ?? 0) > 0) return true;
    const answers = state.proposer.term !== undefined && state.learner.membership.members.length > 1;
    return !answers || this.#growth >= LEADER_GROWTH;
  }

  async #work(configuration: Configuration): Promise<void> {
    const { state, snapshots, copy, log } = this.#options;
    const saves = this.can_save && this.#may_interrupt;
    try {
      if (saves) await this.#save(configuration);
      else await copy(((snapshots.newest?.entry ?? state.learner.first) + 1) as Entry);
      this.#delay = this.#randomDelay();
      await this.compact();
    } catch (error) {
      this.#delay = this.#growth + (saves ? FAILURE_RETRY_GROWTH : COPY_RETRY_GROWTH);
      const text = `cannot ${saves ? 'save' : 'fetch'} a snapshot: ${describeError(error)}; will retry later`;
      if (!this.#stopped) log(saves ? 'warn' : 'debug', 'snapshot-failed', text);
    }
  }

  async #save(
    configuration: Configuration,
    answers_from?: Entry,
    learner = this.#options.state.learner,
  ): Promise<Entry> {
    const { state, journal, snapshots, app, dispatch, durable, log, now_ms } = this.#options;
    await snapshots.makeDirectory();
    const began_ms = now_ms();
    dispatch({ type: 'saving' });
    // No await until `app.save` is called: the session table and the application's position must refer to the
    // same entry.
    const { committed: entry } = learner;
    const { cache } = state.clients.answers;
    const snapshot = snapshotOf({ learner }, configuration, cache.below(entry, answers_from));
    const known = journal.appended;
    const draft = snapshots.begin(entry);
    try {
      const open = await app.save(entry, draft.app_file);
      await durable(known);
      const saved = await snapshots.finish(draft, { ...snapshot, open });
      const ms = Math.round(now_ms() - began_ms);
      log('info', 'snapshot', 'snapshot saved', { entry, bytes: stateBytes(saved), ms });
      return entry;
    } catch (error) {
      await snapshots.discard(draft);
      if (error instanceof DamagedStateError) app.discardState?.();
      throw error;
    }
  }

  /**
   * Compacts the log up to the oldest retained snapshot. The newest two are retained, plus any that are on
   * hold. See `Snapshots.prune` for `collects`.
   */
  async compact(collects = true): Promise<void> {
    await this.#compactJournal(collects);
    const { state, journal, attachments } = this.#options;
    const { app, answered } = state.clients.answers;
    // The application may still read entries that it received before a peer's snapshot replaced them.
    const first = app === 'attached' ? Math.min(journal.first, answered) : journal.first;
    await attachments?.collect(first, unjournaledValues(state));
  }

  async #compactJournal(collects: boolean): Promise<void> {
    const { state, journal, snapshots, app, dispatch, now_ms } = this.#options;
    if (this.#loaded !== undefined && app.is_loading === true) this.hold(this.#loaded);
    for (const [entry, { until_ms }] of this.#held) if (until_ms < now_ms()) this.#held.delete(entry);
    const needed = this.#options.needed?.() ?? Infinity;
    // The log must start at a snapshot, so the backup retains the last one before the entry that it needs.
    const anchor = snapshots.complete.findLast(({ entry }) => entry <= needed)?.entry;
    await snapshots.prune(
      state.learner.first,
      (entry) => this.#held.has(entry) || entry === anchor,
      collects,
    );
    const [oldest, newer] = snapshots.complete;
    if (oldest === undefined || newer === undefined) return;
    const { entry: first } = oldest;
    if (first <= state.learner.first || first > needed) return;
    dispatch({ type: 'compacted', first });
    await journal.compact(first);
  }
}
