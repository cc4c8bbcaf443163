/**
 * Finds the changes that the program has made to the primary's directory, and encodes them for the log.
 *
 * The program's output may be released only when all its earlier writes are replicated, but paxosd does not
 * intercept writes. inotify and timestamps show which files have changed, and a comparison with the store,
 * this node's copy of the replicated state, shows which bytes. The result is a cut: the directory as it was
 * at one instant.
 *
 * For example, the program appends to `orders.csv` and responds. An event marks the file, and the node calls
 * `cut`. An attempt (attempt.ts) compares the file with the store, and is valid if nothing has changed
 * meanwhile. `cut` returns the new bytes and attributes as chunks. Once the log has them, the node releases
 * the response.
 *
 * A call of `cut` is a request. It reads for about `REQUEST_MS` at most, so a cut can take several, with
 * these outcomes:
 *
 * - `complete`: an attempt was valid, or nothing had changed. The chunks, if any, commit the cut.
 * - `partial`: the next request continues. Large data is staged: sent ahead, to take effect with the commit.
 * - `blocked`: like `partial`, but a cause such as an unreadable file prevents progress.
 *
 * A busy program can invalidate every attempt, or write faster than the log accepts. The result then has
 * `needs_pause`. The program is paused once the node has sent SIGSTOP, and stopped once `/proc` shows that no
 * thread can run.
 *
 * Invariants:
 *
 * - Only `complete` allows the release of output. The cut then has every write that preceded that output.
 * - The store has applied the chunks of one result before the next request, because differences are relative
 *   to it.
 * - A change stays marked until it has been read, so reading can be retried after an error. Staging and
 *   committing consume the differences, so their errors must end the epoch.
 *
 * D1 to D20 in this directory are the rules in docs/design/capture.md.
 */
import type { BigIntStats } from 'node:fs';
import { basename } from 'node:path';
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import { hasCode, isDiskError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { IGNORED_IS_LOST, KeepError } from '../common/errors.js';
import { runSlice, type Work } from '../common/work.js';
import { encodeAttached } from '../store/attached-chunks.js';
import { encodeRecords, type ChangeRecord, type DataRecord } from '../store/records.js';
import type { Store } from '../store/store.js';
import type { Abilities } from '../fs/file-system.js';
import { mayBecomeSharedMemory, type IgnoreRules } from '../fs/ignore.js';
import { ownerIn, type Owners } from '../fs/owners.js';
import {
  abbreviatedPath,
  AccessError,
  accessing,
  birthTimeOf,
  shown,
  sizeOfStamp,
  unreadableFile,
} from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { findChanged, CaptureAttempt, type Reading, type AttemptContext } from './attempt.js';
import { Auditor } from './auditor.js';
import { estimateUnreadBytes } from './backlog.js';
import { ContentProofs } from './content-proofs.js';
import { Costs } from './costs.js';
import { CutCheck } from './cut-check.js';
import { metadataRecords, withDeltas } from './cut-records.js';
import { DirectoryAccess } from './directory-access.js';
import { FileReader } from './file-reader.js';
import { LargeFiles, PauseAdvised } from './large-files.js';
import { JournalDatabases } from './journals/journal-databases.js';
import type { PathAlias } from '../fs/aliases.js';
import { Location } from './location.js';
import { OpenFiles, PauseNeeded } from './open-files.js';
import { OwnerRecorder } from './owner-recorder.js';
import { Patches } from './patches.js';
import { hasBlockedThread, readMappings, stopStamp } from './program-files.js';
import { attributesOf, Scanner } from './scanner.js';
import { Verifier } from './verifier.js';
import { WalDatabases } from './journals/wal-databases.js';
import { TICK_MS } from '../fs/directory-marker.js';

export interface CutRequest {
  /** Whether output waits for this cut. */
  readonly has_output: boolean;
  /** The processes of the program, if the node has paused them as the last result asked. */
  readonly paused?: readonly number[] | undefined;
  /** Whether to stage data without committing, because another process still serves from the directory. */
  readonly is_held: boolean;
  /** Whether the program has exited for the rest of the epoch. */
  readonly is_final?: boolean;
  /** The process that has created the program's own PID and mount namespaces, if it has any. */
  readonly namespace_pid?: number | undefined;
  /** Enables attachments in format 5. See `TransferWindow`. */
  readonly window_bytes?: number | undefined;
}

export interface Cut {
  /**
   * `complete`: once the log has the chunks, it has the directory as it was at one instant after the request.
   * `partial`: the chunks are staged, and the next request continues the cut. `blocked`: as `partial`, but
   * `reason` prevents progress.
   */
  readonly outcome: 'complete' | 'partial' | 'blocked';
  readonly chunks: readonly string[];
  /** Whether the program should be paused until the log has the chunks of a complete cut. */
  readonly needs_pause: boolean;
  /** What prevents or occupies a cut that is not complete. */
  readonly reason?: string;
  /** See `Costs.recompared_bytes`. */
  readonly recompared_bytes?: number;
}

export interface CaptureOptions {
  readonly tree: Tree;
  readonly store: Store;
  /** The byte path of the directory as the user named it. */
  readonly configured_path: string;
  readonly aliases?: readonly PathAlias[] | undefined;
  readonly abilities: Abilities;
  readonly owners: Owners;
  /** Lists the processes that may belong to the program now. */
  readonly processes: () => readonly number[];
  readonly log: Log;
}

const MIB = 2 ** 20;

/**
 * The range of the window, which is the amount of data that the log accepts in 100 ms. Once twice the window
 * is unsent, the program is paused until the log has it (D6).
 */
export const WINDOW_BYTES = { min: MIB / 2, max: 6 * MIB } as const;
/** A result has at most this much data, or twice the window. */
const BATCH_BYTES = 4 * MIB;
/**
 * An upload is compared in full at each cut, which would take quadratic time if it grew by one window per
 * cut. It may therefore grow by this share of its size between two cuts (D6).
 */
export const GROWTH_PER_CUT = 1 / 32;

/** A request returns after this time, so that the node can confirm its epoch. */
const REQUEST_MS = 50;

/** The program is paused after this many invalid attempts (D2). */
const ATTEMPTS_BEFORE_PAUSE = 2;
/**
 * The cut is blocked after this many invalid attempts, once they have continued this long without this
 * growth.
 */
const UNSTABLE = { attempts: 5, ms: 2_000, growth_bytes: MIB / 4 };

/** A program that has not stopped is resumed after this many requests, and blocks the cut after that many. */
const REQUESTS_PER_PAUSE = 5;
const REQUESTS_BEFORE_BLOCK = 20;

const MAX_OUTSIDE_LINKS = 10;

/** The result of the reading phase of one request. `not-stopped`: the program was paused, but still runs. */
type Verdict =
  | { readonly type: 'unchanged' | 'valid' | 'unfinished' | 'not-stopped' }
  | { readonly type: 'blocked'; readonly reason: string; readonly needs_pause: boolean };

/** An attempt and its `run`, which can span several requests. */
interface RunningAttempt {
  readonly attempt: CaptureAttempt;
  readonly work: Work<boolean>;
}

/** The state of a cut that has needed more than one attempt, or more than one slice of work. */
interface Progress {
  /** The invalid attempts. */
  attempts: number;
  /** Since when they have continued with a stopped program, and the size of the changed file at that time. */
  unstable: { readonly since_ms: number; readonly size: number } | undefined;
  has_staged: boolean;
  /**
   * Whether the attempts need a stopped program, and the number of requests that have waited for that in
   * vain.
   */
  needs_stop: boolean;
  waits: number;
}

export class Capture {
  readonly #options: CaptureOptions;
  readonly #tree: Tree;
  readonly #patches = new Patches();
  readonly #check: CutCheck;
  readonly #scanner: Scanner;
  readonly #open: OpenFiles;
  readonly #location: Location;
  readonly #access: DirectoryAccess;
  readonly #context: AttemptContext;
  readonly #proofs: ContentProofs;
  readonly #auditor: Auditor;
  readonly costs: Costs;
  readonly owners: OwnerRecorder;
  #running: RunningAttempt | undefined;
  #cut: Progress | undefined;
  /** `paused` of the last request. */
  #paused: readonly number[] | undefined;
  /** `window_bytes` of the last request, if it allows attachments. */
  #window_bytes: number | undefined;
  /** What this cut has compared in each file that is still open for writing. */
  readonly #recompared = new Map<LocalFile, number>();
  /** Whether the store has applied the last cut. */
  #is_applied = true;
  readonly #outside_links = new Set<string>();
  /** The bytes staged by the cut in progress. */
  staged_bytes = 0;
  /** When the last complete cut was requested, in Unix time. A new file that is older was moved in. */
  #complete_ms = Date.now();
  /** The same by `performance.now`, which is never set back or forward. */
  #complete_uptime_ms = 0;
  /** Whether this cut has found a file that was moved in from outside the directory. */
  #has_imports = false;
  /**
   * Whether the log lacks files that may exist nowhere else, and may lack them for long. A rollback normally
   * discards unreplicated files as unacknowledged writes. While this is set, it must set them aside instead
   * (D8).
   */
  has_only_copies = false;
  /** The ignore rules that replace the tree's at the next request. */
  next_rules: IgnoreRules | undefined;

  constructor(options: CaptureOptions) {
    const { tree, store, abilities, processes, log } = options;
    const databases = new WalDatabases(tree, abilities);
    // Without reliable timestamps, nothing would reveal a write through a short mapping (J9).
    const tracks_journals = abilities.timestamps !== 'unreliable';
    const journals = new JournalDatabases(
      tree,
      log,
      abilities,
      (file) => tracks_journals && !databases.distrusted.has(file),
    );
    this.#options = options;
    this.#tree = tree;
    this.#check = new CutCheck(store);
    this.owners = new OwnerRecorder(store, options.owners);
    this.#open = new OpenFiles(tree, abilities, databases, journals);
    this.#location = new Location(tree, options.configured_path);
    this.#location.aliases = options.aliases ?? [];
    this.#access = new DirectoryAccess(tree);
    this.costs = new Costs(log, processes);
    this.#open.onManyOpened = (files, ms) => this.costs.noteOpened(files, ms);
    this.costs.noteAbilities(tree.path, abilities);
    let next_id = store.table.next_id;
    this.#scanner = new Scanner({
      tree,
      newId: () => next_id++,
      onNewFile: (stats) => {
        this.#has_imports ||= Number(birthTimeOf(stats)) / 1e6 < this.#complete_ms - TICK_MS;
      },
      onKnownFile: (file, stats) => this.#noteOwner(file, stats),
      onOutsideLink: (path, target) => this.#noteOutsideLink(path, target),
    });
    this.#context = {
      tree,
      abilities,
      databases,
      journals,
      verifier: new Verifier(tree, store),
      scanner: this.#scanner,
      open: this.#open,
      reader: new FileReader(store, this.#patches, this.#check),
      patches: this.#patches,
      large: new LargeFiles(),
      silent: new Map(),
      readMappings: () => readMappings(processes()),
      onRead: (file, reading) => this.#noteReading(file, reading),
    };
    this.#proofs = new ContentProofs(tree, store, this.#open);
    this.#auditor = new Auditor(this.#context, {
      store,
      log,
      isStoreCurrent: () => this.#cut === undefined && this.#is_applied,
      onDamage: () => {
        this.has_only_copies = true;
      },
    });
    if (this.#has_new_settings) tree.markSubtree(tree.root);
  }

  get #has_new_settings(): boolean {
    return this.#tree.ignore.key !== this.#options.store.ignore.join('\0');
  }

  /**
   * Adds a file to a cut that records all owners, without reading it. A reading replaces these attributes.
   */
  #noteOwner(file: LocalFile, stats: BigIntStats): void {
    const stored = this.owners.is_recording_all ? this.#options.store.table.get(file.id) : undefined;
    if (stored === undefined || this.#scanner.attributes.has(file)) return;
    const { type, mode, size, mtime_ms, target } = stored;
    this.#scanner.attributes.set(file, { type, mode, size, mtime_ms, target, owner: ownerIn(stats) });
  }

  #noteOutsideLink(path: string, target: string): void {
    if (this.#outside_links.size >= MAX_OUTSIDE_LINKS || this.#outside_links.has(path)) return;
    this.#outside_links.add(path);
    const text = `${shown(path)} is a link to ${shown(target)}, outside the directory. The link is replicated, but not its target`;
    this.#options.log('warn', 'keep-unprotected', text);
  }

  /** The total size of the files that were found. */
  get local_bytes(): number {
    let bytes = 0;
    for (const { type, stamp } of this.#tree.files) if (type === 'file') bytes += sizeOfStamp(stamp);
    return bytes;
  }

  get #backlog_bytes(): number {
    return 2 * (this.#window_bytes ?? WINDOW_BYTES.min);
  }

  /** Whether the files with unread changes have grown by more than the log should get at once (D6). */
  get has_backlog(): boolean {
    const limit = Math.max(this.#backlog_bytes, 2 * GROWTH_PER_CUT * this.costs.recompared_bytes);
    return estimateUnreadBytes(this.#tree) >= limit;
  }

  /** Whether it is certain that nothing has changed since the last complete cut. May throw like `cut`. */
  isLatest(): boolean {
    this.#location.verify();
    return this.#cut === undefined && findChanged(this.#context) === undefined;
  }

  /** If this rejects, differences may be missing from the capture, so the caller must end the epoch. */
  async cut(request: CutRequest): Promise<Cut> {
    const requested_ms = Date.now();
    const requested_uptime_ms = performance.now();
    this.#window_bytes = request.window_bytes;
    if (this.#cut === undefined) {
      this.#has_imports = false;
      this.has_only_copies = false;
    }
    const cut = await this.#serve(request).catch((error: unknown) => {
      // A name that the cut has not examined may be an import too.
      const { dirty_names, unlisted } = this.#tree;
      this.has_only_copies ||= this.#has_imports || dirty_names.size + unlisted.size > 0;
      throw error;
    });
    if (cut.outcome === 'complete') {
      this.#complete_ms = requested_ms;
      this.#complete_uptime_ms = requested_uptime_ms;
    }
    this.has_only_copies ||= cut.outcome === 'blocked' || (this.#has_imports && cut.needs_pause);
    return { ...cut, recompared_bytes: this.costs.recompared_bytes };
  }

  /** Call before a cut begins, when the store has applied the last one (D17). */
  #checkShortcuts({ is_final }: CutRequest): void {
    const { verifier, journals } = this.#context;
    for (const file of verifier.findMissed(this.#complete_uptime_ms)) this.#auditor.distrust(file);
    // No verification follows the last cut, and the local files are then overwritten.
    if (is_final === true) journals.revokeAll();
  }

  /**
   * A request has two phases. Reading can be repeated after an error, because a name or file stays marked
   * until it has been read. The commit cannot: it consumes the differences, and a retry would find nothing to
   * send. It is therefore outside the `try`, and so is the staging of data.
   */
  async #serve(request: CutRequest): Promise<Cut> {
    this.#proofs.applied();
    this.#is_applied = true;
    if (this.#cut === undefined) {
      this.#checkShortcuts(request);
      this.owners.beginCut();
      if (this.owners.is_recording_all) this.#tree.markSubtree(this.#tree.root);
    }
    this.#applyNextRules();
    if (request.paused === undefined) this.#access.revoke(this.#scanner.attributes);
    let verdict: Verdict;
    try {
      this.#location.namespace_pid = request.namespace_pid;
      accessing(this.#tree.path, () => this.#location.verify());
      verdict = await this.#read(request);
    } catch (error) {
      verdict = this.#recover(error);
    }
    return this.#conclude(verdict, request);
  }

  #applyNextRules(): void {
    if (this.next_rules === undefined) return;
    this.#abandon();
    this.#tree.ignore = this.next_rules;
    this.next_rules = undefined;
    this.#tree.markSubtree(this.#tree.root);
  }

  /**
   * Decides how a cut continues after an error of its reading phase. Rethrows any that is not known to be
   * harmless.
   */
  #recover(error: unknown): Verdict {
    const was_stopped = this.#running?.attempt.is_stopped === true;
    const current = this.#running?.attempt.current ?? this.#tree.root;
    this.#abandon();
    if (isDiskError(error)) throw unreadableFile(this.#tree.pathOf(current) ?? this.#tree.path, error);
    if (error instanceof PauseAdvised) {
      const cut = this.#ensureProgress();
      cut.attempts = Math.max(cut.attempts, ATTEMPTS_BEFORE_PAUSE);
      return { type: 'unfinished' };
    }
    const needs_stop = error instanceof PauseNeeded || this.#gainAccess(error, was_stopped);
    if (needs_stop) {
      this.#ensureProgress().needs_stop = true;
      return { type: 'unfinished' };
    }
    if (!(error instanceof KeepError) || error.ends_epoch) throw error;
    return { type: 'blocked', reason: error.message, needs_pause: false };
  }

  async #conclude(verdict: Verdict, request: CutRequest): Promise<Cut> {
    switch (verdict.type) {
      case 'unfinished':
        return this.#partial();
      case 'not-stopped':
        return this.#retryPause();
      case 'blocked':
        return { ...(await this.#block(verdict.reason)), needs_pause: verdict.needs_pause };
      case 'unchanged':
      case 'valid': {
        const cut = verdict.type === 'valid' ? this.#commit() : this.#commitNothing();
        if (request.is_final === true && cut.chunks.length === 0) this.#proofs.proveAll();
        return cut;
      }
    }
  }

  /**
   * Returns whether the error comes from a directory that the node's user owns, but whose mode denies access.
   * If the program is stopped, this also adds the permission for the next attempt.
   */
  #gainAccess(error: unknown, is_stopped: boolean): boolean {
    if (!(error instanceof AccessError) || !hasCode(error.cause, 'EACCES')) return false;
    try {
      const grant = this.#access.missingGrant(error.path);
      if (grant !== undefined && is_stopped) this.#access.grant(grant);
      return grant !== undefined;
    } catch {
      return false;
    }
  }

  /** Records that a cut is in progress, and returns its state. */
  #ensureProgress(): Progress {
    this.#cut ??= { attempts: 0, unstable: undefined, has_staged: false, needs_stop: false, waits: 0 };
    return this.#cut;
  }

  #abandon(): void {
    this.#running?.work.return(false);
    this.#running = undefined;
  }

  /** Runs attempts until one is valid, or the request must return. */
  async #read(request: CutRequest): Promise<Verdict> {
    const { has_output, paused } = request;
    const end_ms = performance.now() + REQUEST_MS;
    this.#paused = paused;
    this.#context.large.may_pause = paused === undefined && !request.is_held;
    if (paused === undefined && this.#running?.attempt.is_stopped === true) this.#abandon();
    for (;;) {
      // Only an attempt that began after the request can have missed no write that preceded it.
      const is_fresh = this.#running === undefined;
      if (this.#running === undefined) {
        let stop = this.#stampStop();
        while (stop === undefined && this.#cut?.needs_stop === true) {
          if (paused === undefined) return { type: 'unfinished' };
          if (performance.now() > end_ms) return { type: 'not-stopped' };
          await pause(1);
          stop = this.#stampStop();
        }
        this.#running = this.#startAttempt(stop, has_output);
      }
      const { attempt, work } = this.#running;
      const has_changes = await this.#advance(attempt, work, end_ms);
      if (has_changes === undefined) return { type: 'unfinished' };
      if (!has_changes && this.#cut === undefined) {
        this.#running = undefined;
        return { type: 'unchanged' };
      }
      const verdict = this.#finishAttempt(attempt, is_fresh, request);
      if (verdict !== undefined) return verdict;
      if (performance.now() > end_ms) return { type: 'unfinished' };
    }
  }

  /** `stop` is the result of `#stampStop`. */
  #startAttempt(stop: string | undefined, has_output: boolean): RunningAttempt {
    this.#open.drain();
    const attempt = new CaptureAttempt(
      this.#context,
      stop === undefined
        ? undefined
        : { has_blocked_thread: hasBlockedThread(stop), isUnbroken: () => stop === this.#stampStop() },
    );
    return { attempt, work: attempt.run(has_output || this.#cut !== undefined) };
  }

  /**
   * Validates an attempt that has read everything. Returns undefined if another may follow in the same
   * request.
   */
  #finishAttempt(
    attempt: CaptureAttempt,
    is_fresh: boolean,
    { paused, is_held }: CutRequest,
  ): Verdict | undefined {
    const changed = attempt.validate(is_fresh);
    this.#running = undefined;
    if (is_held) return { type: 'blocked', reason: '', needs_pause: false };
    if (changed === undefined) return { type: 'valid' };
    const is_unstable = this.#countInvalidAttempt(changed, attempt);
    if (is_unstable) {
      return { type: 'blocked', reason: unstable(this.#tree.pathOf(changed) ?? ''), needs_pause: true };
    }
    const needs_pause = this.#ensureProgress().attempts >= ATTEMPTS_BEFORE_PAUSE && paused === undefined;
    return needs_pause ? { type: 'unfinished' } : undefined;
  }

  /**
   * Returns undefined unless the program is stopped. Two equal results show that it has not run in between.
   */
  #stampStop(): string | undefined {
    return this.#paused && stopStamp(this.#paused);
  }

  /**
   * Returns whether the cut is blocked. If attempts keep failing although the program is stopped, another
   * process is writing. A file that keeps growing is probably being copied in, which will end, so it blocks
   * nothing.
   */
  #countInvalidAttempt({ stamp }: LocalFile, { is_stopped }: CaptureAttempt): boolean {
    const cut = this.#ensureProgress();
    const now_ms = performance.now();
    const size = sizeOfStamp(stamp);
    cut.attempts++;
    if (cut.attempts >= UNSTABLE.attempts) cut.needs_stop = true;
    if (!is_stopped) return false;
    if (cut.unstable === undefined || size > cut.unstable.size + UNSTABLE.growth_bytes) {
      cut.unstable = { since_ms: now_ms, size };
    }
    return cut.attempts >= UNSTABLE.attempts && now_ms - cut.unstable.since_ms > UNSTABLE.ms;
  }

  /**
   * The program was paused but has not stopped. A parent that waits for its stopped child in `vfork` can keep
   * its other threads from stopping, so the program is periodically resumed and paused again.
   */
  async #retryPause(): Promise<Cut> {
    const cut = this.#ensureProgress();
    cut.waits++;
    if (cut.waits >= REQUESTS_BEFORE_BLOCK) {
      return this.#block("cannot pause the program to read its files. Run the node as the program's user");
    }
    return { ...this.#partial(), needs_pause: cut.waits % REQUESTS_PER_PAUSE !== 0 };
  }

  /** Returns the result of an attempt, or undefined if the cut must continue in the next request. */
  async #advance(attempt: CaptureAttempt, work: Work<boolean>, end_ms: number): Promise<boolean | undefined> {
    const { reader, large } = this.#context;
    const isFull = (): boolean => this.#patches.bytes >= Math.max(BATCH_BYTES, this.#backlog_bytes);
    const before = reader.bytes;
    for (;;) {
      const result = runSlice(work, isFull);
      if (result.done === true) return result.value;
      // Other requests must find the cut in progress.
      const cut = this.#ensureProgress();
      if (isFull() || performance.now() > end_ms) return undefined;
      await nextTurn();
      // A file that is marked again during its comparison invalidates the attempt. If it is large, request a
      // pause now instead of reading it to the end.
      const is_futile = attempt.current !== undefined && this.#tree.dirty_files.has(attempt.current);
      const is_large = reader.bytes - before >= BATCH_BYTES;
      if (!is_futile || !is_large || !large.may_pause) continue;
      cut.attempts += ATTEMPTS_BEFORE_PAUSE;
      this.#abandon();
      return undefined;
    }
  }

  #noteReading(file: LocalFile, { stats, is_full, bytes, ms = 0 }: Reading): void {
    const path = this.#tree.pathOf(file) ?? '';
    const { journals } = this.#context;
    const silent = this.#context.silent.get(file);
    this.#scanner.attributes.set(file, attributesOf('file', stats));
    this.#proofs.noteReading(file, is_full && silent === undefined);
    this.#auditor.noteReading(file);
    if (this.#open.mayHaveWriter(file)) this.#recompared.set(file, bytes);
    if (is_full && !mayBecomeSharedMemory(basename(path))) {
      this.costs.note(path, bytes, ms, silent, journals.causeOf(file));
    } else if (journals.isNarrowing(file)) this.costs.noteNarrowed(path, bytes);
    else this.costs.clear(path);
  }

  async #block(reason: string): Promise<Cut> {
    const { chunks } = this.#partial();
    this.#access.revoke(this.#scanner.attributes);
    await pause(REQUEST_MS);
    return { outcome: 'blocked', chunks, needs_pause: false, reason };
  }

  /**
   * Ends a request within a cut, and stages a backlog. Staged data takes effect only with the commit (D5).
   */
  #partial(): Cut {
    const cut = this.#ensureProgress();
    const is_backlog = this.#patches.bytes >= this.#backlog_bytes;
    if (is_backlog) this.staged_bytes += this.#patches.bytes;
    const chunks = is_backlog ? this.#stage() : [];
    cut.has_staged ||= is_backlog;
    const needs_pause =
      cut.has_staged ||
      cut.attempts >= ATTEMPTS_BEFORE_PAUSE ||
      cut.needs_stop ||
      this.#running?.attempt.is_stopped === true;
    const path = this.#tree.pathOf(this.#running?.attempt.current ?? this.#tree.root) ?? '';
    return {
      outcome: 'partial',
      chunks,
      needs_pause,
      reason: `reading the changes to ${abbreviatedPath(path)}`,
    };
  }

  #stage(): string[] {
    const records = this.#takeData();
    this.#check.verifyStaged(records);
    return this.#encode(records);
  }

  #encode(records: readonly ChangeRecord[]): string[] {
    if (this.#window_bytes === undefined) return [...encodeRecords(records)];
    // The last piece that was read may exceed the backlog, and should not need a chunk of its own.
    return [...encodeAttached(records, this.#options.store.data_dir, this.#backlog_bytes + MIB / 2)];
  }

  #takeData(): DataRecord[] {
    return this.#patches.take((id) => this.#options.store.table.get(id)?.size ?? 0);
  }

  #commitNothing(): Cut {
    const { names, attributes } = this.#scanner;
    assertInvariant(names.size + attributes.size === 0, 'an empty cut leaves no change behind');
    this.#check.verifyCommit([]);
    return { outcome: 'complete', chunks: [], needs_pause: false };
  }

  #commit(): Cut {
    const { tree, scanner } = this.#context;
    this.#access.revokeUnnoticed(scanner.attributes);
    for (const file of scanner.unlinked) {
      if (tree.relativePath(file) === undefined) tree.forget(file, (gone) => this.#forget(gone));
    }
    const has_staged = this.#cut?.has_staged === true;
    const needs_pause = has_staged || this.#patches.bytes >= this.#backlog_bytes;
    const records = this.#takeRecords(has_staged);
    this.#check.verifyCommit(records);
    this.#endCut();
    const chunks = this.#encode(records);
    assertInvariant(
      chunks.length > 0 || (records.length === 0 && !has_staged),
      'a cut with changes has a chunk that commits them',
    );
    return { outcome: 'complete', chunks, needs_pause };
  }

  /** Returns the records that commit the cut. This consumes the differences. */
  #takeRecords(has_staged: boolean): ChangeRecord[] {
    const { tree, store } = this.#options;
    const changes = [...metadataRecords(this.#context, store, this.owners)];
    const writes = this.#takeData();
    // A delta is built from the store's bytes, which do not show staged overwrites until the commit.
    const has_deltas = !has_staged;
    const records = changes.concat(has_deltas ? withDeltas(this.#context, store, writes) : writes);
    // Staged bytes must be resolved by a commit, even if the directory is unchanged after all.
    if (this.#has_new_settings || (has_staged && records.length === 0)) {
      records.push({ kind: 'settings', ignore: tree.ignore.patterns });
    }
    return records;
  }

  /** Makes the committed cut the baseline of the next one. */
  #endCut(): void {
    const scanner = this.#scanner;
    for (const file of scanner.attributes.keys()) if (file.type === 'symlink') this.#proofs.noteSymlink(file);
    for (const changes of [scanner.names, scanner.attributes, scanner.unlinked]) changes.clear();
    this.#patches.committed();
    this.#context.large.committed();
    this.#context.databases.committed();
    this.costs.noteRecompared([...this.#recompared.values()].reduce((sum, bytes) => sum + bytes, 0));
    this.#recompared.clear();
    this.#is_applied = false;
    this.#proofs.committed();
    this.#auditor.repairs.clear();
    this.#cut = undefined;
    this.staged_bytes = 0;
  }

  #forget(file: LocalFile): void {
    this.#patches.drop(file.id);
    this.#check.forget(file.id);
    this.#open.forget(file);
    this.#context.silent.delete(file);
    this.#context.journals.forget(file);
    this.#context.verifier.forget(file);
  }

  /** Whether a file's stamp proves that it has `file.content`. */
  isProven(file: LocalFile): boolean {
    return this.#proofs.isProven(file);
  }

  /** Called every second. */
  poll(): void {
    const tree = this.#tree;
    this.#open.drain();
    if (this.#cut === undefined) {
      // Writes to silent files cause no event, so without this mark they would be replicated only before
      // output.
      for (const file of this.#context.silent.keys()) tree.dirty_files.add(file);
    }
    this.costs.noteOpenSet(this.#open.lasting_files, tree.watches.has_capacity);
    this.#open.probeAgain();
    this.#context.journals.poll();
    this.costs.prune();
  }

  /** See `Auditor.audit`. */
  audit(id: number): Work {
    return this.#auditor.audit(id);
  }

  /** See `Verifier.verify`. */
  verifyDatabases(): Work {
    return this.#context.verifier.verify();
  }

  close(): void {
    this.#abandon();
    this.#context.verifier.close();
    this.#context.journals.close();
    this.#access.revoke(this.#scanner.attributes);
    this.#location.close();
  }
}

function unstable(path: string): string {
  return (
    `a process other than the program changes ${abbreviatedPath(path)} faster than it can be read. ` +
    `Stop that process, run it with "paxosd exec", or add the path to --keep-ignore (${IGNORED_IS_LOST})`
  );
}
