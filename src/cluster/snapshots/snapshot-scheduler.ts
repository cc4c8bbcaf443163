/**
 * Decides when a node saves or fetches a snapshot, after which it compacts the log (spec.md, "Snapshots").
 *
 * A snapshot is due when the log has grown by `log_bytes`, or by the cost of the last snapshot if that is
 * larger, so a large state is saved less often. If the nodes can compare their states, it is the draft of an audit
 * (`retain`). Otherwise a follower saves its own. Saving blocks the application, so the leader of an `--app`
 * cluster first tries to fetch a follower's snapshot, unless it takes part in audits. With little free space,
 * snapshots are taken early. `SpaceReclaimer` adds those that free the space of deleted data. An application's
 * first snapshot is due at once, because only a snapshot can replace a database that does not match the log.
 *
 * Invariants:
 *
 * - No snapshot is saved before a configuration entry shows that all members support snapshots.
 * - The session table and the application's state in a snapshot belong to the same entry, because `#save`
 *   requests both without an `await` between them.
 * - A snapshot is completed only after the journal is durable up to that moment. Otherwise a crash could
 *   leave a snapshot that is ahead of the node's own log.
 * - `poll` and `maintain` start no work while other work is in progress (`#busy`). A failure delays the next
 *   attempt, and never stops the node.
 */
import { hasRequests } from '../../core/collections/sessions.js';
import { snapshotOf } from '../../core/safety/installation.js';
import { assertInvariant } from '../../core/state/invariants.js';
import type { AgentState } from '../../core/state/state.js';
import { isObsolete } from '../../core/types/app-version.js';
import { FORMAT, type Configuration } from '../../core/types/configuration.js';
import type { AgentIndex, Entry, Position } from '../../core/types/ids.js';
import { indexOf } from '../../core/types/membership.js';
import type { Snapshot } from '../../core/types/snapshot.js';
import type { SaveResult } from '../../snapshots/save-result.js';
import { describeError } from '../../common/errors.js';
import type { LaggingDownload } from '../../driver/ports.js';
import type { Journal } from '../../journal/journal.js';
import { DamagedStateError } from '../../snapshots/snapshot-objects.js';
import { stateBytes, type Draft, type StoredSnapshot } from '../../snapshots/snapshots.js';
import { nextConfiguration } from '../members/plan.js';
import { LogCompactor, type LogCompactorOptions } from './log-compactor.js';
import type { Hold } from './log-holds.js';
import { learnerBefore } from './past-learner.js';
import { newestVerified, NO_AUDITS, type SnapshotAudits } from './snapshot-audits.js';
import { hasShrunk, SpaceReclaimer, type Reclamation, type SpaceUsage } from './space-reclaimer.js';

/** Four segments, or about 270,000 small entries, which an application replays within seconds. */
export const SNAPSHOT_LOG_BYTES = 64 * 1024 * 1024;

/** Upper bound of a random factor on the threshold, so that nodes rarely save at the same time. */
const MAX_JITTER = 1.5;

/**
 * Saving blocks the leader's application, so the leader saves only at this multiple of the threshold, if no
 * follower has.
 */
const LEADER_GROWTH = 2;

/**
 * While audits are possible, a node saves an unverified snapshot only at this multiple of the threshold. It also
 * bounds the log that is retained for the last verified snapshot, unless a repair may need that.
 */
const UNVERIFIED_GROWTH = 4;

/** The draft of an audit may be retained from this growth on, so that one audit serves all members. */
const EARLY_GROWTH = 0.5;

/** By default about 8,000 small entries, which even a slow application replays in a few seconds. */
const SHORT_REPLAY_GROWTH = 1 / 32;

/**
 * A snapshot within a large transaction of a managed program stores and verifies the staged data, all of it
 * again each time, while clients wait. It is therefore postponed until the commit, or until this multiple of
 * the threshold.
 */
const TRANSACTION_GROWTH = 8;

/**
 * The log is retained back to the older of two snapshots, so that of a large import would stay until much
 * more is written. If more than this multiple of the threshold lies between the two, another snapshot follows
 * after a while.
 */
const FOLLOW_UP = { min_growth: 2, after_ms: 60_000 };

/** If there was no snapshot to fetch, retry after this much further growth, relative to the threshold. */
const COPY_RETRY_GROWTH = 0.25;

/** After a failed save, retry after this much further growth. */
const FAILURE_RETRY_GROWTH = 2;

/** A snapshot is taken early once the log is larger than this share of the free space. */
const MAX_LOG_PER_FREE_BYTE = 0.5;

/** A smaller log is not worth an early snapshot, however full the disk is. */
const MIN_URGENT_LOG_BYTES = 4 * 1024 * 1024;

/** The log cannot grow on a full disk, so an early snapshot is retried after a time instead. */
const URGENT_RETRY_MS = 10_000;

/** A `save` may crash the application, so after this many failures the first snapshot waits for the log to grow. */
const MAX_FIRST_SAVES = 3;

/** Listing an object in a snapshot costs about as much as saving this many bytes. */
const LISTED_OBJECT_BYTES = 4_096;

/**
 * The cost of a snapshot that a longer interval would spread. Added data is saved once, whatever the
 * interval, so it does not count. Otherwise the log of a large import would remain until as much was written
 * again.
 */
export function overheadBytes(
  { app_bytes, objects }: Pick<StoredSnapshot, 'app_bytes' | 'objects'>,
  previous: Pick<StoredSnapshot, 'objects'> | undefined,
): number {
  if (objects === undefined) return app_bytes;
  const { bytes, new_bytes, count } = objects;
  const added_bytes = Math.max(0, bytes - (previous?.objects?.bytes ?? 0));
  return app_bytes + Math.min(new_bytes, Math.max(new_bytes - added_bytes, count * LISTED_OBJECT_BYTES));
}

/** The application's part of a completed snapshot. */
export type SavedFile = Pick<StoredSnapshot, 'app_file' | 'app_bytes'>;

export interface SavingApp {
  /** Whether the application is connected, supports snapshots and can save one now. */
  readonly can_save: boolean;
  readonly is_loading?: boolean;
  /** The application has processed all entries below this one; undefined if it is not connected. */
  readonly applied?: Entry | undefined;
  /** Restarts the application from a snapshot, because its own state may be damaged. */
  discardState?(): void;
  /**
   * Saves the state after all entries below `entry` to a file. `entry` must be the commit index. Resolves to
   * the alarms and calls pending at that point; rejects on failure. `has_writes`: those entries include a
   * client's request. `discards_empty`: an empty file will not be used.
   */
  save(entry: Entry, file: string, has_writes: boolean, discards_empty: boolean): Promise<SaveResult>;
  /** Called when the snapshot of the last `save` is complete. */
  onSaved?(saved: SavedFile): void;
}

export interface SnapshotSchedulerOptions extends LogCompactorOptions {
  readonly journal: Pick<Journal, 'appended' | 'bytesSince' | 'compact' | 'first' | 'readRange'>;
  readonly app: SavingApp;
  readonly audits?: SnapshotAudits;
  /** The size of a managed program's files; undefined if it is unknown. */
  readonly fileBytes?: () => number | undefined;
  /** Minimum journal growth between snapshots. */
  readonly log_bytes: number;
  /** Whether the running releases of all other members support this data directory format. */
  readonly allKnow: (format: number) => boolean;
  /** The entry of the newest snapshot that another member has reported. */
  readonly newestOf?: (member: AgentIndex) => Entry | undefined;
  /** Fetches a snapshot of entry `least` or later from a peer. Rejects if none has one. */
  readonly copy: (least: Entry) => Promise<void>;
  /** Resolves when the journal is durable up to `position`. */
  readonly durable: (position: Position) => Promise<void>;
  readonly now_ms: () => number;
  readonly random: () => number;
  /** Returns `bytes` random bytes in hexadecimal. */
  readonly randomHex: (bytes: number) => string;
}

/** The first snapshot was discarded, because it is empty. No database has an empty snapshot. */
class EmptyStateError extends Error {}

/** A probe was discarded, because the state has not shrunk. */
class UnchangedSizeError extends Error {}

interface SaveOptions {
  /** See `saveNow`. */
  readonly answers_from?: Entry | undefined;
  /** The default is the node's own. */
  readonly learner?: AgentState['learner'];
  /** Makes the snapshot a probe, which is retained only if it is much smaller than this one. */
  readonly probed?: StoredSnapshot | undefined;
  /** The first requests often change nothing, so an empty file is then discarded instead of being reported. */
  readonly is_first?: boolean;
  /** No client waits for the snapshot, so it is checked for damage. */
  readonly is_routine?: boolean;
}

export class SnapshotScheduler {
  readonly #options: SnapshotSchedulerOptions;
  /** The entry of the last snapshot that the local application has saved, as opposed to a fetched one. */
  own_entry: Entry | undefined;
  #busy: Promise<unknown> | undefined;
  #stopped = false;
  /** The growth, relative to the threshold, at which the next snapshot is due. */
  #delay: number;
  /** No early snapshot is attempted before these times. A fetch often fails while the application starts. */
  readonly #urgent_retry_ms = { save: -Infinity, fetch: -Infinity };
  /** The hold for the snapshot that the application was last given. */
  #load: { readonly hold: Hold; has_connected: boolean } | undefined;
  /** When a `FOLLOW_UP` snapshot is due. */
  #follow_up_ms = Infinity;
  #is_measuring = false;
  #failed_saves = 0;
  readonly #audits: SnapshotAudits;
  readonly #compactor: LogCompactor;
  readonly #reclaimer = new SpaceReclaimer();

  constructor(options: SnapshotSchedulerOptions) {
    this.#options = options;
    this.#compactor = new LogCompactor({ ...options, verified: () => this.#rebuild_base });
    this.#audits = options.audits ?? NO_AUDITS;
    this.#delay = this.#randomDelay();
  }

  #randomDelay(): number {
    return 1 + this.#options.random() * (MAX_JITTER - 1);
  }

  /** Whether a snapshot is being saved or fetched, or the log compacted. */
  get busy(): boolean {
    return this.#busy !== undefined;
  }

  /**
   * Whether `saveNow` may be called. A joining node has a newer membership than its entries, so it cannot
   * save.
   */
  get can_save(): boolean {
    const { state, app } = this.#options;
    return app.can_save && state.learner.configuration !== undefined && !state.learner.is_membership_ahead;
  }

  get #rebuild_base(): Entry | undefined {
    const { state, snapshots } = this.#options;
    const entry = newestVerified(snapshots.usable, this.#audits, state.learner)?.entry;
    if (entry === undefined || this.#audits.may_rebuild) return entry;
    return this.#compactor.bytesSince(entry) <= UNVERIFIED_GROWTH * this.#threshold_bytes ? entry : undefined;
  }

  /** Whether a draft would fit. */
  get has_room(): boolean {
    return !this.#compactor.is_space_short;
  }

  /** Whether a routine snapshot is due, or nearly so if `is_early`. */
  wantsSnapshot(is_early = false): boolean {
    const growth = is_early ? EARLY_GROWTH : this.#delay;
    return this.#growth >= growth || this.#options.now_ms() >= this.#follow_up_ms;
  }

  /** Whether replaying the log since the last snapshot would delay a repair noticeably. */
  get is_replay_long(): boolean {
    return this.#growth > SHORT_REPLAY_GROWTH;
  }

  get #awaits_audit(): boolean {
    const { is_available, takes_part } = this.#audits;
    return is_available && takes_part && this.#growth < UNVERIFIED_GROWTH;
  }

  /** Calls `work` at once, and starts no other work until it has settled. The scheduler must not be `busy`. */
  exclusively<Result>(work: () => Promise<Result>): Promise<Result> {
    assertInvariant(this.#busy === undefined, 'snapshots are saved one at a time', {});
    const working = work();
    this.#busy = working.catch(() => undefined).finally(() => (this.#busy = undefined));
    return working;
  }

  /**
   * Makes the draft of an audit a snapshot, unless there is a later one. `base` is the node's part of a recent earlier
   * state, which spares reading the journal from the last snapshot on.
   */
  async retain(draft: Draft, { open }: SaveResult, base: Snapshot | undefined): Promise<void> {
    const { state, journal, snapshots, dispatch } = this.#options;
    while (this.#busy !== undefined) await this.#busy;
    const { newest } = snapshots;
    if (this.#stopped || (newest?.entry ?? 0) > draft.entry) return snapshots.discard(draft);
    await this.exclusively(async () => {
      const began_ms = this.#options.now_ms();
      const start = base ?? (newest && (await snapshots.read(newest)));
      const learner = await learnerBefore(draft.entry, state.config, start, journal);
      if (learner.configuration === undefined) throw new Error('snapshots were not enabled at that entry');
      dispatch({ type: 'saving' });
      const answers = state.clients.answers.cache.below(draft.entry);
      const snapshot = { ...snapshotOf({ learner }, learner.configuration, answers), open };
      await this.#finish(draft, snapshot, journal.appended, began_ms);
      await snapshots.removeTwins();
      this.#delay = this.#randomDelay();
      this.#follow_up_ms = Infinity;
      await this.compact();
    });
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
    while (this.#busy !== undefined) await this.#busy;
    const { state, snapshots } = this.#options;
    const { configuration, committed } = state.learner;
    if (configuration === undefined) throw new Error('snapshots have not been enabled in the log yet');
    if (snapshots.newest?.entry === committed) return committed;
    return this.exclusively(() => this.#save(configuration, { answers_from }));
  }

  /** Saves a snapshot of the committed entries below `entry`. The application must have stopped there. */
  async saveBefore(entry: Entry): Promise<void> {
    while (this.#busy !== undefined) await this.#busy;
    const { state, journal, snapshots } = this.#options;
    await this.exclusively(async () => {
      const base = snapshots.newest && (await snapshots.read(snapshots.newest));
      const learner = await learnerBefore(entry, state.config, base, journal);
      if (learner.configuration === undefined) throw new Error('snapshots were not enabled at that entry');
      await this.#save(learner.configuration, { learner });
    });
  }

  /** Call every second. Holds end and disks fill without a commit, and a full disk prevents commits. */
  async maintain(): Promise<void> {
    const { state, snapshots } = this.#options;
    if (this.#is_measuring) return;
    this.#is_measuring = true;
    await this.#compactor.measure();
    this.#is_measuring = false;
    this.#followApplication();
    this.#planFollowUp();
    // The installation of a received snapshot moves the start of the journal itself.
    const is_installing = (snapshots.newest?.entry ?? 0) > state.learner.committed;
    if (this.#busy !== undefined || this.#stopped || is_installing) return;
    if (this.#compactor.is_due) {
      this.#busy = this.compact().finally(() => (this.#busy = undefined));
      await this.#busy;
    }
    const { configuration } = state.learner;
    if (configuration === undefined) return;
    this.poll();
    this.#pollReclaimer(configuration);
  }

  #pollReclaimer(configuration: Configuration): void {
    const { state, snapshots, now_ms } = this.#options;
    const { config, learner, catchup } = state;
    if (this.#busy !== undefined || this.#stopped || catchup.installs || learner.is_membership_ahead) return;
    const has_state = config.has_app && config.is_witness !== true;
    const has_files = has_state && snapshots.newest?.objects !== undefined;
    const usage: SpaceUsage = {
      now_ms: now_ms(),
      committed: learner.committed,
      snapshots: snapshots.complete,
      file_bytes: has_files ? this.#options.fileBytes?.() : undefined,
      overhead_bytes: this.#overhead_bytes,
      free_bytes: this.#compactor.free_bytes,
      can_probe: !has_files,
      probe_delays_clients: state.proposer.term !== undefined && this.#may_interrupt,
    };
    const work = this.#reclaimer.poll(usage);
    if (work === undefined || this.#is_postponed || (has_state && !this.can_save)) return;
    // Peers take their replacement at the same entry as their probe, so a leader could not fetch it.
    const saves = has_state && (work === 'replacement' || this.#may_interrupt);
    this.#busy = this.#reclaim(configuration, work, usage, saves).finally(() => (this.#busy = undefined));
  }

  async #reclaim(
    configuration: Configuration,
    work: Reclamation,
    usage: SpaceUsage,
    saves: boolean,
  ): Promise<void> {
    const { snapshots, copy, now_ms } = this.#options;
    const before = snapshots.newest;
    const probed = work === 'probe' ? before : undefined;
    try {
      if (saves) await this.#save(configuration, { probed });
      else await copy(this.#least_useful);
      const { newest } = snapshots;
      if (newest !== undefined) this.#reclaimer.onSnapshot(work, usage, newest, now_ms());
      this.#delay = this.#randomDelay();
      await this.compact();
    } catch (error) {
      if (error instanceof UnchangedSizeError) {
        this.#reclaimer.onUnchanged(usage.committed, now_ms());
        return;
      }
      this.#reclaimer.onFailure(now_ms());
      this.#logFailure(saves ? 'save' : 'fetch', error);
    }
  }

  #planFollowUp(): void {
    const is_wanted = this.#compactor.covered_bytes > FOLLOW_UP.min_growth * this.#threshold_bytes;
    const due_ms = this.#options.now_ms() + FOLLOW_UP.after_ms;
    this.#follow_up_ms = is_wanted ? Math.min(this.#follow_up_ms, due_ms) : Infinity;
  }

  /**
   * Whether this node needs a snapshot of the active application version, because the newest snapshot of some
   * member `isObsolete`. Members offer only their newest, so a new member or a backup would receive that one.
   */
  get #must_supersede(): boolean {
    const { state, snapshots, newestOf } = this.#options;
    const { active_version, membership } = state.learner;
    const newest = snapshots.newest?.entry ?? 0;
    if (active_version?.from === undefined || newest > active_version.at) return false;
    const others = membership.members.map(indexOf).filter((member) => member !== state.config.self);
    const offered = [newest, ...others.map((member) => newestOf?.(member) ?? 0)];
    return offered.some((entry) => isObsolete(active_version, entry));
  }

  /** The earliest entry of a snapshot that is worth fetching. */
  get #least_useful(): Entry {
    const { state, snapshots } = this.#options;
    const { active_version, first } = state.learner;
    const next = (snapshots.newest?.entry ?? first) + 1;
    if (active_version?.from === undefined) return next as Entry;
    const may_be_obsolete = active_version.from < active_version.at && next <= active_version.at;
    return (may_be_obsolete ? active_version.at + 1 : next) as Entry;
  }

  /** Retains a snapshot while the application loads it, and then the entries that it has not replayed. */
  holdForLoad(entry: Entry): void {
    this.#load?.hold.release();
    this.#load = { hold: this.#options.holds.add(entry), has_connected: false };
  }

  #followApplication(): void {
    const load = this.#load;
    if (load === undefined) return;
    const { applied, is_loading } = this.#options.app;
    if (is_loading === true) load.hold.renew();
    else if (applied !== undefined) load.hold.advance(applied);
    else if (load.has_connected) load.hold.release();
    load.has_connected ||= applied !== undefined;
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
    const { state, journal, snapshots, now_ms } = this.#options;
    // The membership is newer than the applied entries, so a snapshot would be inconsistent.
    if (state.learner.is_membership_ahead) return false;
    // The node could not restart, because every snapshot of its compacted entries was found damaged.
    const is_uncovered = (snapshots.complete.at(-1)?.entry ?? 0) < journal.first;
    if (is_uncovered && this.can_save) return now_ms() >= this.#urgent_retry_ms.save;
    if (this.#lacks_first && this.#may_retry && (this.can_save || this.#is_first_offered)) return true;
    if (this.#is_follow_up_due || (this.#must_supersede && this.#may_retry)) return true;
    const since = snapshots.newest?.entry ?? state.learner.first;
    if (state.learner.committed > since) return this.#has_grown || this.#is_urgent;
    // Compaction needs two snapshots. A full disk prevents commits, so the second may have the same entry.
    const frees_space =
      state.learner.committed === since && this.#compactor.covered_bytes > MIN_URGENT_LOG_BYTES;
    return frees_space && this.can_save && this.#is_urgent;
  }

  get #lacks_first(): boolean {
    const { state, snapshots } = this.#options;
    const has_version = state.config.has_versions === true && state.learner.active_version !== undefined;
    return has_version && snapshots.newest === undefined && this.#failed_saves < MAX_FIRST_SAVES;
  }

  /**
   * Whether another member has a snapshot that this node may fetch now. A node that runs the application saves
   * its own instead: under an earlier release the other may have diverged, and its state would replace this one.
   */
  get #is_first_offered(): boolean {
    const { state, newestOf } = this.#options;
    if (state.config.app_follows === true || state.proposer.term !== undefined) return false;
    const { membership, committed } = state.learner;
    const isStorable = (saved = 0): boolean => saved >= this.#least_useful && saved <= committed;
    return membership.members.some((member) => isStorable(newestOf?.(indexOf(member))));
  }

  get #is_follow_up_due(): boolean {
    if (this.#options.now_ms() < this.#follow_up_ms) return false;
    return this.can_save && this.#may_interrupt && !this.#is_postponed && !this.#awaits_audit;
  }

  get #is_postponed(): boolean {
    const { state, attachments } = this.#options;
    return attachments?.isWithinTransaction(state.learner.committed) === true;
  }

  get #has_grown(): boolean {
    return this.#growth >= this.#due_growth && !this.#awaits_audit;
  }

  get #due_growth(): number {
    return this.#is_postponed ? Math.max(this.#delay, TRANSACTION_GROWTH) : this.#delay;
  }

  /** Growth of the journal and its attachments since the last snapshot, relative to the threshold. */
  get #growth(): number {
    return this.#new_bytes / this.#threshold_bytes;
  }

  /** The overhead keeps snapshot writes from exceeding log writes. */
  get #threshold_bytes(): number {
    return Math.max(this.#options.log_bytes, this.#overhead_bytes);
  }

  get #new_bytes(): number {
    const { state, snapshots } = this.#options;
    return this.#compactor.bytesSince(snapshots.newest?.entry ?? state.learner.first);
  }

  get #overhead_bytes(): number {
    const { newest, complete } = this.#options.snapshots;
    if (newest === undefined) return 0;
    const previous = complete.findLast(({ entry }) => entry < newest.entry);
    return overheadBytes(newest, previous);
  }

  /** Whether a snapshot is due early, because the log or a transfer needs the space that it would free. */
  get #is_urgent(): boolean {
    const { snapshots, transfer } = this.#options;
    const is_needed = transfer?.lacks_space === true && this.can_save;
    if (!is_needed && !this.#isTooLarge(this.#compactor.covered_bytes + this.#new_bytes)) return false;
    const fits = this.#compactor.free_bytes > (snapshots.newest?.app_bytes ?? 0);
    return fits && this.#may_retry;
  }

  /** Whether the last failure is long enough ago for an early snapshot. */
  get #may_retry(): boolean {
    return this.#options.now_ms() >= this.#urgent_retry_ms[this.can_save ? 'save' : 'fetch'];
  }

  /**
   * Whether this much log could fill the disk before it reaches the threshold, and snapshots would free
   * space.
   */
  #isTooLarge(log_bytes: number): boolean {
    const share_bytes = this.#compactor.free_bytes * MAX_LOG_PER_FREE_BYTE;
    return log_bytes > Math.max(MIN_URGENT_LOG_BYTES, share_bytes) && log_bytes > this.#overhead_bytes;
  }

  /**
   * Whether this node, which is behind, may download another attachment. It cannot compact the attachments of
   * its votes above the commit index, so they must not take the space that it needs to catch up.
   */
  hasRoomFor(purpose: LaggingDownload): boolean {
    const { config, learner } = this.#options.state;
    const compactor = this.#compactor;
    // A catch-up can fill a small disk between two calls of `maintain`.
    void compactor.measure();
    if (!compactor.is_space_short) return true;
    if (purpose === 'vote') return false;
    // A catch-up waits only for an early snapshot, and these nodes cannot get one until they have caught up.
    if (!config.has_app || config.is_witness === true || learner.is_membership_ahead) return true;
    const uncommitted_bytes = compactor.bytesSince(learner.committed);
    return !this.#isTooLarge(compactor.covered_bytes + this.#new_bytes - uncommitted_bytes);
  }

  /**
   * Whether saving is acceptable: no clients wait for the local application, or no other node has saved in
   * time. With objects, saving only links changed files, whereas fetching would store them a second time.
   */
  get #may_interrupt(): boolean {
    const { state, snapshots, attachments } = this.#options;
    if (snapshots.has_objects || (attachments?.bytesSince(0) ?? 0) > 0) return true;
    const answers = state.proposer.term !== undefined && state.learner.membership.members.length > 1;
    const is_needed = this.#is_urgent || this.#must_supersede || this.#lacks_first;
    const limit = this.#audits.is_available ? UNVERIFIED_GROWTH : LEADER_GROWTH;
    return !answers || this.#growth >= limit || is_needed;
  }

  async #work(configuration: Configuration): Promise<void> {
    const { snapshots, copy, now_ms } = this.#options;
    const saves = this.can_save && this.#may_interrupt;
    const before = snapshots.newest;
    this.#follow_up_ms = Infinity;
    try {
      if (saves) {
        await this.#save(configuration, { is_first: this.#lacks_first, is_routine: !this.#lacks_first });
      } else await copy(this.#least_useful);
      this.#delay = this.#randomDelay();
      await this.compact();
    } catch (error) {
      if (error instanceof EmptyStateError) {
        this.#failed_saves = MAX_FIRST_SAVES;
        return;
      }
      const action = saves ? 'save' : 'fetch';
      if (saves) this.#failed_saves++;
      this.#delay = this.#growth + (saves ? FAILURE_RETRY_GROWTH : COPY_RETRY_GROWTH);
      // The installation of a peer's snapshot interrupts a save, which is no reason to delay the next one.
      if (snapshots.newest === before) this.#urgent_retry_ms[action] = now_ms() + URGENT_RETRY_MS;
      this.#logFailure(action, error);
    }
  }

  #logFailure(action: 'save' | 'fetch', error: unknown): void {
    const { log } = this.#options;
    const text = `cannot ${action} a snapshot: ${describeError(error)}; will retry later`;
    if (!this.#stopped) log(action === 'save' ? 'warn' : 'debug', 'snapshot-failed', text);
  }

  async #save(
    configuration: Configuration,
    {
      answers_from,
      learner = this.#options.state.learner,
      probed,
      is_first = false,
      is_routine,
    }: SaveOptions = {},
  ): Promise<Entry> {
    const { state, journal, snapshots, app, dispatch, now_ms } = this.#options;
    await snapshots.makeDirectory();
    const began_ms = now_ms();
    dispatch({ type: 'saving' });
    // No await until `app.save` is called: the session table and the application's position must refer to the
    // same entry.
    const { committed: entry } = learner;
    const { cache } = state.clients.answers;
    // The format may have risen since the caller read it.
    const current = learner.configuration ?? configuration;
    const snapshot = snapshotOf({ learner }, current, cache.below(entry, answers_from));
    const known = journal.appended;
    const draft = snapshots.begin(entry);
    try {
      const { open } = await app.save(entry, draft.app_file, hasRequests(learner.sessions), is_first);
      this.#reclaimer.onSaved(began_ms, now_ms());
      if (is_first && (await snapshots.appBytesOf(draft)) === 0) throw new EmptyStateError();
      // Retaining the probe would shorten the log that a lagging member needs, and free nothing.
      if (probed !== undefined && !hasShrunk(probed, await snapshots.appBytesOf(draft))) {
        throw new UnchangedSizeError();
      }
      const damage = is_routine === true ? await this.#audits.damageOf(draft.app_file) : undefined;
      if (damage !== undefined) {
        throw new DamagedStateError(`the application's database is damaged: ${damage}`);
      }
      await this.#finish(draft, { ...snapshot, open }, known, began_ms);
      return entry;
    } catch (error) {
      await snapshots.discard(draft);
      if (error instanceof DamagedStateError) app.discardState?.();
      throw error;
    }
  }

  /** `known` is the position of the journal when the commit index had reached the draft's entry. */
  async #finish(draft: Draft, snapshot: Snapshot, known: Position, began_ms: number): Promise<void> {
    const { snapshots, app, durable, log, now_ms } = this.#options;
    const { entry } = draft;
    await durable(known);
    this.own_entry = entry;
    const saved = await snapshots.finish(draft, snapshot);
    app.onSaved?.(saved);
    const ms = Math.round(now_ms() - began_ms);
    const is_verified = entry <= this.#audits.verified_to;
    log('info', 'snapshot', 'snapshot saved', { entry, bytes: stateBytes(saved), ms, is_verified });
  }

  /** See `LogCompactor.compact`. */
  compact(collects = true): Promise<void> {
    this.#followApplication();
    return this.#compactor.compact(collects);
  }
}
