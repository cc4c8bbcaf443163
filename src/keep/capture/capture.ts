import { fstatSync } from 'node:fs';
import { basename } from 'node:path';
import { setImmediate as turn, setTimeout as pause } from 'node:timers/promises';
import { hasCode, isDiskError } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { ATTACHMENTS_FORMAT } from '../../core/types/configuration.js';
import { KeepError } from '../common/errors.js';
import { runSlice, type Work } from '../common/work.js';
import { encodeAttached } from '../store/attached-chunks.js';
import { CutCheck } from './cut-check.js';
import { fenceRecords } from '../legacy/fence.js';
import { inodeOfDatabase, SUFFIXES } from '../store/database-layout.js';
import {
  encodeRecords,
  type Attributes,
  type ChangeRecord,
  type DataRecord,
  type FileType,
} from '../store/records.js';
import type { Store } from '../store/store.js';
import { contains, contentOf, differs, MIXED } from '../fs/compare.js';
import { Costs } from './costs.js';
import { WalDatabases } from './wal-databases.js';
import { DirectoryAccess } from './directory-access.js';
import { FileReader } from './file-reader.js';
import type { Abilities } from '../fs/file-system.js';
import { mayBecomeSharedMemory } from '../fs/ignore.js';
import { Location } from './location.js';
import { OpenFiles, PauseNeeded } from './open-files.js';
import { Patches } from './patches.js';
import {
  abbreviatedPath,
  AccessError,
  accessing,
  birthTimeOf,
  lstat,
  shown,
  stampOf,
  unreadableFile,
} from '../fs/paths.js';
import { hasBlockedThread, readMappings, stopStamp } from './program-files.js';
import { findChanged, CaptureAttempt, type Reading, type AttemptContext } from './attempt.js';
import { attributesOf, Scanner, type ScannerOptions } from './scanner.js';
import { TICK_MS } from '../fs/state-directory.js';
import type { Link, LocalFile, Tree } from '../fs/tree.js';
import type { CaptureFilter } from './capture-filter.js';

export interface CutRequest {
  /** Whether output waits for this cut. */
  readonly has_output: boolean;
  /** The processes of the program, if the node has paused them as the last result asked. */
  readonly paused?: readonly number[] | undefined;
  /** Whether to stage data without committing, because another process still serves from the directory. */
  readonly is_held: boolean;
  /** Whether the program has exited for the rest of the epoch. */
  readonly is_final?: boolean;
  /** The format of the log, which determines the records that all replicas can read. */
  readonly format?: number;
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
  /** The byte paths of the databases that the store has from `--keep FILE`, in order. */
  readonly databases: readonly string[];
  /** Present with `--keep FILE`. */
  readonly filter?: CaptureFilter | undefined;
  /** The byte path of the directory as the user named it. */
  readonly configured_path: string;
  readonly abilities: Abilities;
  /** Whether the tree is empty although the store is not, so that the local files replace the store's. */
  readonly is_replacing: boolean;
  /** Lists the processes that may belong to the program now. */
  readonly processes: () => readonly number[];
  readonly log: Log;
}

const MIB = 2 ** 20;

/** D6: the range of the window. The program waits for the log once twice the window is unsent. */
export const WINDOW_BYTES = { min: MIB / 2, max: 6 * MIB } as const;
/** A result has at most this much data, or twice the window. */
const BATCH_BYTES = 4 * MIB;
/** D6: a file that is compared again at each cut may grow by this share between two cuts. */
export const GROWTH_PER_CUT = 1 / 32;
/** The backlog is estimated from this many changed files. */
const MAX_BACKLOG_FILES = 16;

/** A request returns after this time, so that the node can confirm its epoch. */
const REQUEST_MS = 50;

/** The program is paused after this many invalid attempts (D2). */
const ATTEMPTS_BEFORE_PAUSE = 2;
/** The cut is blocked after this many invalid attempts, once they have continued this long without this growth. */
const UNSTABLE = { attempts: 5, ms: 2_000, growth_bytes: MIB / 4 };

/** A program that has not stopped is resumed after this many requests, and blocks the cut after that many. */
const REQUESTS_PER_PAUSE = 5;
const REQUESTS_BEFORE_BLOCK = 20;

const MAX_OUTSIDE_LINKS = 10;

/** The result of the reading phase of one request. `not-stopped`: the program was paused, but still runs. */
type Verdict =
  | { readonly type: 'unchanged' | 'valid' | 'unfinished' | 'not-stopped' }
  | { readonly type: 'blocked'; readonly reason: string; readonly needs_pause: boolean };

/** The state of a cut that has needed more than one check. */
interface Progress {
  /** The invalid attempts. */
  attempts: number;
  /** Since when they have continued with a stopped program, and the size of the changed file at that time. */
  unstable: { readonly since_ms: number; readonly size: number } | undefined;
  has_staged: boolean;
  /** Whether the attempts need a stopped program, and the number of requests that have waited for that in vain. */
  needs_stop: boolean;
  waits: number;
}

/**
 * Takes cuts of the directory on the primary (docs/design/replication.md). A cut repeats its
 * `CaptureAttempt` until one is valid. The store must have applied the chunks of one result before the next request.
 */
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
  readonly costs: Costs;
  #next_id: number;
  /** See `CaptureOptions`. Cleared by the first commit. */
  is_replacing: boolean;
  #running: { readonly attempt: CaptureAttempt; readonly work: Work<boolean> } | undefined;
  #cut: Progress | undefined;
  /** `paused` of the last request. */
  #paused: readonly number[] | undefined;
  /** `window_bytes` of the last request, if it allows attachments. */
  #window_bytes: number | undefined;
  /** What this cut has compared in each file that is still open for writing. */
  readonly #recompared = new Map<LocalFile, number>();
  /** The files that this cut has compared in full, and those of the previous cut. */
  #exact = new Set<LocalFile>();
  #committed = new Set<LocalFile>();
  /** Whether the store has applied the last cut. */
  #is_applied = true;
  /** The files that were read in this epoch. */
  readonly #was_read = new WeakSet<LocalFile>();
  /** The files that may have been open for writing during their last comparison. */
  readonly #had_writer = new WeakSet<LocalFile>();
  /** Whether the program has exited, and a cut has followed. */
  #is_final = false;
  readonly #outside_links = new Set<string>();
  /** The bytes staged by the cut in progress. */
  staged_bytes = 0;
  /** When the last complete cut was requested, in Unix time. A new file that is older was moved in. */
  #complete_ms = Date.now();
  #has_imports = false;
  /** D8: whether the log lacks files that may exist nowhere else, and may lack them for long. */
  has_only_copies = false;

  constructor(options: CaptureOptions) {
    const { tree, store, abilities, processes, filter, log } = options;
    const databases = new WalDatabases(tree, abilities);
    this.#options = options;
    this.#tree = tree;
    this.#check = new CutCheck(store);
    this.#next_id = store.table.next_id;
    this.is_replacing = options.is_replacing;
    this.#open = new OpenFiles(tree, abilities, databases);
    this.#location = filter?.newLocation() ?? new Location(tree, options.configured_path);
    this.#access = new DirectoryAccess(tree);
    this.costs = new Costs(log);
    this.costs.noteAbilities(tree.path, abilities);
    const scanning: ScannerOptions = {
      tree,
      newId: (link, path, type) =>
        this.#replacedAt(link, type) ?? ((type === 'file' && this.#databaseAt(path)) || this.#next_id++),
      onNewFile: (stats) =>
        (this.#has_imports ||= Number(birthTimeOf(stats)) / 1e6 < this.#complete_ms - TICK_MS),
      onOutsideLink: (path, target) => this.#noteOutsideLink(path, target),
    };
    this.#scanner = filter?.newScanner(scanning) ?? new Scanner(scanning);
    this.#context = {
      tree,
      abilities,
      databases,
      scanner: this.#scanner,
      open: this.#open,
      reader: new FileReader(store, this.#patches, this.#check),
      patches: this.#patches,
      silent: new Map(),
      readMappings: () => readMappings(processes()),
      onRead: (file, reading) => this.#note(file, reading),
    };
    if (this.#has_new_settings) tree.markSubtree(tree.root);
  }

  /** A file that replaces the store's takes its inode, so that only the differences are sent. */
  #replacedAt({ directory, name }: Link, type: FileType): number | undefined {
    const { table } = this.#options.store;
    const id = (this.is_replacing && table.child(directory.id, name)) || 0;
    return table.get(id)?.type === type && this.#tree.byId(id) === undefined ? id : undefined;
  }

  get #has_new_settings(): boolean {
    return this.#tree.ignore.key !== this.#options.store.ignore.join('\0');
  }

  /** A database of `--keep FILE` retains its inode, so that a migration does not send it again. */
  #databaseAt(path: string): number | undefined {
    const { store, databases } = this.#options;
    if (store.has_root && !this.is_replacing) return undefined;
    const [id] = databases.flatMap((database, number) =>
      SUFFIXES.flatMap((end) => (path === database + end ? (inodeOfDatabase(store, number, end) ?? []) : [])),
    );
    return id !== undefined && this.#tree.byId(id) === undefined ? id : undefined;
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
    for (const { type, stamp } of this.#tree.files) if (type === 'file') bytes += Number.parseInt(stamp, 10);
    return bytes;
  }

  get #backlog_bytes(): number {
    return 2 * (this.#window_bytes ?? WINDOW_BYTES.min);
  }

  /** D6: whether the files with unread changes have grown by more than the log should get at once. */
  get has_backlog(): boolean {
    const tree = this.#tree;
    const growthAt = (path: string | undefined, file: LocalFile | undefined): number =>
      Math.max(
        0,
        Number((path === undefined ? undefined : lstat(path))?.size ?? 0) -
          Number.parseInt(file?.stamp ?? '0', 10),
      );
    const limit = Math.max(this.#backlog_bytes, 2 * GROWTH_PER_CUT * this.costs.recompared_bytes);
    let [bytes, remaining] = [0, MAX_BACKLOG_FILES];
    for (const file of tree.dirty_files) {
      if (remaining-- <= 0) break;
      bytes += growthAt(tree.pathOf(file), file);
    }
    for (const [directory, names] of tree.dirty_names) {
      const path = tree.pathOf(directory);
      for (const name of names.keys()) {
        if (remaining-- <= 0) return bytes >= limit;
        bytes += growthAt(path && `${path}/${name}`, directory.entries?.get(name));
      }
    }
    return bytes >= limit;
  }

  /** Whether it is certain that nothing has changed since the last complete cut. May throw like `cut`. */
  isLatest(): boolean {
    this.#location.verify();
    this.#options.filter?.verifyWals();
    return this.#cut === undefined && findChanged(this.#context) === undefined;
  }

  /** If this rejects, differences may be missing from the capture, so the caller must end the epoch. */
  async cut(request: CutRequest): Promise<Cut> {
    const requested_ms = Date.now();
    this.#window_bytes = (request.format ?? 0) >= ATTACHMENTS_FORMAT ? request.window_bytes : undefined;
    if (this.#cut === undefined) {
      this.has_only_copies = this.#has_imports = false;
      this.#options.filter?.beginCut();
    }
    const cut = await this.#attempt(request).catch((error: unknown) => {
      // A name that the cut has not examined may be an import too.
      const { dirty_names, unlisted } = this.#tree;
      this.has_only_copies ||= this.#has_imports || dirty_names.size + unlisted.size > 0;
      throw error;
    });
    if (cut.outcome === 'complete') this.#complete_ms = requested_ms;
    this.has_only_copies ||= cut.outcome === 'blocked' || (this.#has_imports && cut.needs_pause);
    return { ...cut, recompared_bytes: this.costs.recompared_bytes };
  }

  /**
   * An attempt has two phases. Reading can be repeated after an error, because a name or file stays marked until it
   * has been read. The commit cannot: it consumes the differences, and a retry would find nothing to send. It is
   * therefore outside the `try`, and so is the staging of data.
   */
  async #attempt(request: CutRequest): Promise<Cut> {
    this.#settle();
    if (request.paused === undefined) this.#access.revoke(this.#scanner.attributes);
    let verdict: Verdict;
    try {
      accessing(this.#tree.path, () => this.#location.verify());
      verdict = await this.#read(request);
    } catch (error) {
      verdict = this.#recover(error);
    }
    return this.#conclude(verdict, request);
  }

  /** Decides how a cut continues after an error of its reading phase. Rethrows any that is not known to be harmless. */
  #recover(error: unknown): Verdict {
    const was_stopped = this.#running?.attempt.is_stopped === true;
    const current = this.#running?.attempt.current ?? this.#tree.root;
    this.#abandon();
    if (isDiskError(error)) throw unreadableFile(this.#tree.pathOf(current) ?? this.#tree.path, error);
    if (error instanceof PauseNeeded || this.#gainAccess(error, was_stopped)) {
      this.#progress.needs_stop = true;
      return { type: 'unfinished' };
    }
    if (!(error instanceof KeepError) || error.endsEpoch) throw error;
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
        const cut = verdict.type === 'valid' ? this.#commit(request) : this.#commitNothing();
        if (request.is_final === true && cut.chunks.length === 0) this.#proveAll();
        return cut;
      }
    }
  }

  /** Returns whether the mode of one of the node's own directories has caused the error. */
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

  get #progress(): Progress {
    return (this.#cut ??= {
      attempts: 0,
      unstable: undefined,
      has_staged: false,
      needs_stop: false,
      waits: 0,
    });
  }

  #abandon(): void {
    this.#running?.work.return(false);
    this.#running = undefined;
  }

  /** Runs attempts until one is valid, or the request must return. */
  async #read(request: CutRequest): Promise<Verdict> {
    const { has_output, paused, is_held } = request;
    const end_ms = performance.now() + REQUEST_MS;
    this.#paused = paused;
    if (paused === undefined && this.#running?.attempt.is_stopped === true) this.#abandon();
    for (;;) {
      // Only an attempt that began after the request can have missed no write that preceded it.
      const is_fresh = this.#running === undefined;
      if (this.#running === undefined) {
        let stop = this.#stampStop();
        for (; stop === undefined && this.#cut?.needs_stop === true; stop = this.#stampStop()) {
          if (paused === undefined) return { type: 'unfinished' };
          if (performance.now() > end_ms) return { type: 'not-stopped' };
          await pause(1);
        }
        this.#open.drain();
        const attempt = new CaptureAttempt(
          this.#context,
          stop === undefined
            ? undefined
            : { has_blocked_thread: hasBlockedThread(stop), isUnbroken: () => stop === this.#stampStop() },
        );
        this.#running = { attempt, work: attempt.run(has_output || this.#cut !== undefined) };
      }
      const { attempt, work } = this.#running;
      const has_changes = await this.#advance(attempt, work, request, end_ms);
      if (has_changes === undefined) return { type: 'unfinished' };
      if (!has_changes && this.#cut === undefined) {
        this.#running = undefined;
        return { type: 'unchanged' };
      }
      const changed = attempt.validate(is_fresh);
      this.#running = undefined;
      if (is_held) return { type: 'blocked', reason: '', needs_pause: false };
      if (changed === undefined) return { type: 'valid' };
      if (this.#isUnstable(changed, attempt)) {
        return { type: 'blocked', reason: unstable(this.#tree.pathOf(changed) ?? ''), needs_pause: true };
      }
      const needs_pause = this.#progress.attempts >= ATTEMPTS_BEFORE_PAUSE && paused === undefined;
      if (needs_pause || performance.now() > end_ms) return { type: 'unfinished' };
    }
  }

  #stampStop(): string | undefined {
    return this.#paused && stopStamp(this.#paused);
  }

  /** Counts an invalid attempt. A file that another process is copying in makes progress, and blocks nothing. */
  #isUnstable({ stamp }: LocalFile, { is_stopped }: CaptureAttempt): boolean {
    const cut = this.#progress;
    const [now_ms, size] = [performance.now(), Number.parseInt(stamp, 10)];
    if (++cut.attempts >= UNSTABLE.attempts) cut.needs_stop = true;
    if (!is_stopped) return false;
    if (cut.unstable === undefined || size > cut.unstable.size + UNSTABLE.growth_bytes) {
      cut.unstable = { since_ms: now_ms, size };
    }
    return cut.attempts >= UNSTABLE.attempts && now_ms - cut.unstable.since_ms > UNSTABLE.ms;
  }

  /** A parent that waits for its stopped child in `vfork` can keep its other threads from stopping. */
  async #retryPause(): Promise<Cut> {
    const waits = ++this.#progress.waits;
    if (waits >= REQUESTS_BEFORE_BLOCK) {
      return this.#block("cannot pause the program to read its files. Run the node as the program's user");
    }
    return { ...this.#partial(), needs_pause: waits % REQUESTS_PER_PAUSE !== 0 };
  }

  /** Returns the result of an attempt, or undefined if the cut must continue in the next request. */
  async #advance(
    attempt: CaptureAttempt,
    work: Work<boolean>,
    { paused, is_held }: CutRequest,
    end_ms: number,
  ): Promise<boolean | undefined> {
    const { reader } = this.#context;
    const isFull = (): boolean => this.#patches.bytes >= Math.max(BATCH_BYTES, this.#backlog_bytes);
    for (const before = reader.bytes; ;) {
      const result = runSlice(work, isFull);
      if (result.done === true) return result.value;
      // Other requests must find the cut in progress.
      const cut = this.#progress;
      if (isFull() || performance.now() > end_ms) return undefined;
      await turn();
      // A large file that is being written would be compared in vain.
      const is_futile = attempt.current !== undefined && this.#tree.dirty_files.has(attempt.current);
      if (!is_futile || paused !== undefined || is_held || reader.bytes - before < BATCH_BYTES) continue;
      cut.attempts += ATTEMPTS_BEFORE_PAUSE;
      this.#abandon();
      return undefined;
    }
  }

  #note(file: LocalFile, { stats, is_full, bytes }: Reading): void {
    const path = this.#tree.pathOf(file) ?? '';
    const silent = this.#context.silent.get(file);
    this.#scanner.attributes.set(file, attributesOf('file', stats));
    this.#was_read.add(file);
    this.#is_final = false;
    if (is_full && silent === undefined) this.#exact.add(file);
    else this.#exact.delete(file);
    if (this.#open.mayHaveWriter(file)) {
      this.#recompared.set(file, bytes);
      this.#had_writer.add(file);
    } else if (is_full) this.#had_writer.delete(file);
    if (is_full && !mayBecomeSharedMemory(basename(path))) this.costs.note(path, bytes, silent);
    else this.costs.clear(path);
  }

  async #block(reason: string): Promise<Cut> {
    const { chunks } = this.#partial();
    this.#access.revoke(this.#scanner.attributes);
    await pause(REQUEST_MS);
    return { outcome: 'blocked', chunks, needs_pause: false, reason };
  }

  /** D5: staged data takes effect only with the commit. */
  #partial(): Cut {
    const cut = this.#progress;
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

  /** Replaces the writes to each WAL by a delta. */
  #withDeltas(writes: DataRecord[]): ChangeRecord[] {
    const deltas: ChangeRecord[] = [];
    for (const [file, { size }] of this.#scanner.attributes) {
      const database = this.#context.databases.of(file);
      const own = database?.wal === file ? writes.filter(({ id }) => id === file.id) : [];
      const delta =
        own.length > 0 &&
        database?.delta.encode(this.#options.store, own, size, database.main.id, (bytes, offset) =>
          contains(this.#tree.pathOf(file) ?? '', bytes, offset),
        );
      if (!delta) continue;
      deltas.push(delta);
      writes = writes.filter(({ id }) => id !== file.id);
    }
    return deltas.concat(writes);
  }

  #takeData(): DataRecord[] {
    return this.#patches.take((id) => this.#options.store.table.get(id)?.size ?? 0);
  }

  #commitNothing(): Cut {
    this.#options.filter?.endCut(() => false);
    const { names, attributes } = this.#scanner;
    assertInvariant(names.size + attributes.size === 0, 'an empty cut leaves no change behind');
    this.#check.verifyCommit([]);
    return { outcome: 'complete', chunks: [], needs_pause: false };
  }

  #commit({ format = 0 }: CutRequest): Cut {
    const [tree, scanner] = [this.#tree, this.#scanner];
    const { filter, store } = this.#options;
    filter?.endCut((file) => this.#isWritten(file));
    this.#access.revokeUnnoticed(scanner.attributes);
    for (const file of scanner.unlinked) {
      if (tree.relativePath(file) === undefined) tree.forget(file, (gone) => this.#forget(gone));
    }
    const has_staged = this.#cut?.has_staged === true;
    const needs_pause = has_staged || this.#patches.bytes >= this.#backlog_bytes;
    if (this.is_replacing) this.#dropOtherNames();
    const changes = [...this.#records()];
    // A delta is built from the store's bytes, which lack the spooled writes.
    const has_deltas = format >= ATTACHMENTS_FORMAT && !has_staged;
    const records = changes.concat(has_deltas ? this.#withDeltas(this.#takeData()) : this.#takeData());
    if (filter?.needs_fence === true && !store.has_root) records.push(...fenceRecords(() => this.#next_id++));
    // Staged bytes must be resolved by a commit, even if the directory is unchanged after all.
    if (this.#has_new_settings || (has_staged && records.length === 0)) {
      records.push({ kind: 'settings', ignore: tree.ignore.patterns });
    }
    this.#check.verifyCommit(records);
    for (const file of scanner.attributes.keys()) if (file.type === 'symlink') this.#exact.add(file);
    for (const changes of [scanner.names, scanner.attributes, scanner.unlinked]) changes.clear();
    this.#patches.committed();
    this.#context.databases.committed();
    this.costs.noteRecompared([...this.#recompared.values()].reduce((sum, bytes) => sum + bytes, 0));
    this.#recompared.clear();
    this.#is_applied = false;
    [this.#committed, this.#exact] = [this.#exact, new Set()];
    this.#cut = undefined;
    this.staged_bytes = 0;
    const chunks = this.#encode(records);
    assertInvariant(
      chunks.length > 0 || (records.length === 0 && !has_staged),
      'a cut with changes has a chunk that commits them',
    );
    return { outcome: 'complete', chunks, needs_pause };
  }

  /** Whether this cut changes the contents of a file. */
  #isWritten(file: LocalFile): boolean {
    const stored = this.#options.store.table.get(file.id)?.size;
    return (
      this.#patches.hasPending(file.id) || (this.#scanner.attributes.get(file)?.size ?? stored) !== stored
    );
  }

  /** Adds the store's names to the changed ones, so that those without a local file are removed. */
  #dropOtherNames(): void {
    const { names } = this.#scanner;
    for (const file of this.#tree.files) {
      const stored = this.#options.store.table.get(file.id)?.entries;
      if (stored !== undefined) names.set(file, new Set([...stored.keys(), ...(names.get(file) ?? [])]));
    }
    this.is_replacing = false;
  }

  #forget(file: LocalFile): void {
    this.#patches.drop(file.id);
    this.#check.forget(file.id);
    this.#open.forget(file);
    this.#context.silent.delete(file);
  }

  *#records(): Generator<ChangeRecord> {
    const [tree, { table }] = [this.#tree, this.#options.store];
    for (const [file, attributes] of this.#scanner.attributes) {
      const is_changed = this.#patches.hasPending(file.id) || !areEqual(attributes, table.get(file.id));
      if (tree.has(file) && is_changed) yield { kind: 'inode', id: file.id, ...attributes };
    }
    for (const [directory, names] of this.#scanner.names) {
      for (const name of names) {
        // A deleted directory has no entries. Its names still matter for a directory that was moved out of it.
        const id = directory.entries?.get(name)?.id ?? 0;
        if (id !== (table.child(directory.id, name) ?? 0)) {
          yield { kind: 'name', parent: directory.id, name, id };
        }
      }
    }
  }

  /** Notes which files equal the store, now that it has applied the last cut. */
  #settle(): void {
    for (const file of this.#committed) {
      const inode = this.#options.store.table.get(file.id);
      file.content = inode && contentOf(file.id, inode);
    }
    this.#committed.clear();
    this.#is_applied = true;
  }

  /** The log has every write of the program, so after a switchover no file needs to be retained (D8). */
  #proveAll(): void {
    this.#is_final = true;
    for (const file of this.#tree.files) if (this.#was_read.has(file)) file.content ??= MIXED;
  }

  /** Whether a node's stamp proves that it has `file.content`. */
  isProven(file: LocalFile): boolean {
    return (this.#is_final || this.#open.isSettled(file)) && !this.#tree.dirty_files.has(file);
  }

  /** Called every second. */
  poll(): void {
    const tree = this.#tree;
    this.#open.drain();
    for (const file of this.#cut === undefined ? this.#context.silent.keys() : []) {
      // Otherwise only output would cause their replication.
      tree.dirty_files.add(file);
    }
    this.costs.noteOpenSet(this.#open.lasting_files, tree.watches.has_capacity);
    this.#open.probeAgain();
    this.costs.prune();
  }

  /**
   * D10: compares one file with the store, whose contents were just verified. Throws a KeepError that ends the epoch
   * if the file is damaged, so that it is restored instead of replicated.
   */
  *audit(id: number): Work {
    const tree = this.#tree;
    const file = tree.byId(id);
    const path = file && tree.pathOf(file);
    if (file === undefined || path === undefined) return;
    // The program may have renamed a directory, so that the path leads to another file or to none.
    const opened = { is_node: false };
    const isComparable = (fd: number): boolean => {
      opened.is_node ||= file.is(fstatSync(fd, { bigint: true }));
      return opened.is_node && this.#isQuiet(file);
    };
    try {
      if (!(yield* differs(path, this.#options.store, id, isComparable))) return;
    } catch (error) {
      if (!isDiskError(error)) throw error;
      throw unreadableFile(path, error);
    }
    // Only the frames of a WAL are replicated, not the leftovers behind them.
    if (this.#context.databases.of(file)?.wal === file) return;
    const found =
      opened.is_node && this.#isQuiet(file) && this.#open.isSettled(file) ? tree.locate(file) : undefined;
    if (found !== undefined && stampOf(found.stats) === file.stamp) {
      // Only a writer that was already there at the last comparison can write without changing the stamp (D11).
      if (!this.#had_writer.has(file)) {
        this.has_only_copies = true;
        const text = `${shown(path)} is damaged: it differs from the replica, although it was not written. Check the disk of this node`;
        throw new KeepError('damaged', text);
      }
      this.#options.log('error', 'keep-unprotected', unnoticed(path));
    }
    this.#context.databases.forget(file);
    tree.dirty_files.add(file);
  }

  /** Whether the store should have all changes of a file. */
  #isQuiet(file: LocalFile): boolean {
    if (this.#cut !== undefined || !this.#is_applied) return false;
    this.#open.drain();
    return !this.#tree.dirty_files.has(file) && !this.#context.silent.has(file);
  }

  close(): void {
    this.#abandon();
    this.#access.revoke(this.#scanner.attributes);
    this.#location.close();
    this.#options.filter?.close();
  }
}

function areEqual(a: Attributes, b: Attributes | undefined): boolean {
  return a.mode === b?.mode && a.size === b.size && a.mtime_ms === b.mtime_ms && a.target === b.target;
}

function unstable(path: string): string {
  return `a process other than the program changes ${abbreviatedPath(path)} faster than it can be read. Stop that process, run it with "paxosd exec", or add the path to --keep-ignore`;
}

function unnoticed(path: string): string {
  return `${shown(path)} has changed unnoticed, and is replicated only now. Run every process that writes to it with "paxosd exec", and change an open SQLite database only through SQLite`;
}
