/**
 * The open set: every file that may be open for writing (D11).
 *
 * A write through a memory mapping or asynchronous I/O may cause no inotify event, and checking every file
 * before each response would be too slow. But such a writer must first open the file, which does cause an
 * event. Each attempt therefore takes the stamps (size, mtime and ctime) of only the files that were opened.
 *
 * For example, the program opens a file, maps it, writes, unmaps it and closes it. The open adds the file to
 * the set. `check` finds a new stamp and marks the file as changed. It also probes the file: it requests a
 * read lease, which Linux grants only if there is no writer. The lease is granted, so the file leaves the set
 * after its comparison.
 *
 * A file in the set has one of these states:
 *
 * - `unknown`: a probe is due, for example because the file is new in the set or a writer has closed it.
 * - `open`: the probe failed or was not possible. The file stays in the set.
 * - `leased`: it has no writable descriptor, but leases on this file system (overlayfs) miss mappings. It
 *   stays until the mappings of the stopped program are known not to include it.
 * - `closed`: it has no writer, and leaves as soon as it has no unread change.
 *
 * Invariants:
 *
 * - A file outside the set can change only after an event. It therefore leaves only if it has a watch that is
 *   older than its lease.
 * - A probe drains the events, takes the stamp and requests the lease, in that order. A write after the stamp
 *   then comes from a writer that prevents the lease, or whose open is still in the event queue.
 * - A file that had a writer during its last comparison is compared again before it leaves.
 * - If `read` throws or is abandoned, the file is marked again.
 */
import { chmodSync, closeSync, fstatSync, type BigIntStats } from 'node:fs';
import { hasCode } from '../../common/errors.js';
import type { Work } from '../common/work.js';
import type { JournalDatabases } from './journals/journal-databases.js';
import type { WalDatabases } from './journals/wal-databases.js';
import { awaitTick, coarseClock, hasNoWriter, isTrusted, type Abilities } from '../fs/file-system.js';
import { accessing, ctimeOf, identityOf, openFile, raw, stampOf } from '../fs/paths.js';
import type { LocalFile, Tree } from '../fs/tree.js';

interface OpenFile {
  state: 'unknown' | 'open' | 'leased' | 'closed';
  /** Whether any write after the file's stamp was taken changes it. */
  is_trusted: boolean;
  /** Whether the file had a writable descriptor during its last comparison. */
  is_provisional: boolean;
}

/** The attempt needs a stopped program. */
export class PauseNeeded extends Error {}

const OWNER_READ = 0o400;
const MODE_BITS = 0o7777;

/** The program is paused when this many files wait for a complete list of its mappings. */
const MAX_LEASED_FILES = 64;

/** From this many files on, those that were probably only read are probed in batches of this size. */
const PROBE_BATCH_FILES = 32;

export class OpenFiles {
  readonly #tree: Tree;
  readonly #abilities: Abilities;
  readonly #databases: WalDatabases;
  readonly #journals: JournalDatabases;
  readonly #files = new Map<LocalFile, OpenFile>();
  /** See `Tree.opened`. `drain` moves these files into the set. */
  readonly #opened = new Map<LocalFile, boolean>();
  /** The files that have become `leased` since the program was last stopped. */
  readonly #leased = new Set<LocalFile>();
  /** No file outside the set was opened before this time. */
  #drained_ns = coarseClock();
  /** Called when `check` has taken `ms` to find that many opened files are unchanged. */
  onManyOpened: (files: number, ms: number) => void = () => undefined;

  constructor(tree: Tree, abilities: Abilities, databases: WalDatabases, journals: JournalDatabases) {
    this.#tree = tree;
    this.#abilities = abilities;
    this.#databases = databases;
    this.#journals = journals;
    tree.opened = this.#opened;
    tree.watches.isIdle = (file) => !this.#files.has(file) && !tree.dirty_files.has(file);
    for (const file of tree.unwatchedFiles()) this.#enter(file);
  }

  /** The number of files that remain in the set after their probe. */
  get lasting_files(): number {
    return [...this.#files.values()].filter(({ state }) => state === 'open').length;
  }

  /** Only coarse timestamps are compared with the clock. */
  get #now_ns(): bigint {
    return this.#abilities.timestamps === 'coarse' ? coarseClock() : 0n;
  }

  /** Processes the queued events, which include those of every system call that has returned (D1). */
  drain(): void {
    const tree = this.#tree;
    const now_ns = this.#now_ns;
    tree.watches.drain();
    this.#journals.drain();
    // The stamp of a tracked file is not trusted to reveal a write whose event was lost.
    if (tree.has_overflowed) for (const file of this.#files.keys()) tree.dirty_files.add(file);
    tree.has_overflowed = false;
    for (const [file, was_closed] of this.#opened) {
      const entry = this.#enter(file);
      if (was_closed || entry.state !== 'open') entry.state = 'unknown';
      if (was_closed) this.#databases.noteClose(file);
      // The end of a direct write that was in progress at the last comparison would no longer cause an event.
      if (file.watch === 0 && entry.is_provisional) this.#markChanged(file);
    }
    this.#opened.clear();
    this.#drained_ns = now_ns;
  }

  #enter(file: LocalFile): OpenFile {
    let entry = this.#files.get(file);
    if (entry === undefined) {
      entry = { state: 'unknown', is_trusted: this.isSettled(file), is_provisional: false };
      this.#files.set(file, entry);
    }
    return entry;
  }

  /** Whether any write from now on changes the file's stamp. */
  isSettled(file: LocalFile): boolean {
    return (
      this.#files.get(file)?.is_trusted ?? isTrusted(this.#abilities, ctimeOf(file.stamp), this.#drained_ns)
    );
  }

  /** Whether a write could leave the file's stamp unchanged and cause no event. */
  isRacy(file: LocalFile): boolean {
    return this.#files.get(file)?.is_trusted === false && !this.isTracked(file);
  }

  /**
   * Waits for a clock tick, after which a write changes the racy stamps of these files. Call before their
   * comparison, which sees the earlier writes. This equals taking the stamps again, because `findChanged`
   * requires the same ones.
   *
   * A file that was closed at its probe is left out, because the attempt does not look for its mappings, and
   * one may have begun before the tick. If it is still closed, `read` takes its stamp again.
   */
  settleStamps(files: readonly LocalFile[]): void {
    awaitTick();
    const now_ns = this.#now_ns;
    for (const file of files) {
      if (!this.mayHaveWriter(file)) continue;
      this.#enter(file).is_trusted = isTrusted(this.#abilities, ctimeOf(file.stamp), now_ns);
    }
  }

  /**
   * Whether the file is part of a database that is open in WAL mode, so that each write causes an event (D7).
   */
  isTracked(file: LocalFile): boolean {
    const database = this.#databases.of(file);
    if (database?.tracker.is_current !== true) return false;
    return database.main.watch !== 0 && database.wal.watch !== 0 && this.#mayBeOpen(database.main);
  }

  #mayBeOpen(file: LocalFile): boolean {
    const state = this.#files.get(file)?.state;
    return state === 'open' || state === 'unknown';
  }

  mayHaveWriter(file: LocalFile): boolean {
    return (this.#files.get(file)?.state ?? 'closed') !== 'closed';
  }

  /** Marks the files that have changed without an event. Returns all files whose stamp it has taken. */
  *check(): Work<LocalFile[]> {
    const tree = this.#tree;
    const checked: LocalFile[] = [];
    for (const file of tree.dirty_files) this.#enter(file);
    yield* this.#dismissUnchanged();
    for (const [file, entry] of Array.from(this.#files)) {
      const path = tree.pathOf(file);
      if (path === undefined) continue;
      const is_found = accessing(path, () => this.#check(file, entry, path));
      if (is_found) checked.push(file);
      else this.#markMissing(file);
      yield;
    }
    return checked;
  }

  /**
   * An event does not show whether a file was opened for writing, so a request that reads 1,000 files adds
   * them all to the set. This removes those that `#check` would remove, with half of its system calls, and
   * leaves the rest to it.
   */
  *#dismissUnchanged(): Work {
    if (this.#files.size < PROBE_BATCH_FILES || this.#abilities.leases !== 'all') return;
    const began_ms = performance.now();
    const files = [...this.#files.keys()].filter((file) => this.#mayDismiss(file) && this.#mayProbe(file));
    let dismissed = 0;
    for (let first = 0; first < files.length; first += PROBE_BATCH_FILES) {
      dismissed += this.#probeBatch(files.slice(first, first + PROBE_BATCH_FILES));
      yield;
    }
    this.onManyOpened(dismissed, performance.now() - began_ms);
  }

  /** Whether an unchanged stamp and a lease would suffice for the file to leave the set. */
  #mayDismiss(file: LocalFile): boolean {
    const entry = this.#files.get(file);
    if (entry?.state !== 'unknown' || !entry.is_trusted || entry.is_provisional) return false;
    return file.watch !== 0 && !this.#tree.dirty_files.has(file);
  }

  /** Follows the order of `#probe`, with one `drain` for all files. Returns how many have left the set. */
  #probeBatch(files: readonly LocalFile[]): number {
    const descriptors = new Map<LocalFile, number>();
    let dismissed = 0;
    try {
      for (const file of files) {
        const fd = tryOpen(this.#tree.pathOf(file));
        if (fd !== undefined) descriptors.set(file, fd);
      }
      this.drain();
      for (const [file, fd] of descriptors) {
        if (!this.#mayDismiss(file)) continue;
        const stats = accessing(this.#tree.path, () => fstatSync(fd, { bigint: true }));
        const is_unchanged = file.is(stats) && file.stamp === stampOf(stats);
        if (!is_unchanged || !hasNoWriter(fd)) continue;
        this.#files.delete(file);
        dismissed++;
      }
      return dismissed;
    } finally {
      for (const fd of descriptors.values()) closeSync(fd);
    }
  }

  /** Returns false if the file is not at `path`. */
  #check(file: LocalFile, entry: OpenFile, path: string): boolean {
    const is_racy = this.isRacy(file);
    const is_probed = entry.state !== 'open' && entry.state !== 'leased' && this.#mayProbe(file);
    const fd = is_probed ? unlessDenied(() => openFile(path)) : undefined;
    try {
      const now_ns = this.#now_ns;
      const stats = fd === undefined ? this.#tree.locate(file)?.stats : this.#probe(file, entry, fd);
      if (stats === undefined) return false;
      if (fd === undefined && entry.state !== 'leased') entry.state = 'open';
      if (is_racy || stampOf(stats) !== file.stamp) this.#markChanged(file);
      this.#setStamp(file, entry, stats, now_ns);
      if (entry.state === 'closed') this.#close(file, entry);
      else if (entry.state === 'leased' && entry.is_provisional) this.#markChanged(file);
      return true;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  }

  /**
   * A file that cannot get a watch cannot leave the set, so a probe would be useless. The WAL of a tracked
   * database is not probed either: connections open and close it often, and an open would have to wait for
   * the lease.
   */
  #mayProbe(file: LocalFile): boolean {
    const database = this.#databases.of(file);
    if (database === undefined) return file.watch !== 0 || this.#tree.watches.has_capacity;
    return database.wal !== file || !this.isTracked(file);
  }

  /**
   * Watches an open file and tests it for writers. Returns undefined if `fd` is another file. The status is
   * taken between the last events and the test, so any writer that it misses is still open or causes an
   * event.
   */
  #probe(file: LocalFile, entry: OpenFile, fd: number): BigIntStats | undefined {
    if (identityOf(fstatSync(fd, { bigint: true })) !== file.identity) return undefined;
    const { leases } = this.#abilities;
    this.#tree.watches.add(file, fd, this.#databases.of(file) !== undefined);
    // This consumes the event of the capture's own open, and those of any writer that has closed by now.
    this.drain();
    const stats = fstatSync(fd, { bigint: true });
    const is_leased = file.watch !== 0 && leases !== 'none' && hasNoWriter(fd);
    if (is_leased) entry.state = leases === 'all' ? 'closed' : 'leased';
    else entry.state = 'open';
    if (entry.state === 'leased') this.#leased.add(file);
    return stats;
  }

  #setStamp(file: LocalFile, entry: OpenFile, stats: BigIntStats, now_ns: bigint): void {
    file.stamp = stampOf(stats);
    entry.is_trusted = isTrusted(this.#abilities, stats.ctimeNs, now_ns);
  }

  #markChanged(file: LocalFile): void {
    file.content = undefined;
    this.#tree.dirty_files.add(file);
  }

  #markMissing(file: LocalFile): void {
    this.#markChanged(file);
    this.#tree.markLinks(file);
  }

  /**
   * The file has no writer now. If it had one at its last comparison, it is compared once more: that writer
   * may have been a process outside the program, whose mappings the capture does not read.
   */
  #close(file: LocalFile, entry: OpenFile): void {
    entry.state = 'closed';
    if (entry.is_provisional) this.#markChanged(file);
    if (!this.#tree.dirty_files.has(file)) this.#files.delete(file);
  }

  get has_many_leased(): boolean {
    return this.#leased.size > MAX_LEASED_FILES;
  }

  /** Closes the leased files without a mapping. Call after `check`, and only while the program is stopped. */
  closeUnmapped(checked: readonly LocalFile[], isMapped: (file: LocalFile) => boolean): void {
    for (const file of checked) {
      const entry = this.#files.get(file);
      if (entry?.state !== 'leased' || isMapped(file)) continue;
      if (!entry.is_trusted) this.#markChanged(file);
      this.#close(file, entry);
    }
    this.#leased.clear();
  }

  /** The file is about to be compared in part, so it is compared in full once it has no writer. */
  beginPartialRead(file: LocalFile): void {
    this.#enter(file).is_provisional = true;
    file.content = undefined;
    this.#tree.dirty_files.delete(file);
  }

  /** Runs `read` on a file that `check` has returned. Returns undefined if it is no longer at its path. */
  *read<T>(
    file: LocalFile,
    is_stopped: boolean,
    read: (fd: number, path: string) => Work<T>,
  ): Work<T | undefined> {
    const entry = this.#enter(file);
    const was_open = this.#mayBeOpen(file);
    const path = this.#tree.pathOf(file) ?? '';
    let fd: number | undefined;
    let is_read = false;
    try {
      fd = accessing(path, () => this.#open(file, entry, path, is_stopped));
      const opened = fd;
      const is_found =
        opened !== undefined && accessing(path, () => this.#prepare(file, entry, opened, is_stopped));
      if (!is_found) {
        this.#markMissing(file);
        return undefined;
      }
      const is_open = this.#mayBeOpen(file);
      file.content = undefined;
      this.#tree.dirty_files.delete(file);
      const result = yield* read(opened, path);
      entry.is_provisional = was_open && is_open;
      if (entry.state === 'closed') this.#files.delete(file);
      is_read = true;
      return result;
    } finally {
      if (!is_read) this.#markChanged(file);
      if (fd !== undefined) closeSync(fd);
    }
  }

  #open(file: LocalFile, entry: OpenFile, path: string, is_stopped: boolean): number | undefined {
    let fd: number | undefined;
    try {
      fd = openFile(path);
    } catch (error) {
      const stats = hasCode(error, 'EACCES') ? this.#tree.locate(file)?.stats : undefined;
      if (stats === undefined || Number(stats.uid) !== process.geteuid?.()) throw error;
      if (!is_stopped) throw new PauseNeeded();
      fd = this.#openDenied(file, path, Number(stats.mode) & MODE_BITS);
      entry.state = 'unknown';
      // Otherwise the restored mode would leave a racy stamp, and every cut would read the file again.
      if (this.#abilities.timestamps === 'coarse') awaitTick();
    }
    return fd;
  }

  /** Probes a file that is about to be compared. Returns false if `fd` is another file. */
  #prepare(file: LocalFile, entry: OpenFile, fd: number, is_stopped: boolean): boolean {
    const now_ns = this.#now_ns;
    const was_closed = entry.state === 'closed';
    const stats = entry.state === 'open' ? fstatSync(fd, { bigint: true }) : this.#probe(file, entry, fd);
    // The stopped program cannot have mapped the file since `closeUnmapped`.
    if (was_closed && is_stopped && entry.state === 'leased') entry.state = 'closed';
    if (stats === undefined || identityOf(stats) !== file.identity) return false;
    // While a writer can run, the stamp from `check` stays. A newer one would hide the first write through a
    // mapping that began after the attempt read the mappings.
    if (entry.state === 'closed' || is_stopped) this.#setStamp(file, entry, stats, now_ns);
    return true;
  }

  /**
   * Opens a file of the node's user although its mode denies that. The stopped program cannot see the change.
   */
  #openDenied(file: LocalFile, path: string, mode: number): number | undefined {
    chmodSync(raw(path), mode | OWNER_READ);
    try {
      const fd = openFile(path);
      if (fd !== undefined) this.#tree.watches.add(file, fd);
      return fd;
    } finally {
      chmodSync(raw(path), mode);
    }
  }

  /** Returns a file that may have changed since its stamp was taken (D2). `isProven` excuses a racy stamp. */
  findChanged(except: LocalFile | undefined, isProven: (file: LocalFile) => boolean): LocalFile | undefined {
    const tree = this.#tree;
    for (const file of this.#files.keys()) {
      const path = file === except ? undefined : tree.pathOf(file);
      if (path === undefined) continue;
      const stats = accessing(path, () => tree.locate(file))?.stats;
      if (stats === undefined || stampOf(stats) !== file.stamp) return file;
      if (this.isRacy(file) && !isProven(file)) return file;
    }
    return undefined;
  }

  /**
   * The event of a close precedes the end of the write access, so a failed probe is repeated now and then.
   */
  probeAgain(): void {
    for (const entry of this.#files.values()) if (entry.state === 'open') entry.state = 'unknown';
  }

  forget(file: LocalFile): void {
    this.#files.delete(file);
  }
}

/**
 * After any error the file stays in the set, so `OpenFiles.check` opens it again and reports a lasting cause.
 */
function tryOpen(path: string | undefined): number | undefined {
  try {
    return path === undefined ? undefined : openFile(path);
  } catch {
    return undefined;
  }
}

function unlessDenied<T>(act: () => T): T | undefined {
  try {
    return act();
  } catch (error) {
    if (hasCode(error, 'EACCES')) return undefined;
    throw error;
  }
}
