/**
 * A node's part in the continuous backup (docs/design/backup.md).
 *
 * The backup is a copy of the chosen log, with snapshots, in an object store. The leader runs the uploader in
 * a child process, so that compression and slow requests never delay the protocol. At each interval,
 * `#upload` asks it to store the new entries. The leader passes the progress to the followers in its
 * greetings, so every node can measure the lag, retain the entries that the backup lacks, and continue after
 * a failover. The leader also logs timestamps between the writes, by which `restore --at` finds its entry.
 *
 * Invariants:
 *
 * - Only a leader starts an uploader, or a follower at its request (`Delegation`). At most one upload is in
 *   progress on a node.
 * - `uploaded` advances only on a report from the uploader, or from a leader that has the same store.
 * - A failing backup is retried with a backoff, and reported as a problem. Only the responses of a sole voter
 *   wait for it (`BackupSync`).
 * - The log that is retained for the backup is bounded (`needed`), because a gap in the backup is better than
 *   a full disk.
 * - A stopping node waits a limited time for its last upload, and sets `incomplete` if entries are missing.
 */
import { rm } from 'node:fs/promises';
import { isAbsolute, join, resolve } from 'node:path';
import { durationText } from '../../core/types/duration.js';
import { createStoreDirectory } from '../../object-store/directory-store.js';
import { noRequests, type Operation } from '../../object-store/object-store.js';
import { openStore } from '../../object-store/open-store.js';
import { describeError } from '../../common/errors.js';
import { printable, type Log } from '../../common/logging.js';
import { servesReads } from '../../core/clients/reads.js';
import { knownLeader } from '../../core/liveness/election.js';
import type { Decree } from '../../core/types/decree.js';
import { entry as entryOf, type AgentIndex, type Entry } from '../../core/types/ids.js';
import {
  MessageType,
  type ClientConnectRequest,
  type ClientRequest,
  type Greeting,
} from '../../core/types/message.js';
import type { Journal } from '../../journal/journal.js';
import { Delegation } from './delegation.js';
import { spareBytes } from './disk-space.js';
import { UploadLag } from './lag.js';
import { MemberSettings, UNREADABLE_ADVICE } from './member-settings.js';
import { noteAtStart, readBackupNote, whyBackupIsMissing, writeBackupNote, type BackupNote } from './note.js';
import type { BackupOptions } from '../../options/backup-options.js';
import { OptionError } from '../../options/options.js';
import { ping } from './ping.js';
import { placementOf } from './placement.js';
import { VERIFICATION_DIRECTORY, type BackupProgress, type UploaderReport } from './protocol.js';
import { backupCommand, DAY_MS, timelineProblem, type BackupProblem, type BackupStatus } from './status.js';
import { StoreCheck } from './store-check.js';
import { timestampEntry, withTimestamp } from './timestamp.js';
import { reserveLogHashes, uploadSource, type UploadSourceOptions } from './upload-source.js';
import { UploaderProcess } from './uploader-process.js';

const TICK_MS = 100;
/** A timestamp precedes a write if the last one is this old. This is the accuracy of `restore --at`. */
const TIMESTAMP_MS = 10;
const SINGLE_INTERVAL_MS = 1_000;
const CLUSTER_INTERVAL_MS = 10_000;
/** The delay after a failure doubles between these bounds. */
const RETRY_MIN_MS = 500;
const RETRY_MAX_MS = 30_000;
/** The upper bound while responses or a shutdown wait for the backup. */
const SYNC_RETRY_MS = 1_000;
/** The uploader outlives its leader's term by this time, because a change of voters starts a new term. */
const LINGER_MS = 3_000;
const LAST_UPLOAD_MS = 10_000;
const MAX_LAG_MS = 5 * 60_000;
const MAX_UNVERIFIED_MS = 2 * DAY_MS;
const PING_MS = 60_000;
const CONFIRM_MS = 60_000;
/** The most log that is retained for the backup. */
const MAX_RETAINED_BYTES = 2 ** 30;
/** An error must fit into a greeting. */
const MAX_ERROR_LENGTH = 400;

const NO_PROGRESS: BackupProgress = {
  timeline: '',
  reason: '',
  started_ms: 0,
  uploaded: 0,
  needed: 0,
  from_ms: 0,
  verified_ms: 0,
};

export interface NodeBackupOptions extends UploadSourceOptions {
  readonly journal: Pick<Journal, 'bytesSince'>;
  readonly now_ms: () => number;
  readonly log: Log;
}

export class NodeBackup {
  readonly #node: NodeBackupOptions;
  readonly #settings: BackupOptions | undefined;
  readonly #members: MemberSettings;
  readonly #delegation: Delegation;
  readonly #lag = new UploadLag();
  readonly #requests = noRequests();
  readonly #listeners = new Set<(uploaded: Entry) => void>();
  #note: BackupNote = {};
  #noting: Promise<void> = Promise.resolve();
  /** The time at which a failed write of the note is repeated. */
  #note_retry_ms = Infinity;
  #progress = NO_PROGRESS;
  #error = '';
  #logged: readonly string[] = [];
  #uploader: UploaderProcess | undefined;
  #check: StoreCheck | undefined;
  #placement: BackupStatus['placement'];
  #timer: NodeJS.Timeout | undefined;
  /** Whether the uploader's last report named a restorable timeline. */
  #has_timeline = false;
  #is_uploading = false;
  #is_urgent = false;
  #is_stopping = false;
  /** The remaining time for which a shutdown may wait for uploads. */
  #last_upload_ms = LAST_UPLOAD_MS;
  /** Set by `stop` if this node was to upload entries that the backup still lacks. */
  incomplete: Error | undefined;
  #failures = 0;
  #retry_ms = 0;
  #upload_ms = -Infinity;
  /** The last time at which this node was to upload, as the leader or for it. */
  #in_charge_ms = 0;
  /** Whether the uploader was started at the leader's request, and this node has not led since. */
  #is_delegate = false;
  #stamped_ms = -Infinity;
  #pinged_ms = -Infinity;
  /** The time of the last `#confirmTimeline`, and the value of `uploaded` then. */
  #confirmed = { at_ms: 0, uploaded: 0 };

  constructor(node: NodeBackupOptions) {
    this.#node = node;
    this.#settings = node.options.backup;
    this.#members = new MemberSettings(node.state, node.options);
    this.#delegation = new Delegation({
      state: node.state,
      members: this.#members,
      now_ms: node.now_ms,
      isStopping: () => this.#is_stopping,
    });
  }

  /** The store has acknowledged all entries below this one, and can restore them. */
  get uploaded(): Entry {
    return entryOf(this.#progress.uploaded);
  }

  /** Uploads the committed entries now, without waiting for the interval, if this node uploads. */
  flush(): void {
    this.#is_urgent = true;
    this.#upload();
  }

  /**
   * Uploads now if the backup needs entries before a snapshot. The interval may be an hour, during which
   * every member retains those entries or, if space is short, compacts them and causes a gap.
   */
  flushBefore(snapshot: Entry): void {
    if (this.#progress.needed < snapshot) this.flush();
  }

  /** Calls `listener` whenever `uploaded` changes. Returns a function that removes it. */
  onUploaded(listener: (uploaded: Entry) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async open(): Promise<void> {
    const { options } = this.#node;
    const note = await readBackupNote(options.data_dir);
    const refusal = whyBackupIsMissing(note, options);
    if (refusal !== undefined) throw new OptionError(refusal);
    this.#note = note;
    const url = this.#settings?.url;
    // After the first use, a missing directory is a missing mount. The uploader reports a failure.
    if (url !== undefined && url !== note.url && isAbsolute(url)) {
      await createStoreDirectory(url).catch(() => undefined);
    }
    this.#setNote(noteAtStart(note, url));
    await this.#members.open();
    await this.#noting;
    await this.#removeTemporaryFiles();
  }

  start(): void {
    if (this.#settings === undefined) return;
    this.#check = new StoreCheck(openStore(this.#settings.url), this.#node.now_ms);
    void placementOf(this.#settings.url, this.#node.options.data_dir).then((placement) => {
      this.#placement = placement;
    });
    this.committed();
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
  }

  /** Call when the commit index advances. */
  committed(): void {
    if (this.#settings !== undefined) {
      this.#lag.committed(this.#node.state.learner.committed, this.#node.now_ms());
    }
  }

  /** Returns the entry to log before a client message: `time_entry` if there is one, or else a timestamp. */
  ahead(message: ClientConnectRequest | ClientRequest, time_entry: Decree | undefined): Decree | undefined {
    if (this.#settings === undefined || message.type !== MessageType.ClientRequest) return time_entry;
    const { state, now_ms, time_ms } = this.#node;
    if (message.request.noset || (message.read === true && servesReads(state))) return time_entry;
    const at_ms = now_ms();
    if (time_entry === undefined && at_ms - this.#stamped_ms < TIMESTAMP_MS) return undefined;
    this.#stamped_ms = at_ms;
    return time_entry ? withTimestamp(time_entry, time_ms()) : timestampEntry(time_ms());
  }

  get greeting(): Pick<Greeting, 'backup'> {
    if (this.#settings === undefined) return {};
    const error = this.#node.state.proposer.term === undefined ? this.#check_error : this.#error;
    return { backup: { ...this.#progress, ...this.#members.own, ...this.#delegation.greeting, error } };
  }

  /** Call for each greeting from an accepted member. */
  greeted(from: AgentIndex, greeting: Pick<Greeting, 'backup' | 'witness'>): void {
    // Before `start`, the note may not have been read yet, and would be overwritten.
    if (this.#timer === undefined) return;
    this.#members.greeted(from, greeting);
    const { backup } = greeting;
    if (from !== knownLeader(this.#node.state)) return;
    const was_asked = this.#delegation.is_asked;
    const has_same_store = backup?.target === this.#members.own.target;
    this.#delegation.asked(has_same_store ? backup.wanted : 0);
    if (backup === undefined) return this.#setNote({ ...this.#note, was_interrupted: true });
    if (!has_same_store) return;
    this.#error = backup.error;
    // The leader waits for this node's own progress, which its greetings must therefore not replace.
    if (this.#delegation.is_asked) {
      if (!was_asked) this.#endBackoff();
      return this.flush();
    }
    // The leader's settings are replaced by this node's in `greeting`.
    if (backup.timeline !== '') this.#advance(backup);
  }

  /** Whether the sole voter waits for the backup. */
  get is_sync(): boolean {
    const { learner, config } = this.#node.state;
    return this.#members.of(learner.membership.voters[0] ?? config.self)?.sync === true;
  }

  /** Why a node that continued alone now could not respond, because it would wait for the backup. */
  get sync_problem(): string | undefined {
    const { voters } = this.#node.state.learner.membership;
    if (!voters.some((voter) => this.#members.of(voter)?.sync === true)) return undefined;
    if (this.#progress.timeline === '') return 'the backup is not restorable yet';
    const leader = knownLeader(this.#node.state);
    if (
      this.#check_error !== '' ||
      voters.some((voter) => voter !== leader && this.#members.hasError(voter))
    ) {
      return 'a member cannot read the backup';
    }
    const is_stuck = this.#error !== '' && this.#lag.lag_ms(this.#node.now_ms()) > this.#interval_ms;
    return is_stuck ? 'the backup is failing' : undefined;
  }

  /** The first entry that compaction must retain; undefined if there is none or it costs too much space. */
  get needed(): Entry | undefined {
    if (this.#settings === undefined) return undefined;
    const { state, journal, snapshots, options } = this.#node;
    const needed = entryOf(Math.max(this.#progress.needed, state.learner.first));
    const bytes = journal.bytesSince(needed) + snapshots.attachments.bytesSince(needed);
    const is_affordable = bytes <= MAX_RETAINED_BYTES && spareBytes(options.data_dir) > 0;
    return is_affordable ? needed : undefined;
  }

  get status(): BackupStatus | undefined {
    if (this.#settings === undefined) return undefined;
    const { timeline, uploaded, from_ms, verified_ms } = this.#progress;
    return {
      url: this.#settings.url,
      timeline: timeline || null,
      uploaded,
      lag_ms: this.#lag.lag_ms(this.#node.now_ms()),
      restorable_from_at_ms: from_ms || null,
      verified_at_ms: verified_ms || null,
      ...(this.#placement && { placement: this.#placement }),
      problems: [...this.#problems().values()],
      requests: { ...this.#requests },
    };
  }

  /** Keeps the uploader running after a leadership transfer, because the successor may be stopping too. */
  beforeStop(): void {
    if (!this.#is_stopping && this.#has_timeline) reserveLogHashes(this.#node, this.uploaded);
    this.#is_stopping = true;
  }

  /** Call while a stopping leader can still commit, because the start of a timeline needs a log entry. */
  async awaitTimeline(): Promise<void> {
    const { state, now_ms } = this.#node;
    const start_ms = now_ms();
    // With several voters, the next leader compares the backup with its log.
    if (state.learner.membership.voters.length === 1) await this.#confirmTimeline();
    this.#last_upload_ms -= now_ms() - start_ms;
    return this.#uploadWhile(() => state.proposer.term !== undefined && !this.#has_timeline);
  }

  /**
   * A bucket that was emptied accepts further segments, which no restore could use. A new uploader compares
   * all again.
   */
  async #confirmTimeline(): Promise<void> {
    const uploader = this.#uploader;
    const { timeline, uploaded } = this.#progress;
    if (uploader === undefined || !this.#has_timeline) return;
    this.#confirmed = { at_ms: this.#node.now_ms(), uploaded };
    if ((await this.#check?.isMissing(timeline)) !== true || uploader !== this.#uploader) return;
    this.#progress = NO_PROGRESS;
    this.#has_timeline = false;
    this.#lag.uploaded(0);
    this.committed();
    await this.#endUploader();
  }

  /** Repeats uploads while this node owes entries and `isNeeded` holds, for a limited time in total. */
  async #uploadWhile(isNeeded: () => boolean): Promise<void> {
    const { now_ms } = this.#node;
    const end_ms = now_ms() + this.#last_upload_ms;
    this.#endBackoff();
    while (this.#owes_entries && isNeeded() && now_ms() < end_ms) {
      this.flush();
      await new Promise((done) => setTimeout(done, TIMESTAMP_MS));
    }
    this.#last_upload_ms = end_ms - now_ms();
  }

  /** Waits for the last upload, then ends the uploader. */
  async stop(): Promise<void> {
    const { log } = this.#node;
    // The leader remains responsible for the entries that it has asked this node to upload.
    await this.#uploadWhile(() => !this.#is_delegate || (this.#delegation.is_asked && this.#failures === 0));
    if (this.#owes_entries && !this.#is_delegate) {
      const cause = this.#error === '' ? '' : `: ${this.#error}`;
      this.incomplete = new Error(
        `stopped before the backup received entry ${this.uploaded} and later${cause}`,
      );
      log('warn', 'backup-incomplete', this.incomplete.message);
    }
    clearInterval(this.#timer);
    this.#timer = undefined;
    this.#check?.stop();
    await this.#endUploader();
    if (this.#note_retry_ms < Infinity) this.#writeNote();
    await this.#noting;
  }

  /** Whether this node is stopping, and is responsible for entries that are not uploaded. */
  get #owes_entries(): boolean {
    const { proposer, learner } = this.#node.state;
    const is_leader = this.#timer !== undefined && proposer.term !== undefined;
    return (
      this.#is_stopping && (this.#uploader !== undefined || is_leader) && this.uploaded < learner.committed
    );
  }

  get #check_error(): string {
    return printable(this.#check?.error ?? '', MAX_ERROR_LENGTH);
  }

  get #interval_ms(): number {
    const is_single = this.#node.state.learner.membership.voters.length === 1;
    return this.#settings?.interval_ms ?? (is_single ? SINGLE_INTERVAL_MS : CLUSTER_INTERVAL_MS);
  }

  #tick(): void {
    const now_ms = this.#node.now_ms();
    const is_leader = this.#node.state.proposer.term !== undefined;
    if (is_leader && this.#is_delegate) {
      this.#is_delegate = false;
      this.#endBackoff();
    }
    if (is_leader || knownLeader(this.#node.state) === undefined) this.#delegation.asked(0);
    if (is_leader || this.#delegation.is_asked) this.#in_charge_ms = now_ms;
    else if (now_ms - this.#in_charge_ms > LINGER_MS && !this.#is_stopping) void this.#endUploader();
    this.#upload();
    if (is_leader) this.#check?.reset();
    else void this.#check?.poll(this.#progress.timeline);
    if (now_ms - this.#confirmed.at_ms >= CONFIRM_MS && this.uploaded !== this.#confirmed.uploaded) {
      void this.#confirmTimeline();
    }
    if (now_ms >= this.#note_retry_ms) this.#writeNote();
    this.#logProblems();
    this.#ping(now_ms);
  }

  #upload(): void {
    const { state } = this.#node;
    const now_ms = this.#node.now_ms();
    const is_awaited =
      this.#is_stopping || (state.learner.membership.voters.length === 1 && this.#members.own.sync);
    const retry_ms = Math.min(this.#retry_ms, is_awaited ? this.#upload_ms + SYNC_RETRY_MS : Infinity);
    if (this.#timer === undefined || this.#is_uploading || now_ms < retry_ms) return;
    const is_due = this.#is_urgent || now_ms - this.#upload_ms >= this.#interval_ms;
    const is_new = this.#uploader === undefined;
    if (!is_new && this.#failures === 0 && !(is_due && this.uploaded < state.learner.committed)) return;
    this.#upload_ms = now_ms;
    if (is_new && (state.proposer.term !== undefined || this.#delegation.is_asked)) this.#startUploader();
    if (this.#uploader === undefined) return;
    this.#is_uploading = true;
    this.#is_urgent = false;
    this.#uploader.upload();
  }

  #startUploader(): void {
    if (this.#settings === undefined) return;
    const data_dir = resolve(this.#node.options.data_dir);
    // With three voters, no failure leaves one alone.
    const is_sync = this.#members.own.sync && this.#node.state.learner.membership.voters.length <= 2;
    const settings = { ...this.#settings, data_dir, is_sync };
    const onExit = (cause: string): void => {
      this.#uploader = undefined;
      this.#node.snapshots.release();
      this.#error = cause;
      this.#finish(true);
    };
    this.#has_timeline = false;
    this.#is_delegate = this.#node.state.proposer.term === undefined;
    let counted = noRequests();
    const onReport = ({ progress, error, requests, outcome }: UploaderReport): void => {
      for (const name of Object.keys(requests) as Operation[]) {
        this.#requests[name] += requests[name] - counted[name];
      }
      counted = requests;
      // If a delegate fails, the leader starts a new timeline and reports that.
      if (!this.#is_delegate && (error !== '' || progress !== undefined)) {
        this.#error = printable(error, MAX_ERROR_LENGTH);
      }
      this.#has_timeline = progress !== undefined;
      if (progress !== undefined) this.#advance(progress);
      if (outcome !== undefined) this.#finish(outcome === 'failed');
    };
    try {
      const known = (): BackupNote & { retain_ms: number } => ({
        ...this.#note,
        retain_ms: this.#members.retain_ms,
      });
      const source = uploadSource(this.#node, known, (end) => this.#askMembers(end));
      this.#uploader = new UploaderProcess(settings, source, { onReport, onExit });
    } catch (error) {
      onExit(`the uploader process could not start: ${describeError(error)}`);
    }
  }

  #askMembers(end: number): Promise<void> {
    const text = `this node's log cannot continue the backup at entry ${end}; asking the other members to upload theirs`;
    this.#node.log('info', 'backup-delegated', text);
    this.#error = '';
    return this.#delegation.request(end);
  }

  async #endUploader(): Promise<void> {
    const uploader = this.#uploader;
    this.#uploader = undefined;
    this.#is_uploading = false;
    if (uploader === undefined) return;
    this.#node.snapshots.release();
    await uploader.stop();
    await this.#removeTemporaryFiles();
  }

  /** An uploader that exits during a verification leaves a copy of the data behind. */
  async #removeTemporaryFiles(): Promise<void> {
    const directory = join(this.#node.options.data_dir, VERIFICATION_DIRECTORY);
    await rm(directory, { recursive: true, force: true, maxRetries: 3 }).catch(() => undefined);
  }

  #endBackoff(): void {
    this.#retry_ms = 0;
    this.#failures = 0;
  }

  #finish(has_failed: boolean): void {
    this.#is_uploading = false;
    if (has_failed) {
      this.#retry_ms = this.#node.now_ms() + Math.min(RETRY_MAX_MS, RETRY_MIN_MS * 2 ** this.#failures);
    }
    this.#failures = has_failed ? this.#failures + 1 : 0;
    this.#upload();
  }

  #advance(progress: BackupProgress): void {
    const before = this.#progress;
    const { timeline, uploaded, reason } = progress;
    const is_same = timeline === before.timeline;
    // Repeated verifications of an idle backup are not recorded in the store.
    const is_valid = is_same && before.verified_ms <= this.#node.time_ms();
    this.#progress = {
      ...progress,
      verified_ms: Math.max(progress.verified_ms, is_valid ? before.verified_ms : 0),
    };
    if (
      timeline !== this.#note.timeline ||
      this.#note.is_stored !== true ||
      (is_same && uploaded > before.uploaded)
    ) {
      this.#setNote({ ...this.#note, timeline, is_stored: true, was_interrupted: false });
    }
    if (!is_same) {
      this.#node.log('info', 'backup-timeline', `backing up to timeline ${timeline}`, { reason, uploaded });
    }
    if (uploaded === before.uploaded) return;
    this.#lag.uploaded(uploaded);
    this.committed();
    for (const listener of this.#listeners) listener(this.uploaded);
  }

  #setNote(note: BackupNote): void {
    if (JSON.stringify(note) === JSON.stringify(this.#note)) return;
    this.#note = note;
    this.#writeNote();
  }

  /** The file is replaced whole, so a failed write can be repeated. */
  #writeNote(): void {
    const { options, log, now_ms } = this.#node;
    this.#note_retry_ms = Infinity;
    this.#noting = this.#noting
      .then(() => writeBackupNote(options.data_dir, this.#note))
      .catch((error: unknown) => {
        this.#note_retry_ms = now_ms() + RETRY_MAX_MS;
        log('warn', 'backup-problem', describeError(error));
      });
  }

  /** The current problems, by a key that stays the same while a problem lasts. */
  #problems(): Map<string, BackupProblem> {
    const { now_ms, time_ms } = this.#node;
    const { reason, started_ms, verified_ms } = this.#progress;
    const found = new Map<string, BackupProblem>();
    if (this.#error !== '') {
      found.set(this.#error.split(':')[0] ?? '', {
        text: `The backup is failing: ${this.#error}.`,
        advice:
          this.is_sync && this.#node.state.learner.membership.voters.length === 1
            ? 'The leader retries, and responses wait for it. To respond without a backup, add --backup-async.'
            : 'The service continues, and the leader retries.',
      });
    }
    if (this.#check_error !== '') {
      found.set('unreadable', {
        text: `This node cannot read the backup: ${this.#check_error}.`,
        advice: UNREADABLE_ADVICE,
      });
    }
    const lag_ms = this.#lag.lag_ms(now_ms());
    if (lag_ms > Math.max(MAX_LAG_MS, 2 * this.#interval_ms)) {
      found.set('lag', {
        text: `The backup is ${durationText(lag_ms)} behind.`,
        advice: "Check the store, and the leader's log and network.",
      });
    }
    const settings = this.#settings;
    const unverified_ms = started_ms === 0 ? 0 : time_ms() - (verified_ms || started_ms);
    if (settings !== undefined && unverified_ms > MAX_UNVERIFIED_MS) {
      found.set('unverified', {
        text: `The backup has not been verified for ${durationText(unverified_ms)}.`,
        advice: `Old objects are not deleted meanwhile. Run ${backupCommand('--check', settings)}.`,
      });
    }
    const restart = settings && timelineProblem(reason, settings);
    if (restart !== undefined && time_ms() - started_ms < DAY_MS) found.set(reason, restart);
    for (const [key, problem] of this.#members.problems) found.set(key, problem);
    return found;
  }

  #logProblems(): void {
    const { log } = this.#node;
    const problems = this.#problems();
    for (const [key, { text, advice }] of problems) {
      if (!this.#logged.includes(key)) log('warn', 'backup-problem', `${text} ${advice}`);
    }
    if (problems.size === 0 && this.#logged.length > 0) {
      log('info', 'backup-healthy', 'the backup is healthy again');
    }
    this.#logged = [...problems.keys()];
  }

  #ping(now_ms: number): void {
    const url = this.#settings?.ping_url;
    const is_healthy =
      this.#uploader !== undefined && this.#progress.timeline !== '' && this.#logged.length === 0;
    if (url === undefined || !is_healthy || now_ms - this.#pinged_ms < PING_MS) return;
    this.#pinged_ms = now_ms;
    void ping(url).then((cause) => {
      if (cause !== undefined) {
        this.#node.log('warn', 'backup-ping', `cannot request --backup-ping: ${cause}`);
      }
    });
  }
}
