/**
 * Protects the replicated data from other processes that have a replica's files open, such as a forgotten
 * `sqlite3` shell, a backup or a cron job.
 *
 * Such a process may have cached the file's contents, and may write at any time. Three rules keep it apart
 * from the checkout and from the next program:
 *
 * 1. A file is changed in place only while no other process has it open (`guard`). An update that finds it
 *    open is postponed. If it stays open, it is *abandoned*: the checkout gives its name a new inode, and the
 *    process keeps the old one.
 * 2. A file that is *in use*, which means open for writing or locked, leaves the directory only together with
 *    its journals and shared memory, and stays locked afterwards (`remove`, retired-files.ts).
 * 3. A promotion abandons every file that is in use (`sweep`). To spare it a call for each file, only the
 *    files that were opened since they were last found unused are tested.
 *
 * For example, a shell reads `app.db` on a replica, and creates `app.db-shm`. The checkout removes that file,
 * finds it in use, and abandons `app.db` and `app.db-wal`. Its next pass writes both again. The shell can now
 * neither write nor checkpoint, and the node can be promoted.
 */
import { closeSync, constants, fstatSync, unlinkSync } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import { libc } from '../../common/linux.js';
import type { Log } from '../../common/logging.js';
import { KeepError } from '../common/errors.js';
import type { Work } from '../common/work.js';
import { sleepSync, tryLease } from '../fs/file-system.js';
import { identityOf, lstat, openFile, raw, shown, sizeOfStamp } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';
import { areRefusalsReliable, endLease, tryWriteLease } from '../fs/write-leases.js';
import { hasForeignLock } from '../sqlite/locks.js';
import { companionsOf, databaseOfJournal, databaseOfMemory, isLeftoverMemory } from './companions.js';
import { RetiredFiles } from './retired-files.js';
import { findDeletedDatabases, VanishedDatabases } from './vanished-databases.js';
import { WriteGuard } from './write-guard.js';

export interface FileUsersOptions {
  readonly tree: Tree;
  readonly state_path: string;
  /** Whether a byte path is one of the replicated ones. */
  readonly isReplicated: (path: string) => boolean;
  readonly log: Log;
}

/** A modest rate of copying, by which the cost of abandoning a file is estimated. */
const COPIED_BYTES_PER_MS = 100_000;

/** A promotion, or a copy in progress, waits for a file about as long as its replacement would take. */
const WAIT_MS = { min: 200, max: 2_000 } as const;

/**
 * Otherwise an update is postponed for this long, or longer if replacements would take a tenth of the time.
 */
const MIN_POSTPONED_MS = 10_000;
const POSTPONED_MS_PER_COPY_MS = 10;

const LOCK_EX = 2;
const LOCK_NB = 4;
const LOCK_UN = 8;

/** A promotion fails if a process keeps opening the same path. */
const MAX_CONFLICTS_PER_PATH = 5;

export class FileUsers {
  readonly #options: FileUsersOptions;
  readonly #tree: Tree;
  readonly retired: RetiredFiles;
  readonly #vanished: VanishedDatabases;
  #has_searched = false;
  /** The identities of the files that must get a new inode. */
  readonly #abandoned = new Set<string>();
  /** The files that may be in use. Any other file with a watch is not. */
  readonly #opened = new Set<LocalFile>();
  /** Since when the update of a file has been postponed. */
  readonly #postponed_ms = new WeakMap<LocalFile, number>();
  /** Present while a promotion waits: the files created since it began, and the conflicts at each path. */
  #promotion: { readonly created: WeakSet<LocalFile>; readonly conflicts: Map<string, number> } | undefined;
  /** Undefined until a lease has been refused. */
  #are_refusals_reliable: boolean | undefined;
  #has_warned = false;

  constructor(options: FileUsersOptions) {
    const { tree, state_path, log } = options;
    this.#options = options;
    this.#tree = tree;
    this.#vanished = new VanishedDatabases(tree);
    this.retired = new RetiredFiles({ state_path, log, isUnused: (fd) => this.#isUnused(fd) });
  }

  get is_promoting(): boolean {
    return this.#promotion !== undefined;
  }

  set is_promoting(is_promoting: boolean) {
    this.#promotion = is_promoting ? { created: new WeakSet(), conflicts: new Map() } : undefined;
  }

  isAbandoned(file: LocalFile): boolean {
    return this.#abandoned.has(file.identity);
  }

  /** A process has opened this file, or may have had it open before it was watched. */
  noteOpened(file: LocalFile): void {
    this.#opened.add(file);
  }

  noteCreated(file: LocalFile): void {
    // It may have the identity of the file that it replaces.
    this.#abandoned.delete(file.identity);
    this.#promotion?.created.add(file);
  }

  /* --- Rule 1: changes in place --- */

  guard(path: string, fd: number): WriteGuard {
    return new WriteGuard({ path, fd, tryLease: (one) => this.#tryWriteLease(one) });
  }

  #tryWriteLease(fd: number): 'granted' | 'busy' | 'failed' {
    const lease = tryWriteLease(fd);
    if (lease === 'granted' || (lease === 'busy' && this.#trustsRefusals())) return lease;
    if (!this.#has_warned) {
      const text =
        `cannot take a lease on the files of ${shown(this.#tree.path)}, ` +
        'so only processes that lock them are detected. Let no other process open them on this node. ' +
        "Leases need Linux 5.3, a local file system, and files that belong to the node's user";
      this.#options.log('warn', 'keep-in-use', text);
    }
    this.#has_warned = true;
    return 'failed';
  }

  #trustsRefusals(): boolean {
    this.#are_refusals_reliable ??= areRefusalsReliable(this.#options.state_path);
    return this.#are_refusals_reliable;
  }

  /** Enters the guard of a file. Returns false if another process keeps it open. */
  *enter(file: LocalFile, guard: WriteGuard, is_copying: boolean): Work<boolean> {
    // A reader such as `tail -F` opens each replacement at once, and must not prevent a failover.
    const may_share = this.#promotion?.created.has(file) === true;
    return yield* this.waitFor(file, () => guard.tryEnter(may_share), is_copying);
  }

  /**
   * Repeats an attempt that needs a file to be free. Only a promotion and a copy in progress wait for that.
   */
  *waitFor(file: LocalFile, attempt: () => boolean, is_copying = false): Work<boolean> {
    const wait_ms = Math.min(Math.max(copyTimeOf(file), WAIT_MS.min), WAIT_MS.max);
    const end_ms = performance.now() + (is_copying || this.is_promoting ? wait_ms : 0);
    while (!attempt()) {
      if (performance.now() >= end_ms) return false;
      sleepSync(1);
      yield;
    }
    return true;
  }

  /**
   * Call after `enter` or `waitFor` has failed. Returns false if the file has waited long enough, and is now
   * abandoned.
   */
  postpone(file: LocalFile, path: string): boolean {
    const now_ms = performance.now();
    const since_ms = this.#postponed_ms.get(file) ?? now_ms;
    this.#postponed_ms.set(file, since_ms);
    const limit_ms = Math.max(MIN_POSTPONED_MS, POSTPONED_MS_PER_COPY_MS * copyTimeOf(file));
    if (!this.is_promoting && now_ms - since_ms < limit_ms) return true;
    this.#abandon(path);
    // The connection that has a journal open holds its locks on the database.
    const database = databaseOfJournal(path);
    if (database !== undefined && this.#isPathInUse(database)) this.#abandonDatabase(database);
    this.countConflict(path);
    return false;
  }

  /** An update of the file has succeeded, so the next conflict begins a new wait. */
  noteUpdated(file: LocalFile): void {
    this.#postponed_ms.delete(file);
  }

  /** Throws a KeepError if a promotion has met another process at this path too often. */
  countConflict(path: string): void {
    const count = (this.#promotion?.conflicts.get(path) ?? 0) + 1;
    this.#promotion?.conflicts.set(path, count);
    if (count <= MAX_CONFLICTS_PER_PATH) return;
    const text = `cannot update ${shown(path)}: another process keeps opening it. Stop that process`;
    throw new KeepError('in-use', text);
  }

  /* --- Rule 2: removals --- */

  /**
   * Runs `remove`, which deletes or moves the regular file at `path`. Throws a KeepError if the file must
   * stay.
   */
  remove(path: string, remove: () => void): void {
    // A connection that has a journal open is found through its database.
    const fd = databaseOfJournal(path) === undefined ? openUnlessDenied(path) : undefined;
    if (fd === undefined) return remove();
    try {
      const is_in_use = this.#isInUse(fd);
      if (is_in_use) this.#retire(path, fd);
      remove();
      // A process may have opened the file since the first test.
      if (!is_in_use && this.#isInUse(fd)) this.#retire(path, fd);
      const stats = fstatSync(fd, { bigint: true });
      this.#vanished.forget(identityOf(stats));
      if (this.#tree.byStats(stats)?.id === 0) this.#abandoned.delete(identityOf(stats));
    } finally {
      closeSync(fd);
    }
  }

  /**
   * Retires the databases that a user has removed while they were in use. Call once the tree has lost their
   * names.
   */
  retireVanished(): void {
    this.#vanished.poll((path, fd) => {
      if (this.#isInUse(fd)) this.#retire(path, fd);
    });
  }

  /**
   * Locks the outdated databases that were left open before this session. Throws a KeepError if that must
   * wait.
   */
  requireLocks(): void {
    this.retired.requireLocks();
    if (this.#has_searched) return;
    findDeletedDatabases(this.#options.isReplicated, (path, fd) => this.retired.add(path, fd));
    this.#has_searched = true;
  }

  /** The checkout has ended. The retired files stay locked. */
  stop(): void {
    this.#vanished.close();
  }

  #retire(path: string, fd: number): void {
    const database = databaseOfMemory(path);
    this.countConflict(path);
    this.retired.add(path, fd);
    if (database === undefined) this.#abandonDatabase(path);
    else for (const one of [database, ...companionsOf(database)]) if (one !== path) this.#abandon(one);
  }

  #abandonDatabase(database: string): void {
    this.#abandon(database);
    for (const path of companionsOf(database)) {
      const stats = lstat(path);
      // No pass would remove shared memory that is ignored.
      const is_memory = stats !== undefined && isLeftoverMemory(path, stats);
      if (is_memory) this.remove(path, () => unlinkSync(raw(path)));
      else this.#abandon(path);
    }
  }

  #abandon(path: string): void {
    const stats = lstat(path);
    if (stats?.isFile() !== true) return;
    this.#abandoned.add(identityOf(stats));
    const file = this.#tree.byStats(stats);
    if (file !== undefined) this.#tree.dirty_files.add(file);
  }

  /* --- Rule 3: promotions --- */

  /**
   * Tests the files that were opened. During a promotion, it abandons those in use. Ends each pass of a
   * checkout.
   */
  *sweep(): Work {
    const tree = this.#tree;
    this.retireVanished();
    for (const file of [...this.#opened]) {
      if (!tree.has(file)) this.#opened.delete(file);
      const is_free = !tree.has(file) || (yield* this.waitFor(file, () => this.#test(file)));
      const path = is_free ? undefined : tree.pathOf(file);
      if (path !== undefined && this.is_promoting) this.#abandon(path);
      yield;
    }
  }

  /** Returns false if the file is in use. It stays in `#opened` unless it is shown to be unused. */
  #test(file: LocalFile): boolean {
    const path = this.#tree.pathOf(file);
    const fd = path === undefined ? undefined : openUnlessDenied(path);
    if (path === undefined || fd === undefined) return true;
    try {
      if (!file.is(fstatSync(fd, { bigint: true }))) return true;
      this.#vanished.track(file.identity, path, fd);
      // This consumes the event of the call above. A later `open` causes a later event, and the test sees an
      // earlier one.
      this.#tree.watches.drain();
      // A process without a lock on a new file has seen no earlier state of it.
      if (this.#promotion?.created.has(file) === true) return !isLocked(fd);
      if (this.#isInUse(fd)) return false;
      this.#opened.delete(file);
      return true;
    } finally {
      closeSync(fd);
    }
  }

  /** Whether another process has the file open for writing, or a lock on it. */
  #isInUse(fd: number): boolean {
    return (tryLease(fd) === 'writer' && this.#trustsRefusals()) || isLocked(fd);
  }

  #isPathInUse(path: string): boolean {
    const fd = openUnlessDenied(path);
    if (fd === undefined) return false;
    try {
      return this.#isInUse(fd);
    } finally {
      closeSync(fd);
    }
  }

  /** Whether no other process has the file open at all, or without leases, a lock on it. */
  #isUnused(fd: number): boolean {
    const lease = this.#tryWriteLease(fd);
    if (lease === 'granted') endLease(fd);
    return lease === 'failed' ? !isLocked(fd) : lease === 'granted';
  }
}

/** Linux has two kinds of lock, which ignore each other. Those of `flock`, as in bbolt, can only be tried. */
function isLocked(fd: number): boolean {
  if (hasForeignLock(fd)) return true;
  try {
    libc.flock(fd, LOCK_EX | LOCK_NB);
    libc.flock(fd, LOCK_UN);
    return false;
  } catch (error) {
    return hasCode(error, 'EAGAIN');
  }
}

function copyTimeOf({ stamp }: LocalFile): number {
  return sizeOfStamp(stamp) / COPIED_BYTES_PER_MS;
}

/** The program has the node's permissions, so it cannot share such a file with another process. */
export function openUnlessDenied(path: string, flags = constants.O_RDONLY): number | undefined {
  try {
    return openFile(path, flags);
  } catch (error) {
    if (['EACCES', 'EPERM', 'ETXTBSY'].some((code) => hasCode(error, code))) return undefined;
    throw error;
  }
}
