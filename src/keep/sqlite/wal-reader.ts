import { fdatasyncSync, fstatSync, ftruncateSync, rmSync, statSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { tryLockRange, unlockRange } from '../../journal/native-lock.js';
import { describeError } from '../../common/errors.js';
import { attach, detach, TIMEOUT_MS, withRetry, type Attached } from './attach.js';
import { Frames, WalFile } from './wal-frames.js';
import { KeepError } from '../common/errors.js';
import { PageWriter, writeAt } from './pages.js';
import { CapturedChangeset, type Changeset } from './captured-changeset.js';
import { areEqual, committedBlocks, type WalOverlay } from './committed-state.js';
import { ALL_OF_DATABASE, BEFORE_SHARED, SHARED } from './locks.js';
import { resolveLinks } from './paths.js';
import { WriteGuard } from './write-guard.js';

/**
 * The intervals between checks for a waiting checkpoint of the program: while all commits are checkpointed,
 * so that it has nothing to wait for; otherwise; and during checkpoints.
 */
const QUIET_MS = 500;
const IDLE_MS = 30;
const BUSY_MS = 1;

/** The program's own automatic checkpoints begin at 1,000 frames. */
const MIN_COPIED_FRAMES = 500;

/**
 * The checkpoint batch size. It usually covers the whole WAL, so that the WAL can be reset. After a large
 * transaction, the event loop and the database's readers run between batches.
 */
const MAX_COPIED_FRAMES = 1_000;

/**
 * The read batch size. A transaction such as VACUUM can have hundreds of thousands of frames, and reading
 * them at once would block the node until it lost the leadership.
 */
const FRAMES_PER_TURN = 1_000;

/**
 * A program that writes continuously always has unreplicated frames. Beyond this WAL length they are
 * checkpointed too, because the WAL is reset only after a complete checkpoint.
 */
const LONG_WAL_FRAMES = 4_000;

/** An early checkpoint is synchronous, so it is skipped if more frames than this remain to be copied. */
const MAX_EARLY_FRAMES = 2 * LONG_WAL_FRAMES;

/**
 * A database without commits for this long is checkpointed, so that a copy of the main file alone is current.
 */
const IDLE_CHECKPOINT_MS = 1_000;

/** `verify` repeats its comparison for this long, because the replica may lag. */
const VERIFY_MS = 2_000;
const VERIFY_RETRY_MS = 100;

/** How much of a database's files is in the log. */
export interface FilePosition {
  /** The stamp of the main file after the last checkpoint. */
  readonly stamp: string;
  /** Whether every commit that the reader has seen is in the log. */
  readonly is_logged: boolean;
  /** The generation of the WAL, and the number of its frames that are in the log. */
  readonly salts: string;
  readonly frames: number;
}

export interface WalReaderOptions {
  /**
   * Whether the file is a fresh copy of the replica. Otherwise the first changeset is the entire database.
   */
  readonly is_logged: boolean;
  /** How long to wait for the locks that SQLite holds briefly. */
  readonly timeout_ms?: number;
  /** False for a one-off read, which must not change the file's timestamp. */
  readonly is_guarded?: boolean;
}

/**
 * Tails the WAL of a SQLite database from outside the writing process and captures its commits as changesets.
 *
 *     const database = await WalReader.open('notes/data.db', { is_logged: true });
 *     // Start the program. Then, before releasing any output and every 50 ms:
 *     if (database.poll()) {
 *       while (database.readAhead()) await turn();
 *       const change = database.take();
 *       if (change !== undefined) {
 *         for (const part of change.parts) await log(part); // ChangesetCheck reassembles the chunks
 *         database.confirm(change);
 *       }
 *     }
 *     database.close(); // after the program has exited
 *
 * - `open` takes the locks and switches a rollback journal to WAL mode. With `is_logged`, the file is a
 *   fresh, unopened copy of the replica, and changesets are relative to it. Otherwise the first changeset is
 *   the entire database, which may be in use.
 * - `poll` returns whether there are commits that `take` has not returned. It is cheap and synchronous.
 *   SQLite publishes a commit before returning to the program, so if the result is false and all changesets
 *   are confirmed, every commit that preceded the buffered output is replicated.
 * - `readAhead` reads a batch of the frames that `poll` found and returns whether more remain, so that the
 *   caller can yield during a large transaction.
 * - `take` returns all new commits as one changeset. Read its chunks before confirming it: they come from the
 *   program's files, which are stable only until then. Several changesets may be outstanding; confirm them in
 *   order.
 * - `confirm` marks a changeset and all earlier ones as replicated. Their frames can then be checkpointed, by
 *   this class or by the program. An unconfirmed changeset blocks the program's FULL, RESTART and TRUNCATE
 *   checkpoints until its busy timeout.
 *
 * Failures throw a KeepError. If its `endsEpoch` is true, a commit is irrecoverably unknown: no further
 * output may be released, the files are unusable, and the program must restart from the replicated state.
 */
export class WalReader {
  /** The database with symbolic links resolved. */
  readonly path: string;
  readonly #named: string;
  readonly #guard: WriteGuard;
  readonly #shm: Identity;
  readonly #files: Attached;
  readonly #wal: WalFile;
  /** Detects that the file at the path was replaced. */
  readonly #identity: Identity;
  /** The WAL generation of the last captured changeset. */
  #frames: Frames;
  /** The generation being read ahead: `#frames`, or a newer one after a WAL reset. */
  #ahead: Frames;
  /** The number of replicated frames in `#frames`. */
  #logged = 0;
  /** Whether a checkpoint is in progress. It continues until all replicated frames are copied. */
  #is_copying = false;
  /** SQLite's commit counter at the last capture. */
  #commits: number;
  /** The database size in bytes at the last capture; undefined before the initial changeset. */
  #length: number | undefined;
  /** The captured changesets that are not yet confirmed. */
  #open: CapturedChangeset[] = [];
  /** The error that has ended the epoch. */
  #failure: KeepError | undefined;
  #timer: NodeJS.Timeout | undefined;
  #tick_ms = 0;
  /** When a changeset was last taken. */
  #taken_ms = performance.now();
  #is_verifying = false;
  #is_closed = false;

  private constructor(
    named: string,
    path: string,
    files: Attached,
    { is_logged, is_guarded = true }: WalReaderOptions,
  ) {
    this.path = path;
    this.#named = named;
    this.#guard = new WriteGuard(path, files);
    if (is_guarded) this.#guard.trust();
    this.#shm = fstatSync(files.shm);
    this.#files = files;
    this.#wal = new WalFile(`${path}-wal`);
    this.#identity = fstatSync(files.db);
    this.#frames = this.#ahead = new Frames(files.index.salts);
    this.#commits = files.index.changes;
    this.#length = is_logged ? fstatSync(files.db).size : undefined;
    this.#tickAfter(IDLE_MS);
  }

  static async open(named: string, options: WalReaderOptions): Promise<WalReader> {
    const path = resolveLinks(named);
    const files = await withRetry(options.timeout_ms ?? TIMEOUT_MS, () => attach(path, options.is_logged));
    return new WalReader(named, path, files, options);
  }

  /** The permission bits of the database. */
  get mode(): number {
    return fstatSync(this.#files.db).mode & 0o777;
  }

  get was_switched(): boolean {
    return this.#files.was_switched;
  }

  /** See `FilePosition.stamp`. */
  get stamp(): string {
    return this.#guard.stamp;
  }

  get position(): FilePosition {
    const is_logged = this.#length !== undefined && this.#open.length === 0 && this.wal.unlogged === 0;
    return { stamp: this.#guard.stamp, is_logged, salts: String(this.#frames.salts), frames: this.#logged };
  }

  /**
   * The committed size of the WAL, and the numbers of frames that are not yet in the log and in the main
   * file.
   */
  get wal(): { readonly bytes: number; readonly unlogged: number; readonly uncopied: number } {
    const { salts, frames, copied } = this.#files.index;
    const logged = salts === this.#frames.salts ? this.#logged : 0;
    return { bytes: frames * this.#pageSize, unlogged: frames - logged, uncopied: frames - copied };
  }

  /**
   * Whether the last `poll` found the main file modified by another process. Nothing may be taken until
   * `verify` has cleared it.
   */
  get is_modified(): boolean {
    return this.#guard.is_modified && this.#length !== undefined;
  }

  /**
   * Starts to compare the database with `replica`, which has all confirmed changesets. If they are equal,
   * only the timestamp has changed, as after `touch`. Otherwise the next `poll` throws.
   */
  verify(replica: string): void {
    if (this.#is_verifying) return;
    this.#is_verifying = true;
    void this.#compare(replica)
      .catch(() => (this.#failure = this.#guard.overwritten()))
      .finally(() => (this.#is_verifying = false));
  }

  async #compare(replica: string): Promise<void> {
    const end_ms = performance.now() + VERIFY_MS;
    while (!this.#is_closed) {
      const is_last = performance.now() > end_ms;
      const accept = this.#guard.beginCheck();
      if (await areEqual(committedBlocks(this.path, this.#overlay), committedBlocks(replica))) {
        accept();
        return;
      }
      if (is_last) throw this.#guard.overwritten();
      await pause(VERIFY_RETRY_MS);
    }
  }

  /** The confirmed state as readers see it. They take checkpointed pages from the main file. */
  get #overlay(): WalOverlay {
    const [frames, { salts, copied }, page_size] = [this.#frames, this.#files.index, this.#pageSize];
    const latestFrame = (page: number): number | undefined => {
      const frame = salts === frames.salts ? (frames.latestOf(page, frames.count) ?? 0) : 0;
      return frame > copied ? frame : undefined;
    };
    return { page_size, size: (this.#length ?? 0) / page_size, latestFrame };
  }

  /** Whether a commit through the wal-index has ended the search for hidden commits. */
  get is_writer_proven(): boolean {
    return this.#guard.is_writer_proven;
  }

  /** Resumes the search for hidden commits, before another program opens the database. */
  expectNewWriter(): void {
    if (this.#is_closed) return;
    try {
      // The previous writer may have left a hidden commit.
      this.#refresh();
      this.#guard.expectNewWriter();
    } catch (error) {
      // The next poll reports it.
      this.#fail(error);
    }
  }

  tryBlockWriters(): boolean {
    return !this.#is_closed && this.#files.hold.tryLockWriters();
  }

  unblockWriters(): void {
    if (!this.#is_closed) this.#files.hold.unlockWriters();
  }

  /** Checkpoints the next batch of confirmed frames, however few there are. Returns whether it copied any. */
  requestCheckpoint(): boolean {
    this.#is_copying = true;
    return this.#checkpoint(this.#logged);
  }

  /** Leaves a self-contained main file at shutdown, as SQLite's last connection does. */
  finish(): void {
    const { db, index } = this.#files;
    if (!index.refresh()) return;
    while (this.requestCheckpoint()) continue;
    if (this.#failure !== undefined || this.is_modified || !tryLockRange(db, ALL_OF_DATABASE, 'exclusive'))
      return;
    if (!index.refresh() || index.copied < index.frames) return;
    fdatasyncSync(db);
    rmSync(`${this.path}-wal`, { force: true });
  }

  /**
   * Deletes the WAL once its commits are confirmed and checkpointed, which leaves the files as `open` finds a
   * fresh copy. Does nothing if another process uses the database meanwhile.
   */
  async removeWal(isAborted: () => boolean): Promise<void> {
    let seen: string | undefined;
    try {
      while (!this.#is_closed && !isAborted()) {
        this.#refresh();
        if ((seen ??= this.seen) !== this.seen || this.is_modified) return;
        const { is_logged } = this.position;
        if (is_logged && this.wal.uncopied === 0) {
          this.#deleteWal(seen);
          return;
        }
        if (is_logged && !this.requestCheckpoint()) return;
        await pause(is_logged ? BUSY_MS : IDLE_MS);
      }
    } catch (error) {
      // The next poll reports it.
      this.#fail(error);
    }
  }

  #deleteWal(seen: string): void {
    const { db, index } = this.#files;
    if (!tryLockRange(db, ALL_OF_DATABASE, 'exclusive')) return;
    try {
      this.#refresh();
      if (this.seen !== seen || this.is_modified) return;
      rmSync(`${this.path}-wal`, { force: true });
      index.clear();
      this.#frames = this.#ahead = new Frames(index.salts);
      this.#commits = index.changes;
      this.#logged = 0;
      this.#guard.expectNewWriter();
    } finally {
      tryLockRange(db, SHARED, 'shared');
      unlockRange(db, BEFORE_SHARED);
    }
    this.#wal.close();
  }

  poll(): boolean {
    this.#refresh();
    const { index } = this.#files;
    if (this.#length === undefined) return true;
    if (index.salts === this.#frames.salts) return index.frames !== this.#frames.count;
    return index.frames > 0 || index.changes !== this.#commits;
  }

  /** A token that changes whenever `poll` finds a new commit. */
  get seen(): string {
    const { salts, frames, changes } = this.#files.index;
    return `${salts} ${frames} ${changes}`;
  }

  readAhead(): boolean {
    const frames = this.#present;
    const last = frames.read + FRAMES_PER_TURN;
    return last < this.#files.index.frames && this.#readUpTo(frames, last);
  }

  take(): Changeset | undefined {
    this.#refresh();
    return this.takeSeen();
  }

  /** Captures only the commits found by the last `poll`. Call it immediately after that poll. */
  takeSeen(): Changeset | undefined {
    try {
      return this.#take();
    } catch (error) {
      throw this.#fail(error);
    }
  }

  confirm(change: Changeset): void {
    const last = this.#open.findIndex((one) => one === change);
    for (const one of this.#open.splice(0, last + 1)) {
      one.end();
      if (one.frames === this.#frames) this.#logged = one.frame_count;
    }
    this.#checkpoint(this.#logged);
  }

  close(): void {
    this.#is_closed = true;
    clearTimeout(this.#timer);
    for (const change of this.#open) change.end();
    this.#wal.close();
    detach(this.path, this.#files);
  }

  #fail(error: unknown): KeepError {
    const failure =
      error instanceof KeepError
        ? error
        : new KeepError('unreadable', `cannot access the files of ${this.path}: ${describeError(error)}.`, {
            cause: error,
          });
    if (failure.endsEpoch) this.#failure = failure;
    return failure;
  }

  /** Rereads the wal-index and verifies that the files were not replaced or modified. */
  #refresh(): void {
    if (this.#failure !== undefined) throw this.#failure;
    // The path as the user named it, so that a changed symbolic link is noticed.
    const stats = statSync(this.#named, { bigint: true, throwIfNoEntry: false });
    if (
      Number(stats?.ino) !== this.#identity.ino ||
      Number(stats?.dev) !== this.#identity.dev ||
      stats === undefined
    ) {
      throw this.#fail(
        new KeepError(
          'replaced',
          `cannot replicate ${this.path}: it was deleted or replaced by another file. ` +
            'The program must modify the existing database, with SQL or the SQLite backup API.',
        ),
      );
    }
    if (!isAt(`${this.path}-shm`, this.#shm) || !this.#files.index.refresh())
      throw this.#fail(this.#damaged());
    try {
      this.#guard.check(stats);
    } catch (error) {
      throw this.#fail(error);
    }
  }

  #damaged(): KeepError {
    return new KeepError(
      'damaged',
      `the -wal and -shm files of ${this.path} are inconsistent and may have been deleted or overwritten. ` +
        'The program must restart from the replicated state.',
    );
  }

  #take(): Changeset | undefined {
    const { index, hold, db } = this.#files;
    const frames = this.#present;
    const from = frames.count;
    const page_size = this.#pageSize;
    if (!this.#readToEnd(frames)) {
      // The WAL was reset during the read.
      if (!index.refresh() || index.salts === frames.salts) throw this.#damaged();
      return this.#take();
    }
    // If another process has checkpointed uncaptured frames, the main file lacks the previous page contents.
    const is_before_in_file = hold.isHolding && index.attempted <= from;
    frames.count = frames.read;
    if (frames !== this.#frames) this.#reset(frames);
    this.#commits = index.changes;
    hold.readToEnd();
    const is_complete = this.#length === undefined;
    if (frames.count === from && !is_complete) return undefined;
    const old_size = (this.#length ?? 0) / page_size;
    const size = index.frames > 0 ? index.size : Math.ceil(fstatSync(db).size / page_size);
    this.#length = size * page_size;
    // If an initial changeset is fully checkpointed, the next writer may reset the WAL.
    const to = is_complete && index.copied === index.frames ? 0 : frames.count;
    const range = { page_size, old_size, size, frames, from, to, is_before_in_file };
    const change = new CapturedChangeset({ db, wal: this.#wal }, range);
    this.#open.push(change);
    this.#taken_ms = performance.now();
    if (this.#tick_ms === QUIET_MS) this.#tickAfter(IDLE_MS);
    this.#checkpointEarly();
    return change;
  }

  /** Checkpoints a long WAL to its end, including unreplicated frames. */
  #checkpointEarly(): void {
    const { count } = this.#frames;
    if (count < LONG_WAL_FRAMES || count - this.#files.index.copied > MAX_EARLY_FRAMES) return;
    if (!this.#open.every(({ is_small }) => is_small)) return;
    for (const one of this.#open) one.end();
    this.#is_copying = true;
    while (this.#checkpoint(count)) continue;
  }

  /** The frames read from the WAL generation that the last poll found. */
  get #present(): Frames {
    const { salts } = this.#files.index;
    if (salts === this.#frames.salts) return this.#frames;
    if (salts !== this.#ahead.salts) this.#ahead = new Frames(salts);
    return this.#ahead;
  }

  /** Reads the remaining frames. Returns false if they were overwritten. */
  #readToEnd(frames: Frames): boolean {
    const { index } = this.#files;
    if (!this.#readUpTo(frames, index.frames) || frames.read !== index.frames) return false;
    const { last, read, count } = frames;
    return last === undefined || read === count || (last.size === index.size && index.hasSums(...last.sums));
  }

  /** Reads the frame headers up to `last`. Returns false if they were overwritten. */
  #readUpTo(frames: Frames, last: number): boolean {
    const page_size = this.#pageSize;
    while (frames.read < last) {
      const header = this.#wal.readHeader(frames.read + 1, page_size, frames.salts);
      if (header === undefined) return false;
      frames.add(header);
    }
    return true;
  }

  get #pageSize(): number {
    const { index, page_size } = this.#files;
    return index.pageSize === 0 ? page_size : index.pageSize;
  }

  /** Adopts a new WAL generation, after verifying that no commit was missed before its first frame. */
  #reset(frames: Frames): void {
    // Rebuilding the wal-index after a crash can only lower the counter.
    const commits = (this.#files.index.changes - this.#commits) | 0;
    if (this.#length !== undefined && commits > frames.commits) {
      throw new KeepError(
        'missed',
        `${commits - frames.commits} transactions of ${this.path} were overwritten before they were read. ` +
          'The program must restart from the replicated state. This is a bug in paxosd; please report it.',
      );
    }
    this.#frames = frames;
    this.#logged = 0;
  }

  /**
   * Checkpoints a batch if enough frames are pending, and returns whether it copied any. If the disk is full,
   * the frames remain valid in the WAL and are retried later.
   */
  #checkpoint(frames: number): boolean {
    const { index, hold } = this.#files;
    const from = index.copied;
    if (frames - from < (this.#is_copying ? 1 : MIN_COPIED_FRAMES)) return false;
    try {
      if (this.#is_closed || this.#failure !== undefined || !this.#guard.isUnchanged()) return false;
      hold.copying(Math.min(frames, from + MAX_COPIED_FRAMES), (allowed) => {
        try {
          this.#copy(allowed);
        } finally {
          this.#guard.trust();
        }
      });
    } catch (error) {
      this.#fail(error);
    }
    this.#is_copying = index.copied < frames;
    return index.copied !== from;
  }

  /**
   * Copies frames under the checkpoint locks (fileformat2.html, "Checkpoint Algorithm"). It omits the
   * flushes, because these files are not needed after a crash.
   */
  #copy(frames: number): void {
    const { index, db } = this.#files;
    if (index.salts !== this.#frames.salts) return;
    const page = Buffer.alloc(index.pageSize);
    const is_all = frames === index.frames;
    const pages = this.#frames.pagesBetween(index.copied, frames, is_all ? index.size : Infinity);
    index.setAttempted(frames);
    const writer = new PageWriter((offset, bytes) => writeAt(db, offset, bytes));
    for (const number of pages) {
      this.#wal.readPage(this.#frames.latestOf(number, frames) ?? 0, page);
      writer.add(number, page);
    }
    writer.flush();
    if (is_all) ftruncateSync(db, index.size * page.length);
    index.setCopied(frames);
  }

  #tickAfter(delay_ms: number): void {
    clearTimeout(this.#timer);
    this.#tick_ms = delay_ms;
    this.#timer = setTimeout(() => this.#tick(), delay_ms).unref();
  }

  /** Admits the program's checkpoints and continues this reader's own. */
  #tick(): void {
    const { hold } = this.#files;
    const is_logged = this.#length !== undefined && this.#open.length === 0;
    const was_holding = hold.isHolding;
    let is_passing = false;
    try {
      const may_yield = is_logged && this.#guard.isUnchanged();
      is_passing = hold.yieldToCheckpoint(this.#frames.salts, this.#frames.count, may_yield) || hold.repair();
      // The program's own checkpoint has written to the main file.
      if (!was_holding && this.#files.hold.isHolding) this.#guard.trust();
    } catch (error) {
      this.#fail(error);
    }
    this.#is_copying ||= performance.now() - this.#taken_ms >= IDLE_CHECKPOINT_MS && this.wal.uncopied > 0;
    const is_busy = is_passing || this.#checkpoint(this.#logged);
    const is_quiet =
      is_logged && this.wal.uncopied === 0 && performance.now() - this.#taken_ms >= IDLE_CHECKPOINT_MS;
    this.#tickAfter(is_busy ? BUSY_MS : is_quiet ? QUIET_MS : IDLE_MS);
  }
}

/** Identifies a file independently of its name. */
interface Identity {
  readonly dev: number;
  readonly ino: number;
}

function isAt(path: string, { dev, ino }: Identity): boolean {
  const found = statSync(path, { throwIfNoEntry: false });
  return found?.ino === ino && found.dev === dev;
}
