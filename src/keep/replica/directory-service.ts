/**
 * Executes the node's requests (`control.ts`) in the replica process, which owns the store and watches the
 * program's files. Changes flow in one direction at a time: on a replica from the store to the files, and on
 * the primary from the files to the log. A `Session` is one period of watching the files:
 *
 *     no session ── follow ──► CheckoutScheduler ── promote ──► Capture ── next epoch, or release ──► no session
 *
 * A promotion retains the session's `Tree`, its record of which local files equal the store, so that a
 * failover need not read the whole directory. The first primary has no scheduler, because its files are to
 * fill the store. When a session ends, the files that are proven equal are remembered for the next one as the
 * known files.
 *
 * Invariants:
 *
 * - If a session had a scheduler, the capture starts only after the files equal the store, and while the
 *   replica is still in the epoch of the promotion.
 * - A cut compares the files with the store, so it starts only when the store has all chunks of the previous
 *   cuts.
 * - After a cut has failed, every later cut of the epoch fails too, so no further output is released.
 * - The directory marker lets a later checkout discard the files that changed while they were watched. It
 *   must not cover a file that may be the user's only copy, such as any file before the first commit.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { CopyProgress } from '../../cluster/program/program-status.js';
import { describeError, hasCode } from '../../common/errors.js';
import type { Log } from '../../common/logging.js';
import { assertInvariant } from '../../core/state/invariants.js';
import { KeepError } from '../common/errors.js';
import { runSliced, type Work } from '../common/work.js';
import { Capture, type Cut, type CutRequest } from '../capture/capture.js';
import { Displaced } from '../checkout/displaced.js';
import { FileUsers } from '../checkout/file-users.js';
import { NO_ABILITIES, testFileSystem, type Abilities } from '../fs/file-system.js';
import { CheckoutScheduler } from '../checkout/scheduler.js';
import { Owners } from '../fs/owners.js';
import { ctimeOf, isWithin, stampOf, toBytePath } from '../fs/paths.js';
import { ProgramProcesses } from '../capture/program-processes.js';
import { reclaimSpace } from './reclaim-space.js';
import {
  addKnownFiles,
  loadKnownFiles,
  resetState,
  revokeKnownFiles,
  saveKnownFiles,
  type KnownFiles,
} from '../fs/state-directory.js';
import { Tree, type LocalFile } from '../fs/tree.js';
import { isLegacyMarker } from '../legacy/directory-marker.js';
import { databaseCount } from '../legacy/database-layout.js';
import { DamagedReplicaError } from '../store/contents.js';
import type { Commit, Store } from '../store/store.js';
import type { DirectorySettings, DirectoryStatus, Methods, Notice } from './control.js';
import type { Replica, ReplicaListener } from './replica.js';
import { MIXED } from '../fs/compare.js';
import { MarkerWriter, readDirectoryMarker } from '../fs/directory-marker.js';
import { Checkout, type CheckoutOptions } from '../checkout/checkout.js';
import { WORK } from '../common/reserved-names.js';
import { IgnoreRules } from '../fs/ignore.js';
import { ROOT } from '../store/inode-table.js';

export interface DirectoryServiceOptions {
  readonly replica: Replica;
  /** The node's process, whose descendants include the program. */
  readonly node_pid: number;
  readonly notify: (notice: Notice) => void;
  readonly onDamaged: (error: DamagedReplicaError) => void;
}

/** The use of the directory, first by a scheduler and after a promotion by a capture. */
interface Session {
  readonly settings: DirectorySettings;
  readonly tree: Tree;
  readonly marker: MarkerWriter;
  readonly displaced: Displaced;
  readonly users: FileUsers;
  readonly owners: Owners;
  role: Role;
  /** When the known files were last saved, in Unix time, and whether any has changed since. */
  saved_ms: number;
  is_unsaved: boolean;
  /** The known files that last changed before this time are durable. */
  flushed_ms: number;
  saving: Promise<void> | undefined;
}

type Role =
  | { readonly name: 'replica'; readonly scheduler: CheckoutScheduler }
  /** A promotion is in progress, and the local files are to fill the store. */
  | { readonly name: 'source' }
  | Primary;

interface Primary {
  readonly name: 'primary';
  readonly epoch: number;
  readonly capture: Capture;
  readonly processes: ProgramProcesses;
  /** The number of chunks handed to the node. */
  chunks: number;
  /** When the last complete cut was requested, in Unix time. */
  complete_ms: number;
  /** The events since the last cut. */
  events: number;
  /** Whether the node may skip its polls until it is notified of an event. */
  is_idle: boolean;
  /** Runs for a while after each estimate of the backlog. */
  backlog_timer: NodeJS.Timeout | undefined;
  failure: Error | undefined;
}

/** A directory up to this size is verified completely before its promotion. */
const MAX_VERIFIED = { bytes: 32 * 2 ** 20, files: 500 };

/** After this many events, a cut starts without waiting for output or a timer. */
const BUSY_EVENTS = 32;
const BACKLOG_CHECK_MS = 2;

/** The known files are saved at most this often, and less often in a large directory. */
const SAVE_MS = 30_000;
const SAVE_MS_PER_FILE = 3;
/** The resolution of file timestamps is at most this. */
const TIMESTAMP_MS = 2_000;

/**
 * How long a cut waits for the local replica to apply the previous one before it returns without progress.
 */
const APPLY_MS = 50;
const APPLYING = 'the replica process is saving a snapshot or applying earlier changes';

/** How long a promotion waits for another process to end its write transaction. */
const CLOSE_MS = 3_000;
const CLOSE_RETRY_MS = 20;

/**
 * How long a stopping replica may write its files. The node needs the rest of its time to save their state.
 */
const FINISH_MS = 3_000;

export class DirectoryService implements Methods, ReplicaListener {
  readonly #options: DirectoryServiceOptions;
  readonly #log: Log;
  #session: Session | undefined;
  /** The session of an epoch that has ended, until the node releases it. */
  #ended: Session | undefined;
  /** The proven files of the last session. */
  #known: KnownFiles = new Map();
  /** See `Tree.unflushable`. All sessions share it. */
  readonly #unflushable = new Set<string>();
  #promotions = 0;
  #onApplied: (() => void) | undefined;

  constructor(options: DirectoryServiceOptions) {
    this.#options = options;
    this.#log = (level, code, text) => options.notify({ type: 'log', level, code, text });
    options.replica.listener = this;
  }

  onApplied(commit: Commit | undefined): void {
    const session = this.#session;
    if (session !== undefined && this.#isOver(session)) this.#close();
    else if (session !== undefined && commit !== undefined) {
      session.marker.entry = this.#options.replica.store.contents.entry;
      session.is_unsaved = true;
      if (session.role.name === 'replica') this.#followCommit(session, session.role.scheduler, commit);
      else session.marker.report({ type: 'commit-applied' });
    }
    this.#onApplied?.();
  }

  #followCommit({ settings, tree }: Session, scheduler: CheckoutScheduler, commit: Commit): void {
    if (commit.has_settings) tree.ignore = rulesOf(settings, this.#options.replica.store.ignore);
    scheduler.onCommit(commit);
  }

  #isOver({ role }: Session): boolean {
    switch (role.name) {
      case 'replica':
        return !this.#is_in_store;
      case 'source':
        return false;
      case 'primary':
        return role.epoch !== this.#options.replica.epochs.epoch;
    }
  }

  /** Whether the store has the directory. Until then, the local files may be the user's only copy. */
  get #is_in_store(): boolean {
    return hasDirectory(this.#options.replica.store);
  }

  onReload(): void {
    this.#close();
  }

  /**
   * A disk can damage data without any event. This checks one stored file against its checksum and its local
   * copy (D10).
   */
  *#scrub(id: number, onUnverified: (error: unknown) => void): Work {
    yield* this.#options.replica.store.contents.verify(id);
    const primary = primaryOf(this.#session);
    const scheduler = schedulerOf(this.#session);
    try {
      yield* primary?.capture.audit(id) ?? scheduler?.checkout.audit(id) ?? [];
      scheduler?.schedule();
    } catch (error) {
      if (error instanceof DamagedReplicaError) throw error;
      // The program may give a file a mode that denies reading.
      if (hasCode(error, 'EACCES')) return;
      if (error instanceof KeepError && primary !== undefined) this.#fail(primary, error);
      else onUnverified(error);
    }
  }

  async #guard<T>(work: Promise<T>): Promise<T> {
    try {
      return await work;
    } catch (error) {
      if (error instanceof DamagedReplicaError) this.#options.onDamaged(error);
      throw error;
    }
  }

  follow(settings: DirectorySettings): Promise<true> {
    return new Promise((resolve) => {
      if (this.#is_in_store) this.#open(settings);
      resolve(true);
    });
  }

  /** Resolves when a replica's directory equals its store. */
  async settle(): Promise<void> {
    await schedulerOf(this.#session)?.settle();
  }

  /** Returns a session that follows the store, or one with an empty tree whose files the store is to get. */
  #open(settings: DirectorySettings): Session {
    const present = this.#session;
    // A promotion that has failed leaves its scheduler stopped.
    const is_following = present !== undefined && schedulerOf(present)?.is_stopped === false;
    if (is_following && isInPlace(present, settings)) return present;
    this.#close();
    this.#ended = undefined;
    this.#options.replica.finish();
    mkdirSync(settings.path, { recursive: true });
    const tree = new Tree(toBytePath(settings.path), rulesOf(settings, this.#options.replica.store.ignore));
    tree.unflushable = this.#unflushable;
    try {
      this.#session = this.#newSession(settings, tree);
      return this.#session;
    } catch (error) {
      // The node retries every second, and a user has few inotify queues.
      tree.close();
      throw error;
    }
  }

  #newSession(settings: DirectorySettings, tree: Tree): Session {
    const { state_path, journal, entry } = settings;
    const last = readDirectoryMarker(state_path);
    // The saved state allows files to be reused or discarded unread, so it is dropped unless it can be
    // trusted.
    const is_own = settings.is_own && !isLegacyMarker(last);
    if (!is_own) resetState(state_path);
    const found = readDirectoryMarker(state_path);
    const earlier = found?.top === tree.identity ? found : undefined;
    const marker = new MarkerWriter(state_path, tree, { journal, entry }, earlier);
    const known = is_own ? this.#known : new Map<string, string>();
    this.#known = new Map();
    if (is_own) loadKnownFiles(known, state_path);
    const displaced = new Displaced(state_path, tree, earlier, this.#log);
    const users = new FileUsers({
      tree,
      state_path,
      isReplicated: (path) => isReplicated(tree, path),
      log: this.#log,
    });
    const owners = new Owners(this.#options.replica.store.table, tree.path, this.#log);
    const parts = { tree, marker, displaced, users, owners };
    const role: Role = this.#is_in_store
      ? { name: 'replica', scheduler: this.#newScheduler(settings, { ...parts, known }) }
      : { name: 'source' };
    const unsaved = { saved_ms: 0, flushed_ms: 0, is_unsaved: true, saving: undefined };
    return { settings, role, ...parts, ...unsaved };
  }

  #newScheduler(
    settings: DirectorySettings,
    parts: Omit<CheckoutOptions, 'work_path' | 'store' | 'log'> & { readonly marker: MarkerWriter },
  ): CheckoutScheduler {
    const { replica, onDamaged } = this.#options;
    const work_path = toBytePath(join(settings.state_path, WORK));
    return new CheckoutScheduler({
      ...parts,
      checkout: new Checkout({ ...parts, work_path, store: replica.store, log: this.#log }),
      finishEntry: () => replica.finish(),
      onDamaged,
      onFull: () => reclaimSpace(settings, replica.store.table, true, this.#log),
    });
  }

  /**
   * Returns a session whose files are ready for the program, or undefined if the replica has left the epoch.
   */
  async #checkOut(settings: DirectorySettings & { readonly epoch: number }): Promise<Session | undefined> {
    const { replica } = this.#options;
    const end_ms = performance.now() + CLOSE_MS;
    while (replica.epochs.epoch === settings.epoch) {
      const session = this.#open(settings);
      const scheduler = schedulerOf(session);
      const obstacle = scheduler === undefined ? whyNotSource(replica) : whyHidden(replica.store, settings);
      if (obstacle !== undefined) throw new Error(obstacle);
      session.displaced.is_promoting = true;
      try {
        if (scheduler !== undefined) await this.#prepare();
        if (replica.epochs.epoch !== settings.epoch || session !== this.#session || primaryOf(session)) break;
        session.users.requireLocks();
        scheduler?.checkout.restrict();
        scheduler?.stop();
        return session;
      } catch (error) {
        if (error instanceof DamagedReplicaError) this.#options.onDamaged(error);
        if (!(error instanceof KeepError) || error.code !== 'in-use' || performance.now() > end_ms) {
          throw error;
        }
      } finally {
        session.displaced.is_promoting = false;
      }
      await pause(CLOSE_RETRY_MS);
    }
    return undefined;
  }

  async promote(settings: DirectorySettings & { readonly epoch: number }): Promise<boolean> {
    const { replica } = this.#options;
    const session = await this.#checkOut(settings);
    if (session === undefined || session !== this.#session || replica.epochs.epoch !== settings.epoch) {
      return false;
    }
    this.#startCapture(session, settings);
    return true;
  }

  #startCapture(session: Session, settings: DirectorySettings & { readonly epoch: number }): void {
    const { replica } = this.#options;
    const { epoch } = settings;
    const { tree, marker } = session;
    const is_source = session.role.name === 'source';
    this.#promotions++;
    revokeKnownFiles(settings.state_path);
    tree.ignore = rulesOf(settings, settings.ignore);
    const processes = new ProgramProcesses(this.#options.node_pid, settings.configured_path);
    const capture = new Capture({
      tree,
      store: replica.store,
      configured_path: toBytePath(settings.configured_path),
      aliases: settings.aliases,
      abilities: this.#testFileSystem(settings),
      owners: session.owners,
      processes: () => processes.list(),
      log: this.#log,
    });
    const primary: Primary = {
      name: 'primary',
      epoch,
      capture,
      processes,
      chunks: 0,
      complete_ms: 0,
      events: 0,
      is_idle: false,
      backlog_timer: undefined,
      failure: undefined,
    };
    session.role = primary;
    tree.onEvent = (kind) => {
      // Until the first commit, every file in the directory is the user's only copy.
      if (!is_source || this.#is_in_store) marker.report({ type: 'activity' });
      if (kind === 'change') this.#noteChange(session, primary);
      if (kind !== 'ignored') this.#noteEvent(primary);
    };
  }

  #noteChange({ marker }: Session, primary: Primary): void {
    try {
      marker.report({ type: 'file-changed' });
    } catch (error) {
      this.#fail(primary, error);
    }
  }

  pause({ is_paused }: Parameters<Methods['pause']>[0]): Promise<true> {
    return new Promise((resolve) => {
      const session = this.#session;
      if (session?.role.name === 'primary') {
        // The queued events precede this request.
        session.tree.watches.drain();
        session.marker.report({ type: is_paused ? 'paused' : 'resumed' });
      }
      resolve(true);
    });
  }

  /** A program can write far more than a batch while one is read, so it is paused before the cut begins. */
  #noteEvent(primary: Primary): void {
    const { notify } = this.#options;
    if (primary.events === 0 && primary.is_idle) notify({ type: 'changed' });
    primary.events++;
    if (primary.events === BUSY_EVENTS) notify({ type: 'busy', has_backlog: false });
    if (primary.backlog_timer === undefined) this.#checkBacklog(primary);
  }

  /** A new file grows without events until a cut has found it, so it is checked repeatedly. */
  #checkBacklog(primary: Primary): void {
    primary.backlog_timer = setTimeout(() => {
      primary.backlog_timer = undefined;
      const session = this.#session;
      const is_new = session?.role === primary && primary.events > 0 && session.tree.dirty_names.size > 0;
      if (is_new) this.#checkBacklog(primary);
    }, BACKLOG_CHECK_MS).unref();
    try {
      if (primary.capture.has_backlog) this.#options.notify({ type: 'busy', has_backlog: true });
    } catch {
      // A path is inaccessible, which the next cut reports.
    }
  }

  /**
   * The capture's shortcuts need working timestamps and leases. If their test fails, it relies on neither
   * (D13).
   */
  #testFileSystem({ path, state_path }: DirectorySettings): Abilities {
    try {
      return testFileSystem(state_path);
    } catch (error) {
      this.#log('warn', 'keep-costly', `cannot test the file system of ${path}: ${describeError(error)}`);
      return NO_ABILITIES;
    }
  }

  /**
   * Completes the checkout for a promotion. A file without a watch may have changed unnoticed, so it is
   * examined too.
   */
  async #prepare(): Promise<void> {
    const { store } = this.#options.replica;
    const tree = this.#session?.tree;
    for (const file of tree?.unwatchedFiles() ?? []) {
      tree?.dirty_files.add(file);
      this.#session?.users.noteOpened(file);
    }
    await this.settle();
    if (store.bytes > MAX_VERIFIED.bytes || store.table.size > MAX_VERIFIED.files) return;
    await runSliced(
      this.scrubAll((error) => {
        throw error;
      }),
    );
    await this.settle();
  }

  /** `onUnverified` receives the errors that do not show whether a file is damaged, such as EMFILE. */
  *scrubAll(onUnverified = (error: unknown): void => this.#logUnverified(error)): Work {
    for (const [id] of this.#options.replica.store.contents.all()) yield* this.#scrub(id, onUnverified);
  }

  /** On the primary, checks the databases that were compared only in part (D17). */
  *verifyDatabases(): Work {
    try {
      yield* primaryOf(this.#session)?.capture.verifyDatabases() ?? [];
    } catch (error) {
      if (error instanceof DamagedReplicaError) throw error;
      if (!hasCode(error, 'EACCES')) this.#logUnverified(error);
    }
  }

  #logUnverified(error: unknown): void {
    this.#log(
      'warn',
      'keep-failed',
      `cannot verify a replicated file: ${describeError(error)}. The next scrub retries`,
    );
  }

  get #primary(): Primary {
    const primary = primaryOf(this.#session);
    if (primary === undefined) throw new Error('the replica process has left the epoch or was restarted');
    if (primary.failure !== undefined) throw primary.failure;
    return primary;
  }

  async cut(request: CutRequest): Promise<Cut> {
    const { replica } = this.#options;
    replica.finish();
    if (replica.epochs.no < this.#primary.chunks) {
      await Promise.race([new Promise<void>((resolve) => (this.#onApplied = resolve)), pause(APPLY_MS)]);
      this.#onApplied = undefined;
      replica.finish();
    }
    const primary = this.#primary;
    if (replica.epochs.no < primary.chunks) {
      return { outcome: 'partial', chunks: [], needs_pause: request.paused !== undefined, reason: APPLYING };
    }
    assertInvariant(replica.epochs.no === primary.chunks, 'the store has exactly the chunks of this capture');
    if (primary.complete_ms > 0) {
      this.#session?.marker.report({ type: 'cut-replicated', requested_ms: primary.complete_ms });
    }
    const requested_ms = Date.now();
    primary.events = 0;
    primary.is_idle = !request.has_output;
    const cut = await this.#guard(primary.capture.cut(request)).catch((error: unknown) => {
      throw this.#fail(primary, error);
    });
    if (primary !== this.#primary) throw new Error('the epoch has ended');
    primary.chunks += cut.chunks.length;
    if (cut.outcome === 'complete') primary.complete_ms = requested_ms;
    const session = this.#session;
    if (session && this.#is_in_store) {
      session.marker.report({ type: primary.capture.has_only_copies ? 'only-copies' : 'no-only-copies' });
    }
    return cut;
  }

  /** Rejects all further requests of the epoch, so that no more output is released. Returns the reason. */
  #fail(primary: Primary, error: unknown): Error {
    const session = this.#session;
    if (session?.role !== primary) return new Error('the epoch has ended');
    const text = `cannot replicate ${session.settings.configured_path}: ${describeError(error)}`;
    primary.failure ??= error instanceof KeepError ? error : new Error(text, { cause: error });
    if (primary.capture.has_only_copies && this.#is_in_store) {
      session.marker.report({ type: 'only-copies' });
    }
    return primary.failure;
  }

  setPatterns({ ignore }: Parameters<Methods['setPatterns']>[0]): Promise<true> {
    return new Promise((resolve) => {
      const session = this.#session;
      const rules = session && rulesOf(session.settings, ignore);
      if (session?.role.name === 'primary' && rules !== undefined) {
        session.role.capture.next_rules = rules;
        this.#noteEvent(session.role);
      }
      resolve(true);
    });
  }

  isLatest(): Promise<boolean> {
    try {
      return Promise.resolve(this.#primary.capture.isLatest());
    } catch {
      // The next cut reports the cause.
      return Promise.resolve(false);
    }
  }

  status(request: Parameters<Methods['status']>[0]): Promise<DirectoryStatus> {
    return new Promise((resolve) => {
      const session = this.#session;
      if (session !== undefined) this.#maintain(session, request);
      resolve(this.#statusOf(session));
    });
  }

  /**
   * The periodic work of a session. The node requests the status every one to five seconds, so this needs no
   * timer.
   */
  #maintain(session: Session, { pids, entry, is_serving }: Parameters<Methods['status']>[0]): void {
    const { store } = this.#options.replica;
    const { settings, tree, marker } = session;
    const primary = primaryOf(session);
    marker.entry = Math.max(entry, store.contents.entry);
    if (primary !== undefined && this.#is_in_store && pids.length > 0) {
      marker.report({ type: 'program-running' });
    }
    reclaimSpace(settings, store.table, false, this.#log);
    const interval_ms = Math.max(SAVE_MS, tree.size * SAVE_MS_PER_FILE);
    if (primary === undefined && Date.now() - session.saved_ms > interval_ms) void this.#save(session);
    tree.watches.readLimit();
    this.#pollRetired(session);
    if (primary !== undefined && is_serving === true) primary.capture.owners.has_served = true;
    primary?.processes.poll(pids);
    primary?.capture.poll();
  }

  #pollRetired({ users }: Session): void {
    try {
      users.retired.releaseUnused();
      users.requireLocks();
    } catch (error) {
      // The next poll retries, and a promotion reports the error.
      this.#log('debug', 'keep-in-use', describeError(error));
    }
  }

  #statusOf(session: Session | undefined): DirectoryStatus {
    const { store } = this.#options.replica;
    const tree = session?.tree;
    const scheduler = schedulerOf(session);
    const primary = primaryOf(session);
    return {
      files: Math.max(0, store.table.size - 1),
      bytes: store.bytes,
      ignore: store.ignore,
      watches: tree?.watches.size ?? 0,
      max_watches: tree?.watches.limit ?? null,
      is_ready: primary !== undefined || scheduler?.is_ready === true,
      problem:
        scheduler &&
        (scheduler.problem ?? (session && whyHidden(this.#options.replica.store, session.settings))),
      is_conflict: scheduler?.is_conflict,
      lacks_owners: session?.owners.is_flattened,
      in_use: session?.users.retired.notes ?? [],
      costly: primary?.capture.costs.warnings ?? [],
      staged_bytes: primary?.capture.staged_bytes ?? 0,
      copy: session && copyProgress(session, store),
    };
  }

  /** Saves the known files. The program must not be running: see `revokeKnownFiles`. */
  #save(session: Session): Promise<void> {
    const is_possible = this.#is_in_store && schedulerOf(session)?.is_ready !== false;
    if (session.is_unsaved && is_possible) {
      session.saving ??= this.#saveNow(session).finally(() => (session.saving = undefined));
    }
    return session.saving ?? Promise.resolve();
  }

  async #saveNow(session: Session): Promise<void> {
    const { settings, tree } = session;
    const now_ms = Date.now();
    const promotions = this.#promotions;
    const isRevoked = (): boolean =>
      promotions !== this.#promotions || this.#session?.role.name === 'primary';
    session.is_unsaved = false;
    session.saved_ms = now_ms;
    try {
      await saveKnownFiles(
        settings.state_path,
        tree,
        (file) => maySave(session, file),
        session.flushed_ms,
        isRevoked,
      );
      session.flushed_ms = now_ms - 2 * TIMESTAMP_MS;
    } catch (error) {
      session.is_unsaved = true;
      const text = `cannot save the state of ${settings.path}: ${describeError(error)}`;
      if ((error as NodeJS.ErrnoException).syscall === 'fsync') {
        this.#replaceUnflushed(
          session,
          new KeepError('damaged', `${text}. Check the disk`, { cause: error }),
        );
      } else {
        this.#log('debug', 'keep-failed', text);
      }
    }
  }

  /**
   * After a failed flush, any file that a session has changed since its last one may lack acknowledged
   * writes.
   */
  #replaceUnflushed({ tree, flushed_ms }: Session, error: KeepError): void {
    this.#log('warn', 'keep-failed', error.message);
    const files = [...tree.files].filter(({ type, stamp, identity }) => {
      const is_recent = Number(ctimeOf(stamp)) / 1e6 >= flushed_ms;
      return type === 'file' && (is_recent || this.#unflushable.has(identity));
    });
    // This drops the files that were replaced after an earlier failure.
    this.#unflushable.clear();
    for (const { identity } of files) this.#unflushable.add(identity);
    // A promotion or another session may have overtaken the flush.
    const current = this.#session;
    if (current?.role.name === 'primary') {
      this.#fail(current.role, error);
    } else if (current?.role.name === 'replica') {
      for (const file of current.tree.files) {
        if (this.#unflushable.has(file.identity)) current.tree.dirty_files.add(file);
      }
      current.role.scheduler.schedule();
    }
  }

  async finish(): Promise<true> {
    this.#options.replica.finish();
    // The node reports in any case that a replica's files may be outdated.
    const finishing = schedulerOf(this.#session)
      ?.finish()
      .catch(() => undefined);
    await Promise.race([finishing, pause(FINISH_MS, undefined, { ref: false })]);
    return true;
  }

  async release(): Promise<true> {
    const session = this.#session ?? this.#ended;
    if (session === undefined) return true;
    session.tree.watches.drain();
    if (session === this.#session) this.#close();
    this.#ended = undefined;
    if (this.#is_in_store && this.#session === undefined) {
      session.marker.report({ type: 'released' });
    }
    await session.saving;
    session.is_unsaved ||= session.role.name === 'primary';
    await this.#save(session);
    return true;
  }

  #close(): void {
    const session = this.#session;
    if (session === undefined) return;
    this.#session = undefined;
    const { tree, marker, users } = session;
    const primary = primaryOf(session);
    if (primary !== undefined) this.#ended = session;
    try {
      // This marks the files that an abandoned attempt has not finished.
      primary?.capture.close();
      addKnownFiles(this.#known, tree, provenIn(session));
      schedulerOf(session)?.stop();
    } finally {
      tree.close();
      users.retired.close();
    }
    // The program of an epoch that has ended is being killed.
    if (primary !== undefined && this.#is_in_store) marker.report({ type: 'activity' });
  }
}

function primaryOf(session: Session | undefined): Primary | undefined {
  return session?.role.name === 'primary' ? session.role : undefined;
}

function schedulerOf(session: Session | undefined): CheckoutScheduler | undefined {
  return session?.role.name === 'replica' ? session.role.scheduler : undefined;
}

function copyProgress({ tree, role }: Session, store: Store): CopyProgress | undefined {
  if (role.name === 'primary' && !hasDirectory(store)) {
    const { staged_bytes: done_bytes, local_bytes: total_bytes } = role.capture;
    return { kind: 'adoption', done_bytes, total_bytes };
  }
  if (role.name !== 'replica' || role.scheduler.is_ready) return undefined;
  let done_bytes = 0;
  for (const { id, content } of tree.files) {
    if (content !== undefined && content !== MIXED) done_bytes += store.table.get(id)?.size ?? 0;
  }
  return { kind: 'checkout', done_bytes, total_bytes: store.bytes };
}

function hasDirectory({ has_root, ignore }: Store): boolean {
  return has_root && databaseCount(ignore) === undefined;
}

function rulesOf({ private_paths }: DirectorySettings, patterns: readonly string[]): IgnoreRules {
  return new IgnoreRules(patterns, private_paths.map(toBytePath));
}

/** Whether a file at this byte path would be replicated. */
function isReplicated(tree: Tree, path: string): boolean {
  return isWithin(path, tree.path) && !tree.ignore.excludes(path.slice(tree.path.length + 1), () => false);
}

/** Local files may fill only an empty store. Otherwise they would replace the databases of `--keep FILE`. */
function whyNotSource({ log_contents }: Replica): string | undefined {
  return log_contents === 'empty' ? undefined : 'cannot check out a directory: the log has none';
}

/** The checkout leaves the node's data directory alone, so it cannot provide replicated files at that path. */
function whyHidden({ table }: Store, { own_path }: DirectorySettings): string | undefined {
  if (own_path === undefined) return undefined;
  let id = ROOT;
  for (const name of toBytePath(own_path).split('/')) id = table.child(id, name) ?? 0;
  const inode = table.get(id);
  if (inode === undefined || (inode.type === 'directory' && (inode.entries?.size ?? 0) === 0)) {
    return undefined;
  }
  return `the cluster has files at ${own_path}, which is this node's --data-dir. Move the data directory elsewhere`;
}

/** Whether a session still has the files that the settings name. */
function isInPlace({ settings, tree }: Session, { path }: DirectorySettings): boolean {
  return settings.path === path && tree.locate(tree.root) !== undefined;
}

function provenIn(session: Session): (file: LocalFile) => boolean {
  const primary = primaryOf(session);
  // A disk that has damaged one file may have damaged others, so the next checkout compares them all.
  if (primary?.failure instanceof KeepError && primary.failure.code === 'damaged') return () => false;
  return (file) => primary?.capture.isProven(file) ?? true;
}

/** The program may have written a file between the end of the capture and its own exit. */
function maySave(session: Session, file: LocalFile): boolean {
  if (session.tree.unflushable.has(file.identity)) return false;
  if (session.role.name !== 'primary') return true;
  const found = provenIn(session)(file) ? session.tree.locate(file) : undefined;
  return found !== undefined && stampOf(found.stats) === file.stamp;
}
